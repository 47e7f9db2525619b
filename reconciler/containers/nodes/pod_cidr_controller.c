/* The pod CIDR allocator assigns each Node without a podCIDR the next free range of the cluster
 * CIDR. If none is free, it records an Event on the Node and retries when a Node is deleted.
 *
 * The search position is a row that every allocating pass writes. Two concurrent leaders therefore
 * cannot both commit, and a released range is not reused while other ranges are free.
 *
 * A running agent registers its deleted Node again, and its pods keep their addresses. A Node that
 * is recreated within RELEASED_MS therefore gets its previous range (ADR 0598). */
#include "base/cidr.h"
#include "base/map.h"
#include "reconciler/containers/containers.h"
#include "reconciler/engine/observer.h"

enum { NODE_BITS = 24, RANGES_MAX = 1 << 16, ASSIGN_MAX = 64, ROW_MAX = 256, RELEASED_MAX = 8192 };
enum { RELEASED_MS = 60000 }; /* outlasts the pods of a deleted Node */
enum range_state { RANGE_FREE, RANGE_RELEASED, RANGE_TAKEN };
#define KEY   "all"
#define TABLE "network"
#define ROW   "pod-ranges"

struct cidr_controller {
    struct tt_controller base; /* first member */
    struct tt_cidr all;        /* the cluster CIDR */
    struct tt_map *released;   /* owned; name of a deleted Node to struct released */
};
struct released {
    struct tt_cidr range;
    uint64_t expires_ms; /* monotonic */
    bool is_taken;       /* by another Node, in the current pass */
};
struct cidr_pass {
    struct cidr_controller *self;              /* borrowed */
    struct tt_pass *pass;                      /* borrowed */
    uint8_t *taken;                            /* a range_state for each range, in the arena */
    size_t count;                              /* number of ranges */
    const struct tt_item *pending[ASSIGN_MAX]; /* Nodes without a range */
    size_t pending_count;                      /* further Nodes wait for the next pass */
};

static struct tt_str range_of(const struct tt_view *node)
{
    return tt_view_str(node, "spec.podCIDR");
}

/* Sets the state of the ranges that overlap `used`. */
static void mark(struct cidr_pass *rec, struct tt_cidr used, enum range_state state)
{
    struct tt_cidr all = rec->self->all;
    if (!tt_cidr_overlaps(all, used)) {
        return; /* set manually, outside the cluster CIDR */
    }
    uint64_t first = used.first > all.first ? (used.first - all.first) >> (32 - NODE_BITS) : 0;
    uint64_t last = (used.first + (tt_cidr_count(used) - 1) - all.first) >> (32 - NODE_BITS);
    for (uint64_t i = first; i <= last && i < rec->count; i++) {
        rec->taken[i] = (uint8_t)state;
    }
}

/* Marks the recently released ranges, and forgets the expired ones. */
static void mark_released(struct cidr_pass *rec)
{
    struct tt_str name;
    void *value;
    for (size_t i = 0; tt_map_next(rec->self->released, &i, &name, &value);) {
        struct released *released = value;
        released->is_taken = false;
        if (released->expires_ms > rec->pass->monotonic_ms) {
            mark(rec, released->range, RANGE_RELEASED);
        } else {
            (void)tt_map_remove(rec->self->released, name); /* safe during iteration */
        }
    }
}

/* Makes `range` unavailable for the rest of the pass. */
static void take(struct cidr_pass *rec, struct tt_cidr range)
{
    struct tt_str name;
    void *value;
    mark(rec, range, RANGE_TAKEN);
    for (size_t i = 0; tt_map_next(rec->self->released, &i, &name, &value);) {
        struct released *released = value;
        released->is_taken |= tt_cidr_overlaps(released->range, range);
    }
}

static int visit(void *ctx, const struct tt_view *node, struct tt_err *err)
{
    struct cidr_pass *rec = ctx;
    struct tt_cidr used;
    struct tt_str text = range_of(node);
    (void)err; /* cannot fail */
    if (text.len == 0) {
        if (rec->pending_count < ASSIGN_MAX && !tt_view_is_deleting(node)) {
            rec->pending[rec->pending_count++] = node->item;
        }
    } else if (tt_cidr_parse(text, &used)) {
        take(rec, used);
    }
    return TT_OK;
}

static int assign(struct cidr_pass *rec, const struct tt_view *node, struct tt_cidr range,
                  struct tt_err *err)
{
    struct tt_object object;
    char text[TT_CIDR_TEXT_SIZE];
    take(rec, range);
    tt_cidr_format(range, text);
    int r = tt_pass_edit(rec->pass, node, &object, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *list = yyjson_mut_arr(object.doc);
    if (list == NULL || !yyjson_mut_arr_add_strcpy(object.doc, list, text) ||
        !tt_json_set_str(object.doc, object.root, "spec.podCIDR", tt_str_c(text)) ||
        !tt_json_set(object.doc, object.root, "spec.podCIDRs", list)) {
        return TT_FAIL(err, TT_ETOOLARGE, "set the node's podCIDR: memory limit exceeded");
    }
    return tt_pass_replace(rec->pass, node, &object, err);
}

static int read_start(struct cidr_pass *rec, size_t *ret_start, struct tt_err *err)
{
    const struct tt_item *row = NULL;
    yyjson_doc *doc = NULL;
    int r = tt_pass_row(rec->pass, TT_STR(TABLE), TT_STR(ROW), &row, err);
    if (r == TT_OK && row != NULL) {
        r = tt_json_read(rec->pass->arena, row->value.bytes, &doc, err);
    }
    int64_t next = r == TT_OK ? tt_json_get_i64(yyjson_doc_get_root(doc), "next", 0) : 0;
    *ret_start = next > 0 && (uint64_t)next < rec->count ? (size_t)next : 0;
    return r;
}

static int write_start(struct cidr_pass *rec, size_t start, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, ROW_MAX);
    tt_buf_printf(&text, "{\"next\":%zu}", start);
    return tt_pass_put_row(rec->pass, TT_STR(TABLE), TT_STR(ROW), &text, err);
}

