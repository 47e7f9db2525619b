/* Parses the CRD and keeps its spec in the unit. For each served version, the schema becomes a tree
 * of types, and the names and columns become a kind. Defaults follow Kubernetes: the singular is
 * the lower-case kind, and a table without columns shows name and age. Recursion is bounded by the
 * depth limit of parsed documents. */
#include "model/crd/crd.h"

#include "lib/json/find.h"
#include "lib/json/json.h"
#include "model/crd/cel_rules.h"
#include "model/crd/conversion.h"
#include "model/object/renames.h"
#include "model/schema/schema_hash.h"

enum {
    VERSIONS_MAX = 64,
    IMPLICIT_FIELDS = 3, /* apiVersion, kind, metadata */
    SCRATCH_SIZE_MAX = 64 << 20,
};

struct definer {
    struct kinds_unit *unit;        /* under construction */
    const struct tt_type *metadata; /* borrowed */
    yyjson_mut_val *spec;           /* the CRD's spec; in the unit */
    uint64_t fingerprint;           /* hash of the CRD */
    uint64_t spec_hash;             /* hash of its spec */
    uint64_t revision;              /* of the CRD's row; 0 while it is deleting */
    bool is_full;                   /* a string did not fit; the unit is unusable */
    struct tt_err *err;             /* borrowed */
};

static const struct {
    const char *name;    /* schema type name */
    struct tt_type type; /* shared by all fields of this type */
} scalars[] = {
    {"string", {.kind = TT_TYPE_STRING, .by_schema = true}},
    {"integer", {.kind = TT_TYPE_INT64, .by_schema = true}},
    {"number", {.kind = TT_TYPE_NUMBER, .by_schema = true}},
    {"boolean", {.kind = TT_TYPE_BOOL, .by_schema = true}},
};
static const struct tt_type int_or_string = {.kind = TT_TYPE_INT_OR_STRING, .by_schema = true};
static const struct tt_type any_type = {.kind = TT_TYPE_ANY, .by_schema = true};

static int define_type(struct definer *d, yyjson_mut_val *schema, const struct tt_type **ret);

static int fail_too_large(struct definer *d)
{
    return TT_FAIL(d->err, TT_ETOOLARGE, "the schemas exceed %d MiB", UNIT_SIZE_MAX >> 20);
}

static yyjson_mut_val *keyword(yyjson_mut_val *schema, const char *name)
{
    return yyjson_mut_obj_get(schema, name);
}

static bool is_on(yyjson_mut_val *schema, const char *name)
{
    return yyjson_mut_get_bool(keyword(schema, name));
}

/* Converts a JSON array of strings to a list. The strings are borrowed from the parsed CRD. */
static int list_of(struct definer *d, yyjson_mut_val *list, const struct tt_str **ret_list,
                   uint16_t *ret_count)
{
    size_t count = yyjson_mut_arr_size(list), i, n;
    yyjson_mut_val *item;
    if (count == 0) {
        return TT_OK;
    }
    struct tt_str *copy =
        count < UINT16_MAX ? tt_arena_alloc(d->unit->arena, count * sizeof *copy) : NULL;
    if (copy == NULL) {
        return fail_too_large(d);
    }
    yyjson_mut_arr_foreach(list, i, n, item)
    {
        copy[i] = tt_json_mut_str_of(item);
    }
    *ret_list = copy;
    *ret_count = (uint16_t)count;
    return TT_OK;
}

/* ---- types ---- */

static int define_default(struct definer *d, yyjson_mut_val *fallback, struct tt_field *field)
{
    TT_AUTO_BUF struct tt_buf text = {0};
    yyjson_doc *doc = NULL;
    if (fallback == NULL) {
        return TT_OK;
    }
    tt_buf_init(&text, UNIT_SIZE_MAX);
    tt_json_mut_write(&text, fallback);
    int r = tt_buf_ok(&text) ? tt_json_read(d->unit->arena, tt_buf_view(&text), &doc, d->err)
                             : fail_too_large(d);
    field->default_value = r == TT_OK ? yyjson_doc_get_root(doc) : NULL;
    return r;
}

