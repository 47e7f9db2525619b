/* Applies a Stack's resources in dependency order, so each sees the state of its dependencies. A
 * resource is not changed while a dependency is not ready or a value is unknown. An object without
 * a controller is complete as soon as it is written, so its dependents can be written in the same
 * pass.
 *
 * Drift is repaired last, and only a limited number of resources at a time, so that a widespread
 * external change does not cause an equally widespread repair.
 *
 * Failure: an error becomes the resource's state, and the other resources continue. */
#include "model/object/ready.h"
#include "model/object/renames.h"
#include "reconciler/infrastructure/stack/stack.h"

enum { ROW_SIZE_MAX = 64 << 10 };

static struct stack_state *state_of(struct stack_pass *plan, const struct tt_part *part)
{
    return &plan->states[part - plan->graph.parts];
}

static void say(struct stack_state *state, enum stack_step step, struct tt_str message)
{
    state->step = step;
    state->message = message;
}

/* ---- inventory rows ---- */

/* Reports whether the entry's object has the resource's kind and base name. */
static bool is_predecessor(const struct tt_part *part, const struct tt_holding *holding)
{
    struct tt_part old = *part;
    tt_graph_place(&old, &holding->ref, holding->first);
    return tt_is_same_object(&old.ref, &holding->ref);
}

/* Moves a resource's former object to its own row, which no resource names, so that it is pruned
 * once everything else is ready. The spec that replaces the object may also be the first to retain
 * it. */
static int set_aside(struct stack_pass *plan, const struct tt_part *part,
                     const struct tt_holding *holding, struct tt_err *err)
{
    struct tt_str row = holding->item->value.bytes;
    bool is_news = part->is_retained && !holding->is_retained && is_predecessor(part, holding);
    TT_AUTO_BUF struct tt_buf id;
    TT_AUTO_BUF struct tt_buf json;
    TT_ASSERT(row.len > 2 && row.ptr[row.len - 1] == '}');
    tt_buf_init(&id, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&json, ROW_SIZE_MAX);
    tt_buf_printf(&id, "%.*s@%.*s.%.*s.%.*s.%.*s", TT_STR_ARG(holding->id), /* unique per object */
                  TT_STR_ARG(holding->ref.resource), TT_STR_ARG(holding->ref.group),
                  TT_STR_ARG(holding->ref.ns), TT_STR_ARG(holding->ref.name));
    tt_buf_str(&json, tt_str_head(row, row.len - 1));
    tt_buf_c(&json, is_news ? ",\"retain\":true}" : "}");
    return tt_pass_put_row(plan->pass, TT_STR(TT_STACK_TABLE), tt_buf_view(&id), &json, err);
}

/* Reads the resource's inventory entry. ret_entry->item is NULL if there is none. */
static int get_row(const struct stack_pass *plan, const struct tt_part *part,
                   struct tt_holding *ret_holding, struct tt_err *err)
{
    return tt_holding_get(plan->pass->version, plan->world.arena, &plan->id, part->name,
                          ret_holding, err);
}

/* Reports whether the resource has moved to another object and no other resource manages the old
 * one. */
static bool is_left(const struct stack_pass *plan, const struct tt_part *part,
                    const struct tt_holding *holding)
{
    if (holding->item == NULL || tt_is_same_object(&holding->ref, &part->ref)) {
        return false;
    }
    const struct tt_part *keeper = tt_graph_part_of(&plan->graph, &holding->ref);
    return keeper == NULL || tt_str_eq(keeper->name, part->name);
}

/* Takes over an object from another resource of this Stack: inherits its ADOPTED flag and removes
 * the rows of unlisted resources. Only one row can be removed per call; of several, the one with
 * the flag remains for the next pass. */
static int take_over(struct stack_pass *plan, const struct tt_part *part, unsigned *ret_past,
                     struct tt_err *err)
{
    struct tt_inventory inventory = {0};
    const struct tt_holding *old = NULL;
    size_t count = 0;
    int r = tt_inventory_read(plan->pass->version, plan->world.arena, &plan->id, &inventory, err);
    *ret_past = 0;
    for (size_t i = 0; r == TT_OK && i < inventory.count; i++) {
        const struct tt_holding *holding = &inventory.items[i];
        if (!tt_is_same_object(&holding->ref, &part->ref)) {
            continue;
        }
        *ret_past |= holding->past & TT_HOLDING_ADOPTED;
        if (tt_graph_part(&plan->graph, holding->name) == NULL) {
            old = old == NULL || (old->past & TT_HOLDING_ADOPTED) ? holding : old;
            count++;
        }
    }
    if (r == TT_OK && old != NULL) {
        r = tt_pass_remove_row(plan->pass, TT_STR(TT_STACK_TABLE), old->id, err);
    }
    return r == TT_OK && count > 1 ? TT_FAIL(err, TT_EBUSY, "more inventory rows to remove: continuing in the next pass")
                                   : r;
}

