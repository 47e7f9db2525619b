/* The key queue: a hash table of entries, a FIFO list of ready entries for each namespace and a
 * binary heap of delayed entries. The namespaces that have ready entries are served round-robin.
 *
 *   idle ──add──▶ ready ──take──▶ active ──done──▶ idle (or ready if it was added meanwhile)
 *     └─add_at──▶ delayed ──due──▶ ready              └──retry──▶ delayed
 *
 * An entry that becomes idle is freed. A failed entry stays until it succeeds. The heap holds each
 * entry at most once (heap_slot), so key_count_max bounds every structure.
 *
 * The table is not a tt_map, which would double the size of an entry and keep its peak size. The
 * table and the heap shrink, because a namespace could otherwise leave them large in every queue.
 *
 * The queue's thread holds `lock` while it changes what tt_key_queue_stats reads, but never during
 * a pass, so the statistics remain available when a controller hangs. */
#include "reconciler/engine/key_queue.h"

#include <pthread.h>
#include <stdatomic.h>
#include <string.h>

#include "base/intmath.h"
#include "base/map.h"
#include "base/mem.h"
#include "base/queue.h"
#include "base/share.h"
#include "base/siphash.h"
#include "model/object/keys.h"
#include "reconciler/engine/queue/budget.h"

enum { FAILING_MIN = 5 }; /* consecutive failures; fewer are routine */
/* An entry takes its key and ENTRY_OVERHEAD, which includes the allocator's header and its part of
 * the table and the heap. It counts as at least SHARE_SIZE_MIN toward the shares of one queue, so
 * that they also divide key_count_max. */
enum { ENTRY_OVERHEAD = 112, SHARE_SIZE_MIN = ENTRY_OVERHEAD + 128 };
enum { SLOTS_MIN = 64 }; /* of the table and of the heap; a power of two */

enum key_state { KEY_READY, KEY_DELAYED, KEY_ACTIVE };

/* The keys of one namespace. It exists while it has any. */
struct flow {
    struct tt_list link;         /* in `turns`, while `ready` is not empty */
    struct tt_list ready;        /* its KEY_READY entries, by in_flow, oldest first */
    struct tt_str name;          /* the map's own copy; see flow_name */
    struct tt_share_claim claim; /* its bytes of `shares`, if the queue has them */
    size_t size;                 /* of its entries in all states */
    _Atomic uint64_t resume_ms;  /* the end of its latest wait for limits.wait_ms; 0: none */
};

struct entry {
    struct entry *next;  /* owned; in the same bucket */
    struct flow *flow;   /* borrowed */
    struct tt_list link; /* in `active`, while KEY_ACTIVE */
    union {
        struct tt_list in_flow; /* while KEY_READY */
        size_t heap_slot;       /* while KEY_DELAYED: index in `heap` */
        uint64_t again_ms;      /* while KEY_ACTIVE: when `again` is due; 0: immediately */
    };
    uint64_t due_ms; /* when it is or was due; while KEY_ACTIVE: when it was taken */
    uint32_t hash;
    uint32_t key_size;
    uint32_t failures; /* consecutive */
    uint8_t state;     /* enum key_state; never idle: idle entries are freed */
    bool again;        /* added while active */
    bool backing_off;  /* delayed because it failed */
    char key[];        /* NUL-terminated */
};
_Static_assert(sizeof(struct entry) + 5 * sizeof(void *) <= ENTRY_OVERHEAD,
               "entry is undercounted");

struct tt_key_queue {
    struct tt_key_queue_limits limits; /* immutable */
    struct entry **buckets;            /* owned array of owned chains */
    size_t bucket_count;               /* a power of two */
    size_t entry_count;
    struct tt_share_pool *shares; /* owned; bytes by namespace; NULL unless has_shares */
    struct tt_map *flows;         /* namespace to flow; owns the flows */
    struct tt_list turns;         /* the flows with ready entries; the first is next */
    struct entry **heap;          /* owned array of borrowed entries, by due_ms */
    size_t heap_count;            /* KEY_DELAYED entries */
    size_t heap_cap;              /* 0 or a power of two */
    struct tt_list active;        /* KEY_ACTIVE entries, oldest first */
    pthread_mutex_t lock;
    size_t failing_count; /* entries with at least FAILING_MIN failures */
    size_t ready_count;
    size_t active_count; /* taken and not done; they survive a clear */
};

