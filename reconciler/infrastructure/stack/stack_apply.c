/* Applies a Stack's resources in dependency order, so each sees the state of its dependencies. A
 * resource is not changed while a direct or indirect dependency is not ready or a value is unknown.
 * An object without a controller is complete as soon as it is written, so its dependents can be
 * written in the same pass.
 *
 * Drift is repaired last, and only a limited number of resources at a time, so that a widespread
 * external change does not cause an equally widespread repair.
 *
 * The resources of one namespace get a limited CPU time in each pass. The further ones wait instead
 * of failing, because that time depends on the machine (ADR 0915).
 *
 * Failure: an error becomes the resource's state, and the other resources continue. */
#include "reconciler/infrastructure/stack/stack_approval.h"
#include "reconciler/infrastructure/stack/stack_attempt.h"
#include "reconciler/infrastructure/stack/stack_isolation.h"
#include "reconciler/infrastructure/stack/stack_memory.h"
#include "reconciler/infrastructure/stack/stack_repair.h"
#include "reconciler/infrastructure/stack/stack_replace.h"
#include "reconciler/infrastructure/stack/stack_up.h"

uint64_t stack_cpu_ns(const struct stack_pass *stack)
{
    return stack->pass->cpu_ns != NULL ? stack->pass->cpu_ns() : 0;
}

bool stack_is_settled(const struct stack_state *state)
{
    return state->step == STACK_READY || state->step == STACK_DRIFTED;
}

/* Returns the name of a dependency that is not ready, preferring a direct one, or "". The order
 * holds through resources that are unchanged, and so ready themselves. */
static struct tt_str find_blocker(const struct stack_pass *stack,
                                  const struct tt_stack_resource *resource)
{
    struct tt_str indirect = TT_STR("");
    for (uint32_t i = 0; i < resource->need_count; i++) {
        const struct stack_state *need = &stack->states[resource->needs[i]];
        if (!stack_is_settled(need) && !need->is_complete) {
            return need->name;
        }
        indirect = indirect.len > 0 ? indirect : need->blocker;
    }
    return indirect;
}

/* Reports whether the resource is cached as ready and neither it nor a dependency has changed.
 * Ignored drift counts as ready, so a requested repair must search for it. */
static bool is_unchanged(const struct stack_pass *stack, const struct tt_stack_resource *resource)
{
    return stack->is_cached != NULL && stack->is_cached[resource - stack->graph.resources] &&
           stack_has_stored_needs(stack, resource) &&
           !(stack_repair_lists(stack, resource->name) &&
             tt_drift_policy_from(tt_view_str(&stack->view, "spec.driftPolicy")) ==
                 TT_DRIFT_IGNORE);
}

/* Reports whether the resource's state may be cached although it is not ready. Applying a resource
 * that takes part in replacements, or that a rollback keeps, also affects other resources. */
static bool is_cacheable(const struct stack_pass *stack, const struct tt_stack_resource *resource)
{
    bool is_replaceable = stack->replacements != NULL &&
                          (stack->replacements->is_planning || tt_kind_is_managed(resource->kind) ||
                           tt_kind_is_stack(resource->kind));
    bool may_keep_arguments = stack->is_rollback && tt_kind_is_managed(resource->kind);
    return !is_replaceable && !may_keep_arguments && stack_has_stored_needs(stack, resource) &&
           !stack_repair_lists(stack, resource->name);
}

/* Applies the resource with the index *ctx. */
static int run_resource(struct stack_pass *stack, void *ctx, struct tt_err *err)
{
    uint32_t at = *(uint32_t *)ctx;
    struct stack_state *state = &stack->states[at];
    const struct tt_stack_resource *resource = &stack->graph.resources[at];
    if (stack_row_awaits_outer(stack, resource, state)) {
        return TT_OK;
    }
    int r = stack_apply_resource(stack, resource, state->has_repair_slot, err);
    state->message = stack_keep_message(stack, state->message);
    return r;
}

/* Resets the state of a resource whose attempt was rolled back or omitted, and updates its row. */
static int reset_state(struct stack_pass *stack, uint32_t at, enum stack_step step,
                       struct tt_str message, struct tt_err *err)
{
    struct stack_state *state = &stack->states[at];
    state->step = step;
    state->message = message;
    state->waits_for = TT_STR("");
    state->is_stale = true;
    state->is_complete = state->is_rejected = state->has_failed_output = false;
    state->is_drifted = state->has_repair_slot;
    stack->world.planned[at] = NULL;
    if (stack->is_cached != NULL) {
        stack->is_cached[at] = false;
    }
    const struct tt_stack_resource *resource = &stack->graph.resources[at];
    int r = stack_row_awaits_outer(stack, resource, state) ? TT_OK
                                                           : stack_sync_row(stack, resource, err);
    tt_arena_reset(stack->world.arena);
    return r;
}

/* Returns the namespace in which the resource's repair and CPU time count. */
static struct stack_namespace *namespace_of(const struct stack_pass *stack,
                                            const struct stack_state *state)
{
    return stack_namespace_of(stack, state->ref.ns.len > 0 ? state->ref.ns : stack->id.ns);
}

/* Applies the resource with the index `at`, which fails if it exceeds its memory. */
static int attempt_resource(struct stack_pass *stack, uint32_t at, struct tt_err *err)
{
    const struct tt_stack_resource *resource = &stack->graph.resources[at];
    size_t write_count = stack->pass->write_count;
    uint64_t began_ns = stack_cpu_ns(stack);
    bool was_cached = stack->is_cached == NULL || stack->is_cached[at];
    struct tt_str failure;
    int r = stack_attempt_object(stack, &resource->ref, run_resource, &at, &failure, err);
    namespace_of(stack, &stack->states[at])->cpu_ns += stack_cpu_ns(stack) - began_ns;
    if (failure.len > 0) {
        r = reset_state(stack, at, STACK_FAILED, failure, err);
    }
    stack->has_advanced |= !was_cached && stack->is_cached[at];
    stack_cache_state(stack, at,
                      r == TT_OK && stack->pass->write_count == write_count &&
                          is_cacheable(stack, resource));
    return r;
}

