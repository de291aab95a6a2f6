# SPDX-License-Identifier: Apache-2.0
pkg_check_modules(lua IMPORTED_TARGET lua5.1)
unset(HOLDFAST_LUA CACHE)
if(NOT lua_FOUND)
  set(HOLDFAST_LUA lua-NOTFOUND CACHE INTERNAL "scripts/build configures again while this is missing")
  add_test(NAME failover COMMAND sh -c "echo 'The failover search was not built: install liblua5.1-0-dev.'; exit 1")
  holdfast_test_properties(failover LABEL sim)
  return()
endif()

# tests/sim uses these too.
set(shared keyspace.cc process.cc scripts.cc sentinel_group.cc servers.cc)
holdfast_unity_sources(units simulated_redis ${shared})
add_library(simulated_redis STATIC EXCLUDE_FROM_ALL ${units})
target_link_libraries(simulated_redis PUBLIC holdfast_store_redis PRIVATE PkgConfig::lua holdfast_options)
holdfast_precompile(simulated_redis holdfast_store_redis)

# process.cc replaces these functions.
set(replaced uv_now uv_close uv_is_active uv_timer_init uv_timer_start uv_timer_stop uv_poll_init_socket uv_poll_start
             redisAsyncConnectWithOptions redisAsyncHandleWrite)
list(TRANSFORM replaced PREPEND "LINKER:--wrap=")
target_link_options(simulated_redis INTERFACE ${replaced})

file(GLOB sources CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} *.cc)
list(REMOVE_ITEM sources ${shared})
holdfast_test(failover LABEL sim TIMEOUT 2400 SOURCES ${sources} DEPS simulated_redis)
