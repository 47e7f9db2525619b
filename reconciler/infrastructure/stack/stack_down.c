/* Prunes the objects that a Stack no longer lists, in reverse dependency order. An object that
 * needs no finalization is deleted immediately, and its dependencies in the same pass. An object
 * that is retained, or that has a new owner, is only removed from the inventory. An inventory row
 * is removed only once its object is deleted.
 *
 * A rollback is not a request to delete anything: objects that the failed spec adopted are
 * released, and protected objects remain in the Stack until the next spec lists or removes them.
 *
 * A nested Stack defers pruning until its parent has applied the new spec or has rolled back,
 * because the earlier spec may list the objects again. */
#include <stdlib.h>

#include "reconciler/infrastructure/stack/stack.h"

enum { STACKS_DEEP_MAX = 8 };

/* An inventory entry to prune. */
struct leaving {
    struct tt_holding *holding; /* borrowed */
    uint32_t dependents;        /* among the entries to prune */
    bool is_gone;               /* in this pass or earlier */
    bool is_kept;               /* not deleted, and blocks nothing */
    bool is_held;               /* a kept entry depends on it */
    struct tt_str needed;       /* why it is not deleted, or "" */
};

/* Reports whether a resource of another name manages the object, so that only the row is
 * removed. */
static bool is_kept_elsewhere(const struct stack_pass *plan, const struct tt_holding *holding)
{
    return tt_graph_part_of(&plan->graph, &holding->ref) != NULL;
}

/* Checks whether the resource has returned to this former object, which its current row then tracks
 * too. */
static int check_taken_back(const struct stack_pass *plan, const struct tt_holding *holding,
                            bool *ret_taken, struct tt_err *err)
{
    ptrdiff_t at = tt_str_find(holding->name, '@'); /* named by stack_up.c */
    struct tt_holding own = {.item = NULL};
    int r = at > 0 ? tt_holding_get(plan->pass->version, plan->world.arena, &plan->id,
                                    tt_str_head(holding->name, (size_t)at), &own, err)
                   : TT_OK;
    *ret_taken = r == TT_OK && own.item != NULL && tt_is_same_object(&own.ref, &holding->ref);
    return r;
}

static bool is_current(const struct stack_pass *plan, const struct tt_holding *holding)
{
    const struct tt_part *part = tt_graph_part(&plan->graph, holding->name);
    return part != NULL && tt_graph_part_of(&plan->graph, &holding->ref) == part;
}

static int forget(struct stack_pass *plan, const struct tt_holding *holding, struct tt_err *err)
{
    if (tt_pass_has_written(plan->pass, holding->item->key)) { /* a resource has adopted it */
        return TT_FAIL(err, TT_EBUSY, "an inventory row was just written: continuing in the next pass");
    }
    return tt_pass_remove_row(plan->pass, TT_STR(TT_STACK_TABLE), holding->id, err);
}

static int release(struct stack_pass *plan, const struct tt_holding *holding,
                   const struct tt_item *item, struct tt_err *err)
{
    struct tt_view view;
    struct tt_object object;
    int r = tt_pass_view(plan->pass, item, &view, err);
    r = r == TT_OK ? tt_pass_edit(plan->pass, &view, &object, err) : r;
    if (r != TT_OK) {
        return r;
    }
    (void)tt_json_remove(tt_json_mut_get(object.root, "metadata.annotations"),
                         TT_STR(TT_STACK_MARK)); /* known to exist */
    tt_pass_event(plan->pass, &plan->view, TT_EVENT_NORMAL, "Released", "%.*s %.*s is retained",
                  TT_STR_ARG(holding->kind), TT_STR_ARG(holding->ref.name));
    r = tt_pass_update(plan->pass, &view, &object, TT_PART_MAIN, err);
    return r == TT_OK ? forget(plan, holding, err) : r;
}

