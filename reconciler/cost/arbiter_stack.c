/* Passes a Stack's bounds on to its resources as ScalingBounds that the Stack owns.
 *
 * A resource stops once everything that depends on it has stopped. It starts once its dependencies
 * are ready, and early enough for it and its dependents to be ready when the Stack's stop ends.
 * Resources that cannot be stopped, such as Services, only pass these constraints on. The bounds
 * are written as the author of the Stack's deciding bound; a resource that this user may not stop
 * keeps running. */
#include "api/admission/plugins/cost/scaling.h"
#include "model/stack/inventory.h"
#include "reconciler/cost/arbiter.h"
#include "reconciler/engine/pass_capacity.h"

#include <stdlib.h>

/* Holds no view, so that a tenant's large resources cannot make the pass fail. */
struct member {
    const struct tt_inventory_entry *entry;
    const struct tt_scaling_kind *kind; /* NULL: it cannot be stopped */
    struct bound_slot slot;
    uint64_t own_lead_ms;
    bool is_stopped;  /* in the phase Stopped */
    bool is_pending;  /* the Stack's bound stops it, or did so and it is not ready yet */
    bool is_woken;    /* a stronger bound overrules the Stack's bound */
    bool is_disabled; /* its own spec stops it */
    size_t unordered_dependents;
    uint64_t lead_ms;          /* for itself and its slowest chain of dependents */
    struct tt_str needed_by;   /* a dependent that runs or is due to */
    struct tt_str waiting_for; /* a dependency that has not started yet */
    bool is_demanded;          /* a dependent is due or was woken, not merely still running */
    bool is_due;               /* it is time to start it, although the Stack is still stopped */
};
struct stack {
    struct arbitration *rec;
    const struct tt_scaling_bound *cause; /* the deciding bound; NULL: none */
    struct tt_identity identity;
    bool is_authorized; /* the identity is still valid */
    struct tt_inventory inventory;
    struct member *members; /* parallel to the inventory */
    size_t *order;          /* dependents first; lacks the members of a cycle of stale rows */
    size_t order_count;
};

static int by_name(const void *name, const void *entry)
{
    return tt_str_cmp(*(const struct tt_str *)name,
                      ((const struct tt_inventory_entry *)entry)->name);
}

/* Returns the next dependency in an iteration over a member's `needs`, or NULL. */
static struct member *next_dependency(const struct stack *stack, yyjson_arr_iter *needs)
{
    for (yyjson_val *need; (need = yyjson_arr_iter_next(needs)) != NULL;) {
        struct tt_str name = tt_json_str_of(need);
        const struct tt_inventory_entry *entry =
            bsearch(&name, stack->inventory.items, stack->inventory.count, sizeof *entry, by_name);
        if (entry != NULL) {
            return &stack->members[entry - stack->inventory.items];
        }
    }
    return NULL;
}

static void sort_members(struct stack *stack)
{
    struct member *dependency;
    for (size_t i = 0; i < stack->inventory.count; i++) {
        yyjson_arr_iter needs = yyjson_arr_iter_with(stack->members[i].entry->needs);
        while ((dependency = next_dependency(stack, &needs)) != NULL) {
            dependency->unordered_dependents++;
        }
    }
    for (size_t i = 0; i < stack->inventory.count; i++) {
        if (stack->members[i].unordered_dependents == 0) {
            stack->order[stack->order_count++] = i;
        }
    }
    for (size_t i = 0; i < stack->order_count; i++) {
        yyjson_arr_iter needs = yyjson_arr_iter_with(stack->members[stack->order[i]].entry->needs);
        while ((dependency = next_dependency(stack, &needs)) != NULL) {
            if (--dependency->unordered_dependents == 0) {
                stack->order[stack->order_count++] = (size_t)(dependency - stack->members);
            }
        }
    }
}

static bool is_overruled(const struct tt_view *view, struct tt_str name)
{
    yyjson_val *entries = tt_json_get(view->root, "status.scaling.bounds"), *entry;
    size_t i, count;
    yyjson_arr_foreach(entries, i, count, entry)
    {
        const struct tt_scaling_bound bound = tt_scaling_bound_read(entry);
        if (bound.is_overruled && tt_str_eq(bound.name, name)) {
            return true;
        }
    }
    return false;
}

