/* Derives the static CEL types of schemas. The fields of an object are derived when an expression
 * selects them. As in Kubernetes, a value without a declared maximum may fill a whole request. */
#include "model/schema/cel.h"

enum { REQUEST_SIZE_MAX = 3 << 20, BYTES_PER_CHARACTER = 4, VISITS_MAX = 32 };

static const struct tt_cel_decl text = {.type = TT_CEL_STRING};

/* ---- custom resources ---- */

static bool has_flag(yyjson_mut_val *schema, const char *name)
{
    return yyjson_mut_get_bool(yyjson_mut_obj_get(schema, name));
}

static bool has_text(yyjson_mut_val *schema, const char *name, const char *value)
{
    return yyjson_mut_equals_str(yyjson_mut_obj_get(schema, name), value);
}

static enum tt_cel_type type_of(yyjson_mut_val *schema)
{
    static const struct {
        const char *type, *format; /* NULL: any format */
        enum tt_cel_type cel;
    } types[] = {{"string", "byte", TT_CEL_BYTES},     {"string", "duration", TT_CEL_DURATION},
                 {"string", "date", TT_CEL_TIMESTAMP}, {"string", "date-time", TT_CEL_TIMESTAMP},
                 {"string", NULL, TT_CEL_STRING},      {"integer", NULL, TT_CEL_INT},
                 {"number", NULL, TT_CEL_DOUBLE},      {"boolean", NULL, TT_CEL_BOOL},
                 {"array", NULL, TT_CEL_LIST},         {"object", NULL, TT_CEL_MAP}};
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        if (has_text(schema, "type", types[i].type) &&
            (types[i].format == NULL || has_text(schema, "format", types[i].format))) {
            return types[i].cel;
        }
    }
    return TT_CEL_FAILED;
}

/* Returns the size of the shortest JSON text that `schema` allows. */
static uint64_t sum_sizes(yyjson_mut_val *schema, unsigned *visits)
{
    static const uint8_t sizes[TT_CEL_FAILED + 1] = {
        [TT_CEL_BOOL] = 4,     [TT_CEL_INT] = 1,   [TT_CEL_DOUBLE] = 1, [TT_CEL_STRING] = 2,
        [TT_CEL_BYTES] = 2,    [TT_CEL_LIST] = 2,  [TT_CEL_MAP] = 2,    [TT_CEL_TIMESTAMP] = 21,
        [TT_CEL_DURATION] = 3, [TT_CEL_FAILED] = 1};
    uint64_t size = sizes[type_of(schema)];
    yyjson_mut_val *name;
    size_t i, n;
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(schema, "required"), i, n, name)
    {
        if (++*visits > VISITS_MAX) {
            return REQUEST_SIZE_MAX; /* underestimates the cost, which evaluation limits anyway */
        }
        yyjson_mut_val *field =
            tt_json_member(yyjson_mut_obj_get(schema, "properties"), tt_json_mut_str_of(name));
        if (field != NULL && yyjson_mut_obj_get(field, "default") == NULL) {
            size += yyjson_mut_get_len(name) + sum_sizes(field, visits) + sizeof "\"\":";
        }
    }
    return size;
}

static uint64_t size_min(yyjson_mut_val *schema)
{
    unsigned visits = 0;
    return sum_sizes(schema, &visits);
}

uint64_t tt_schema_cel_fit(yyjson_mut_val *schema)
{
    return REQUEST_SIZE_MAX / (size_min(schema) + 1);
}

static uint64_t limit_of(yyjson_mut_val *schema, const char *name, uint64_t fallback)
{
    int64_t limit = tt_json_mut_get_i64(schema, name, -1);
    return limit >= 0 ? (uint64_t)limit : fallback;
}

static uint64_t text_size_max(yyjson_mut_val *schema)
{
    yyjson_mut_val *item;
    uint64_t longest = 0;
    size_t i, n;
    if (yyjson_mut_obj_get(schema, "maxLength") != NULL) {
        return tt_cel_cost_times(limit_of(schema, "maxLength", 0), BYTES_PER_CHARACTER);
    }
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(schema, "enum"), i, n, item)
    {
        longest = yyjson_mut_get_len(item) > longest ? yyjson_mut_get_len(item) : longest;
    }
    return n > 0 ? longest : REQUEST_SIZE_MAX - 2;
}