/* Reports whether the Stack is being deleted with deletionPolicy: Retain. */
static bool is_leaving_all(const struct stack_pass *plan)
{
    return tt_view_is_deleting(&plan->view) &&
           tt_str_eq_c(tt_view_str(&plan->view, "spec.deletionPolicy"), "Retain");
}

/* Keeps a dependency of a kept object, and in turn its own dependencies. */
static int keep_held(struct leaving *leaving)
{
    leaving->is_kept = true;
    leaving->needed = TT_STR("kept: another kept resource depends on it");
    return TT_OK;
}

/* ---- waiting for parent Stacks ---- */

/* Reports whether all of the Stack's resources are Ready or Drifted, which is when it prunes. */
static bool is_settled(const struct tt_view *stack)
{
    yyjson_val *resource;
    size_t i, n;
    yyjson_arr_foreach(tt_json_get(stack->root, "status.resources"), i, n, resource)
    {
        struct tt_str step = tt_json_get_str(resource, "step");
        if (!tt_str_eq_c(step, stack_step_names[STACK_READY]) &&
            !tt_str_eq_c(step, stack_step_names[STACK_DRIFTED])) {
            return false;
        }
    }
    return true;
}

/* Reports whether the Stack has not yet applied its current spec to the nested Stack. */
static bool is_behind(const struct tt_view *stack, struct tt_str inner)
{
    yyjson_val *resource;
    size_t i, n;
    yyjson_arr_foreach(tt_json_get(stack->root, "status.resources"), i, n, resource)
    {
        struct tt_str step = tt_json_get_str(resource, "step"), name = TT_STR("");
        struct tt_str object = tt_json_get_str(resource, "object"); /* or "<namespace>/<name>" */
        while (tt_str_cut(&object, '/', &name)) {
        }
        if (tt_str_eq_c(tt_json_get_str(resource, "kind"), "Stack") && tt_str_eq(name, inner) &&
            (tt_str_eq_c(step, stack_step_names[STACK_WAITING]) ||
             tt_str_eq_c(step, stack_step_names[STACK_FAILED]))) {
            return true;
        }
    }
    return yyjson_is_true(tt_json_get(stack->root, "spec.suspend")) ||
           tt_view_i64(stack, "status.observedGeneration", 0) !=
               tt_view_i64(stack, "metadata.generation", 0);
}

/* Reports whether the Stack may still roll back, or is rolling back. */
static bool may_go_back(const struct tt_view *stack)
{
    int64_t generation = tt_view_i64(stack, "metadata.generation", 0);
    int64_t good = tt_view_i64(stack, "status.lastReadyGeneration", 0);
    return good != 0 && good != generation &&
           tt_str_eq_c(tt_view_str(stack, "spec.failurePolicy"), "Rollback") &&
           (tt_view_i64(stack, "status.failedGeneration", 0) != generation || !is_settled(stack));
}

/* Reports whether any ancestor Stack may need the pruned objects again. Returns true if uncertain,
 * and false if this Stack is itself being deleted. */
static bool has_undecided_outer(const struct stack_pass *plan)
{
    struct tt_view stack = plan->view;
    if (tt_view_is_deleting(&stack)) {
        return false;
    }
    for (unsigned depth = 0; depth < STACKS_DEEP_MAX; depth++) {
        struct tt_object_ref ref = {.group = TT_STR(TT_STACK_GROUP),
                                    .resource = TT_STR(TT_STACK_PLURAL),
                                    .name = tt_stack_mark(stack.root)};
        if (ref.name.len == 0 || !tt_str_cut(&ref.name, '/', &ref.ns) || ref.name.len == 0) {
            return false;
        }
        struct tt_str inner = stack.ref.name;
        int r = tt_pass_get(plan->pass, &ref, &stack, NULL);
        if (r == TT_OK && stack.item == NULL) {
            return false;
        }
        if (r != TT_OK || stack.root == NULL ||
            (!tt_view_is_deleting(&stack) && (is_behind(&stack, inner) || may_go_back(&stack)))) {
            return true;
        }
    }
    return true;
}