static void report_exhausted(struct cidr_pass *rec, const struct tt_view *node)
{
    char text[TT_CIDR_TEXT_SIZE];
    tt_cidr_format(rec->self->all, text);
    tt_pass_event(
        rec->pass, node, TT_EVENT_WARNING, "CIDRNotAvailable",
        "The cluster's pod CIDR %s is fully allocated: only host-network pods can run on this node",
        text);
}

/* Chooses the node's previous range, or else a free one, or else one that another node released.
 * The search starts at the index *next and advances it. Returns false if all ranges are taken. */
static bool choose(const struct cidr_pass *rec, struct tt_str node, size_t *next,
                   struct tt_cidr *ret_range)
{
    const struct released *previous = tt_map_get(rec->self->released, node);
    if (previous != NULL && !previous->is_taken) {
        *ret_range = previous->range;
        return true;
    }
    for (size_t i = 0; i < 2 * rec->count; i++) {
        size_t at = (*next + i) % rec->count;
        if (rec->taken[at] == (i < rec->count ? RANGE_FREE : RANGE_RELEASED)) {
            uint32_t first = rec->self->all.first + ((uint32_t)at << (32 - NODE_BITS));
            *ret_range = (struct tt_cidr){first, NODE_BITS};
            *next = (at + 1) % rec->count;
            return true;
        }
    }
    return false;
}

/* Assigns ranges to the pending Nodes, starting at index `next`. */
static int assign_all(struct cidr_pass *rec, size_t next, struct tt_err *err)
{
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < rec->pending_count; i++) {
        struct tt_view node;
        struct tt_cidr range;
        r = tt_pass_view(rec->pass, rec->pending[i], &node, err);
        if (r == TT_OK && choose(rec, node.ref.name, &next, &range)) {
            r = assign(rec, &node, range, err);
        } else if (r == TT_OK) {
            report_exhausted(rec, &node);
        }
    }
    return r == TT_OK && rec->pass->write_count > 0 ? write_start(rec, next, err) : r;
}

static int reconcile_ranges(struct tt_controller *base, struct tt_pass *pass, struct tt_str key,
                            struct tt_err *err)
{
    struct cidr_controller *self = TT_CONTAINER_OF(base, struct cidr_controller, base);
    const struct tt_object_ref nodes = {.resource = TT_STR("nodes")};
    struct cidr_pass rec = {
        .self = self, .pass = pass, .count = tt_cidr_count(self->all) >> (32 - NODE_BITS)};
    size_t start = 0;
    (void)key; /* there is only one key */
    rec.taken = tt_arena_alloc(pass->arena, rec.count);
    if (rec.taken == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "allocate a podCIDR: memory limit exceeded");
    }
    memset(rec.taken, RANGE_FREE, rec.count);
    mark_released(&rec);
    int r = tt_pass_each(pass, &nodes, visit, &rec, err);
    if (r == TT_OK) {
        r = read_start(&rec, &start, err);
    }
    if (r == TT_OK) {
        r = assign_all(&rec, start, err);
    }
    if (r == TT_OK && rec.pending_count == ASSIGN_MAX && pass->write_count > 0) {
        return TT_FAIL(err, TT_EBUSY, "more nodes will get a podCIDR in the next pass");
    }
    return r;
}

/* Enqueues a pass for a Node without a range, and for a deleted Node, whose range it records. */
static void observe_ranges(struct tt_controller *base, const struct tt_change *change,
                           const struct tt_object_ref *ref, struct tt_observer *observer)
{
    struct cidr_controller *self = TT_CONTAINER_OF(base, struct cidr_controller, base);
    if (ref->group.len > 0 || !tt_str_eq_c(ref->resource, "nodes")) {
        return;
    }
    const struct tt_item *node = change->item != NULL ? change->item : change->prev;
    struct tt_str text = tt_observe_text(observer, node, TT_STR("spec"), TT_STR("podCIDR"));
    struct tt_cidr range;
    if (change->item != NULL && text.len > 0) {
        return;
    }
    if (tt_cidr_parse(text, &range)) {
        struct released *released = TT_NEW(struct released);
        *released = (struct released){.range = range, .expires_ms = observer->now_ms + RELEASED_MS};
        if (tt_map_set(self->released, ref->name, released, NULL) != TT_OK) {
            tt_free(released);
        }
    }
    tt_observe_add(observer, TT_STR(KEY), 0);
}

static void free_ranges(struct tt_controller *base)
{
    struct cidr_controller *self = TT_CONTAINER_OF(base, struct cidr_controller, base);
    tt_map_free(self->released);
    tt_free(self);
}

static const struct tt_controller declaration = {
    .name = "range",
    .component = "node-controller",
    .observe = observe_ranges,
    .reconcile = reconcile_ranges,
    .skips_webhooks = true,
    .free = free_ranges,
};

struct tt_controller *tt_pod_cidr_controller_new(struct tt_cidr all)
{
    TT_ASSERT(tt_cidr_count(all) >> (32 - NODE_BITS) <= RANGES_MAX && all.bits <= NODE_BITS);
    struct cidr_controller *self = TT_NEW(struct cidr_controller);
    tt_controller_init(&self->base, &declaration);
    self->all = all;
    self->released = tt_map_new(RELEASED_MAX, tt_free);
    return &self->base;
}
