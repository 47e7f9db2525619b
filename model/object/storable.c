/* One walk over the tree and its schema. Values without a built-in type, such as the fields of a
 * custom resource, are checked only for depth and range, and their integers are normalized. The
 * walk stops at the depth limit, so it also bounds the recursion of the JSON writer that follows.
 * Source of the rules: Go's encoding/json and time packages, and metav1.Time and MicroTime. */
#include "model/object/storable.h"

#include <math.h>

#include "base/clock.h"
#include "lib/json/stored.h"
#include "model/crd/validate.h"
#include "model/object/deletion.h"
#include "model/object/strategy.h"
#include "model/schema/quantity.h"

enum {
    SECONDS_SIZE = 19, /* of "2026-01-02T03:04:05" */
    MICRO_DIGITS = 6,
    SHORT_NUMBER_SIZE = 300, /* without an exponent, a shorter number fits in a float64 */
};

struct walk {
    const struct tt_object *object; /* borrowed; NULL for an untyped value */
    bool repairs;                   /* replace invalid values instead of failing */
    bool has_changed;
    bool is_kubernetes; /* Go clients decode the kind into Kubernetes' own types */
    bool keeps_deep;    /* allow the parser's depth limit, as earlier releases did */
    unsigned depth;     /* containers around the current value */
    struct tt_err *err; /* borrowed; may be NULL */
};

static bool is_finite(yyjson_mut_val *val)
{
    if (!yyjson_mut_is_raw(val)) {
        return isfinite(yyjson_mut_get_num(val));
    }
    struct tt_str text = tt_str(yyjson_mut_get_raw(val), yyjson_mut_get_len(val));
    size_t i = 0;
    while (i < text.len && text.ptr[i] <= '9') { /* digits, signs and the point */
        i++;
    }
    double value;
    return (i == text.len && i < SHORT_NUMBER_SIZE) ||
           (tt_json_to_double(val, &value) && isfinite(value));
}

/* Reports whether a number is written without a fraction and an exponent. */
static bool is_plain_integer(yyjson_mut_val *val)
{
    const char *raw = yyjson_mut_get_raw(val);
    for (size_t i = 0; raw != NULL && i < yyjson_mut_get_len(val); i++) {
        if (raw[i] == '.' || raw[i] > '9') {
            return false;
        }
    }
    return !yyjson_mut_is_real(val);
}

/* Reports whether `val` is an integer up to `max`, and rewrites forms such as 3.0 and 3e2. */
static bool fit_integer(struct walk *walk, yyjson_mut_val *val, int64_t max)
{
    int64_t value;
    if (!tt_json_mut_to_i64(val, &value) || value > max || value < -max - 1) {
        return false;
    }
    if (!is_plain_integer(val)) {
        walk->has_changed |= yyjson_mut_set_sint(val, value);
    }
    return true;
}

/* Reports whether `val` is a timestamp, and rewrites the forms that Go rejects: a lower-case T or
 * Z, a leap second, and a MicroTime without exactly six fractional digits. */
static bool fit_time(struct walk *walk, yyjson_mut_val *val, bool needs_micro)
{
    struct tt_str text = tt_json_mut_str_of(val);
    struct tt_time time;
    if (text.ptr == NULL || !tt_time_read(text, &time)) {
        return false;
    }
    bool is_utc = (text.ptr[text.len - 1] | 0x20) == 'z';
    size_t fraction_size = text.len - SECONDS_SIZE - (is_utc ? 1 : strlen("+00:00"));
    if (text.ptr[10] == 'T' && text.ptr[17] != '6' && text.ptr[text.len - 1] != 'z' &&
        (!needs_micro || fraction_size == 1 + MICRO_DIGITS)) {
        return true;
    }
    time.digits = fraction_size > 0 || needs_micro ? MICRO_DIGITS : 0;
    time.fraction = 0;
    for (size_t i = 1; i <= MICRO_DIGITS; i++) {
        int digit = i < fraction_size ? text.ptr[SECONDS_SIZE + i] - '0' : 0;
        time.fraction = 10 * time.fraction + (uint32_t)digit;
    }
    char *out = tt_arena_alloc(walk->object->arena, TT_TIME_TEXT_SIZE);
    walk->has_changed = true;
    return out != NULL && yyjson_mut_set_strn(val, out, tt_time_write(&time, out));
}

