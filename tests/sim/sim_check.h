/* Safety invariants of the replicated log, the store and individual writes.
 *
 * Ownership: part of struct sim.
 * Thread: single-threaded.
 * Errors: reported through sim_fail. */
#ifndef TESTS_SIM_SIM_CHECK_H
#define TESTS_SIM_SIM_CHECK_H

#include "tests/sim/sim.h"

/* sim_check.c */
void sim_check_append(struct sim_server *server, const struct tt_wal_req *req);
bool sim_check_is_change(const struct sim *sim, uint64_t index, uint64_t term);
void sim_check_apply(struct sim_server *server, uint64_t index, uint32_t position,
                     struct tt_str command);
void sim_check_applied(struct sim_server *server); /* call after applying a command */
void sim_check_published(struct sim_server *server);
void sim_check_installed(struct sim_server *server);
void sim_check_turn(struct sim_server *server);
void sim_check_frame(struct sim_server *from, uint64_t to_id, const struct tt_bytes *frame);
void sim_check_restart(struct sim_server *server, const struct tt_node_disk *disk);
void sim_check_restored(struct sim_server *server, uint64_t index);
void sim_check_fini(struct sim *sim);

/* sim_once.c */
void sim_once_changed(struct sim *sim, const struct tt_change *change);
void sim_once_rejected(struct sim *sim, uint64_t value);
void sim_once_confirmed(struct sim *sim, uint64_t value, uint64_t revision);
void sim_once_fini(struct sim *sim);

#endif
