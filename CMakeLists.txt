# SPDX-License-Identifier: Apache-2.0
cmake_minimum_required(VERSION 3.25)
project(holdfast VERSION 0.1.0 LANGUAGES C CXX)

option(HOLDFAST_CLIENT_ONLY "Build and install only the C++ client library" OFF)
if(HOLDFAST_CLIENT_ONLY)
  set(CMAKE_POSITION_INDEPENDENT_CODE ON) # for users who link it into a shared library
  set(HOLDFAST_WERROR OFF) # their compiler may be newer than ours
endif()
option(HOLDFAST_TESTS "Build the tests and benchmarks" ON)
option(HOLDFAST_SANITIZE "Build with AddressSanitizer and UndefinedBehaviorSanitizer" OFF)
option(HOLDFAST_FUZZ "Build only the libFuzzer targets" OFF)
option(HOLDFAST_WERROR "Treat warnings as errors" ON)
option(HOLDFAST_EMBED_GRPC "Link gRPC and its parts into the programs" OFF)

list(APPEND CMAKE_MODULE_PATH ${CMAKE_SOURCE_DIR}/cmake)
include(HoldfastCompiler)
include(HoldfastHardening)
include(HoldfastDependencies)
include(HoldfastUnity)
include(HoldfastPrecompile)
include(HoldfastTargets)
include(HoldfastProto)
include(HoldfastEmbed)

# Every floor names the floors below it; nothing else may be linked. tests/unit/layout_test.py knows
# the same edges and fails when one is added here only.
add_subdirectory(proto)
if(HOLDFAST_CLIENT_ONLY)
  add_subdirectory(src/base)
  add_subdirectory(client/lib)
  add_subdirectory(client/cpp)
  return()
endif()
if(HOLDFAST_FUZZ)
  add_subdirectory(tests/fuzz)
  return()
endif()
add_subdirectory(src)
add_subdirectory(server)
add_subdirectory(client)

if(HOLDFAST_TESTS)
  enable_testing()
  add_subdirectory(tests)
endif()

include(HoldfastPackages)
