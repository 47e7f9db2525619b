/* Executions that have ended, and how long they stay: the time they were given
 * (spec.ttlSecondsAfterFinished), unless there are too many. There may be millions, so that each
 * costs no key but 24 bytes here, and many go in one commit.
 *
 *   observed: ended, with a wakeTime ──▶ its namespace's heap by time ──▶ pass: those that are due
 *                                          ▲                                  │
 *                                          └── still there: again ───────◀─ one commit
 *
 * Too many: there are more executions than may be kept, or those that have ended are larger, and
 * their namespace has more than an equal part of that. Then those go first whose time is
 * nearest, but for those that have just ended: somebody may be about to ask. These lie in a heap of
 * their own, so that they do not stand before the others. So finished executions take a bounded
 * room, whoever starts them.
 *
 * An object that has changed meanwhile is forgotten: its newer item was observed as well. When many
 * have, or were removed by others, that does not wait for their time: what is held here is memory
 * that the store has given up. */
#include <unistd.h>

#include "base/intmath.h"
#include "base/map.h"
#include "reconciler/engine/observer.h"
#include "reconciler/workflow/step.h"
#include "reconciler/workflow/workflow.h"

enum {
    TAKEN_MAX = 64,            /* executions of a pass */
    TEXT_SIZE_MAX = 4 << 20,   /* bytes of their objects; the last one may go beyond */
    ROWS_BESIDE = 4,           /* writes of one but for its history: its object and its own rows */
    STALE_MAX = 64 << 20,      /* bytes of objects that are held though nobody needs them */
    YOUNG_MS = 60 * 1000,      /* they have just ended */
    LOOK_AGAIN_MS = 30 * 1000, /* whether there are too many */
    NAMESPACES_MAX = 1 << 20,
    KEPT_MAX = 1000000,
    OBJECT_SIZE = 1280,    /* bytes of one that is not large */
    EXECUTION_SIZE = 2800, /* bytes of one of a few states with its history: of memory, at worst */
};

struct due {
    uint64_t at_ms;             /* Unix time: its place in the heap */
    uint64_t wall_ms;           /* likewise: when its time is over */
    const struct tt_item *item; /* referenced: the object as it was observed */
};
/* The earliest first. Behind them lie those that the last pass has taken, whose commit may have
 * failed. */
struct heap {
    struct due *items;  /* owned */
    size_t count;       /* of items, without those taken */
    size_t taken_count; /* of those */
    size_t room;        /* of items */
};

/* The finished executions of a namespace. */
struct shelf {
    struct heap young;   /* that have just ended, until they have not or their time is over */
    struct heap old;     /* all others, by their time */
    uint64_t size;       /* bytes of all their objects */
    uint64_t *all_size;  /* likewise, of all namespaces */
    uint64_t stale_size; /* of these: they may be held though they are of no use */
};

struct expiry {
    struct tt_controller controller; /* what the engine holds */
    struct tt_map *shelves;          /* namespace → struct shelf, owned */
    struct tt_executions_kept max;   /* of all namespaces */
    uint64_t size;                   /* bytes of all objects in shelves */
};

/* What has to go before its time: as long as either is left. */
struct surplus {
    size_t count;  /* of executions */
    uint64_t size; /* of their objects, in bytes */
};

static struct expiry *expiry_of(struct tt_controller *controller)
{
    return TT_CONTAINER_OF(controller, struct expiry, controller);
}

/* ---- the heap ---- */

