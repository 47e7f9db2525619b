/* A document has the collection and item paths of each kind in one group version, with the
 * parameters and content types that clients expect, and the component schemas reachable from them.
 * Reachable types are collected breadth-first and each is written once. */
#include "model/render/openapi.h"

#include <stdlib.h>

#include "base/hash.h"
#include "base/intmath.h"
#include "base/json.h"
#include "base/mem.h"
#include "lib/json/json.h"
#include "model/render/openapi_v2.h"

enum {
    SCHEMAS_SIZE_MAX = 8 << 20, /* of the custom resources in one document */
    TEXT_MAX = 1024,
    FORMAT = 3, /* part of the hash; increment when the output changes */
};

/* Types found so far, in order of discovery. */
struct type_set {
    const struct tt_type **types; /* owned array of distinct, borrowed named types */
    size_t count;                 /* bounded by the registry */
    size_t capacity;
};

static const char ref_prefix[] = "#/components/schemas/";
static const char omitted_doc[] =
    "The fields of this kind are omitted because the schemas in this OpenAPI document exceed 8 "
    "MiB. The server still validates them. Read the CustomResourceDefinition for the schema.";

static void collect_type(struct type_set *set, const struct tt_type *type)
{
    while (type->item != NULL) {
        type = type->item;
    }
    if (type->kind != TT_TYPE_OBJECT || type->name.len == 0) {
        for (uint32_t i = 0; i < type->field_count; i++) {
            collect_type(set, type->fields[i].type);
        }
        return;
    }
    for (size_t i = 0; i < set->count; i++) {
        if (set->types[i] == type) {
            return;
        }
    }
    if (set->count == set->capacity) {
        set->capacity = tt_size_max(64, set->capacity * 2);
        set->types = tt_xrealloc(set->types, set->capacity * sizeof(struct tt_type *));
    }
    set->types[set->count++] = type;
}

static void collect_reachable(struct type_set *set)
{
    for (size_t i = 0; i < set->count; i++) {
        const struct tt_type *type = set->types[i];
        for (uint32_t k = 0; k < type->field_count; k++) {
            collect_type(set, type->fields[k].type);
        }
    }
}

static void write_ref(struct tt_json_writer *w, const char *key, struct tt_str name,
                      const char *suffix)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TEXT_MAX);
    tt_buf_printf(&text, "%s%.*s%s", ref_prefix, TT_STR_ARG(name), suffix);
    tt_json_str(w, key, tt_buf_view(&text));
}

/* Opens an object whose key is text followed by suffix. */
static void open_object(struct tt_json_writer *w, struct tt_str text, const char *suffix)
{
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TEXT_MAX);
    tt_buf_str(&key, text);
    tt_buf_c(&key, suffix);
    tt_json_object(w, tt_buf_ok(&key) ? key.ptr : "");
}

static void write_scalar(struct tt_json_writer *w, enum tt_type_kind kind)
{
    static const struct {
        enum tt_type_kind kind;    /* scalars only; TT_TYPE_ANY has no row */
        const char *type, *format; /* OpenAPI names; format may be NULL */
    } scalars[] = {
        {TT_TYPE_STRING, "string", NULL},
        {TT_TYPE_INT32, "integer", "int32"},
        {TT_TYPE_INT64, "integer", "int64"},
        {TT_TYPE_BOOL, "boolean", NULL},
        {TT_TYPE_NUMBER, "number", "double"},
        {TT_TYPE_QUANTITY, "string", NULL},
        {TT_TYPE_TIME, "string", "date-time"},
        {TT_TYPE_MICRO_TIME, "string", "date-time"},
        {TT_TYPE_DURATION, "string", NULL},
        {TT_TYPE_BYTES, "string", "byte"},
        {TT_TYPE_INT_OR_STRING, "string", "int-or-string"},
    };
    for (size_t i = 0; i < sizeof scalars / sizeof scalars[0]; i++) {
        if (scalars[i].kind == kind) {
            tt_json_c(w, "type", scalars[i].type);
            if (scalars[i].format != NULL) {
                tt_json_c(w, "format", scalars[i].format);
            }
        }
    }
    if (kind == TT_TYPE_ANY) {
        tt_json_c(w, "type", "object");
    }
}

static void write_properties(struct tt_json_writer *w, const struct tt_type *type, unsigned depth);

