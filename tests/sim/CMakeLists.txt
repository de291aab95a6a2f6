# SPDX-License-Identifier: Apache-2.0
# `make sim SEEDS=N` runs the same program with HOLDFAST_SIM_SEEDS=N.
file(GLOB sources CONFIGURE_DEPENDS *.cc)
holdfast_test(sim LABEL sim SOURCES ${sources} DEPS holdfast_engine holdfast_store_memory TIMEOUT 2400)
# Sanitizers make a schedule five times as long.
target_compile_definitions(sim PRIVATE HOLDFAST_SIM_DEFAULT_SEEDS=$<IF:$<BOOL:${HOLDFAST_SANITIZE}>,10000,100000>)

add_subdirectory(fleet)