static int define_field(struct definer *d, struct tt_str name, yyjson_mut_val *schema,
                        struct tt_field *field)
{
    struct tt_str list = tt_json_mut_get_text(schema, "x-kubernetes-list-type");
    *field = (struct tt_field){
        .name = name,
        .pointer = true, /* zero values are preserved */
        .nullable = is_on(schema, "nullable"),
        .atomic_map = tt_str_eq_c(tt_json_mut_get_text(schema, "x-kubernetes-map-type"), "atomic"),
        .list_type = tt_str_eq_c(list, "map")   ? TT_LIST_MAP
                     : tt_str_eq_c(list, "set") ? TT_LIST_SET
                                                : TT_LIST_ATOMIC,
    };
    int r = list_of(d, keyword(schema, "x-kubernetes-list-map-keys"), &field->list_keys,
                    &field->list_key_count);
    if (r == TT_OK) {
        r = define_default(d, keyword(schema, "default"), field);
    }
    return r == TT_OK ? define_type(d, schema, &field->type) : r;
}

static const struct tt_type *string_type(void)
{
    return &scalars[0].type;
}

/* Fills in apiVersion, kind and metadata, which every resource has regardless of its schema.
 * Returns their count. */
static uint32_t implicit_fields(const struct definer *d, struct tt_field fields[IMPLICIT_FIELDS])
{
    fields[0] = (struct tt_field){.name = TT_STR("apiVersion"),
                                  .type = string_type(),
                                  .doc = TT_STR("APIVersion defines the group and version of the "
                                                "schema that the object is written in."),
                                  .pointer = true};
    fields[1] = (struct tt_field){.name = TT_STR("kind"),
                                  .type = string_type(),
                                  .doc = TT_STR("Kind of the object; CamelCase."),
                                  .pointer = true};
    fields[2] = (struct tt_field){.name = TT_STR("metadata"),
                                  .type = d->metadata,
                                  .doc = TT_STR("Standard object's metadata."),
                                  .pointer = true};
    return IMPLICIT_FIELDS;
}

static bool is_implicit_field(struct tt_str name)
{
    return tt_str_eq_c(name, "apiVersion") || tt_str_eq_c(name, "kind") ||
           tt_str_eq_c(name, "metadata");
}

/* Defines an object type. is_resource adds apiVersion, kind and metadata. */
static int define_object(struct definer *d, yyjson_mut_val *schema, bool is_resource,
                         struct tt_type *type)
{
    yyjson_mut_val *properties = keyword(schema, "properties"), *key, *item;
    size_t size = yyjson_mut_obj_size(properties) + IMPLICIT_FIELDS, i, n;
    struct tt_field *fields =
        size < UINT16_MAX / 2 ? tt_arena_alloc(d->unit->arena, size * sizeof *fields) : NULL;
    if (fields == NULL) {
        return fail_too_large(d);
    }
    uint32_t count = is_resource ? implicit_fields(d, fields) : 0;
    yyjson_mut_obj_foreach(properties, i, n, key, item)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        if (is_resource && is_implicit_field(name)) {
            continue;
        }
        int r = define_field(d, name, item, &fields[count]);
        if (r != TT_OK) {
            return r;
        }
        type->has_defaults |=
            fields[count].default_value != NULL || fields[count].type->has_defaults;
        count++;
    }
    type->keeps_unknown = is_on(schema, "x-kubernetes-preserve-unknown-fields");
    type->fields = fields;
    type->field_count = count;
    return kinds_type_index(d->unit->arena, type) ? TT_OK : fail_too_large(d);
}

static int define_container(struct definer *d, yyjson_mut_val *schema, struct tt_type *type)
{
    yyjson_mut_val *others = keyword(schema, "additionalProperties");
    int r = TT_OK;
    if (type->kind == TT_TYPE_LIST) {
        r = define_type(d, keyword(schema, "items"), &type->item);
    } else if (yyjson_mut_is_obj(others) || yyjson_mut_get_bool(others)) {
        type->kind = TT_TYPE_MAP;
        type->item = &any_type;
        r = yyjson_mut_is_obj(others) ? define_type(d, others, &type->item) : TT_OK;
    } else {
        return define_object(d, schema, is_on(schema, "x-kubernetes-embedded-resource"), type);
    }
    type->has_defaults = r == TT_OK && type->item->has_defaults;
    return r;
}

