# SPDX-License-Identifier: Apache-2.0
foreach(program IN ITEMS driver library_test)
  add_executable(cpp_${program} ${program}.cc)
  set_target_properties(cpp_${program} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin/tests)
  target_link_libraries(cpp_${program} PRIVATE holdfast_lock holdfast_options nlohmann_json::nlohmann_json GTest::gmock)
  holdfast_precompile(cpp_${program} TEST holdfast_client)
endforeach()
target_link_libraries(cpp_library_test PRIVATE holdfast_testing GTest::gtest_main)
target_sources(cpp_library_test PRIVATE frozen_daemon_test.cc testing_test.cc ../../support/relay.cc ../../support/sockets.cc)