/* ---- protection in nested Stacks ---- */

/* Reports whether the spec protects any resource. The document's depth bounds the recursion. */
static bool says_protect(yyjson_val *stack)
{
    yyjson_val *resource;
    size_t i, n;
    yyjson_arr_foreach(tt_json_get(stack, "spec.resources"), i, n, resource)
    {
        yyjson_val *object = yyjson_obj_get(resource, "object");
        if (yyjson_is_true(yyjson_obj_get(resource, "protect")) ||
            (tt_str_eq_c(tt_json_get_str(object, "kind"), "Stack") && says_protect(object))) {
            return true;
        }
    }
    return false;
}

/* Reports whether the Stack's inventory has a protected object, regardless of its current spec.
 * Returns true if uncertain. */
static bool has_protected(const struct stack_pass *plan, const struct tt_object_ref *stack,
                          unsigned depth)
{
    const struct tt_stack_id id = {stack->ns, stack->name};
    struct tt_inventory inventory;
    bool is_any =
        depth == STACKS_DEEP_MAX ||
        tt_inventory_read(plan->pass->version, plan->world.arena, &id, &inventory, NULL) != TT_OK;
    for (size_t i = 0; !is_any && i < inventory.count; i++) {
        const struct tt_holding *holding = &inventory.items[i];
        bool is_stack = tt_str_eq_c(holding->ref.group, TT_STACK_GROUP) &&
                        tt_str_eq_c(holding->ref.resource, TT_STACK_PLURAL);
        is_any =
            holding->is_protected || (is_stack && has_protected(plan, &holding->ref, depth + 1));
    }
    return is_any;
}

/* Reports whether the entry is a nested Stack with a protected resource. Also checks the failed
 * spec, which may not have reached the nested Stack yet. */
static bool holds_protected(const struct stack_pass *plan, const struct tt_holding *holding,
                            yyjson_val *object)
{
    yyjson_val *resource;
    size_t i, n;
    if (!tt_str_eq_c(holding->ref.group, TT_STACK_GROUP) ||
        !tt_str_eq_c(holding->ref.resource, TT_STACK_PLURAL)) {
        return false;
    }
    yyjson_arr_foreach(tt_json_get(plan->view.root, "spec.resources"), i, n, resource)
    {
        if (tt_str_eq(tt_json_get_str(resource, "name"), holding->name) &&
            says_protect(yyjson_obj_get(resource, "object"))) {
            return true;
        }
    }
    return says_protect(object) || has_protected(plan, &holding->ref, 0);
}

/* ---- pruning one entry ---- */

enum fate { DELETED, RELEASED, KEPT };

static enum fate fate_of(const struct stack_pass *plan, const struct tt_holding *holding,
                         yyjson_val *object)
{
    bool was_there = (holding->past & TT_HOLDING_ADOPTED) != 0;
    if (holding->is_retained || is_leaving_all(plan) || (plan->is_back && was_there)) {
        return RELEASED;
    }
    if (!plan->is_back || !(holding->is_protected || holds_protected(plan, holding, object))) {
        return DELETED;
    }
    return tt_view_is_deleting(&plan->view) ? RELEASED : KEPT; /* a deleted Stack cannot keep it */
}

static int delete (struct stack_pass *plan, struct leaving *leaving, const struct tt_item *item,
                   bool *ret_left, struct tt_err *err)
{
    const struct tt_holding *holding = leaving->holding;
    bool is_gone = false;
    int r = stack_delete_object(plan, item, &is_gone, &leaving->needed, err);
    if (leaving->needed.len == 0) {
        tt_pass_event(plan->pass, &plan->view, TT_EVENT_NORMAL, "Deleting", "%.*s: %.*s %.*s",
                      TT_STR_ARG(holding->name), TT_STR_ARG(holding->kind),
                      TT_STR_ARG(holding->ref.name));
    }
    *ret_left = !is_gone;
    return r == TT_OK && is_gone ? forget(plan, holding, err) : r;
}

