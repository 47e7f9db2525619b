/* Limits the keys of one controller that wait for webhooks, and divides them among namespaces.
 *
 * A key that gets no slot is queued, and is reconciled again when its namespace has one. Retries
 * with backoff would leave the slots unused while many keys are ready, such as the dependents of
 * one deleted owner.
 *
 * Ownership: keys are copied. Release every slot before freeing the list.
 * Thread: the engine's loop.
 * Errors: a key beyond its namespace's share or budget is dropped, so the caller must also retry it
 * after a delay. */
#ifndef RECONCILER_ENGINE_ADMISSION_WAITLIST_H
#define RECONCILER_ENGINE_ADMISSION_WAITLIST_H

#include "base/share.h"
#include "reconciler/engine/key_queue.h"

struct tt_waitlist;
/* Creates a list whose queued keys are charged to `budget`, which must outlive it or be NULL. */
struct tt_waitlist *tt_waitlist_new(size_t slot_count, struct tt_queue_budget *budget);
void tt_waitlist_free(struct tt_waitlist *list);
/* Drops the queued keys. Slots remain taken. */
void tt_waitlist_clear(struct tt_waitlist *list);
/* Takes a slot for the key, which the caller returns with tt_share_release. Queues the key and
 * returns NULL if its namespace has no slot. */
struct tt_share *tt_waitlist_acquire(struct tt_waitlist *list, struct tt_str key,
                                     uint64_t now_ms) TT_MUST_USE;
/* Moves one queued key whose namespace has a slot, if there is one, to `queue`. Namespaces take
 * turns. */
void tt_waitlist_resume(struct tt_waitlist *list, struct tt_key_queue *queue, uint64_t now_ms);

#endif
