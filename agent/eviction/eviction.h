/* The eviction manager, which protects the node from running out of memory, disk space, inodes and
 * process IDs, enforces the storage limits of pods, and removes unused images. See ADR 0436.
 *
 * Ownership: borrows its configuration; the other components only until eviction_stop.
 * Thread: the loop thread. Files are measured on the thread pool.
 * Errors: an unknown signal or usage never causes an eviction; runtime calls are retried. */
#ifndef AGENT_EVICTION_EVICTION_H
#define AGENT_EVICTION_EVICTION_H

#include "agent/eviction/thresholds.h"
#include "agent/metrics/sampler.h"
#include "agent/node.h"

struct eviction;
struct eviction_config {
    struct tt_loop *loop;
    const struct tt_clock *clock;
    struct sync *sync;
    struct node *node;
    struct rt_driver *driver;
    const struct sampler *sampler;
    struct claims *claims;
    struct overload *overload; /* NULL: the node serves no Ingresses */
    const char *root;          /* the data directory */
    const struct eviction_options *options;
};
/* Returns what pods may request: `capacity` minus the reservations and the memory.available and
 * nodefs.available thresholds. No amount falls below 0. */
struct sync_limits eviction_allocatable(const struct eviction_options *options,
                                        struct sync_limits capacity);
/* Creates and starts the manager, and sets the node's pressure conditions before it returns. */
struct eviction *eviction_new(const struct eviction_config *config);
/* Stops the manager. Accepts NULL. */
void eviction_stop(struct eviction *eviction);
/* Frees the manager after the loop has ended. Accepts NULL. */
void eviction_free(struct eviction *eviction);

#endif
