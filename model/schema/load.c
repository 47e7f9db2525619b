/* Builds types from the built-in schema files; model/crd/crd.c handles CRDs.
 * The first pass creates an empty struct for every named type, so that types can refer to each
 * other in any order and recursively. The second pass fills in the fields. A final pass marks the
 * types that have defaults at any depth, so that defaulting can skip the others. Malformed JSON, an
 * unknown type or validator, or a duplicate name discards the unit. */
#include "model/schema/load.h"

#include <stdlib.h>

#include "base/hash.h"
#include "base/intmath.h"
#include "base/map.h"
#include "lib/json/json.h"
#include "model/kinds/area.h"
#include "model/schema/schema_hash.h"
#include "model/schema/validation.h"

enum { SCRATCH_SIZE_MAX = 16 << 20, INLINE_DEPTH_MAX = 16, UNIT_TEXTS_MAX = 1 << 17 };

struct loader {
    struct kinds_unit *unit;       /* under construction */
    const struct kinds_unit *base; /* borrowed; searched after unit; may be NULL */
    struct tt_arena *scratch;      /* holds the parsed files */
    struct tt_map *texts;          /* interned strings; half of them repeat */
    const char *file;              /* current file */
    struct tt_str type_name;       /* current type */
    unsigned depth;                /* nesting of inline objects */
    bool is_full;                  /* a string did not fit; the unit is unusable */
    struct tt_err *err;            /* borrowed */
};

static const struct {
    const char *name;    /* name in schemas */
    struct tt_type type; /* shared by all fields of this type */
} scalars[] = {
    {"string", {.kind = TT_TYPE_STRING}},
    {"int32", {.kind = TT_TYPE_INT32}},
    {"int64", {.kind = TT_TYPE_INT64}},
    {"bool", {.kind = TT_TYPE_BOOL}},
    {"number", {.kind = TT_TYPE_NUMBER}},
    {"quantity", {.kind = TT_TYPE_QUANTITY}},
    {"intOrString", {.kind = TT_TYPE_INT_OR_STRING}},
    {"time", {.kind = TT_TYPE_TIME}},
    {"microTime", {.kind = TT_TYPE_MICRO_TIME}},
    {"duration", {.kind = TT_TYPE_DURATION}},
    {"bytes", {.kind = TT_TYPE_BYTES}},
    {"any", {.kind = TT_TYPE_ANY}},
};
static const struct {
    struct tt_str prefix, full_name; /* abbreviation and full package name */
} packages[] = {
    {{"core.", 5}, {"io.k8s.api.core.v1.", 19}},
    {{"meta.", 5}, {"io.k8s.apimachinery.pkg.apis.meta.v1.", 37}},
};

static int fill_type(struct loader *l, struct tt_type *type, yyjson_val *body);

static int fail_too_large(struct loader *l)
{
    return TT_FAIL(l->err, TT_ETOOLARGE, "schema %s: exceeds the size limit of a unit", l->file);
}

static int fail_invalid(struct loader *l, struct tt_str what, const char *why)
{
    if (l->is_full) { /* a dropped string caused the error */
        return fail_too_large(l);
    }
    return TT_FAIL(l->err, TT_EINVALID, "schema %s: %.*s: %.*s %s", l->file,
                   TT_STR_ARG(l->type_name), TT_STR_ARG(what), why);
}

/* Interns a string in the unit. Returns "" if the unit is full, which load_all reports at the
 * end. */
static struct tt_str intern(struct loader *l, struct tt_str s)
{
    char *copy = s.len > 0 ? tt_map_get(l->texts, s) : NULL;
    if (copy == NULL && s.len > 0) {
        copy = tt_arena_strndup(l->unit->arena, s.ptr, s.len);
        l->is_full |= copy == NULL || tt_map_set(l->texts, s, copy, NULL) != TT_OK;
    }
    return copy != NULL ? tt_str(copy, s.len) : TT_STR("");
}

