# SPDX-License-Identifier: Apache-2.0
# The image is built with the benchmarks alone (scripts/build says what for).
foreach(folder support unit fuzz services conformance redis differential sim failover model e2e clients platforms torture bench)
  if(IS_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR}/${folder})
    add_subdirectory(${folder})
  endif()
endforeach()