static uint64_t own_lead_ms(const struct tt_scaling_kind *kind, const struct tt_view *view)
{
    int64_t seconds = 0;
    if (strcmp(kind->kind, "Stack") != 0) {
        return tt_scaling_lead_ms(kind, view->root);
    }
    yyjson_val *samples = tt_json_get(view->root, "status.scaling.startSeconds");
    return tt_json_to_i64(yyjson_arr_get_first(samples), &seconds) ? (uint64_t)seconds * 1000 : 0;
}

static void read_state(struct member *member, const struct tt_view *view)
{
    struct tt_str phase = tt_view_str(view, "status.scaling.phase");
    struct tt_scaling_decision decision = tt_scaling_decide(view->root, 1);
    member->own_lead_ms = own_lead_ms(member->kind, view);
    member->is_stopped = tt_str_eq_c(phase, TT_SCALING_STOPPED);
    member->is_pending =
        member->slot.stored.max == 0 || tt_str_eq_c(phase, TT_SCALING_STARTING) ||
        (decision.count == 0 && tt_str_eq(decision.winner.name, member->slot.name));
    member->is_woken = is_overruled(view, member->slot.name);
    member->is_disabled = tt_view_i64(view, "spec.replicas", 1) <= 0 ||
                          tt_str_eq_c(tt_view_str(view, "spec.powerState"), "Stopped");
}

static int read_member(struct stack *stack, const struct tt_stack_id *id, struct member *member,
                       struct tt_err *err)
{
    struct arbitration *rec = stack->rec;
    const struct tt_object_ref *ref = &member->entry->ref;
    const struct tt_scaling_kind *kind = tt_scaling_resource(ref->group, ref->resource);
    if (kind == NULL || !tt_str_eq(ref->ns, id->ns)) {
        return TT_OK;
    }
    struct bound_slot slot;
    struct tt_view view;
    int r = bounds_get(rec->pass, &rec->target, kind, ref->name, &slot, err);
    if (r == TT_OK) {
        r = tt_pass_peek_object(rec->pass, ref, &view, err);
    }
    if (r == TT_OK && tt_is_marked_by(view.root, id)) {
        member->kind = kind;
        member->slot = slot;
        read_state(member, &view);
    }
    return r;
}

static int read_members(struct stack *stack, struct tt_err *err)
{
    struct tt_pass *pass = stack->rec->pass;
    const struct tt_stack_id id = {stack->rec->target.ref.ns, stack->rec->target.ref.name};
    int r = tt_inventory_read(pass->version, pass->arena, &id, &stack->inventory, err);
    if (r != TT_OK) {
        return r;
    }
    size_t count = stack->inventory.count;
    stack->members = tt_arena_alloc(pass->arena, (count + 1) * sizeof *stack->members);
    stack->order = tt_arena_alloc(pass->arena, (count + 1) * sizeof *stack->order);
    if (stack->members == NULL || stack->order == NULL) {
        return TT_TOO_LARGE(err, "the stack");
    }
    for (size_t i = 0; r == TT_OK && i < count; i++) {
        stack->members[i] = (struct member){.entry = &stack->inventory.items[i]};
        r = read_member(stack, &id, &stack->members[i], err);
    }
    return r;
}

/* Finds the bound that stops the Stack, or else the strongest one, and its author. */
static int read_cause(struct stack *stack, struct tt_err *err)
{
    struct arbitration *rec = stack->rec;
    for (size_t i = 0; stack->cause == NULL && i < rec->count; i++) {
        if (!rec->bounds[i].is_overruled && (rec->range.max > 0 || rec->bounds[i].max == 0)) {
            stack->cause = &rec->bounds[i];
        }
    }
    if (stack->cause == NULL) {
        return TT_OK;
    }
    const struct tt_object_ref ref = {TT_STR(TT_COST_GROUP), TT_STR(TT_SCALING_BOUNDS),
                                      rec->target.ref.ns, stack->cause->name};
    struct tt_view bound;
    int r = tt_pass_get(rec->pass, &ref, &bound, err);
    stack->is_authorized = r == TT_OK && tt_pass_identity(rec->pass, rec->rbac, ref.ns, bound.root,
                                                          &stack->identity, NULL) == TT_OK;
    rec->pass->deputy = stack->identity.deputy;
    return r;
}

