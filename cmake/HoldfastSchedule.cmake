# SPDX-License-Identifier: Apache-2.0
#
# How ctest shares the machine. tests/schedule.txt has the figures.

# Prefix for tests that only compute. They use the processor time that the others leave, and so need a long timeout.
set(HOLDFAST_LOW_PRIORITY nice -n 19)

set(schedule ${PROJECT_SOURCE_DIR}/tests/schedule.txt)
if(EXISTS ${schedule}) # the image is built without it
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${schedule})
  file(STRINGS ${schedule} HOLDFAST_SCHEDULE REGEX "^[^#]")
endif()

# holdfast_schedule(TEST)
#
# Sets the test's start order and slots from the first row that matches its name.
function(holdfast_schedule test)
  foreach(row IN LISTS HOLDFAST_SCHEDULE)
    string(REGEX MATCHALL "[^ ]+" fields "${row}")
    list(POP_FRONT fields seconds slots pattern)
    if(test MATCHES "^(${pattern})$")
      set_tests_properties(${test} PROPERTIES COST ${seconds} PROCESSORS ${slots})
      return()
    endif()
  endforeach()
endfunction()
