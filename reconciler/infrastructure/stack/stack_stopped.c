/* Defers a Job or Execution while a ScalingBound stops a dependency (ADR 0734). A stopped object is
 * ready, so that other changes can be applied during the stop.
 *
 * Failure: a dependency that cannot be read counts as stopped. */
#include "model/cost/scaling.h"
#include "model/object/ready.h"
#include "reconciler/infrastructure/stack/stack_nested.h"

enum { SCRATCH_CHUNK = 16 << 10, SCRATCH_MAX = 64 << 20 };

/* Reports whether a manifest is a Job, an Execution, or a Stack with one. The document's depth
 * bounds the recursion. */
static bool has_work(const struct tt_kinds *kinds, yyjson_val *manifest)
{
    const struct tt_kind *kind = tt_kinds_kind(kinds, tt_json_get_str(manifest, "apiVersion"),
                                               tt_json_get_str(manifest, "kind"));
    if (kind == NULL || !tt_kind_is_stack(kind)) {
        return kind != NULL && tt_kind_runs_to_completion(kind->group, kind->kind);
    }
    yyjson_arr_iter items = yyjson_arr_iter_with(tt_json_get(manifest, "spec.resources"));
    for (yyjson_val *item; (item = yyjson_arr_iter_next(&items)) != NULL;) {
        if (has_work(kinds, yyjson_obj_get(item, "object"))) {
            return true;
        }
    }
    return false;
}

static bool may_start_work(const struct stack_pass *stack, const struct tt_stack_change *change)
{
    bool may_start = change->kind != TT_STACK_UPDATE || tt_kind_is_stack(change->resource->kind) ||
                     yyjson_is_true(tt_json_get(change->stored, "spec.suspend"));
    return may_start && has_work(stack->pass->kinds, change->resource->object) &&
           !yyjson_mut_is_true(tt_json_mut_get(change->desired.root, "spec.suspend"));
}

struct wake_search {
    const char *target; /* KIND/NAME */
    bool is_found;
};

static int check_activator(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct wake_search *search = ctx;
    yyjson_arr_iter targets = yyjson_arr_iter_with(tt_json_get(view->root, "spec.targets"));
    (void)err; /* cannot fail */
    for (yyjson_val *target; (target = yyjson_arr_iter_next(&targets)) != NULL;) {
        search->is_found |= yyjson_equals_str(target, search->target) &&
                            !tt_str_eq_c(tt_view_str(view, "spec.phase"), "Refused");
    }
    return TT_OK;
}

/* Reports whether a connection wakes the workload. */
static bool wakes_on_request(const struct stack_pass *stack, const struct tt_scaling_kind *kind,
                             const struct tt_object_ref *ref)
{
    const struct tt_object_ref prefix = {TT_STR("network.tutti.dev"), TT_STR("activators"), ref->ns,
                                         TT_STR("")};
    TT_AUTO_FREE char *target = tt_xasprintf("%s/%.*s", kind->kind, TT_STR_ARG(ref->name));
    struct wake_search found = {.target = target};
    const struct tt_pass_search search = {&prefix, ref->name, check_activator, &found};
    return tt_pass_search(stack->pass, &search, NULL) == TT_OK && found.is_found;
}

/* Reports whether the object is starting, or is stopped by a bound from outside its Stack. */
static bool is_stopped_target(const struct stack_pass *stack, const struct tt_object_ref *ref)
{
    const struct tt_item *item = tt_world_item(&stack->world, ref);
    struct tt_view view;
    if (item == NULL || tt_pass_peek(stack->pass, item, &view, NULL) != TT_OK) {
        return item != NULL;
    }
    const struct tt_scaling_decision decision = tt_scaling_decide(view.root, 1);
    if (decision.count > 0) {
        return tt_str_eq_c(tt_view_str(&view, "status.scaling.phase"), TT_SCALING_STARTING);
    }
    const struct tt_object_ref bound = {TT_STR(TT_COST_GROUP), TT_STR(TT_SCALING_BOUNDS), ref->ns,
                                        decision.winner.name};
    TT_AUTO_FREE char *owner = tt_xasprintf("%.*s", TT_STR_ARG(tt_stack_mark(view.root)));
    item = tt_world_item(&stack->world, &bound);
    return item == NULL || tt_pass_peek(stack->pass, item, &view, NULL) != TT_OK ||
           !tt_str_eq_c(tt_stack_mark(view.root), owner);
}

static bool is_stopped(const struct stack_pass *stack, const struct tt_object_ref *ref,
                       unsigned depth);

static bool has_stopped_rows(const struct stack_pass *stack, const struct tt_object_ref *ref,
                             unsigned depth)
{
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    const struct tt_stack_id id = {ref->ns, ref->name};
    struct tt_inventory rows = {0};
    bool is_found = tt_inventory_read(stack->pass->version, scratch, &id, &rows, NULL) != TT_OK;
    for (size_t i = 0; !is_found && i < rows.count; i++) {
        is_found = is_stopped(stack, &rows.items[i].ref, depth + 1);
    }
    return is_found;
}

/* Reports whether the object, or one in it if it is a Stack, cannot serve because of a stop. */
static bool is_stopped(const struct stack_pass *stack, const struct tt_object_ref *ref,
                       unsigned depth)
{
    static const struct stack_search search = {"stopped", has_stopped_rows};
    const struct tt_scaling_kind *kind = tt_scaling_resource(ref->group, ref->resource);
    if (stack_is_stack(ref)) {
        return depth < STACK_NESTING_MAX && stack_search(stack, &search, ref, depth);
    }
    return kind != NULL && strcmp(kind->kind, "CronJob") != 0 && is_stopped_target(stack, ref) &&
           !wakes_on_request(stack, kind, ref);
}

/* Sets stack->stopped_needs, and reads each dependency at most once. */
static bool find_stopped_needs(struct stack_pass *stack)
{
    enum power { UNREAD, RUNNING, STOPPED };
    const struct tt_graph *graph = &stack->graph;
    TT_AUTO_FREE enum power *powers = tt_xcalloc(graph->resource_count, sizeof *powers);
    struct tt_str *names = tt_arena_alloc(stack->arena, graph->resource_count * sizeof *names);
    for (uint32_t i = 0; names != NULL && i < graph->resource_count; i++) {
        const struct tt_stack_resource *resource = &graph->resources[graph->order[i]];
        struct tt_str name = TT_STR("");
        for (uint32_t n = 0; name.len == 0 && n < resource->need_count; n++) {
            uint32_t at = resource->needs[n];
            if (powers[at] == UNREAD) {
                powers[at] = is_stopped(stack, &graph->resources[at].ref, 0) ? STOPPED : RUNNING;
            }
            name = powers[at] == STOPPED ? graph->resources[at].name : names[at];
        }
        names[graph->order[i]] = name;
    }
    stack->stopped_needs = names;
    return names != NULL;
}

bool stack_awaits_start(struct stack_pass *stack, const struct tt_stack_change *change,
                        struct stack_state *state)
{
    if (change->resource->need_count == 0 || !may_start_work(stack, change)) {
        return false;
    }
    if (stack->stopped_needs == NULL && !find_stopped_needs(stack)) {
        *stack->has_failed_read = true;
        return true;
    }
    struct tt_str name = stack->stopped_needs[change->resource - stack->graph.resources];
    if (name.len > 0) {
        state->step = STACK_AWAITING_START;
        state->is_deferred = true; /* the cache does not track indirect dependencies */
        state->message = stack_printf(
            stack, "its dependency %.*s is stopped: wait for its start, or run \"tuttictl wake\"",
            TT_STR_ARG(name));
    }
    return name.len > 0;
}
