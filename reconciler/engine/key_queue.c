/* The key queue: a map from key to entry, a FIFO list of ready entries for each namespace and a
 * binary heap of delayed entries. The namespaces that have ready entries are served round-robin.
 *
 *   idle ──add──▶ ready ──take──▶ active ──done──▶ idle (or ready if it was added meanwhile)
 *     └─add_at──▶ delayed ──due──▶ ready              └──retry──▶ delayed
 *
 * An entry that becomes idle is freed. A failed entry stays until it succeeds. The heap holds each
 * entry at most once (heap_slot), so key_count_max bounds every structure.
 *
 * The queue's thread holds `lock` while it changes what tt_key_queue_stats reads, but never during
 * a pass, so the statistics remain available when a controller hangs. */
#include "reconciler/engine/key_queue.h"

#include <pthread.h>

#include "api/admission/capacity.h"
#include "base/intmath.h"
#include "base/map.h"
#include "base/mem.h"
#include "base/queue.h"
#include "base/share.h"
#include "model/object/keys.h"
#include "reconciler/engine/engine_internal.h"
#include "store/store.h"

enum { FAILING_MIN = 5 }; /* consecutive failures; fewer are routine */
/* Shares are counted in bytes. An entry is charged for its key and for ENTRY_OVERHEAD, its part of
 * the map and the heap included. A key shorter than CHARGED_KEY_SIZE_MIN is charged for that size,
 * so the shares also divide key_count_max. */
enum { ENTRY_OVERHEAD = 192, CHARGED_KEY_SIZE_MIN = 128 };
/* See fits_store_share, which reads the store only once per STORE_CHECK_STEP bytes of growth. */
enum { NAMESPACE_SIZE_MIN = 32 << 20, STORE_CHECK_STEP = 1 << 20 };

enum key_state { KEY_READY, KEY_DELAYED, KEY_ACTIVE };

/* The ready keys of one namespace. It exists while it has any. */
struct flow {
    struct tt_list link;  /* in `turns` */
    struct tt_list ready; /* its entries, by in_flow, oldest first */
};

struct entry {
    struct tt_list in_flow;      /* while KEY_READY */
    struct tt_list link;         /* in `ready` or `active`, unless KEY_DELAYED */
    struct tt_str key;           /* the map's own copy */
    struct tt_share_claim claim; /* its bytes of `shares`, if the queue has them */
    uint64_t due_ms;             /* when it is or was due; while KEY_ACTIVE: when it was taken */
    size_t heap_slot;            /* index in `heap`, while KEY_DELAYED */
    uint32_t failures;           /* consecutive */
    enum key_state state;        /* never idle: idle entries are freed */
    bool again;                  /* added while active */
    bool backing_off;            /* delayed because it failed */
    uint64_t again_ms;           /* when `again` is due; 0: immediately */
};

struct tt_key_queue {
    struct tt_key_queue_limits limits; /* immutable */
    struct tt_map *entries;            /* key to entry; owns the entries */
    struct tt_share_pool *shares;      /* owned; bytes by namespace; NULL unless has_shares */
    struct tt_store *store;            /* borrowed; its shares also apply; may be NULL */
    struct tt_list ready;              /* KEY_READY entries, oldest first */
    struct tt_map *flows;              /* namespace to flow; owns the flows */
    struct tt_list turns;              /* the flows; the first is served next */
    struct entry **heap;               /* owned array of borrowed entries, by due_ms */
    size_t heap_count;                 /* KEY_DELAYED entries */
    size_t heap_cap;                   /* doubles, never shrinks */
    struct tt_list active;             /* KEY_ACTIVE entries, oldest first */
    pthread_mutex_t lock;
    size_t failing_count; /* entries with at least FAILING_MIN failures */
    size_t ready_count;
    size_t active_count; /* taken and not done; they survive a clear */
};

static size_t charged_size(size_t key_size)
{
    return ENTRY_OVERHEAD + (key_size > CHARGED_KEY_SIZE_MIN ? key_size : CHARGED_KEY_SIZE_MIN);
}

