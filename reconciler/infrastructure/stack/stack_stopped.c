/* Defers a Job or Execution while a ScalingBound stops a dependency (ADR 0734). A stopped object is
 * ready, so that other changes can be applied during the stop.
 *
 * Failure: a dependency that cannot be read counts as stopped. */
#include "model/cost/scaling.h"
#include "model/object/ready.h"
#include "reconciler/engine/engine.h"
#include "reconciler/engine/pass_capacity.h"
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

/* Reports whether the Stack's status lists the Schedule as up to date. An object that is only kept
 * has a message. */
static bool lists_schedule(const struct tt_view *owner, const struct tt_object_ref *ref)
{
    yyjson_arr_iter items = yyjson_arr_iter_with(tt_json_get(owner->root, "status.resources"));
    for (yyjson_val *item; (item = yyjson_arr_iter_next(&items)) != NULL;) {
        if (tt_str_eq_c(tt_json_get_str(item, "kind"), "Schedule") &&
            tt_str_eq(tt_json_get_str(item, "object"), ref->name)) {
            return tt_str_eq(owner->ref.ns, ref->ns) && tt_json_get_str(item, "message").len == 0 &&
                   tt_str_eq_c(tt_json_get_str(item, "step"), stack_step_names[STACK_READY]);
        }
    }
    return false;
}

/* Reports whether this Stack or an outer one has applied the Schedule and still lists it. The
 * update of any other Stack may be waiting for the Job. */
static bool is_current_schedule(const struct stack_pass *stack, const struct tt_object_ref *ref)
{
    struct tt_view owner = stack->view;
    for (unsigned depth = 0; !lists_schedule(&owner, ref); depth++) {
        struct tt_object_ref parent = stack->view.ref;
        if (depth == STACK_NESTING_MAX ||
            !tt_object_key_split(tt_stack_mark(owner.root), &parent.ns, &parent.name)) {
            return false;
        }
        const struct tt_item *item = tt_world_item(&stack->world, &parent);
        if (item == NULL || tt_pass_peek(stack->pass, item, &owner, NULL) != TT_OK) {
            return false;
        }
    }
    return true;
}

/* Reports whether no Stack can be waiting for the Job to update or prune `ref`, a stop's source. */
static bool is_independent(const struct stack_pass *stack, const struct tt_object_ref *ref,
                           unsigned depth)
{
    struct tt_view view;
    (void)depth; /* does not descend */
    return tt_pass_peek_object(stack->pass, ref, &view, NULL) != TT_OK ||
           tt_stack_mark(view.root).len == 0 ||
           (tt_str_eq_c(ref->resource, "schedules") && is_current_schedule(stack, ref));
}

/* Reports whether the object is starting, or is stopped by a ScalingBound that can end before the
 * Job runs. A bound does not count if a Stack may update or prune it, or its owner, only after the
 * Job: waiting for it would deadlock. If a stopped Stack owns the bound, the function checks that
 * Stack's own bound instead; `depth` counts those Stacks. */
static bool is_stopped_target(const struct stack_pass *stack, const struct tt_object_ref *ref,
                              unsigned depth)
{
    const struct tt_item *item = tt_world_item(&stack->world, ref);
    struct tt_view view;
    if (item == NULL || tt_pass_peek(stack->pass, item, &view, NULL) != TT_OK) {
        return item != NULL;
    }
    const struct tt_scaling_decision decision = tt_scaling_decide(view.root, 1);
    if (decision.count > 0) {
        return depth > 0 || /* the Stack's stop has ended, but its bound remains */
               tt_str_eq_c(tt_view_str(&view, "status.scaling.phase"), TT_SCALING_STARTING);
    }
    const struct tt_scaling_bound *bound = &decision.winner;
    struct tt_str kind_name = TT_STR("ScalingBound"), owner = bound->owner;
    struct tt_str name = owner.len > 0 && tt_str_cut(&owner, '/', &kind_name) ? owner : bound->name;
    bool is_stack = tt_str_eq_c(kind_name, "Stack");
    const struct tt_kind *kind = tt_kinds_kind(
        stack->pass->kinds, tt_str_c(is_stack ? TT_STACK_VERSION : TT_COST_VERSION), kind_name);
    if (kind == NULL || depth > STACK_NESTING_MAX) {
        return false;
    }
    TT_AUTO_FREE char *copy = tt_str_xdup(name); /* the next peek invalidates the view */
    TT_AUTO_FREE char *search_name = tt_xasprintf("stop by %.*s", TT_STR_ARG(kind->kind));
    const struct tt_object_ref source = {kind->group, kind->plural, ref->ns, tt_str_c(copy)};
    const struct stack_search search = {search_name, is_stack ? is_stopped_target : is_independent};
    return stack_search(stack, &search, &source, depth + 1);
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
    return kind != NULL && strcmp(kind->kind, "CronJob") != 0 && is_stopped_target(stack, ref, 0) &&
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