static int omit_resource(struct stack_pass *stack, uint32_t at, struct tt_err *err)
{
    stack->has_omitted_resource = true;
    stack->has_omitted_repair |= stack_repair_lists(stack, stack->states[at].name);
    stack_cache_state(stack, at, false);
    return reset_state(stack, at, STACK_WAITING,
                       TT_STR("for a later pass: the stack's other objects take too long to "
                              "process; if this persists, use smaller objects or split the stack"),
                       err);
}

/* Applies the resource at `position` in dependency order, unless its cached state is valid. */
static int apply_resource(struct stack_pass *stack, uint32_t position, struct tt_err *err)
{
    uint32_t at = stack->graph.order[position];
    const struct tt_stack_resource *resource = &stack->graph.resources[at];
    struct stack_state *state = &stack->states[at];
    state->blocker = find_blocker(stack, resource);
    stack_inherit_teardown(stack, resource);
    if (is_unchanged(stack, resource)) {
        state->step = STACK_READY;
        state->message = TT_STR("");
        return TT_OK;
    }
    if (is_cacheable(stack, resource) && stack_load_state(stack, position)) {
        if (state->is_submitted && !state->has_repair_slot) { /* repairs come last in the round */
            tt_round_skip(&stack->writes);
        }
        return TT_OK;
    }
    return namespace_of(stack, state)->cpu_ns < TT_STACK_CPU_NS_MAX
               ? attempt_resource(stack, at, err)
               : omit_resource(stack, at, err);
}

static bool is_busy(const struct stack_state *state)
{
    return state->step == STACK_CREATING || state->step == STACK_UPDATING ||
           state->step == STACK_REPLACING || state->step == STACK_PROGRESSING;
}

/* Counts the resources that were repaired earlier and are not ready again yet. */
static int64_t count_repairing(struct stack_pass *stack)
{
    int64_t count = 0;
    for (uint32_t i = 0; i < stack->graph.resource_count; i++) {
        struct stack_state *state = &stack->states[i];
        state->is_repairing =
            is_busy(state) &&
            yyjson_is_true(yyjson_obj_get(stack_last_status(stack, state->name), "repairing"));
        if (state->is_repairing) {
            namespace_of(stack, state)->is_repairing = true;
            count++;
        }
    }
    return count;
}

/* Reports whether another repair may start in the namespace. Each can always have one, because the
 * objects of another may never become ready, and finding the drift may take all of its CPU time. */
static bool has_repair_slot(const struct stack_namespace *ns, bool is_at_limit)
{
    return !(is_at_limit && ns->is_repairing) &&
           !(ns->cpu_ns >= TT_STACK_CPU_NS_MAX && ns->has_tried_repair);
}

/* Repairs drifted resources, up to spec.driftLimit at a time. */
static int repair_drift(struct stack_pass *stack, struct tt_err *err)
{
    int64_t limit = tt_view_i64(&stack->view, "spec.driftLimit", TT_DRIFT_LIMIT);
    int64_t busy = count_repairing(stack);
    int r = TT_OK;
    for (uint32_t i = 0; r == TT_OK && i < stack->graph.resource_count; i++) {
        uint32_t at = stack->graph.order[i];
        const struct tt_stack_resource *resource = &stack->graph.resources[at];
        struct stack_state *state = &stack->states[at];
        bool is_due = state->is_drifted && !state->has_repair_slot; /* cached with its result */
        struct stack_namespace *ns = namespace_of(stack, state);
        if (is_due && !has_repair_slot(ns, busy >= limit)) {
            r = stack_sync_row(stack, resource, err); /* its row already names its object */
            tt_arena_reset(stack->world.arena);
            continue;
        }
        state->blocker = find_blocker(stack, resource); /* a dependency may have been repaired */
        if (is_due) {
            stack_inherit_teardown(stack, resource);
            state->has_repair_slot = true;
            r = attempt_resource(stack, at, err);
            state->is_repairing = is_busy(state);
            ns->is_repairing |= state->is_repairing;
            ns->has_tried_repair = true;
            busy += state->is_repairing;
        } else if (state->is_submitted && state->has_repair_slot) {
            tt_round_skip(&stack->writes);
        }
    }
    return r;
}

int stack_apply(struct stack_pass *stack, struct tt_err *err)
{
    int r = TT_OK;
    for (uint32_t i = 0; i < stack->graph.resource_count; i++) {
        const struct tt_stack_resource *resource = &stack->graph.resources[i];
        stack->states[i] = (struct stack_state){.name = resource->name,
                                                .kind = resource->kind->kind,
                                                .ref = resource->ref,
                                                .step = STACK_WAITING};
    }
    stack->state_count = stack->graph.resource_count;
    for (uint32_t i = 0; r == TT_OK && i < stack->graph.resource_count; i++) {
        r = apply_resource(stack, i, err);
    }
    if (r == TT_OK) {
        r = repair_drift(stack, err);
    }
    if (r == TT_OK && !stack->has_omitted_resource) { /* it may use one */
        r = stack_prune_approvals(stack, err);
    }
    if (r == TT_OK) {
        stack_advance_rechecks(stack);
    }
    for (uint32_t i = 0; i < stack->graph.resource_count; i++) {
        stack->ready_count += stack->states[i].step == STACK_READY;
        stack->settled_count += stack_is_settled(&stack->states[i]);
    }
    return r;
}
