/* See lineage.h.
 *   versions:    v1 (pinned by a snapshot), v5 (released), v6 (published)
 *   v5.garbage:  [a from batch 3] [b from batch 1] [c from batch 5]
 *   a and c are newer than v1 and are freed. b moves to v1.garbage.
 * A version stays in the list while it is reclaimed, so that versions released concurrently find it
 * as their neighbour. It is unlinked only when, under the lock, it has no garbage left to scan and
 * its older neighbour is still the one that it was compared with. */
#include "store/lineage.h"

#include "base/pace.h"

enum { SLOT_COUNT_SHIFT = 48, SLOT_COUNT_HIGH = 1 << 14, OFFLOAD_MIN = 512, PAUSE_AFTER = 4096 };
#define STORE_SLOT_BIAS (INT64_C(1) << 40)
#define SLOT_POINTER    ((UINT64_C(1) << SLOT_COUNT_SHIFT) - 1)

static struct tt_version *version_of(uint64_t word)
{
    return (struct tt_version *)(void *)(uintptr_t)(word & SLOT_POINTER);
}

static void chunk_items_free(const struct store_chunk *chunk, uint64_t batch,
                             struct store_garbage_list *keep)
{
    for (uint32_t i = chunk->first; i < chunk->end; i++) {
        struct store_item *prev = chunk->changes[i].prev;
        if (prev && prev->node.birth <= batch) {
            store_garbage_push(keep, &prev->node);
        } else if (prev) {
            tt_item_unref(&prev->item);
        }
    }
}

void store_garbage_free(struct store_node *node, uint64_t batch, struct store_garbage_list *keep)
{
    if (node->kind == STORE_NODE_ITEM) {
        tt_item_unref(&TT_CONTAINER_OF(node, struct store_item, node)->item);
        return;
    }
    if (node->kind == STORE_NODE_CHUNK) {
        chunk_items_free(TT_CONTAINER_OF(node, struct store_chunk, node), batch, keep);
    }
    tt_free(node); /* `node` is the first member of every kind */
}

void store_garbage_list_free(struct store_garbage_list *list)
{
    struct store_garbage_list keep = {0};
    for (struct store_node *g = list->first; g;) {
        struct store_node *next = g->next;
        store_garbage_free(g, 0, &keep);
        g = next;
    }
    TT_ASSERT(!keep.first); /* every node is newer than batch 0 */
    *list = (struct store_garbage_list){0};
}

/* Moves the references counted in the slot to the version before the slot's count can overflow.
 * Adding first, and subtracting if the exchange fails, ensures that `refs` is never too small. */
static void slot_flush_refs(struct store_slot *slot, struct tt_version *version)
{
    uint64_t word = atomic_load(&slot->word);
    uint64_t count = word >> SLOT_COUNT_SHIFT;
    if (version_of(word) != version || count == 0) {
        return;
    }
    atomic_fetch_add(&version->refs, (int_fast64_t)count);
    if (!atomic_compare_exchange_strong(&slot->word, &word, word & SLOT_POINTER)) {
        int_fast64_t before = atomic_fetch_sub(&version->refs, (int_fast64_t)count);
        TT_ASSERT(before > (int_fast64_t)count); /* the caller has a reference */
    }
}

struct tt_version *store_slot_acquire(struct store_slot *slot)
{
    uint64_t word = atomic_fetch_add(&slot->word, UINT64_C(1) << SLOT_COUNT_SHIFT);
    struct tt_version *version = version_of(word);
    TT_ASSERT(version);
    if ((word >> SLOT_COUNT_SHIFT) >= SLOT_COUNT_HIGH) {
        slot_flush_refs(slot, version);
    }
    return version;
}

static void version_release(struct tt_version *version)
{
    struct store_lineage *lineage = version->lineage;
    (void)pthread_mutex_lock(&lineage->lock); /* fails only for an invalid mutex */
    bool large = version->last || version->garbage.count >= OFFLOAD_MIN;
    struct tt_store_reclaimer *reclaimer = lineage->reclaimer;
    (void)pthread_mutex_unlock(&lineage->lock);
    if (large && reclaimer) {
        reclaimer->offload(reclaimer, version);
    } else {
        tt_version_reclaim(version, NULL);
    }
}

/* The work done since the last pacing pause. */
struct reclaim_pause {
    struct tt_pace *pace; /* NULL: no pacing */
    uint64_t begin_ns;    /* thread CPU time at the last pause */
    uint32_t count;       /* nodes scanned since; a chunk counts as all its changes */
};

