# SPDX-License-Identifier: Apache-2.0
# More lists: HOLDFAST_DIFFERENTIAL_LISTS=N build/bin/tests/differential
file(GLOB sources CONFIGURE_DEPENDS *.cc)
holdfast_test(differential LABEL differential
  SOURCES ${sources}
  DEPS test_support holdfast_store_memory holdfast_store_redis)