static struct tt_str intern_member(struct loader *l, yyjson_val *obj, const char *name)
{
    return intern(l, tt_json_str_of(yyjson_obj_get(obj, name)));
}

/* Copies an array of strings into the unit. Leaves the outputs unchanged if it is absent. */
static int intern_list(struct loader *l, yyjson_val *obj, const char *name,
                       const struct tt_str **ret_list, uint16_t *ret_count)
{
    yyjson_val *list = yyjson_obj_get(obj, name);
    size_t count = yyjson_arr_size(list), i, n;
    if (count == 0) {
        return TT_OK;
    }
    struct tt_str *copy =
        count < UINT16_MAX ? tt_arena_alloc(l->unit->arena, count * sizeof *copy) : NULL;
    if (copy == NULL) {
        return fail_too_large(l);
    }
    yyjson_val *item;
    yyjson_arr_foreach(list, i, n, item)
    {
        copy[i] = intern(l, tt_json_str_of(item));
    }
    *ret_list = copy;
    *ret_count = (uint16_t)count;
    return TT_OK;
}

/* Copies a default value into its own document in the unit, because it outlives the parsed file. */
static int copy_value(struct loader *l, yyjson_val *val, yyjson_val **ret)
{
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, 64 << 10);
    tt_json_write(&buf, val);
    yyjson_doc *doc = NULL;
    if (!tt_buf_ok(&buf)) {
        return fail_too_large(l);
    }
    int r = tt_json_read(l->unit->arena, tt_buf_view(&buf), &doc, l->err);
    if (r == TT_OK) {
        *ret = yyjson_doc_get_root(doc);
    }
    return r;
}

uint64_t kinds_fingerprint(uint64_t before, struct tt_str text)
{
    return tt_fnv1a_str(before ^ TT_FNV_OFFSET_BASIS, text);
}

static int cmp_type(const void *a, const void *b)
{
    struct tt_type *const *x = a, *const *y = b;
    return tt_str_cmp((*x)->name, (*y)->name);
}

const struct tt_type *kinds_unit_type(const struct kinds_unit *unit, struct tt_str name)
{
    size_t low = 0, high = unit->type_count;
    while (low < high) {
        size_t mid = low + (high - low) / 2;
        int c = tt_str_cmp(unit->types[mid]->name, name);
        if (c == 0) {
            return unit->types[mid];
        }
        low = c < 0 ? mid + 1 : low;
        high = c < 0 ? high : mid;
    }
    return NULL;
}

static const struct tt_type *find_named(struct loader *l, struct tt_str name)
{
    const struct tt_type *type = kinds_unit_type(l->unit, name);
    return type != NULL || l->base == NULL ? type : kinds_unit_type(l->base, name);
}

/* Resolves a type name: "PodSpec" in the current package, "core.PodSpec", or a full name. */
static const struct tt_type *find_type(struct loader *l, struct tt_str name)
{
    const struct tt_type *type = find_named(l, name);
    char text[256];
    struct tt_str head = TT_STR("");
    for (size_t i = 0; type == NULL && i < sizeof packages / sizeof packages[0]; i++) {
        if (tt_str_starts(name, packages[i].prefix)) {
            head = packages[i].full_name;
            name = tt_str_skip(name, packages[i].prefix.len);
        }
    }
    if (type == NULL && head.len == 0) {
        for (size_t i = 0; i < l->type_name.len; i++) {
            head = l->type_name.ptr[i] == '.' ? tt_str_head(l->type_name, i + 1) : head;
        }
    }
    if (type == NULL && head.len + name.len < sizeof text) {
        memcpy(text, head.ptr, head.len);
        memcpy(text + head.len, name.ptr, name.len);
        type = find_named(l, tt_str(text, head.len + name.len));
    }
    return type;
}

