/* One walk over the schema and the value. Each check returns whether the value passes and adds a
 * cause on failure, except inside a junctor (allOf, anyOf, oneOf, not). Recursion is bounded by the
 * depth of the schema, which is a parsed document. */
#include "model/crd/validate.h"

#include <float.h>
#include <math.h>
#include <stdlib.h>

#include "base/elided.h"
#include "base/hash.h"
#include "base/intmath.h"
#include "lib/regex/regex.h"
#include "model/crd/format.h"
#include "model/schema/validation.h"

enum {
    TEXT_WORK_SIZE = 64, /* bytes of text compared per step */
    NAMES_PER_STEP = 16, /* members of an object searched per step */
    PAIRS_PER_STEP = 64, /* comparisons between the names of a schema and a value per step */
    SHOWN_SIZE_MAX = 256,
};

struct checker {
    struct rule_check rule; /* causes and arena; root is the top value */
    bool is_quiet;          /* inside a junctor: add no causes */
    uint64_t work;          /* remaining steps; 0 rejects the value */
};

static bool check(struct checker *ctx, yyjson_mut_val *schema, yyjson_mut_val *val,
                  yyjson_mut_val *old, const struct tt_field_path *path);

static bool deduct(uint64_t *work, uint64_t steps)
{
    *work -= *work > steps ? steps : *work;
    return *work > 0;
}

static bool spend(struct checker *ctx, uint64_t steps)
{
    return deduct(&ctx->work, steps);
}

/* Reports whether a new cause would be kept, so that it is worth formatting. */
static bool is_reporting(const struct checker *ctx)
{
    return !ctx->is_quiet && tt_issues_total(ctx->rule.causes) < TT_ISSUES_MAX;
}

/* Adds the cause `Invalid value: VALUE: PATH in body <what>` and returns false. */
static bool invalid(struct checker *ctx, yyjson_mut_val *val, const struct tt_field_path *path,
                    const char *what)
{
    if (!ctx->is_quiet && ctx->work > 0) {
        struct tt_str at =
            is_reporting(ctx) ? tt_field_path_format(path, ctx->rule.arena) : TT_STR("");
        rule_cause(&ctx->rule, TT_ISSUE_INVALID, path, "", "Invalid value: %s: %.*s in body %s",
                   rule_format_value(&ctx->rule, val), TT_STR_ARG(at), what);
    }
    return false;
}

/* Formats a message around a value from the schema. Strings are unquoted, as in Kubernetes. */
static const char *format_message(struct checker *ctx, const char *before, yyjson_mut_val *limit,
                                  const char *after)
{
    struct tt_str text = tt_json_mut_str_of(limit);
    char *whole = NULL;
    if (is_reporting(ctx) && text.ptr != NULL) {
        whole = tt_arena_printf(ctx->rule.arena, "%s%.*s%s", before,
                                TT_STR_ARG(TT_ELIDED(text, SHOWN_SIZE_MAX)), after);
    } else if (is_reporting(ctx)) {
        whole = tt_arena_printf(ctx->rule.arena, "%s%s%s", before,
                                rule_format_value(&ctx->rule, limit), after);
    }
    return whole != NULL ? whole : before;
}

static yyjson_mut_val *keyword(yyjson_mut_val *schema, const char *name)
{
    return yyjson_mut_obj_get(schema, name);
}

static bool is_on(yyjson_mut_val *schema, const char *name)
{
    return yyjson_mut_get_bool(keyword(schema, name));
}

/* ---- types ---- */

bool schema_integer(yyjson_mut_val *val, int64_t *ret)
{
    double number;
    if (tt_json_mut_to_i64(val, ret)) {
        return true;
    }
    if (!tt_json_to_double(val, &number) || number != trunc(number) || fabs(number) > 0x1p53) {
        return false;
    }
    *ret = (int64_t)number;
    return true;
}

static bool is_integer(yyjson_mut_val *val)
{
    int64_t ignored;
    return schema_integer(val, &ignored);
}

