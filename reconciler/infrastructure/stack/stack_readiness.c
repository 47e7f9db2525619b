/* Reads the Stack's Placements once per pass. A Placement's desired spec decides what is a
 * template, because the Placement may depend on it and not exist yet. Its stored spec decides what
 * it will observe.
 *
 * Failure: once a pass has spent STEPS_MAX on matching, its remaining objects are not ready. */
#include "reconciler/infrastructure/stack/stack_readiness.h"

#include "base/intmath.h"
#include "model/kinds/site/placed.h"
#include "model/object/ready.h"
#include "model/object/ready_text.h"
#include "model/object/selector.h"

enum {
    STEPS_MAX = 1 << 27, /* in string comparisons; about a second */
    PAIR_STEPS = 4,      /* for each selector and object */
    MATCH_STEPS = 64,    /* more, if the labels match */
    ITEM_STEPS = 4,      /* for each kind, owner or expression */
    LABEL_STEPS_MAX = 8,
};

/* How the Stack's Placements affect one object. */
struct stack_placed {
    bool is_unknown; /* the pass has exceeded STEPS_MAX */
    bool is_template;
    struct tt_str waits_for; /* the Placement that has not observed the object yet, or "" */
};
/* The desired or stored form of a Placement. */
struct matcher {
    yyjson_val *root;
    const struct tt_label_selector *selector; /* NULL: it selects nothing */
    uint64_t selector_steps, label_steps;     /* for an object, and for each of its labels */
    uint64_t match_steps;                     /* more, if the labels match */
};

struct stack_placement {
    struct matcher desired, live;
    const struct tt_stack_resource *resource;
    struct tt_view stored; /* root is NULL if the Stack does not manage it yet */
    struct stack_placement *next;
};

/* Returns the steps that lookups in the object's outer members take. */
static uint64_t lookup_steps(yyjson_val *object)
{
    return ITEM_STEPS *
           (yyjson_obj_size(object) + yyjson_obj_size(yyjson_obj_get(object, "metadata")));
}

static uint64_t match_steps(yyjson_val *placement)
{
    uint64_t steps = MATCH_STEPS + lookup_steps(placement) +
                     yyjson_obj_size(yyjson_obj_get(placement, "spec")) +
                     yyjson_obj_size(tt_json_get(placement, "metadata.annotations"));
    yyjson_val *kind;
    size_t i, n;
    yyjson_arr_foreach(tt_json_get(placement, "spec.kinds"), i, n, kind)
    {
        steps += ITEM_STEPS + tt_json_str_of(kind).len / 16; /* a manifest may be invalid */
    }
    return steps;
}

/* Parses the selector of the Placement `root`, if any. Returns false if the arena is full. */
static bool read_matcher(struct tt_arena *arena, yyjson_val *root, struct matcher *ret_matcher)
{
    yyjson_val *selector = tt_json_get(root, "spec.selector"), *term;
    yyjson_val *expressions = yyjson_obj_get(selector, "matchExpressions");
    size_t terms =
        yyjson_obj_size(yyjson_obj_get(selector, "matchLabels")) + yyjson_arr_size(expressions);
    size_t failure_count = tt_arena_failure_count(arena), i, n;
    *ret_matcher = (struct matcher){.root = root,
                                    .selector_steps = PAIR_STEPS + ITEM_STEPS * terms,
                                    .label_steps = tt_u64_min(terms, LABEL_STEPS_MAX),
                                    .match_steps = match_steps(root)};
    yyjson_arr_foreach(expressions, i, n, term)
    {
        ret_matcher->selector_steps += yyjson_arr_size(yyjson_obj_get(term, "values"));
    }
    if (selector != NULL &&
        tt_label_selector_ifrom(arena, selector, &ret_matcher->selector, NULL) != TT_OK) {
        ret_matcher->selector = NULL;
    }
    return tt_arena_failure_count(arena) == failure_count;
}

/* An object that is matched with the Placements. */
struct candidate {
    yyjson_val *root, *labels;
    uint64_t match_steps; /* for each selector that matches its labels */
};

/* Reports whether the Placement selects the object, and charges the pass for the check. */
static bool selects(struct stack_pass *stack, const struct matcher *matcher,
                    const struct candidate *object)
{
    if (matcher->selector == NULL) {
        return false;
    }
    stack->placement_steps +=
        matcher->selector_steps + matcher->label_steps * yyjson_obj_size(object->labels);
    if (!tt_label_selector_imatch(matcher->selector, object->labels)) {
        return false;
    }
    stack->placement_steps += matcher->match_steps + object->match_steps;
    return tt_placement_may_select(matcher->root, object->root);
}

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
        if (!read_matcher(stack->pass->arena, resource->object, &placement->desired) ||
            !read_matcher(stack->pass->arena, placement->stored.root, &placement->live)) {
            return TT_TOO_LARGE(err, "the stack");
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

static bool has_observed(struct stack_pass *stack, yyjson_val *placement, yyjson_val *object)
{
    const char *key = tt_placement_observed_key(stack->world.arena, object);
    yyjson_val *observed = tt_json_get(placement, "status.observedObjects");
    int64_t generation = 0;
    stack->placement_steps += MATCH_STEPS + yyjson_obj_size(observed);
    (void)tt_json_to_i64(yyjson_obj_get(observed, key), &generation); /* may be absent */
    return generation == tt_json_get_i64(object, "metadata.generation", 0);
}

static int find_placed(struct stack_pass *stack, const struct tt_stack_change *change,
                       struct stack_placed *ret_placed, struct tt_err *err)
{
    yyjson_val *object = change->stored;
    bool is_selected = false;
    *ret_placed = (struct stack_placed){.waits_for = TT_STR("")};
    int r = stack->has_read_placements ? TT_OK : read_placements(stack, err);
    if (r != TT_OK || change->item == NULL || stack->placements == NULL) {
        return r;
    }
    yyjson_val *labels = tt_json_get(object, "metadata.labels");
    const struct candidate candidate = {
        object, labels,
        lookup_steps(object) + yyjson_obj_size(labels) +
            ITEM_STEPS * yyjson_arr_size(tt_json_get(object, "metadata.ownerReferences"))};
    for (const struct stack_placement *one = stack->placements; one != NULL; one = one->next) {
        if (++stack->placement_steps > STEPS_MAX) {
            ret_placed->is_unknown = true;
            return TT_OK;
        }
        if (!tt_str_eq(one->resource->ref.ns, change->resource->ref.ns)) {
            continue;
        }
        bool is_live = selects(stack, &one->live, &candidate);
        is_selected = is_selected || is_live || selects(stack, &one->desired, &candidate);
        if (is_live && !has_observed(stack, one->stored.root, object)) {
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
    if (placed.is_unknown) {
        *ret_is_stable = false;
        state->step = STACK_PROGRESSING;
        state->message = TT_STR("matching the stack's Placements with its objects exceeds the "
                                "limit of a pass; if this persists, split the stack");
        return TT_OK;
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