static bool is_quantity(yyjson_mut_val *val)
{
    struct tt_quantity quantity;
    return tt_json_is_number(val) ||
           (yyjson_mut_is_str(val) && tt_quantity_parse(tt_json_mut_str_of(val), &quantity));
}

static bool is_duration(yyjson_mut_val *val)
{
    int64_t ns;
    return yyjson_mut_is_str(val) && tt_duration_parse(tt_json_mut_str_of(val), &ns);
}

/* Returns what `val` must be to have the type `kind`, or NULL if it has that type. */
static const char *fit_scalar(struct walk *walk, enum tt_type_kind kind, yyjson_mut_val *val)
{
    bool is_micro = kind == TT_TYPE_MICRO_TIME;
    if (kind == TT_TYPE_INT32 || (kind == TT_TYPE_INT_OR_STRING && !yyjson_mut_is_str(val))) {
        return fit_integer(walk, val, INT32_MAX) ? NULL : "a 32-bit integer";
    }
    if (kind == TT_TYPE_INT64) {
        return fit_integer(walk, val, INT64_MAX) ? NULL : "a 64-bit integer";
    }
    if (kind == TT_TYPE_TIME || is_micro) {
        return fit_time(walk, val, is_micro && walk->is_kubernetes) ? NULL : "an RFC 3339 time";
    }
    return NULL;
}

/* Rewrites forms such as 3.0 in an integer field of a custom resource. Other values are left to
 * the validation of its schema, which may have changed since they were stored. */
static void normalize_custom(struct walk *walk, enum tt_type_kind kind, yyjson_mut_val *val)
{
    int64_t value;
    bool is_integer_field = kind == TT_TYPE_INT64 || kind == TT_TYPE_INT_OR_STRING;
    if (is_integer_field && schema_integer(val, &value) && !is_plain_integer(val)) {
        walk->has_changed |= yyjson_mut_set_sint(val, value);
    }
}

static bool has_shape(enum tt_type_kind kind, yyjson_mut_val *val)
{
    switch (kind) {
    case TT_TYPE_STRING:
    case TT_TYPE_BYTES:
        return yyjson_mut_is_str(val);
    case TT_TYPE_OBJECT:
    case TT_TYPE_MAP:
        return yyjson_mut_is_obj(val);
    case TT_TYPE_LIST:
        return yyjson_mut_is_arr(val);
    case TT_TYPE_BOOL:
        return yyjson_mut_is_bool(val);
    case TT_TYPE_NUMBER:
        return tt_json_is_number(val);
    case TT_TYPE_QUANTITY:
        return is_quantity(val);
    case TT_TYPE_DURATION:
        return is_duration(val);
    case TT_TYPE_INT32:
    case TT_TYPE_INT64:
    case TT_TYPE_INT_OR_STRING:
    case TT_TYPE_TIME:
    case TT_TYPE_MICRO_TIME:
    case TT_TYPE_ANY:
        break; /* left to fit_scalar */
    }
    return true;
}

/* Returns what `val` must be, or NULL if it can be stored. Does not examine its children. */
static const char *fit(struct walk *walk, const struct tt_type *type, yyjson_mut_val *val)
{
    _Static_assert(TT_JSON_STORED_DEPTH_MAX == 60, "the message states the limit");
    unsigned depth_max = walk->keeps_deep ? TT_JSON_DEPTH_MAX : TT_JSON_STORED_DEPTH_MAX;
    if (unsafe_yyjson_is_ctn(val) && walk->depth == depth_max) {
        return "nested at most 60 levels deep";
    }
    if ((unsafe_yyjson_is_raw(val) || unsafe_yyjson_is_num(val)) && !is_finite(val)) {
        return "within the range of a 64-bit floating-point number";
    }
    if (type == NULL || unsafe_yyjson_is_null(val)) {
        return NULL;
    }
    if (type->by_schema) {
        normalize_custom(walk, type->kind, val);
        return NULL;
    }
    return has_shape(type->kind, val) ? fit_scalar(walk, type->kind, val)
                                      : "of the type that the schema declares";
}

static int walk_value(struct walk *walk, const struct tt_type *type, yyjson_mut_val *val,
                      const struct tt_field_path *path);