static bool has_type(yyjson_mut_val *val, struct tt_str type)
{
    static const struct {
        const char *name;
        bool (*is)(yyjson_mut_val *val);
    } types[] = {{"object", yyjson_mut_is_obj}, {"array", yyjson_mut_is_arr},
                 {"string", yyjson_mut_is_str}, {"boolean", yyjson_mut_is_bool},
                 {"number", tt_json_is_number}, {"integer", is_integer}};
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        if (tt_str_eq_c(type, types[i].name)) {
            return types[i].is(val);
        }
    }
    return true; /* no type specified */
}

static const char *found_type(yyjson_mut_val *val)
{
    switch (yyjson_mut_get_type(val)) {
    case YYJSON_TYPE_OBJ:
        return ": \"object\"";
    case YYJSON_TYPE_ARR:
        return ": \"array\"";
    case YYJSON_TYPE_STR:
        return ": \"string\"";
    case YYJSON_TYPE_BOOL:
        return ": \"boolean\"";
    case YYJSON_TYPE_NULL:
        return ": \"null\"";
    default:
        return is_integer(val) ? ": \"integer\"" : ": \"number\"";
    }
}

static bool check_type(struct checker *ctx, yyjson_mut_val *schema, yyjson_mut_val *val,
                       const struct tt_field_path *path)
{
    struct tt_str type = tt_json_mut_str_of(keyword(schema, "type"));
    if (is_on(schema, "x-kubernetes-int-or-string")) {
        return yyjson_mut_is_str(val) || is_integer(val) ||
               invalid(ctx, val, path, "must be of type integer or string");
    }
    return has_type(val, type) || invalid(ctx, val, path,
                                          format_message(ctx, "must be of type ",
                                                         keyword(schema, "type"), found_type(val)));
}

uint64_t schema_weight(yyjson_mut_val *val)
{
    size_t i, n;
    yyjson_mut_val *key, *item;
    bool is_text = yyjson_mut_is_str(val) || yyjson_mut_is_raw(val);
    uint64_t sum = 1 + (is_text ? yyjson_mut_get_len(val) / TEXT_WORK_SIZE : 0);
    yyjson_mut_arr_foreach(val, i, n, item)
    {
        sum += schema_weight(item);
    }
    yyjson_mut_obj_foreach(val, i, n, key, item)
    {
        sum += schema_weight(item) + yyjson_mut_get_len(key) / TEXT_WORK_SIZE;
    }
    return sum;
}

static bool check_enum(struct checker *ctx, yyjson_mut_val *schema, yyjson_mut_val *val,
                       const struct tt_field_path *path)
{
    yyjson_mut_val *allowed = keyword(schema, "enum"), *item;
    size_t i, n;
    if (allowed == NULL ||
        !spend(ctx, schema_weight(val) * tt_size_max(yyjson_mut_arr_size(allowed), 1))) {
        return allowed == NULL;
    }
    yyjson_mut_arr_foreach(allowed, i, n, item)
    {
        if (tt_json_equal(item, val)) {
            return true;
        }
    }
    TT_AUTO_BUF struct tt_buf list;
    tt_buf_init(&list, 256);
    yyjson_mut_arr_foreach(is_reporting(ctx) ? allowed : NULL, i, n, item)
    {
        tt_buf_c(&list, i > 0 ? ", " : "");
        tt_json_mut_write(&list, item);
    }
    if (!ctx->is_quiet) {
        rule_cause(&ctx->rule, TT_ISSUE_NOT_SUPPORTED, path, "",
                   "Unsupported value: %s: supported values: %.*s",
                   rule_format_value(&ctx->rule, val), TT_STR_ARG(tt_buf_view(&list)));
    }
    return false;
}

/* ---- numbers and strings ---- */

/* Reports whether an int-or-string field may be a Quantity. Its pattern then has a unit, or is in
 * allOf. Some generators write no pattern, which leaves only the names of Kubernetes' fields. */
