/* The work queue of a controller: level-triggered, deduplicated, rate-limited and bounded.
 *
 * A key is in one of four states: idle (not stored), ready, delayed (backoff or requeue) or active
 * (returned by take). A key that is added while active runs again after done, so no change is
 * missed and no key is processed concurrently. Failures back off exponentially.
 *
 * Ownership: keys are copied.
 * Thread: one (the engine's loop), except for tt_key_queue_stats. The caller passes the time.
 * Errors: a queue that is full, or full for the key's namespace, rejects the key; the caller must
 * then list everything again. */
#ifndef RECONCILER_ENGINE_KEY_QUEUE_H
#define RECONCILER_ENGINE_KEY_QUEUE_H

#include "base/str.h"

struct tt_key_queue;
struct tt_queue_budget;
struct tt_key_queue_limits {
    size_t key_count_max;    /* keys in all states */
    uint64_t backoff_ms_min; /* after the first failure; then doubles */
    uint64_t backoff_ms_max; /* cap; at least backoff_ms_min */
    /* Returns how long the namespace of the ready `key` must wait for a turn, or 0. May be NULL. */
    uint64_t (*wait_ms)(void *ctx, struct tt_str key, uint64_t now_ms);
    void *ctx;
    bool has_shares;                /* divides key_count_max among namespaces (base/share.h) */
    struct tt_queue_budget *budget; /* borrowed; shared with other queues; may be NULL */
};
enum tt_key_outcome {
    TT_KEY_DONE,     /* resets the failure count */
    TT_KEY_RETRY,    /* failed: retry with backoff */
    TT_KEY_DEFERRED, /* waits for an add, at most backoff_ms_max; keeps the failure count */
    TT_KEY_RESUME,   /* ready before its namespace's other keys; keeps the failure count */
};

struct tt_key_queue *tt_key_queue_new(const struct tt_key_queue_limits *limits);
void tt_key_queue_free(struct tt_key_queue *queue);
/* Makes the key, which must not be empty, due now or, if it is active, after tt_key_queue_done. A
 * delayed key is moved forward unless it is backing off, so a flapping object cannot defeat its
 * backoff. Returns false if the key is new and the queue is full. */
bool tt_key_queue_add(struct tt_key_queue *queue, struct tt_str key, uint64_t now_ms);
/* Makes the non-empty key ready at due_ms, an absolute time on the clock of now_ms, unless it is
 * already due earlier or is backing off. An active key is queued again only after
 * tt_key_queue_done. Returns false if the key is new and the queue is full. */
bool tt_key_queue_add_at(struct tt_key_queue *queue, struct tt_str key, uint64_t due_ms);
/* Reports whether the key is ready, delayed or active. */
bool tt_key_queue_has(const struct tt_key_queue *queue, struct tt_str key);
/* Makes every delayed key due `by_ms` earlier, but not before now_ms. */
void tt_key_queue_advance(struct tt_key_queue *queue, uint64_t by_ms, uint64_t now_ms);
/* Returns the namespace in an object's store key, else the text before the first slash, else "". */
struct tt_str tt_key_queue_namespace(struct tt_str key);
/* Makes the keys that are due at now_ms ready, then takes one and makes it active. Namespaces
 * take turns, each with its oldest ready key. Returns false if no key is ready in a namespace that
 * need not wait. The key is borrowed until tt_key_queue_done. */
bool tt_key_queue_take(struct tt_key_queue *queue, uint64_t now_ms, struct tt_str *ret_key);
/* Ends the processing of a key from tt_key_queue_take. TT_KEY_RETRY queues it again with
 * exponential backoff. TT_KEY_DONE queues it again only if it was added while active. */
void tt_key_queue_done(struct tt_key_queue *queue, struct tt_str key, enum tt_key_outcome outcome,
                       uint64_t now_ms);
/* Returns when the next key is due: now_ms if one can be taken, or UINT64_MAX if none waits. */
uint64_t tt_key_queue_next_due_ms(struct tt_key_queue *queue, uint64_t now_ms);
/* Drops all queued and delayed keys, as the engine does when leadership changes. Keys that are
 * being reconciled lose any pending requeue, but still need tt_key_queue_done. */
void tt_key_queue_clear(struct tt_key_queue *queue);
size_t tt_key_queue_active_count(const struct tt_key_queue *queue);

struct tt_key_queue_stats {
    uint64_t depth;              /* keys that are due and not active */
    uint64_t oldest_wait_ms;     /* since one became due, or its namespace's throttling ended */
    uint64_t throttled_ms;       /* longest wait of one that limits.wait_ms has held back */
    uint64_t longest_running_ms; /* since the oldest active key was taken */
    uint64_t failing_count;      /* keys that failed at least five times in a row */
};
/* Returns the state of the queue at now_ms. Any thread may call it, and it does not depend on the
 * progress of the queue's own thread. Takes time proportional to the namespaces with due keys, and
 * to the keys that became due since the last tt_key_queue_take. */
struct tt_key_queue_stats tt_key_queue_stats(struct tt_key_queue *queue, uint64_t now_ms);

#endif
