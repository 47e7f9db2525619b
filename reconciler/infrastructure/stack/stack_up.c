/* Applies one resource: computes its change, writes its object and its inventory row, and sets its
 * state. It runs in an attempt (stack_attempt.h).
 *
 * Failure: a rejected write becomes the resource's state. */
#include "reconciler/infrastructure/stack/stack_up.h"

#include "model/kinds/storage/stateful.h"
#include "model/object/ready.h"
#include "model/object/renames.h"
#include "model/stack/ignore.h"
#include "model/stack/policy/drift.h"
#include "model/stack/policy/rollback.h"
#include "reconciler/engine/attempt/attempt.h"
#include "reconciler/engine/contention.h"
#include "reconciler/infrastructure/stack/stack_approval.h"
#include "reconciler/infrastructure/stack/stack_attempt.h"
#include "reconciler/infrastructure/stack/stack_digest.h"
#include "reconciler/infrastructure/stack/stack_isolation.h"
#include "reconciler/infrastructure/stack/stack_memory.h"
#include "reconciler/infrastructure/stack/stack_nested.h"
#include "reconciler/infrastructure/stack/stack_readiness.h"
#include "reconciler/infrastructure/stack/stack_repair.h"

enum { ROW_SIZE_MAX = 2 * TT_STACK_NEEDS_SIZE_MAX + (16 << 10) };

static struct stack_state *state_of(struct stack_pass *stack,
                                    const struct tt_stack_resource *resource)
{
    return &stack->states[resource - stack->graph.resources];
}

static void set_step(struct stack_state *state, enum stack_step next, struct tt_str message)
{
    state->step = next;
    state->message = message;
}

/* ---- inventory rows ---- */

/* Reports whether the entry's object has the resource's kind and base name. */
static bool is_predecessor(const struct tt_stack_resource *resource,
                           const struct tt_inventory_entry *entry)
{
    struct tt_stack_resource old = *resource;
    tt_graph_bind(&old, &entry->ref, entry->base_name);
    return tt_is_same_object(&old.ref, &entry->ref);
}

/* Moves a resource's former object to its own row, which no resource names, so that it is pruned
 * once everything else is ready. The spec that replaces the object may also be the first to retain
 * it. */
static int set_aside(struct stack_pass *stack, const struct tt_stack_resource *resource,
                     const struct tt_inventory_entry *entry, struct tt_err *err)
{
    struct tt_str row = stack_row_members(entry);
    bool is_newly_retained =
        resource->is_retained && !entry->is_retained && is_predecessor(resource, entry);
    TT_AUTO_BUF struct tt_buf id = {0};
    TT_AUTO_BUF struct tt_buf json = {0};
    if (!tt_str_ends(row, TT_STR("}"))) {
        return TT_FAIL(err, TT_ECORRUPT, "the inventory row %.*s is damaged",
                       TT_STR_ARG(entry->id));
    }
    tt_buf_init(&id, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&json, ROW_SIZE_MAX);
    tt_buf_printf(&id, "%.*s@%.*s.%.*s.%.*s.%.*s", TT_STR_ARG(entry->id), /* unique per object */
                  TT_STR_ARG(entry->ref.resource), TT_STR_ARG(entry->ref.group),
                  TT_STR_ARG(entry->ref.ns), TT_STR_ARG(entry->ref.name));
    tt_buf_char(&json, '{');
    tt_buf_str(&json, tt_str_head(row, row.len - 1));
    tt_buf_c(&json, is_newly_retained ? ",\"retain\":true}" : "}");
    return tt_pass_put_row(stack->pass, TT_STR(TT_STACK_TABLE), tt_buf_view(&id), &json, err);
}

/* Reads the resource's inventory entry. ret_entry->item is NULL if there is none. */
static int get_row(const struct stack_pass *stack, const struct tt_stack_resource *resource,
                   struct tt_inventory_entry *ret_entry, struct tt_err *err)
{
    return tt_inventory_get(stack->pass->version, stack->world.arena, &stack->id, resource->name,
                            ret_entry, err);
}

/* Reports whether the resource has moved to another object and no other resource manages the old
 * one. */
static bool is_abandoned(const struct stack_pass *stack, const struct tt_stack_resource *resource,
                         const struct tt_inventory_entry *entry)
{
    if (entry->item == NULL || tt_is_same_object(&entry->ref, &resource->ref)) {
        return false;
    }
    const struct tt_stack_resource *owner = tt_graph_find_object(&stack->graph, &entry->ref);
    return owner == NULL || tt_str_eq(owner->name, resource->name);
}