static bool may_be_quantity(yyjson_mut_val *schema, const struct tt_field_path *path)
{
    static const char *const lists[] = {"limits", "requests", "capacity", "overhead", "hard"};
    struct tt_str pattern = tt_json_mut_get_text(schema, "pattern");
    bool found = keyword(schema, "allOf") != NULL ||
                 (pattern.len > 0 && tt_str_find(pattern, 'G') >= 0) ||
                 (path != NULL && tt_str_eq_c(path->name, "sizeLimit"));
    const struct tt_field_path *parent = path != NULL ? path->parent : NULL;
    for (size_t i = 0; parent != NULL && i < sizeof lists / sizeof lists[0]; i++) {
        found = found || tt_str_eq_c(parent->name, lists[i]);
    }
    return found;
}

/* Reports whether the schema is what controller-gen writes for an int32 or an IntOrString. */
static bool is_int32(yyjson_mut_val *schema, const struct tt_field_path *path)
{
    yyjson_mut_val *format = keyword(schema, "format");
    return format != NULL ? yyjson_mut_equals_str(format, "int32")
                          : is_on(schema, "x-kubernetes-int-or-string") &&
                                keyword(schema, "anyOf") != NULL && !may_be_quantity(schema, path);
}

/* Checks that a number fits in the Go type that its schema implies (ADR 0720). An explicit maximum
 * takes precedence, because controller-gen also gives a uint32 the format int32. */
static bool check_width(struct checker *ctx, yyjson_mut_val *schema, yyjson_mut_val *val,
                        const struct tt_field_path *path)
{
    double number;
    if (!tt_json_to_double(val, &number) || (number >= INT32_MIN && number <= INT32_MAX)) {
        return true;
    }
    if (yyjson_mut_equals_str(keyword(schema, "format"), "float")) {
        return fabs(number) <= (double)FLT_MAX || invalid(ctx, val, path, "must be of type float");
    }
    return (number > 0 && keyword(schema, "maximum") != NULL) ||
           (spend(ctx, yyjson_mut_get_len(keyword(schema, "pattern")) / TEXT_WORK_SIZE) &&
            !is_int32(schema, path)) ||
           invalid(ctx, val, path, "must be of type int32");
}

static bool check_number(struct checker *ctx, yyjson_mut_val *schema, yyjson_mut_val *val,
                         const struct tt_field_path *path)
{
    yyjson_mut_val *min = keyword(schema, "minimum"), *max = keyword(schema, "maximum");
    yyjson_mut_val *factor = keyword(schema, "multipleOf");
    double number, limit;
    bool ok = true;
    if (!tt_json_to_double(val, &number)) {
        return true;
    }
    size_t digits = yyjson_mut_get_len(val) + yyjson_mut_get_len(min) + yyjson_mut_get_len(max) +
                    yyjson_mut_get_len(factor);
    (void)spend(ctx, digits / TEXT_WORK_SIZE); /* schema_value_check reports exhaustion */
    if (tt_json_to_double(min, &limit)) {
        bool open = is_on(schema, "exclusiveMinimum");
        ok = (open ? number > limit : number >= limit) ||
             invalid(ctx, val, path,
                     format_message(ctx,
                                    open ? "should be greater than "
                                         : "should be greater than or equal to ",
                                    min, ""));
    }
    if (ok && tt_json_to_double(max, &limit)) {
        bool open = is_on(schema, "exclusiveMaximum");
        ok = (open ? number < limit : number <= limit) ||
             invalid(ctx, val, path,
                     format_message(
                         ctx, open ? "should be less than " : "should be less than or equal to ",
                         max, ""));
    }
    if (ok && tt_json_to_double(factor, &limit) && limit > 0) {
        double parts = number / limit;
        ok = fabs(parts - round(parts)) < 1e-9 ||
             invalid(ctx, val, path, format_message(ctx, "should be a multiple of ", factor, ""));
    }
    return ok;
}

static size_t count_characters(struct tt_str text)
{
    size_t count = 0;
    for (size_t i = 0; i < text.len; i++) {
        count += ((uint8_t)text.ptr[i] & 0xc0u) != 0x80u;
    }
    return count;
}

