/* A Terraform resource reports all its attributes. A built-in kind reports only how it differs from
 * its spec, in status.drift. */
#include "api/compliance/observed.h"

#include "lib/json/members.h"

/* Removes null members, which providers report for unset attributes and manifests omit. */
static void remove_nulls(yyjson_mut_val *value)
{
    yyjson_mut_arr_iter items = yyjson_mut_arr_iter_with(value);
    for (yyjson_mut_val *item; (item = yyjson_mut_arr_iter_next(&items)) != NULL;) {
        remove_nulls(item);
    }
    yyjson_mut_obj_iter members = yyjson_mut_obj_iter_with(value);
    for (yyjson_mut_val *key; (key = yyjson_mut_obj_iter_next(&members)) != NULL;) {
        if (yyjson_mut_is_null(yyjson_mut_obj_iter_get_val(key))) {
            (void)yyjson_mut_obj_iter_remove(&members); /* the iterator is at a member */
        } else {
            remove_nulls(yyjson_mut_obj_iter_get_val(key));
        }
    }
}

/* An argument without an attribute, such as a sensitive one, keeps its desired value. */
static bool observe_attributes(struct tt_object *object)
{
    yyjson_mut_val *attributes = tt_json_mut_get(object->root, "status.attributes"), *key, *value;
    yyjson_mut_val *observed =
        yyjson_mut_obj_size(attributes) > 0 ? tt_json_copy_values(object->doc, attributes) : NULL;
    bool ok = observed != NULL;
    size_t i, n;
    struct tt_json_members reported = tt_json_members_of(attributes);
    remove_nulls(observed);
    yyjson_mut_obj_foreach(tt_json_mut_get(object->root, "spec.arguments"), i, n, key, value)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        if (ok && tt_json_members_get(&reported, name) == NULL) {
            ok = yyjson_mut_obj_add(observed, yyjson_mut_strn(object->doc, name.ptr, name.len),
                                    tt_json_copy_values(object->doc, value));
        }
    }
    tt_json_members_fini(&reported);
    return ok && tt_json_set(object->doc, object->root, "spec.arguments", observed);
}

/* Applies one difference of status.drift to the spec, and returns whether it describes a field. */
static bool observe_difference(struct tt_object *object, struct tt_str field, struct tt_str actual)
{
    yyjson_mut_val *spec = yyjson_mut_obj_get(object->root, "spec");
    yyjson_mut_doc *parsed = NULL;
    if (tt_str_eq_c(field, "public access")) { /* S3Bucket: some public access is not blocked */
        return tt_json_set(object->doc, spec, "allowPublic", yyjson_mut_true(object->doc));
    }
    if (tt_str_starts(field, TT_STR("tags."))) { /* Server */
        yyjson_mut_val *tags = yyjson_mut_obj_get(spec, "tags");
        struct tt_str name = tt_str_skip(field, strlen("tags."));
        return actual.len > 0 ? tt_json_put_str(object->doc, tags, name, actual)
                              : tt_json_remove(tags, name);
    }
    /* FirewallRule: "FIELD on SERVER" */
    const char *name = tt_str_starts(field, TT_STR("from on "))    ? "from"
                       : tt_str_starts(field, TT_STR("ports on ")) ? "ports"
                                                                   : NULL;
    return name != NULL && tt_str_starts(actual, TT_STR("[")) &&
           tt_json_parse(object->arena, actual, TT_JSON_DUPLICATES_REJECT, NULL, &parsed, NULL) ==
               TT_OK &&
           tt_json_set(object->doc, spec, name, yyjson_mut_doc_get_root(parsed));
}

bool compliance_observe(struct tt_object *object)
{
    if (tt_str_eq_c(object->kind->group, "terraform.tutti.dev")) {
        return observe_attributes(object);
    }
    if (!tt_str_eq_c(object->kind->group, "infra.tutti.dev")) {
        return false;
    }
    bool differs = false;
    yyjson_mut_val *difference;
    size_t i, n;
    yyjson_mut_arr_foreach(tt_json_mut_get(object->root, "status.drift.differences"), i, n,
                           difference)
    {
        differs |= observe_difference(object, tt_json_mut_get_str(difference, "field"),
                                      tt_json_mut_get_str(difference, "actual"));
    }
    return differs;
}
