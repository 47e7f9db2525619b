#include "model/crd/conversion.h"

#include "lib/json/find.h"
#include "lib/json/members.h"
#include "lib/json/stored.h"
#include "model/crd/cel_rules.h"

#define GENERATION "generation"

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

yyjson_val *tt_versions_view(const struct tt_kind *kind, struct tt_arena *arena, yyjson_val *root)
{
    if (kind->alias == NULL && kind->schema == NULL) {
        return root;
    }
    if (tt_str_eq(tt_json_get_str(root, "apiVersion"), kind->api_version) &&
        yyjson_obj_get(root, TT_VERSIONS_MEMBER) == NULL) {
        return root;
    }
    enum { SCRATCH_CHUNK = 4 << 10, SCRATCH_MAX = 64 << 20 };
    struct tt_object object;
    yyjson_doc *doc = NULL;
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    if (tt_object_parsed(kind, scratch, root, 0, &object, NULL) != TT_OK) {
        return NULL;
    }
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_JSON_SIZE_MAX);
    tt_json_mut_write(&text, object.root);
    return tt_buf_ok(&text) && tt_json_read(arena, tt_buf_view(&text), &doc, NULL) == TT_OK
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
           tt_json_put_i64(object->doc, object->versions, TT_STR(GENERATION),
                           tt_json_mut_get_i64(object->kind->conversion, GENERATION, 0)) &&
           tt_json_put(object->doc, object->versions, other->kind->api_version, content);
}

bool tt_versions_equal(const struct tt_object *a, const struct tt_object *b)
{
    size_t i, n;
    yyjson_mut_val *key, *value;
    bool same = yyjson_mut_obj_size(a->root) == yyjson_mut_obj_size(b->root);
    struct tt_json_members others = tt_json_members_of(b->root);
    yyjson_mut_obj_foreach(a->root, i, n, key, value)
    {
        same =
            same && (is_head(key) ||
                     tt_json_equal(value, tt_json_members_get(&others, tt_json_mut_str_of(key))));
    }
    tt_json_members_fini(&others);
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

/* ---- validity of cached conversions ---- */

bool tt_versions_define(yyjson_mut_doc *doc, yyjson_mut_val *spec, int64_t generation)
{
    yyjson_mut_val *webhook = tt_json_mut_get(spec, "conversion.webhook"), *version;
    size_t i, n;
    if (!yyjson_mut_is_obj(webhook)) {
        return true;
    }
    yyjson_mut_val *names = yyjson_mut_obj(doc);
    bool ok = names != NULL && tt_json_put(doc, webhook, TT_STR("versions"), names) &&
              tt_json_put_i64(doc, webhook, TT_STR(GENERATION), generation);
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(spec, "versions"), i, n, version)
    {
        ok = ok &&
             tt_json_put(doc, names, tt_json_mut_get_text(version, "name"), yyjson_mut_true(doc));
    }
    return ok;
}

static bool is_defined(const struct tt_kind *kind, struct tt_str api_version)
{
    return api_version.len > kind->group.len &&
           tt_json_member(yyjson_mut_obj_get(kind->conversion, "versions"),
                          tt_str_skip(api_version, kind->group.len + 1)) != NULL;
}

/* Reports whether conversions that were cached at `generation` may be used. Outdated ones are the
 * best available if the stored version is gone, because the webhook need not know it any more. */
static bool is_cache_valid(const struct tt_kind *kind, struct tt_str source, int64_t generation)
{
    return generation >= tt_json_mut_get_i64(kind->conversion, GENERATION, 0) ||
           !is_defined(kind, source);
}

struct tt_str tt_versions_stored_as(struct tt_str stored)
{
    struct tt_str quoted = tt_json_find_value(stored, TT_STR("apiVersion"));
    return quoted.len >= 2 ? tt_str(quoted.ptr + 1, quoted.len - 2) : TT_STR("");
}

static bool is_cached(struct tt_str cache, const struct tt_kind *kind)
{
    return cache.len > 0 && tt_json_find_value(cache, kind->api_version).len > 0;
}