/* Deletes, releases or keeps the entry's object. Sets *ret_left if deletion is still pending. */
static int take_down(struct stack_pass *plan, struct leaving *leaving, bool *ret_left,
                     struct tt_err *err)
{
    const struct tt_holding *holding = leaving->holding;
    const struct tt_item *item = NULL;
    yyjson_val *object = NULL;
    int r = stack_check_room(plan, err);
    r = r == TT_OK ? tt_world_get(&plan->world, &holding->ref, &item, &object, err) : r;
    *ret_left = false;
    if (r != TT_OK) {
        return r;
    }
    if (item == NULL || !tt_is_marked_by(object, &plan->id)) {
        return forget(plan, holding, err);
    }
    if (tt_pass_has_written(plan->pass, item->key)) {
        return TT_FAIL(err, TT_EBUSY, "two inventory rows refer to one object: continuing in the next pass");
    }
    if (plan->is_awaiting) {
        leaving->is_kept = true;
        leaving->needed = TT_STR("kept for now: the parent stack has not finished applying its newest spec and may still need it");
        return TT_OK;
    }
    enum fate fate = fate_of(plan, holding, object);
    if (fate == RELEASED) {
        return release(plan, holding, item, err);
    }
    if (fate == KEPT) {
        leaving->is_kept = true;
        leaving->needed = TT_STR("kept: the active spec does not list it, but it or a nested resource is protected");
        return TT_OK;
    }
    *ret_left = tt_json_get(object, "metadata.deletionTimestamp") != NULL;
    return *ret_left ? TT_OK : delete (plan, leaving, item, ret_left, err);
}

static int by_name(const void *name, const void *leaving)
{
    return tt_str_cmp(*(const struct tt_str *)name,
                      ((const struct leaving *)leaving)->holding->name);
}

/* The entries to prune, and their order. */
struct departure {
    struct leaving *all;    /* sorted by name */
    size_t count;
    struct leaving **ready; /* queue of entries without remaining dependents */
    size_t ready_count;
};

/* Adds `change` to the dependent count of each of the entry's dependencies. */
static void change_dependents(struct departure *departure, const struct leaving *leaving,
                              int change)
{
    yyjson_val *need;
    size_t i, n;
    yyjson_arr_foreach(leaving->holding->needs, i, n, need)
    {
        struct tt_str name = tt_json_str_of(need);
        struct leaving *needed =
            bsearch(&name, departure->all, departure->count, sizeof *departure->all, by_name);
        if (needed != NULL) {
            needed->dependents += (uint32_t)change;
            needed->is_held |= leaving->is_kept;
            if (change < 0 && needed->dependents == 0) {
                departure->ready[departure->ready_count++] = needed;
            }
        }
    }
}

static void tell(struct stack_pass *plan, const struct leaving *leaving)
{
    plan->states[plan->state_count++] = (struct stack_state){
        .name = leaving->holding->name,
        .kind = leaving->holding->kind,
        .ref = leaving->holding->ref,
        .step = leaving->is_kept ? STACK_READY : STACK_DELETING,
        .message = leaving->dependents > 0
                       ? stack_say(plan, "waiting for %u dependents", leaving->dependents)
                       : leaving->needed};
}

/* Extends stack->states for the pruned entries, which follow the graph's resources. */
static bool make_states(struct stack_pass *plan, size_t count)
{
    struct stack_state *states =
        tt_arena_alloc(plan->pass->arena, (plan->state_count + count + 1) * sizeof *states);
    if (states != NULL && plan->state_count > 0) {
        memcpy(states, plan->states, plan->state_count * sizeof *states);
    }
    plan->states = states;
    return states != NULL;
}

