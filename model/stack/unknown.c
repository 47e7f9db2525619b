/* The document's depth bounds the recursion. */
#include "model/stack/unknown.h"

#include "lib/json/members.h"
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
    struct tt_json_members members = tt_json_members_of(was);
    yyjson_mut_arr_iter items = yyjson_mut_arr_iter_with(was);
    yyjson_mut_val *key, *item;
    size_t i, n;
    *ret_is_full |= copy == NULL;
    yyjson_mut_obj_foreach(val, i, n, key, item)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        yyjson_mut_val *old = tt_unknown_within(item) ? tt_json_members_get(&members, name) : NULL;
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
    tt_json_members_fini(&members);
    return copy;
}

bool tt_unknown_fold(yyjson_mut_doc *doc, yyjson_mut_val *secret)
{
    yyjson_mut_obj_iter texts = yyjson_mut_obj_iter_with(yyjson_mut_obj_get(secret, "stringData"));
    yyjson_mut_val *data = yyjson_mut_obj_get(secret, "data");
    struct tt_json_members given = tt_json_members_of(data);
    bool ok = true;
    for (yyjson_mut_val *key; ok && (key = yyjson_mut_obj_iter_next(&texts)) != NULL;) {
        if (!is_unknown(yyjson_mut_obj_iter_get_val(key))) {
            continue;
        }
        if (!yyjson_mut_is_obj(data)) { /* absent, or unknown as a whole */
            data = yyjson_mut_obj(doc);
            ok = tt_json_put(doc, secret, TT_STR("data"), data);
        }
        yyjson_mut_val *old = tt_json_members_get(&given, tt_json_mut_str_of(key));
        struct tt_str text = tt_json_mut_str_of(yyjson_mut_obj_iter_remove(&texts));
        ok = ok && (old != NULL ? yyjson_mut_set_strn(old, text.ptr, text.len)
                                : yyjson_mut_obj_add(data, tt_json_copy_values(doc, key),
                                                     yyjson_mut_strn(doc, text.ptr, text.len)));
    }
    tt_json_members_fini(&given);
    return ok;
}