static struct tt_str key_of(const struct entry *entry)
{
    return tt_str(entry->key, entry->key_size);
}

/* Returns the pointer to the key's entry, or to the NULL that ends its chain. */
static struct entry **find(const struct tt_key_queue *queue, struct tt_str key, uint32_t hash)
{
    struct entry **at = &queue->buckets[hash & (queue->bucket_count - 1)];
    while (*at != NULL && ((*at)->hash != hash || !tt_str_eq(key_of(*at), key))) {
        at = &(*at)->next;
    }
    return at;
}

static uint32_t hash_of(struct tt_str key)
{
    return (uint32_t)tt_keyed_hash(key);
}

static void insert(struct tt_key_queue *queue, struct entry *entry)
{
    struct entry **bucket = &queue->buckets[entry->hash & (queue->bucket_count - 1)];
    entry->next = *bucket;
    *bucket = entry;
}

static void resize_table(struct tt_key_queue *queue, size_t bucket_count)
{
    struct entry **old = queue->buckets;
    size_t old_count = queue->bucket_count;
    queue->buckets = tt_xcalloc(bucket_count, sizeof(struct entry *));
    queue->bucket_count = bucket_count;
    for (size_t i = 0; i < old_count; i++) {
        for (struct entry *entry = old[i], *next; entry != NULL; entry = next) {
            next = entry->next;
            insert(queue, entry);
        }
    }
    tt_free(old);
}

/* Returns the key's namespace, or "/" if it has none. */
static struct tt_str flow_name(struct tt_str key)
{
    struct tt_str ns = tt_key_queue_namespace(key);
    return ns.len > 0 ? ns : TT_STR("/");
}

/* Returns the flow of the key, and creates it if necessary. Returns NULL if there is no room. */
static struct flow *open_flow(struct tt_key_queue *queue, struct tt_str key)
{
    struct tt_str name = flow_name(key);
    struct flow *flow = tt_map_get(queue->flows, name);
    if (flow != NULL) {
        return flow;
    }
    flow = TT_NEW(struct flow);
    if (tt_map_set(queue->flows, name, flow, NULL) != TT_OK) {
        tt_free(flow);
        return NULL;
    }
    tt_list_init(&flow->link);
    tt_list_init(&flow->ready);
    flow->name = tt_map_key(queue->flows, name);
    return flow;
}

/* Sets the bytes that the flow takes and those that it holds of the queue's shares. Returns false,
 * and changes neither, if they do not fit. Frees a flow that is then empty. */
static bool resize_flow(struct tt_key_queue *queue, struct flow *flow, size_t size,
                        size_t share_size)
{
    struct tt_queue_budget *budget = tt_str_eq_c(flow->name, "/") ? NULL : queue->limits.budget;
    bool fits = tt_queue_budget_resize(budget, flow->name, flow->size, size);
    if (fits && queue->shares != NULL &&
        !tt_share_claim(queue->shares, flow->name, share_size, &flow->claim)) {
        TT_IGNORE(tt_queue_budget_resize(budget, flow->name, size, flow->size)); /* a decrease */
        fits = false;
    }
    flow->size = fits ? size : flow->size;
    if (flow->size == 0) {
        (void)tt_map_remove(queue->flows, flow->name); /* frees the flow */
    }
    return fits;
}

/* Creates an entry whose state is not yet set. Returns NULL if there is no room for it. */
static struct entry *entry_new(struct tt_key_queue *queue, struct tt_str key, uint32_t hash)
{
    size_t size = ENTRY_OVERHEAD + key.len;
    struct flow *flow =
        queue->entry_count < queue->limits.key_count_max ? open_flow(queue, key) : NULL;
    if (flow == NULL || !resize_flow(queue, flow, flow->size + size,
                                     flow->claim.count + tt_u64_max(size, SHARE_SIZE_MIN))) {
        return NULL;
    }
    struct entry *entry = tt_xmalloc(sizeof *entry + key.len + 1);
    *entry = (struct entry){.flow = flow, .hash = hash, .key_size = (uint32_t)key.len};
    tt_list_init(&entry->link);
    memcpy(entry->key, key.ptr, key.len);
    entry->key[key.len] = '\0';
    insert(queue, entry);
    if (++queue->entry_count > queue->bucket_count) {
        resize_table(queue, 2 * queue->bucket_count);
    }
    return entry;
}