/* Writes the members that describe a type into the open object. */
static void write_type(struct tt_json_writer *w, const struct tt_type *type, unsigned depth)
{
    if (type->kind == TT_TYPE_LIST) {
        tt_json_c(w, "type", "array");
        tt_json_object(w, "items");
        write_type(w, type->item, depth + 1);
        tt_json_object_end(w);
    } else if (type->kind == TT_TYPE_MAP) {
        tt_json_c(w, "type", "object");
        tt_json_object(w, "additionalProperties");
        write_type(w, type->item, depth + 1);
        tt_json_object_end(w);
    } else if (type->kind == TT_TYPE_OBJECT && type->name.len > 0) {
        tt_json_array(w, "allOf");
        tt_json_object(w, NULL);
        write_ref(w, "$ref", type->name, "");
        tt_json_object_end(w);
        tt_json_array_end(w);
    } else if (type->kind == TT_TYPE_OBJECT) {
        tt_json_c(w, "type", "object");
        write_properties(w, type, depth + 1);
    } else {
        write_scalar(w, type->kind);
    }
}

static void write_merge_extensions(struct tt_json_writer *w, const struct tt_field *field)
{
    static const char *const list_types[] = {"atomic", "set", "map"};
    static const char *const strategies[] = {"", "merge", "retainKeys", "merge,retainKeys"};
    if (field->type->kind == TT_TYPE_LIST) {
        tt_json_c(w, "x-kubernetes-list-type", list_types[field->list_type]);
    }
    if (field->list_key_count > 0) {
        tt_json_strs(w, "x-kubernetes-list-map-keys", field->list_keys, field->list_key_count);
    }
    if (field->atomic_map) {
        tt_json_c(w, "x-kubernetes-map-type", "atomic");
    }
    if (field->merge_key.len > 0) {
        tt_json_str(w, "x-kubernetes-patch-merge-key", field->merge_key);
    }
    if (field->patch_strategy != 0) {
        tt_json_c(w, "x-kubernetes-patch-strategy", strategies[field->patch_strategy & 3]);
    }
}

static void write_field(struct tt_json_writer *w, const struct tt_field *field, unsigned depth)
{
    open_object(w, field->name, "");
    if (field->doc.len > 0) {
        tt_json_str(w, "description", field->doc);
    }
    write_type(w, field->type, depth);
    if (field->enum_count > 0 && field->type->kind == TT_TYPE_STRING) {
        tt_json_strs(w, "enum", field->enums, field->enum_count);
    }
    write_merge_extensions(w, field);
    tt_json_object_end(w);
}

static void write_properties(struct tt_json_writer *w, const struct tt_type *type, unsigned depth)
{
    bool required = false;
    if (type->field_count == 0) {
        return; /* Go clients drop an empty map, so the document would not round-trip */
    }
    if (depth > 24) {
        return; /* the writer tracks 63 levels; real unnamed objects nest less */
    }
    tt_json_object(w, "properties");
    for (uint32_t i = 0; i < type->field_count; i++) {
        write_field(w, &type->fields[i], depth);
        required |= type->fields[i].required;
    }
    tt_json_object_end(w);
    if (required) {
        tt_json_array(w, "required");
        for (uint32_t i = 0; i < type->field_count; i++) {
            if (type->fields[i].required) {
                tt_json_str(w, NULL, type->fields[i].name);
            }
        }
        tt_json_array_end(w);
    }
}

static void write_gvk(struct tt_json_writer *w, const char *key, const struct tt_kind *kind,
                      struct tt_str name)
{
    tt_json_object(w, key);
    tt_json_str(w, "group", kind->group);
    tt_json_str(w, "version", kind->version);
    tt_json_str(w, "kind", name);
    tt_json_object_end(w);
}

static const struct tt_kind *kind_of_type(const struct tt_kinds *kinds, const struct tt_type *type)
{
    for (size_t i = 0; i < tt_kinds_count(kinds); i++) {
        if (tt_kinds_at(kinds, i)->type == type) {
            return tt_kinds_at(kinds, i);
        }
    }
    return NULL;
}

/* Writes a value verbatim, because clients compare it with their CRD. */
static void write_raw(struct tt_json_writer *w, struct tt_str name, yyjson_mut_val *val)
{
    TT_AUTO_BUF struct tt_buf key;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&key, TEXT_MAX);
    tt_buf_init(&text, TT_OPENAPI_SIZE_MAX);
    tt_buf_str(&key, name);
    tt_buf_append(&key, "", 1);
    tt_json_mut_write(&text, val);
    if (tt_buf_ok(&key) && tt_buf_ok(&text)) {
        tt_json_raw(w, key.ptr, tt_buf_view(&text));
    }
}

