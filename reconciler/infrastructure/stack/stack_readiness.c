/* Reads the Stack's Placements once per pass. A Placement's desired spec decides what is a
 * template, because the Placement may depend on it and not exist yet. Its stored spec decides what
 * it will observe. */
#include "reconciler/infrastructure/stack/stack_readiness.h"

#include "model/kinds/site/placed.h"
#include "model/object/ready.h"
#include "model/object/ready_text.h"

/* How the Stack's Placements affect one object. */
struct stack_placed {
    bool is_template;
    struct tt_str waits_for; /* the Placement that has not observed the object yet, or "" */
};
struct stack_placement {
    const struct tt_stack_resource *resource;
    struct tt_view stored; /* root is NULL if the Stack does not manage it yet */
    struct stack_placement *next;
};

static int read_placements(struct stack_pass *stack, struct tt_err *err)
{
    stack->has_read_placements = true;
    for (uint32_t i = 0; i < stack->graph.resource_count; i++) {
        const struct tt_stack_resource *resource = &stack->graph.resources[i];
        if (!tt_str_eq_c(resource->ref.resource, "placements") ||
            !tt_str_eq_c(resource->ref.group, "site.tutti.dev")) {
            continue;
        }
        struct stack_placement *placement = tt_arena_alloc(stack->pass->arena, sizeof *placement);
        if (placement == NULL) {
            return TT_TOO_LARGE(err, "the stack");
        }
        *placement = (struct stack_placement){.resource = resource, .next = stack->placements};
        int r = tt_pass_get(stack->pass, &resource->ref, &placement->stored, err);
        if (r != TT_OK) {
            return r;
        }
        if (!tt_is_marked_by(placement->stored.root, &stack->id)) {
            placement->stored.root = NULL;
        }
        stack->placements = placement;
    }
    return TT_OK;
}

static bool has_nodes(const struct stack_pass *stack)
{
    const struct tt_object_ref nodes = {.group = TT_STR(""), .resource = TT_STR("nodes")};
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf to;
    tt_buf_init(&from, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&to, TT_OBJECT_KEY_SIZE_MAX);
    if (tt_key_list_prefix(&from, &nodes, NULL) != TT_OK) {
        return true;
    }
    tt_key_prefix_end(tt_buf_view(&from), &to);
    return tt_version_count_range(stack->pass->version, tt_buf_view(&from), tt_buf_view(&to)) > 0;
}

static bool has_observed(struct tt_arena *arena, yyjson_val *placement, yyjson_val *object)
{
    const char *key = tt_placement_observed_key(arena, object);
    yyjson_val *observed = tt_json_get(placement, "status.observedObjects");
    int64_t generation = 0;
    (void)tt_json_to_i64(yyjson_obj_get(observed, key), &generation); /* may be absent */
    return generation == tt_json_get_i64(object, "metadata.generation", 0);
}

static int find_placed(struct stack_pass *stack, const struct tt_stack_change *change,
                       struct stack_placed *ret_placed, struct tt_err *err)
{
    struct tt_arena *arena = stack->world.arena;
    yyjson_val *object = change->stored;
    bool is_selected = false;
    *ret_placed = (struct stack_placed){.waits_for = TT_STR("")};
    int r = stack->has_read_placements ? TT_OK : read_placements(stack, err);
    if (r != TT_OK || change->item == NULL) {
        return r;
    }
    for (const struct stack_placement *one = stack->placements; one != NULL; one = one->next) {
        if (!tt_str_eq(one->resource->ref.ns, change->resource->ref.ns)) {
            continue;
        }
        bool is_live =
            one->stored.root != NULL && tt_placement_selects(arena, one->stored.root, object);
        is_selected |= is_live || tt_placement_selects(arena, one->resource->object, object);
        if (is_live && !has_observed(arena, one->stored.root, object)) {
            ret_placed->waits_for = one->resource->ref.name;
        }
    }
    bool is_suspended = tt_kind_is_stack(change->resource->kind) &&
                        yyjson_is_true(tt_json_get(object, "spec.suspend"));
    ret_placed->is_template = is_selected && (is_suspended || !has_nodes(stack));
    return TT_OK;
}

int stack_evaluate_readiness(struct stack_pass *stack, const struct tt_stack_change *change,
                             struct stack_state *state, bool *ret_is_stable, struct tt_err *err)
{
    char missing[TT_MISSING_SIZE];
    struct tt_str group = change->resource->kind->group, kind = change->resource->kind->kind;
    struct stack_placed placed;
    int r = find_placed(stack, change, &placed, err);
    if (r != TT_OK) {
        return r;
    }
    bool is_ready = tt_object_is_ready(group, kind, change->stored, missing);
    *ret_is_stable = is_ready && placed.waits_for.len == 0;
    if (placed.waits_for.len > 0 && (is_ready || placed.is_template)) {
        state->step = STACK_PROGRESSING;
        state->message = stack_printf(stack, "the Placement %.*s has not observed it yet",
                                      TT_STR_ARG(placed.waits_for));
    } else if (placed.is_template) {
        state->step = STACK_READY;
        state->message = TT_STR("");
    } else {
        bool has_failed = !is_ready && tt_object_has_failed(group, kind, change->stored);
        struct tt_str rest = tt_missing_rest(change->stored, missing);
        state->step = is_ready ? STACK_READY : has_failed ? STACK_FAILED : STACK_PROGRESSING;
        state->message = stack_printf(stack, "%s%.*s%s", missing, TT_STR_ARG(rest),
                                      has_failed && change->item == NULL
                                          ? "; it has expired: edit its object to run it again"
                                          : "");
    }
    return TT_OK;
}
