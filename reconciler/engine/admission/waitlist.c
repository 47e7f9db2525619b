/* A resumed key has no reserved slot. If another key takes the slot first, it is queued again.
 *
 * Failure: a queued key that has meanwhile been reconciled causes one unnecessary pass. */
#include "reconciler/engine/admission/waitlist.h"

#include "base/mem.h"

/* Enough to keep the slots busy until the dropped keys are retried. A key is charged to the budget
 * here and in its controller's queue, so a longer list would displace keys from the queues. */
enum { KEYS_MAX = 1 << 17 };

struct tt_waitlist {
    struct tt_share_pool *slots; /* owned; by namespace */
    struct tt_key_queue *queued; /* owned; keys that got no slot */
};

static uint64_t wait_for_slot(void *ctx, struct tt_str key, uint64_t now_ms)
{
    (void)now_ms; /* only the release of a slot ends the wait */
    return tt_share_has_room(ctx, tt_key_queue_namespace(key)) ? 0 : 1;
}

struct tt_waitlist *tt_waitlist_new(size_t slot_count, struct tt_queue_budget *budget)
{
    struct tt_waitlist *list = TT_NEW(struct tt_waitlist);
    list->slots = tt_share_pool_new(slot_count);
    const struct tt_key_queue_limits limits = {.key_count_max = KEYS_MAX,
                                               .backoff_ms_min = 1, /* unused */
                                               .backoff_ms_max = 1,
                                               .wait_ms = wait_for_slot,
                                               .ctx = list->slots,
                                               .has_shares = true,
                                               .budget = budget};
    list->queued = tt_key_queue_new(&limits);
    return list;
}

void tt_waitlist_free(struct tt_waitlist *list)
{
    if (list != NULL) {
        tt_key_queue_free(list->queued);
        tt_share_pool_free(list->slots);
        tt_free(list);
    }
}

void tt_waitlist_clear(struct tt_waitlist *list)
{
    tt_key_queue_clear(list->queued);
}

struct tt_share *tt_waitlist_acquire(struct tt_waitlist *list, struct tt_str key, uint64_t now_ms)
{
    struct tt_share *slot = tt_share_take(list->slots, tt_key_queue_namespace(key));
    if (slot == NULL) {
        (void)tt_key_queue_add(list->queued, key, now_ms); /* the caller retries a dropped key */
    }
    return slot;
}

void tt_waitlist_resume(struct tt_waitlist *list, struct tt_key_queue *queue, uint64_t now_ms)
{
    struct tt_str key;
    /* No namespace is named "/". If it has no slot, none has, and the search is unnecessary. */
    if (tt_share_has_room(list->slots, TT_STR("/")) &&
        tt_key_queue_take(list->queued, now_ms, &key)) {
        (void)tt_key_queue_add(queue, key, now_ms); /* the caller retries a dropped key */
        tt_key_queue_done(list->queued, key, TT_KEY_DONE, now_ms);
    }
}
