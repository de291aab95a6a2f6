# SPDX-License-Identifier: Apache-2.0

# holdfast_precompile(NAME [TEST] [dependency...])
#
# Gives a target one of four shared precompiled headers: with gRPC if a dependency uses it, and with
# googletest for TEST. TEST also turns optimisation off, on which header and target must agree.
function(holdfast_precompile name)
  cmake_parse_arguments(ARG "TEST" "" "" ${ARGN})
  set(owner holdfast_pch)
  set(libraries holdfast_options absl::strings)
  set(options)
  set(headers <algorithm> <atomic> <deque> <functional> <map> <memory> <optional> <set> <string> <variant> <vector>
              <absl/container/btree_map.h> <absl/container/btree_set.h> <absl/container/flat_hash_map.h>
              <absl/container/flat_hash_set.h> <absl/status/statusor.h> <absl/strings/str_cat.h>
              <absl/strings/str_format.h> <absl/strings/str_join.h> <absl/strings/str_split.h> <absl/time/time.h>)
  if(ARGN MATCHES "(^|;)(holdfast_(proto|server|client|cli|store_etcd)|gRPC::grpc\\+\\+)(;|$)")
    string(APPEND owner _grpc)
    list(APPEND libraries gRPC::grpc++ protobuf::libprotobuf)
    list(APPEND headers <mutex> <thread> <google/protobuf/duration.pb.h> <google/protobuf/message.h> <grpcpp/grpcpp.h>)
  endif()
  if(ARG_TEST)
    string(APPEND owner _test)
    list(APPEND libraries GTest::gmock)
    list(APPEND headers <filesystem> <fstream> <random> <gmock/gmock.h> <gtest/gtest.h>)
    set(options -O0)
  endif()

  if(NOT TARGET ${owner})
    set(source ${PROJECT_BINARY_DIR}/generated/${owner}.cc)
    file(CONFIGURE OUTPUT ${source} CONTENT "")
    add_library(${owner} OBJECT EXCLUDE_FROM_ALL ${source})
    target_link_libraries(${owner} PRIVATE ${libraries})
    target_compile_options(${owner} PRIVATE ${options})
    target_precompile_headers(${owner} PRIVATE ${headers})
  endif()
  target_compile_options(${name} PRIVATE ${options})
  target_precompile_headers(${name} REUSE_FROM ${owner})
endfunction()
