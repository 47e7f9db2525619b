/* Acquires the node's Lease once per boot, before any component starts, so that a clone of the
 * node's machine stays idle while the original renews the Lease (ADR 0816).
 *
 * Ownership: arguments are borrowed.
 * Thread: the main thread, before the loop runs.
 * Errors: logged; they let the agent start unless it has observed another holder. */
#ifndef AGENT_NODE_LEASE_H
#define AGENT_NODE_LEASE_H

#include <pthread.h>

#include "agent/agent_options.h"
#include "lib/tls/context.h"

#define NODE_LEASE_NAMESPACE "kube-node-lease"
enum { NODE_LEASE_SECONDS = 10 };

/* The thread that closes the API client, which a hung DNS lookup can block; initially zero. */
struct node_lease {
    pthread_t closer;
    bool has_closer;
};
/* Blocks while another machine renews the Lease. Returns immediately if an agent has already
 * started on this data directory since the machine booted. */
void node_lease_acquire(struct node_lease *lease, const struct agent_options *options,
                        struct tt_tls_context *tls);
/* Waits until the API client is closed. */
void node_lease_fini(struct node_lease *lease);

/* The result of reading the Node and its Lease. */
struct node_lease_sample {
    bool has_failed;     /* the other fields are invalid */
    bool is_own_boot;    /* the Node has this machine's boot ID */
    bool is_unreachable; /* the servers consider the Lease expired */
    uint64_t renew_ms;   /* Unix time by the holder's clock; 0 = no Lease */
};
/* The history of the samples; initially zero. */
struct node_lease_observer {
    uint64_t renew_ms; /* of the last sample with a Lease */
    uint64_t since_ms; /* monotonic time of the last change or failure */
    bool has_changed;  /* a restore or a delayed request explains one change */
    bool has_holder;   /* the Lease has changed at least twice */
};
enum node_lease_action { NODE_LEASE_WAIT, NODE_LEASE_ACQUIRE, NODE_LEASE_SKIP };
/* Records `sample` and returns the next action. Has no other effect. */
enum node_lease_action node_lease_observe(struct node_lease_observer *observer,
                                          struct node_lease_sample sample, uint64_t mono_ms,
                                          uint64_t wall_ms);

#endif