/* Takes over an object from another resource of this Stack: inherits its ADOPTED flag and removes
 * the rows of unlisted resources. Only one row can be removed per call; of several, the one with
 * the flag remains for the next pass. */
static int inherit_object(struct stack_pass *stack, const struct tt_stack_resource *resource,
                          unsigned *ret_flags, struct tt_err *err)
{
    struct tt_inventory inventory = {0};
    const struct tt_inventory_entry *old = NULL;
    size_t count = 0;
    int r = tt_inventory_find(stack->pass->version, stack->world.arena, &stack->rows,
                              &resource->ref, &inventory, err);
    *ret_flags = 0;
    for (size_t i = 0; r == TT_OK && i < inventory.count; i++) {
        const struct tt_inventory_entry *entry = &inventory.items[i];
        *ret_flags |= entry->flags & TT_INVENTORY_ADOPTED;
        if (tt_graph_find(&stack->graph, entry->name) == NULL) {
            old = old == NULL || (old->flags & TT_INVENTORY_ADOPTED) ? entry : old;
            count++;
        }
    }
    if (r == TT_OK && old != NULL) {
        r = tt_pass_remove_row(stack->pass, TT_STR(TT_STACK_TABLE), old->id, err);
    }
    return r == TT_OK && count > 1
               ? TT_FAIL(err, TT_EBUSY,
                         "more inventory rows to remove: continuing in the next pass")
               : r;
}

static bool is_planning(const struct stack_pass *stack)
{
    return stack->replacements != NULL && stack->replacements->is_planning;
}

/* Adds the member "used" to a row: the removed resources on which its object has depended. */
static void add_used(const struct stack_pass *stack, const struct tt_inventory_entry *old,
                     bool keeps_needs, struct tt_buf *json)
{
    yyjson_val *const lists[] = {keeps_needs ? NULL : old->needs, old->used};
    size_t start = json->len;
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        yyjson_arr_iter names = yyjson_arr_iter_with(lists[i]);
        for (yyjson_val *name; (name = yyjson_arr_iter_next(&names)) != NULL;) {
            if (!tt_buf_ok(json) || json->len - start >= TT_STACK_NEEDS_SIZE_MAX ||
                tt_graph_find(&stack->graph, tt_json_str_of(name)) != NULL) {
                continue;
            }
            bool is_first = json->len == start;
            json->len -= is_first ? 1 : 2; /* reopens the object, or also the array */
            tt_buf_c(json, is_first ? ",\"used\":[" : ",");
            tt_json_write(json, name);
            tt_buf_c(json, "]}");
        }
    }
}

/* Serializes the row that follows `old`. The row keeps its dependencies while replacements are
 * planned, because they determine the order of the deletions (stack_order.h). */
static void serialize_row(const struct stack_pass *stack, const struct tt_stack_resource *resource,
                          const struct tt_inventory_entry *old, unsigned flags, struct tt_buf *id,
                          struct tt_buf *json)
{
    bool keeps_needs = old->item != NULL && is_planning(stack);
    struct tt_stack_resource written = *resource;
    written.need_count = keeps_needs ? 0 : resource->need_count;
    tt_inventory_write(&stack->id, &stack->graph, &written, flags, id, json);
    if (keeps_needs && old->needs != NULL && tt_buf_ok(json)) {
        json->len--; /* reopens the object */
        tt_buf_c(json, ",\"needs\":");
        tt_json_write(json, old->needs);
        tt_buf_c(json, "}");
    }
    /* `resource` may be a copy. */
    const struct tt_stack_resource *listed = tt_graph_find(&stack->graph, resource->name);
    if (old->item != NULL && !stack_is_settled(&stack->states[listed - stack->graph.resources])) {
        add_used(stack, old, keeps_needs, json);
    }
}

static int check_room(const struct stack_pass *stack, bool is_required, struct tt_err *err)
{
    return is_required ? TT_OK : stack_check_capacity(stack, err);
}

static bool is_up_to_date(const struct tt_inventory_entry *entry, unsigned flags,
                          const struct tt_buf *json)
{
    return entry->item != NULL && !(flags & TT_INVENTORY_UPDATED) &&
           tt_str_eq(entry->item->value.bytes, tt_buf_view(json));
}

/* Returns the flags that a row keeps while its object exists. */
static unsigned lasting_flags(const struct stack_pass *stack)
{
    return TT_INVENTORY_ADOPTED | (stack->is_rollback ? TT_INVENTORY_KEPT : 0U);
}

