#include "model/kinds/core/normalize.h"

#include "lib/json/patch.h"
#include "model/object/strategy.h"

static bool is_string_map(yyjson_mut_val *map)
{
    size_t i, n;
    yyjson_mut_val *key, *item;
    yyjson_mut_obj_foreach(map, i, n, key, item)
    {
        if (!yyjson_mut_is_str(item)) {
            return false;
        }
    }
    return yyjson_mut_is_obj(map);
}

/* Entries of stringData override those of data, as clients expect. */
bool kinds_normalize_secret(yyjson_mut_doc *doc, yyjson_mut_val *secret)
{
    yyjson_mut_val *text = yyjson_mut_obj_get(secret, "stringData");
    yyjson_mut_val *data = yyjson_mut_obj_get(secret, "data"), *key, *item;
    size_t i, n;
    if (!is_string_map(text) || (data != NULL && !yyjson_mut_is_obj(data))) {
        return true;
    }
    if (data == NULL) {
        data = yyjson_mut_obj(doc);
        if (!tt_json_put(doc, secret, TT_STR("data"), data)) {
            return false;
        }
    }
    yyjson_mut_val *added = yyjson_mut_obj(doc);
    yyjson_mut_obj_foreach(text, i, n, key, item)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        struct tt_str plain = tt_json_mut_str_of(item);
        TT_AUTO_FREE char *encoded = tt_xmalloc(tt_base64_encoded_size(plain.len) + 1);
        size_t len = tt_base64_encode(plain.ptr, plain.len, encoded);
        if (!yyjson_mut_obj_add(added, yyjson_mut_strncpy(doc, name.ptr, name.len),
                                yyjson_mut_strncpy(doc, encoded, len))) {
            return false;
        }
    }
    /* Scales to many entries. */
    return tt_json_merge_patch(doc, data, added, &data, NULL) == TT_OK &&
           tt_json_remove(secret, TT_STR("stringData"));
}

/* Moves the deprecated serviceAccount to serviceAccountName, unless that is already set. */
static bool normalize_pod_spec(yyjson_mut_doc *doc, yyjson_mut_val *spec)
{
    yyjson_mut_val *deprecated = yyjson_mut_obj_get(spec, "serviceAccount");
    if (!yyjson_mut_is_str(deprecated)) {
        return true;
    }
    return (yyjson_mut_obj_get(spec, "serviceAccountName") != NULL ||
            tt_json_put(doc, spec, TT_STR("serviceAccountName"), tt_json_copy(doc, deprecated))) &&
           tt_json_remove(spec, TT_STR("serviceAccount"));
}

bool kinds_normalize_pod(yyjson_mut_doc *doc, yyjson_mut_val *pod)
{
    return normalize_pod_spec(doc, yyjson_mut_obj_get(pod, "spec"));
}

bool tt_object_normalize(const struct tt_kind *kind, yyjson_mut_doc *doc, yyjson_mut_val *root)
{
    const struct tt_strategy *strategy = tt_kind_strategy(kind);
    if (root == NULL || !kind->has_strategic) {
        return true; /* custom resources have no deprecated fields */
    }
    return strategy->normalize != NULL
               ? strategy->normalize(doc, root)
               : normalize_pod_spec(doc, tt_json_mut_get(root, "spec.template.spec")) &&
                     normalize_pod_spec(doc, tt_json_mut_get(root, "template.spec")) &&
                     normalize_pod_spec(
                         doc, tt_json_mut_get(root, "spec.jobTemplate.spec.template.spec"));
}