static struct tt_type *new_type(struct loader *l, enum tt_type_kind kind)
{
    struct tt_type *type = tt_arena_alloc(l->unit->arena, sizeof *type);
    if (type != NULL) {
        *type = (struct tt_type){.kind = kind};
    }
    return type;
}

/* Parses a type expression: "[]string", "map[quantity]", "PodSpec", or "object", whose fields are
 * inline in body. */
static int parse_type(struct loader *l, struct tt_str text, yyjson_val *body,
                      const struct tt_type **ret)
{
    bool is_list = tt_str_starts(text, TT_STR("[]"));
    bool is_map = tt_str_starts(text, TT_STR("map[")) && tt_str_ends(text, TT_STR("]"));
    if (is_list || is_map) {
        struct tt_str inner = is_list ? tt_str_skip(text, 2) : tt_str(text.ptr + 4, text.len - 5);
        struct tt_type *type = new_type(l, is_list ? TT_TYPE_LIST : TT_TYPE_MAP);
        *ret = type;
        return type != NULL ? parse_type(l, inner, body, &type->item) : fail_too_large(l);
    }
    for (size_t i = 0; i < sizeof scalars / sizeof scalars[0]; i++) {
        if (tt_str_eq_c(text, scalars[i].name)) {
            *ret = &scalars[i].type;
            return TT_OK;
        }
    }
    if (tt_str_eq(text, TT_STR("object"))) {
        struct tt_type *type = new_type(l, TT_TYPE_OBJECT);
        if (type == NULL || l->depth == INLINE_DEPTH_MAX) {
            return fail_too_large(l);
        }
        type->has_defaults = true; /* propagate_defaults visits only named types */
        l->depth++;
        int r = fill_type(l, type, body);
        l->depth--;
        *ret = type;
        return r;
    }
    *ret = find_type(l, text);
    return *ret != NULL ? TT_OK : fail_invalid(l, text, "is not a known type");
}

static void fill_limits(struct tt_field *field, yyjson_val *body)
{
    field->has_min = tt_json_to_i64(yyjson_obj_get(body, "min"), &field->min);
    field->has_max = tt_json_to_i64(yyjson_obj_get(body, "max"), &field->max);
    field->required = yyjson_get_bool(yyjson_obj_get(body, "required"));
    field->nullable = yyjson_get_bool(yyjson_obj_get(body, "nullable"));
    field->atomic_map = yyjson_get_bool(yyjson_obj_get(body, "atomic"));
    field->pointer = yyjson_get_bool(yyjson_obj_get(body, "pointer"));
    field->proto = (uint32_t)tt_json_get_i64(body, "proto", 0);
    field->proto_inline = (uint32_t)tt_json_get_i64(body, "inline", 0);
    struct tt_str list = tt_json_str_of(yyjson_obj_get(body, "list"));
    field->list_type = tt_str_eq(list, TT_STR("map"))   ? TT_LIST_MAP
                       : tt_str_eq(list, TT_STR("set")) ? TT_LIST_SET
                                                        : TT_LIST_ATOMIC;
    struct tt_str patch = tt_json_str_of(yyjson_obj_get(body, "patch")), part;
    while (tt_str_cut(&patch, ',', &part)) {
        field->patch_strategy |= tt_str_eq(part, TT_STR("merge")) ? TT_PATCH_MERGE : 0;
        field->patch_strategy |= tt_str_eq(part, TT_STR("retainKeys")) ? TT_PATCH_RETAIN_KEYS : 0;
    }
}

static int fill_field(struct loader *l, struct tt_field *field, struct tt_str name,
                      yyjson_val *body)
{
    *field = (struct tt_field){.name = intern(l, name)};
    fill_limits(field, body);
    field->doc = intern_member(l, body, "doc");
    field->format = intern_member(l, body, "format");
    field->merge_key = intern_member(l, body, "mergeKey");
    int r = intern_list(l, body, "enum", &field->enums, &field->enum_count);
    if (r == TT_OK) {
        r = intern_list(l, body, "listKeys", &field->list_keys, &field->list_key_count);
    }
    yyjson_val *fallback = yyjson_obj_get(body, "default");
    if (r == TT_OK && fallback != NULL) {
        r = copy_value(l, fallback, &field->default_value);
    }
    struct tt_str type = tt_json_str_of(yyjson_obj_get(body, "type"));
    if (r == TT_OK && type.len == 0) {
        return fail_invalid(l, name, "has no type");
    }
    return r == TT_OK ? parse_type(l, type, body, &field->type) : r;
}

