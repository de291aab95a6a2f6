# SPDX-License-Identifier: Apache-2.0
# Tests get HOLDFAST_BIN (the folder of the programs), HOLDFAST_ROOT (the source tree) and Python modules generated
# from proto/, as other languages' users would have them.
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

# e2e_test(NAME MARKERS [EXTENDED] [SERIAL] [PYTEST argument...]): one run of pytest, on the cases that MARKERS selects.
function(e2e_test name markers)
  cmake_parse_arguments(ARG "SERIAL" "" "PYTEST" ${ARGN})
  add_test(NAME ${name}
    COMMAND ${HOLDFAST_PYTHON} -m pytest -q --maxfail=20 --durations=10 -o faulthandler_timeout=600
            ${CMAKE_CURRENT_SOURCE_DIR} -m ${markers} ${ARG_PYTEST})
  # Every worker collects all cases, which takes four times as long without cached bytecode.
  holdfast_test_properties(${name} ${ARG_UNPARSED_ARGUMENTS} LABEL e2e TIMEOUT 3600
    ENVIRONMENT PYTHONPATH=${python_stubs} PYTHONDONTWRITEBYTECODE=)
  set_tests_properties(${name} PROPERTIES RUN_SERIAL ${ARG_SERIAL})
endfunction()

# Each case is in exactly one run. schedule.py sets the markers `quick` and `extended`, which exclude each other.
set(workers --numprocesses=auto --dist=loadgroup)
e2e_test(e2e_quick "quick and not (timed or serial)" PYTEST ${workers})
e2e_test(e2e "not (quick or extended or timed or serial)" PYTEST ${workers})
e2e_test(e2e_extended "extended and not (timed or serial)" EXTENDED PYTEST ${workers})
# The cases marked `timed` mostly wait, so they can run beside each other, but beside nothing else.
e2e_test(e2e_timed timed SERIAL PYTEST --numprocesses=4)
e2e_test(e2e_serial "serial and not timed" SERIAL)

# Node's own test runner; it finds the packages in node_modules here, and the contract in proto/.
# ctest looks node up on PATH, so that a missing one fails these tests instead of dropping them.
file(GLOB files CONFIGURE_DEPENDS node/*_test.mjs)
foreach(file IN LISTS files)
  get_filename_component(name ${file} NAME_WE)
  string(REGEX REPLACE "_test$" "" name ${name})
  add_test(NAME e2e_node_${name} COMMAND node --test ${file})
  holdfast_test_properties(e2e_node_${name} LABEL e2e)
endforeach()
