/* Defaulting. Each object gets its field defaults, then its type's defaulting functions, and then
 * its members are visited. Types with no defaults at any depth are skipped, so most objects cost
 * nothing here. */
#include "model/object/decode.h"
#include "model/schema/validation.h"

static bool fill_value(struct rule_default *ctx, const struct tt_type *type, yyjson_mut_val *val);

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

static bool fill_object(struct rule_default *ctx, const struct tt_type *type, yyjson_mut_val *val)
{
    for (uint32_t i = 0; i < type->field_count; i++) {
        const struct tt_field *field = &type->fields[i];
        if (field->default_value != NULL && is_unset(field, tt_json_member(val, field->name)) &&
            !tt_json_put(ctx->doc, val, field->name,
                         default_copy(ctx->doc, field->default_value))) {
            return false;
        }
    }
    for (uint32_t i = 0; i < type->rule_count; i++) {
        if (type->rules[i]->fill != NULL && !type->rules[i]->fill(ctx, val)) {
            return false;
        }
    }
    size_t i, n;
    yyjson_mut_val *key, *item;
    yyjson_mut_obj_foreach(val, i, n, key, item)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        bool is_stored = ctx->is_status && val == ctx->root && kinds_is_spec(name);
        const struct tt_field *field =
            unsafe_yyjson_is_ctn(item) && !is_stored ? tt_type_field(type, name) : NULL;
        if (field != NULL && !fill_value(ctx, field->type, item)) {
            return false;
        }
    }
    return true;
}

static bool is_container(const struct tt_type *type)
{
    return type->kind == TT_TYPE_OBJECT || type->kind == TT_TYPE_LIST || type->kind == TT_TYPE_MAP;
}

static bool fill_value(struct rule_default *ctx, const struct tt_type *type, yyjson_mut_val *val)
{
    size_t i, n;
    yyjson_mut_val *key, *item;
    if (type->kind == TT_TYPE_OBJECT) {
        return !type->has_defaults || !yyjson_mut_is_obj(val) || fill_object(ctx, type, val);
    }
    if (type->kind == TT_TYPE_LIST && is_container(type->item)) {
        yyjson_mut_arr_foreach(val, i, n, item)
        {
            if (!fill_value(ctx, type->item, item)) {
                return false;
            }
        }
    }
    if (type->kind == TT_TYPE_MAP && is_container(type->item)) {
        yyjson_mut_obj_foreach(val, i, n, key, item)
        {
            if (!fill_value(ctx, type->item, item)) {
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
    struct rule_default ctx = {.doc = doc, .root = root, .is_status = is_status};
    return fill_value(&ctx, type, root);
}