static int by_object(const void *a, const void *b)
{
    const struct tt_object_ref *x = &(*(struct leaving *const *)a)->holding->ref;
    const struct tt_object_ref *y = &(*(struct leaving *const *)b)->holding->ref;
    int order = tt_str_cmp(x->name, y->name);
    order = order != 0 ? order : tt_str_cmp(x->resource, y->resource);
    order = order != 0 ? order : tt_str_cmp(x->ns, y->ns);
    return order != 0 ? order : tt_str_cmp(x->group, y->group);
}

/* Merges the retention settings of rows for the same object. A row can outlive its deleted object,
 * which another resource may then recreate. */
static void unite(struct departure *departure)
{
    struct leaving **sorted = departure->ready; /* scratch space until the queue is filled */
    for (size_t i = 0; i < departure->count; i++) {
        sorted[i] = &departure->all[i];
    }
    qsort(sorted, departure->count, sizeof *sorted, by_object);
    for (size_t i = 1; i < departure->count; i++) {
        struct tt_holding *a = sorted[i - 1]->holding, *b = sorted[i]->holding;
        if (tt_is_same_object(&a->ref, &b->ref)) {
            a->is_retained = b->is_retained = a->is_retained || b->is_retained;
            a->is_protected = b->is_protected = a->is_protected || b->is_protected;
            a->past = b->past = a->past | b->past;
        }
    }
}

static int find_leaving(struct stack_pass *plan, struct departure *ret, struct tt_err *err)
{
    struct tt_inventory inventory;
    int r = tt_inventory_read(plan->pass->version, plan->pass->arena, &plan->id, &inventory, err);
    if (r != TT_OK) {
        return r;
    }
    size_t count = inventory.count + 1;
    *ret = (struct departure){
        .all = tt_arena_alloc(plan->pass->arena, count * sizeof *ret->all),
        .ready = tt_arena_alloc(plan->pass->arena, count * sizeof(struct leaving *))};
    if (ret->all == NULL || ret->ready == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the stack is too large");
    }
    for (size_t i = 0; i < inventory.count; i++) { /* preserves the order by name */
        if (!is_current(plan, &inventory.items[i])) {
            tt_stay_heed(plan->view.root, &inventory.items[i]);
            ret->all[ret->count++] =
                (struct leaving){.holding = &inventory.items[i], .needed = TT_STR("")};
        }
    }
    unite(ret);
    plan->is_awaiting = ret->count > 0 && has_undecided_outer(plan);
    for (size_t i = 0; i < ret->count; i++) {
        change_dependents(ret, &ret->all[i], 1);
    }
    for (size_t i = 0; i < ret->count; i++) {
        if (ret->all[i].dependents == 0) {
            ret->ready[ret->ready_count++] = &ret->all[i];
        }
    }
    return make_states(plan, ret->count) ? TT_OK
                                         : TT_FAIL(err, TT_ETOOLARGE, "the stack is too large");
}

int stack_take_down(struct stack_pass *plan, size_t *ret_left, struct tt_err *err)
{
    struct departure departure;
    int r = find_leaving(plan, &departure, err);
    *ret_left = 0;
    for (size_t i = 0; r == TT_OK && i < departure.ready_count; i++) {
        struct leaving *leaving = departure.ready[i];
        bool is_left = false, is_taken = false;
        r = check_taken_back(plan, leaving->holding, &is_taken, err);
        if (r == TT_OK) {
            r = is_taken || is_kept_elsewhere(plan, leaving->holding)
                    ? forget(plan, leaving->holding, err)
                : leaving->is_held ? keep_held(leaving)
                                   : take_down(plan, leaving, &is_left, err);
        }
        leaving->is_gone = r == TT_OK && !is_left;
        if (leaving->is_gone) {
            change_dependents(&departure, leaving, -1);
        }
        tt_arena_reset(plan->world.arena);
    }
    for (size_t i = 0; r == TT_OK && i < departure.count; i++) {
        const struct leaving *leaving = &departure.all[i];
        if (!leaving->is_gone || leaving->is_kept) {
            tell(plan, leaving);
        }
        *ret_left += !leaving->is_gone;
    }
    return r;
}