static void entry_free(void *value)
{
    struct entry *entry = value;
    tt_share_unclaim(&entry->claim);
    tt_free(entry);
}

struct tt_key_queue *tt_key_queue_new(const struct tt_key_queue_limits *limits)
{
    TT_ASSERT(limits->key_count_max > 0);
    TT_ASSERT(limits->backoff_ms_min > 0 && limits->backoff_ms_min <= limits->backoff_ms_max);
    struct tt_key_queue *queue = TT_NEW(struct tt_key_queue);
    queue->limits = *limits;
    queue->entries = tt_map_new(limits->key_count_max, entry_free);
    queue->shares =
        limits->has_shares ? tt_share_pool_new(limits->key_count_max * charged_size(0)) : NULL;
    tt_list_init(&queue->ready);
    queue->flows = tt_map_new(limits->key_count_max, tt_free);
    tt_list_init(&queue->turns);
    tt_list_init(&queue->active);
    TT_ASSERT(pthread_mutex_init(&queue->lock, NULL) == 0);
    return queue;
}

struct tt_key_queue *key_queue_new_for_store(const struct tt_key_queue_limits *limits,
                                             struct tt_store *store)
{
    TT_ASSERT(limits->has_shares);
    struct tt_key_queue *queue = tt_key_queue_new(limits);
    queue->store = store;
    return queue;
}

void tt_key_queue_free(struct tt_key_queue *queue)
{
    if (queue == NULL) {
        return;
    }
    tt_map_free(queue->entries);
    tt_share_pool_free(queue->shares);
    tt_map_free(queue->flows);
    tt_free(queue->heap);
    TT_ASSERT(pthread_mutex_destroy(&queue->lock) == 0);
    tt_free(queue);
}

static void lock(struct tt_key_queue *queue)
{
    TT_ASSERT(pthread_mutex_lock(&queue->lock) == 0);
}

static void unlock(struct tt_key_queue *queue)
{
    TT_ASSERT(pthread_mutex_unlock(&queue->lock) == 0);
}

static void heap_put(struct tt_key_queue *queue, size_t slot, struct entry *entry)
{
    queue->heap[slot] = entry;
    entry->heap_slot = slot;
}

static void heap_up(struct tt_key_queue *queue, size_t slot)
{
    struct entry *entry = queue->heap[slot];
    while (slot > 0 && queue->heap[(slot - 1) / 2]->due_ms > entry->due_ms) {
        heap_put(queue, slot, queue->heap[(slot - 1) / 2]);
        slot = (slot - 1) / 2;
    }
    heap_put(queue, slot, entry);
}

static void heap_down(struct tt_key_queue *queue, size_t slot)
{
    struct entry *entry = queue->heap[slot];
    for (;;) {
        size_t child = 2 * slot + 1;
        if (child >= queue->heap_count) {
            break;
        }
        if (child + 1 < queue->heap_count &&
            queue->heap[child + 1]->due_ms < queue->heap[child]->due_ms) {
            child++;
        }
        if (queue->heap[child]->due_ms >= entry->due_ms) {
            break;
        }
        heap_put(queue, slot, queue->heap[child]);
        slot = child;
    }
    heap_put(queue, slot, entry);
}

static void delay(struct tt_key_queue *queue, struct entry *entry, uint64_t due_ms)
{
    if (queue->heap_count == queue->heap_cap) {
        queue->heap_cap = queue->heap_cap == 0 ? 64 : 2 * queue->heap_cap;
        queue->heap = tt_xrealloc(queue->heap, queue->heap_cap * sizeof(struct entry *));
    }
    entry->state = KEY_DELAYED;
    entry->due_ms = due_ms;
    heap_put(queue, queue->heap_count++, entry);
    heap_up(queue, entry->heap_slot);
    TT_ASSERT(queue->heap_count <= queue->limits.key_count_max);
}

static void undelay(struct tt_key_queue *queue, struct entry *entry)
{
    TT_ASSERT(entry->state == KEY_DELAYED);
    TT_ASSERT(queue->heap[entry->heap_slot] == entry);
    size_t slot = entry->heap_slot;
    struct entry *last = queue->heap[--queue->heap_count];
    if (last != entry) {
        heap_put(queue, slot, last);
        heap_down(queue, slot);
        heap_up(queue, last->heap_slot);
    }
    entry->backing_off = false;
}