/* A pair of minX and maxX keywords, and their messages. */
struct bounds {
    const char *min, *max;  /* schema keywords */
    const char *few, *many; /* message text before the limit */
    const char *unit;       /* message text after the limit */
};

static bool check_bounds(struct checker *ctx, yyjson_mut_val *schema, yyjson_mut_val *val,
                         const struct tt_field_path *path, const struct bounds *bounds,
                         size_t count)
{
    int64_t limit;
    if (tt_json_mut_to_i64(keyword(schema, bounds->min), &limit) && (int64_t)count < limit) {
        return invalid(
            ctx, val, path,
            format_message(ctx, bounds->few, keyword(schema, bounds->min), bounds->unit));
    }
    if (tt_json_mut_to_i64(keyword(schema, bounds->max), &limit) && (int64_t)count > limit) {
        return invalid(
            ctx, val, path,
            format_message(ctx, bounds->many, keyword(schema, bounds->max), bounds->unit));
    }
    return true;
}

static bool check_pattern(struct checker *ctx, yyjson_mut_val *schema, yyjson_mut_val *val,
                          const struct tt_field_path *path)
{
    struct tt_str text = tt_json_mut_str_of(keyword(schema, "pattern"));
    struct tt_regex *pattern = NULL;
    if (text.ptr == NULL) {
        return true;
    }
    TT_AUTO(tt_arena) arena = tt_arena_new(4 << 10, 8 << 20);
    if (!spend(ctx, text.len) || tt_regex_new(arena, text, &pattern, NULL) != TT_OK) {
        return invalid(ctx, val, path, "cannot be matched: the schema's pattern is invalid");
    }
    return (spend(ctx, tt_regex_cost(pattern)) &&
            tt_regex_matches(pattern, tt_json_mut_str_of(val), &ctx->work)) ||
           invalid(ctx, val, path,
                   format_message(ctx, "should match '", keyword(schema, "pattern"), "'"));
}

/* Rejects the strings that match controller-gen's pattern for a Quantity, but that Go cannot parse
 * or parses very slowly. */
static bool check_quantity(struct checker *ctx, yyjson_mut_val *schema, yyjson_mut_val *val,
                           const struct tt_field_path *path)
{
    enum { QUANTITY_SIZE_MAX = 128, EXPONENT_MAX = 999 };
    static const char pattern[] =
        "^(\\+|-)?(([0-9]+(\\.[0-9]*)?)|(\\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|"
        "([eE](\\+|-)?(([0-9]+(\\.[0-9]*)?)|(\\.[0-9]+))))?$";
    if (!yyjson_mut_equals_str(keyword(schema, "pattern"), pattern)) {
        return true;
    }
    struct tt_str text = tt_json_mut_str_of(val);
    bool ok = text.len <= QUANTITY_SIZE_MAX, is_exponent = false;
    int exponent = 0;
    for (size_t i = 0; ok && i < text.len; i++) {
        char c = text.ptr[i];
        if (is_exponent && c >= '0' && c <= '9') {
            exponent = 10 * exponent + (c - '0');
        }
        ok = exponent <= EXPONENT_MAX && !(is_exponent && c == '.');
        is_exponent |= c == 'e' || c == 'E';
    }
    return ok || invalid(ctx, val, path,
                         "must be a quantity of at most 128 characters, whose exponent is an "
                         "integer from -999 to 999");
}

static bool check_text(struct checker *ctx, yyjson_mut_val *schema, yyjson_mut_val *val,
                       const struct tt_field_path *path)
{
    static const struct bounds length = {"minLength", "maxLength", "should be at least ",
                                         "should be at most ", " chars long"};
    struct tt_str text = tt_json_mut_str_of(val),
                  format = tt_json_mut_str_of(keyword(schema, "format"));
    if (!spend(ctx, text.len / TEXT_WORK_SIZE) ||
        !check_bounds(ctx, schema, val, path, &length, count_characters(text)) ||
        !check_pattern(ctx, schema, val, path) || !check_quantity(ctx, schema, val, path)) {
        return false;
    }
    return format.ptr == NULL || schema_format_check(format, text) ||
           invalid(ctx, val, path,
                   format_message(ctx, "must be of type ", keyword(schema, "format"), ""));
}

