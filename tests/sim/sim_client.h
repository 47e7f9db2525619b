/* Clients of the simulated cluster: writers and readers, whose histories must be linearizable, and
 * an administrator that changes the membership.
 *
 * Revisions define the order of the history. A write must get a higher revision than everything
 * acknowledged before it began, and a read must see all of that. Every acknowledged write must be
 * in the reference history.
 *
 * Ownership: part of struct sim.
 * Thread: single-threaded. */
#ifndef TESTS_SIM_SIM_CLIENT_H
#define TESTS_SIM_SIM_CLIENT_H

#include "tests/sim/sim.h"

void sim_clients_init(struct sim *sim);
void sim_clients_fini(struct sim *sim);
void sim_clients_throttle(struct sim *sim);             /* reduces the load for the healing phase */
void sim_client_server_down(struct sim_server *server); /* abandons its pending operations */
void sim_client_burst(struct sim *sim, struct sim_server *server);
void sim_client_compact(struct sim *sim, struct sim_server *server);
/* Starts a write; the next function reports success. */
bool sim_client_write_through(struct sim *sim, struct sim_server *server);
bool sim_client_write_through_ok(const struct sim *sim, const struct sim_server *server);

void sim_admin_init(struct sim *sim);
void sim_admin_fini(struct sim *sim);
void sim_admin_change(struct sim *sim); /* add, promote or remove */
void sim_admin_transfer(struct sim *sim);
void sim_admin_snapshot(struct sim *sim);
void sim_admin_introduce(struct sim_server *server); /* call periodically */
void sim_admin_server_down(struct sim_server *server);

#endif
