/* Deletes finished executions after spec.ttlSecondsAfterFinished, or earlier if there are too many.
 * There may be millions, so each costs a 24-byte heap entry instead of a queue key, and one commit
 * deletes many.
 *
 *   finished, with a wakeTime ──▶ its namespace's heap by time ──▶ pass takes those that are due
 *                                   ▲                                  │
 *                                   └── still exists: retry ───────◀─ one commit
 *
 * Early eviction starts when the total count or the size of finished executions exceeds its limit,
 * in the namespaces above an equal share, or when the store is filling. The executions closest to
 * expiry are deleted first. Those that have just finished are exempt, because a client may be about
 * to read them; they wait in a separate heap. Finished executions therefore use bounded memory.
 * A protected execution returns to that heap whenever it is due. One that a hub has placed is never
 * queued, because the site agent would create it again (ADR 0725).
 *
 * An entry whose object has changed is dropped, because the newer item was observed too. Stale
 * entries pin memory that the store has released, so they are purged early when there are many. */
#include "api/admission/capacity.h"
#include "base/clock_filter.h"
#include "base/intmath.h"
#include "base/map.h"
#include "model/kinds/site/placed.h"
#include "reconciler/engine/deputy.h"
#include "reconciler/engine/observer.h"
#include "reconciler/engine/pass_capacity.h"
#include "reconciler/workflow/step.h"
#include "reconciler/workflow/workflow.h"
#include "store/pause.h"

enum {
    TAKEN_MAX = 64,               /* executions per pass */
    TEXT_SIZE_MAX = 4 << 20,      /* bytes of their objects; the last may exceed it */
    SCANNED_SIZE_MAX = 256 << 10, /* bytes of the inventories that their Stack annotations name */
    ROWS_BESIDE = 5,              /* writes per execution besides its history */
    STALE_MAX = 64 << 20,         /* bytes pinned by stale entries */
    YOUNG_MS = 60 * 1000,         /* exempt from early eviction for this long */
    RECHECK_MS = 30 * 1000,       /* interval of the limit check */
    NAMESPACES_MAX = 1 << 20,
    KEPT_MAX = 1000000,
    KEPT_MIN = 100,        /* per namespace, when the store is filling */
    OBJECT_SIZE = 1280,    /* bytes of a typical object */
    EXECUTION_SIZE = 2800, /* worst-case memory of a small execution with history */
};

struct due {
    uint64_t at_ms;             /* Unix time; the heap key */
    uint64_t wall_ms;           /* Unix time of expiry */
    const struct tt_item *item; /* referenced; the object as observed */
};
/* A min-heap by at_ms. The entries that the last pass took follow it in the array, because their
 * commit may have failed. */
struct heap {
    struct due *items; /* owned */
    size_t count;      /* excluding taken entries */
    size_t taken_count;
    size_t capacity; /* of `items` */
};

/* The finished executions of a namespace. */
struct ns_queue {
    struct heap young;   /* just finished or protected, until they are due again */
    struct heap old;     /* all others, by expiry time */
    uint64_t size;       /* bytes of all their objects */
    uint64_t *all_size;  /* the total for all namespaces */
    uint64_t stale_size; /* bytes possibly pinned by stale entries */
};

struct expiry {
    struct tt_controller controller; /* first member */
    struct tt_map *queues;           /* owned; namespace to struct ns_queue */
    struct tt_executions_kept max;   /* for all namespaces together */
    uint64_t size;                   /* bytes of all queued objects */
    struct tt_clock_filter clock;
};

/* The excess to evict early. Eviction continues while either is non-zero. */
struct surplus {
    size_t count;
    uint64_t size; /* bytes of objects */
};

static struct expiry *expiry_of(struct tt_controller *controller)
{
    return TT_CONTAINER_OF(controller, struct expiry, controller);
}

/* ---- the heap ---- */

static void push(struct heap *heap, struct due due)
{
    size_t used = heap->count + heap->taken_count;
    if (used == heap->capacity) {
        heap->capacity = heap->capacity == 0 ? 4 : 2 * heap->capacity;
        heap->items = tt_xrealloc(heap->items, heap->capacity * sizeof *heap->items);
    }
    if (heap->taken_count > 0) { /* keep the taken entries after the heap */
        heap->items[used] = heap->items[heap->count];
    }
    size_t at = heap->count++;
    for (; at > 0 && heap->items[(at - 1) / 2].at_ms > due.at_ms; at = (at - 1) / 2) {
        heap->items[at] = heap->items[(at - 1) / 2];
    }
    heap->items[at] = due;
}

