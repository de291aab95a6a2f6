# SPDX-License-Identifier: Apache-2.0
file(GLOB sources CONFIGURE_DEPENDS *.cc)
holdfast_test(redis LABEL redis SOURCES ${sources} DEPS test_support holdfast_store_redis)