/* Writes the resource's row unless it is up to date. `flags` describes what just happened to the
 * object; TT_INVENTORY_CREATED clears earlier flags. With `is_required`, the row must commit with
 * the object's write, so it uses the room that was checked for both. */
static int put_row(struct stack_pass *stack, const struct tt_stack_change *change, unsigned flags,
                   bool is_required, struct tt_err *err)
{
    const struct tt_stack_resource *resource = change->resource;
    struct tt_inventory_entry entry;
    TT_AUTO_BUF struct tt_buf id;
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&id, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&json, ROW_SIZE_MAX);
    int r = get_row(stack, resource, &entry, err);
    if (r != TT_OK) {
        return r;
    }
    bool is_same = entry.item != NULL && tt_is_same_object(&entry.ref, &resource->ref);
    unsigned before = is_same ? entry.flags & lasting_flags(stack) : 0;
    /* Already managed by this Stack. */
    if (!is_same && !(flags & (TT_INVENTORY_CREATED | TT_INVENTORY_ADOPTED))) {
        r = stack_check_capacity(stack, err);
        if (r == TT_OK) {
            r = inherit_object(stack, resource, &before, err);
        }
        is_required = true; /* the removed row may be the only record of an adoption */
    }
    flags |= flags & TT_INVENTORY_CREATED ? 0 : before;
    serialize_row(stack, resource, &entry, flags, &id, &json);
    tt_ignore_save_replicas(&stack->world, change, &entry, flags, &json);
    stack_add_digest(stack, change, &entry, flags, &json);
    if (is_up_to_date(&entry, flags, &json)) {
        return TT_OK;
    }
    if (r == TT_OK) {
        r = check_room(stack, is_required, err);
    }
    stack->has_moved |= entry.item != NULL && !is_same;
    if (r == TT_OK && is_abandoned(stack, resource, &entry)) {
        r = set_aside(stack, resource, &entry, err);
    }
    return r == TT_OK
               ? tt_pass_put_row(stack->pass, TT_STR(TT_STACK_TABLE), tt_buf_view(&id), &json, err)
               : r;
}

static int write_row(struct stack_pass *stack, const struct tt_stack_change *change, unsigned flags,
                     struct tt_err *err)
{
    return put_row(stack, change, flags, false, err);
}

/* Copies the resource's settings to the row of an unlisted resource for the same object. Call it
 * only if this Stack owns the object. */
static int sync_unlisted_row(struct stack_pass *stack, const struct tt_stack_change *change,
                             struct tt_err *err)
{
    const struct tt_stack_resource *resource = change->resource;
    struct tt_inventory inventory = {0};
    TT_AUTO_BUF struct tt_buf id;
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&id, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&json, ROW_SIZE_MAX);
    int r = tt_inventory_find(stack->pass->version, stack->world.arena, &stack->rows,
                              &resource->ref, &inventory, err);
    for (size_t i = 0; r == TT_OK && i < inventory.count; i++) {
        const struct tt_inventory_entry *entry = &inventory.items[i];
        if (tt_graph_find(&stack->graph, entry->name) != NULL) {
            continue;
        }
        serialize_row(stack, resource, entry, entry->flags, &id, &json);
        stack_add_digest(stack, change, entry, 0, &json);
        if (tt_str_eq(entry->item->value.bytes, tt_buf_view(&json))) {
            return TT_OK;
        }
        r = stack_check_capacity(stack, err);
        return r == TT_OK
                   ? tt_pass_put_row(stack->pass, TT_STR(TT_STACK_TABLE), entry->id, &json, err)
                   : r;
    }
    return r;
}

/* Updates the row's retention and dependencies even if the object is not written, because the
 * resource may be removed from the spec before it is. */
static int sync_row(struct stack_pass *stack, const struct tt_stack_change *change,
                    struct tt_err *err)
{
    struct tt_inventory_entry entry;
    const struct tt_stack_resource *resource = change->resource;
    int r = get_row(stack, resource, &entry, err);
    if (r == TT_OK && entry.item != NULL && tt_is_same_object(&entry.ref, &resource->ref)) {
        return write_row(stack, change, entry.flags, err);
    }
    return r == TT_OK && change->item != NULL && tt_is_marked_by(change->stored, &stack->id)
               ? sync_unlisted_row(stack, change, err)
               : r;
}

int stack_sync_row(struct stack_pass *stack, const struct tt_stack_resource *resource,
                   struct tt_err *err)
{
    return sync_row(stack, &(struct tt_stack_change){.resource = resource}, err);
}

