/* A managed resource is checked before its object is updated, so the stored object is the record of
 * a confirmation, and stack_replace.c then replaces it with its dependents as after an edit.
 *
 * Failure: an update that the provider cannot plan needs a confirmation too. */
#include "reconciler/infrastructure/stack/stack_confirm.h"

#include "model/kinds/storage/stateful.h"
#include "model/object/ready.h"
#include "reconciler/engine/condition.h"
#include "reconciler/infrastructure/stack/stack_repair.h"
#include "reconciler/infrastructure/stack/stack_replace.h"

/* Holds the "UID/GENERATION" of a nested Stack that its parent has updated without an edit. */
#define AUTOMATIC_UPDATE "infra.tutti.dev/automatic-update"

static char *format_generation(yyjson_val *object, int64_t generation)
{
    return tt_xasprintf("%.*s/%lld", TT_STR_ARG(tt_json_get_str(object, "metadata.uid")),
                        (long long)generation);
}

static bool is_automatic_update(const struct stack_pass *stack)
{
    TT_AUTO_FREE char *current = format_generation(stack->view.root, stack->generation);
    return tt_str_eq_c(tt_managed_annotation(stack->view.root, AUTOMATIC_UPDATE), current);
}

/* Reports whether the Stack has applied its current generation, or has rolled it back. */
static bool is_applied(const struct stack_pass *stack)
{
    struct tt_str reason = tt_json_get_str(tt_view_condition(&stack->view, "Ready"), "reason");
    return stack->last_ready == stack->generation ||
           (stack->failure.len > 0 && tt_str_eq_c(reason, "RolledBack"));
}

/* Reports whether a change of the resource's desired object follows from a referenced value. An
 * edit can reach an isolated resource (stack_isolation.h) after the Stack is applied. */
static bool follows_reference(const struct stack_pass *stack,
                              const struct tt_stack_resource *resource)
{
    bool has_references =
        resource->need_count > 0 || resource->has_external_refs || resource->is_computed;
    return (has_references && is_applied(stack)) || is_automatic_update(stack);
}

bool stack_is_unrequested(const struct stack_pass *stack, const struct tt_stack_world *world,
                          const struct tt_stack_change *change)
{
    struct tt_inventory_entry entry;
    bool is_nested = world->graph != &stack->graph;
    return change->is_drift || follows_reference(stack, change->resource) ||
           (is_nested && is_applied(stack)) ||
           tt_inventory_get(world->version, world->arena, &world->stack, change->resource->name,
                            &entry, NULL) != TT_OK ||
           (entry.item != NULL && (entry.flags & TT_INVENTORY_UNCONFIRMED));
}

/* Reports whether applying the change now may delete data. */
static bool may_delete_data(const struct stack_pass *stack, const struct tt_stack_change *change)
{
    const struct tt_stack_resource *resource = change->resource;
    const struct stack_replacement *own = stack_replacement_of(stack, resource);
    const struct tt_kind *kind = resource->kind;
    bool is_replaced =
        change->kind == TT_STACK_REPLACE && tt_object_is_stateful(kind, change->stored);
    if (change->is_drift) {
        return is_replaced;
    }
    if ((own != NULL && own->is_due) || change->unknown_count > 0 ||
        stack->states[resource - stack->graph.resources].blocker.len > 0 ||
        tt_kind_runs_to_completion(kind->group, kind->kind)) {
        return false;
    }
    return is_replaced ||
           (change->kind == TT_STACK_UPDATE && own != NULL && !stack->replacements->is_planning &&
            tt_kind_is_managed(kind) &&
            tt_str_eq_c(tt_json_mut_get_str(change->desired.root, "spec.replace"), "WhenNeeded"));
}

static struct tt_str describe_replacement(const struct stack_pass *stack,
                                          const struct tt_stack_change *change,
                                          yyjson_val *response)
{
    struct tt_str fields =
        response != NULL ? tt_json_get_str(response, "plan.why") : tt_str_c(change->why);
    return stack_printf(stack,
                        "%s %.*s would delete the object and its data: update the "
                        "manifest, or run \"tuttictl drift --repair\"",
                        change->is_drift ? "restoring" : "changing", TT_STR_ARG(fields));
}

int stack_check_confirmation(struct stack_pass *stack, const struct tt_stack_change *change,
                             struct tt_str *ret_message, bool *ret_pending, struct tt_err *err)
{
    yyjson_val *response = NULL;
    *ret_message = TT_STR("");
    *ret_pending = false;
    if (!may_delete_data(stack, change) || !stack_is_unrequested(stack, &stack->world, change) ||
        stack_repair_confirms(stack, change->resource->name, change->item)) {
        return TT_OK;
    }
    bool is_update = change->kind == TT_STACK_UPDATE;
    int r = is_update ? stack_plan_update(stack, change, &response, ret_pending, err) : TT_OK;
    if (r != TT_OK || *ret_pending) {
        return r;
    }
    struct tt_str action = tt_json_get_str(response, "plan.action");
    struct tt_str error = tt_json_get_str(response, "error");
    if (!is_update || tt_str_eq_c(action, "replace")) {
        *ret_message = describe_replacement(stack, change, response);
    } else if ((response == NULL || error.len > 0) && !stack_repair_covers(stack, change)) {
        *ret_message =
            stack_printf(stack,
                         "run \"tuttictl drift --repair\" to apply a changed value, which "
                         "may replace the resource: the provider cannot plan it%s%.*s",
                         error.len > 0 ? ": " : "", TT_STR_ARG(error));
    } else {
        return TT_OK;
    }
    return ret_message->len > 0 ? TT_OK : TT_TOO_LARGE(err, "the stack");
}

bool stack_mark_unrequested(const struct stack_pass *stack, struct tt_stack_change *change)
{
    const struct tt_object *desired = &change->desired;
    if (!tt_kind_is_stack(desired->kind) || change->is_drift ||
        !follows_reference(stack, change->resource)) {
        return true;
    }
    TT_AUTO_FREE char *next = format_generation(
        change->stored, tt_json_mut_get_i64(desired->root, "metadata.generation", 0));
    return tt_json_put(desired->doc, tt_json_mut_get(desired->root, "metadata.annotations"),
                       TT_STR(AUTOMATIC_UPDATE), yyjson_mut_strcpy(desired->doc, next));
}