struct tt_str tt_key_queue_namespace(struct tt_str key)
{
    struct tt_object_ref ref;
    if (tt_str_starts(key, TT_STR("o/")) && tt_key_parse(key, &ref)) {
        return ref.ns;
    }
    ptrdiff_t slash = tt_str_find(key, '/');
    return tt_str_head(key, slash >= 0 ? (size_t)slash : 0);
}

/* Returns the key's namespace, or "/" if it has none. */
static struct tt_str flow_name(struct tt_str key)
{
    struct tt_str ns = tt_key_queue_namespace(key);
    return ns.len > 0 ? ns : TT_STR("/");
}

/* Returns the first flow that need not wait. Otherwise returns NULL and sets *ret_due_ms to the end
 * of the shortest wait, or UINT64_MAX. Flows that wait keep their place. */
static struct flow *next_flow(struct tt_key_queue *queue, uint64_t now_ms, uint64_t *ret_due_ms)
{
    const struct tt_key_queue_limits *limits = &queue->limits;
    *ret_due_ms = UINT64_MAX;
    for (struct tt_list *node = queue->turns.next; node != &queue->turns; node = node->next) {
        struct flow *flow = TT_CONTAINER_OF(node, struct flow, link);
        struct tt_str key = TT_CONTAINER_OF(flow->ready.next, struct entry, in_flow)->key;
        uint64_t wait_ms = limits->wait_ms != NULL ? limits->wait_ms(limits->ctx, key, now_ms) : 0;
        if (wait_ms == 0) {
            return flow;
        }
        *ret_due_ms = tt_u64_min(*ret_due_ms, now_ms + wait_ms);
    }
    return NULL;
}

/* Removes and returns the oldest entry of the flow, which then moves to the back. */
static struct entry *pop_ready(struct tt_key_queue *queue, struct flow *flow)
{
    tt_list_remove(&flow->link);
    struct entry *entry = TT_CONTAINER_OF(tt_list_pop_front(&flow->ready), struct entry, in_flow);
    tt_list_remove(&entry->link);
    if (tt_list_empty(&flow->ready)) {
        (void)tt_map_remove(queue->flows, flow_name(entry->key)); /* frees the flow */
    } else {
        tt_list_push_back(&queue->turns, &flow->link);
    }
    return entry;
}

static void make_ready(struct tt_key_queue *queue, struct entry *entry)
{
    struct tt_str name = flow_name(entry->key);
    struct flow *flow = tt_map_get(queue->flows, name);
    if (flow == NULL) {
        flow = TT_NEW(struct flow);
        int r = tt_map_set(queue->flows, name, flow, NULL);
        TT_ASSERT(r == TT_OK); /* there are never more flows than keys */
        tt_list_init(&flow->link);
        tt_list_init(&flow->ready);
        tt_list_push_back(&queue->turns, &flow->link);
    }
    tt_list_push_back(&flow->ready, &entry->in_flow);
    entry->state = KEY_READY;
    tt_list_push_back(&queue->ready, &entry->link);
    queue->ready_count++;
}

/* Reports whether the entries of `ns`, including the new `claim`, take no more than its share of
 * the store, or than its usage if that is higher. An entry is smaller than any stored object, so a
 * key for each of its objects always fits, while the keys of deleted ones cannot accumulate. */
static bool fits_store_share(const struct tt_key_queue *queue, struct tt_str ns,
                             const struct tt_share_claim *claim)
{
    size_t size = tt_share_count(claim->share);
    if (queue->store == NULL || size < NAMESPACE_SIZE_MIN ||
        size / STORE_CHECK_STEP == (size - claim->count) / STORE_CHECK_STEP) {
        return true;
    }
    TT_AUTO(tt_version) version = tt_store_version(queue->store);
    uint64_t share = tt_capacity_share(version, ns);
    return share == 0 || size < share || size < tt_usage_in(version, ns);
}