/* Writes the resource's row unless it is up to date. `flags` describes what just happened to the
 * object; TT_INVENTORY_CREATED clears earlier flags. */
static int remember(struct stack_pass *plan, const struct tt_part *part, unsigned past,
                    struct tt_err *err)
{
    struct tt_holding holding;
    TT_AUTO_BUF struct tt_buf id;
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&id, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&json, ROW_SIZE_MAX);
    int r = get_row(plan, part, &holding, err);
    if (r != TT_OK) {
        return r;
    }
    bool is_same = holding.item != NULL && tt_is_same_object(&holding.ref, &part->ref);
    unsigned before = is_same ? holding.past & TT_HOLDING_ADOPTED : 0;
    if (!is_same && !(past & (TT_HOLDING_MADE | TT_HOLDING_ADOPTED))) { /* already managed by this Stack */
        r = stack_check_room(plan, err);
        r = r == TT_OK ? take_over(plan, part, &before, err) : r;
    }
    past |= past & TT_HOLDING_MADE ? 0 : before;
    tt_holding_write(&plan->id, &plan->graph, part, past, &id, &json);
    if (holding.item != NULL && tt_str_eq(holding.item->value.bytes, tt_buf_view(&json))) {
        return TT_OK;
    }
    r = r == TT_OK ? stack_check_room(plan, err) : r;
    plan->has_moved |= holding.item != NULL && !is_same;
    if (r == TT_OK && is_left(plan, part, &holding)) {
        r = set_aside(plan, part, &holding, err);
    }
    return r == TT_OK
               ? tt_pass_put_row(plan->pass, TT_STR(TT_STACK_TABLE), tt_buf_view(&id), &json, err)
               : r;
}

/* Copies the resource's settings to the row of an unlisted resource for the same object. Reads all
 * rows, so call it only if this Stack owns the object. */
static int keep_row_of_other(struct stack_pass *plan, const struct tt_part *part,
                             struct tt_err *err)
{
    struct tt_inventory inventory = {0};
    TT_AUTO_BUF struct tt_buf id;
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&id, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&json, ROW_SIZE_MAX);
    int r = tt_inventory_read(plan->pass->version, plan->world.arena, &plan->id, &inventory, err);
    for (size_t i = 0; r == TT_OK && i < inventory.count; i++) {
        const struct tt_holding *holding = &inventory.items[i];
        if (!tt_is_same_object(&holding->ref, &part->ref) ||
            tt_graph_part(&plan->graph, holding->name) != NULL) {
            continue;
        }
        tt_holding_write(&plan->id, &plan->graph, part, holding->past, &id, &json);
        if (tt_str_eq(holding->item->value.bytes, tt_buf_view(&json))) {
            return TT_OK;
        }
        r = stack_check_room(plan, err);
        return r == TT_OK
                   ? tt_pass_put_row(plan->pass, TT_STR(TT_STACK_TABLE), holding->id, &json, err)
                   : r;
    }
    return r;
}

/* Updates the row's retention and dependencies even if the object is not written, because the
 * resource may be removed from the spec before it is. */
static int keep_row(struct stack_pass *plan, const struct tt_step *step, struct tt_err *err)
{
    struct tt_holding holding;
    const struct tt_part *part = step->part;
    int r = get_row(plan, part, &holding, err);
    if (r == TT_OK && holding.item != NULL && tt_is_same_object(&holding.ref, &part->ref)) {
        return remember(plan, part, holding.past, err);
    }
    return r == TT_OK && step->item != NULL && tt_is_marked_by(step->stored, &plan->id)
               ? keep_row_of_other(plan, part, err)
               : r;
}

/* ---- changes ---- */

/* Reports whether the namespace exists and is not being deleted. Only the Stack's own is guaranteed
 * to. */