/* ---- changes ---- */

/* Marks a newly written object as complete, unless it has a controller. */
static int mark_written(struct stack_pass *stack, const struct tt_stack_resource *resource,
                        struct stack_state *state, struct tt_err *err)
{
    TT_ASSERT(stack->pass->write_count > 0);
    const struct tt_pass_write *write = &stack->pass->writes[stack->pass->write_count - 1];
    yyjson_doc *doc = NULL;
    if (resource->kind->has_generation) {
        return TT_OK;
    }
    int r = tt_renames_read(stack->arena, write->json, &doc, err);
    if (r == TT_OK) {
        stack->world.planned[resource - stack->graph.resources] = yyjson_doc_get_root(doc);
        state->is_complete = true;
        state->is_stale = false;
    }
    return r;
}

/* Marks the resource as failed because its write returned `r` with `cause`. */
static int handle_rejection(struct stack_pass *stack, const struct tt_stack_change *change, int r,
                            const struct tt_err *cause, struct tt_err *err)
{
    struct stack_state *state = state_of(stack, change->resource);
    if (r == TT_EBUSY) {
        *err = *cause;
        return r;
    }
    set_step(state, STACK_FAILED, stack_printf(stack, "%s", tt_err_cause(cause)));
    state->is_rejected = r == TT_EFORBIDDEN;
    return sync_row(stack, change, err);
}

static int create(struct stack_pass *stack, struct tt_stack_change *change,
                  struct stack_state *state, struct tt_err *err)
{
    struct tt_err cause;
    tt_err_init(&cause);
    int r = tt_pass_create(stack->pass, change->resource->kind, change->resource->ref.ns,
                           change->desired.doc, &cause);
    if (r == TT_OK) {
        set_step(state, STACK_CREATING, TT_STR(""));
        tt_pass_event(stack->pass, &stack->view, TT_EVENT_NORMAL,
                      change->is_drift ? "Repaired" : "Created", "%.*s: %.*s %.*s",
                      TT_STR_ARG(state->name), TT_STR_ARG(state->kind),
                      TT_STR_ARG(state->ref.name));
        r = mark_written(stack, change->resource, state, err);
        if (r == TT_OK) {
            r = put_row(stack, change, TT_INVENTORY_CREATED, true, err);
        }
        return r == TT_OK ? stack_forget_expired(stack, &change->resource->ref, err) : r;
    }
    return handle_rejection(stack, change, r, &cause, err);
}

static int update(struct stack_pass *stack, struct tt_stack_change *change,
                  struct stack_state *state, struct tt_err *err)
{
    struct tt_view view;
    struct tt_err cause;
    size_t writes = stack->pass->write_count;
    tt_err_init(&cause);
    int r = tt_pass_view(stack->pass, change->item, &view, &cause);
    if (r == TT_OK) {
        r = tt_pass_apply(stack->pass, &view, &change->desired, change->specified, &cause);
    }
    if (r != TT_OK) {
        return handle_rejection(stack, change, r, &cause, err);
    }
    set_step(state, STACK_UPDATING, TT_STR(""));
    unsigned flags = change->is_adoption ? TT_INVENTORY_ADOPTED : 0;
    flags |= change->is_kept ? TT_INVENTORY_KEPT : 0;
    if (stack->pass->write_count > writes) {
        flags |= TT_INVENTORY_APPLIED;
        flags |= tt_rollback_tracks(&stack->world, change) ? TT_INVENTORY_UPDATED : 0;
        r = mark_written(stack, change->resource, state, err);
    }
    tt_pass_event(stack->pass, &stack->view, TT_EVENT_NORMAL,
                  change->is_adoption ? "Adopted"
                  : change->is_drift  ? "Repaired"
                                      : "Updated",
                  "%.*s: %.*s %.*s", TT_STR_ARG(state->name), TT_STR_ARG(state->kind),
                  TT_STR_ARG(state->ref.name));
    return r == TT_OK ? put_row(stack, change, flags, flags != 0, err) : r;
}

/* Creates or updates the object. A full pass still commits, so this discards a write whose rows do
 * not fit: no later pass could tell what was applied. */
static int write_object(struct stack_pass *stack, struct tt_stack_change *change,
                        struct stack_state *state, struct tt_err *err)
{
    const struct tt_pass_savepoint before = tt_pass_save(stack->pass);
    int r = (change->kind == TT_STACK_CREATE ? create : update)(stack, change, state, err);
    if (r != TT_EBUSY || stack->pass->write_count == before.write_count) {
        return r;
    }
    tt_pass_roll_back(stack->pass, &before);
    return before.write_count > 0 ? r : TT_ETOOLARGE; /* they would not fit in any pass */
}

