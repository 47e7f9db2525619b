/* Schema-driven validation: required fields, enums, limits and formats, then the type's validation
 * functions.
 * The walk follows the tree, and also checks each object for missing required fields. It does not
 * stop at the first error: all causes are reported, up to the issue limit. Recursion is bounded by
 * the depth of the tree. */
#include <stdio.h>

#include "base/elide.h"
#include "model/kinds/area.h"
#include "model/object/decode.h"
#include "model/schema/format.h"
#include "model/schema/validation.h"

enum { SHOW_SIZE_MAX = 128 };

static void validate_value(struct rule_check *ctx, const struct tt_type *type, yyjson_mut_val *val,
                           const struct tt_field_path *path);

static const struct tt_rule *find_validator(const struct tt_area *area, struct tt_str name)
{
    for (const struct tt_rule *const *table = area->validators; *table != NULL; table++) {
        for (const struct tt_rule *rule = *table; rule->name != NULL; rule++) {
            if (tt_str_eq_c(name, rule->name)) {
                return rule;
            }
        }
    }
    return NULL;
}

const struct tt_rule *kinds_rule(struct tt_str name)
{
    const struct tt_rule *rule = NULL;
    for (size_t i = 0; rule == NULL && kinds_areas[i] != NULL; i++) {
        rule = find_validator(kinds_areas[i], name);
    }
    return rule;
}

/* Reports whether further causes are only counted. Formatting them would cost the size of a value
 * for each one. */
static bool is_full(const struct rule_check *ctx)
{
    return ctx->causes != NULL && tt_issues_total(ctx->causes) >= TT_ISSUES_MAX;
}

void rule_cause(struct rule_check *ctx, enum tt_issue_kind kind, const struct tt_field_path *path,
                const char *name, const char *fmt, ...)
{
    if (is_full(ctx)) {
        ctx->causes->dropped++;
        return;
    }
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 16 << 20);
    va_list args;
    va_start(args, fmt);
    tt_buf_vprintf(&text, fmt, args);
    va_end(args);
    struct tt_field_path here = {.parent = path, .name = tt_str_c(name)};
    struct tt_str at = tt_field_path_format(name[0] != '\0' ? &here : path, ctx->arena);
    tt_issues_add(ctx->causes, kind, at, "%s", text.len > 0 ? text.ptr : "invalid");
}

const char *rule_format_value(struct rule_check *ctx, yyjson_mut_val *val)
{
    if (is_full(ctx)) {
        return "";
    }
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, 1 << 20);
    tt_json_mut_write(&buf, val);
    return tt_elide_copy(ctx->arena, tt_buf_view(&buf), SHOW_SIZE_MAX + 1).ptr;
}

static bool is_missing(yyjson_mut_val *val)
{
    return val == NULL || (yyjson_mut_is_str(val) && yyjson_mut_get_len(val) == 0) ||
           (yyjson_mut_is_arr(val) && yyjson_mut_arr_size(val) == 0);
}

/* Returns the value at `path` in the stored object, or NULL. */
static yyjson_mut_val *stored_value(const struct rule_check *ctx, const struct tt_field_path *path)
{
    if (path == NULL) {
        return ctx->old;
    }
    yyjson_mut_val *parent = stored_value(ctx, path->parent);
    return path->name.len > 0 ? tt_json_member(parent, path->name)
                              : yyjson_mut_arr_get(parent, path->index);
}

/* Reports whether an enum accepts "" at `path` although it does not list it. The value means unset,
 * except in a list or a pointer field. An object that was stored with it must stay deletable. */
static bool accepts_empty(const struct rule_check *ctx, const struct tt_field *field,
                          const struct tt_field_path *path)
{
    if (field->type->kind != TT_TYPE_LIST && (!field->pointer || field->required)) {
        return true; /* validate_object reports a missing required value */
    }
    return !is_full(ctx) && yyjson_mut_equals_str(stored_value(ctx, path), "");
}