static bool has_namespace(const struct stack_pass *plan, struct tt_str ns, struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR(""), TT_STR("namespaces"), TT_STR(""), ns};
    const struct tt_item *item = NULL;
    yyjson_val *root = NULL;
    return ns.len == 0 || (tt_world_get(&plan->world, &ref, &item, &root, err) == TT_OK &&
                           item != NULL && tt_json_get(root, "metadata.deletionTimestamp") == NULL);
}

/* Marks a newly written object as complete, unless it has a controller. */
static int see_written(struct stack_pass *plan, const struct tt_part *part,
                       struct stack_state *state, struct tt_err *err)
{
    TT_ASSERT(plan->pass->write_count > 0);
    const struct tt_pass_write *write = &plan->pass->writes[plan->pass->write_count - 1];
    yyjson_doc *doc = NULL;
    if (part->kind->has_generation) {
        return TT_OK;
    }
    int r = tt_renames_read(plan->pass->arena, write->json, &doc, err);
    if (r == TT_OK) {
        plan->world.planned[part - plan->graph.parts] = yyjson_doc_get_root(doc);
        state->is_complete = true;
        state->is_behind = false;
    }
    return r;
}

/* Marks the resource as failed because its write returned `r` with `cause`. */
static int see_refusal(struct stack_pass *plan, const struct tt_step *step, int r,
                       const struct tt_err *cause, struct tt_err *err)
{
    struct stack_state *state = state_of(plan, step->part);
    if (r == TT_EBUSY) {
        *err = *cause;
        return r;
    }
    say(state, STACK_FAILED, stack_say(plan, "%s", tt_err_cause(cause)));
    state->is_refused = r == TT_EFORBIDDEN;
    return keep_row(plan, step, err);
}

static int create(struct stack_pass *plan, struct tt_step *step, struct stack_state *state,
                  struct tt_err *err)
{
    struct tt_err cause;
    tt_err_init(&cause);
    if (!has_namespace(plan, step->part->ref.ns, err)) {
        say(state, STACK_WAITING,
            stack_say(plan, "for the namespace %.*s", TT_STR_ARG(step->part->ref.ns)));
        return TT_OK;
    }
    int r =
        tt_pass_create(plan->pass, step->part->kind, step->part->ref.ns, step->wanted.doc, &cause);
    if (r == TT_OK) {
        say(state, STACK_CREATING, TT_STR(""));
        tt_pass_event(plan->pass, &plan->view, TT_EVENT_NORMAL,
                      step->is_drift ? "Repaired" : "Created", "%.*s: %.*s %.*s",
                      TT_STR_ARG(state->name), TT_STR_ARG(state->kind),
                      TT_STR_ARG(state->ref.name));
        r = see_written(plan, step->part, state, err);
        return r == TT_OK ? remember(plan, step->part, TT_HOLDING_MADE, err) : r;
    }
    return see_refusal(plan, step, r, &cause, err);
}

static int update(struct stack_pass *plan, struct tt_step *step, struct stack_state *state,
                  struct tt_err *err)
{
    struct tt_view view;
    struct tt_err cause;
    size_t writes = plan->pass->write_count;
    tt_err_init(&cause);
    int r = tt_pass_view(plan->pass, step->item, &view, &cause);
    if (r == TT_OK) {
        r = tt_pass_change(plan->pass, &view, &step->wanted, &cause);
    }
    if (r != TT_OK) {
        return see_refusal(plan, step, r, &cause, err);
    }
    say(state, STACK_UPDATING, TT_STR(""));
    if (plan->pass->write_count > writes) {
        r = see_written(plan, step->part, state, err);
    }
    tt_pass_event(plan->pass, &plan->view, TT_EVENT_NORMAL,
                  step->is_adoption ? "Adopted"
                  : step->is_drift  ? "Repaired"
                                    : "Updated",
                  "%.*s: %.*s %.*s", TT_STR_ARG(state->name), TT_STR_ARG(state->kind),
                  TT_STR_ARG(state->ref.name));
    return r == TT_OK ? remember(plan, step->part, step->is_adoption ? TT_HOLDING_ADOPTED : 0, err)
                      : r;
}

