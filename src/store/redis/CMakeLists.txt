# SPDX-License-Identifier: Apache-2.0
add_subdirectory(linker)
file(GLOB linker_sources RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} linker/*.cc)
holdfast_library(holdfast_store_redis RECURSE EXCLUDE ${linker_sources}
  DEPS holdfast_store holdfast_base hiredis PkgConfig::libuv)

# What the daemon sends: all of scripts/calls/, and the files named here. The rest are modules.
file(GLOB_RECURSE lua_sources CONFIGURE_DEPENDS scripts/*.lua)
file(GLOB scripts RELATIVE ${CMAKE_CURRENT_SOURCE_DIR}/scripts/calls scripts/calls/*.lua)
list(APPEND scripts await_roster.lua check_shard.lua end_grace.lua meet.lua open.lua open_slot.lua redisson.lua registry.lua)
list(TRANSFORM scripts PREPEND ${CMAKE_BINARY_DIR}/generated/lua/)

# The constants that scripts may use are the rows {"NAME", ...} of these files.
set(constants)
foreach(table IN ITEMS scripting/words.cc requests/redis_directory.cc)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${table})
  file(READ ${table} text)
  string(REGEX MATCHALL "{\"[A-Z0-9_]+" rows "${text}")
  list(APPEND constants ${rows})
endforeach()
list(TRANSFORM constants REPLACE "{\"" "")

add_custom_command(
  OUTPUT ${scripts}
  COMMAND ${CMAKE_COMMAND} -E make_directory ${CMAKE_BINARY_DIR}/generated/lua
  COMMAND link_scripts "${scripts}" "${constants}" "${lua_sources}"
  DEPENDS link_scripts ${lua_sources}
  COMMENT "Linking the Lua scripts"
  VERBATIM)

# The linked apply.lua is scripts::kApply of "src/store/redis/embedded_scripts.h".
embed_files(holdfast_store_redis
  HEADER src/store/redis/embedded_scripts.h
  NAMESPACE holdfast::redis::scripts
  FILES ${scripts})
# Some scripts exceed the 65,536 characters that the standard asks of a compiler. GCC and clang have no limit.
set_property(SOURCE ${CMAKE_BINARY_DIR}/generated/src/store/redis/embedded_scripts.cc PROPERTY COMPILE_OPTIONS -Wno-overlength-strings)
