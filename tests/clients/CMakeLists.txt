# SPDX-License-Identifier: Apache-2.0
add_subdirectory(cpp)

# The libraries' suite is a ctest so that it runs beside the other tests, but never beside a serial one. Its tasks use
# the folder of the preset dev. `make test` prints the log.
if(CMAKE_BINARY_DIR STREQUAL "${CMAKE_SOURCE_DIR}/build")
  add_test(NAME libraries
    COMMAND bash -o pipefail -c [["$0" 2>&1 | tee "$1"]] ${CMAKE_CURRENT_SOURCE_DIR}/run ${CMAKE_BINARY_DIR}/libraries.log)
  holdfast_test_properties(libraries LABEL libraries TIMEOUT 3600)
endif()
