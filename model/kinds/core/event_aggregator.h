/* Deduplicates and rate-limits Events for every Event recorder.
 * Occurrences with the same object, component, type, reason and message become one Event with a
 * count and first and last timestamps. A changed Event is queued until the recorder takes it,
 * writes it and reports the outcome:
 *   recorded -> queued -> taken -> written | retry | not found | dropped
 * The number of cached Events, the queue and the write rate per object are all bounded. A
 * rate-limited occurrence is still counted and is included in the next allowed write. Overflow is
 * dropped and counted, so recording never blocks.
 *
 * Ownership: strings are copied; a taken Event belongs to the aggregator and is valid until it is
 * completed.
 * Thread: one. Deterministic: the caller supplies the time, and names derive from the seed.
 * Errors: none. */
#ifndef MODEL_KINDS_CORE_EVENT_AGGREGATOR_H
#define MODEL_KINDS_CORE_EVENT_AGGREGATOR_H

#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"

enum {
    TT_EVENT_TTL_MS = 3600000, /* retention after the last occurrence */
    TT_EVENT_MESSAGE_MAX = 1024,
    TT_EVENT_NAME_SIZE = 254,
};

/* One occurrence of an event on one object. All strings are borrowed. */
struct tt_event_occurrence {
    struct tt_str api_version; /* of the object: "v1", "apps/v1" */
    struct tt_str kind;        /* of the object: "Pod" */
    struct tt_str ns;          /* "": cluster-scoped; Events go to "default" */
    struct tt_str name;        /* of the object */
    struct tt_str uid;         /* of the object; "" if unknown */
    struct tt_str field_path;  /* "spec.containers{web}", or "" */
    const char *component;     /* reporting component */
    bool warning;              /* false: type Normal */
    const char *reason;        /* CamelCase */
    struct tt_str message;     /* truncated to TT_EVENT_MESSAGE_MAX */
};
/* An aggregated Event to write. */
struct tt_event {
    struct tt_str api_version;     /* of the involved object, like the next five */
    struct tt_str kind;            /* "Pod" */
    struct tt_str object_ns;       /* "": cluster-scoped */
    struct tt_str object_name;     /* prefix of the Event's name */
    struct tt_str uid;             /* "": omitted */
    struct tt_str field_path;      /* "": omitted */
    struct tt_str component;       /* reporting component */
    struct tt_str type;            /* "Normal" or "Warning" */
    struct tt_str reason;          /* CamelCase */
    struct tt_str message;         /* at most TT_EVENT_MESSAGE_MAX bytes */
    struct tt_str ns;              /* of the Event */
    char name[TT_EVENT_NAME_SIZE]; /* of the Event */
    uint64_t count;                /* occurrences so far; >= 1 when taken */
    uint64_t first_ms;             /* wall clock */
    uint64_t last_ms;              /* wall clock; newest occurrence */
    bool exists;                   /* already written; needs only a patch */
};
struct tt_event_stats {
    uint64_t written;   /* completed as TT_EVENT_WRITTEN */
    uint64_t dropped;   /* discarded occurrences and failed Events */
    uint64_t throttled; /* occurrences deferred by the rate limit */
};

struct tt_event_aggregator;
/* Creates an aggregator that deduplicates and rate-limits Events. host is the reporting host, or ""
 * for none, and is copied. Event names derive from seed. */
struct tt_event_aggregator *tt_event_aggregator_new(struct tt_str host, uint64_t seed);
void tt_event_aggregator_free(struct tt_event_aggregator *aggregator);
TT_DEFINE_AUTO(tt_event_aggregator)
/* Counts one occurrence at now_ms (Unix time in milliseconds) in the matching Event, or in a new
 * one, and queues that Event unless it is already queued, the object's rate limit is reached or the
 * queue is full. A taken Event is queued only when it is completed. Drops the occurrence if it is
 * oversized or the cache has no room. Copies the strings. */
void tt_event_aggregator_record(struct tt_event_aggregator *aggregator,
                                const struct tt_event_occurrence *occurrence, uint64_t now_ms);
/* Reports whether any Event is queued for writing. */
bool tt_event_aggregator_has_pending(const struct tt_event_aggregator *aggregator);
/* Dequeues the oldest queued Event, or returns NULL. The caller must pass each taken Event to
 * tt_event_aggregator_complete. */
const struct tt_event *tt_event_aggregator_take(struct tt_event_aggregator *aggregator);
enum tt_event_outcome {
    TT_EVENT_WRITTEN,
    TT_EVENT_RETRY,     /* dropped after a few attempts */
    TT_EVENT_NOT_FOUND, /* the stored Event was deleted; recreate it */
    TT_EVENT_DROPPED,
};
/* Reports the outcome of writing a taken Event, which the caller must not use afterwards. Queues it
 * again if it recurred while taken, or after RETRY or NOT_FOUND until the fifth consecutive
 * failure. */
void tt_event_aggregator_complete(struct tt_event_aggregator *aggregator,
                                  const struct tt_event *event, enum tt_event_outcome outcome);
struct tt_event_stats tt_event_aggregator_stats(const struct tt_event_aggregator *aggregator);

/* Appends the aggregated event to `buf` as the JSON of a complete Kubernetes Event. */
void tt_event_write(const struct tt_event_aggregator *aggregator, const struct tt_event *event,
                    struct tt_buf *buf);
/* Appends to `buf` the JSON merge patch that updates count and lastTimestamp of the stored Event.
 * Use it instead of tt_event_write if event->exists is set. */
void tt_event_write_patch(const struct tt_event *event, struct tt_buf *buf);

#endif