static void check_enum(struct rule_check *ctx, const struct tt_field *field, yyjson_mut_val *val,
                       const struct tt_field_path *path)
{
    struct tt_str text = tt_json_mut_str_of(val);
    if (yyjson_mut_is_arr(val)) {
        struct tt_field_path here = {.parent = path};
        yyjson_mut_val *item;
        size_t n;
        enum { ITEMS_MAX = 64 }; /* controllers search such lists once for each object */
        if (yyjson_mut_arr_size(val) > ITEMS_MAX) {
            rule_cause(ctx, TT_ISSUE_TOO_MANY, path, "", "Too many: must have at most %d items",
                       ITEMS_MAX);
            return;
        }
        yyjson_mut_arr_foreach(val, here.index, n, item)
        {
            check_enum(ctx, field, item, &here);
        }
        return;
    }
    if (!yyjson_mut_is_str(val) || (text.len == 0 && accepts_empty(ctx, field, path))) {
        return;
    }
    for (size_t i = 0; i < field->enum_count; i++) {
        if (tt_str_eq(field->enums[i], text)) {
            return;
        }
    }
    TT_AUTO_BUF struct tt_buf list;
    tt_buf_init(&list, 1 << 20);
    for (size_t i = 0; i < field->enum_count; i++) {
        tt_buf_printf(&list, "%s\"%.*s\"", i > 0 ? ", " : "", TT_STR_ARG(field->enums[i]));
    }
    rule_cause(ctx, TT_ISSUE_NOT_SUPPORTED, path, "",
               "Unsupported value: %s: supported values: %.*s", rule_format_value(ctx, val),
               TT_STR_ARG(tt_buf_view(&list)));
}

static void check_limits(struct rule_check *ctx, const struct tt_field *field, yyjson_mut_val *val,
                         const struct tt_field_path *path)
{
    int64_t value;
    if (!tt_json_mut_to_i64(val, &value)) {
        return;
    }
    bool low = field->has_min && value < field->min, high = field->has_max && value > field->max;
    if ((low || high) && field->has_min && field->has_max) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "",
                   "Invalid value: %lld: must be between %lld and %lld, inclusive",
                   (long long)value, (long long)field->min, (long long)field->max);
    } else if (low) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "",
                   "Invalid value: %lld: must be greater than or equal to %lld", (long long)value,
                   (long long)field->min);
    } else if (high) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "",
                   "Invalid value: %lld: must be less than or equal to %lld", (long long)value,
                   (long long)field->max);
    }
}

static void check_map_format(struct rule_check *ctx, const struct tt_field *field,
                             yyjson_mut_val *val, const struct tt_field_path *path)
{
    size_t i, n;
    yyjson_mut_val *key, *item;
    yyjson_mut_obj_foreach(val, i, n, key, item)
    {
        const char *why = format_check_key(field->format, tt_json_mut_str_of(key));
        if (why != NULL) {
            rule_cause(ctx, TT_ISSUE_INVALID, path, "", "Invalid value: %s: %s",
                       rule_format_value(ctx, key), why);
        }
        why = yyjson_mut_is_str(item) ? format_check_value(field->format, tt_json_mut_str_of(item))
                                      : NULL;
        if (why != NULL) {
            rule_cause(ctx, TT_ISSUE_INVALID, path, "", "Invalid value: %s: %s",
                       rule_format_value(ctx, item), why);
        }
    }
}

static void check_format(struct rule_check *ctx, const struct tt_field *field, yyjson_mut_val *val,
                         const struct tt_field_path *path)
{
    if (yyjson_mut_is_obj(val)) {
        check_map_format(ctx, field, val, path);
        return;
    }
    if (yyjson_mut_is_arr(val)) {
        struct tt_field_path here = {.parent = path};
        size_t n;
        yyjson_mut_val *item;
        yyjson_mut_arr_foreach(val, here.index, n, item)
        {
            if (yyjson_mut_is_str(item)) {
                check_format(ctx, field, item, &here);
            }
        }
        return;
    }
    struct tt_str text = tt_json_mut_str_of(val);
    const char *why = text.len > 0 ? format_check(field->format, text) : NULL;
    if (why != NULL) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "", "Invalid value: %s: %s",
                   rule_format_value(ctx, val), why);
    }
}

