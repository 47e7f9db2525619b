#include "model/crd/conversion.h"

#include "lib/json/stored.h"

/* Metadata that a conversion may change. */
static const char *const client_metadata[] = {"labels", "annotations"};

static bool is_head(yyjson_mut_val *key)
{
    struct tt_str name = tt_json_mut_str_of(key);
    return tt_str_eq_c(name, "kind") || tt_str_eq_c(name, "apiVersion") ||
           tt_str_eq_c(name, "metadata");
}

bool tt_versions_present(struct tt_str stored)
{
    return tt_str_find_str(stored, TT_STR(",\"" TT_VERSIONS_MEMBER "\":{")) >= 0;
}

yyjson_val *tt_versions_read(const struct tt_kind *kind, struct tt_arena *arena,
                             struct tt_str stored)
{
    uint32_t splice = 0;
    yyjson_doc *doc = NULL;
    if (kind->schema != NULL && tt_versions_present(stored)) {
        stored = tt_object_text(kind, arena, stored, UINT64_MAX, &splice);
    }
    return stored.len > 0 && tt_json_read_stored(arena, stored, &doc, NULL) == TT_OK
               ? yyjson_doc_get_root(doc)
               : NULL;
}

/* Removes the version-specific content from an object and returns it. Returns NULL if the arena is
 * full. */
static yyjson_mut_val *take_content(yyjson_mut_doc *doc, yyjson_mut_val *root)
{
    yyjson_mut_val *content = yyjson_mut_obj(doc), *metadata = yyjson_mut_obj(doc), *key;
    yyjson_mut_val *own = yyjson_mut_obj_get(root, "metadata");
    yyjson_mut_obj_iter members;
    bool ok = content != NULL && yyjson_mut_obj_add_val(doc, content, "metadata", metadata);
    for (size_t i = 0; ok && i < 2; i++) {
        yyjson_mut_val *value = yyjson_mut_obj_remove_key(own, client_metadata[i]);
        ok = value == NULL || yyjson_mut_obj_add_val(doc, metadata, client_metadata[i], value);
    }
    (void)yyjson_mut_obj_iter_init(root, &members);
    while (ok && (key = yyjson_mut_obj_iter_next(&members)) != NULL) {
        if (!is_head(key)) {
            yyjson_mut_val *value = yyjson_mut_obj_iter_remove(&members);
            ok = yyjson_mut_obj_add(content, key, value);
        }
    }
    return ok ? content : NULL;
}

/* Moves content into the object at root. */
static bool put_content(yyjson_mut_doc *doc, yyjson_mut_val *root, yyjson_mut_val *content)
{
    yyjson_mut_val *own = yyjson_mut_obj_get(root, "metadata"), *key;
    yyjson_mut_val *metadata = yyjson_mut_obj_get(content, "metadata");
    yyjson_mut_obj_iter members;
    bool ok = true;
    for (size_t i = 0; ok && i < 2; i++) {
        yyjson_mut_val *value = yyjson_mut_obj_remove_key(metadata, client_metadata[i]);
        ok = value == NULL || yyjson_mut_obj_add_val(doc, own, client_metadata[i], value);
    }
    (void)yyjson_mut_obj_iter_init(content, &members);
    while (ok && (key = yyjson_mut_obj_iter_next(&members)) != NULL) {
        if (!is_head(key)) {
            yyjson_mut_val *value = yyjson_mut_obj_iter_remove(&members);
            ok = yyjson_mut_obj_add(root, key, value);
        }
    }
    return ok;
}

bool tt_versions_take(struct tt_object *object)
{
    yyjson_mut_val *versions = yyjson_mut_obj_remove_key(object->root, TT_VERSIONS_MEMBER);
    struct tt_str stored = tt_json_mut_get_str(object->root, "apiVersion");
    struct tt_str requested = object->kind->api_version;
    yyjson_mut_val *content = tt_json_member(versions, requested);
    object->versions = versions;
    if (content == NULL || tt_str_eq(stored, requested)) {
        return true;
    }
    (void)tt_json_remove(versions, requested);
    yyjson_mut_val *other = take_content(object->doc, object->root);
    return other != NULL && tt_json_put(object->doc, versions, stored, other) &&
           put_content(object->doc, object->root, content);
}

bool tt_versions_put(struct tt_object *object, const struct tt_object *other)
{
    yyjson_mut_val *content = take_content(object->doc, other->root);
    if (object->versions == NULL) {
        object->versions = yyjson_mut_obj(object->doc);
    }
    return content != NULL && object->versions != NULL &&
           tt_json_put(object->doc, object->versions, other->kind->api_version, content);
}

bool tt_versions_equal(const struct tt_object *a, const struct tt_object *b)
{
    size_t i, n;
    yyjson_mut_val *key, *value;
    bool same = yyjson_mut_obj_size(a->root) == yyjson_mut_obj_size(b->root);
    yyjson_mut_obj_foreach(a->root, i, n, key, value)
    {
        same = same && (is_head(key) ||
                        tt_json_equal(value, tt_json_member(b->root, tt_json_mut_str_of(key))));
    }
    for (i = 0; i < 2; i++) {
        yyjson_mut_val *one =
            yyjson_mut_obj_get(yyjson_mut_obj_get(a->root, "metadata"), client_metadata[i]);
        yyjson_mut_val *other =
            yyjson_mut_obj_get(yyjson_mut_obj_get(b->root, "metadata"), client_metadata[i]);
        same =
            same && (one == other || (one != NULL && other != NULL && tt_json_equal(one, other)));
    }
    return same;
}