/* ---- lists ---- */

struct fingerprint {
    uint64_t hash;        /* equal for equal keys */
    yyjson_mut_val *item; /* borrowed */
    size_t index;
};

/* Returns a hash that is equal for values that tt_json_equal considers equal. */
static uint64_t hash_value(yyjson_mut_val *val)
{
    yyjson_mut_val *key, *item;
    size_t i, n;
    int64_t integer;
    if (tt_json_mut_to_i64(val, &integer)) {
        return tt_fnv1a(TT_FNV_OFFSET_BASIS, &integer, sizeof integer);
    }
    uint64_t hash =
        tt_fnv1a_str(TT_FNV_OFFSET_BASIS ^ yyjson_mut_get_type(val), tt_json_mut_str_of(val));
    yyjson_mut_arr_foreach(val, i, n, item)
    {
        hash = hash * TT_FNV_PRIME + hash_value(item);
    }
    yyjson_mut_obj_foreach(val, i, n, key, item)
    {
        hash += tt_fnv1a_str(hash_value(item), tt_json_mut_str_of(key));
    }
    return hash;
}

static int by_hash(const void *left, const void *right)
{
    const struct fingerprint *a = left, *b = right;
    if (a->hash != b->hash) {
        return a->hash < b->hash ? -1 : 1;
    }
    return a->index < b->index ? -1 : 1;
}

/* Compares two values, and deducts what that costs beyond two short scalars. Returns false if no
 * work remains. */
static bool is_same_value(yyjson_mut_val *a, yyjson_mut_val *b, uint64_t *work)
{
    return deduct(work, schema_weight(a) + schema_weight(b) - 2) && tt_json_equal(a, b);
}

/* Reports whether two list items have the same keys. If keys is NULL, compares the whole items.
 * Returns false if no work remains. */
static bool is_same_entry(yyjson_mut_val *a, yyjson_mut_val *b, yyjson_mut_val *keys,
                          uint64_t *work)
{
    size_t i, n;
    yyjson_mut_val *key;
    if (keys == NULL) {
        return is_same_value(a, b, work);
    }
    yyjson_mut_arr_foreach(keys, i, n, key)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        if (!deduct(work, (yyjson_mut_obj_size(a) + yyjson_mut_obj_size(b)) / NAMES_PER_STEP) ||
            !is_same_value(tt_json_member(a, name), tt_json_member(b, name), work)) {
            return false;
        }
    }
    return true;
}

/* Hashes a value, and deducts what that costs beyond a short scalar. Returns 0 if no work
 * remains. */
static uint64_t hash_charged(struct checker *ctx, yyjson_mut_val *val)
{
    return ctx->work > 0 && spend(ctx, schema_weight(val) - 1) ? hash_value(val) : 0;
}

static uint64_t hash_entry(struct checker *ctx, yyjson_mut_val *item, yyjson_mut_val *keys)
{
    uint64_t hash = keys == NULL ? hash_charged(ctx, item) : 0;
    size_t i, n;
    yyjson_mut_val *key;
    yyjson_mut_arr_foreach(keys, i, n, key)
    {
        if (spend(ctx, yyjson_mut_obj_size(item) / NAMES_PER_STEP)) {
            hash = hash * 31 + hash_charged(ctx, tt_json_member(item, tt_json_mut_str_of(key)));
        }
    }
    return hash;
}