static bool charge(struct tt_key_queue *queue, struct tt_str key, struct tt_share_claim *claim)
{
    return queue->shares == NULL ||
           (tt_share_claim(queue->shares, flow_name(key), charged_size(key.len), claim) &&
            fits_store_share(queue, tt_key_queue_namespace(key), claim));
}

/* Creates an entry whose state is not yet set. Returns NULL if there is no room for it. */
static struct entry *entry_new(struct tt_key_queue *queue, struct tt_str key)
{
    struct entry *entry = TT_NEW(struct entry);
    tt_list_init(&entry->link);
    tt_list_init(&entry->in_flow);
    if (!charge(queue, key, &entry->claim) ||
        tt_map_set(queue->entries, key, entry, NULL) != TT_OK) {
        entry_free(entry);
        return NULL;
    }
    entry->key = tt_map_key(queue->entries, key);
    return entry;
}

bool tt_key_queue_add(struct tt_key_queue *queue, struct tt_str key, uint64_t now_ms)
{
    return tt_key_queue_add_at(queue, key, now_ms);
}

bool tt_key_queue_add_at(struct tt_key_queue *queue, struct tt_str key, uint64_t due_ms)
{
    TT_ASSERT(key.len > 0);
    struct entry *entry = tt_map_get(queue->entries, key);
    if (entry == NULL) {
        entry = entry_new(queue, key);
        if (entry == NULL) {
            return false;
        }
        lock(queue);
        delay(queue, entry, due_ms);
        unlock(queue);
        return true;
    }
    if (entry->state == KEY_ACTIVE) {
        entry->again_ms = entry->again ? tt_u64_min(entry->again_ms, due_ms) : due_ms;
        entry->again = true;
    } else if (entry->state == KEY_DELAYED && !entry->backing_off && due_ms < entry->due_ms) {
        lock(queue);
        undelay(queue, entry);
        delay(queue, entry, due_ms);
        unlock(queue);
    }
    return true;
}

bool tt_key_queue_has(const struct tt_key_queue *queue, struct tt_str key)
{
    return tt_map_get(queue->entries, key) != NULL;
}

void tt_key_queue_advance(struct tt_key_queue *queue, uint64_t by_ms, uint64_t now_ms)
{
    lock(queue);
    for (size_t i = 0; i < queue->heap_count; i++) { /* keeps the order of the heap */
        uint64_t *due_ms = &queue->heap[i]->due_ms;
        *due_ms -= *due_ms > now_ms ? tt_u64_min(by_ms, *due_ms - now_ms) : 0;
    }
    unlock(queue);
}

static void wake_due(struct tt_key_queue *queue, uint64_t now_ms)
{
    while (queue->heap_count > 0 && queue->heap[0]->due_ms <= now_ms) {
        struct entry *entry = queue->heap[0];
        undelay(queue, entry);
        make_ready(queue, entry);
    }
}

bool tt_key_queue_take(struct tt_key_queue *queue, uint64_t now_ms, struct tt_str *ret_key)
{
    if (queue->ready_count == 0 && (queue->heap_count == 0 || queue->heap[0]->due_ms > now_ms)) {
        return false;
    }
    lock(queue);
    wake_due(queue, now_ms);
    uint64_t due_ms;
    struct flow *flow = next_flow(queue, now_ms, &due_ms);
    if (flow == NULL) {
        unlock(queue);
        return false;
    }
    struct entry *entry = pop_ready(queue, flow);
    TT_ASSERT(entry->state == KEY_READY);
    queue->ready_count--;
    queue->active_count++;
    entry->state = KEY_ACTIVE;
    entry->again = false;
    entry->due_ms = now_ms;
    tt_list_push_back(&queue->active, &entry->link);
    unlock(queue);
    *ret_key = entry->key;
    return true;
}

static uint64_t backoff_ms(const struct tt_key_queue *queue, uint32_t failures)
{
    uint64_t wait = queue->limits.backoff_ms_min;
    for (uint32_t i = 1; i < failures && wait < queue->limits.backoff_ms_max; i++) {
        wait *= 2;
    }
    return tt_u64_min(wait, queue->limits.backoff_ms_max);
}