/* Computes whether it is time to start a member, once its dependents are planned. */
static void plan_member(struct stack *stack, struct member *member)
{
    struct arbitration *rec = stack->rec;
    uint64_t until_ms = rec->range.until_ms;
    member->lead_ms += member->own_lead_ms;
    if (member->kind != NULL && until_ms > 0 && stack->cause->source == TT_SOURCE_SCHEDULE) {
        /* A new measurement can shorten the lead, which must not stop the member again. */
        member->is_due = rec->pass->now_ms + member->lead_ms >= until_ms ||
                         (member->slot.stored.max > 0 && member->slot.stored.until_ms == until_ms);
        bounds_requeue_at(rec->pass, member->is_due ? 0 : until_ms - member->lead_ms);
    }
    int64_t seconds = (int64_t)((member->lead_ms + 999) / 1000);
    rec->start_s = seconds > rec->start_s ? seconds : rec->start_s;
}

/* Passes what a member and its dependents need on to its dependencies. */
static void pass_on(const struct stack *stack, const struct member *member)
{
    bool runs = member->kind != NULL && (member->is_due || !member->is_stopped);
    bool demands = member->is_demanded || member->is_due || member->is_woken;
    struct tt_str needed_by = runs ? member->entry->name : member->needed_by;
    yyjson_arr_iter needs = yyjson_arr_iter_with(member->entry->needs);
    for (struct member *dependency; (dependency = next_dependency(stack, &needs)) != NULL;) {
        dependency->is_demanded |= demands;
        dependency->needed_by = needed_by.len > 0 ? needed_by : dependency->needed_by;
        dependency->lead_ms =
            member->lead_ms > dependency->lead_ms ? member->lead_ms : dependency->lead_ms;
    }
}

static void find_awaited(const struct stack *stack, struct member *member)
{
    yyjson_arr_iter needs = yyjson_arr_iter_with(member->entry->needs);
    for (struct member *dependency; (dependency = next_dependency(stack, &needs)) != NULL;) {
        struct tt_str name =
            dependency->is_pending ? dependency->entry->name : dependency->waiting_for;
        member->waiting_for = name.len > 0 ? name : member->waiting_for;
    }
}

/* Keeps a member stopped. The bound was authorized before, and may outlive its cause. */
static int hold(const struct stack *stack, const struct member *member, struct tt_err *err)
{
    struct tt_pass *pass = stack->rec->pass;
    struct tt_view view;
    struct tt_object object;
    struct tt_str reason = bounds_text(pass, "waiting for its dependency %.*s to start",
                                       TT_STR_ARG(member->waiting_for));
    int r = tt_pass_peek(pass, member->slot.item, &view, err);
    if (r != TT_OK || (tt_json_get(view.root, "spec.until") == NULL &&
                       tt_str_eq(tt_view_str(&view, "spec.reason"), reason))) {
        return r;
    }
    r = bounds_edit(pass, &member->slot, &view, &object, err);
    if (r != TT_OK) {
        return r;
    }
    (void)tt_json_remove_path(object.root, "spec.until"); /* may be absent */
    return tt_json_set_str(object.doc, object.root, "spec.reason", reason)
               ? tt_pass_update(pass, &view, &object, TT_PART_MAIN, err)
               : TT_TOO_LARGE(err, "the pass");
}

static bool should_stop(const struct stack *stack, const struct member *member)
{
    /* A dependent that is added to a stopped Stack runs briefly, which must not start the rest. */
    bool is_needed =
        member->needed_by.len > 0 && (member->slot.stored.max > 0 || member->is_demanded);
    return stack->rec->range.max == 0 && !member->is_due && !is_needed;
}