/* Rejects duplicate items in a list of type set or map. */
static bool check_unique(struct checker *ctx, yyjson_mut_val *list, yyjson_mut_val *keys,
                         const struct tt_field_path *path)
{
    size_t count = yyjson_mut_arr_size(list), i, n;
    TT_AUTO_FREE struct fingerprint *prints = tt_xcalloc(count + 1, sizeof *prints);
    yyjson_mut_val *item;
    yyjson_mut_arr_foreach(list, i, n, item)
    {
        prints[i] = (struct fingerprint){hash_entry(ctx, item, keys), item, i};
    }
    qsort(prints, count, sizeof *prints, by_hash);
    for (size_t a = 0; a < count; a++) {
        for (size_t b = a + 1; b < count && prints[b].hash == prints[a].hash; b++) {
            if (!spend(ctx, 1)) {
                return false;
            }
            if (is_same_entry(prints[a].item, prints[b].item, keys, &ctx->work)) {
                struct tt_field_path here = {.parent = path, .index = prints[b].index};
                rule_cause(&ctx->rule, TT_ISSUE_DUPLICATE, &here, "", "Duplicate value: %s",
                           rule_format_value(&ctx->rule, prints[b].item));
                return false;
            }
        }
    }
    return true;
}

yyjson_mut_val *schema_old_item(yyjson_mut_arr_iter *at, yyjson_mut_val *item, yyjson_mut_val *keys,
                                uint64_t *work)
{
    for (size_t left = at->max; left > 0 && deduct(work, 1); left--) {
        yyjson_mut_val *next = yyjson_mut_arr_iter_next(at);
        if (next == NULL) { /* wrap around */
            (void)yyjson_mut_arr_iter_init(at->arr, at);
            next = yyjson_mut_arr_iter_next(at);
        }
        if (is_same_entry(next, item, keys, work)) {
            /* Duplicates match the same old item, so its excess size is charged each time. */
            uint64_t weight = schema_weight(next);
            return deduct(work, weight - tt_u64_min(weight, schema_weight(item))) ? next : NULL;
        }
    }
    return NULL;
}

static bool check_list(struct checker *ctx, yyjson_mut_val *schema, yyjson_mut_val *val,
                       yyjson_mut_val *old, const struct tt_field_path *path)
{
    static const struct bounds length = {"minItems", "maxItems", "should have at least ",
                                         "should have at most ", " items"};
    size_t count = yyjson_mut_arr_size(val), n;
    yyjson_mut_val *items = keyword(schema, "items"), *item;
    struct tt_str list_type = tt_json_mut_str_of(keyword(schema, "x-kubernetes-list-type"));
    struct tt_field_path here = {.parent = path};
    bool ok = spend(ctx, count) && check_bounds(ctx, schema, val, path, &length, count);
    yyjson_mut_val *keys = keyword(schema, "x-kubernetes-list-map-keys");
    yyjson_mut_arr_iter at = {.max = 0};
    (void)yyjson_mut_arr_iter_init(keys != NULL ? old : NULL, &at); /* NULL has no items */
    yyjson_mut_arr_foreach(val, here.index, n, item)
    {
        yyjson_mut_val *before = schema_old_item(&at, item, keys, &ctx->work);
        ok = (items == NULL || check(ctx, items, item, before, &here)) && ok;
    }
    if (ok && tt_str_eq_c(list_type, "set")) {
        ok = check_unique(ctx, val, NULL, path);
    } else if (ok && tt_str_eq_c(list_type, "map")) {
        ok = check_unique(ctx, val, keys, path);
    }
    return ok;
}

/* ---- objects ---- */

/* Checks required fields. A missing field that has a default is accepted: defaulting runs first, so
 * this happens only while a default itself is validated. */
static bool check_required(struct checker *ctx, yyjson_mut_val *schema, yyjson_mut_val *val,
                           const struct tt_field_path *path)
{
    size_t i, n;
    yyjson_mut_val *name;
    bool ok = true;
    yyjson_mut_arr_foreach(keyword(schema, "required"), i, n, name)
    {
        struct tt_field_path here = {.parent = path, .name = tt_json_mut_str_of(name)};
        yyjson_mut_val *own = tt_json_member(keyword(schema, "properties"), here.name);
        if (tt_json_member(val, here.name) == NULL && keyword(own, "default") == NULL) {
            if (!spend(ctx, 1)) {
                return false;
            }
            ok = false;
            if (!ctx->is_quiet) {
                rule_cause(&ctx->rule, TT_ISSUE_REQUIRED, &here, "", "Required value");
            }
        }
    }
    return ok;
}

