#include "model/kinds/core/normalize.h"

#include <stdio.h>

#include "base/map.h"
#include "lib/json/patch.h"
#include "model/object/decode.h"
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

bool kinds_default_service_links(yyjson_mut_doc *doc, yyjson_mut_val *spec)
{
    return !yyjson_mut_is_obj(spec) || yyjson_mut_obj_get(spec, "enableServiceLinks") != NULL ||
           yyjson_mut_obj_add_true(doc, spec, "enableServiceLinks");
}

bool tt_pod_template_complete(const struct tt_kinds *kinds, yyjson_mut_doc *doc,
                              yyjson_mut_val *template)
{
    static const char *const lists[] = {"containers", "initContainers"};
    const struct tt_kind *holder = tt_kinds_kind(kinds, TT_STR("v1"), TT_STR("PodTemplate"));
    const struct tt_type *type = tt_type_field(holder->type, TT_STR("template"))->type;
    yyjson_mut_val *spec = yyjson_mut_obj_get(template, "spec"), *container;
    bool ok = kinds_fill_defaults(doc, type, template, false) &&
              kinds_default_service_links(doc, spec) &&
              kinds_default_requests(doc, yyjson_mut_obj_get(spec, "resources"));
    for (size_t k = 0; k < 2; k++) {
        size_t i, n;
        yyjson_mut_arr_foreach(yyjson_mut_obj_get(spec, lists[k]), i, n, container)
        {
            ok = ok && kinds_default_requests(doc, yyjson_mut_obj_get(container, "resources"));
        }
    }
    return ok;
}

bool tt_object_equivalent(const struct tt_kind *kind, struct tt_arena *arena, yyjson_mut_val *a,
                          yyjson_mut_val *b)
{
    if (tt_json_equal(a, b)) {
        return true;
    }
    yyjson_mut_doc *doc = kinds_has_normal_form(kind->type) ? tt_json_new(arena) : NULL;
    yyjson_mut_val *first = doc != NULL ? tt_json_copy(doc, a) : NULL;
    yyjson_mut_val *second = doc != NULL ? tt_json_copy(doc, b) : NULL;
    return first != NULL && second != NULL && kinds_fill_defaults(doc, kind->type, first, false) &&
           kinds_fill_defaults(doc, kind->type, second, false) && tt_json_equal(first, second);
}

enum { TOLERATION_KEY_SIZE = 512 }; /* fits every valid toleration */

/* Formats the fields that identify a toleration. Valid fields contain no spaces. */
static struct tt_str toleration_key(yyjson_mut_val *toleration, char out[TOLERATION_KEY_SIZE])
{
    (void)snprintf(out, TOLERATION_KEY_SIZE, "%.*s %.*s %.*s %.*s",
                   TT_STR_ARG(tt_json_mut_get_text(toleration, "key")),
                   TT_STR_ARG(tt_json_mut_get_text(toleration, "operator")),
                   TT_STR_ARG(tt_json_mut_get_text(toleration, "value")),
                   TT_STR_ARG(tt_json_mut_get_text(toleration, "effect")));
    return tt_str_c(out);
}

yyjson_mut_val *tt_tolerations_without(yyjson_mut_doc *doc, yyjson_mut_val *list,
                                       yyjson_mut_val *others)
{
    struct tt_map *known = tt_map_new(yyjson_mut_arr_size(others) + 1, NULL);
    yyjson_mut_val *result = yyjson_mut_arr(doc), *item;
    char key[TOLERATION_KEY_SIZE];
    size_t i, n;
    bool ok = result != NULL;
    yyjson_mut_arr_foreach(others, i, n, item)
    {
        ok = ok && tt_map_set(known, toleration_key(item, key), item, NULL) == TT_OK;
    }
    yyjson_mut_arr_foreach(list, i, n, item)
    {
        ok = ok && (tt_map_get(known, toleration_key(item, key)) != NULL ||
                    yyjson_mut_arr_append(result, tt_json_copy(doc, item)));
    }
    tt_map_free(known);
    return ok ? result : NULL;
}