static struct tt_scaling_bound bound_of(const struct stack *stack, const struct member *member)
{
    const struct arbitration *rec = stack->rec;
    struct tt_scaling_bound bound = {.source = stack->cause->source,
                                     .reason = stack->cause->reason,
                                     .max = TT_SCALING_UNBOUNDED};
    if (should_stop(stack, member)) {
        /* Without a planned end, a nested Stack leaves the time of its start to this one. */
        bound.max = 0;
        bound.until_ms = strcmp(member->kind->kind, "Stack") != 0 ? rec->range.until_ms : 0;
    } else if (member->is_due) {
        bound.reason = TT_STR("started early, to be ready when its Stack's stop ends");
        bound.until_ms = rec->range.until_ms;
    } else if (rec->range.max == 0) {
        bound.reason = bounds_text(rec->pass, "kept running for its dependent %.*s",
                                   TT_STR_ARG(member->needed_by));
    } else if (!member->is_disabled) {
        bound.min = stack->cause->min; /* waking a Stack does not start what its spec stops */
    }
    return bound;
}

static bool may_bound(struct stack *stack, const struct member *member)
{
    struct tt_err cause;
    tt_err_init(&cause);
    struct tt_admission admission = stack->identity.admission;
    if (stack->is_authorized &&
        tt_authorize_scaling(&admission, member->kind, member->entry->ref.ns,
                             member->entry->ref.name, &cause) == TT_OK) {
        return true;
    }
    if (stack->rec->range.max == 0) {
        tt_pass_event(stack->rec->pass, &stack->rec->target, TT_EVENT_WARNING, "FailedStop",
                      "%.*s keeps running: the author of the ScalingBound %.*s may not stop it",
                      TT_STR_ARG(member->entry->name), TT_STR_ARG(stack->cause->name));
    }
    return false;
}

static int write_bounds(struct stack *stack, struct tt_err *err)
{
    struct tt_pass *pass = stack->rec->pass;
    struct tt_str *names = tt_arena_alloc(pass->arena, (stack->order_count + 1) * sizeof *names);
    size_t count = 0;
    int r = names != NULL ? TT_OK : TT_TOO_LARGE(err, "the stack");
    for (size_t i = stack->order_count; r == TT_OK && i-- > 0;) {
        struct member *member = &stack->members[stack->order[i]];
        find_awaited(stack, member);
        if (member->kind == NULL) {
            continue;
        }
        if (member->slot.stored.max == 0 && member->waiting_for.len > 0 &&
            !should_stop(stack, member)) {
            r = hold(stack, member, err);
            names[count++] = member->slot.name;
        } else if (stack->cause != NULL && may_bound(stack, member)) {
            const struct tt_scaling_bound bound = bound_of(stack, member);
            r = bounds_put(pass, &member->slot, &bound, err);
            names[count++] = member->slot.name;
        }
    }
    return r == TT_OK ? bounds_prune(pass, &stack->rec->target, names, count, err) : r;
}

static const char *phase_of(const struct stack *stack)
{
    bool is_any_due = false, is_any_pending = false, is_any_running = false;
    for (size_t i = 0; i < stack->inventory.count; i++) {
        const struct member *member = &stack->members[i];
        is_any_due |= member->is_due;
        is_any_pending |= member->is_pending;
        is_any_running |= member->kind != NULL && !member->is_stopped;
    }
    if (stack->rec->range.max > 0) {
        return is_any_pending ? TT_SCALING_STARTING : TT_SCALING_RUNNING;
    }
    return is_any_due       ? TT_SCALING_STARTING
           : is_any_running ? TT_SCALING_STOPPING
                            : TT_SCALING_STOPPED;
}

int arbiter_stack(struct arbitration *rec, struct tt_err *err)
{
    struct stack stack = {.rec = rec};
    int r = read_members(&stack, err);
    if (r != TT_OK) {
        return r;
    }
    r = read_cause(&stack, err);
    if (r != TT_OK) {
        return r;
    }
    sort_members(&stack);
    for (size_t i = 0; i < stack.order_count; i++) {
        plan_member(&stack, &stack.members[stack.order[i]]);
        pass_on(&stack, &stack.members[stack.order[i]]);
    }
    rec->phase = phase_of(&stack);
    return write_bounds(&stack, err);
}