static int replace(struct stack_pass *plan, const struct tt_step *step, struct stack_state *state,
                   struct tt_err *err)
{
    bool is_gone = false; /* the next pass creates the replacement */
    struct tt_str needed = TT_STR("");
    struct tt_holding holding;
    int r = get_row(plan, step->part, &holding, err);
    if (r == TT_OK && plan->is_back && (holding.past & TT_HOLDING_ADOPTED)) {
        say(state, STACK_FAILED,
            stack_say(plan,
                      "%s cannot be reverted, and a rollback does not replace an adopted object",
                      step->why));
        return keep_row(plan, step, err);
    }
    r = r == TT_OK ? remember(plan, step->part, TT_HOLDING_REPLACED, err) : r;
    r = r == TT_OK ? stack_delete_object(plan, step->item, &is_gone, &needed, err) : r;
    say(state, STACK_REPLACING,
        needed.len > 0 ? needed : stack_say(plan, "%s cannot be changed", step->why));
    if (needed.len == 0) {
        tt_pass_event(plan->pass, &plan->view, TT_EVENT_NORMAL, "Replacing",
                      "%.*s: %s cannot be changed", TT_STR_ARG(state->name), step->why);
    }
    return r;
}

/* ---- successors ---- */

/* Reports whether set_aside created the entry for this resource. */
static bool is_set_aside(const struct tt_holding *holding, const struct tt_part *part)
{
    return tt_str_starts(holding->name, part->name) && holding->name.len > part->name.len &&
           holding->name.ptr[part->name.len] == '@';
}

/* Finds a former object of the resource that can be reused, as when a change is reverted before it
 * becomes ready. Leaves *ret_name unchanged if there is none. */
static int find_spare(struct stack_pass *plan, const struct tt_part *part, struct tt_str *ret_name,
                      struct tt_err *err)
{
    struct tt_inventory inventory;
    int r = tt_inventory_read(plan->pass->version, plan->pass->arena, &plan->id, &inventory, err);
    for (size_t i = 0; r == TT_OK && i < inventory.count; i++) {
        const struct tt_holding *holding = &inventory.items[i];
        struct tt_part spare = *part;
        struct tt_step step;
        if (!is_set_aside(holding, part) || !is_predecessor(part, holding)) {
            continue;
        }
        spare.ref = holding->ref;
        r = tt_step_find(&plan->world, &spare, &step, err);
        if (r == TT_OK && (step.kind == TT_STEP_NONE || step.kind == TT_STEP_UPDATE)) {
            *ret_name = holding->ref.name;
        }
    }
    return r;
}

/* Points the resource's row at its successor, which the next pass applies. The old object remains
 * until everything else is ready, like an unlisted one. *ret_moved is false if there is no
 * successor. */
static int move_on(struct stack_pass *plan, const struct tt_step *step, bool *ret_moved,
                   struct tt_err *err)
{
    struct stack_state *state = state_of(plan, step->part);
    struct tt_part next = *step->part;
    struct tt_holding holding;
    next.ref.name = step->successor;
    int r = get_row(plan, step->part, &holding, err);
    r = r == TT_OK && holding.item != NULL ? find_spare(plan, step->part, &next.ref.name, err) : r;
    *ret_moved = r == TT_OK && holding.item != NULL && next.ref.name.len > 0;
    if (!*ret_moved) {
        return r;
    }
    say(state, STACK_REPLACING,
        stack_say(plan, "%s%sreplacing it with %.*s", step->why != NULL ? step->why : "",
                  step->why != NULL ? " cannot be changed: " : "", TT_STR_ARG(next.ref.name)));
    tt_pass_event(plan->pass, &plan->view, TT_EVENT_NORMAL, "Replacing", "%.*s: %.*s",
                  TT_STR_ARG(state->name), TT_STR_ARG(state->message));
    return remember(plan, &next, TT_HOLDING_REPLACED, err);
}

/* ---- one resource ---- */

static bool is_settled(const struct stack_state *state)
{
    return state->step == STACK_READY || state->step == STACK_DRIFTED;
}

/* Reports whether the resource must wait for a dependency or a value, and records which. */
static bool is_held(struct stack_pass *plan, const struct tt_step *step, struct stack_state *state)
{
    const struct tt_part *part = step->part;
    for (uint32_t i = 0; i < part->need_count; i++) {
        const struct stack_state *need = &plan->states[part->needs[i]];
        if (!is_settled(need) && !need->is_complete) {
            say(state, STACK_WAITING, stack_say(plan, "for %.*s", TT_STR_ARG(need->name)));
            state->waits_for = need->name;
            return true;
        }
    }
    if (step->unknown_count > 0) {
        say(state, STACK_WAITING, stack_say(plan, "for %.*s", TT_STR_ARG(step->unknown)));
    }
    return step->unknown_count > 0;
}