static void pause_after(struct reclaim_pause *pause, const struct store_node *next)
{
    pause->count += next->kind == STORE_NODE_CHUNK ? STORE_CHUNK_CHANGES : 1;
    if (!pause->pace || pause->count < PAUSE_AFTER) {
        return;
    }
    if (!tt_pace_sleep(pause->pace, tt_clock_thread_ns() - pause->begin_ns)) {
        pause->pace = NULL; /* the server is stopping: finish quickly */
    }
    pause->begin_ns = tt_clock_thread_ns();
    pause->count = 0;
}

/* Frees the nodes created after `batch` and appends the rest to `keep`. */
static void sweep(struct store_garbage_list *taken, uint64_t batch, struct store_garbage_list *keep,
                  struct reclaim_pause *pause)
{
    for (struct store_node *g = taken->first; g;) {
        struct store_node *next = g->next;
        pause_after(pause, g);
        if (g->birth > batch) {
            store_garbage_free(g, batch, keep);
        } else {
            store_garbage_push(keep, g);
        }
        g = next;
    }
    *taken = (struct store_garbage_list){0};
}

/* Returns the next older version, or NULL. Requires the lock. */
static struct tt_version *older_than(const struct tt_version *version)
{
    struct tt_list *before = version->link.prev;
    return before != &version->lineage->versions ? TT_CONTAINER_OF(before, struct tt_version, link)
                                                 : NULL;
}

void tt_version_reclaim(struct tt_version *dead, struct tt_pace *pace)
{
    /* The last version frees the whole store, which no longer serves requests, so skip pacing. */
    struct reclaim_pause pause = {.pace = dead->last ? NULL : pace,
                                  .begin_ns = tt_clock_thread_ns()};
    struct store_lineage *lineage = dead->lineage;
    struct store_garbage_list taken = {0};
    struct store_garbage_list keep = {0};
    uint64_t compared = UINT64_MAX; /* batch of the older neighbour that `keep` was compared with */
    bool lineage_done = false;
    TT_ASSERT(atomic_load(&dead->refs) == 0);
    if (dead->last) {
        store_tree_collect(&dead->state.rows, &taken);
        store_tree_collect(&dead->state.onces, &taken);
        store_tree_collect(&dead->state.streams, &taken);
        store_history_collect(&dead->state.history, &taken);
    }
    for (;;) {
        (void)pthread_mutex_lock(&lineage->lock);
        store_garbage_join(&taken, &dead->garbage);
        struct tt_version *older = older_than(dead);
        uint64_t batch = older ? older->batch : 0;
        if (batch == compared && !taken.first) {
            if (older) {
                store_garbage_join(&older->garbage, &keep);
            }
            tt_list_remove(&dead->link);
            lineage_done = lineage->closed && tt_list_empty(&lineage->versions);
            (void)pthread_mutex_unlock(&lineage->lock);
            break;
        }
        (void)pthread_mutex_unlock(&lineage->lock);
        if (batch != compared) {
            store_garbage_join(&taken, &keep);
            compared = batch;
        }
        sweep(&taken, batch, &keep, &pause);
    }
    TT_ASSERT(!keep.first); /* without an older version, everything was freed */
    tt_free(dead);
    if (lineage_done) {
        (void)pthread_mutex_destroy(&lineage->lock);
        tt_free(lineage);
    }
}

static struct tt_version *version_new(struct store_lineage *lineage,
                                      const struct store_state *state, uint64_t batch)
{
    struct tt_version *version = TT_NEW(struct tt_version);
    atomic_init(&version->refs, STORE_SLOT_BIAS);
    version->lineage = lineage;
    version->batch = batch;
    version->state = *state;
    tt_list_init(&version->link);
    TT_ASSERT(((uint64_t)(uintptr_t)version & ~SLOT_POINTER) == 0);
    return version;
}

/* Inserts the clone just before the version, so that it inherits the version's garbage; both reach
 * the same nodes. */
struct tt_version *store_version_clone(struct tt_version *version)
{
    struct store_lineage *lineage = version->lineage;
    struct tt_version *clone = version_new(lineage, &version->state, version->batch);
    atomic_init(&clone->refs, 1);
    (void)pthread_mutex_lock(&lineage->lock);
    tt_list_push_back(&version->link, &clone->link);
    (void)pthread_mutex_unlock(&lineage->lock);
    return clone;
}

