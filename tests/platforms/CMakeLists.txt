# SPDX-License-Identifier: Apache-2.0
add_test(NAME checkout COMMAND ${HOLDFAST_PYTHON} -B -m pytest -q ${CMAKE_CURRENT_SOURCE_DIR}/checkout_test.py)
holdfast_test_properties(checkout LABEL unit)
