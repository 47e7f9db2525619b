/* The document's depth bounds the recursion. */
#include "model/stack/unknown.h"

#include "model/stack/interpolate.h"

static bool is_unknown(yyjson_mut_val *val)
{
    return tt_str_starts(tt_json_mut_str_of(val), TT_STR(TT_UNKNOWN));
}

bool tt_unknown_within(yyjson_mut_val *val)
{
    bool is_found = is_unknown(val);
    yyjson_mut_val *key, *item;
    size_t i, n;
    yyjson_mut_obj_foreach(val, i, n, key, item)
    {
        is_found = is_found || tt_unknown_within(item);
    }
    yyjson_mut_arr_foreach(val, i, n, item)
    {
        is_found = is_found || tt_unknown_within(item);
    }
    return is_found;
}

void tt_unknown_remove(yyjson_mut_val *val)
{
    yyjson_mut_obj_iter members = yyjson_mut_obj_iter_with(val);
    yyjson_mut_arr_iter items = yyjson_mut_arr_iter_with(val);
    for (yyjson_mut_val *key; (key = yyjson_mut_obj_iter_next(&members)) != NULL;) {
        yyjson_mut_val *member = yyjson_mut_obj_iter_get_val(key);
        tt_unknown_remove(member);
        if (is_unknown(member)) {
            (void)yyjson_mut_obj_iter_remove(&members); /* returns the member */
        }
    }
    for (yyjson_mut_val *item; (item = yyjson_mut_arr_iter_next(&items)) != NULL;) {
        tt_unknown_remove(item);
        if (is_unknown(item)) {
            tt_json_remove_item(&items);
        }
    }
}