/* Reports whether no dependency is written in this pass or about to be, so that references resolve
 * to stored values. */
static bool has_stored_needs(const struct stack_pass *plan, const struct tt_part *part)
{
    bool is_stored = true;
    for (uint32_t i = 0; is_stored && i < part->need_count; i++) {
        is_stored =
            plan->world.planned[part->needs[i]] == NULL && !plan->states[part->needs[i]].is_behind;
    }
    return is_stored;
}

/* Reports whether the resource is cached as ready and neither it nor a dependency has changed. */
static bool is_unchanged(const struct stack_pass *plan, const struct tt_part *part)
{
    return plan->is_known != NULL && plan->is_known[part - plan->graph.parts] &&
           has_stored_needs(plan, part);
}

/* Makes an up-to-date resource wait if a dependency is about to change, so that its dependents do
 * not use stale values. */
static bool is_ahead(struct stack_pass *plan, const struct tt_part *part, struct stack_state *state)
{
    for (uint32_t i = 0; i < part->need_count; i++) {
        const struct stack_state *need = &plan->states[part->needs[i]];
        if (need->is_behind) {
            say(state, STACK_WAITING, stack_say(plan, "for %.*s", TT_STR_ARG(need->name)));
            state->waits_for = need->name;
            state->is_behind = true;
            return true;
        }
    }
    return false;
}

static int settle(struct stack_pass *plan, const struct tt_step *step, struct stack_state *state,
                  struct tt_err *err)
{
    char missing[TT_MISSING_SIZE];
    const struct tt_part *part = step->part;
    if (is_ahead(plan, part, state)) {
        return remember(plan, part, 0, err);
    }
    size_t writes = plan->pass->write_count;
    struct tt_str group = part->kind->group, kind = part->kind->kind;
    bool is_ready = tt_object_is_ready(group, kind, step->stored, missing);
    say(state,
        is_ready                                          ? STACK_READY
        : tt_object_has_failed(group, kind, step->stored) ? STACK_FAILED
                                                          : STACK_PROGRESSING,
        stack_say(plan, "%s", missing));
    int r = remember(plan, part, 0, err);
    if (plan->is_known != NULL && r == TT_OK && plan->pass->write_count == writes) {
        plan->is_known[part - plan->graph.parts] =
            is_ready && !part->refers_beside && has_stored_needs(plan, part);
    }
    return r;
}

static int act(struct stack_pass *plan, struct tt_step *step, struct stack_state *state,
               struct tt_err *err)
{
    bool has_moved = false;
    int r = stack_check_room(plan, err);
    if (r == TT_OK && step->part->is_made_first && step->kind != TT_STEP_UPDATE) {
        r = move_on(plan, step, &has_moved, err);
    }
    if (r != TT_OK || has_moved) {
        return r;
    }
    if (step->kind == TT_STEP_CREATE) {
        return create(plan, step, state, err);
    }
    return step->kind == TT_STEP_UPDATE ? update(plan, step, state, err)
                                        : replace(plan, step, state, err);
}

/* Handles an object that was changed or deleted externally, according to the drift policy. */
static int see_drift(struct stack_pass *plan, const struct tt_step *step, struct stack_state *state,
                     struct tt_err *err)
{
    const struct tt_drift_situation is = {.differs = true,
                                          .policy = tt_drift_policy_of(plan->view.root)};
    enum tt_drift_action action = tt_drift_decide(&is);
    bool is_there = step->item != NULL;
    if (action == TT_DRIFT_LEAVE && is_there) {
        return settle(plan, step, state, err);
    }
    if (action == TT_DRIFT_TELL || action == TT_DRIFT_LEAVE) {
        say(state, STACK_DRIFTED,
            is_there ? TT_STR("changed outside the stack: run \"tuttictl drift\" for details")
                     : TT_STR("deleted outside the stack, and driftPolicy does not recreate it"));
        return keep_row(plan, step, err);
    }
    state->is_drifted = true;
    say(state, STACK_WAITING,
        is_there ? TT_STR("for a repair slot: changed outside the stack")
                 : TT_STR("for a repair slot: deleted outside the stack"));
    return TT_OK;
}