/* Checks that an embedded resource has the apiVersion and kind that Go needs to decode it. */
static bool check_type_meta(struct checker *ctx, yyjson_mut_val *val,
                            const struct tt_field_path *path)
{
    static const char *const names[] = {"apiVersion", "kind"};
    bool ok = true;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (tt_json_mut_str_of(yyjson_mut_obj_get(val, names[i])).len == 0) {
            ok = false;
            rule_cause(&ctx->rule, TT_ISSUE_REQUIRED, path, names[i],
                       "Required value: must be a non-empty string");
        }
    }
    return ok;
}

/* Rejects a top-level field such as "Kind". Go clients determine the type of an object with a
 * decoder that ignores case, and that also equates the Kelvin sign with k and the long s with s.
 * Also rejects an undeclared "items", because they take any object with that field for a list. */
static bool check_root_name(struct checker *ctx, yyjson_mut_val *schema,
                            const struct tt_field_path *path)
{
    static const char *const names[] = {"kind", "\u212aind", "apiVersion", "apiVer\u017fion"};
    if (tt_str_eq_c(path->name, "items") && is_on(schema, "x-kubernetes-preserve-unknown-fields") &&
        tt_json_member(keyword(schema, "properties"), path->name) == NULL) {
        rule_cause(&ctx->rule, TT_ISSUE_FORBIDDEN, path, "",
                   "Forbidden: clients would decode the object as a list");
        return false;
    }
    if (tt_str_eq_c(path->name, "kind") || tt_str_eq_c(path->name, "apiVersion")) {
        return true;
    }
    for (size_t i = 0; !ctx->is_quiet && i < sizeof names / sizeof names[0]; i++) {
        if (tt_str_eq_nocase(path->name, tt_str_c(names[i]))) {
            rule_cause(&ctx->rule, TT_ISSUE_FORBIDDEN, path, "",
                       "Forbidden: the name differs from kind or apiVersion only in case");
            return false;
        }
    }
    return true;
}

yyjson_mut_val *schema_old_field(yyjson_mut_obj_iter *at, struct tt_str name, uint64_t *work)
{
    yyjson_mut_val *next = yyjson_mut_obj_iter_next(at);
    if (next != NULL && tt_str_eq(tt_json_mut_str_of(next), name)) {
        return yyjson_mut_obj_iter_get_val(next);
    }
    return at->max > 0 && deduct(work, 1 + at->max / NAMES_PER_STEP)
               ? yyjson_mut_obj_iter_getn(at, name.ptr, name.len)
               : NULL;
}

static bool check_object(struct checker *ctx, yyjson_mut_val *schema, yyjson_mut_val *val,
                         yyjson_mut_val *old, const struct tt_field_path *path)
{
    static const struct bounds size = {"minProperties", "maxProperties", "should have at least ",
                                       "should have at most ", " properties"};
    yyjson_mut_val *properties = keyword(schema, "properties"), *key, *item;
    yyjson_mut_val *others = keyword(schema, "additionalProperties");
    size_t count = yyjson_mut_obj_size(val), i, n;
    uint64_t required = yyjson_mut_arr_size(keyword(schema, "required"));
    uint64_t pairs = (count + required) * yyjson_mut_obj_size(properties) + required * (count + 1);
    if (!spend(ctx, count + pairs / PAIRS_PER_STEP)) {
        return false;
    }
    bool ok = check_bounds(ctx, schema, val, path, &size, count);
    ok = check_required(ctx, schema, val, path) && ok;
    if (is_on(schema, "x-kubernetes-embedded-resource")) {
        ok = check_type_meta(ctx, val, path) && ok;
    }
    yyjson_mut_obj_iter at = {.max = 0};
    (void)yyjson_mut_obj_iter_init(old, &at); /* NULL has no fields */
    yyjson_mut_obj_foreach(val, i, n, key, item)
    {
        struct tt_field_path here = {.parent = path, .name = tt_json_mut_str_of(key)};
        yyjson_mut_val *own = tt_json_member(properties, here.name);
        if (own == NULL && yyjson_mut_is_obj(others)) {
            own = others; /* unlike for CEL rules, Kubernetes reports map.key, not map[key] */
        }
        yyjson_mut_val *before = schema_old_field(&at, here.name, &ctx->work);
        ok = (path != NULL || before != NULL || check_root_name(ctx, schema, &here)) && ok;
        ok = (own == NULL || check(ctx, own, item, before, &here)) && ok;
    }
    return ok;
}

