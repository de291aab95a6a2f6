# SPDX-License-Identifier: Apache-2.0
#
# Outside libraries. Protobuf comes before gRPC, whose configuration needs its targets. Debian has no package
# file for it; releases since 22 need theirs, to link Abseil.

find_package(Threads REQUIRED)
find_package(Protobuf CONFIG QUIET)
if(NOT Protobuf_FOUND)
  find_package(Protobuf MODULE REQUIRED)
endif()
# gRPC's shared library brings its own RE2. It would look for it with pkg-config, which needs minutes for
# the tree of Abseil's files on Debian 13.
add_library(re2::re2 INTERFACE IMPORTED)
target_compile_options(re2::re2 INTERFACE -pthread)
set(re2_FOUND TRUE)
find_package(gRPC CONFIG REQUIRED)
find_package(absl CONFIG REQUIRED)
find_package(OpenSSL REQUIRED)
if(Protobuf_VERSION VERSION_GREATER_EQUAL 4.22) # logs through Abseil, which the programs redirect
  target_link_libraries(protobuf::libprotobuf INTERFACE absl::log_globals absl::log_initialize absl::log_sink_registry)
endif()
if(HOLDFAST_CLIENT_ONLY)
  return()
endif()
find_package(CLI11 CONFIG REQUIRED)
find_package(nlohmann_json CONFIG REQUIRED)
if(HOLDFAST_STATIC_CLI)
  return()
endif()
find_package(spdlog CONFIG REQUIRED)
find_package(yaml-cpp CONFIG REQUIRED)
if(NOT TARGET yaml-cpp::yaml-cpp) # the name since 0.8
  add_library(yaml-cpp::yaml-cpp ALIAS yaml-cpp)
endif()

find_package(PkgConfig REQUIRED)
pkg_check_modules(libuv REQUIRED IMPORTED_TARGET libuv)

# holdfast_find_library(TARGET HEADER LIBRARY [REQUIRED])
#
# For a library that may have no package file. Defines TARGET, which is empty if it is missing, and sets TARGET_FOUND.
function(holdfast_find_library target header library)
  find_path(header_folder ${header} HINTS ${hiredis_INCLUDEDIR} NO_CACHE ${ARGN})
  find_library(library_file ${library} HINTS ${hiredis_LIBDIR} NO_CACHE ${ARGN})
  add_library(${target} INTERFACE)
  if(header_folder AND library_file)
    target_include_directories(${target} SYSTEM INTERFACE ${header_folder})
    target_link_libraries(${target} INTERFACE ${library_file})
    set(${target}_FOUND TRUE PARENT_SCOPE)
  endif()
endfunction()

# holdfast_optional(NAME DESCRIPTION condition...)
#
# Sets HOLDFAST_WITH_NAME to 1 or 0. The sources read it from "build_features.h".
function(holdfast_optional name description)
  if((${ARGN}) AND NOT name IN_LIST HOLDFAST_WITHOUT)
    set(HOLDFAST_WITH_${name} 1 PARENT_SCOPE)
  elseif(HOLDFAST_REQUIRE_ALL)
    message(FATAL_ERROR "Missing: ${description}")
  else()
    message(STATUS "Left out: ${description}")
    set(HOLDFAST_WITH_${name} 0 PARENT_SCOPE)
  endif()
endfunction()
set(HOLDFAST_WITHOUT "" CACHE STRING "Parts to leave out: any of REDIS;REDIS_TLS;ZOOKEEPER;POSTGRES;ADMIN;HTTP;JEMALLOC")

holdfast_find_library(lmdb lmdb.h lmdb REQUIRED)
holdfast_find_library(zookeeper zookeeper/zookeeper.h zookeeper_st) # the C client without threads
holdfast_optional(ZOOKEEPER "the ZooKeeper store (needs libzookeeper_st)" zookeeper_FOUND)
pkg_check_modules(libpq IMPORTED_TARGET libpq>=14)
holdfast_optional(POSTGRES "the PostgreSQL store (needs libpq 14)" libpq_FOUND)

# Debian 12's hiredis is too old: scripts/build-hiredis makes a newer one there.
if(NOT HOLDFAST_CONDA_PREFIX AND NOT CMAKE_CROSSCOMPILING)
  set(ENV{PKG_CONFIG_PATH} "${PROJECT_SOURCE_DIR}/.deps/hiredis/lib/pkgconfig:$ENV{PKG_CONFIG_PATH}")
endif()
pkg_check_modules(hiredis IMPORTED_TARGET hiredis>=1.2.0)
holdfast_find_library(hiredis_tls hiredis/hiredis_ssl.h hiredis_ssl)
holdfast_optional(REDIS "the Redis and Redlock stores (need hiredis 1.2)" hiredis_FOUND)
holdfast_optional(REDIS_TLS "TLS to Redis (needs hiredis_ssl)" HOLDFAST_WITH_REDIS AND hiredis_tls_FOUND)
add_library(hiredis INTERFACE)
target_link_libraries(hiredis INTERFACE
  $<${HOLDFAST_WITH_REDIS_TLS}:hiredis_tls> $<TARGET_NAME_IF_EXISTS:PkgConfig::hiredis> OpenSSL::SSL)

pkg_check_modules(microhttpd IMPORTED_TARGET libmicrohttpd)
pkg_check_modules(prometheus IMPORTED_TARGET prometheus-cpp-core)
holdfast_optional(ADMIN "--admin (needs libmicrohttpd and prometheus-cpp)" microhttpd_FOUND AND prometheus_FOUND)
add_library(admin_libraries INTERFACE)
if(HOLDFAST_WITH_ADMIN)
  target_link_libraries(admin_libraries INTERFACE PkgConfig::microhttpd PkgConfig::prometheus)
endif()

holdfast_find_library(gnutls_library gnutls/x509.h gnutls) # libmicrohttpd leaves client certificates to its caller
holdfast_optional(HTTP "--http (needs libmicrohttpd and GnuTLS)" microhttpd_FOUND AND gnutls_library_FOUND)
add_library(http_libraries INTERFACE)
if(HOLDFAST_WITH_HTTP)
  target_link_libraries(http_libraries INTERFACE PkgConfig::microhttpd gnutls_library)
endif()

add_library(allocator INTERFACE)
if(NOT HOLDFAST_SANITIZE AND NOT HOLDFAST_SANITIZE_THREADS) # the sanitizers have one of their own
  find_library(jemalloc_library NAMES jemalloc libjemalloc.so.2 NO_CACHE)
  holdfast_optional(JEMALLOC "the faster allocator (needs jemalloc)" jemalloc_library)
  if(HOLDFAST_WITH_JEMALLOC)
    target_link_libraries(allocator INTERFACE ${jemalloc_library})
  endif()
endif()

configure_file(${CMAKE_CURRENT_LIST_DIR}/build_features.h.in ${PROJECT_BINARY_DIR}/generated/build_features.h)

if(HOLDFAST_TESTS)
  find_package(GTest CONFIG)
  if(NOT (GTest_FOUND AND HOLDFAST_WITH_REDIS_TLS AND HOLDFAST_WITH_ZOOKEEPER AND HOLDFAST_WITH_POSTGRES
          AND HOLDFAST_WITH_ADMIN AND HOLDFAST_WITH_HTTP))
    message(STATUS "Left out: the tests (need GoogleTest, every store, --admin and --http)")
    set(HOLDFAST_TESTS OFF)
  endif()
  # Only tests run it, so a build needs no Python.
  set(HOLDFAST_PYTHON ${PROJECT_SOURCE_DIR}/scripts/python)
endif()
