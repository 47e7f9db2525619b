/* Resolves the bounds of a Schedule's instances. An instance has no status.scaling, so the Schedule
 * calls the arbiter's function and records the result in the instance's entry. */
#include "reconciler/cost/instances.h"

#include "reconciler/cost/bounds.h"

enum { INITIAL_CAPACITY = 16, REASON_SIZE_MAX = 160 }; /* the status repeats each reason */

struct instance_bound {
    struct tt_instance_ref target;
    struct tt_scaling_bound bound;
};

static bool grow(struct instance_bounds *all)
{
    all->capacity = all->capacity * 2 + INITIAL_CAPACITY;
    void *items = tt_arena_alloc(all->pass->arena, all->capacity * sizeof *all->items);
    if (items != NULL) {
        all->items =
            all->count > 0 ? memcpy(items, all->items, all->count * sizeof *all->items) : items;
    }
    return items != NULL;
}

/* Replaces *text with a copy in the pass's arena. Returns false if the arena is full. */
static bool copy_text(struct tt_pass *pass, struct tt_str *text)
{
    text->ptr = text->len > 0 ? tt_arena_strndup(pass->arena, text->ptr, text->len) : "";
    return text->ptr != NULL;
}

/* Copies only the fields that the decision needs, so that the size of a tenant's bounds cannot make
 * the pass fail and thereby disable a Safety bound. */
static int load_bound(void *ctx, const struct tt_view *peeked, struct tt_err *err)
{
    struct instance_bounds *all = ctx;
    uint64_t expires_ms = UINT64_MAX;
    (void)tt_time_parse(tt_view_str(peeked, "spec.expires"), &expires_ms); /* absent: never */
    bool has_effect =
        tt_view_i64(peeked, "spec.min", 0) > 0 || tt_view_i64(peeked, "spec.max", 1) == 0;
    if (!has_effect || expires_ms <= all->pass->now_ms || tt_view_is_deleting(peeked) ||
        tt_scaling_kind(tt_view_str(peeked, "spec.targetRef.kind")) != NULL) {
        return TT_OK;
    }
    struct instance_bound item = {tt_instance_ref_read(tt_json_get(peeked->root, "spec.targetRef")),
                                  bounds_read(all->pass, peeked)};
    struct tt_str *const borrowed[] = {&item.target.kind, &item.target.name, &item.target.region,
                                       &item.target.secret, &item.bound.reason};
    bool ok = all->count < all->capacity || grow(all);
    item.bound.reason = tt_utf8_head(item.bound.reason, REASON_SIZE_MAX);
    for (size_t i = 0; ok && i < sizeof borrowed / sizeof borrowed[0]; i++) {
        ok = copy_text(all->pass, borrowed[i]);
    }
    if (!ok) {
        return TT_TOO_LARGE(err, "the list of bounds");
    }
    all->items[all->count++] = item;
    return TT_OK;
}

int instances_load_bounds(struct tt_pass *pass, struct tt_str ns, struct instance_bounds *ret_all,
                          struct tt_err *err)
{
    const struct tt_object_ref prefix = {TT_STR(TT_COST_GROUP), TT_STR(TT_SCALING_BOUNDS), ns,
                                         TT_STR("")};
    *ret_all = (struct instance_bounds){.pass = pass};
    return tt_pass_each(pass, &prefix, load_bound, ret_all, err);
}

void instances_add_bound(struct instance_decision *decision, struct tt_scaling_bound bound)
{
    bound.reason = tt_utf8_head(bound.reason, REASON_SIZE_MAX);
    decision->bounds[decision->count++] = bound;
    if (decision->count > INSTANCE_BOUNDS_MAX) { /* drops the weakest */
        (void)tt_scaling_resolve(decision->bounds, decision->count--);
    }
}

bool instances_resolve(const struct instance_bounds *all, const struct tt_instance_ref *target,
                       struct instance_decision *decision)
{
    for (size_t i = 0; i < all->count; i++) {
        if (tt_instance_ref_eq(&all->items[i].target, target)) {
            instances_add_bound(decision, all->items[i].bound);
        }
    }
    return tt_scaling_resolve(decision->bounds, decision->count).max > 0;
}
