# SPDX-License-Identifier: Apache-2.0
# One ctest per pytest file. Tests get HOLDFAST_BIN (the folder of the programs), HOLDFAST_ROOT (the
# source tree) and Python modules generated from proto/, as other languages' users would have them.
file(GLOB protos CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/proto/holdfast/v1/*.proto)
set(python_stubs ${CMAKE_BINARY_DIR}/python)
find_program(HOLDFAST_GRPC_PYTHON_PLUGIN grpc_python_plugin REQUIRED)

set(generated)
foreach(proto IN LISTS protos)
  get_filename_component(stem ${proto} NAME_WE)
  list(APPEND generated ${python_stubs}/holdfast/v1/${stem}_pb2.py ${python_stubs}/holdfast/v1/${stem}_pb2_grpc.py)
endforeach()
if(protos)
  file(MAKE_DIRECTORY ${python_stubs})
  add_custom_command(
    OUTPUT ${generated}
    COMMAND protobuf::protoc -I ${CMAKE_SOURCE_DIR}/proto --python_out=${python_stubs}
            --grpc_python_out=${python_stubs}
            --plugin=protoc-gen-grpc_python=${HOLDFAST_GRPC_PYTHON_PLUGIN} ${protos}
    DEPENDS ${protos}
    VERBATIM)
  add_custom_target(holdfast_python_stubs ALL DEPENDS ${generated})
endif()

function(e2e_test name)
  add_test(NAME e2e_${name} COMMAND ${HOLDFAST_PYTHON} -m pytest -q --maxfail=3 ${ARGN})
  holdfast_test_properties(e2e_${name} LABEL e2e
    ENVIRONMENT PYTHONPATH=${python_stubs} PYTHONDONTWRITEBYTECODE=1)
endfunction()

# serial_NAME selects the cases of NAME_test.py that depend on milliseconds. They run alone, as e2e_NAME_serial.
set(serial_cancel runs_out_around_its_grant)
# quick_NAME selects the cases that `make check` runs, as e2e_NAME_quick.
set(quick_resume "(costs_nothing or at_another_daemon or keeps_waiting or not_named) and (memory or redis)")

file(GLOB files CONFIGURE_DEPENDS */*_test.py)
foreach(file IN LISTS files)
  get_filename_component(name ${file} NAME_WE)
  string(REGEX REPLACE "_test$" "" name ${name})
  if(name STREQUAL fleet_scenarios) # one ctest for each store, so that their waits overlap
    foreach(store standalone sentinel cluster redlock postgres etcd zookeeper)
      e2e_test(${name}_${store} ${file} -k ${store})
    endforeach()
  elseif(quick_${name})
    e2e_test(${name} ${file} -m "not timed" -k "not (${quick_${name}})")
    e2e_test(${name}_quick ${file} -m "not timed" -k ${quick_${name}})
  elseif(serial_${name})
    e2e_test(${name} ${file} -m "not timed" -k "not (${serial_${name}})")
    e2e_test(${name}_serial ${file} -k ${serial_${name}})
    set_tests_properties(e2e_${name}_serial PROPERTIES RUN_SERIAL ON)
  else()
    e2e_test(${name} ${file} -m "not timed")
  endif()
endforeach()

# The cases marked `timed` mostly wait, so they can run beside each other, but beside nothing else.
e2e_test(timed ${CMAKE_CURRENT_SOURCE_DIR} -m timed --numprocesses=4)
set_tests_properties(e2e_timed PROPERTIES RUN_SERIAL ON)

# These measure milliseconds throughout.
set_tests_properties(e2e_waiting e2e_large_answers PROPERTIES RUN_SERIAL ON)

# Node's own test runner; it finds the packages in node_modules here, and the contract in proto/.
# ctest looks node up on PATH, so that a missing one fails these tests instead of dropping them.
file(GLOB files CONFIGURE_DEPENDS node/*_test.mjs)
foreach(file IN LISTS files)
  get_filename_component(name ${file} NAME_WE)
  string(REGEX REPLACE "_test$" "" name ${name})
  add_test(NAME e2e_node_${name} COMMAND node --test ${file})
  holdfast_test_properties(e2e_node_${name} LABEL e2e)
endforeach()
