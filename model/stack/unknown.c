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

yyjson_mut_val *tt_unknown_restore(yyjson_mut_doc *doc, yyjson_mut_val *val, yyjson_mut_val *was,
                                   bool *ret_is_full)
{
    if (is_unknown(val) && was == NULL) {
        return NULL;
    }
    yyjson_mut_val *copy = yyjson_mut_is_obj(val) ? yyjson_mut_obj(doc)
                           : yyjson_mut_is_arr(val)
                               ? yyjson_mut_arr(doc)
                               : tt_json_copy_values(doc, is_unknown(val) ? was : val);
    yyjson_mut_obj_iter members = yyjson_mut_obj_iter_with(was);
    yyjson_mut_arr_iter items = yyjson_mut_arr_iter_with(was);
    yyjson_mut_val *key, *item;
    size_t i, n;
    *ret_is_full |= copy == NULL;
    yyjson_mut_obj_foreach(val, i, n, key, item)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        yyjson_mut_val *old =
            tt_unknown_within(item) ? yyjson_mut_obj_iter_getn(&members, name.ptr, name.len) : NULL;
        yyjson_mut_val *member = tt_unknown_restore(doc, item, old, ret_is_full);
        *ret_is_full |=
            member != NULL && !yyjson_mut_obj_add(copy, tt_json_copy_values(doc, key), member);
    }
    yyjson_mut_arr_foreach(val, i, n, item)
    {
        yyjson_mut_val *next =
            tt_unknown_restore(doc, item, yyjson_mut_arr_iter_next(&items), ret_is_full);
        *ret_is_full |= next != NULL && !yyjson_mut_arr_append(copy, next);
    }
    return copy;
}