static int define_type(struct definer *d, yyjson_mut_val *schema, const struct tt_type **ret)
{
    struct tt_str name = tt_json_mut_get_text(schema, "type");
    if (is_on(schema, "x-kubernetes-int-or-string")) {
        *ret = &int_or_string;
        return TT_OK;
    }
    for (size_t i = 0; i < sizeof scalars / sizeof scalars[0]; i++) {
        if (tt_str_eq_c(name, scalars[i].name)) {
            *ret = &scalars[i].type;
            return TT_OK;
        }
    }
    if (name.len == 0) {
        *ret = &any_type;
        return TT_OK;
    }
    struct tt_type *type = tt_arena_alloc(d->unit->arena, sizeof *type);
    if (type == NULL) {
        return fail_too_large(d);
    }
    *type = (struct tt_type){.kind = tt_str_eq_c(name, "array") ? TT_TYPE_LIST : TT_TYPE_OBJECT,
                             .by_schema = true};
    *ret = type;
    return define_container(d, schema, type);
}

/* ---- kinds ---- */

/* Wraps a string allocated in the unit. For NULL, returns "" and marks the unit as full, which is
 * reported at the end. */
static struct tt_str keep(struct definer *d, const char *text)
{
    d->is_full |= text == NULL;
    return text != NULL ? tt_str_c(text) : TT_STR("");
}

/* Returns the OpenAPI type name: "stable.example.com", "v1", "CronTab" ->
 * "com.example.stable.v1.CronTab". */
static struct tt_str type_name(struct definer *d, const struct tt_kind *kind)
{
    TT_AUTO_BUF struct tt_buf name;
    tt_buf_init(&name, 1024);
    size_t end = kind->group.len;
    for (size_t at = end; at > 0; at--) {
        if (at == 1 || kind->group.ptr[at - 1] == '.') {
            size_t from = at == 1 && kind->group.ptr[0] != '.' ? 0 : at;
            tt_buf_str(&name, tt_str(kind->group.ptr + from, end - from));
            tt_buf_char(&name, '.');
            end = at - 1;
        }
    }
    tt_buf_printf(&name, "%.*s.%.*s", TT_STR_ARG(kind->version), TT_STR_ARG(kind->kind));
    return keep(d, tt_buf_ok(&name) ? tt_arena_strndup(d->unit->arena, name.ptr, name.len) : NULL);
}

static int define_columns(struct definer *d, struct tt_kind *kind, yyjson_mut_val *list)
{
    size_t count = yyjson_mut_arr_size(list), i, n;
    yyjson_mut_val *item;
    if (count == 0) {
        return TT_OK; /* name and age */
    }
    struct tt_column *columns =
        count < UINT16_MAX ? tt_arena_alloc(d->unit->arena, (count + 1) * sizeof *columns) : NULL;
    if (columns == NULL) {
        return fail_too_large(d);
    }
    columns[0] = (struct tt_column){.name = TT_STR("Name"),
                                    .type = TT_STR("string"),
                                    .format = TT_STR("name"),
                                    .doc = TT_STR("Name of the object."),
                                    .value = TT_STR(".metadata.name")};
    yyjson_mut_arr_foreach(list, i, n, item)
    {
        columns[i + 1] =
            (struct tt_column){.name = tt_json_mut_get_text(item, "name"),
                               .type = tt_json_mut_get_text(item, "type"),
                               .format = tt_json_mut_get_text(item, "format"),
                               .doc = tt_json_mut_get_text(item, "description"),
                               .value = tt_json_mut_get_text(item, "jsonPath"),
                               .priority = (int32_t)tt_json_mut_get_i64(item, "priority", 0)};
    }
    kind->columns = columns;
    kind->column_count = (uint16_t)(count + 1);
    return TT_OK;
}

