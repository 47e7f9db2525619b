/* What the servers' API and the leader's controller share about a Subscription: its filter, and its
 * progress, which is the row t/subscriptions/NAMESPACE.NAME (ADR 0453).
 *
 * Ownership: a filter and a candidate live in the caller's arena; a progress is a plain struct.
 * Thread: any.
 * Errors: as documented. */
#ifndef MODEL_EVENTS_SUBSCRIPTION_H
#define MODEL_EVENTS_SUBSCRIPTION_H

#include "lib/event_pattern/pattern.h"
#include "model/events/topic.h"

#define TT_PROGRESS_TABLE "subscriptions"

enum { TT_PENDING_MAX = 1000, TT_PROGRESS_SIZE_MAX = 128 << 10, TT_PROGRESS_ERROR_SIZE = 512 };

/* A Subscription reads its Topic, and its dead letters while they are redriven. */
enum tt_lane { TT_LANE_REDRIVE, TT_LANE_TOPIC, TT_LANE_COUNT };

/* An event before a cursor that matches the filter and is not delivered yet. */
struct tt_pending {
    enum tt_lane lane;
    uint32_t attempts; /* that failed */
    uint64_t offset;
    uint64_t key;      /* hash of its ordering key; 0: none */
    uint64_t since_ms; /* Unix time from which its age counts */
    /* Not stored: */
    uint64_t due_ms; /* monotonic time of the next attempt */
    void *request;   /* the controller's, while an attempt is in flight */
};
struct tt_progress {
    char stream[TT_TOPIC_STREAM_SIZE]; /* of the Topic that the offsets refer to */
    uint64_t nonce;                    /* differs in each write */
    uint64_t cursors[TT_LANE_COUNT];   /* the next offset that the filter has not seen */
    uint64_t redrive_end;              /* dead letters before it are redriven */
    uint64_t replay_end;               /* events before it are marked as replayed */
    uint64_t replay_count;
    uint64_t delivered, failed, dead, dropped; /* totals, for the status */
    char error[TT_PROGRESS_ERROR_SIZE];        /* the most recent one */
    struct tt_pending *pending;                /* owned; in the order of delivery */
    size_t pending_count;
};
/* A stored Subscription and its streams. */
struct tt_subscription {
    yyjson_val *root;                     /* borrowed */
    struct tt_topic lanes[TT_LANE_COUNT]; /* the dead letters and the Topic, which may be missing */
    char row_key[160];
    const struct tt_item *row; /* NULL: no progress is stored yet */
};
/* Fills *ret_subscription with the Topic, the dead letters and the progress row of the stored
 * Subscription `item`, which is parsed as `root`. Borrows from `version` and `root`. If the Topic
 * does not exist, lanes[TT_LANE_TOPIC].item is NULL. */
void tt_subscription_open(const struct tt_version *version, const struct tt_item *item,
                          yyjson_val *root, struct tt_subscription *ret_subscription);
/* Returns the offset after the last one to read from a lane: the next offset of the Topic's stream,
 * or progress->redrive_end for the dead letters. */
uint64_t tt_subscription_end(const struct tt_version *version,
                             const struct tt_subscription *subscription,
                             const struct tt_progress *progress, enum tt_lane lane);

/* Reads the stored progress of a Subscription. If there is none, the Topic's cursor starts at
 * status.startOffset, or at 0 unless the Topic has status.topicUID. If the Topic was recreated,
 * resets its cursor to 0 and discards its pending events. Fails only if the row cannot be parsed.
 * Uses `arena` only during the call. Call tt_progress_fini afterwards. */
int tt_progress_load(const struct tt_subscription *subscription, struct tt_arena *arena,
                     struct tt_progress *ret_progress, struct tt_err *err) TT_MUST_USE;
void tt_progress_fini(struct tt_progress *progress);
#define TT_AUTO_PROGRESS __attribute__((cleanup(tt_progress_fini)))
/* Appends the JSON of the row to `out`, which needs TT_PROGRESS_SIZE_MAX bytes. */
void tt_progress_write(const struct tt_subscription *subscription,
                       const struct tt_progress *progress, struct tt_buf *out);
/* Returns the oldest offset of a lane that the Subscription still needs. */
uint64_t tt_progress_floor(const struct tt_progress *progress, enum tt_lane lane);
/* Continues the delivery of the Topic's events at `offset`, which may be earlier or later. Discards
 * the Topic's pending events: all of them when seeking to the cursor or beyond, otherwise those
 * from `offset` on. Increments replay_count. */
void tt_progress_seek(struct tt_progress *progress, uint64_t offset);

struct tt_cel;
struct tt_event_filter {
    yyjson_mut_val *pattern; /* NULL: none */
    struct tt_cel *when;     /* NULL: none */
    bool is_eventbridge;
};
/* Compiles the filter of the Subscription `root`, from which it borrows. */
int tt_event_filter_compile(struct tt_arena *arena, yyjson_val *root,
                            struct tt_event_filter *ret_filter, struct tt_err *err) TT_MUST_USE;

/* A stored event, as it is offered to a Subscription. */
struct tt_candidate {
    struct tt_stream_record record;
    uint64_t public_offset; /* of the record (offsets.h) */
    enum tt_lane lane;
    bool is_replay;
    /* Set by tt_candidate_open: */
    yyjson_mut_doc *doc;
    yyjson_mut_val *event;    /* the CloudEvent, with the attributes of a delivery */
    yyjson_mut_val *envelope; /* the event in the Subscription's format */
};
/* Parses candidate->record and prepares it for delivery, which adds one hop. A redriven event
 * restarts at one hop. */
int tt_candidate_open(struct tt_arena *arena, const struct tt_event_filter *filter,
                      struct tt_candidate *candidate, struct tt_err *err) TT_MUST_USE;
/* Sets ret_result->is_match if the envelope of a candidate from tt_candidate_open satisfies both
 * the pattern and the `when` condition; an absent one matches. Returns an error if the event must
 * become a dead letter: evaluation fails, or the event matches but exceeds TT_EVENT_HOPS_MAX. */
int tt_event_filter_match(struct tt_arena *arena, const struct tt_event_filter *filter,
                          const struct tt_candidate *candidate,
                          struct tt_pattern_result *ret_result, struct tt_err *err) TT_MUST_USE;

#endif