static int replace(struct stack_pass *stack, const struct tt_stack_change *change,
                   struct stack_state *state, struct tt_err *err)
{
    struct tt_str needed = TT_STR("");
    struct tt_inventory_entry entry;
    int r = get_row(stack, change->resource, &entry, err);
    if (r == TT_OK && stack->is_rollback && (entry.flags & TT_INVENTORY_ADOPTED)) {
        const char *why = "cannot be reverted, and a rollback does not replace an adopted object";
        set_step(state, STACK_FAILED, stack_printf(stack, "%s %s", change->why, why));
        return sync_row(stack, change, err);
    }
    if (r == TT_OK) {
        r = write_row(stack, change, TT_INVENTORY_REPLACED, err);
    }
    if (r == TT_OK) {
        r = stack_delete_replaced(stack, change, &needed, err); /* a later pass creates it */
    }
    state->is_deferred = needed.len > 0; /* every pass must offer the deletion to its round */
    set_step(state, STACK_REPLACING,
             needed.len > 0 ? needed : stack_printf(stack, "%s cannot be changed", change->why));
    if (needed.len == 0) {
        tt_pass_event(stack->pass, &stack->view, TT_EVENT_NORMAL, "Replacing",
                      "%.*s: %s cannot be changed", TT_STR_ARG(state->name), change->why);
    }
    return r;
}

/* ---- successors ---- */

/* Finds a former object of the resource that can be reused, as when a change is reverted before it
 * becomes ready. Leaves *ret_name unchanged if there is none. Fails if the search takes too long,
 * because a former object that it has missed would be pruned with its data. */
static int find_reusable(struct stack_pass *stack, const struct tt_stack_resource *resource,
                         struct tt_str *ret_name, struct tt_err *err)
{
    struct tt_inventory inventory;
    uint64_t end_ns = stack_cpu_ns(stack) + TT_STACK_CPU_NS_MAX / 2;
    int r = tt_inventory_formers(stack->pass->version, stack->pass->arena, &stack->id,
                                 resource->name, &inventory, err);
    for (size_t i = 0; r == TT_OK && i < inventory.count; i++) {
        const struct tt_inventory_entry *entry = &inventory.items[i];
        struct tt_stack_resource former = *resource;
        struct tt_stack_change change;
        if (!is_predecessor(resource, entry)) {
            continue;
        }
        former.ref = entry->ref;
        r = stack_check_time(stack, end_ns, err);
        r = r ? r : tt_stack_change_find(&stack->world, &former, &change, err);
        if (r == TT_OK && stack_may_reuse(stack, resource, &change)) {
            *ret_name = entry->ref.name;
        }
    }
    return r;
}

/* Points the resource's row at its successor, which the next pass applies. The old object remains
 * until everything else is ready, like an unlisted one. *ret_moved is false if there is no
 * successor. */
static int switch_to_successor(struct stack_pass *stack, const struct tt_stack_change *change,
                               bool *ret_moved, struct tt_err *err)
{
    struct stack_state *state = state_of(stack, change->resource);
    struct tt_stack_resource next = *change->resource;
    struct tt_inventory_entry entry;
    next.ref.name = change->successor;
    int r = get_row(stack, change->resource, &entry, err);
    if (r == TT_OK && entry.item != NULL) {
        r = find_reusable(stack, change->resource, &next.ref.name, err);
    }
    *ret_moved = r == TT_OK && entry.item != NULL && next.ref.name.len > 0;
    if (!*ret_moved) {
        return r;
    }
    /* The spec decides whether the old object is retained, as it does if the resource waits. */
    if (entry.is_retained && !next.is_retained && !stack->is_rollback &&
        tt_is_same_object(&entry.ref, &change->resource->ref)) {
        r = write_row(stack, change, entry.flags, err);
        return r != TT_OK
                   ? r
                   : TT_FAIL(err, TT_EBUSY,
                             "an inventory row was just written: continuing in the next pass");
    }
    /* The old object may still be in the row of a resource that the spec no longer lists. */
    r = tt_is_same_object(&entry.ref, &change->resource->ref) ? TT_OK
                                                              : sync_row(stack, change, err);
    if (r != TT_OK) {
        return r;
    }
    set_step(
        state, STACK_REPLACING,
        stack_printf(stack, "%s%sreplacing it with %.*s", change->why != NULL ? change->why : "",
                     change->why != NULL ? " cannot be changed: " : "", TT_STR_ARG(next.ref.name)));
    tt_pass_event(stack->pass, &stack->view, TT_EVENT_NORMAL, "Replacing", "%.*s: %.*s",
                  TT_STR_ARG(state->name), TT_STR_ARG(state->message));
    const struct tt_stack_change moved = {.resource = &next, .stored = change->stored};
    return write_row(stack, &moved, TT_INVENTORY_REPLACED, err);
}

