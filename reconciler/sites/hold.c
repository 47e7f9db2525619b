#include "reconciler/sites/hold.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/crc32c.h"
#include "base/map.h"
#include "model/object/strategy.h"

enum { DISRUPTED_MAX = 10, SHARE = 4 };

/* Reports whether a resource in the Stack's list `before` is missing from `now`. */
static bool is_resource_removed(yyjson_val *before, yyjson_mut_val *now)
{
    struct tt_map *names = tt_map_new(yyjson_mut_arr_size(now) + 1, NULL);
    yyjson_mut_val *desired;
    yyjson_val *resource;
    size_t index, count;
    bool all_exist = true;
    yyjson_mut_arr_foreach(now, index, count, desired)
    {
        all_exist =
            all_exist && tt_map_set(names, tt_json_mut_get_str(desired, "name"), names, NULL) == 0;
    }
    yyjson_arr_foreach(before, index, count, resource)
    {
        all_exist = all_exist && tt_map_get(names, tt_json_get_str(resource, "name")) != NULL;
    }
    tt_map_free(names);
    return !all_exist;
}

static bool is_same_member(yyjson_val *before, yyjson_mut_val *now, const char *name)
{
    yyjson_val *old = yyjson_obj_get(before, name);
    yyjson_mut_val *current = yyjson_mut_obj_get(now, name);
    return (old == NULL && current == NULL) || tt_json_same(current, old);
}

/* Reports whether the edit of a Stack's spec changes the inputs of a loop or a condition. */
static bool may_remove_instances(yyjson_val *before, yyjson_mut_val *now)
{
    bool has_same_values = is_same_member(before, now, "parameters") &&
                           is_same_member(before, now, "parameterDefinitions") &&
                           is_same_member(before, now, "locals");
    yyjson_arr_iter olds = yyjson_arr_iter_with(yyjson_obj_get(before, "resources"));
    yyjson_mut_val *resource;
    size_t index, count;
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(now, "resources"), index, count, resource)
    {
        yyjson_val *old = yyjson_arr_iter_next(&olds);
        bool varies = yyjson_obj_get(old, "forEach") != NULL || yyjson_obj_get(old, "when") != NULL;
        if (old != NULL &&
            ((varies && !has_same_values) || !is_same_member(old, resource, "forEach") ||
             !is_same_member(old, resource, "when"))) {
            return true;
        }
    }
    return false;
}

bool hold_is_destructive(yyjson_val *before, yyjson_mut_val *now)
{
    bool had_pods = tt_json_get_i64(before, "spec.replicas", 1) > 0; /* defaults to 1 */
    return (had_pods && tt_json_mut_get_i64(now, "spec.replicas", 1) == 0) ||
           may_remove_instances(yyjson_obj_get(before, "spec"), yyjson_mut_obj_get(now, "spec")) ||
           is_resource_removed(tt_json_get(before, "spec.resources"),
                               tt_json_mut_get(now, "spec.resources"));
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

/* Writes the text that changes with a stored object's spec, but does not reveal it. */
static void write_generation(struct tt_buf *text, yyjson_val *object)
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
        write_generation(&text,
                         binding->stored_stack != NULL ? binding->stored_stack : binding->source);
        write_generation(&text, placement); /* for its overrides */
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
    hold->is_held = !tt_str_eq_c(confirmed, hold->code);
}
