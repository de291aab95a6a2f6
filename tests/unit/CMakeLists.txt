# SPDX-License-Identifier: Apache-2.0
# One program a floor: links are slow, and a floor's tests may reach no further than the floor does.
function(unit_tests floor)
  file(GLOB sources CONFIGURE_DEPENDS ${floor}/*_test.cc)
  holdfast_test(unit_${floor} LABEL unit SOURCES ${sources} DEPS ${ARGN})
endfunction()

unit_tests(base holdfast_base)
# The lock table stands for any store.
unit_tests(engine holdfast_engine holdfast_store_table)
unit_tests(store holdfast_store)
unit_tests(store_table holdfast_store_table)
unit_tests(store_memory holdfast_store_memory)
unit_tests(store_redis holdfast_store_redis holdfast_lua_linker test_support)
unit_tests(store_redlock holdfast_store_redlock holdfast_store_table)
unit_tests(store_etcd holdfast_store_etcd protobuf::libprotobuf)
target_include_directories(unit_store_etcd SYSTEM PRIVATE ${CMAKE_BINARY_DIR}/generated/private)
unit_tests(store_versioned holdfast_store_versioned test_support)
unit_tests(store_zookeeper holdfast_store_zookeeper)
# ThreadSanitizer leaves out the cases that run a gRPC server.
unit_tests(server holdfast_server PARTS "grpc=ConnectionsTest.*:ReflectionServiceTest.*")
unit_tests(client holdfast_client holdfast_cli)

add_test(NAME layout COMMAND ${HOLDFAST_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/layout_test.py)
holdfast_test_properties(layout LABEL unit)

add_test(NAME move_order COMMAND ${HOLDFAST_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/move_order_test.py)
holdfast_test_properties(move_order LABEL unit)

add_test(NAME version COMMAND ${HOLDFAST_PYTHON} -B -m pytest -q ${CMAKE_CURRENT_SOURCE_DIR}/version_test.py)
holdfast_test_properties(version LABEL unit)

add_test(NAME stubs COMMAND ${HOLDFAST_PYTHON} -B -m pytest -q ${CMAKE_CURRENT_SOURCE_DIR}/stubs_test.py)
holdfast_test_properties(stubs LABEL unit)

add_test(NAME words COMMAND ${HOLDFAST_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/words_test.py)
holdfast_test_properties(words LABEL unit)

add_test(NAME engine_parts COMMAND ${HOLDFAST_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/engine_parts_test.py)
holdfast_test_properties(engine_parts LABEL unit)

add_test(NAME hardening COMMAND ${HOLDFAST_PYTHON} -B -m pytest -q ${CMAKE_CURRENT_SOURCE_DIR}/hardening_test.py)
holdfast_test_properties(hardening LABEL unit)

add_test(NAME hang COMMAND ${HOLDFAST_PYTHON} -B -m pytest -q ${CMAKE_CURRENT_SOURCE_DIR}/hang_test.py)
holdfast_test_properties(hang EXTENDED LABEL unit)

add_test(NAME ecosystems COMMAND ${HOLDFAST_PYTHON} -B -m pytest -q ${CMAKE_CURRENT_SOURCE_DIR}/ecosystems_test.py)
holdfast_test_properties(ecosystems EXTENDED LABEL unit)
