# SPDX-License-Identifier: Apache-2.0
file(GLOB sources CONFIGURE_DEPENDS *.cc)
holdfast_test(sim_fleet LABEL sim TIMEOUT 2400
  SOURCES ${sources} ../world.cc ../store_link.cc ${CMAKE_SOURCE_DIR}/client/lib/validity.cc
          ${CMAKE_SOURCE_DIR}/src/store/redis/failover/recent_changes.cc
  DEPS holdfast_engine holdfast_store_table holdfast_store_versioned holdfast_store_redlock test_support)