static struct due pop(struct heap *heap)
{
    TT_ASSERT(heap->count > 0);
    struct due first = heap->items[0], last = heap->items[--heap->count];
    size_t at = 0, child = 1;
    while (child < heap->count) {
        if (child + 1 < heap->count && heap->items[child + 1].at_ms < heap->items[child].at_ms) {
            child++;
        }
        if (heap->items[child].at_ms >= last.at_ms) {
            break;
        }
        heap->items[at] = heap->items[child];
        at = child;
        child = 2 * at + 1;
    }
    heap->items[at] = last;
    return first;
}

static void heap_fini(struct heap *heap)
{
    for (size_t i = 0; i < heap->count + heap->taken_count; i++) {
        tt_item_unref(heap->items[i].item);
    }
    tt_free(heap->items);
}

static void drop(struct ns_queue *queue, const struct due *due)
{
    uint64_t size = due->item->value.bytes.len;
    queue->size -= size;
    *queue->all_size -= size;
    queue->stale_size -= tt_u64_min(queue->stale_size, size);
    tt_item_unref(due->item);
}

static void queue_free(void *value)
{
    struct ns_queue *queue = value;
    heap_fini(&queue->young);
    heap_fini(&queue->old);
    tt_free(queue);
}

static void expiry_reset(struct tt_controller *controller)
{
    tt_map_free(expiry_of(controller)->queues);
    expiry_of(controller)->queues = tt_map_new(NAMESPACES_MAX, queue_free);
    expiry_of(controller)->size = 0;
}

/* ---- reconciling ---- */

static bool is_current(const struct tt_pass *pass, const struct tt_item *item)
{
    const struct tt_item *now = tt_version_get(pass->version, item->key);
    return now != NULL && now->mod_revision == item->mod_revision;
}

/* Returns the entries that the last pass took to the heap, dropping those that were deleted. */
static void restore_taken(struct ns_queue *queue, const struct tt_pass *pass)
{
    struct heap *old = &queue->old;
    while (old->taken_count > 0) {
        struct due due = old->items[old->count + --old->taken_count];
        if (is_current(pass, due.item)) {
            push(old, due);
        } else {
            drop(queue, &due);
        }
    }
}

static void promote_young(struct ns_queue *queue, uint64_t now_ms)
{
    while (queue->young.count > 0 && queue->young.items[0].at_ms <= now_ms) {
        struct due due = pop(&queue->young);
        due.at_ms = due.wall_ms;
        push(&queue->old, due);
    }
}

/* Reports whether a queue needs purging. In total, stale entries pin about STALE_MAX plus an eighth
 * of the queued size at most. */
static bool is_stale(const struct expiry *expiry, const struct ns_queue *queue)
{
    return queue->stale_size > STALE_MAX / tt_map_count(expiry->queues) + queue->size / 8;
}

/* Drops the stale entries. Rebuilding in place is safe, because the heap never grows past the read
 * position. */
static void drop_stale(struct ns_queue *queue, struct heap *heap, const struct tt_pass *pass)
{
    size_t count = heap->count;
    TT_ASSERT(heap->taken_count == 0);
    heap->count = 0;
    for (size_t i = 0; i < count; i++) {
        struct due due = heap->items[i];
        if (is_current(pass, due.item)) {
            push(heap, due);
        } else {
            drop(queue, &due);
        }
    }
}

/* Counts the running and finished executions of a namespace, or of all if ns is "". */
static size_t count_executions(const struct tt_pass *pass, struct tt_str ns)
{
    const struct tt_object_ref list = {
        .group = TT_STR(WORKFLOW_GROUP), .resource = TT_STR("executions"), .ns = ns};
    return tt_object_count(pass->version, &list);
}

static uint64_t beyond(uint64_t all, uint64_t all_max, uint64_t own, uint64_t share)
{
    return all > all_max && own > share ? tt_u64_min(all - all_max, own - share) : 0;
}

static struct surplus surplus_of(const struct expiry *expiry, const struct tt_pass *pass,
                                 struct tt_str ns, const struct ns_queue *queue)
{
    const struct tt_executions_kept *max = &expiry->max;
    size_t parts = tt_map_count(expiry->queues);
    size_t finished = tt_size_min(queue->old.count, count_executions(pass, ns));
    if (finished > KEPT_MIN && tt_pass_is_store_filling(pass, ns, parts)) {
        return (struct surplus){.count = finished - KEPT_MIN};
    }
    return (struct surplus){.count = beyond(count_executions(pass, TT_STR("")), max->count,
                                            count_executions(pass, ns), max->count / parts),
                            .size =
                                beyond(expiry->size, max->size, queue->size, max->size / parts)};
}

/* Removes the entry that was taken last from the heap's array and returns it. */
static struct due untake(struct heap *old)
{
    struct due due = old->items[old->count];
    old->items[old->count] = old->items[old->count + --old->taken_count];
    return due;
}

