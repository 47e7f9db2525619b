/* Defaulting and the normal form (ADR 0440). An object of a Kubernetes type first loses the empty
 * members that Go omits. Each object then gets its field defaults and its type's defaulting
 * functions, and then its members are visited. In other kinds, types with no defaults at any depth
 * are skipped. */
#include "model/object/decode.h"
#include "model/schema/validation.h"

struct fill {
    struct rule_default rule;
    bool normalizes;  /* the root is of a Kubernetes type */
    bool only_counts; /* changes nothing, and adds the missing defaults to `size` */
    size_t size;
};

static bool fill_value(struct fill *fill, const struct tt_type *type, yyjson_mut_val *val);

bool kinds_has_normal_form(const struct tt_type *type)
{
    /* Matches the packages api, apimachinery and apiextensions-apiserver. */
    return tt_str_starts(type->name, TT_STR("io.k8s.api")) ||
           tt_str_starts(type->name, TT_STR("io.k8s.kube-aggregator."));
}

/* Reports whether a value is "", 0, false, [] or {}. It runs for each member of each write. */
static bool is_empty(yyjson_mut_val *val)
{
    switch (unsafe_yyjson_get_type(val)) {
    case YYJSON_TYPE_BOOL:
        return unsafe_yyjson_is_false(val);
    case YYJSON_TYPE_NUM:
        return val->uni.u64 == 0;
    case YYJSON_TYPE_RAW:
        return unsafe_yyjson_get_len(val) == 1 && val->uni.str[0] == '0';
    default:
        return unsafe_yyjson_get_len(val) == 0;
    }
}

/* Reports whether an empty value of the field means the same as its absence. A required field is
 * left to validation, and a field with a default is always present. */
static bool omits_empty(const struct tt_field *field)
{
    enum tt_type_kind kind = field->type->kind;
    bool has_zero = kind == TT_TYPE_STRING || kind == TT_TYPE_BOOL || kind == TT_TYPE_INT32 ||
                    kind == TT_TYPE_INT64 || kind == TT_TYPE_LIST || kind == TT_TYPE_MAP ||
                    kind == TT_TYPE_BYTES;
    return has_zero && !field->pointer && !field->required && field->default_value == NULL;
}

static void remove_empty(const struct tt_type *type, yyjson_mut_val *val)
{
    yyjson_mut_obj_iter it = yyjson_mut_obj_iter_with(val);
    for (yyjson_mut_val *key; (key = yyjson_mut_obj_iter_next(&it)) != NULL;) {
        const struct tt_field *field =
            is_empty(key->next) ? tt_type_field(type, tt_json_mut_str_of(key)) : NULL;
        if (field != NULL && omits_empty(field) && kinds_has_normal_form(type)) {
            (void)yyjson_mut_obj_iter_remove(&it); /* the removed value is not needed */
        }
    }
}

/* Copies a default value into the object's document. */
static yyjson_mut_val *default_copy(yyjson_mut_doc *doc, yyjson_val *val)
{
    return yyjson_val_mut_copy(doc, val);
}

/* Reports whether a field is absent, or is zero and not a pointer field. */
static bool is_unset(const struct tt_field *field, yyjson_mut_val *val)
{
    int64_t number;
    if (val == NULL || field->pointer) {
        return val == NULL;
    }
    return (yyjson_mut_is_str(val) && yyjson_mut_get_len(val) == 0) ||
           (tt_json_mut_to_i64(val, &number) && number == 0);
}

/* Returns a lower bound of the bytes that the field's default adds to an object's JSON. */
static size_t default_size(const struct tt_field *field)
{
    yyjson_val *val = field->default_value;
    size_t value_count = (size_t)(unsafe_yyjson_get_next(val) - val);
    return field->name.len + strlen("\"\":") + value_count + tt_json_str_of(val).len;
}

/* Applies the type's own field defaults and defaulting functions. */
static bool fill_fields(struct fill *fill, const struct tt_type *type, yyjson_mut_val *val)
{
    struct rule_default *ctx = &fill->rule;
    for (uint32_t i = 0; i < type->field_count; i++) {
        const struct tt_field *field = &type->fields[i];
        if (field->default_value == NULL || !is_unset(field, tt_json_member(val, field->name))) {
            continue;
        }
        if (fill->only_counts) {
            fill->size += default_size(field);
        } else if (!tt_json_put(ctx->doc, val, field->name,
                                default_copy(ctx->doc, field->default_value))) {
            return false;
        }
    }
    for (uint32_t i = 0; !fill->only_counts && i < type->rule_count; i++) {
        if (type->rules[i]->fill != NULL && !type->rules[i]->fill(ctx, val)) {
            return false;
        }
    }
    return true;
}

static bool fill_object(struct fill *fill, const struct tt_type *type, yyjson_mut_val *val)
{
    struct rule_default *ctx = &fill->rule;
    if (fill->normalizes) {
        remove_empty(type, val);
    }
    if (type->has_defaults && !fill_fields(fill, type, val)) {
        return false;
    }
    size_t i, n;
    yyjson_mut_val *key, *item;
    yyjson_mut_obj_foreach(val, i, n, key, item)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        bool is_stored = ctx->is_status && val == ctx->root && kinds_is_spec(name);
        const struct tt_field *field =
            unsafe_yyjson_is_ctn(item) && !is_stored ? tt_type_field(type, name) : NULL;
        if (field != NULL && !fill_value(fill, field->type, item)) {
            return false;
        }
    }
    return true;
}

static bool is_container(const struct tt_type *type)
{
    return type->kind == TT_TYPE_OBJECT || type->kind == TT_TYPE_LIST || type->kind == TT_TYPE_MAP;
}

static bool fill_value(struct fill *fill, const struct tt_type *type, yyjson_mut_val *val)
{
    size_t i, n;
    yyjson_mut_val *key, *item;
    if (type->kind == TT_TYPE_OBJECT) {
        return !(type->has_defaults || fill->normalizes) || !yyjson_mut_is_obj(val) ||
               fill_object(fill, type, val);
    }
    if (type->kind == TT_TYPE_LIST && is_container(type->item)) {
        yyjson_mut_arr_foreach(val, i, n, item)
        {
            if (!fill_value(fill, type->item, item)) {
                return false;
            }
        }
    }
    if (type->kind == TT_TYPE_MAP && is_container(type->item)) {
        yyjson_mut_obj_foreach(val, i, n, key, item)
        {
            if (!fill_value(fill, type->item, item)) {
                return false;
            }
        }
    }
    return true;
}

bool kinds_is_spec(struct tt_str member)
{
    return !tt_str_eq(member, TT_STR("metadata")) && !tt_str_eq(member, TT_STR("status")) &&
           !tt_str_eq(member, TT_STR("kind")) && !tt_str_eq(member, TT_STR("apiVersion"));
}

bool kinds_fill_defaults(yyjson_mut_doc *doc, const struct tt_type *type, yyjson_mut_val *root,
                         bool is_status)
{
    struct fill fill = {.rule = {.doc = doc, .root = root, .is_status = is_status},
                        .normalizes = kinds_has_normal_form(type)};
    return fill_value(&fill, type, root);
}

size_t kinds_missing_defaults_size(const struct tt_type *type, yyjson_mut_val *root)
{
    struct fill fill = {.rule = {.root = root}, .only_counts = true};
    (void)fill_value(&fill, type, root); /* counting cannot fail */
    return fill.size;
}