static bool is_implicit_field(const struct tt_type *type, struct tt_str name)
{
    const struct tt_field *field = tt_type_field(type, name);
    return field != NULL && field < type->fields + 3; /* apiVersion, kind, metadata */
}

/* Writes a CRD's schema, plus the fields that every object has. */
static void write_crd_schema(struct tt_json_writer *w, const struct tt_kind *kind)
{
    yyjson_mut_val *properties = yyjson_mut_obj_get(kind->schema, "properties"), *key, *item;
    size_t i, n;
    tt_json_object(w, "properties");
    for (uint32_t k = 0; k < 3; k++) {
        write_field(w, &kind->type->fields[k], 0);
    }
    yyjson_mut_obj_foreach(properties, i, n, key, item)
    {
        if (!is_implicit_field(kind->type, tt_json_mut_str_of(key))) {
            write_raw(w, tt_json_mut_str_of(key), item);
        }
    }
    tt_json_object_end(w);
    yyjson_mut_obj_foreach(kind->schema, i, n, key, item)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        if (!tt_str_eq_c(name, "properties") && !tt_str_eq_c(name, "type") &&
            !tt_str_eq_c(name, "description")) {
            write_raw(w, name, item);
        }
    }
}

static void write_schema(struct tt_json_writer *w, const struct tt_kind *kind,
                         const struct tt_type *type)
{
    struct tt_str doc = kind != NULL ? kind->doc : type->doc;
    open_object(w, type->name, "");
    if (doc.len > 0) {
        tt_json_str(w, "description", doc);
    }
    tt_json_c(w, "type", "object");
    if (type->is_atomic) {
        tt_json_c(w, "x-kubernetes-map-type", "atomic");
    }
    if (kind != NULL && kind->schema != NULL) {
        write_crd_schema(w, kind);
    } else {
        write_properties(w, type, 0);
    }
    if (kind != NULL) {
        tt_json_array(w, "x-kubernetes-group-version-kind");
        write_gvk(w, NULL, kind, kind->kind);
        tt_json_array_end(w);
    }
    tt_json_object_end(w);
}

/* Writes the schema of a kind that accepts any field. `doc` may be NULL. */
static void write_open_schema(struct tt_json_writer *w, const struct tt_kind *kind, const char *doc)
{
    open_object(w, kind->type->name, "");
    if (doc != NULL) {
        tt_json_c(w, "description", doc);
        tt_json_bool(w, "x-kubernetes-preserve-unknown-fields", true);
    }
    tt_json_c(w, "type", "object");
    tt_json_array(w, "x-kubernetes-group-version-kind");
    write_gvk(w, NULL, kind, kind->kind);
    tt_json_array_end(w);
    tt_json_object_end(w);
}

struct schema_size {
    size_t size;
    size_t index; /* in the type set */
};

static int by_size(const void *left, const void *right)
{
    const struct schema_size *a = left, *b = right;
    if (a->size != b->size) {
        return a->size < b->size ? -1 : 1;
    }
    return a->index < b->index ? -1 : 1;
}

/* Returns an owned array that tells for each type of `set` whether its fields are omitted. The
 * smallest schemas are kept, so that large ones cannot displace the others. */
static bool *choose_omitted(const struct type_set *set, const struct tt_kinds *kinds)
{
    bool *is_omitted = tt_xcalloc(set->count + 1, sizeof *is_omitted);
    struct schema_size *sizes = tt_xcalloc(set->count + 1, sizeof *sizes);
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_OPENAPI_SIZE_MAX);
    for (size_t i = 0; i < set->count; i++) {
        const struct tt_kind *kind = kind_of_type(kinds, set->types[i]);
        tt_buf_reset(&text);
        if (kind != NULL && kind->schema != NULL) {
            tt_json_mut_write(&text, kind->schema);
        }
        sizes[i] = (struct schema_size){text.len, i};
    }
    qsort(sizes, set->count, sizeof *sizes, by_size);
    for (size_t i = 0, total = 0; i < set->count; i++) {
        total += sizes[i].size;
        is_omitted[sizes[i].index] = total > SCHEMAS_SIZE_MAX;
    }
    tt_free(sizes);
    return is_omitted;
}