/* ---- one resource ---- */

/* Reports whether the resource must wait for a dependency or a value, and records which. */
static bool must_wait(struct stack_pass *stack, const struct tt_stack_change *change,
                      struct stack_state *state)
{
    if (state->blocker.len > 0) {
        set_step(state, STACK_WAITING, stack_printf(stack, "for %.*s", TT_STR_ARG(state->blocker)));
        state->waits_for = state->blocker;
        return true;
    }
    if (change->unknown_count == 0) {
        return stack_awaits_start(stack, change, state) ||
               stack_awaits_outer(stack, change, state) ||
               stack_awaits_target(stack, change, state);
    }
    set_step(state, STACK_WAITING, stack_printf(stack, "for %.*s", TT_STR_ARG(change->unknown)));
    return true;
}

/* Makes an up-to-date resource wait if a dependency is about to change, so that its dependents do
 * not use stale values. */
static bool has_stale_needs(struct stack_pass *stack, const struct tt_stack_resource *resource,
                            struct stack_state *state)
{
    for (uint32_t i = 0; i < resource->need_count; i++) {
        const struct stack_state *need = &stack->states[resource->needs[i]];
        if (need->is_stale) {
            set_step(state, STACK_WAITING, stack_printf(stack, "for %.*s", TT_STR_ARG(need->name)));
            state->waits_for = need->name;
            state->is_stale = true;
            return true;
        }
    }
    return false;
}

static void mark_contested(const struct stack_pass *stack, struct stack_state *state,
                           struct tt_str conflict)
{
    set_step(state, STACK_DRIFTED,
             stack_printf(stack, "repairs are backing off: %.*s", TT_STR_ARG(conflict)));
}

static int settle(struct stack_pass *stack, const struct tt_stack_change *change,
                  struct stack_state *state, struct tt_err *err)
{
    const struct tt_stack_resource *resource = change->resource;
    if (has_stale_needs(stack, resource, state)) {
        return write_row(stack, change, 0, err);
    }
    size_t writes = stack->pass->write_count;
    bool is_ready = false;
    int r = stack_evaluate_readiness(stack, change, state, &is_ready, err);
    if (r != TT_OK) {
        return r;
    }
    struct tt_str conflict = tt_pass_contested(stack->pass, &state->ref).conflict;
    if (state->step == STACK_READY && conflict.len > 0) { /* the other writer may back off too */
        mark_contested(stack, state, conflict);
        is_ready = false;
    }
    r = write_row(stack, change, change->is_kept ? TT_INVENTORY_KEPT : 0, err);
    if (stack->is_cached != NULL && r == TT_OK && stack->pass->write_count == writes) {
        stack->is_cached[resource - stack->graph.resources] =
            is_ready && !change->is_kept && !is_planning(stack) &&
            stack_has_stored_needs(stack, resource) && stack_is_tracked(stack, resource);
    }
    return r;
}

/* Reports whether a change in a foreign namespace must wait, and records why. The engine would
 * delay the whole pass for a contested object. */
static bool must_yield(struct stack_pass *stack, struct stack_state *state)
{
    state->is_deferred = stack_is_foreign(stack, &state->ref) &&
                         (tt_pass_contested(stack->pass, &state->ref).wait_ms > 0 ||
                          stack_awaits_turn(stack, &state->ref));
    if (state->is_deferred) {
        set_step(state, STACK_WAITING, TT_STR(STACK_AWAITS_TURN));
    }
    return state->is_deferred;
}