static int define_subresources(struct definer *d, struct tt_kind *kind, yyjson_mut_val *sub)
{
    struct tt_subresource *list = tt_arena_alloc(d->unit->arena, 2 * sizeof *list);
    yyjson_mut_val *scale = keyword(sub, "scale");
    if (list == NULL) {
        return fail_too_large(d);
    }
    kind->subresources = list;
    kind->has_status = keyword(sub, "status") != NULL;
    if (kind->has_status) {
        /* Roles can grant the kinds of Terraform providers only by a wildcard, which also matches
         * status. Only the built-in controller writes their status. */
        bool is_generated = tt_str_eq_c(kind->group, "terraform.tutti.dev");
        list[kind->subresource_count++] = (struct tt_subresource){
            .name = TT_STR("status"), .verbs = tt_str_c(is_generated ? "get" : "get,patch,update")};
    }
    if (scale != NULL) {
        list[kind->subresource_count++] =
            (struct tt_subresource){.name = TT_STR("scale"),
                                    .kind = TT_STR("Scale"),
                                    .group = TT_STR("autoscaling"),
                                    .version = TT_STR("v1"),
                                    .verbs = TT_STR("get,patch,update")};
        kind->scale = (struct tt_scale_paths){tt_json_mut_get_text(scale, "specReplicasPath"),
                                              tt_json_mut_get_text(scale, "statusReplicasPath"),
                                              tt_json_mut_get_text(scale, "labelSelectorPath")};
    }
    return TT_OK;
}

static int define_selectors(struct definer *d, struct tt_kind *kind, yyjson_mut_val *list)
{
    size_t count = yyjson_mut_arr_size(list), i, n;
    yyjson_mut_val *item;
    struct tt_str *paths =
        count < 64 ? tt_arena_alloc(d->unit->arena, (count + 2) * sizeof *paths) : NULL;
    if (paths == NULL) {
        return fail_too_large(d);
    }
    paths[0] = TT_STR("metadata.name");
    paths[1] = TT_STR("metadata.namespace");
    yyjson_mut_arr_foreach(list, i, n, item)
    {
        struct tt_str path = tt_json_mut_get_text(item, "jsonPath");
        paths[i + 2] = tt_str_skip(path, tt_str_starts(path, TT_STR(".")) ? 1 : 0);
    }
    kind->field_selectors = paths;
    kind->field_selector_count = (uint16_t)(count + 2);
    return TT_OK;
}

static struct tt_str lower(struct definer *d, struct tt_str text)
{
    char *copy = tt_arena_strndup(d->unit->arena, text.ptr, text.len);
    for (size_t i = 0; copy != NULL && i < text.len; i++) {
        copy[i] = (char)(copy[i] >= 'A' && copy[i] <= 'Z' ? copy[i] - 'A' + 'a' : copy[i]);
    }
    return keep(d, copy);
}

static void define_names(struct definer *d, struct tt_kind *kind)
{
    yyjson_mut_val *names = keyword(d->spec, "names");
    struct tt_arena *arena = d->unit->arena;
    kind->group = tt_json_mut_get_text(d->spec, "group");
    kind->kind = tt_json_mut_get_text(names, "kind");
    kind->plural = tt_json_mut_get_text(names, "plural");
    kind->singular = tt_json_mut_get_text(names, "singular");
    kind->list_kind = tt_json_mut_get_text(names, "listKind");
    if (kind->singular.len == 0) {
        kind->singular = lower(d, kind->kind);
    }
    if (kind->list_kind.len == 0) {
        kind->list_kind = keep(d, tt_arena_printf(arena, "%.*sList", TT_STR_ARG(kind->kind)));
    }
    kind->api_version = keep(
        d, tt_arena_printf(arena, "%.*s/%.*s", TT_STR_ARG(kind->group), TT_STR_ARG(kind->version)));
    kind->head =
        keep(d, tt_arena_printf(arena, "{\"kind\":\"%.*s\",\"apiVersion\":\"%.*s\",\"metadata\":{",
                                TT_STR_ARG(kind->kind), TT_STR_ARG(kind->api_version)));
}