static void write_list_schema(struct tt_json_writer *w, const struct tt_kind *kind)
{
    static const struct tt_str list_meta = {"io.k8s.apimachinery.pkg.apis.meta.v1.ListMeta", 45};
    open_object(w, kind->type->name, "List");
    tt_json_c(w, "type", "object");
    tt_json_object(w, "properties");
    tt_json_object(w, "apiVersion");
    tt_json_c(w, "type", "string");
    tt_json_object_end(w);
    tt_json_object(w, "kind");
    tt_json_c(w, "type", "string");
    tt_json_object_end(w);
    tt_json_object(w, "metadata");
    write_ref(w, "$ref", list_meta, "");
    tt_json_object_end(w);
    tt_json_object(w, "items");
    tt_json_c(w, "type", "array");
    tt_json_object(w, "items");
    write_ref(w, "$ref", kind->type->name, "");
    tt_json_object_end(w);
    tt_json_object_end(w);
    tt_json_object_end(w);
    tt_json_array(w, "x-kubernetes-group-version-kind");
    write_gvk(w, NULL, kind, kind->list_kind);
    tt_json_array_end(w);
    tt_json_object_end(w);
}

static void write_parameter(struct tt_json_writer *w, const char *name, const char *in)
{
    tt_json_object(w, NULL);
    tt_json_c(w, "name", name);
    tt_json_c(w, "in", in);
    if (in[0] == 'p') {
        tt_json_bool(w, "required", true);
    }
    tt_json_object(w, "schema");
    tt_json_c(w, "type", "string");
    tt_json_object_end(w);
    tt_json_object_end(w);
}

static void write_body(struct tt_json_writer *w, const struct tt_kind *kind, bool patch)
{
    static const char *const patches[] = {
        "application/json-patch+json", "application/merge-patch+json",
        "application/apply-patch+yaml", "application/strategic-merge-patch+json"};
    tt_json_object(w, "requestBody");
    tt_json_object(w, "content");
    for (size_t i = 0; patch && i < (kind->has_strategic ? 4u : 3u); i++) {
        tt_json_object(w, patches[i]);
        tt_json_object_end(w);
    }
    if (!patch) {
        tt_json_object(w, "application/json");
        tt_json_object(w, "schema");
        write_ref(w, "$ref", kind->type->name, "");
        tt_json_object_end(w);
        tt_json_object_end(w);
    }
    tt_json_object_end(w);
    tt_json_object_end(w);
}

/* One operation. `action` is the Kubernetes verb. */
struct operation {
    const char *method, *action; /* method is lower case, as in a path item */
    bool writes;                 /* accepts fieldValidation and dryRun */
    bool body;                   /* has a request body: an object or a patch */
    bool list;                   /* responds with a list */
};

static void write_operation(struct tt_json_writer *w, const struct tt_kind *kind,
                            const struct operation *op)
{
    tt_json_object(w, op->method);
    tt_json_c(w, "x-kubernetes-action", op->action);
    write_gvk(w, "x-kubernetes-group-version-kind", kind, kind->kind);
    if (op->writes) {
        tt_json_array(w, "parameters");
        write_parameter(w, "dryRun", "query");
        write_parameter(w, "fieldManager", "query");
        write_parameter(w, "fieldValidation", "query");
        tt_json_array_end(w);
    }
    if (op->body) {
        write_body(w, kind, strcmp(op->method, "patch") == 0);
    }
    tt_json_object(w, "responses");
    tt_json_object(w, "200");
    tt_json_c(w, "description", "OK");
    tt_json_object(w, "content");
    tt_json_object(w, "application/json");
    tt_json_object(w, "schema");
    write_ref(w, "$ref", kind->type->name, op->list ? "List" : "");
    for (int i = 0; i < 6; i++) {
        tt_json_object_end(w); /* schema, media type, content, 200, responses, operation */
    }
}