/* Deletes the execution that was taken last, or postpones it if it is protected. Clears *ret_fits
 * if it must wait for the next pass. */
static int remove_one(struct ns_queue *queue, struct tt_pass *pass, const struct tt_item *item,
                      bool *ret_fits, struct tt_err *err)
{
    struct execution_step step = {.pass = pass};
    int r = tt_pass_peek(pass, item, &step.view, err);
    size_t rows = r == TT_OK ? history_count(&step) + ROWS_BESIDE : 0;
    *ret_fits = pass->write_count == 0 || pass->write_count + rows <= TT_PASS_WRITES_MAX;
    if (r == TT_OK && *ret_fits) {
        r = tt_pass_edit(pass, &step.view, &step.object, err);
    }
    if (r == TT_OK && *ret_fits) {
        r = step_expire(&step, err);
    }
    if (r == TT_OK && tt_pass_check_protection(pass, &step.view, NULL) != TT_OK) {
        struct due due = untake(&queue->old);
        due.at_ms = pass->now_ms + YOUNG_MS;
        push(&queue->young, due);
    }
    return r;
}

/* Takes the next execution to delete, skipping duplicates. Returns false if there is none. */
static bool take(struct heap *old, uint64_t now_ms, bool is_over_limit,
                 const struct tt_item **ret_item)
{
    while (old->count > 0 && (is_over_limit || old->items[0].at_ms <= now_ms)) {
        struct due due = pop(old);
        const struct due *taken = &old->items[old->count + 1];
        bool is_new = true;
        for (size_t i = 0; i < old->taken_count; i++) {
            is_new = is_new && taken[i].item != due.item;
        }
        old->items[old->count] = due;
        old->taken_count++;
        if (is_new) {
            *ret_item = due.item;
            return true;
        }
    }
    return false;
}

/* Returns the requeue delay, or 0 if the queue is empty. Executions expire by earliest_ms. */
static uint64_t requeue_after_of(const struct ns_queue *queue, uint64_t now_ms,
                                 uint64_t earliest_ms)
{
    uint64_t next_ms = now_ms + RECHECK_MS;
    if (queue->old.taken_count == 0 && queue->old.count + queue->young.count == 0) {
        return 0;
    }
    if (queue->old.count > 0) {
        next_ms = tt_u64_min(next_ms, queue->old.items[0].at_ms + (now_ms - earliest_ms));
    }
    if (queue->young.count > 0) {
        next_ms = tt_u64_min(next_ms, queue->young.items[0].at_ms);
    }
    return queue->old.taken_count > 0 || next_ms <= now_ms ? 1 : next_ms - now_ms;
}

static int remove_many(struct ns_queue *queue, struct tt_pass *pass, struct surplus surplus,
                       uint64_t earliest_ms, struct tt_err *err)
{
    struct heap *old = &queue->old;
    const struct tt_item *item;
    size_t size = 0, postponed_from = queue->young.count;
    bool fits = true;
    int r = TT_OK;
    while (r == TT_OK && fits && size < TEXT_SIZE_MAX && pass->scanned_size < SCANNED_SIZE_MAX &&
           !pass_capacity_lacks_memory(pass) &&
           old->taken_count + queue->young.count - postponed_from < TAKEN_MAX &&
           take(old, earliest_ms, surplus.count > 0 || surplus.size > 0, &item)) {
        size += item->value.bytes.len;
        if (is_current(pass, item)) {
            surplus.count -= surplus.count > 0;
            surplus.size -= tt_u64_min(surplus.size, item->value.bytes.len);
            r = remove_one(queue, pass, item, &fits, err);
        }
    }
    if (r != TT_OK && r != TT_EBUSY) { /* report it once and drop it, so others proceed */
        struct due bad = untake(old);
        drop(queue, &bad);
    }
    return r;
}

/* Reconciles the namespace named by `key`. */
static int reconcile_expiry(struct tt_controller *self, struct tt_pass *pass, struct tt_str key,
                            struct tt_err *err)
{
    struct expiry *expiry = expiry_of(self);
    struct ns_queue *queue = tt_map_get(expiry->queues, key);
    uint64_t earliest_ms =
        tt_clock_filter_update(&expiry->clock, pass->now_ms, pass->monotonic_ms).earliest_ms;
    if (queue == NULL) {
        return TT_OK;
    }
    pass->ns = key; /* for the final states that Stacks keep */
    restore_taken(queue, pass);
    promote_young(queue, pass->now_ms);
    if (is_stale(expiry, queue)) {
        drop_stale(queue, &queue->young, pass);
        drop_stale(queue, &queue->old, pass);
        queue->stale_size = 0;
    }
    if (queue->young.count + queue->old.count == 0) {
        (void)tt_map_remove(expiry->queues, key); /* found above */
        return TT_OK;
    }
    /* The passes must run during a pause, because they release the stale entries. */
    if (tt_version_is_paused(pass->version)) {
        return TT_OK; /* the listing after the resume enqueues the namespace */
    }
    int r = remove_many(queue, pass, surplus_of(expiry, pass, key, queue), earliest_ms, err);
    pass->requeue_after_ms = requeue_after_of(queue, pass->now_ms, earliest_ms);
    return r;
}