static bool find_property(struct tt_arena *arena, const struct tt_cel_decl *object,
                          struct tt_str name, const struct tt_cel_decl **ret_type)
{
    yyjson_mut_val *schema = tt_json_member(yyjson_mut_obj_get(object->schema, "properties"), name);
    *ret_type = tt_schema_cel_type(arena, schema, false);
    return schema != NULL || has_flag(object->schema, "x-kubernetes-preserve-unknown-fields") ||
           has_flag(object->schema, "additionalProperties");
}

static bool find_resource_property(struct tt_arena *arena, const struct tt_cel_decl *object,
                                   struct tt_str name, const struct tt_cel_decl **ret_type)
{
    if (tt_str_eq_c(name, "metadata") || tt_str_eq_c(name, "apiVersion") ||
        tt_str_eq_c(name, "kind")) {
        *ret_type = name.ptr[0] == 'm' ? NULL : &text;
        return true;
    }
    return find_property(arena, object, name, ret_type);
}

const struct tt_cel_decl *tt_schema_cel_type(struct tt_arena *arena, yyjson_mut_val *schema,
                                             bool is_resource)
{
    struct tt_cel_decl decl = {.type = type_of(schema)};
    yyjson_mut_val *values = yyjson_mut_obj_get(schema, "additionalProperties");
    if (decl.type == TT_CEL_FAILED) {
        return NULL;
    }
    if (decl.type == TT_CEL_STRING) {
        decl.size_max = text_size_max(schema);
    } else if (decl.type == TT_CEL_LIST) {
        yyjson_mut_val *items = yyjson_mut_obj_get(schema, "items");
        decl.item = tt_schema_cel_type(arena, items, false);
        decl.size_max =
            limit_of(schema, "maxItems", (REQUEST_SIZE_MAX - 2) / (size_min(items) + 1));
    } else if (decl.type == TT_CEL_MAP && yyjson_mut_is_obj(values)) {
        decl.key = &text;
        decl.item = tt_schema_cel_type(arena, values, false);
        decl.size_max =
            limit_of(schema, "maxProperties", (REQUEST_SIZE_MAX - 2) / (size_min(values) + 6));
    } else if (decl.type == TT_CEL_MAP) {
        is_resource |= has_flag(schema, "x-kubernetes-embedded-resource");
        decl.field = is_resource ? find_resource_property : find_property;
        decl.schema = schema;
    }
    return tt_cel_decl_new(arena, decl);
}

/* ---- kinds ---- */

static bool find_field(struct tt_arena *arena, const struct tt_cel_decl *object, struct tt_str name,
                       const struct tt_cel_decl **ret_type)
{
    const struct tt_type *type = object->source;
    const struct tt_field *field = tt_type_field(type, name);
    *ret_type = field != NULL ? tt_kind_cel_type(arena, field->type) : NULL;
    return field != NULL || type->keeps_unknown;
}

const struct tt_cel_decl *tt_kind_cel_type(struct tt_arena *arena, const struct tt_type *type)
{
    static const enum tt_cel_type types[TT_TYPE_ANY + 1] = {
        [TT_TYPE_OBJECT] = TT_CEL_MAP,      [TT_TYPE_LIST] = TT_CEL_LIST,
        [TT_TYPE_MAP] = TT_CEL_MAP,         [TT_TYPE_STRING] = TT_CEL_STRING,
        [TT_TYPE_INT32] = TT_CEL_INT,       [TT_TYPE_INT64] = TT_CEL_INT,
        [TT_TYPE_BOOL] = TT_CEL_BOOL,       [TT_TYPE_QUANTITY] = TT_CEL_STRING,
        [TT_TYPE_TIME] = TT_CEL_STRING,     [TT_TYPE_MICRO_TIME] = TT_CEL_STRING,
        [TT_TYPE_DURATION] = TT_CEL_STRING, [TT_TYPE_BYTES] = TT_CEL_STRING};
    struct tt_cel_decl decl = {.type = types[type->kind]};
    if (type->kind == TT_TYPE_OBJECT) {
        decl.field = find_field;
        decl.source = type;
    } else if (type->kind == TT_TYPE_LIST || type->kind == TT_TYPE_MAP) {
        decl.key = type->kind == TT_TYPE_MAP ? &text : NULL;
        decl.item = tt_kind_cel_type(arena, type->item);
    }
    return decl.type == TT_CEL_NULL ? NULL : tt_cel_decl_new(arena, decl);
}
