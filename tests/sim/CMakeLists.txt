# SPDX-License-Identifier: Apache-2.0
# `make sim SEEDS=N` runs the same program with HOLDFAST_SIM_SEEDS=N.
file(GLOB sources CONFIGURE_DEPENDS *.cc)
holdfast_test(sim LABEL sim TIMEOUT 2400
  SOURCES ${sources}
  DEPS holdfast_session holdfast_client holdfast_engine holdfast_store_table holdfast_store_versioned
       holdfast_store_redlock simulated_redis test_support)
# Sanitizers make a scenario five times as long.
target_compile_definitions(sim PRIVATE HOLDFAST_SIM_DEFAULT_SEEDS=$<IF:$<BOOL:${HOLDFAST_SANITIZE}>,2000,10000>)