static void write_path(struct tt_json_writer *w, const struct tt_kind *kind, struct tt_str path,
                       bool item)
{
    static const struct operation collection[] = {
        {"get", "list", false, false, true},
        {"post", "post", true, true, false},
    };
    static const struct operation single[] = {
        {"get", "get", false, false, false},
        {"put", "put", true, true, false},
        {"patch", "patch", true, true, false},
        {"delete", "delete", false, false, false},
    };
    size_t count =
        item ? sizeof single / sizeof single[0] : sizeof collection / sizeof collection[0];
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TEXT_MAX);
    tt_buf_printf(&text, "/%.*s/%s%.*s%s", TT_STR_ARG(path),
                  kind->namespaced ? "namespaces/{namespace}/" : "", TT_STR_ARG(kind->plural),
                  item ? "/{name}" : "");
    tt_json_object(w, tt_buf_ok(&text) ? text.ptr : "");
    for (size_t i = 0; i < count; i++) {
        write_operation(w, kind, item ? &single[i] : &collection[i]);
    }
    if (item || kind->namespaced) {
        tt_json_array(w, "parameters");
        if (item) {
            write_parameter(w, "name", "path");
        }
        if (kind->namespaced) {
            write_parameter(w, "namespace", "path");
        }
        tt_json_array_end(w);
    }
    tt_json_object_end(w);
}

static bool parse_path(struct tt_str path, struct tt_str *ret_group, struct tt_str *ret_version)
{
    struct tt_str part;
    if (!tt_str_cut(&path, '/', &part)) {
        return false;
    }
    if (tt_str_eq(part, TT_STR("api"))) {
        *ret_group = TT_STR("");
        *ret_version = path;
        return true;
    }
    if (!tt_str_eq(part, TT_STR("apis")) || !tt_str_cut(&path, '/', ret_group)) {
        return false;
    }
    *ret_version = path;
    return ret_group->len > 0;
}

static void write_document(struct tt_json_writer *w, const struct tt_kinds *kinds,
                           struct tt_str path, struct tt_str group, struct tt_str version)
{
    struct type_set set = {0};
    tt_json_object(w, NULL);
    tt_json_c(w, "openapi", "3.0.0");
    tt_json_object(w, "info");
    tt_json_c(w, "title", "tutti");
    tt_json_str(w, "version", version);
    tt_json_object_end(w);
    tt_json_object(w, "paths");
    for (size_t i = 0; i < tt_kinds_count(kinds); i++) {
        const struct tt_kind *kind = tt_kinds_at(kinds, i);
        if (tt_str_eq(kind->group, group) && tt_str_eq(kind->version, version)) {
            collect_type(&set, kind->type);
            write_path(w, kind, path, false);
            write_path(w, kind, path, true);
        }
    }
    tt_json_object_end(w);
    tt_json_object(w, "components");
    tt_json_object(w, "schemas");
    const struct tt_type *list_meta =
        tt_kinds_type(kinds, TT_STR("io.k8s.apimachinery.pkg.apis.meta.v1.ListMeta"));
    if (list_meta != NULL) {
        collect_type(&set, list_meta);
    }
    collect_reachable(&set);
    bool *is_omitted = choose_omitted(&set, kinds);
    for (size_t i = 0; i < set.count; i++) {
        const struct tt_kind *kind = kind_of_type(kinds, set.types[i]);
        if (kind != NULL && is_omitted[i]) {
            write_open_schema(w, kind, omitted_doc);
        } else {
            write_schema(w, kind, set.types[i]);
        }
        if (kind != NULL) {
            write_list_schema(w, kind);
        }
    }
    tt_json_object_end(w);
    tt_json_object_end(w);
    tt_json_object_end(w);
    tt_free(is_omitted);
    tt_free(set.types);
}

bool tt_openapi_document(struct tt_buf *buf, const struct tt_kinds *kinds, struct tt_str path)
{
    struct tt_json_writer w;
    struct tt_str group, version;
    if (!parse_path(path, &group, &version) || !tt_kinds_has_group_version(kinds, group, version)) {
        return false;
    }
    tt_json_begin(&w, buf);
    write_document(&w, kinds, path, group, version);
    return true;
}

/* Reports whether a kind preserves unknown fields. Its v2 definition omits the properties, because
 * v2 clients would reject any other field. */
static bool preserves_unknown(const struct tt_kind *kind)
{
    return kind != NULL && kind->schema != NULL &&
           yyjson_mut_is_true(
               yyjson_mut_obj_get(kind->schema, "x-kubernetes-preserve-unknown-fields"));
}

static void write_definition(struct tt_json_writer *w, const struct tt_kinds *kinds,
                             const struct tt_type *type, bool is_omitted)
{
    const struct tt_kind *kind = kind_of_type(kinds, type);
    if (kind != NULL && (is_omitted || preserves_unknown(kind))) {
        write_open_schema(w, kind, is_omitted ? omitted_doc : NULL);
    } else if (kind != NULL && kind->schema != NULL) {
        TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, TT_OPENAPI_SIZE_MAX);
        struct tt_kind reduced = *kind;
        reduced.schema = tt_openapi_v2_schema(arena, kind->schema);
        write_schema(w, &reduced, type);
    } else {
        write_schema(w, kind, type);
    }
}

