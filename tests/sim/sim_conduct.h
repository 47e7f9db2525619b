/* Protocol invariants between servers. Violating them loses no data, so the history cannot reveal
 * it.
 *
 * Ownership: part of struct sim.
 * Thread: single-threaded.
 * Errors: reported through sim_fail. */
#ifndef TESTS_SIM_SIM_CONDUCT_H
#define TESTS_SIM_SIM_CONDUCT_H

#include "tests/sim/sim.h"

/* Records that `from` granted `to` a pre-vote for `term`. */
void sim_conduct_pre_vote(struct sim_server *from, const struct sim_server *to, uint64_t term);
/* Records that the leader of `term` is transferring leadership to `to`. */
void sim_conduct_transfer(struct sim *sim, const struct sim_server *to, uint64_t term);
/* Checks, before a hard state is stored, that the server may start the term that it contains. */
void sim_conduct_hard_state(struct sim_server *server, const struct tt_wal_req *req);
void sim_conduct_snapshot(struct sim_server *server, const struct tt_node_snapshot *meta);
void sim_conduct_turn(struct sim_server *server);
void sim_conduct_fini(struct sim *sim);

#endif