/* The table is at most half full, which keeps probe sequences short. */
bool kinds_type_index(struct tt_arena *arena, struct tt_type *type)
{
    uint32_t size = 4;
    while (size < type->field_count * 2) {
        size *= 2;
    }
    uint16_t *slots = tt_arena_alloc(arena, size * sizeof *slots);
    if (slots == NULL) {
        return false;
    }
    memset(slots, 0, size * sizeof *slots);
    for (uint32_t i = 0; i < type->field_count; i++) {
        uint32_t at = kinds_field_hash(type->fields[i].name) & (size - 1);
        while (slots[at] != 0) {
            at = (at + 1) & (size - 1);
        }
        slots[at] = (uint16_t)(i + 1);
    }
    type->slots = slots;
    type->slot_mask = size - 1;
    return true;
}

static int fill_validators(struct loader *l, struct tt_type *type, yyjson_val *rules)
{
    size_t count = yyjson_arr_size(rules), i, n;
    if (count == 0) {
        return TT_OK;
    }
    const struct tt_rule **copy = tt_arena_alloc(l->unit->arena, count * sizeof(struct tt_rule *));
    if (copy == NULL) {
        return fail_too_large(l);
    }
    yyjson_val *item;
    yyjson_arr_foreach(rules, i, n, item)
    {
        copy[i] = kinds_rule(tt_json_str_of(item));
        if (copy[i] == NULL) {
            return fail_invalid(l, tt_json_str_of(item), "is not a known rule");
        }
    }
    type->rules = copy;
    type->rule_count = (uint32_t)count;
    return TT_OK;
}

static int fill_type(struct loader *l, struct tt_type *type, yyjson_val *body)
{
    yyjson_val *fields = yyjson_obj_get(body, "fields"), *key, *item;
    size_t count = yyjson_obj_size(fields), i, n;
    type->doc = intern_member(l, body, "doc");
    type->keeps_unknown = yyjson_get_bool(yyjson_obj_get(body, "keepsUnknown"));
    type->is_atomic = yyjson_get_bool(yyjson_obj_get(body, "atomic"));
    struct tt_field *copy = count > 0 && count < UINT16_MAX / 2
                                ? tt_arena_alloc(l->unit->arena, count * sizeof *copy)
                                : NULL;
    if (copy == NULL && count > 0) {
        return fail_too_large(l);
    }
    yyjson_obj_foreach(fields, i, n, key, item)
    {
        int r = fill_field(l, &copy[i], tt_json_str_of(key), item);
        if (r < 0) {
            return r;
        }
    }
    type->fields = copy;
    type->field_count = (uint32_t)count;
    int r = kinds_type_index(l->unit->arena, type) ? TT_OK : fail_too_large(l);
    return r == TT_OK ? fill_validators(l, type, yyjson_obj_get(body, "rules")) : r;
}

static int fill_columns(struct loader *l, struct tt_kind *kind, yyjson_val *columns)
{
    size_t count = yyjson_arr_size(columns), i, n;
    struct tt_column *copy = tt_arena_alloc(l->unit->arena, (count + 1) * sizeof *copy);
    if (copy == NULL || count > UINT16_MAX) {
        return fail_too_large(l);
    }
    yyjson_val *item;
    yyjson_arr_foreach(columns, i, n, item)
    {
        copy[i] = (struct tt_column){
            .name = intern_member(l, item, "name"),
            .type = intern_member(l, item, "type"),
            .format = intern_member(l, item, "format"),
            .doc = intern_member(l, item, "doc"),
            .value = intern_member(l, item, "value"),
            .priority = (int32_t)tt_json_get_i64(item, "priority", 0),
        };
    }
    kind->columns = copy;
    kind->column_count = (uint16_t)count;
    return TT_OK;
}