/* Appends text with its references rewritten for v2. */
static void put_with_v2_refs(struct tt_buf *buf, struct tt_str text)
{
    const struct tt_str prefix = tt_str_c(ref_prefix);
    ptrdiff_t at;
    while ((at = tt_str_find_str(text, prefix)) >= 0) {
        tt_buf_str(buf, tt_str_head(text, (size_t)at));
        tt_buf_c(buf, "#/definitions/");
        text = tt_str_skip(text, (size_t)at + prefix.len);
    }
    tt_buf_str(buf, text);
}

bool tt_openapi_definitions(struct tt_buf *buf, const struct tt_kinds *kinds)
{
    struct type_set set = {0};
    struct tt_json_writer w;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_OPENAPI_SIZE_MAX);
    tt_json_begin(&w, &text);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "swagger", "2.0");
    tt_json_object(&w, "info");
    tt_json_c(&w, "title", "tutti");
    tt_json_c(&w, "version", "v1");
    tt_json_object_end(&w);
    tt_json_object(&w, "paths");
    tt_json_object_end(&w);
    tt_json_object(&w, "definitions");
    for (size_t i = 0; i < tt_kinds_count(kinds); i++) {
        collect_type(&set, tt_kinds_at(kinds, i)->type);
    }
    collect_reachable(&set);
    bool *is_omitted = choose_omitted(&set, kinds);
    for (size_t i = 0; i < set.count; i++) {
        write_definition(&w, kinds, set.types[i], is_omitted[i]);
    }
    tt_json_object_end(&w);
    tt_json_object_end(&w);
    tt_free(is_omitted);
    tt_free(set.types);
    put_with_v2_refs(buf, tt_buf_view(&text));
    return tt_buf_ok(&text);
}

bool tt_openapi_hash(const struct tt_kinds *kinds, struct tt_str path,
                     char out[TT_OPENAPI_HASH_SIZE])
{
    struct tt_str group, version;
    uint64_t hash[2] = {FORMAT, TT_FNV_PRIME * 31};
    bool known = false;
    if (!parse_path(path, &group, &version)) {
        return false;
    }
    for (size_t i = 0; i < tt_kinds_count(kinds); i++) {
        const struct tt_kind *kind = tt_kinds_at(kinds, i);
        if (tt_str_eq(kind->group, group) && tt_str_eq(kind->version, version)) {
            known = true;
            hash[0] = (hash[0] ^ kind->fingerprint) * TT_FNV_PRIME;
            hash[1] = (hash[1] + kind->fingerprint) * 31;
        }
    }
    if (!known) {
        return false;
    }
    uint8_t bytes[16];
    tt_le64_put(bytes, hash[0]);
    tt_le64_put(bytes + 8, hash[1]);
    (void)tt_hex_encode(bytes, sizeof bytes, out); /* 32 characters and a NUL */
    return true;
}

void tt_openapi_index(struct tt_buf *buf, const struct tt_kinds *kinds)
{
    tt_buf_c(buf, "{\"paths\":{");
    const struct tt_kind *previous = NULL;
    for (size_t i = 0; i < tt_kinds_count(kinds); i++) {
        const struct tt_kind *kind = tt_kinds_at(kinds, i);
        char hash[TT_OPENAPI_HASH_SIZE];
        if (previous != NULL && tt_str_eq(previous->api_version, kind->api_version)) {
            continue;
        }
        TT_AUTO_BUF struct tt_buf path;
        tt_buf_init(&path, TEXT_MAX);
        tt_buf_printf(&path, "%s/%.*s", kind->group.len > 0 ? "apis" : "api",
                      TT_STR_ARG(kind->api_version));
        if (tt_openapi_hash(kinds, tt_buf_view(&path), hash)) {
            tt_buf_printf(buf, "%s\"%.*s\":{\"serverRelativeURL\":\"/openapi/v3/%.*s?hash=%s\"}",
                          previous != NULL ? "," : "", TT_STR_ARG(tt_buf_view(&path)),
                          TT_STR_ARG(tt_buf_view(&path)), hash);
        }
        previous = kind;
    }
    tt_buf_c(buf, "}}");
}
