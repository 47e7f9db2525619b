/* The exactly-once table: records the result of each transaction that has a request ID, so that a
 * retry returns that result instead of being applied again.
 * It keeps the newest STORE_ONCE_ACTOR_MAX entries per identity from the last 24 h of leader time.
 * To bound memory it keeps at most STORE_ONCE_MAX entries in total, evicting the oldest. Only
 * applied transactions are recorded; one whose compares failed may be retried with the same ID. The
 * replicated state is the tree state->onces (sequence to record), so versions and snapshots include
 * it. The index in struct store_once is derived from that tree.
 *
 * Ownership: the index borrows items while they are in the tree.
 * Thread: the writer's.
 * Errors: none. */
#ifndef STORE_ONCE_H
#define STORE_ONCE_H

#include "store/lineage.h"

enum {
    STORE_ONCE_ACTOR_MAX = 10000,
    STORE_ONCE_MAX = 1 << 19,
    STORE_ONCE_HOURS = 24,
    STORE_ONCE_EXPIRE_STEP = 16 /* maximum removals per command, to avoid stalls */
};

struct store_once_record {
    uint64_t sequence;        /* apply order, from 1; the key in the tree */
    uint64_t time_ms;         /* leader time when applied; determines expiry */
    uint64_t revision_first;  /* recorded result; 0: nothing changed */
    uint64_t revision_last;   /* recorded result; 0: nothing changed */
    struct tt_str actor;      /* sender's identity; a view, like request_id */
    struct tt_str request_id; /* not empty */
};
/* Decodes an entry of the exactly-once table, which holds the result of an applied request.
 * *ret_record borrows from `item`. Returns false if the item is not a valid entry. */
bool store_once_decode(const struct tt_item *item, struct store_once_record *ret_record);

struct store_once;
struct store_once *store_once_new(void);
void store_once_free(struct store_once *once);
/* Looks up the result of the already applied request `request_id` from `actor`, so that a retry is
 * not applied again. Fills *ret_record, whose strings borrow from the table's entry, or returns
 * false if there is none or it has expired at `time_ms`, the current leader time in Unix
 * milliseconds. */
bool store_once_find(const struct store_once *once, struct tt_str actor, struct tt_str request_id,
                     uint64_t time_ms, struct store_once_record *ret_record);
/* Copies the result of an applied request into the exactly-once table, so that retries can return
 * it. Replaces any entry for the same actor and request ID, and evicts the oldest entries to stay
 * within the limits. record->request_id must not be empty, and record->sequence must exceed all
 * existing sequences. */
void store_once_add(struct store_once *once, struct store_state *state,
                    struct store_tree_writer *writer, const struct store_once_record *record);
/* Removes the entries of the exactly-once table that are more than STORE_ONCE_HOURS older than
 * state->time_ms, oldest first and at most STORE_ONCE_EXPIRE_STEP per call. */
void store_once_expire(struct store_once *once, struct store_state *state,
                       struct store_tree_writer *writer);

#endif