static bool is_already_read(const struct store_item *item, const struct tt_version *clone,
                            struct tt_str key)
{
    uint64_t revision = item->item.mod_revision; /* 0: not a row */
    return revision > 0 && revision <= clone->state.history.compacted &&
           (key.len == 0 || store_key_cmp(item->item.key, key) < 0);
}

/* Older versions may reach nodes created up to their batch. No new older version can appear. */
void store_clone_release_before(struct tt_version *clone, struct tt_str key)
{
    struct store_lineage *lineage = clone->lineage;
    struct store_garbage_list taken = {0};
    struct store_garbage_list keep = {0};
    (void)pthread_mutex_lock(&lineage->lock);
    const struct tt_version *older = older_than(clone);
    uint64_t batch = older ? older->batch : 0;
    store_garbage_join(&taken, &clone->garbage);
    (void)pthread_mutex_unlock(&lineage->lock);
    for (struct store_node *g = taken.first; g;) {
        struct store_node *next = g->next;
        const struct store_item *item = NULL;
        if (g->kind == STORE_NODE_ITEM && g->birth > batch) {
            item = TT_CONTAINER_OF(g, struct store_item, node);
        }
        if (item && is_already_read(item, clone, key)) {
            tt_item_unref(&item->item);
        } else {
            store_garbage_push(&keep, g);
        }
        g = next;
    }
    (void)pthread_mutex_lock(&lineage->lock);
    store_garbage_join(&clone->garbage, &keep);
    (void)pthread_mutex_unlock(&lineage->lock);
}

/* Drops the store's reference and adds the references acquired through the slot. */
static void slot_release(uint64_t word)
{
    struct tt_version *version = version_of(word);
    int_fast64_t change = (int_fast64_t)(word >> SLOT_COUNT_SHIFT) - STORE_SLOT_BIAS;
    int_fast64_t after = atomic_fetch_add(&version->refs, change) + change;
    TT_ASSERT(after >= 0);
    if (after == 0) {
        version_release(version);
    }
}

struct store_lineage *store_lineage_new(struct store_slot *slot, const struct store_state *state,
                                        uint64_t batch, struct tt_store_reclaimer *reclaimer)
{
    struct store_lineage *lineage = TT_NEW(struct store_lineage);
    int failed = pthread_mutex_init(&lineage->lock, NULL);
    TT_ASSERT(failed == 0);
    tt_list_init(&lineage->versions);
    lineage->reclaimer = reclaimer;
    struct tt_version *version = version_new(lineage, state, batch);
    tt_list_push_back(&lineage->versions, &version->link);
    uint64_t old = atomic_exchange(&slot->word, (uint64_t)(uintptr_t)version);
    if (old != 0) {
        slot_release(old);
    }
    return lineage;
}

void store_lineage_publish(struct store_lineage *lineage, struct store_slot *slot,
                           const struct store_state *state, uint64_t batch,
                           struct store_garbage_list *retired)
{
    struct tt_version *version = version_new(lineage, state, batch);
    struct tt_version *old = version_of(atomic_load(&slot->word));
    TT_ASSERT(old->batch < batch);
    (void)pthread_mutex_lock(&lineage->lock);
    store_garbage_join(&old->garbage, retired);
    tt_list_push_back(&lineage->versions, &version->link);
    (void)pthread_mutex_unlock(&lineage->lock);
    slot_release(atomic_exchange(&slot->word, (uint64_t)(uintptr_t)version));
}

void store_lineage_end(struct store_lineage *lineage, const struct store_slot *slot)
{
    struct tt_version *version = version_of(atomic_load(&slot->word));
    (void)pthread_mutex_lock(&lineage->lock);
    version->last = true;
    lineage->closed = true;
    (void)pthread_mutex_unlock(&lineage->lock);
}

void store_lineage_close(struct store_lineage *lineage, struct store_slot *slot)
{
    store_lineage_end(lineage, slot);
    slot_release(atomic_exchange(&slot->word, 0));
}

struct tt_version *tt_version_ref(struct tt_version *version)
{
    int_fast64_t before = atomic_fetch_add_explicit(&version->refs, 1, memory_order_relaxed);
    (void)before; /* may be 0 or less while the slot still counts references */
    return version;
}

void tt_version_unref(struct tt_version *version)
{
    if (version && atomic_fetch_sub(&version->refs, 1) == 1) {
        version_release(version);
    }
}