/* ---- observing ---- */

/* Accounts for the stale entry that a change of a finished execution leaves behind. */
static void count_stale(const struct expiry *expiry, const struct tt_item *prev, struct tt_str ns,
                        struct tt_observer *observer)
{
    struct ns_queue *queue = tt_map_get(expiry->queues, ns);
    if (queue != NULL &&
        tt_observe_text(observer, prev, TT_STR("status"), TT_STR("completionTime")).len > 0) {
        queue->stale_size += prev->value.bytes.len;
        if (is_stale(expiry, queue)) {
            tt_observe_add(observer, ns, 0);
        }
    }
}

/* Returns the namespace's queue, creating it if necessary. Returns NULL if there are too many
 * namespaces. */
static struct ns_queue *queue_of(struct expiry *expiry, struct tt_str ns)
{
    struct ns_queue *queue = tt_map_get(expiry->queues, ns);
    if (queue == NULL) {
        queue = TT_NEW(struct ns_queue);
        queue->all_size = &expiry->size;
        if (tt_map_set(expiry->queues, ns, queue, NULL) != TT_OK) {
            tt_free(queue);
            return NULL;
        }
    }
    return queue;
}

static void expiry_observe(struct tt_controller *self, const struct tt_change *change,
                           const struct tt_object_ref *ref, struct tt_observer *observer)
{
    struct tt_view view;
    uint64_t end_ms = 0;
    struct due due = {.item = change->item};
    if (!tt_str_eq_c(ref->group, WORKFLOW_GROUP) || !tt_str_eq_c(ref->resource, "executions")) {
        return;
    }
    if (change->prev != NULL) {
        count_stale(expiry_of(self), change->prev, ref->ns, observer);
    }
    /* Only the spec can request deletion. */
    if (!tt_observe_view(observer, change->item, &view) || !step_is_idle(&view, &due.wall_ms) ||
        due.wall_ms == 0 || !tt_time_parse(tt_view_str(&view, "status.completionTime"), &end_ms) ||
        tt_view_i64(&view, "spec.ttlSecondsAfterFinished", -1) < 0 || tt_is_placed(view.root)) {
        return;
    }
    /* The first pass may be later than a clock step. */
    (void)tt_clock_filter_update(&expiry_of(self)->clock, observer->wall_ms, observer->now_ms);
    struct ns_queue *queue = queue_of(expiry_of(self), ref->ns);
    if (queue != NULL) {
        (void)tt_item_ref(due.item);
        queue->size += due.item->value.bytes.len;
        *queue->all_size += due.item->value.bytes.len;
        bool is_young = due.wall_ms > observer->wall_ms && end_ms + YOUNG_MS > observer->wall_ms;
        due.at_ms = is_young ? tt_u64_min(due.wall_ms, end_ms + YOUNG_MS) : due.wall_ms;
        push(is_young ? &queue->young : &queue->old, due);
        tt_observe_add(observer, ref->ns, RECHECK_MS);
        tt_observe_add_at(observer, ref->ns, due.wall_ms);
    }
}

static void expiry_free(struct tt_controller *self)
{
    tt_map_free(expiry_of(self)->queues);
    tt_free(expiry_of(self));
}

struct tt_executions_kept tt_executions_kept_max(uint64_t memory)
{
    size_t count =
        memory > 0 ? (size_t)tt_u64_min(KEPT_MAX, memory / 4 / EXECUTION_SIZE) : KEPT_MAX;
    return (struct tt_executions_kept){.count = count, .size = (uint64_t)count * OBJECT_SIZE};
}

static const struct tt_controller declaration = {
    .name = "expiry",
    .component = "workflow-controller",
    .observe = expiry_observe,
    .reconcile = reconcile_expiry,
    .is_cpu_exempt = true, /* it must keep up with new executions, and its passes are bounded */
    .reset = expiry_reset,
    .free = expiry_free,
};

struct tt_controller *tt_expiry_controller_new(struct tt_executions_kept max)
{
    struct expiry *expiry = TT_NEW(struct expiry);
    expiry->max = max;
    tt_controller_init(&expiry->controller, &declaration);
    expiry_reset(&expiry->controller);
    return &expiry->controller;
}