static void check_field(struct rule_check *ctx, const struct tt_field *field, yyjson_mut_val *val,
                        const struct tt_field_path *path)
{
    if (field->enum_count > 0) {
        check_enum(ctx, field, val, path);
    }
    if (field->has_min || field->has_max) {
        check_limits(ctx, field, val, path);
    }
    if (field->format.len > 0) {
        check_format(ctx, field, val, path);
    }
    if (unsafe_yyjson_is_ctn(val)) {
        validate_value(ctx, field->type, val, path);
    }
}

static void validate_object(struct rule_check *ctx, const struct tt_type *type, yyjson_mut_val *val,
                            const struct tt_field_path *path)
{
    for (uint32_t i = 0; i < type->field_count; i++) {
        const struct tt_field *field = &type->fields[i];
        if (field->required && is_missing(tt_json_member(val, field->name))) {
            struct tt_field_path here = {.parent = path, .name = field->name};
            rule_cause(ctx, TT_ISSUE_REQUIRED, &here, "", "Required value");
        }
    }
    size_t i, n;
    yyjson_mut_val *key, *item;
    yyjson_mut_obj_foreach(val, i, n, key, item)
    {
        struct tt_field_path here = {.parent = path, .name = tt_json_mut_str_of(key)};
        const struct tt_field *field = tt_type_field(type, here.name);
        bool is_stored = ctx->is_status && path == NULL && kinds_is_spec(here.name);
        if (field != NULL && !is_stored) {
            check_field(ctx, field, item, &here);
        }
    }
    for (uint32_t k = 0; k < type->rule_count; k++) {
        if (type->rules[k]->check != NULL) {
            type->rules[k]->check(ctx, val, path);
        }
    }
}

static void validate_value(struct rule_check *ctx, const struct tt_type *type, yyjson_mut_val *val,
                           const struct tt_field_path *path)
{
    struct tt_field_path here = {.parent = path};
    size_t i, n;
    yyjson_mut_val *key, *item;
    if (type->kind == TT_TYPE_OBJECT && yyjson_mut_is_obj(val)) {
        validate_object(ctx, type, val, path);
    } else if (type->kind == TT_TYPE_LIST && type->item->kind == TT_TYPE_OBJECT) {
        yyjson_mut_arr_foreach(val, here.index, n, item)
        {
            validate_value(ctx, type->item, item, &here);
        }
    } else if (type->kind == TT_TYPE_MAP && type->item->kind == TT_TYPE_OBJECT) {
        here.is_key = true;
        yyjson_mut_obj_foreach(val, i, n, key, item)
        {
            here.name = tt_json_mut_str_of(key);
            validate_value(ctx, type->item, item, &here);
        }
    }
}

void kinds_validate(struct tt_issues *causes, const struct tt_type *type, yyjson_mut_val *root,
                    yyjson_mut_val *old, bool is_status)
{
    struct rule_check ctx = {
        .causes = causes, .arena = causes->arena, .root = root, .old = old, .is_status = is_status};
    validate_value(&ctx, type, root, NULL);
}

void kinds_validate_update(struct tt_issues *causes, const struct tt_type *type,
                           yyjson_mut_val *root, yyjson_mut_val *old)
{
    struct rule_check ctx = {.causes = causes, .arena = causes->arena, .root = root, .old = old};
    for (uint32_t i = 0; i < type->rule_count; i++) {
        if (type->rules[i]->check_update != NULL) {
            type->rules[i]->check_update(&ctx, root, old);
        }
    }
}