void tt_key_queue_done(struct tt_key_queue *queue, struct tt_str key, enum tt_key_outcome outcome,
                       uint64_t now_ms)
{
    struct entry *entry = tt_map_get(queue->entries, key);
    TT_ASSERT(entry != NULL);
    TT_ASSERT(entry->state == KEY_ACTIVE);
    lock(queue);
    queue->active_count--;
    tt_list_remove(&entry->link);
    queue->failing_count -= entry->failures >= FAILING_MIN;
    entry->failures = outcome == TT_KEY_DONE ? 0 : entry->failures + (outcome == TT_KEY_RETRY);
    queue->failing_count += entry->failures >= FAILING_MIN;
    if (outcome == TT_KEY_RETRY) {
        delay(queue, entry, now_ms + backoff_ms(queue, entry->failures));
        entry->backing_off = true;
    } else if (outcome == TT_KEY_DEFERRED) {
        uint64_t due_ms = now_ms + queue->limits.backoff_ms_max;
        delay(queue, entry, entry->again ? tt_u64_min(entry->again_ms, due_ms) : due_ms);
    } else if (entry->again) {
        delay(queue, entry, entry->again_ms);
    } else {
        (void)tt_map_remove(queue->entries, key); /* frees the entry, which was found above */
    }
    unlock(queue);
}

uint64_t tt_key_queue_next_due_ms(struct tt_key_queue *queue, uint64_t now_ms)
{
    uint64_t due_ms;
    if (next_flow(queue, now_ms, &due_ms) != NULL) {
        return now_ms;
    }
    return queue->heap_count > 0 ? tt_u64_min(due_ms, tt_u64_max(queue->heap[0]->due_ms, now_ms))
                                 : due_ms;
}

void tt_key_queue_clear(struct tt_key_queue *queue)
{
    struct tt_str key;
    void *value;
    lock(queue);
    while (!tt_list_empty(&queue->turns)) {
        /* The entry is freed below. */
        (void)pop_ready(queue, TT_CONTAINER_OF(queue->turns.next, struct flow, link));
    }
    for (size_t i = 0; tt_map_next(queue->entries, &i, &key, &value);) {
        struct entry *entry = value;
        entry->again = false;
        if (entry->state != KEY_ACTIVE) {
            queue->failing_count -= entry->failures >= FAILING_MIN;
            (void)tt_map_remove(queue->entries, key); /* removes the current entry */
        }
    }
    queue->ready_count = 0;
    queue->heap_count = 0;
    unlock(queue);
}

size_t tt_key_queue_active_count(const struct tt_key_queue *queue)
{
    return queue->active_count;
}

/* Counts the due entries in the heap's subtree at `slot`. Its height bounds the recursion. */
static size_t count_due(const struct tt_key_queue *queue, size_t slot, uint64_t now_ms)
{
    if (slot >= queue->heap_count || queue->heap[slot]->due_ms > now_ms) {
        return 0;
    }
    return 1 + count_due(queue, 2 * slot + 1, now_ms) + count_due(queue, 2 * slot + 2, now_ms);
}

/* Returns due_ms of the first entry in `list`, or now_ms if that is earlier or there is none. */
static uint64_t first_ms(struct tt_list *list, uint64_t now_ms)
{
    return tt_list_empty(list)
               ? now_ms
               : tt_u64_min(now_ms, TT_CONTAINER_OF(list->next, struct entry, link)->due_ms);
}

struct tt_key_queue_stats tt_key_queue_stats(struct tt_key_queue *queue, uint64_t now_ms)
{
    lock(queue);
    uint64_t due_ms = tt_u64_min(first_ms(&queue->ready, now_ms),
                                 queue->heap_count > 0 ? queue->heap[0]->due_ms : now_ms);
    const struct tt_key_queue_stats stats = {
        .depth = queue->ready_count + count_due(queue, 0, now_ms),
        .oldest_wait_ms = now_ms - due_ms,
        .longest_running_ms = now_ms - first_ms(&queue->active, now_ms),
        .failing_count = queue->failing_count};
    unlock(queue);
    return stats;
}
