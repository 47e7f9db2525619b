/* Divides the time that the network thread spends on nftables commits among namespaces.
 *
 * The thread also serves CNI requests, and a commit blocks it. A namespace therefore adds
 * only about PACER_BATCH_SIZE bytes of changes to one commit, and none while it exceeds its share
 * of CPU time (base/cpu_share.h). The caller keeps the remaining changes for a later commit.
 *
 * Ownership: the clock is borrowed.
 * Thread: the network thread.
 * Errors: none. A NULL pacer admits everything. */
#ifndef AGENT_NETWORK_PROXY_PACER_H
#define AGENT_NETWORK_PROXY_PACER_H

#include "base/clock.h"

enum {
    PACER_BATCH_SIZE = 512 << 10, /* about 250 ms */
    PACER_PAUSE_MS = 20,          /* between the commits of deferred changes */
};

struct pacer;
struct pacer *pacer_new(const struct tt_clock *clock);
void pacer_free(struct pacer *pacer);
/* Reports whether the namespace is within its share of CPU time. If not, notes a deferral. */
bool pacer_has_time(struct pacer *pacer, struct tt_str ns);
/* Reports whether the namespace has time, and also room in the next commit. If not, notes a
 * deferral. */
bool pacer_has_room(struct pacer *pacer, struct tt_str ns);
/* Records that the namespace changes `size` bytes of rules in the next commit. */
void pacer_add(struct pacer *pacer, struct tt_str ns, size_t size);
/* Charges the `cpu_ms` of a commit to its namespaces, in proportion to their changes. Returns the
 * delay after which deferred changes can continue, or 0 if there are none. */
uint64_t pacer_commit(struct pacer *pacer, uint64_t cpu_ms);

struct tt_timer;
/* Makes `timer` fire within `delay_ms`, unless it is closing. Keeps an earlier deadline, so that a
 * stream of changes in one namespace cannot postpone the commit for all. */
void pacer_schedule(struct tt_timer *timer, uint64_t delay_ms);

#endif
