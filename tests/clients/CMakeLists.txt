# SPDX-License-Identifier: Apache-2.0
add_subdirectory(cpp)

# The libraries' suite is a ctest so that it runs beside the other tests, but never beside a serial one. Its tasks use
# the folder of the preset dev. The Makefile prints the logs.
if(CMAKE_BINARY_DIR STREQUAL "${CMAKE_SOURCE_DIR}/build")
  set(logged bash -o pipefail -c [["$0" "$1" 2>&1 | tee "$2"]] ${CMAKE_CURRENT_SOURCE_DIR}/run)
  add_test(NAME libraries COMMAND ${logged} --basic ${CMAKE_BINARY_DIR}/libraries.log)
  add_test(NAME libraries_extended COMMAND ${logged} --extended ${CMAKE_BINARY_DIR}/libraries_extended.log)
  holdfast_test_properties(libraries LABEL libraries TIMEOUT 3600)
  holdfast_test_properties(libraries_extended EXTENDED LABEL libraries TIMEOUT 3600)
  set_tests_properties(libraries libraries_extended PROPERTIES RESOURCE_LOCK libraries) # both build the drivers
endif()
