#include "reconciler/sites/hold.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/crc32c.h"
#include "base/map.h"
#include "model/kinds/storage/stateful.h"
#include "model/object/strategy.h"

enum { DISRUPTED_MAX = 10, SHARE = 4 };

static bool is_same_member(yyjson_val *before, yyjson_mut_val *now, const char *name)
{
    yyjson_val *old = yyjson_obj_get(before, name);
    yyjson_mut_val *current = yyjson_mut_obj_get(now, name);
    return (old == NULL && current == NULL) || tt_json_same(current, old);
}

/* Reports whether the edit of a Stack's spec removes a resource, or changes the inputs of its loop
 * or its condition. Resources are paired by name, because the edit can also reorder them. */
static bool may_remove_instances(yyjson_val *before, yyjson_mut_val *now)
{
    bool has_same_values = is_same_member(before, now, "parameters") &&
                           is_same_member(before, now, "parameterDefinitions") &&
                           is_same_member(before, now, "locals");
    yyjson_mut_val *resources = yyjson_mut_obj_get(now, "resources"), *resource;
    struct tt_map *by_name = tt_map_new(yyjson_mut_arr_size(resources) + 1, NULL);
    bool may_remove = false;
    size_t index, count;
    yyjson_mut_arr_foreach(resources, index, count, resource)
    {
        may_remove |=
            tt_map_set(by_name, tt_json_mut_get_str(resource, "name"), resource, NULL) != 0;
    }
    yyjson_val *old;
    yyjson_arr_foreach(yyjson_obj_get(before, "resources"), index, count, old)
    {
        resource = tt_map_get(by_name, tt_json_get_str(old, "name"));
        bool varies = yyjson_obj_get(old, "forEach") != NULL || yyjson_obj_get(old, "when") != NULL;
        may_remove |= resource == NULL || (varies && !has_same_values) ||
                      !is_same_member(old, resource, "forEach") ||
                      !is_same_member(old, resource, "when");
    }
    tt_map_free(by_name);
    return may_remove;
}

bool hold_is_destructive(yyjson_val *before, yyjson_mut_val *now)
{
    bool had_pods = tt_json_get_i64(before, "spec.replicas", 1) > 0; /* defaults to 1 */
    return (had_pods && tt_json_mut_get_i64(now, "spec.replicas", 1) == 0) ||
           may_remove_instances(yyjson_obj_get(before, "spec"), yyjson_mut_obj_get(now, "spec"));
}

bool hold_deletes_data(yyjson_val *manifest)
{
    struct tt_str kind = tt_json_get_str(manifest, "kind");
    yyjson_val *policy =
        yyjson_obj_get(tt_json_get(manifest, "metadata.annotations"), TT_PLACED_DELETION_POLICY);
    if (yyjson_equals_str(policy, "Retain")) {
        return false;
    }
    if (tt_str_eq_c(kind, "PersistentVolumeClaim")) {
        return yyjson_equals_str(policy, "Delete");
    }
    return tt_placed_kind(tt_json_get_str(manifest, "apiVersion"), kind) == NULL ||
           tt_str_eq_c(kind, "Stack") || tt_str_eq_c(kind, "StateMachine") ||
           tt_object_deletes_claims(manifest);
}

bool hold_is_mass(const struct hold *hold)
{
    return hold->disrupted > DISRUPTED_MAX && (uint64_t)hold->disrupted * SHARE > hold->total;
}

void hold_add(struct hold *hold, struct tt_str item)
{
    hold->checksum = tt_crc32c(hold->checksum, item.ptr, item.len);
}

void hold_add_resources(struct hold *hold, yyjson_mut_val *stack)
{
    yyjson_mut_val *resource;
    size_t index, count;
    yyjson_mut_arr_foreach(tt_json_mut_get(stack, "spec.resources"), index, count, resource)
    {
        hold_add(hold, tt_json_mut_get_str(resource, "name"));
        hold_add(hold, TT_STR(" "));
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
        hold_add_resources(hold, object);
        hold_write_generation(&text, binding->stored_stack != NULL ? binding->stored_stack
                                                                   : binding->source);
        hold_write_generation(&text, placement); /* for its overrides */
    } else if (object != NULL) {
        tt_json_mut_write(&text, object);
    }
    if (!tt_buf_ok(&text)) {
        return false;
    }
    hold_add(hold, tt_buf_view(&text));
    return true;
}

void hold_evaluate(struct hold *hold, struct tt_str confirmed)
{
    (void)snprintf(hold->code, sizeof hold->code, "%08" PRIx32, hold->checksum);
    hold->is_withdrawal_held = !tt_str_eq_c(confirmed, hold->code);
    hold->is_held = hold->is_withdrawal_held && hold_is_mass(hold);
}