static int fill_subresources(struct loader *l, struct tt_kind *kind, yyjson_val *list)
{
    size_t count = yyjson_arr_size(list), i, n;
    struct tt_subresource *copy = tt_arena_alloc(l->unit->arena, (count + 1) * sizeof *copy);
    if (copy == NULL || count > UINT16_MAX) {
        return fail_too_large(l);
    }
    yyjson_val *item;
    yyjson_arr_foreach(list, i, n, item)
    {
        copy[i] = (struct tt_subresource){
            .name = intern_member(l, item, "name"),
            .kind = intern_member(l, item, "kind"),
            .group = intern_member(l, item, "group"),
            .version = intern_member(l, item, "version"),
            .verbs = intern_member(l, item, "verbs"),
        };
        kind->has_status |= tt_str_eq(copy[i].name, TT_STR("status"));
    }
    kind->subresources = copy;
    kind->subresource_count = (uint16_t)count;
    return TT_OK;
}

static int fill_kind_lists(struct loader *l, struct tt_kind *kind, yyjson_val *root)
{
    int r = intern_list(l, root, "shortNames", &kind->short_names, &kind->short_name_count);
    if (r == TT_OK) {
        r = intern_list(l, root, "categories", &kind->categories, &kind->category_count);
    }
    if (r == TT_OK) {
        r = intern_list(l, root, "fieldSelectors", &kind->field_selectors,
                        &kind->field_selector_count);
    }
    if (r == TT_OK) {
        r = intern_list(l, root, "immutable", &kind->immutable_paths, &kind->immutable_count);
    }
    if (r == TT_OK) {
        r = fill_columns(l, kind, yyjson_obj_get(root, "columns"));
    }
    return r == TT_OK ? fill_subresources(l, kind, yyjson_obj_get(root, "subresources")) : r;
}

static uint16_t name_rule_of(struct tt_str text)
{
    return tt_str_eq(text, TT_STR("label"))         ? TT_NAME_LABEL
           : tt_str_eq(text, TT_STR("label1035"))   ? TT_NAME_LABEL_1035
           : tt_str_eq(text, TT_STR("pathSegment")) ? TT_NAME_PATH_SEGMENT
                                                    : TT_NAME_SUBDOMAIN;
}

static int load_kind(struct loader *l, yyjson_val *root, uint64_t fingerprint)
{
    struct tt_kind *kind = tt_arena_alloc(l->unit->arena, sizeof *kind);
    if (kind == NULL || l->unit->kind_count == UNIT_KINDS_MAX) {
        return fail_too_large(l);
    }
    *kind = (struct tt_kind){
        .group = intern_member(l, root, "group"),
        .version = intern_member(l, root, "version"),
        .kind = intern_member(l, root, "kind"),
        .plural = intern_member(l, root, "plural"),
        .singular = intern_member(l, root, "singular"),
        .doc = intern_member(l, root, "doc"),
        .verbs = intern_member(l, root, "verbs"),
        .namespaced = yyjson_get_bool(yyjson_obj_get(root, "namespaced")),
        .has_generation = yyjson_get_bool(yyjson_obj_get(root, "generation")),
        .has_strategic = !yyjson_get_bool(yyjson_obj_get(root, "custom")),
        .fingerprint = fingerprint,
        .name_rule = name_rule_of(tt_json_str_of(yyjson_obj_get(root, "nameRule"))),
    };
    if (kind->kind.len == 0 || kind->version.len == 0 || kind->plural.len == 0) {
        return fail_invalid(l, kind->kind, "needs kind, version and plural");
    }
    const char *list_kind = tt_arena_printf(l->unit->arena, "%.*sList", TT_STR_ARG(kind->kind));
    const char *api_version =
        tt_arena_printf(l->unit->arena, "%.*s%s%.*s", TT_STR_ARG(kind->group),
                        kind->group.len > 0 ? "/" : "", TT_STR_ARG(kind->version));
    if (list_kind == NULL || api_version == NULL) {
        return fail_too_large(l);
    }
    kind->hooks = tt_hooks_by_kind(kind->group, kind->kind);
    kind->list_kind = tt_str_c(list_kind);
    kind->api_version = tt_str_c(api_version);
    /* The first type in a kind's file is the kind's root type. */
    yyjson_obj_iter it = yyjson_obj_iter_with(yyjson_obj_get(root, "types"));
    yyjson_val *first = yyjson_obj_iter_next(&it);
    kind->type = first != NULL ? find_named(l, tt_json_str_of(first)) : NULL;
    if (kind->type == NULL) {
        return fail_invalid(l, kind->kind, "has no type");
    }
    l->unit->kinds[l->unit->kind_count++] = kind;
    return fill_kind_lists(l, kind, root);
}

