#include "reconciler/sites/hold.h"

#include <inttypes.h>

#include "model/kinds/site/tenants.h"
#include "model/object/strategy.h"
#include "model/stack/graph.h"

enum { DISRUPTED_MAX = 10, SHARE = 4 };

/* Reports whether a resource of the Stack may be outside `ns`. The document's depth bounds the
 * recursion. */
static bool has_foreign_resource(const struct tt_kinds *kinds, struct tt_str ns, yyjson_val *stack)
{
    yyjson_val *resources = tt_json_get(stack, "spec.resources"), *resource;
    size_t index, count;
    bool has_one = false;
    yyjson_arr_foreach(resources, index, count, resource)
    {
        yyjson_val *object = yyjson_obj_get(resource, "object");
        struct tt_str own = tt_json_get_str(object, "metadata.namespace");
        const struct tt_kind *kind = tt_kinds_kind(kinds, tt_json_get_str(object, "apiVersion"),
                                                   tt_json_get_str(object, "kind"));
        has_one = has_one || kind == NULL || !kind->namespaced ||
                  (own.len > 0 && !tt_str_eq(own, ns)) ||
                  (tt_kind_is_stack(kind) && has_foreign_resource(kinds, ns, object));
    }
    return has_one;
}

bool hold_reaches_outside(const struct tt_kinds *kinds, struct tt_str ns, yyjson_val *delivery)
{
    yyjson_val *manifest = tt_json_get(delivery, "spec.object");
    const struct tt_kind *kind = tt_kinds_kind(kinds, tt_json_get_str(manifest, "apiVersion"),
                                               tt_json_get_str(manifest, "kind"));
    return kind != NULL && tt_kind_is_stack(kind) && !tt_str_eq(tt_delivery_scope(delivery), ns) &&
           has_foreign_resource(kinds, ns, manifest);
}

bool hold_is_retained(yyjson_val *delivery)
{
    yyjson_val *stack = tt_json_get(delivery, "spec.object");
    bool is_applied = tt_str_eq_c(tt_json_get_str(delivery, "status.state"), "Applied") &&
                      tt_json_get_i64(delivery, "status.observedGeneration", 0) ==
                          tt_json_get_i64(delivery, "metadata.generation", 0);
    yyjson_val *policy =
        yyjson_obj_get(tt_json_get(stack, "metadata.annotations"), TT_PLACED_DELETION_POLICY);
    return yyjson_equals_str(policy, "Retain") ||
           (is_applied && tt_str_eq_c(tt_json_get_str(stack, "spec.deletionPolicy"), "Retain"));
}

/* ---- confirmation ---- */

bool hold_is_mass(const struct hold *hold)
{
    return hold->disrupted > DISRUPTED_MAX && (uint64_t)hold->disrupted * SHARE > hold->total;
}

static void write_resource_names(struct tt_buf *text, yyjson_mut_val *stack)
{
    yyjson_mut_val *resource;
    size_t index, count;
    yyjson_mut_arr_foreach(tt_json_mut_get(stack, "spec.resources"), index, count, resource)
    {
        tt_buf_str(text, tt_json_mut_get_str(resource, "name"));
        tt_buf_char(text, ' ');
    }
}

void hold_write_generation(struct tt_buf *text, yyjson_val *object)
{
    tt_buf_printf(text, "%.*s/%" PRId64 " ", TT_STR_ARG(tt_json_get_str(object, "metadata.uid")),
                  tt_json_get_i64(object, "metadata.generation", 0));
}

bool hold_add_object(struct hold *hold, const struct placement_binding *binding,
                     yyjson_val *placement)
{
    yyjson_mut_val *object = binding->object;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_OBJECT_GROWN_MAX);
    tt_buf_printf(&text, "%s/%.*s ", binding->resource, TT_STR_ARG(binding->name));
    if (object != NULL && tt_strategy_of(binding->group, binding->plural)->is_encrypted) {
        write_resource_names(&text, object);
        hold_write_generation(&text, binding->stored_stack != NULL ? binding->stored_stack
                                                                   : binding->source);
        hold_write_generation(&text, placement); /* for its overrides */
    } else if (object != NULL) {
        tt_json_mut_write(&text, object);
    }
    if (!tt_buf_ok(&text)) {
        return false;
    }
    tt_digest_add(&hold->checksum, tt_buf_view(&text));
    return true;
}

void hold_evaluate(struct hold *hold, struct tt_str confirmed)
{
    tt_digest_format(&hold->checksum, hold->code);
    hold->is_withdrawal_held = !tt_str_eq_c(confirmed, hold->code);
    hold->is_held = hold->is_withdrawal_held && hold_is_mass(hold);
}
