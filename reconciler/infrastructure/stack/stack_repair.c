/* A request covers the resources that the user has reviewed. It replaces only an object that
 * existed at the review, and whose replacement the review showed.
 *
 * Failure: a malformed request covers nothing, and is removed with a warning Event. */
#include "reconciler/infrastructure/stack/stack_repair.h"

#include "model/object/repair.h"

static bool covers_all(const struct stack_pass *stack)
{
    return tt_str_eq_c(tt_repair_request(stack->view.root), "true");
}

static bool is_well_formed(yyjson_val *request)
{
    yyjson_val *resources = yyjson_obj_get(request, "resources"), *name, *action;
    bool ok = yyjson_is_obj(resources) && tt_json_get_i64(request, "revision", 0) > 0;
    size_t i, count;
    yyjson_obj_foreach(resources, i, count, name, action)
    {
        ok = ok && yyjson_is_str(action);
    }
    return ok;
}

void stack_read_repair(struct stack_pass *stack)
{
    struct tt_str text = tt_repair_request(stack->view.root);
    yyjson_doc *doc = NULL;
    if (text.len == 0 || tt_json_read(stack->arena, text, &doc, NULL) != TT_OK ||
        !(covers_all(stack) || is_well_formed(yyjson_doc_get_root(doc)))) {
        return;
    }
    yyjson_val *request = yyjson_doc_get_root(doc), *name, *action;
    yyjson_val *resources = yyjson_obj_get(request, "resources");
    size_t i, count;
    stack->reviewed_at = (uint64_t)tt_json_get_i64(request, "revision", 0);
    stack->repairs = tt_map_new(yyjson_obj_size(resources) + 1, NULL);
    yyjson_obj_foreach(resources, i, count, name, action)
    {
        TT_IGNORE(tt_map_set(stack->repairs, tt_json_str_of(name), action, NULL)); /* all fit */
    }
}

bool stack_repair_lists(const struct stack_pass *stack, struct tt_str name)
{
    return stack->repairs != NULL &&
           (covers_all(stack) || tt_map_get(stack->repairs, name) != NULL);
}

bool stack_repair_covers(const struct stack_pass *stack, const struct tt_stack_change *change)
{
    if (stack->repairs == NULL) {
        return false;
    }
    if (covers_all(stack)) {
        return true;
    }
    yyjson_val *action = tt_map_get(stack->repairs, change->resource->name);
    if (change->kind != TT_STACK_REPLACE || change->item == NULL) {
        return action != NULL;
    }
    return yyjson_equals_str(action, "replace") &&
           change->item->create_revision <= stack->reviewed_at;
}

int stack_finish_repair(struct stack_pass *stack, struct tt_err *err)
{
    struct tt_object object;
    for (uint32_t i = 0; stack->repairs != NULL && i < stack->graph.resource_count; i++) {
        if (stack->states[i].is_drifted) {
            return TT_OK;
        }
    }
    if (stack->pass->write_count > 0 || (stack->has_omitted_repair && stack->has_advanced)) {
        stack->pass->requeue_after_ms = STACK_POLL_MS;
        return TT_OK;
    }
    int r = tt_pass_edit(stack->pass, &stack->view, &object, err);
    if (r != TT_OK) {
        return r;
    }
    if (stack->repairs == NULL) {
        tt_pass_event(stack->pass, &stack->view, TT_EVENT_WARNING, "InvalidRepairRequest",
                      "removed the malformed annotation " TT_REPAIR_ANNOTATION
                      ": run \"tuttictl drift --repair\" to request a repair");
    }
    if (stack->has_omitted_repair) {
        tt_pass_event(
            stack->pass, &stack->view, TT_EVENT_WARNING, "RepairIncomplete",
            "removed the repair request before all of its resources were checked, because "
            "the stack's objects take too long to process: request the repair of fewer "
            "resources, or split the stack");
    }
    (void)tt_json_remove(tt_json_mut_get(object.root, "metadata.annotations"),
                         TT_STR(TT_REPAIR_ANNOTATION));
    return tt_pass_update(stack->pass, &stack->view, &object, TT_PART_MAIN, err);
}
