/* The agent's Event recorder, which reports what happens to its pods and its node.
 *
 * Events are aggregated and queued (model/kinds/core/event_aggregator.h) and written shortly
 * afterwards, a few requests at a time. While the servers are unreachable, Events stay queued and
 * any overflow is dropped. Recording an Event never blocks.
 *
 * Ownership: borrows the client; Event contents are copied.
 * Thread: the loop thread.
 * Errors: none. */
#ifndef AGENT_EVENTS_H
#define AGENT_EVENTS_H

#include "agent/pod/pod.h"
#include "api/client/api_client.h"
#include "base/clock.h"
#include "base/loop.h"

struct events;
struct events_config {
    struct tt_loop *loop;         /* borrowed */
    struct tt_api_client *client; /* borrowed */
    const struct tt_clock *clock; /* borrowed; for Event timestamps */
    const char *node_name;        /* borrowed; Event source and Node name */
    uint64_t seed;                /* random seed for Event names */
};
struct events *events_new(const struct events_config *config);
/* Closes the recorder and discards the queued Events. It frees itself and calls `closed` once its
 * in-flight requests have finished. Closing the client cancels those requests. */
void events_close(struct events *events, void (*closed)(void *ctx), void *ctx);

enum events_type { EVENTS_NORMAL, EVENTS_WARNING };
/* The subject of an Event: a pod, or one of its containers (index < container_count). */
struct events_subject {
    const struct pod *pod; /* borrowed; NULL = record nothing */
    size_t index;          /* container index; SIZE_MAX = the whole pod */
};
/* Queues an Event for a pod or container, with the message formatted from `fmt`. Does nothing if
 * `events` is NULL or closing. */
void events_pod(struct events *events, struct events_subject subject, enum events_type type,
                const char *reason, const char *fmt, ...) TT_PRINTF(5, 6);
/* Queues an Event for this node. `uid` is the Node's UID, or "" while it is unknown. Does nothing
 * if `events` is NULL or closing. */
void events_node(struct events *events, const char *uid, enum events_type type, const char *reason,
                 const char *message);

#endif
