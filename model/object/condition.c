/* Conditions are matched by type. As in Kubernetes, lastTransitionTime changes with the status, and
 * lastUpdateTime with the status, reason or message. */
#include "model/object/condition.h"

#include "base/clock.h"

yyjson_val *tt_condition_find(yyjson_val *root, const char *type)
{
    return tt_condition_find_in_status(yyjson_obj_get(root, "status"), type);
}

yyjson_val *tt_condition_find_in_status(yyjson_val *status, const char *type)
{
    yyjson_val *conditions = yyjson_obj_get(status, "conditions");
    yyjson_val *condition;
    size_t index, count;
    yyjson_arr_foreach(conditions, index, count, condition)
    {
        if (tt_str_eq_c(tt_json_str_of(yyjson_obj_get(condition, "type")), type)) {
            return condition;
        }
    }
    return NULL;
}

yyjson_val *tt_condition_with_status(yyjson_val *root, const char *type, const char *status)
{
    yyjson_val *condition = tt_condition_find(root, type);
    return tt_str_eq_c(tt_json_get_str(condition, "status"), status) ? condition : NULL;
}

bool tt_condition_is_true(yyjson_val *root, const char *type)
{
    return tt_condition_with_status(root, type, "True") != NULL;
}

yyjson_mut_val *tt_object_condition(const struct tt_object *object, const char *type)
{
    yyjson_mut_val *list = tt_json_mut_get(object->root, "status.conditions");
    size_t index;
    size_t count;
    yyjson_mut_val *item;
    yyjson_mut_arr_foreach(list, index, count, item)
    {
        if (tt_str_eq_c(tt_json_mut_get_str(item, "type"), type)) {
            return item;
        }
    }
    return NULL;
}

/* Returns the condition of this type, creating it if it is missing. Returns NULL if the arena is
 * full. */
static yyjson_mut_val *condition_entry(struct tt_object *object, const char *type)
{
    yyjson_mut_doc *doc = object->doc;
    yyjson_mut_val *list = tt_json_mut_get(object->root, "status.conditions");
    if (list == NULL || !yyjson_mut_is_arr(list)) {
        list = yyjson_mut_arr(doc);
        if (list == NULL || !tt_json_set(doc, object->root, "status.conditions", list)) {
            return NULL;
        }
    }
    yyjson_mut_val *entry = tt_object_condition(object, type);
    if (entry == NULL) {
        entry = yyjson_mut_obj(doc);
        if (entry == NULL || !yyjson_mut_arr_append(list, entry) ||
            !tt_json_put_str(doc, entry, TT_STR("type"), tt_str_c(type))) {
            return NULL;
        }
    }
    return entry;
}

static bool member_equals(yyjson_mut_val *entry, const char *member, struct tt_str text)
{
    return tt_str_eq(tt_json_mut_get_str(entry, member), text);
}

bool tt_object_set_condition(struct tt_object *object, const struct tt_condition *condition,
                             uint64_t now_ms, bool with_update_time)
{
    yyjson_mut_doc *doc = object->doc;
    yyjson_mut_val *entry = condition_entry(object, condition->type);
    if (entry == NULL) {
        return false;
    }
    bool same_status = member_equals(entry, "status", tt_str_c(condition->status));
    bool same = same_status && member_equals(entry, "reason", tt_str_c(condition->reason)) &&
                member_equals(entry, "message", condition->message);
    char text[TT_TIME_TEXT_SIZE];
    struct tt_str now = tt_str(text, tt_time_format(now_ms, text));
    return (same_status || tt_json_put_str(doc, entry, TT_STR("lastTransitionTime"), now)) &&
           (same || !with_update_time ||
            tt_json_put_str(doc, entry, TT_STR("lastUpdateTime"), now)) &&
           tt_json_put_str(doc, entry, TT_STR("status"), tt_str_c(condition->status)) &&
           tt_json_put_str(doc, entry, TT_STR("reason"), tt_str_c(condition->reason)) &&
           tt_json_put_str(doc, entry, TT_STR("message"), condition->message);
}

void tt_object_remove_condition(struct tt_object *object, const char *type)
{
    yyjson_mut_val *list = tt_json_mut_get(object->root, "status.conditions");
    yyjson_mut_arr_iter items = yyjson_mut_arr_iter_with(list);
    for (yyjson_mut_val *item; (item = yyjson_mut_arr_iter_next(&items)) != NULL;) {
        if (tt_str_eq_c(tt_json_mut_get_str(item, "type"), type)) {
            tt_json_remove_item(&items);
        }
    }
    if (yyjson_mut_arr_size(list) == 0) {
        (void)tt_json_remove_path(object->root, "status.conditions"); /* may be absent */
    }
}
