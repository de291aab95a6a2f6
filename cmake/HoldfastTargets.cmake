# SPDX-License-Identifier: Apache-2.0
#
# The functions that define our targets.

include(HoldfastSchedule)

if(NOT HOLDFAST_TESTED_BIN) # scripts/check-release names the archive's programs
  set(HOLDFAST_TESTED_BIN ${PROJECT_BINARY_DIR}/bin)
endif()

# holdfast_library(NAME [RECURSE] [EXCLUDE file...] [DEPS target...])
#
# A static library of the calling folder's *.cc files (tests excepted; of its subfolders too with
# RECURSE), or an interface library while there are none.
function(holdfast_library name)
  cmake_parse_arguments(ARG "RECURSE" "" "EXCLUDE;DEPS" ${ARGN})
  set(glob GLOB)
  if(ARG_RECURSE)
    set(glob GLOB_RECURSE)
  endif()
  file(${glob} sources CONFIGURE_DEPENDS *.cc)
  list(FILTER sources EXCLUDE REGEX "_test\\.cc$")
  foreach(file IN LISTS ARG_EXCLUDE)
    list(REMOVE_ITEM sources ${CMAKE_CURRENT_SOURCE_DIR}/${file})
  endforeach()

  if(sources)
    holdfast_unity_sources(units ${name} ${sources})
    add_library(${name} STATIC ${units})
    target_link_libraries(${name} PUBLIC ${ARG_DEPS} PRIVATE holdfast_options)
    holdfast_precompile(${name} ${ARG_DEPS})
  else()
    add_library(${name} INTERFACE)
    target_link_libraries(${name} INTERFACE ${ARG_DEPS})
  endif()
endfunction()

# holdfast_program(NAME SOURCE file [DEPS target...])
#
# build/bin/NAME, once its source exists.
function(holdfast_program name)
  cmake_parse_arguments(ARG "" "SOURCE" "DEPS" ${ARGN})
  file(GLOB source CONFIGURE_DEPENDS ${ARG_SOURCE})
  if(NOT source)
    return()
  endif()
  add_executable(${name} ${source})
  file(RELATIVE_PATH path ${PROJECT_SOURCE_DIR} ${source})
  holdfast_optimise(${path} ${source})
  target_link_libraries(${name} PRIVATE ${ARG_DEPS} holdfast_options)
  holdfast_precompile(${name} ${ARG_DEPS})
  install(TARGETS ${name} COMPONENT ${name})
  if(CMAKE_BUILD_TYPE STREQUAL Release) # from which the SBOM learns the static libraries
    target_link_options(${name} PRIVATE LINKER:-Map=$<TARGET_FILE:${name}>.map)
  endif()
  set_property(GLOBAL APPEND PROPERTY HOLDFAST_PROGRAMS ${name})
endfunction()

# holdfast_test(NAME LABEL label SOURCES file... [DEPS target...] [TIMEOUT seconds] [SERIAL] [PARTS part=filter...])
#
# A googletest program build/bin/tests/NAME, and a ctest of that name. SERIAL tests measure time and run alone.
# The programs under test are found in the folder that the environment variable HOLDFAST_BIN names.
#
# Each of PARTS moves the cases that match a googletest filter into the ctest NAME_part. NAME keeps all other cases.
# Cases that a filter excludes with `-` need a part of their own.
function(holdfast_test name)
  cmake_parse_arguments(ARG "SERIAL" "LABEL;TIMEOUT" "SOURCES;DEPS;PARTS" ${ARGN})
  if(NOT ARG_SOURCES)
    message(FATAL_ERROR "The test ${name} has no sources")
  endif()
  holdfast_unity_sources(units ${name} ${ARG_SOURCES})
  add_executable(${name} ${units})
  set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin/tests)
  target_link_libraries(${name} PRIVATE ${ARG_DEPS} holdfast_options test_main GTest::gmock)
  # Only the simulator runs long enough to repay optimisation.
  if(ARG_LABEL STREQUAL sim)
    set(launcher ${HOLDFAST_LOW_PRIORITY})
    holdfast_precompile(${name} ${ARG_DEPS})
  else()
    holdfast_precompile(${name} TEST ${ARG_DEPS})
  endif()

  list(TRANSFORM ARG_PARTS REPLACE "^(.+)=.+" "${name}_\\1" OUTPUT_VARIABLE tests)
  list(TRANSFORM ARG_PARTS REPLACE ".+=" "" OUTPUT_VARIABLE filters)
  list(TRANSFORM filters REPLACE "-.*" "" OUTPUT_VARIABLE moved)
  list(JOIN moved ":" moved)
  list(APPEND tests ${name})
  list(APPEND filters "*-${moved}")
  foreach(test filter IN ZIP_LISTS tests filters)
    add_test(NAME ${test} COMMAND ${launcher} $<TARGET_FILE:${name}> --gtest_brief=1 --gtest_filter=${filter})
    holdfast_test_properties(${test} LABEL ${ARG_LABEL} TIMEOUT ${ARG_TIMEOUT})
    # googletest passes if a filter matches nothing.
    set_tests_properties(${test} PROPERTIES RUN_SERIAL ${ARG_SERIAL} FAIL_REGULAR_EXPRESSION " 0 tests from 0 test suites")
  endforeach()
endfunction()

# holdfast_test_properties(NAME [EXTENDED] LABEL label [TIMEOUT seconds] [ENVIRONMENT name=value...])
#
# What every ctest has, however it is run. `make test` leaves EXTENDED tests to `make test-extended`.
function(holdfast_test_properties name)
  cmake_parse_arguments(ARG "EXTENDED" "LABEL;TIMEOUT" "ENVIRONMENT" ${ARGN})
  if(ARG_EXTENDED)
    list(APPEND ARG_LABEL extended)
  endif()
  if(NOT ARG_TIMEOUT)
    set(ARG_TIMEOUT 900) # only a hang reaches it
  endif()
  # Instrumented, emulated and unoptimised programs are several times slower.
  if(HOLDFAST_SANITIZE OR HOLDFAST_SANITIZE_THREADS OR CMAKE_CROSSCOMPILING OR CMAKE_BUILD_TYPE STREQUAL Debug)
    math(EXPR ARG_TIMEOUT "${ARG_TIMEOUT} * 4")
  endif()
  set_tests_properties(${name} PROPERTIES
    LABELS "${ARG_LABEL}"
    TIMEOUT ${ARG_TIMEOUT}
    ENVIRONMENT "HOLDFAST_ROOT=${PROJECT_SOURCE_DIR};HOLDFAST_BIN=${HOLDFAST_TESTED_BIN};${ARG_ENVIRONMENT}")
  holdfast_schedule(${name})
endfunction()

# holdfast_bench(NAME SOURCES file... [DEPS target...])
#
# build/bin/bench/NAME, outside the default build; `make bench` builds and runs them all.
function(holdfast_bench name)
  cmake_parse_arguments(ARG "" "" "SOURCES;DEPS" ${ARGN})
  if(NOT ARG_SOURCES)
    return()
  endif()
  add_executable(${name} EXCLUDE_FROM_ALL ${ARG_SOURCES})
  set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin/bench)
  target_link_libraries(${name} PRIVATE ${ARG_DEPS} holdfast_options)
  holdfast_precompile(${name} ${ARG_DEPS})
endfunction()
