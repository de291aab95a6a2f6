# SPDX-License-Identifier: Apache-2.0
# `make model` has the larger searches, too. None of our code is in it, so sanitizers have nothing to find.
if(HOLDFAST_SANITIZE)
  return()
endif()
add_test(NAME model COMMAND ${HOLDFAST_LOW_PRIORITY} ${HOLDFAST_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/check --quick)
holdfast_test_properties(model EXTENDED LABEL model TIMEOUT 2400)
