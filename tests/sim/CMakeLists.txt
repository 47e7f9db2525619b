# The simulator. It recompiles the production sources of the replica core and the node with TT_SIM,
# which enables the switches for the planted bugs, and with -O2 in every preset. The log, the snapshot
# files and the store come from the production libraries.
set(raft ${CMAKE_SOURCE_DIR}/raft)
file(GLOB sim_sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.c ${raft}/node/node*.c
  ${raft}/node/membership*.c)
add_executable(sim ${sim_sources} ${raft}/node/proposals.c ${raft}/node/read_index.c
  ${raft}/transport/peer_codec.c ${raft}/replica_core.c ${raft}/replica_disk.c
  ${raft}/replica_snapshots.c ${raft}/replica_marks.c ${raft}/replica_space.c)
target_compile_definitions(sim PRIVATE TT_SIM)
target_compile_options(sim PRIVATE -O2)
target_link_libraries(sim PRIVATE tt_flags tt_raft)

add_test(NAME sim/sanitized_seeds COMMAND sim --seeds 1..3 --chaos-ms 200000)
set_tests_properties(sim/sanitized_seeds PROPERTIES LABELS sanitizer TIMEOUT 1800 COST 100)
add_test(NAME sim/more_sanitized_seeds COMMAND sim --seeds 4..10 --chaos-ms 200000)
set_tests_properties(sim/more_sanitized_seeds PROPERTIES LABELS "sanitizer;full" TIMEOUT 1800 COST 100)
add_test(NAME sim/seeds COMMAND sim --seeds 1..50)
add_test(NAME sim/many_seeds COMMAND sim --seeds 1..1000 --days-min 14 --faults-min 500000)
add_test(NAME sim/corruption_matrix COMMAND sim --matrix 2)
add_test(NAME sim/long_corruption_matrix COMMAND sim --matrix 6)
add_test(NAME sim/planted_bugs COMMAND sim --find-bugs)
add_test(NAME sim/same_seed_same_run COMMAND ${CMAKE_COMMAND} -DSIM=$<TARGET_FILE:sim>
  -P ${CMAKE_CURRENT_SOURCE_DIR}/replay.cmake)
set_tests_properties(sim/seeds sim/corruption_matrix sim/same_seed_same_run PROPERTIES
  LABELS sim TIMEOUT 1800)
set_tests_properties(sim/long_corruption_matrix PROPERTIES LABELS "sim;full" TIMEOUT 1800)
set_tests_properties(sim/many_seeds sim/planted_bugs PROPERTIES
  LABELS "sim;full" TIMEOUT 7200 PROCESSORS 2)
