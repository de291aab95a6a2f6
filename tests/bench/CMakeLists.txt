# SPDX-License-Identifier: Apache-2.0
# Every *_bench.cc is a program of its own; the other sources belong to all of them.
file(GLOB shared CONFIGURE_DEPENDS *.cc ${CMAKE_SOURCE_DIR}/tests/support/redis_server.cc
  ${CMAKE_SOURCE_DIR}/tests/support/server_process.cc ${CMAKE_SOURCE_DIR}/tests/support/sockets.cc
  ${CMAKE_SOURCE_DIR}/tests/support/test_loop.cc)
list(FILTER shared EXCLUDE REGEX "_bench\\.cc$")
file(GLOB files CONFIGURE_DEPENDS *_bench.cc)
list(FILTER files EXCLUDE REGEX "engine_instructions") # which sees no daemon, and the insides of one
set(libraries holdfast_proto holdfast_base holdfast_store_redis hiredis CLI11::CLI11
  nlohmann_json::nlohmann_json allocator)
holdfast_unity_sources(units bench_loads ${shared})
add_library(bench_loads STATIC ${units})
target_link_libraries(bench_loads PUBLIC ${libraries} PRIVATE holdfast_options)
holdfast_precompile(bench_loads ${libraries})

add_library(bench_echo STATIC echo/server.cc)
target_link_libraries(bench_echo PUBLIC holdfast_proto allocator PRIVATE holdfast_options)
holdfast_precompile(bench_echo holdfast_proto)
holdfast_bench(echo_server SOURCES echo/echo_server.cc DEPS bench_echo holdfast_proto)
holdfast_bench(relay_server SOURCES echo/relay_server.cc DEPS bench_echo bench_loads ${libraries})
add_custom_target(bench_programs DEPENDS holdfastd echo_server relay_server)
holdfast_bench(peer_client SOURCES peers/cpp/client.cc DEPS bench_loads ${libraries})
holdfast_bench(peer_library SOURCES peers/cpp/library.cc DEPS holdfast_lock holdfast_client hiredis)
holdfast_bench(one_load SOURCES profile/one_load.cc DEPS bench_loads ${libraries})
add_dependencies(bench_programs peer_client peer_library one_load)
if(TARGET holdfast_python_stubs) # for the peers in Python
  add_dependencies(bench_programs holdfast_python_stubs)
endif()
foreach(file IN LISTS files)
  get_filename_component(name ${file} NAME_WE)
  holdfast_bench(${name} SOURCES ${file} DEPS bench_loads ${libraries})
  add_dependencies(bench_programs ${name})
endforeach()
holdfast_bench(engine_instructions_bench SOURCES engine_instructions_bench.cc
  DEPS holdfast_server allocator)
add_dependencies(bench_programs engine_instructions_bench)

if(NOT HOLDFAST_TESTS)
  return()
endif()
# That it runs, not how fast.
add_custom_target(extended_programs DEPENDS speed_bench echo_server relay_server)
add_test(NAME bench_smoke COMMAND speed_bench --rounds 1 --round-ms 20 --idle-sessions 20
  --many-sessions 20 --held-grants 1000 --held-lease-ms 1500)
holdfast_test_properties(bench_smoke EXTENDED LABEL bench)