/* Applies one resource. Drift is repaired only if `may_repair` is set. */
static int bring_up(struct stack_pass *plan, const struct tt_part *part, bool is_due,
                    struct tt_err *err)
{
    struct stack_state *state = state_of(plan, part);
    struct tt_step step;
    if (is_unchanged(plan, part)) {
        say(state, STACK_READY, TT_STR(""));
        return TT_OK;
    }
    int r = tt_step_find(&plan->world, part, &step, err);
    if (r != TT_OK) {
        return r;
    }
    state->is_behind = step.kind != TT_STEP_NONE;
    switch (step.kind) {
    case TT_STEP_NONE:
        return settle(plan, &step, state, err);
    case TT_STEP_GOING:
        say(state, STACK_REPLACING, TT_STR("the old object is being deleted"));
        return keep_row(plan, &step, err);
    case TT_STEP_REFUSED:
        say(state, STACK_FAILED, stack_say(plan, "%s", step.why));
        return keep_row(plan, &step, err);
    case TT_STEP_CREATE:
        r = tt_step_find_deletion(&plan->world, plan->good == plan->generation, &step, err);
        break;
    case TT_STEP_UPDATE:
    case TT_STEP_REPLACE:
        break;
    }
    if (r != TT_OK) {
        return r;
    }
    state->is_behind = !step.is_drift;
    if (step.is_drift && !is_due) {
        return see_drift(plan, &step, state, err);
    }
    return is_held(plan, &step, state) ? keep_row(plan, &step, err) : act(plan, &step, state, err);
}

/* ---- all resources ---- */

static bool is_busy(const struct stack_state *state)
{
    return state->step == STACK_CREATING || state->step == STACK_UPDATING ||
           state->step == STACK_REPLACING || state->step == STACK_PROGRESSING;
}

/* Counts the resources that were repaired earlier and are not ready again yet. */
static int64_t count_repairing(struct stack_pass *plan)
{
    int64_t count = 0;
    for (uint32_t i = 0; i < plan->graph.part_count; i++) {
        struct stack_state *state = &plan->states[i];
        state->is_repairing =
            is_busy(state) &&
            yyjson_is_true(yyjson_obj_get(stack_told(plan, state->name), "repairing"));
        count += state->is_repairing;
    }
    return count;
}

/* Repairs drifted resources, up to spec.driftLimit at a time. */
static int put_back(struct stack_pass *plan, struct tt_err *err)
{
    int64_t limit = tt_view_i64(&plan->view, "spec.driftLimit", TT_DRIFT_LIMIT);
    int64_t busy = count_repairing(plan);
    int r = TT_OK;
    for (uint32_t i = 0; r == TT_OK && i < plan->graph.part_count; i++) {
        const struct tt_part *part = &plan->graph.parts[plan->graph.order[i]];
        struct stack_state *state = state_of(plan, part);
        if (state->is_drifted && busy >= limit) {
            const struct tt_step none = {.part = part}; /* its row already names its object */
            r = keep_row(plan, &none, err);
        } else if (state->is_drifted) {
            r = bring_up(plan, part, true, err);
            tt_arena_reset(plan->world.arena);
            state->is_repairing = is_busy(state);
            busy += state->is_repairing;
        }
    }
    return r;
}

int stack_bring_up(struct stack_pass *plan, struct tt_err *err)
{
    int r = TT_OK;
    for (uint32_t i = 0; i < plan->graph.part_count; i++) {
        const struct tt_part *part = &plan->graph.parts[i];
        plan->states[i] = (struct stack_state){
            .name = part->name, .kind = part->kind->kind, .ref = part->ref, .step = STACK_WAITING};
    }
    plan->state_count = plan->graph.part_count;
    for (uint32_t i = 0; r == TT_OK && i < plan->graph.part_count; i++) {
        r = bring_up(plan, &plan->graph.parts[plan->graph.order[i]], false, err);
        tt_arena_reset(plan->world.arena);
    }
    r = r == TT_OK ? put_back(plan, err) : r;
    for (uint32_t i = 0; i < plan->graph.part_count; i++) {
        plan->ready_count += plan->states[i].step == STACK_READY;
        plan->settled_count += is_settled(&plan->states[i]);
    }
    return r;
}
