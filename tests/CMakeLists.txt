# SPDX-License-Identifier: Apache-2.0
foreach(folder support unit fuzz services conformance redis differential sim failover model e2e clients platforms torture bench)
  add_subdirectory(${folder})
endforeach()
