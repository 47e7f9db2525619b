/* Matches the policy's name, then the expiry, then each field of the selector. */
#include "model/kinds/policy/exception.h"

#include "base/clock.h"

static bool contains(yyjson_val *list, struct tt_str word)
{
    yyjson_val *item;
    size_t i, n;
    yyjson_arr_foreach(list, i, n, item)
    {
        if (tt_str_eq(tt_json_str_of(item), word)) {
            return true;
        }
    }
    return false;
}

static bool selects(yyjson_val *list, struct tt_str word)
{
    return yyjson_arr_size(list) == 0 || contains(list, word);
}

static bool has_labels(yyjson_mut_val *labels, yyjson_val *required)
{
    yyjson_val *key, *val;
    size_t i, n;
    yyjson_obj_foreach(required, i, n, key, val)
    {
        yyjson_mut_val *label = tt_json_member(labels, tt_json_str_of(key));
        if (label == NULL || !tt_str_eq(tt_json_mut_str_of(label), tt_json_str_of(val))) {
            return false;
        }
    }
    return true;
}

uint64_t tt_exception_expiry_ms(yyjson_val *exception)
{
    uint64_t expiry_ms = 0;
    return tt_time_parse(tt_json_get_str(exception, "spec.expiresAt"), &expiry_ms) ? expiry_ms : 0;
}

bool tt_exception_covers(yyjson_val *exception, const struct tt_exception_query *query)
{
    yyjson_val *selector = tt_json_get(exception, "spec.selector");
    yyjson_val *namespaces = yyjson_obj_get(selector, "namespaces");
    return selector != NULL && contains(tt_json_get(exception, "spec.policies"), query->policy) &&
           query->now_ms < tt_exception_expiry_ms(exception) &&
           (selects(namespaces, query->ns) || contains(namespaces, TT_STR("*"))) &&
           selects(yyjson_obj_get(selector, "kinds"), query->kind) &&
           selects(yyjson_obj_get(selector, "names"), query->name) &&
           has_labels(query->labels, yyjson_obj_get(selector, "matchLabels"));
}