static int define_kind(struct definer *d, yyjson_mut_val *version, struct tt_kind *kind)
{
    yyjson_mut_val *names = keyword(d->spec, "names");
    yyjson_mut_val *schema = tt_json_mut_get(version, "schema.openAPIV3Schema");
    struct tt_type *type = tt_arena_alloc(d->unit->arena, sizeof *type);
    if (type == NULL) {
        return fail_too_large(d);
    }
    *type = (struct tt_type){.kind = TT_TYPE_OBJECT, .by_schema = true};
    *kind = (struct tt_kind){
        .version = tt_json_mut_get_text(version, "name"),
        .verbs = TT_STR("create,delete,deletecollection,get,list,patch,update,watch"),
        .doc = tt_json_mut_get_text(schema, "description"),
        .type = type,
        .schema = schema,
        .namespaced = tt_str_eq_c(tt_json_mut_get_text(d->spec, "scope"), "Namespaced"),
        .has_generation = true,
        .defined_at = d->revision,
        .fingerprint = d->fingerprint,
        .is_other_version = !is_on(version, "storage"),
    };
    define_names(d, kind);
    type->name = type_name(d, kind);
    if (is_on(version, "served")) {
        d->unit->types[d->unit->type_count++] = type;
    }
    int r = define_object(d, schema, true, type);
    if (r == TT_OK) {
        r = list_of(d, keyword(names, "shortNames"), &kind->short_names, &kind->short_name_count);
    }
    if (r == TT_OK) {
        r = list_of(d, keyword(names, "categories"), &kind->categories, &kind->category_count);
    }
    if (r == TT_OK) {
        r = define_columns(d, kind, keyword(version, "additionalPrinterColumns"));
    }
    if (r == TT_OK) {
        r = define_subresources(d, kind, keyword(version, "subresources"));
    }
    return r != TT_OK ? r : define_selectors(d, kind, keyword(version, "selectableFields"));
}

static void define_conversion(struct definer *d, struct tt_kind *kind,
                              const struct tt_kind *storage)
{
    TT_CONTAINER_OF(kind, struct schema_kind, kind)->storage = storage != NULL ? storage : kind;
    yyjson_mut_val *conversion = keyword(d->spec, "conversion");
    size_t size = d->unit->kind_count * sizeof(struct tt_kind *);
    struct tt_kind **siblings = tt_arena_alloc(d->unit->arena, size + 1);
    if (siblings == NULL) {
        d->is_full = true;
        return;
    }
    memcpy(siblings, d->unit->kinds, size);
    kind->siblings = (const struct tt_kind *const *)siblings;
    kind->sibling_count = d->unit->kind_count;
    kind->conversion = tt_str_eq_c(tt_json_mut_get_text(conversion, "strategy"), "Webhook")
                           ? keyword(conversion, "webhook")
                           : NULL;
}

/* Links the served versions to each other and to the storage version. */
static void link_versions(struct definer *d, struct tt_kind *storage)
{
    bool has_primary = false;
    for (size_t k = 0; k < d->unit->kind_count; k++) {
        define_conversion(d, d->unit->kinds[k], storage);
        has_primary |= !d->unit->kinds[k]->is_other_version;
    }
    if (!has_primary && storage != NULL) {
        define_conversion(d, storage, storage);
    }
    /* Code that iterates over all objects needs one primary version of each kind, even if the
     * storage version is not served. */
    if (!has_primary && d->unit->kind_count > 0) {
        d->unit->kinds[0]->is_other_version = false;
    }
}