static int declare_types(struct loader *l, yyjson_val *root)
{
    yyjson_val *types = yyjson_obj_get(root, "types"), *key, *item;
    size_t i, n;
    yyjson_obj_foreach(types, i, n, key, item)
    {
        struct tt_type *type = new_type(l, TT_TYPE_OBJECT);
        if (type == NULL || l->unit->type_count == UNIT_TYPES_MAX) {
            return fail_too_large(l);
        }
        type->name = intern(l, tt_json_str_of(key));
        l->unit->types[l->unit->type_count++] = type;
    }
    return TT_OK;
}

static int fill_types(struct loader *l, yyjson_val *root)
{
    yyjson_val *types = yyjson_obj_get(root, "types"), *key, *item;
    size_t i, n;
    yyjson_obj_foreach(types, i, n, key, item)
    {
        l->type_name = tt_json_str_of(key);
        const struct tt_type *type = kinds_unit_type(l->unit, l->type_name);
        TT_ASSERT(type != NULL);
        struct tt_type **slot =
            bsearch(&type, l->unit->types, l->unit->type_count, sizeof(struct tt_type *), cmp_type);
        TT_ASSERT(slot != NULL); /* declared in the first pass */
        int r = fill_type(l, *slot, item);
        if (r < 0) {
            return r;
        }
    }
    return TT_OK;
}

static bool type_has_defaults(const struct tt_type *type)
{
    if (type->item != NULL) {
        return type_has_defaults(type->item);
    }
    return type->has_defaults;
}

/* Propagates has_defaults to enclosing types. Types may be recursive, so this iterates to a fixed
 * point. */
static void propagate_defaults(struct kinds_unit *unit)
{
    for (bool changed = true; changed;) {
        changed = false;
        for (size_t i = 0; i < unit->type_count; i++) {
            struct tt_type *type = unit->types[i];
            bool has = type->has_defaults || type->rule_count > 0;
            for (uint32_t k = 0; !has && k < type->field_count; k++) {
                has = type->fields[k].default_value != NULL ||
                      type_has_defaults(type->fields[k].type);
            }
            changed |= has != type->has_defaults;
            type->has_defaults = has;
        }
    }
}

