/* Sorts the keys of a large object and searches them by bisection. A small object is searched in
 * order, without an allocation. */
#include "lib/json/members.h"

#include <stdlib.h>

#include "base/mem.h"

enum { LINEAR_MEMBERS_MAX = 32 };

static int by_name(const void *a, const void *b)
{
    return tt_str_cmp(tt_json_mut_str_of(*(yyjson_mut_val *const *)a),
                      tt_json_mut_str_of(*(yyjson_mut_val *const *)b));
}

static int compare_name(const void *name, const void *key)
{
    return tt_str_cmp(*(const struct tt_str *)name,
                      tt_json_mut_str_of(*(yyjson_mut_val *const *)key));
}

struct tt_json_members tt_json_members_of(yyjson_mut_val *object)
{
    struct tt_json_members members = {.object = object, .count = yyjson_mut_obj_size(object)};
    if (members.count <= LINEAR_MEMBERS_MAX) {
        return members;
    }
    yyjson_mut_obj_iter iter = yyjson_mut_obj_iter_with(object);
    members.keys = tt_xcalloc(members.count, sizeof(yyjson_mut_val *));
    for (size_t i = 0; i < members.count; i++) {
        members.keys[i] = yyjson_mut_obj_iter_next(&iter);
    }
    qsort(members.keys, members.count, sizeof(yyjson_mut_val *), by_name);
    return members;
}

void tt_json_members_fini(struct tt_json_members *members)
{
    tt_free(members->keys);
}

yyjson_mut_val *tt_json_members_key(const struct tt_json_members *members, struct tt_str name)
{
    if (members->keys != NULL) {
        yyjson_mut_val **found =
            bsearch(&name, members->keys, members->count, sizeof(yyjson_mut_val *), compare_name);
        return found != NULL ? *found : NULL;
    }
    yyjson_mut_obj_iter iter = yyjson_mut_obj_iter_with(members->object);
    for (size_t i = 0; i < members->count; i++) {
        yyjson_mut_val *key = yyjson_mut_obj_iter_next(&iter);
        if (tt_str_eq(tt_json_mut_str_of(key), name)) {
            return key;
        }
    }
    return NULL;
}

yyjson_mut_val *tt_json_members_get(const struct tt_json_members *members, struct tt_str name)
{
    return yyjson_mut_obj_iter_get_val(tt_json_members_key(members, name));
}