static int act(struct stack_pass *stack, struct tt_stack_change *change, struct stack_state *state,
               struct tt_err *err)
{
    bool has_moved = false;
    if (must_yield(stack, state)) {
        return sync_row(stack, change, err);
    }
    int r = stack_check_capacity(stack, err);
    if (r == TT_OK && change->resource->creates_first && change->kind != TT_STACK_UPDATE) {
        r = switch_to_successor(stack, change, &has_moved, err);
    }
    if (r != TT_OK || has_moved) {
        return r;
    }
    if (change->kind == TT_STACK_REPLACE) {
        return replace(stack, change, state, err);
    }
    struct tt_str ns = change->resource->ref.ns;
    if (change->kind == TT_STACK_CREATE && !stack_has_namespace(stack, ns, err)) {
        set_step(state, STACK_WAITING,
                 stack_printf(stack, "for the namespace %.*s", TT_STR_ARG(ns)));
        return TT_OK;
    }
    return stack_defer_write(stack, state) ? sync_row(stack, change, err)
                                           : write_object(stack, change, state, err);
}

/* Reports whether the change waits for the providers' plans or for the root, and records which. */
static bool awaits_plans(const struct stack_pass *stack, const struct tt_stack_change *change,
                         bool deletes_first, struct stack_state *state)
{
    const struct tt_kind *kind = change->resource->kind;
    if (stack->replacements->is_planning && change->item != NULL &&
        (tt_kind_is_managed(kind) || tt_kind_is_stack(kind))) {
        set_step(state, STACK_WAITING,
                 stack->replacements->failure.len > 0
                     ? stack_printf(stack, "for the plan of the replacements: %.*s",
                                    TT_STR_ARG(stack->replacements->failure))
                     : TT_STR("for the providers' plans"));
        return true;
    }
    if (deletes_first && stack->replacements->defers_deletions) {
        set_step(state, STACK_WAITING, TT_STR("for the parent stack to replace it"));
        return true;
    }
    return false;
}

/* Applies a change once its dependencies are ready. A managed resource also waits for the
 * providers' plans, and is deleted before a dependency that is replaced with it. */
static int act_in_order(struct stack_pass *stack, struct tt_stack_change *change,
                        struct stack_state *state, struct tt_err *err)
{
    struct stack_replacement *own = stack_replacement_of(stack, change->resource);
    bool deletes_first = own != NULL && own->is_due && !change->resource->creates_first;
    if (own != NULL && awaits_plans(stack, change, deletes_first, state)) {
        return sync_row(stack, change, err);
    }
    if (!(deletes_first && own->is_torn_down) && must_wait(stack, change, state)) {
        return sync_row(stack, change, err);
    }
    if (deletes_first) {
        own->is_torn_down = stack->replacements->is_tearing_down = true;
    }
    if (deletes_first && own->has_dependents) {
        set_step(state, STACK_REPLACING, TT_STR("its dependents are being deleted"));
        return sync_row(stack, change, err);
    }
    bool is_allowed = stack_authorize_replacement(stack, change, state);
    int r = is_allowed ? stack_check_replacement(stack, change, &is_allowed, err) : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    return is_allowed ? act(stack, change, state, err) : sync_row(stack, change, err);
}

/* Reports whether repairing the drift would delete data, which no user has requested (ADR 0614). */
static bool needs_repair_request(const struct stack_pass *stack,
                                 const struct tt_stack_change *change)
{
    bool loses_data = change->kind == TT_STACK_REPLACE
                          ? tt_object_is_stateful(change->resource->kind, change->stored)
                          : tt_drift_destructive_scale(change) != NULL;
    return loses_data && !stack_repair_covers(stack, change);
}

/* Writes the row of a drifted resource. After a rename, pruning removes its earlier row. */
static int keep_drifted(struct stack_pass *stack, const struct tt_stack_change *change,
                        struct tt_err *err)
{
    return change->item != NULL ? write_row(stack, change, 0, err) : sync_row(stack, change, err);
}

