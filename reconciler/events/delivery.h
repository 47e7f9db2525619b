/* One pass over a Subscription, and the state that the leader keeps between passes.
 *
 * Ownership: a struct delivery borrows the pass and the struct subscriber, and owns its buffers.
 * Thread: the engine's loop.
 * Errors: an error fails the pass, and the next one starts again from the stored progress. */
#ifndef RECONCILER_EVENTS_DELIVERY_H
#define RECONCILER_EVENTS_DELIVERY_H

#include "reconciler/engine/deputy.h"
#include "reconciler/events/sender.h"
#include "reconciler/events/throttle.h"

/* Times are monotonic. */
struct subscriber {
    struct tt_str key; /* borrowed from the controller's map */
    struct sender_owner requests;
    char indexed[TT_TOPIC_STREAM_SIZE]; /* its term in the controller's index */
    struct tt_progress progress;        /* ahead of the stored row by deliveries over HTTP */
    char owner[TT_TOPIC_STREAM_SIZE];
    struct tt_buf row; /* the text that the row has if the last pass was committed */
    bool is_current;   /* the last pass ran to its end */
    uint64_t next;     /* of the Topic, in the last pass */
    uint64_t save_ms;  /* when the progress must be stored; 0: it is */
    uint64_t status_ms;
    struct throttle throttle;
    bool was_throttled;    /* in the last report */
    bool is_failing;       /* the most recent attempt failed */
    uint32_t failed_count; /* events whose first attempt failed since the last delivery */
    uint64_t probe_ms;     /* while the target is down: the time of the next attempt */
};

enum target_kind { TARGET_PULL, TARGET_WORKFLOW, TARGET_TOPIC, TARGET_HTTP };

struct delivery {
    struct tt_pass *pass;
    const struct tt_view *view;
    struct subscriber *subscriber;
    struct sender *sender;
    const struct tt_clock *clock; /* for until_ns */
    struct tt_subscription subscription;
    struct tt_event_filter filter;
    struct tt_identity identity;
    enum target_kind kind;
    struct sender_endpoint endpoint; /* TARGET_HTTP */
    struct tt_topic next_topic;      /* TARGET_TOPIC */
    const char *blocked;             /* the reason why nothing can be delivered; or NULL */
    struct tt_str blocked_message;
    struct tt_arena *scratch;              /* for one event */
    struct tt_buf forwarded, dead_letters; /* the records to append */
    uint64_t until_ns;                     /* the pass ends its work then */
    size_t running_count;                  /* requests in flight */
    size_t pending_max;                    /* no more events are read once this many are pending */
    bool is_saturated;                     /* this pass can start no more attempts */
};

/* Authorizes the Subscription's identity, sets pass->deputy, compiles its filter and finds its
 * target. Sets delivery->blocked, requeues the key and returns TT_OK if authorization fails, the
 * Topic, the target or a usable Secret is missing, or `egress_hosts` does not allow the URL. */
int delivery_resolve(struct delivery *delivery, struct tt_rbac **rbac, const char *egress_hosts,
                     struct tt_err *err) TT_MUST_USE;
/* Returns a derived record ID that identifies this delivery of an opened candidate. A restore
 * preserves it, and a replay or a redrive changes it (ADR 0627). */
uint64_t delivery_id(const struct delivery *delivery, const struct tt_candidate *candidate);
/* Adds the creation of an Execution of the target StateMachine to the pass. Its input is
 * candidate->envelope, so call tt_candidate_open first. Returns TT_EBUSY if the pass is full. */
int delivery_start_execution(struct delivery *delivery, const struct tt_candidate *candidate,
                             struct tt_err *err) TT_MUST_USE;
/* Records the results of requests, reads new events and starts the attempts that are due, within a
 * time limit. Adds their writes to the pass; the caller stores subscriber->progress. If
 * delivery->blocked is set, only records results. Call delivery_resolve first. */
int delivery_run(struct delivery *delivery, struct tt_err *err) TT_MUST_USE;
/* Returns the duration at the path `field` of the Subscription in milliseconds, or 1000 if it is
 * missing or invalid. */
uint64_t delivery_duration_ms(const struct delivery *delivery, const char *field);

#endif
