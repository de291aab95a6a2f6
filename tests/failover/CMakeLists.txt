# SPDX-License-Identifier: Apache-2.0
pkg_check_modules(lua IMPORTED_TARGET lua5.1)
if(NOT lua_FOUND)
  message(STATUS "Without Lua 5.1 (liblua5.1-0-dev) the failover search is not built")
  return()
endif()
file(GLOB sources CONFIGURE_DEPENDS *.cc)
holdfast_test(failover LABEL sim TIMEOUT 2400 SOURCES ${sources} DEPS holdfast_store_redis PkgConfig::lua)

# process.cc replaces these functions.
set(replaced uv_now uv_close uv_is_active uv_timer_init uv_timer_start uv_timer_stop uv_poll_init_socket uv_poll_start
             redisAsyncConnectWithOptions redisAsyncHandleWrite)
list(TRANSFORM replaced PREPEND "LINKER:--wrap=")
target_link_options(failover PRIVATE ${replaced})