/* Handles an object that was changed or deleted externally, according to the drift policy. */
static int handle_drift(struct stack_pass *stack, const struct tt_stack_change *change,
                        struct stack_state *state, struct tt_err *err)
{
    struct tt_str policy = tt_view_str(&stack->view, "spec.driftPolicy");
    const struct tt_drift_state drift = {.differs = true,
                                         .policy = stack_repair_covers(stack, change)
                                                       ? TT_DRIFT_REPAIR
                                                       : tt_drift_policy_from(policy)};
    enum tt_drift_action action = tt_drift_decide(&drift);
    bool exists = change->item != NULL;
    if (action == TT_DRIFT_ACTION_IGNORE && exists) {
        return settle(stack, change, state, err);
    }
    if (action == TT_DRIFT_ACTION_REPORT || action == TT_DRIFT_ACTION_IGNORE) {
        set_step(state, STACK_DRIFTED,
                 exists
                     ? TT_STR("changed outside the stack: run \"tuttictl drift\" for details")
                     : TT_STR("deleted outside the stack, and driftPolicy does not recreate it"));
        return keep_drifted(stack, change, err);
    }
    if (needs_repair_request(stack, change)) {
        const char *count = tt_drift_destructive_scale(change);
        set_step(state, STACK_DRIFTED,
                 stack_printf(stack,
                              "restoring %s would delete %s data: update the "
                              "manifest, or run \"tuttictl drift --repair\"",
                              count != NULL ? count : change->why,
                              count != NULL ? "replicas and their" : "the object and its"));
        return keep_drifted(stack, change, err);
    }
    const struct tt_contested contested = tt_pass_contested(stack->pass, &state->ref);
    if (contested.wait_ms > 0) { /* the Stack polls while a resource is not ready */
        mark_contested(stack, state, contested.conflict);
        return keep_drifted(stack, change, err);
    }
    state->is_drifted = true;
    set_step(state, STACK_WAITING,
             exists ? TT_STR("for a repair slot: changed outside the stack")
                    : TT_STR("for a repair slot: deleted outside the stack"));
    return TT_OK;
}

/* Acts on a resource's change according to its kind. */
static int apply_change(struct stack_pass *stack, struct tt_stack_change *change, bool may_repair,
                        struct tt_err *err)
{
    const struct tt_stack_resource *resource = change->resource;
    struct stack_state *state = state_of(stack, resource);
    const struct stack_replacement *own = stack_replacement_of(stack, resource);
    int r = TT_OK;
    switch (change->kind) {
    case TT_STACK_UNCHANGED:
        return settle(stack, change, state, err);
    case TT_STACK_DELETING:
        set_step(state, STACK_REPLACING, TT_STR("the old object is being deleted"));
        return sync_row(stack, change, err);
    case TT_STACK_REJECTED:
        /* A dependency's new values may be acceptable, unless a provider has planned them. */
        if ((own != NULL && own->problem.len > 0) || !has_stale_needs(stack, resource, state)) {
            set_step(state, STACK_FAILED, stack_printf(stack, "%s", change->why));
        }
        return sync_row(stack, change, err);
    case TT_STACK_CREATE:
        r = tt_stack_change_check_deleted(&stack->world, stack->last_ready == stack->generation,
                                          change, err);
        break;
    case TT_STACK_UPDATE:
    case TT_STACK_REPLACE:
        break;
    }
    if (r != TT_OK) {
        return r;
    }
    state->is_stale = !change->is_drift;
    if (change->is_drift && (!may_repair || needs_repair_request(stack, change))) {
        return handle_drift(stack, change, state, err);
    }
    return act_in_order(stack, change, state, err);
}

/* Resumes a held nested Stack once it has its new parameters and its dependencies are ready. */
static int resume_nested(struct stack_pass *stack, const struct tt_stack_change *change,
                         struct stack_state *state, struct tt_err *err)
{
    bool is_current = change->kind == TT_STACK_UNCHANGED || change->is_drift;
    return tt_kind_is_stack(change->resource->kind) && is_current && state->blocker.len == 0 &&
                   change->unknown_count == 0 && !is_planning(stack) && !state->is_drifted
               ? stack_resume(stack, &change->resource->ref, err)
               : TT_OK;
}

int stack_apply_resource(struct stack_pass *stack, const struct tt_stack_resource *resource,
                         bool may_repair, struct tt_err *err)
{
    struct stack_state *state = state_of(stack, resource);
    struct tt_stack_change change;
    struct tt_str pending = TT_STR("");
    int r = tt_stack_change_find(&stack->world, resource, &change, err);
    if (r != TT_OK || stack_awaits_ownership(stack, &change, state)) {
        return r;
    }
    bool is_owned = change.item != NULL && tt_is_marked_by(change.stored, &stack->id);
    state->owned_size = is_owned ? change.item->value.bytes.len : 0;
    r = stack_follow_decision(stack, &change, err);
    r = r ? r : stack_plan_protected(stack, &change, &pending, err);
    if (r != TT_OK || (r = resume_nested(stack, &change, state, err)) != TT_OK) {
        return r;
    }
    state->is_stale = change.kind != TT_STACK_UNCHANGED;
    if (pending.len > 0) {
        set_step(state, STACK_WAITING, pending);
        return sync_row(stack, &change, err);
    }
    if (change.has_other_drift && needs_repair_request(stack, &change) &&
        !tt_drift_keep_count(&change)) {
        return TT_TOO_LARGE(err, "the stack");
    }
    return apply_change(stack, &change, may_repair, err);
}