/* Frees an entry that is in no list and not in the heap. */
static void entry_free(struct tt_key_queue *queue, struct entry *entry)
{
    struct flow *flow = entry->flow;
    size_t size = ENTRY_OVERHEAD + entry->key_size;
    size_t share_size = queue->shares != NULL ? tt_u64_max(size, SHARE_SIZE_MIN) : 0;
    *find(queue, key_of(entry), entry->hash) = entry->next;
    tt_free(entry);
    (void)resize_flow(queue, flow, flow->size - size, flow->claim.count - share_size); /* fits */
    if (--queue->entry_count < queue->bucket_count / 4 && queue->bucket_count > SLOTS_MIN) {
        resize_table(queue, queue->bucket_count / 2);
    }
}

struct tt_key_queue *tt_key_queue_new(const struct tt_key_queue_limits *limits)
{
    TT_ASSERT(limits->key_count_max > 0);
    TT_ASSERT(limits->backoff_ms_min > 0 && limits->backoff_ms_min <= limits->backoff_ms_max);
    struct tt_key_queue *queue = TT_NEW(struct tt_key_queue);
    queue->limits = *limits;
    resize_table(queue, SLOTS_MIN);
    queue->shares =
        limits->has_shares ? tt_share_pool_new(limits->key_count_max * SHARE_SIZE_MIN) : NULL;
    queue->flows = tt_map_new(limits->key_count_max, tt_free);
    tt_list_init(&queue->turns);
    tt_list_init(&queue->active);
    TT_ASSERT(pthread_mutex_init(&queue->lock, NULL) == 0);
    return queue;
}