static void push(struct heap *heap, struct due due)
{
    size_t used = heap->count + heap->taken_count;
    if (used == heap->room) {
        heap->room = heap->room == 0 ? 4 : 2 * heap->room;
        heap->items = tt_xrealloc(heap->items, heap->room * sizeof *heap->items);
    }
    if (heap->taken_count > 0) { /* those stay behind it */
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

static void drop(struct shelf *shelf, const struct due *due)
{
    uint64_t size = due->item->value.bytes.len;
    shelf->size -= size;
    *shelf->all_size -= size;
    shelf->stale_size -= tt_u64_min(shelf->stale_size, size);
    tt_item_unref(due->item);
}

static void shelf_free(void *value)
{
    struct shelf *shelf = value;
    heap_fini(&shelf->young);
    heap_fini(&shelf->old);
    tt_free(shelf);
}

static void forget_all(struct tt_controller *controller)
{
    tt_map_free(expiry_of(controller)->shelves);
    expiry_of(controller)->shelves = tt_map_new(NAMESPACES_MAX, shelf_free);
    expiry_of(controller)->size = 0;
}

/* ---- the plan ---- */

static bool is_there(const struct tt_pass *pass, const struct tt_item *item)
{
    const struct tt_item *now = tt_version_get(pass->version, item->key);
    return now != NULL && now->mod_revision == item->mod_revision;
}

/* Drops what is gone by now; the rest of what the last pass took is due still. */
static void give_back(struct shelf *shelf, const struct tt_pass *pass)
{
    struct heap *old = &shelf->old;
    while (old->taken_count > 0) {
        struct due due = old->items[old->count + --old->taken_count];
        if (is_there(pass, due.item)) {
            push(old, due);
        } else {
            drop(shelf, &due);
        }
    }
}

static void let_age(struct shelf *shelf, uint64_t now_ms)
{
    while (shelf->young.count > 0 && shelf->young.items[0].at_ms <= now_ms) {
        struct due due = pop(&shelf->young);
        due.at_ms = due.wall_ms;
        push(&shelf->old, due);
    }
}

/* All namespaces together hold little more than STALE_MAX, and no more than an eighth of the rest.
 */
static bool is_stale(const struct expiry *expiry, const struct shelf *shelf)
{
    return shelf->stale_size > STALE_MAX / tt_map_count(expiry->shelves) + shelf->size / 8;
}

/* The heap is built anew in its own place: it never grows beyond what was read of it. */
static void drop_stale(struct shelf *shelf, struct heap *heap, const struct tt_pass *pass)
{
    size_t count = heap->count;
    TT_ASSERT(heap->taken_count == 0);
    heap->count = 0;
    for (size_t i = 0; i < count; i++) {
        struct due due = heap->items[i];
        if (is_there(pass, due.item)) {
            push(heap, due);
        } else {
            drop(shelf, &due);
        }
    }
}

/* ns "": of all. Those that run count, too. */
static size_t count_executions(const struct tt_pass *pass, struct tt_str ns)
{
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf to;
    const struct tt_object_ref list = {
        .group = TT_STR(WORKFLOW_GROUP), .resource = TT_STR("executions"), .ns = ns};
    tt_buf_init(&from, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&to, TT_OBJECT_KEY_SIZE_MAX);
    if (tt_key_list_prefix(&from, &list, NULL) != TT_OK) {
        return 0;
    }
    tt_key_prefix_end(tt_buf_view(&from), &to);
    return tt_version_count_range(pass->version, tt_buf_view(&from), tt_buf_view(&to));
}

static uint64_t beyond(uint64_t all, uint64_t all_max, uint64_t own, uint64_t share)
{
    return all > all_max && own > share ? tt_u64_min(all - all_max, own - share) : 0;
}

static struct surplus surplus_of(const struct expiry *expiry, const struct tt_pass *pass,
                                 struct tt_str ns, const struct shelf *shelf)
{
    const struct tt_executions_kept *max = &expiry->max;
    size_t parts = tt_map_count(expiry->shelves);
    return (struct surplus){.count = beyond(count_executions(pass, TT_STR("")), max->count,
                                            count_executions(pass, ns), max->count / parts),
                            .size =
                                beyond(expiry->size, max->size, shelf->size, max->size / parts)};
}

/* ret_fits: false: it has to wait for the next pass. */
static int remove_one(struct tt_pass *pass, const struct tt_item *item, bool *ret_fits,
                      struct tt_err *err)
{
    struct play play = {.pass = pass};
    int r = tt_pass_peek(pass, item, &play.view, err);
    size_t rows = r == TT_OK ? history_count(&play) + ROWS_BESIDE : 0;
    *ret_fits = pass->write_count == 0 || pass->write_count + rows <= TT_PASS_WRITES_MAX;
    r = r == TT_OK && *ret_fits ? tt_pass_edit(pass, &play.view, &play.object, err) : r;
    return r == TT_OK && *ret_fits ? play_expire(&play, err) : r;
}

/* The next that has to go; false: there is none. One that was observed twice counts once. */
static bool take(struct heap *old, uint64_t now_ms, bool is_crowded,
                 const struct tt_item **ret_item)
{
    while (old->count > 0 && (is_crowded || old->items[0].at_ms <= now_ms)) {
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

/* 0: nothing is left. */
static uint64_t requeue_after_of(const struct shelf *shelf, uint64_t now_ms)
{
    uint64_t next_ms = now_ms + LOOK_AGAIN_MS;
    if (shelf->old.taken_count == 0 && shelf->old.count + shelf->young.count == 0) {
        return 0;
    }
    if (shelf->old.count > 0) {
        next_ms = tt_u64_min(next_ms, shelf->old.items[0].at_ms);
    }
    if (shelf->young.count > 0) {
        next_ms = tt_u64_min(next_ms, shelf->young.items[0].at_ms);
    }
    return shelf->old.taken_count > 0 || next_ms <= now_ms ? 1 : next_ms - now_ms;
}

static int remove_many(struct shelf *shelf, struct tt_pass *pass, struct surplus surplus,
                       struct tt_err *err)
{
    struct heap *old = &shelf->old;
    const struct tt_item *item;
    size_t size = 0;
    bool fits = true;
    int r = TT_OK;
    while (r == TT_OK && fits && size < TEXT_SIZE_MAX && old->taken_count < TAKEN_MAX &&
           take(old, pass->now_ms, surplus.count > 0 || surplus.size > 0, &item)) {
        size += item->value.bytes.len;
        if (is_there(pass, item)) {
            surplus.count -= surplus.count > 0;
            surplus.size -= tt_u64_min(surplus.size, item->value.bytes.len);
            r = remove_one(pass, item, &fits, err);
        }
    }
    if (r != TT_OK && r != TT_EBUSY) { /* told once, and the others go on without it */
        struct due bad = old->items[old->count];
        old->items[old->count] = old->items[old->count + --old->taken_count];
        drop(shelf, &bad);
    }
    return r;
}

/* key: a namespace. */
static int reconcile_expiry(struct tt_controller *self, struct tt_pass *pass, struct tt_str key,
                            struct tt_err *err)
{
    struct expiry *expiry = expiry_of(self);
    struct shelf *shelf = tt_map_get(expiry->shelves, key);
    if (shelf == NULL) {
        return TT_OK;
    }
    give_back(shelf, pass);
    let_age(shelf, pass->now_ms);
    if (is_stale(expiry, shelf)) {
        drop_stale(shelf, &shelf->young, pass);
        drop_stale(shelf, &shelf->old, pass);
        shelf->stale_size = 0;
    }
    if (shelf->young.count + shelf->old.count == 0) {
        (void)tt_map_remove(expiry->shelves, key); /* it is there */
        return TT_OK;
    }
    int r = remove_many(shelf, pass, surplus_of(expiry, pass, key, shelf), err);
    pass->requeue_after_ms = requeue_after_of(shelf, pass->now_ms);
    return r;
}

/* ---- what there is ---- */

/* prev: of an execution, as it was before a change. */
static void note_stale(const struct expiry *expiry, const struct tt_item *prev, struct tt_str ns,
                       struct tt_observer *observer)
{
    struct shelf *shelf = tt_map_get(expiry->shelves, ns);
    if (shelf != NULL &&
        tt_observe_text(observer, prev, TT_STR("status"), TT_STR("completionTime")).len > 0) {
        shelf->stale_size += prev->value.bytes.len;
        if (is_stale(expiry, shelf)) {
            tt_observe_add(observer, ns, 0);
        }
    }
}

/* NULL: there are too many namespaces. */
static struct shelf *shelf_of(struct expiry *expiry, struct tt_str ns)
{
    struct shelf *shelf = tt_map_get(expiry->shelves, ns);
    if (shelf == NULL) {
        shelf = TT_NEW(struct shelf);
        shelf->all_size = &expiry->size;
        if (tt_map_set(expiry->shelves, ns, shelf, NULL) != TT_OK) {
            tt_free(shelf);
            return NULL;
        }
    }
    return shelf;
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
        note_stale(expiry_of(self), change->prev, ref->ns, observer);
    }
    if (!tt_observe_view(observer, change->item, &view) || !play_rests(&view, &due.wall_ms) ||
        due.wall_ms == 0 || !tt_time_parse(tt_view_str(&view, "status.completionTime"), &end_ms) ||
        tt_view_i64(&view, "spec.ttlSecondsAfterFinished", -1) < 0) { /* a status is no order */
        return;
    }
    struct shelf *shelf = shelf_of(expiry_of(self), ref->ns);
    if (shelf != NULL) {
        (void)tt_item_ref(due.item);
        shelf->size += due.item->value.bytes.len;
        *shelf->all_size += due.item->value.bytes.len;
        bool is_young = due.wall_ms > observer->wall_ms && end_ms + YOUNG_MS > observer->wall_ms;
        due.at_ms = is_young ? tt_u64_min(due.wall_ms, end_ms + YOUNG_MS) : due.wall_ms;
        push(is_young ? &shelf->young : &shelf->old, due);
        tt_observe_add(observer, ref->ns, LOOK_AGAIN_MS);
        tt_observe_add_at(observer, ref->ns, due.wall_ms);
    }
}

static void expiry_free(struct tt_controller *self)
{
    tt_map_free(expiry_of(self)->shelves);
    tt_free(expiry_of(self));
}

struct tt_executions_kept tt_executions_kept_max(void)
{
    long pages = sysconf(_SC_PHYS_PAGES), page_size = sysconf(_SC_PAGESIZE);
    uint64_t memory = pages > 0 && page_size > 0 ? (uint64_t)pages * (uint64_t)page_size
                                                 : UINT64_MAX; /* it does not say */
    size_t count = (size_t)tt_u64_min(KEPT_MAX, memory / 4 / EXECUTION_SIZE);
    return (struct tt_executions_kept){.count = count, .size = (uint64_t)count * OBJECT_SIZE};
}

static const struct tt_controller declaration = {
    .name = "expiry",
    .component = "workflow-controller",
    .observe = expiry_observe,
    .reconcile = reconcile_expiry,
    .reset = forget_all,
    .free = expiry_free,
};

struct tt_controller *tt_expiry_controller_new(struct tt_executions_kept max)
{
    struct expiry *expiry = TT_NEW(struct expiry);
    expiry->max = max;
    tt_controller_init(&expiry->controller, &declaration);
    forget_all(&expiry->controller);
    return &expiry->controller;
}
