# SPDX-License-Identifier: Apache-2.0
holdfast_library(holdfast_lua_linker EXCLUDE main.cc DEPS absl::strings)

add_executable(link_scripts main.cc)
holdfast_optimise(src/store/redis/linker main.cc)
target_link_libraries(link_scripts PRIVATE holdfast_lua_linker holdfast_options)
set_target_properties(link_scripts PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
