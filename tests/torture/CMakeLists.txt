# SPDX-License-Identifier: Apache-2.0
# A few failovers; `make torture` has more. What it says of Holdfast it says of the other builds, too.
if(HOLDFAST_SANITIZE)
  return()
endif()
add_test(NAME torture COMMAND ${HOLDFAST_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/torture.py --failovers=5)
holdfast_test_properties(torture EXTENDED LABEL torture)
add_test(NAME bursts COMMAND ${HOLDFAST_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/bursts.py --store=standalone --bursts=30
  --histories=${CMAKE_CURRENT_BINARY_DIR})
holdfast_test_properties(bursts EXTENDED LABEL torture ENVIRONMENT PYTHONPATH=${PROJECT_SOURCE_DIR}/tests:${PROJECT_BINARY_DIR}/python)

# holdfast_sequence(NAME TOPOLOGY SEED STEPS [EXTENDED]): a sequence of tests/torture/search.
function(holdfast_sequence name topology seed steps)
  add_test(NAME sequence_${name} COMMAND ${HOLDFAST_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/search/main.py ${topology} --seeds=${seed}
    --steps=${steps} --no-shrink --logs=${CMAKE_CURRENT_BINARY_DIR}/logs)
  holdfast_test_properties(sequence_${name} ${ARGN} LABEL torture)
  # Leases are short, so a starved process would look like a false loss.
  set_tests_properties(sequence_${name} PROPERTIES RUN_SERIAL ON)
endfunction()

holdfast_sequence(failback sentinel 1 crash:0:3,failback:1:2 EXTENDED)
holdfast_sequence(two_failovers address 3 crash:0:0.5,crash:0:2 EXTENDED)
holdfast_sequence(breaks_in_failover sentinel 1 connections-break:1:0,crash:0:0.2,daemon-crashes:0:0.2,daemon-crashes:1:2 EXTENDED)
holdfast_sequence(slots_reassigned cluster 2 reshard:1:0.5,reassign-slots:3:1 EXTENDED)
holdfast_sequence(clocks_differ cluster 1 clock-step:2:7,reshard:3:1 EXTENDED)
holdfast_sequence(restart_before_step cluster 141 interrupt-migration:7:1,clock-step:11:0.5,fix:0:3 EXTENDED)
holdfast_sequence(slow_failover sentinel 1 slow-store:1:1,crash:0:1 EXTENDED)
holdfast_sequence(member_restarts zookeeper 1 kill:0:0.5,daemon-drains:0:1 EXTENDED)
# Only this search catches the mutants of these rules, so `make test` has a sequence for each.
holdfast_sequence(other_cluster etcd 1 return-alone:0:2,daemon-joins:0:1)
holdfast_sequence(lagging_standby pgbouncer 1 promote:8:1,daemon-joins:0:1)
holdfast_sequence(server_lists redlock 1 other-list:0:0.5,kill:2:1,restart:0:1)