void tt_key_queue_free(struct tt_key_queue *queue)
{
    if (queue == NULL) {
        return;
    }
    tt_key_queue_clear(queue);
    while (!tt_list_empty(&queue->active)) {
        entry_free(queue, TT_CONTAINER_OF(tt_list_pop_front(&queue->active), struct entry, link));
    }
    TT_ASSERT(queue->entry_count == 0);
    tt_free(queue->buckets);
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

/* Moves the heap to a new array, because tt_xrealloc does not shrink a large block. */
static void resize_heap(struct tt_key_queue *queue, size_t cap)
{
    struct entry **heap = tt_xcalloc(cap, sizeof(struct entry *));
    for (size_t i = 0; i < queue->heap_count; i++) {
        heap[i] = queue->heap[i];
    }
    tt_free(queue->heap);
    queue->heap = heap;
    queue->heap_cap = cap;
}

static void delay(struct tt_key_queue *queue, struct entry *entry, uint64_t due_ms)
{
    if (queue->heap_count == queue->heap_cap) {
        resize_heap(queue, queue->heap_cap == 0 ? SLOTS_MIN : 2 * queue->heap_cap);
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
    if (queue->heap_count < queue->heap_cap / 4 && queue->heap_cap > SLOTS_MIN) {
        resize_heap(queue, queue->heap_cap / 2);
    }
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

/* Returns the first flow that need not wait. Otherwise returns NULL and sets *ret_due_ms to the end
 * of the shortest wait, or UINT64_MAX. Flows that wait keep their place. */
static struct flow *next_flow(struct tt_key_queue *queue, uint64_t now_ms, uint64_t *ret_due_ms)
{
    const struct tt_key_queue_limits *limits = &queue->limits;
    *ret_due_ms = UINT64_MAX;
    for (struct tt_list *node = queue->turns.next; node != &queue->turns; node = node->next) {
        struct flow *flow = TT_CONTAINER_OF(node, struct flow, link);
        struct tt_str key = key_of(TT_CONTAINER_OF(flow->ready.next, struct entry, in_flow));
        uint64_t wait_ms = limits->wait_ms != NULL ? limits->wait_ms(limits->ctx, key, now_ms) : 0;
        if (wait_ms == 0) {
            return flow;
        }
        atomic_store_explicit(&flow->resume_ms, now_ms + wait_ms, memory_order_relaxed);
        *ret_due_ms = tt_u64_min(*ret_due_ms, now_ms + wait_ms);
    }
    return NULL;
}

/* Removes and returns the oldest entry of the flow, which then moves to the back. */
static struct entry *pop_ready(struct tt_key_queue *queue, struct flow *flow)
{
    tt_list_remove(&flow->link);
    struct entry *entry = TT_CONTAINER_OF(tt_list_pop_front(&flow->ready), struct entry, in_flow);
    if (!tt_list_empty(&flow->ready)) {
        tt_list_push_back(&queue->turns, &flow->link);
    }
    return entry;
}

static void make_ready(struct tt_key_queue *queue, struct entry *entry)
{
    struct flow *flow = entry->flow;
    if (tt_list_empty(&flow->ready)) {
        tt_list_push_back(&queue->turns, &flow->link);
    }
    tt_list_push_back(&flow->ready, &entry->in_flow);
    entry->state = KEY_READY;
    queue->ready_count++;
}

bool tt_key_queue_add(struct tt_key_queue *queue, struct tt_str key, uint64_t now_ms)
{
    return tt_key_queue_add_at(queue, key, now_ms);
}

bool tt_key_queue_add_at(struct tt_key_queue *queue, struct tt_str key, uint64_t due_ms)
{
    TT_ASSERT(key.len > 0 && key.len <= UINT32_MAX);
    uint32_t hash = hash_of(key);
    struct entry *entry = *find(queue, key, hash);
    if (entry == NULL) {
        entry = entry_new(queue, key, hash);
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
    return *find(queue, key, hash_of(key)) != NULL;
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
    *ret_key = key_of(entry);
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
    struct entry *entry = *find(queue, key, hash_of(key));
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
    } else if (outcome == TT_KEY_RESUME) {
        entry->due_ms = now_ms;
        make_ready(queue, entry);
        tt_list_remove(&entry->in_flow);
        tt_list_push_back(entry->flow->ready.next, &entry->in_flow); /* before the first one */
    } else if (entry->again) {
        delay(queue, entry, entry->again_ms);
    } else {
        entry_free(queue, entry);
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

static void drop(struct tt_key_queue *queue, struct entry *entry)
{
    queue->failing_count -= entry->failures >= FAILING_MIN;
    entry_free(queue, entry);
}

void tt_key_queue_clear(struct tt_key_queue *queue)
{
    lock(queue);
    while (!tt_list_empty(&queue->turns)) {
        drop(queue, pop_ready(queue, TT_CONTAINER_OF(queue->turns.next, struct flow, link)));
    }
    queue->ready_count = 0;
    while (queue->heap_count > 0) {
        struct entry *entry = queue->heap[queue->heap_count - 1];
        undelay(queue, entry);
        drop(queue, entry);
    }
    for (struct tt_list *node = queue->active.next; node != &queue->active; node = node->next) {
        TT_CONTAINER_OF(node, struct entry, link)->again = false;
    }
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

/* Sets the waits in `stats`. The time until a namespace's throttling has ended is not a backlog. */
static void measure_waits(struct tt_key_queue *queue, uint64_t now_ms,
                          struct tt_key_queue_stats *stats)
{
    stats->oldest_wait_ms =
        queue->heap_count > 0 ? now_ms - tt_u64_min(now_ms, queue->heap[0]->due_ms) : 0;
    for (struct tt_list *node = queue->turns.next; node != &queue->turns; node = node->next) {
        struct flow *flow = TT_CONTAINER_OF(node, struct flow, link);
        uint64_t due_ms = TT_CONTAINER_OF(flow->ready.next, struct entry, in_flow)->due_ms;
        uint64_t resume_ms = tt_str_eq_c(flow->name, "/") /* all namespaces wait for these */
                                 ? 0
                                 : atomic_load_explicit(&flow->resume_ms, memory_order_relaxed);
        stats->oldest_wait_ms = tt_u64_max(
            stats->oldest_wait_ms, now_ms - tt_u64_min(now_ms, tt_u64_max(due_ms, resume_ms)));
        if (resume_ms > due_ms) {
            stats->throttled_ms =
                tt_u64_max(stats->throttled_ms, now_ms - tt_u64_min(now_ms, due_ms));
        }
    }
}

struct tt_key_queue_stats tt_key_queue_stats(struct tt_key_queue *queue, uint64_t now_ms)
{
    lock(queue);
    struct tt_key_queue_stats stats = {.depth = queue->ready_count + count_due(queue, 0, now_ms),
                                       .longest_running_ms =
                                           now_ms - first_ms(&queue->active, now_ms),
                                       .failing_count = queue->failing_count};
    measure_waits(queue, now_ms, &stats);
    unlock(queue);
    return stats;
}
