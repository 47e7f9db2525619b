#include "reconciler/infrastructure/stack/stack_import.h"

#include "api/admission/plugins/infra/retention.h"
#include "model/stack/provider/plan.h"

static bool is_resource(const struct tt_object_ref *ref, const char *group, const char *plural)
{
    return tt_str_eq_c(ref->group, group) && tt_str_eq_c(ref->resource, plural);
}

bool stack_is_import(const struct tt_object_ref *ref, yyjson_val *object)
{
    if (yyjson_is_true(tt_json_get(object, "status.created"))) {
        return false;
    }
    if (tt_str_eq_c(ref->group, TT_MANAGED_GROUP)) {
        struct tt_str source = tt_json_get_str(object, "spec.import");
        source = source.len > 0 ? source : tt_json_get_str(object, "spec.importSecret");
        /* The replacement of an imported resource has the annotation, and imports nothing. */
        return tt_json_get_str(object, "status.imported").len > 0 ||
               (source.len > 0 && !tt_str_eq(source, tt_managed_annotation(object, TT_IMPORTED)));
    }
    return (is_resource(ref, "dns.tutti.dev", "dnsrecordsets") ||
            is_resource(ref, "infra.tutti.dev", "s3buckets")) &&
           yyjson_is_true(tt_json_get(object, "spec.adopt"));
}

bool stack_is_counted_import(const struct stack_pass *stack, const struct tt_object_ref *ref)
{
    const struct tt_item *item =
        tt_str_eq_c(ref->group, TT_MANAGED_GROUP) ? tt_world_item(&stack->world, ref) : NULL;
    struct tt_view view;
    return item != NULL &&
           (tt_pass_peek(stack->pass, item, &view, NULL) != TT_OK ||
            stack_is_import(ref, view.root)) &&
           tt_retention_is_counted(stack->pass->version, ref);
}

static bool annotate_rollback(const struct stack_pass *stack, struct tt_object *nested)
{
    yyjson_mut_val *annotations = tt_json_mut_get(nested->root, "metadata.annotations");
    (void)tt_json_remove(annotations, TT_STR(TT_STACK_ROLLBACK)); /* may be absent */
    return !stack->is_rollback ||
           tt_json_put_str(nested->doc, annotations, TT_STR(TT_STACK_ROLLBACK), TT_STR("true"));
}

/* Reports whether this Stack or a nested one deletes a Terraform resource to replace it. The active
 * spec lists that object, so the failed spec did not import it. */
static bool is_provider_replacement(const struct stack_pass *stack, const struct tt_view *view)
{
    return tt_str_eq_c(view->ref.group, TT_MANAGED_GROUP) &&
           (!tt_is_marked_by(view->root, &stack->id) ||
            tt_graph_find_object(&stack->graph, &view->ref) != NULL);
}

int stack_prepare_deletion(const struct stack_pass *stack, const struct tt_view *view,
                           struct tt_object *object, struct tt_err *err)
{
    bool is_stack = tt_kind_is_stack(object->kind), ok = true;
    if (is_stack || is_resource(&view->ref, "delivery.tutti.dev", "gitrepositories")) {
        ok = annotate_rollback(stack, object);
    } else if (stack->is_rollback && stack_is_import(&view->ref, view->root) &&
               !is_provider_replacement(stack, view)) {
        ok = tt_json_set_str(object->doc, object->root, "spec.deletionPolicy", TT_STR("Retain"));
        tt_pass_event(stack->pass, &stack->view, TT_EVENT_NORMAL, "Retained",
                      "the rollback retains the external resource that %.*s %.*s imports",
                      TT_STR_ARG(object->kind->kind), TT_STR_ARG(view->ref.name));
    }
    if (!ok) {
        return TT_TOO_LARGE(err, "the stack");
    }
    return is_stack
               ? tt_retention_record_deletion(stack->pass->version, stack->pass->kinds, object, err)
               : TT_OK;
}

bool stack_may_be_used(const struct stack_pass *stack, const struct tt_object_ref *ref)
{
    return stack->keeps_arguments &&
           (tt_str_eq_c(ref->group, TT_MANAGED_GROUP) || is_resource(ref, "", "secrets"));
}

int stack_mark_kept(struct stack_pass *stack, const struct tt_inventory_entry *entry,
                    struct tt_err *err)
{
    if ((entry->flags & TT_INVENTORY_KEPT) || tt_pass_has_written(stack->pass, entry->item->key) ||
        (stack_may_be_used(stack, &entry->ref) && !stack_is_counted_import(stack, &entry->ref))) {
        return TT_OK;
    }
    struct tt_str row = entry->item->value.bytes;
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&json, TT_VALUE_SIZE_MAX);
    tt_buf_str(&json, tt_str_head(row, row.len - 1));
    tt_buf_c(&json, ",\"kept\":true}");
    return tt_pass_put_row(stack->pass, TT_STR(TT_STACK_TABLE), entry->id, &json, err);
}