/* ---- junctors ---- */

static unsigned count_valid(struct checker *ctx, yyjson_mut_val *schemas, yyjson_mut_val *val,
                            const struct tt_field_path *path)
{
    struct checker quiet = *ctx;
    unsigned count = 0;
    size_t i, n;
    yyjson_mut_val *schema;
    quiet.is_quiet = true;
    yyjson_mut_arr_foreach(schemas, i, n, schema)
    {
        count += check(&quiet, schema, val, NULL, path);
    }
    ctx->work = quiet.work;
    return count;
}

static bool check_junctors(struct checker *ctx, yyjson_mut_val *schema, yyjson_mut_val *val,
                           const struct tt_field_path *path)
{
    yyjson_mut_val *all = keyword(schema, "allOf"), *any = keyword(schema, "anyOf");
    yyjson_mut_val *one = keyword(schema, "oneOf"), *none = keyword(schema, "not"), *part;
    size_t i, n;
    bool ok = true;
    yyjson_mut_arr_foreach(all, i, n, part)
    {
        ok = check(ctx, part, val, NULL, path) && ok;
    }
    if (yyjson_mut_arr_size(any) > 0 && count_valid(ctx, any, val, path) == 0) {
        ok = invalid(ctx, val, path, "must validate at least one schema (anyOf)");
    }
    if (yyjson_mut_arr_size(one) > 0 && count_valid(ctx, one, val, path) != 1) {
        ok = invalid(ctx, val, path, "must validate one and only one schema (oneOf)");
    }
    if (none != NULL) {
        struct checker quiet = *ctx;
        quiet.is_quiet = true;
        bool is_valid = check(&quiet, none, val, NULL, path);
        ctx->work = quiet.work;
        ok = is_valid ? invalid(ctx, val, path, "must not validate the schema (not)") : ok;
    }
    return ok;
}

static bool check(struct checker *ctx, yyjson_mut_val *schema, yyjson_mut_val *val,
                  yyjson_mut_val *old, const struct tt_field_path *path)
{
    if (!spend(ctx, 1)) {
        return false;
    }
    if ((yyjson_mut_is_null(val) && is_on(schema, "nullable")) ||
        (old != NULL && tt_json_equal(val, old))) {
        return true;
    }
    if (!check_type(ctx, schema, val, path) || !check_enum(ctx, schema, val, path)) {
        return false; /* further errors would only confuse */
    }
    bool ok = true;
    if (yyjson_mut_is_obj(val)) {
        ok = check_object(ctx, schema, val, old, path);
    } else if (yyjson_mut_is_arr(val)) {
        ok = check_list(ctx, schema, val, old, path);
    } else if (yyjson_mut_is_str(val)) {
        ok = check_text(ctx, schema, val, path);
    } else {
        ok = check_width(ctx, schema, val, path) && check_number(ctx, schema, val, path);
    }
    return check_junctors(ctx, schema, val, path) && ok;
}

bool schema_value_check(struct tt_issues *causes, yyjson_mut_val *schema, yyjson_mut_val *val,
                        yyjson_mut_val *old, const struct tt_field_path *path, uint64_t *work)
{
    struct checker ctx = {.rule = {.causes = causes, .arena = causes->arena, .root = val},
                          .work = *work};
    bool ok = check(&ctx, schema, val, old, path);
    *work = ctx.work;
    if (ctx.work == 0) {
        rule_cause(&ctx.rule, TT_ISSUE_TOO_MANY, path, "",
                   "Too many: schema validation exceeds the cost budget of one object");
    }
    return ok && ctx.work > 0;
}