static int define_versions(struct definer *d)
{
    size_t i, n;
    yyjson_mut_val *version;
    struct tt_kind *storage = NULL;
    int r = TT_OK;
    yyjson_mut_arr_foreach(keyword(d->spec, "versions"), i, n, version)
    {
        if ((!is_on(version, "served") && !is_on(version, "storage")) || r != TT_OK) {
            continue;
        }
        struct schema_kind *whole = tt_arena_alloc(d->unit->arena, sizeof *whole);
        if (whole == NULL || d->unit->kind_count == VERSIONS_MAX) {
            return fail_too_large(d);
        }
        whole->spec_hash = d->spec_hash;
        r = define_kind(d, version, &whole->kind);
        if (r == TT_OK &&
            !schema_rules_compile(d->unit->arena, whole->kind.schema, &whole->rules)) {
            r = fail_too_large(d);
        }
        d->unit->names = &whole->kind;
        storage = is_on(version, "storage") ? &whole->kind : storage;
        if (is_on(version, "served")) {
            d->unit->kinds[d->unit->kind_count++] = &whole->kind;
        }
    }
    if (r == TT_OK) {
        link_versions(d, storage);
    }
    return r;
}

int kinds_unit_define(const struct tt_definition *definition, const struct tt_type *metadata,
                      struct kinds_unit **ret_unit, struct tt_err *err)
{
    yyjson_mut_doc *doc = NULL;
    TT_AUTO(tt_arena) scratch = tt_arena_new(64 << 10, SCRATCH_SIZE_MAX);
    struct kinds_unit *unit = kinds_unit_new(VERSIONS_MAX, VERSIONS_MAX);
    struct definer d = {.unit = unit, .metadata = metadata, .err = err};
    int r = tt_json_parse(scratch, definition->json, TT_JSON_DUPLICATES_REJECT, NULL, &doc, err);
    if (r == TT_OK) {
        yyjson_mut_val *root = yyjson_mut_doc_get_root(doc);
        tt_renames_convert(root, TT_SPELLING_CURRENT);
        yyjson_mut_doc *own = tt_json_new(unit->arena);
        d.spec = own != NULL ? tt_json_copy(own, keyword(root, "spec")) : NULL;
        d.fingerprint = kinds_fingerprint(0, definition->json);
        d.spec_hash = kinds_fingerprint(0, tt_json_find_value(definition->json, TT_STR("spec")));
        d.revision = tt_json_mut_get(root, "metadata.deletionTimestamp") ? 0 : definition->revision;
        int64_t generation = tt_json_mut_get_i64(root, "metadata.generation", 0);
        bool ok = d.spec != NULL && tt_versions_define(own, d.spec, generation);
        r = ok ? TT_OK : fail_too_large(&d);
    }
    if (r == TT_OK) {
        r = define_versions(&d);
    }
    if (r == TT_OK && d.is_full) {
        r = fail_too_large(&d);
    }
    if (r != TT_OK) {
        kinds_unit_free(unit);
        return r;
    }
    kinds_unit_sort(unit);
    *ret_unit = unit;
    return TT_OK;
}

bool tt_kinds_serves_unchanged(const struct tt_kinds *kinds, const struct tt_kind *kind)
{
    const struct tt_kind *served =
        tt_kinds_resource(kinds, kind->group, kind->version, kind->plural);
    return served != NULL && TT_CONTAINER_OF(served, struct schema_kind, kind)->spec_hash ==
                                 TT_CONTAINER_OF(kind, struct schema_kind, kind)->spec_hash;
}

bool tt_definition_has_version(yyjson_mut_val *root, struct tt_str name)
{
    yyjson_mut_val *versions = tt_json_mut_get(root, "spec.versions"), *version;
    size_t i, n;
    yyjson_mut_arr_foreach(versions, i, n, version)
    {
        if (tt_str_eq(tt_json_mut_get_text(version, "name"), name)) {
            return true;
        }
    }
    return false;
}

bool tt_definition_lists_stored(yyjson_mut_val *root, struct tt_str name)
{
    yyjson_mut_val *versions = tt_json_mut_get(root, "status.storedVersions"), *version;
    size_t i, n;
    yyjson_mut_arr_foreach(versions, i, n, version)
    {
        if (tt_str_eq(tt_json_mut_str_of(version), name)) {
            return true;
        }
    }
    return false;
}
