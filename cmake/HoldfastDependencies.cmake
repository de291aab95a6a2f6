# SPDX-License-Identifier: Apache-2.0
#
# Outside libraries. Protobuf comes before gRPC, in module mode: gRPC's own configuration needs its
# targets and finds no package file for it on Debian 12.

# Links gRPC, and what of it is Google's, into the programs: a call of it then does not go through the tables of shared
# libraries, and nothing has to fill those when a program starts. OpenSSL stays the system's, and so does whatever has its
# own updates.
function(holdfast_embed_grpc)
  get_property(targets DIRECTORY PROPERTY IMPORTED_TARGETS)
  list(FILTER targets INCLUDE REGEX "^(gRPC::|absl::|protobuf::libprotobuf$)")
  foreach(target IN LISTS targets)
    get_target_property(configs ${target} IMPORTED_CONFIGURATIONS)
    foreach(property IN ITEMS IMPORTED_LOCATION LISTS configs)
      if(NOT property STREQUAL IMPORTED_LOCATION)
        set(property IMPORTED_LOCATION_${property})
      endif()
      get_target_property(library ${target} ${property})
      string(REGEX REPLACE "\\.so[.0-9]*$" ".a" archive "${library}")
      if(EXISTS "${archive}")
        set_target_properties(${target} PROPERTIES ${property} ${archive})
      endif()
    endforeach()
  endforeach()
  find_library(re2_library libre2.a REQUIRED)
  set(needs)
  foreach(target IN ITEMS absl::absl_check absl::absl_log) # Debian 13's
    if(TARGET ${target})
      list(APPEND needs ${target})
    endif()
  endforeach()
  set_target_properties(re2::re2 PROPERTIES INTERFACE_LINK_LIBRARIES "${re2_library};${needs}")
endfunction()

find_package(Threads REQUIRED)
find_package(Protobuf REQUIRED)
# gRPC's shared library brings its own RE2. It would look for it with pkg-config, which needs minutes for
# the tree of Abseil's files on Debian 13.
add_library(re2::re2 INTERFACE IMPORTED)
target_compile_options(re2::re2 INTERFACE -pthread)
set(re2_FOUND TRUE)
find_package(gRPC CONFIG REQUIRED)
find_package(absl CONFIG REQUIRED)
find_package(OpenSSL REQUIRED)
if(HOLDFAST_CLIENT_ONLY)
  return()
endif()
find_package(spdlog CONFIG REQUIRED)
find_package(CLI11 CONFIG REQUIRED)
find_package(nlohmann_json CONFIG REQUIRED)
find_package(yaml-cpp CONFIG REQUIRED)
if(NOT TARGET yaml-cpp::yaml-cpp) # the name since 0.8
  add_library(yaml-cpp::yaml-cpp ALIAS yaml-cpp)
endif()

if(HOLDFAST_EMBED_GRPC)
  holdfast_embed_grpc()
endif()

# hiredis with TLS is the system's on Debian 13, and what scripts/build-hiredis made on Debian 12.
find_package(PkgConfig REQUIRED)
set(ENV{PKG_CONFIG_PATH} "${CMAKE_SOURCE_DIR}/.deps/hiredis/lib/pkgconfig:$ENV{PKG_CONFIG_PATH}")
pkg_check_modules(hiredis REQUIRED IMPORTED_TARGET hiredis>=1.2.0)
pkg_check_modules(hiredis_ssl REQUIRED IMPORTED_TARGET hiredis_ssl>=1.2.0)
pkg_check_modules(libuv REQUIRED IMPORTED_TARGET libuv)
pkg_check_modules(libsystemd REQUIRED IMPORTED_TARGET libsystemd)
pkg_check_modules(lmdb REQUIRED IMPORTED_TARGET lmdb)
pkg_check_modules(microhttpd REQUIRED IMPORTED_TARGET libmicrohttpd)
pkg_check_modules(prometheus REQUIRED IMPORTED_TARGET prometheus-cpp-core)
add_library(allocator INTERFACE)
if(NOT HOLDFAST_SANITIZE) # the sanitizers have one of their own
  pkg_check_modules(jemalloc REQUIRED IMPORTED_TARGET jemalloc)
  target_link_libraries(allocator INTERFACE PkgConfig::jemalloc)
endif()
add_library(hiredis INTERFACE)
target_link_libraries(hiredis INTERFACE PkgConfig::hiredis_ssl PkgConfig::hiredis OpenSSL::SSL)

# ZooKeeper's C client without threads. Debian has no package file for it.
find_path(zookeeper_include zookeeper/zookeeper.h REQUIRED)
find_library(zookeeper_library zookeeper_st REQUIRED)
add_library(zookeeper INTERFACE)
target_include_directories(zookeeper SYSTEM INTERFACE ${zookeeper_include})
target_link_libraries(zookeeper INTERFACE ${zookeeper_library})

if(HOLDFAST_TESTS)
  find_package(GTest CONFIG REQUIRED)
  # The system's Python has Debian's grpc module; another one earlier in PATH may not.
  find_program(HOLDFAST_PYTHON python3 PATHS /usr/bin NO_DEFAULT_PATH)
  find_program(HOLDFAST_PYTHON python3)
endif()