static int walk_members(struct walk *walk, const struct tt_type *type, yyjson_mut_val *val,
                        const struct tt_field_path *path)
{
    bool has_fields = type != NULL && type->kind == TT_TYPE_OBJECT;
    const struct tt_type *item_type = type != NULL && type->kind == TT_TYPE_MAP ? type->item : NULL;
    size_t i, count;
    yyjson_mut_val *key, *item;
    yyjson_mut_obj_foreach(val, i, count, key, item)
    {
        const struct tt_field_path here = {.parent = path, .name = tt_json_mut_str_of(key)};
        const struct tt_field *field = has_fields ? tt_type_field(type, here.name) : NULL;
        int r = walk_value(walk, field != NULL ? field->type : item_type, item, &here);
        if (r != TT_OK) {
            return r;
        }
    }
    return TT_OK;
}

static int walk_items(struct walk *walk, const struct tt_type *type, yyjson_mut_val *val,
                      const struct tt_field_path *path)
{
    struct tt_field_path here = {.parent = path};
    size_t count;
    yyjson_mut_val *item;
    yyjson_mut_arr_foreach(val, here.index, count, item)
    {
        int r = walk_value(walk, type != NULL && type->kind == TT_TYPE_LIST ? type->item : NULL,
                           item, &here);
        if (r != TT_OK) {
            return r;
        }
    }
    return TT_OK;
}

/* Returns the part of `path` that an error may show. The keys inside a Stack's parameter may be
 * sensitive. */
static const struct tt_field_path *shown_path(const struct walk *walk,
                                              const struct tt_field_path *path)
{
    const struct tt_field_path *at =
        tt_kind_strategy(walk->object->kind)->is_encrypted ? path : NULL;
    for (; at != NULL && at->parent != NULL && at->parent->parent != NULL; at = at->parent) {
        if (tt_str_eq_c(at->parent->name, "parameters") &&
            tt_str_eq_c(at->parent->parent->name, "spec")) {
            path = at;
        }
    }
    return path;
}

static int walk_value(struct walk *walk, const struct tt_type *type, yyjson_mut_val *val,
                      const struct tt_field_path *path)
{
    enum { PATH_SHOWN_MAX = 80 };
    const char *expected = fit(walk, type, val);
    if (expected != NULL && walk->repairs) {
        walk->has_changed = true;
        unsafe_yyjson_set_null(val);
        return TT_OK;
    }
    if (expected != NULL && walk->object == NULL) {
        return TT_EINVALID;
    }
    if (expected != NULL) {
        struct tt_str at = tt_field_path_format(shown_path(walk, path), walk->object->arena);
        return TT_FAIL(walk->err, TT_EINVALID, "%.*s is invalid: %.*s%s: must be %s",
                       TT_STR_ARG(walk->object->kind->kind),
                       TT_STR_ARG(tt_utf8_head(at, PATH_SHOWN_MAX)),
                       at.len > PATH_SHOWN_MAX ? "..." : "", expected);
    }
    if (!unsafe_yyjson_is_ctn(val)) {
        return TT_OK;
    }
    walk->depth++;
    int r = unsafe_yyjson_is_obj(val) ? walk_members(walk, type, val, path)
                                      : walk_items(walk, type, val, path);
    walk->depth--;
    return r;
}

static int walk_object(struct walk *walk)
{
    const struct tt_type *type = walk->object->kind->type;
    walk->is_kubernetes = type != NULL && tt_str_starts(type->name, TT_STR("io.k8s."));
    return walk_value(walk, type, walk->object->root, NULL);
}

int tt_object_check_storable(const struct tt_object *object, struct tt_err *err)
{
    struct walk walk = {.object = object, .repairs = tt_object_is_deleting(object), .err = err};
    return walk_object(&walk);
}

bool tt_object_repair(const struct tt_object *object)
{
    struct walk walk = {.object = object, .repairs = true, .keeps_deep = true};
    return walk_object(&walk) == TT_OK && walk.has_changed;
}

bool tt_value_is_storable(yyjson_mut_val *val, unsigned depth)
{
    struct walk walk = {.depth = depth};
    return val == NULL || walk_value(&walk, NULL, val, NULL) == TT_OK;
}