bool tt_versions_available(const struct tt_kind *kind, struct tt_str stored)
{
    if (kind->conversion == NULL || tt_str_eq(tt_versions_stored_as(stored), kind->api_version)) {
        return true;
    }
    struct tt_str cache = tt_json_find_value(stored, TT_STR(TT_VERSIONS_MEMBER));
    uint64_t generation = 0;
    if (!is_cached(cache, kind)) {
        return false;
    }
    bool has_generation = tt_str_to_u64(tt_json_find_value(cache, TT_STR(GENERATION)), &generation);
    return is_cache_valid(kind, tt_versions_stored_as(stored),
                          has_generation ? (int64_t)generation : 0);
}

bool tt_versions_contain(const struct tt_object *object)
{
    const struct tt_kind *kind = object->kind;
    if (kind->conversion == NULL) {
        return true;
    }
    struct tt_str source = tt_json_mut_get_str(object->root, "apiVersion");
    yyjson_mut_val *cache = yyjson_mut_obj_get(object->root, TT_VERSIONS_MEMBER);
    return tt_str_eq(source, kind->api_version) ||
           (tt_json_member(cache, kind->api_version) != NULL &&
            is_cache_valid(kind, source, tt_json_mut_get_i64(cache, GENERATION, 0)));
}

static const struct tt_kind *unserved_version(const struct tt_kind *kind, struct tt_arena *arena,
                                              struct tt_str api_version)
{
    static const struct tt_type opaque = {
        .kind = TT_TYPE_ANY, .keeps_unknown = true, .by_schema = true};
    struct schema_kind *copy = tt_arena_alloc(arena, sizeof *copy);
    if (copy == NULL) {
        return NULL;
    }
    *copy = (struct schema_kind){.kind = *kind, .storage = tt_versions_storage(kind)};
    copy->kind.api_version = api_version;
    copy->kind.type = &opaque;
    return &copy->kind;
}

const struct tt_kind *tt_versions_source(const struct tt_kind *kind, struct tt_arena *arena,
                                         struct tt_str stored)
{
    struct tt_str source = tt_versions_stored_as(stored);
    struct tt_str cache = is_defined(kind, source)
                              ? TT_STR("")
                              : tt_json_find_value(stored, TT_STR(TT_VERSIONS_MEMBER));
    const struct tt_kind *storage = tt_versions_storage(kind), *cached = NULL;
    if (tt_str_eq(storage->api_version, source) || is_cached(cache, storage)) {
        return storage;
    }
    for (size_t i = 0; i < kind->sibling_count; i++) {
        const struct tt_kind *sibling = kind->siblings[i];
        if (tt_str_eq(sibling->api_version, source)) {
            return sibling;
        }
        if (is_cached(cache, sibling) && cached == NULL) {
            cached = sibling;
        }
    }
    return cached != NULL ? cached : unserved_version(kind, arena, source);
}

const struct tt_kind *tt_versions_storage(const struct tt_kind *kind)
{
    TT_ASSERT(kind->schema != NULL);
    return TT_CONTAINER_OF(kind, struct schema_kind, kind)->storage;
}

bool tt_versions_is_cached(struct tt_str stored, struct tt_str api_version)
{
    struct tt_str cache = tt_json_find_value(stored, TT_STR(TT_VERSIONS_MEMBER));
    return cache.len > 0 && tt_json_find_value(cache, api_version).len > 0;
}

bool tt_versions_to_storage(struct tt_object *object)
{
    const struct tt_kind *kind = object->kind, *storage = tt_versions_storage(kind);
    if (tt_json_member(object->versions, storage->api_version) == NULL) {
        object->kind = kind->conversion == NULL ? storage : kind;
        return true;
    }
    if (!is_cache_valid(kind, kind->api_version,
                        tt_json_mut_get_i64(object->versions, GENERATION, 0))) {
        return true;
    }
    yyjson_mut_val *versions = tt_json_copy_values(object->doc, object->versions);
    object->root = tt_json_copy_values(object->doc, object->root);
    object->kind = storage;
    return object->root != NULL && versions != NULL &&
           tt_json_put(object->doc, object->root, TT_STR(TT_VERSIONS_MEMBER), versions) &&
           tt_versions_take(object);
}
