# SPDX-License-Identifier: Apache-2.0
pkg_check_modules(lua IMPORTED_TARGET lua5.1)
unset(HOLDFAST_LUA CACHE)
if(NOT lua_FOUND)
  set(HOLDFAST_LUA lua-NOTFOUND CACHE INTERNAL "scripts/build configures again while this is missing")
  add_test(NAME failover COMMAND sh -c "echo 'The failover search was not built: install liblua5.1-0-dev.'; exit 1")
  holdfast_test_properties(failover LABEL sim)
  return()
endif()
file(GLOB sources CONFIGURE_DEPENDS *.cc)
holdfast_test(failover LABEL sim TIMEOUT 2400 SOURCES ${sources} DEPS holdfast_store_redis PkgConfig::lua)

# process.cc replaces these functions.
set(replaced uv_now uv_close uv_is_active uv_timer_init uv_timer_start uv_timer_stop uv_poll_init_socket uv_poll_start
             redisAsyncConnectWithOptions redisAsyncHandleWrite)
list(TRANSFORM replaced PREPEND "LINKER:--wrap=")
target_link_options(failover PRIVATE ${replaced})
