# The simulator: the production sources of replica core and node, compiled once more with the switches of the planted bugs (TT_SIM)
# and with -O2 whatever the preset; log, snapshot files and store are the production libraries themselves.
file(GLOB sim_sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.c)
file(GLOB sim_node_sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/raft/node/node*.c ${CMAKE_SOURCE_DIR}/raft/node/membership*.c)
list(APPEND sim_node_sources ${CMAKE_SOURCE_DIR}/raft/node/proposals.c ${CMAKE_SOURCE_DIR}/raft/node/read_index.c
  ${CMAKE_SOURCE_DIR}/raft/transport/peer_codec.c ${CMAKE_SOURCE_DIR}/raft/replica_core.c ${CMAKE_SOURCE_DIR}/raft/replica_disk.c
  ${CMAKE_SOURCE_DIR}/raft/replica_snapshots.c ${CMAKE_SOURCE_DIR}/raft/replica_marks.c
  ${CMAKE_SOURCE_DIR}/raft/replica_space.c)
if(TARGET tt_raft AND TARGET tt_store)
  add_executable(sim ${sim_sources} ${sim_node_sources})
  target_compile_definitions(sim PRIVATE TT_SIM)
  target_compile_options(sim PRIVATE -O2)
  target_link_libraries(sim PRIVATE tt_flags tt_raft tt_store tt_base)
endif()
if(TARGET sim)
  add_custom_target(sim_tests DEPENDS sim)
  add_custom_target(sanitizer_tests DEPENDS sim)
  add_test(NAME sim/sanitized_seeds COMMAND sim --seeds 1..10 --chaos-ms 200000)
  set_tests_properties(sim/sanitized_seeds PROPERTIES LABELS sanitizer TIMEOUT 300)
  add_test(NAME sim/seeds COMMAND sim --seeds 1..1000 --days-min 14 --faults-min 500000)
  add_test(NAME sim/corruption_matrix COMMAND sim --matrix)
  add_test(NAME sim/planted_bugs COMMAND sim --find-bugs)
  add_test(NAME sim/same_seed_same_run COMMAND ${CMAKE_COMMAND} -DSIM=$<TARGET_FILE:sim>
    -P ${CMAKE_CURRENT_SOURCE_DIR}/replay.cmake)
  set_tests_properties(sim/corruption_matrix PROPERTIES LABELS sim TIMEOUT 300)
  set_tests_properties(sim/seeds sim/planted_bugs sim/same_seed_same_run PROPERTIES LABELS sim TIMEOUT 900 PROCESSORS 2)
endif()
