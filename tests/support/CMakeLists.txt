# SPDX-License-Identifier: Apache-2.0
file(GLOB sources CONFIGURE_DEPENDS *.cc)
list(FILTER sources EXCLUDE REGEX "/test_main\\.cc$")
holdfast_unity_sources(units test_support ${sources})
add_library(test_support STATIC EXCLUDE_FROM_ALL ${units})
target_link_libraries(test_support PUBLIC holdfast_store_versioned PRIVATE holdfast_options GTest::gmock)
holdfast_precompile(test_support TEST)

add_library(test_main STATIC EXCLUDE_FROM_ALL test_main.cc)
target_link_libraries(test_main PRIVATE holdfast_options GTest::gmock)
holdfast_precompile(test_main TEST)