static int load_all(struct loader *l, const struct kinds_source *sources, size_t count)
{
    yyjson_val **roots = tt_arena_alloc(l->scratch, count * sizeof(yyjson_val *));
    int r = roots != NULL ? TT_OK : fail_too_large(l);
    for (size_t i = 0; r == TT_OK && i < count; i++) {
        yyjson_doc *doc = NULL;
        l->file = sources[i].file;
        r = tt_json_read(l->scratch, sources[i].json, &doc, l->err);
        if (r < 0) {
            return TT_WRAP(l->err, r, "schema %s", l->file);
        }
        roots[i] = yyjson_doc_get_root(doc);
        r = declare_types(l, roots[i]);
    }
    kinds_unit_sort(l->unit);
    for (size_t i = 1; r == TT_OK && i < l->unit->type_count; i++) {
        if (cmp_type(&l->unit->types[i - 1], &l->unit->types[i]) == 0) {
            r = fail_invalid(l, l->unit->types[i]->name, "is defined twice");
        }
    }
    uint64_t fingerprint = 0;
    for (size_t i = 0; i < count; i++) {
        fingerprint = kinds_fingerprint(fingerprint, sources[i].json);
    }
    for (size_t i = 0; r == TT_OK && i < count; i++) {
        l->file = sources[i].file;
        r = fill_types(l, roots[i]);
        if (r == TT_OK && yyjson_obj_get(roots[i], "kind") != NULL) {
            r = load_kind(l, roots[i], fingerprint);
        }
    }
    return r == TT_OK && l->is_full ? fail_too_large(l) : r;
}

struct kinds_unit *kinds_unit_new(size_t type_max, size_t kind_max)
{
    struct kinds_unit *unit = TT_NEW(struct kinds_unit);
    unit->refs = 1;
    unit->arena = tt_arena_new(32 << 10, UNIT_SIZE_MAX);
    unit->types = tt_xcalloc(type_max, sizeof(struct tt_type *));
    unit->kinds = tt_xcalloc(kind_max, sizeof(struct tt_kind *));
    return unit;
}

void kinds_unit_sort(struct kinds_unit *unit)
{
    qsort(unit->types, unit->type_count, sizeof(struct tt_type *), cmp_type);
}

static void link_storage_aliases(struct kinds_unit *unit)
{
    for (size_t i = 0; i < unit->kind_count; i++) {
        struct tt_kind *kind = unit->kinds[i];
        const struct tt_storage_alias *alias = kind->hooks->storage_alias;
        if (alias == NULL || !tt_str_eq(alias->version, kind->version)) {
            continue;
        }
        for (size_t k = 0; k < unit->kind_count; k++) {
            const struct tt_kind *stored = unit->kinds[k];
            if (tt_str_eq(stored->api_version, alias->stored_version) &&
                tt_str_eq(stored->kind, kind->kind)) {
                kind->alias = alias;
                kind->stored = stored;
                kind->is_other_version = true;
            }
        }
    }
}

int kinds_unit_load(const struct kinds_source *sources, size_t count, const struct kinds_unit *base,
                    struct kinds_unit **ret_unit, struct tt_err *err)
{
    TT_ASSERT(count > 0);
    struct kinds_unit *unit = kinds_unit_new(UNIT_TYPES_MAX, UNIT_KINDS_MAX);
    TT_AUTO(tt_arena) scratch = tt_arena_new(64 << 10, SCRATCH_SIZE_MAX);
    struct loader l = {.unit = unit,
                       .base = base,
                       .scratch = scratch,
                       .texts = tt_map_new(UNIT_TEXTS_MAX, NULL),
                       .file = "",
                       .err = err};
    int r = load_all(&l, sources, count);
    tt_map_free(l.texts);
    if (r < 0) {
        kinds_unit_free(unit);
        return r;
    }
    unit->types = tt_xrealloc(unit->types, (unit->type_count + 1) * sizeof(struct tt_type *));
    unit->kinds = tt_xrealloc(unit->kinds, (unit->kind_count + 1) * sizeof(struct tt_kind *));
    propagate_defaults(unit);
    link_storage_aliases(unit);
    *ret_unit = unit;
    return TT_OK;
}

void kinds_unit_free(struct kinds_unit *unit)
{
    if (unit == NULL) {
        return;
    }
    tt_arena_free(unit->arena);
    tt_free(unit->types);
    tt_free(unit->kinds);
    tt_free(unit);
}
