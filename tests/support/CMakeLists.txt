# SPDX-License-Identifier: Apache-2.0
file(GLOB sources CONFIGURE_DEPENDS *.cc)
holdfast_unity_sources(units test_support ${sources})
add_library(test_support STATIC EXCLUDE_FROM_ALL ${units})
target_link_libraries(test_support PUBLIC holdfast_store_versioned PRIVATE holdfast_options GTest::gmock)
holdfast_precompile(test_support TEST)
