# SPDX-License-Identifier: Apache-2.0
#
# Optimisation levels of the development build (RelWithDebInfo). Releases optimise everything alike.
#
# People judge speed by the daemon of `make run`, so a lock request on the embedded store or one Redis runs only
# through code at the preset's level. Against -O2, -O1 compiles in 70% of the time and -Og in 60%.

# Code whose requests spend their time elsewhere: in a slower store, in HTTP, or in the client's gRPC.
set(HOLDFAST_WARM_CODE
  client/lib server/http "src/store/(etcd|postgres|redlock|versioned|zookeeper)")
# Code that no lock request runs through.
set(HOLDFAST_COLD_CODE
  client/cli "server/(admin|config|fleet|metrics|process|standard)" ".*/diagnosis" src/store/redis/linker
  "proto/(grpc|stubs|holdfast/v1/admin)")

# -O2 implies these options, and GCC rejects a precompiled header if they differ.
if(CMAKE_CXX_COMPILER_ID STREQUAL GNU AND CMAKE_SYSTEM_PROCESSOR STREQUAL x86_64 AND CMAKE_CXX_FLAGS_RELWITHDEBINFO MATCHES -O2)
  set(HOLDFAST_IMPLIED_BY_O2 -munroll-only-small-loops -mvzeroupper)
endif()

# holdfast_optimise(PATH source...)
#
# Sets the level of the sources, which hold the code of PATH: a folder or a file, relative to the repository's root.
function(holdfast_optimise path)
  list(JOIN HOLDFAST_COLD_CODE | cold)
  list(JOIN HOLDFAST_WARM_CODE | warm)
  if(path MATCHES "^(${cold})([/.]|$)")
    set(level -Og)
  elseif(path MATCHES "^(${warm})([/.]|$)")
    set(level -O1)
  else()
    return()
  endif()
  set_property(SOURCE ${ARGN} APPEND PROPERTY COMPILE_OPTIONS "$<$<CONFIG:RelWithDebInfo>:${level};${HOLDFAST_IMPLIED_BY_O2}>")
endfunction()
