/* Built-in functions for sizes, conversions, optional values and lists. String functions are in
 * text.c. */
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "lib/cel/node.h"

/* ---- sizes ---- */

static int fn_size(struct cel_run *run, const struct tt_cel_value *args, size_t count,
                   struct tt_cel_value *ret)
{
    const struct tt_cel_value *of = &args[0];
    size_t size = 0;
    (void)count;
    if (of->type == TT_CEL_STRING) {
        for (size_t i = 0; i < of->text.len; i++) {
            size += ((unsigned char)of->text.ptr[i] & 0xc0) != 0x80 ? 1 : 0; /* count code points */
        }
    } else if (of->type == TT_CEL_BYTES) {
        size = of->text.len;
    } else if (of->type == TT_CEL_LIST || of->type == TT_CEL_MAP) {
        size = cel_count(of);
    } else {
        return cel_no_overload(run);
    }
    *ret = cel_int((int64_t)size);
    return cel_spend(run, size / 64);
}

/* ---- conversions ---- */

static int fn_int(struct cel_run *run, const struct tt_cel_value *args, size_t count,
                  struct tt_cel_value *ret)
{
    const struct tt_cel_value *of = &args[0];
    (void)count;
    *ret = cel_int(of->i); /* correct for an int, and for a uint that fits */
    if (of->type == TT_CEL_DOUBLE) {
        if (!(of->d > -9223372036854775808.0 && of->d < 9223372036854775808.0)) {
            return cel_fail(run, "integer overflow");
        }
        *ret = cel_int((int64_t)of->d);
        return TT_OK;
    }
    if (of->type == TT_CEL_STRING) {
        return tt_str_to_i64(of->text, &ret->i) ? TT_OK
                                                : cel_fail(run, "cannot convert the string to int");
    }
    if (of->type == TT_CEL_UINT && of->u > INT64_MAX) {
        return cel_fail(run, "integer overflow");
    }
    return of->type == TT_CEL_INT || of->type == TT_CEL_UINT ? TT_OK : cel_no_overload(run);
}

static int fn_uint(struct cel_run *run, const struct tt_cel_value *args, size_t count,
                   struct tt_cel_value *ret)
{
    const struct tt_cel_value *of = &args[0];
    (void)count;
    *ret = (struct tt_cel_value){.type = TT_CEL_UINT, .u = of->u};
    if (of->type == TT_CEL_DOUBLE) {
        if (!(of->d >= 0 && of->d < 18446744073709551616.0)) {
            return cel_fail(run, "unsigned integer overflow");
        }
        ret->u = (uint64_t)of->d;
        return TT_OK;
    }
    if (of->type == TT_CEL_STRING) {
        return tt_str_to_u64(of->text, &ret->u)
                   ? TT_OK
                   : cel_fail(run, "cannot convert the string to uint");
    }
    if (of->type == TT_CEL_INT && of->i < 0) {
        return cel_fail(run, "unsigned integer overflow");
    }
    return of->type == TT_CEL_INT || of->type == TT_CEL_UINT ? TT_OK : cel_no_overload(run);
}

static int fn_double(struct cel_run *run, const struct tt_cel_value *args, size_t count,
                     struct tt_cel_value *ret)
{
    const struct tt_cel_value *of = &args[0];
    char text[64];
    char *end = text;
    (void)count;
    *ret = (struct tt_cel_value){.type = TT_CEL_DOUBLE};
    if (of->type == TT_CEL_STRING) {
        (void)snprintf(text, sizeof text, "%.*s", TT_STR_ARG(tt_str_head(of->text, 63)));
        ret->d = strtod(text, &end);
        return of->text.len > 0 && end == text + of->text.len
                   ? TT_OK
                   : cel_fail(run, "cannot convert the string to double");
    }
    ret->d = of->type == TT_CEL_INT    ? (double)of->i
             : of->type == TT_CEL_UINT ? (double)of->u
                                       : of->d;
    return cel_is_number(of) ? TT_OK : cel_no_overload(run);
}

const char *cel_format_double(struct tt_arena *arena, double d, bool allows_exponent)
{
    char text[40] = "";
    int digits = 0; /* after the first digit */
    if (!isfinite(d)) {
        return isnan(d) ? "NaN" : d > 0 ? "+Inf" : "-Inf";
    }
    (void)snprintf(text, sizeof text, "%.*e", digits, d);
    while (digits < 16 && strtod(text, NULL) != d) { /* 17 digits always round-trip */
        (void)snprintf(text, sizeof text, "%.*e", ++digits, d);
    }
    const char *mark = strchr(text, 'e');
    long exponent = mark != NULL ? strtol(mark + 1, NULL, 10) : 0;
    if (allows_exponent && (exponent < -4 || exponent > 5)) {
        return tt_arena_printf(arena, "%s", text);
    }
    return tt_arena_printf(arena, "%.*f", digits > exponent ? digits - (int)exponent : 0, d);
}

static int fn_string(struct cel_run *run, const struct tt_cel_value *args, size_t count,
                     struct tt_cel_value *ret)
{
    const struct tt_cel_value *of = &args[0];
    const char *text = NULL;
    (void)count;
    if (of->type == TT_CEL_STRING || of->type == TT_CEL_BYTES) {
        *ret = tt_cel_text(of->text);
        return of->type == TT_CEL_STRING || tt_utf8_valid(of->text)
                   ? TT_OK
                   : cel_fail(run, "invalid UTF-8 in bytes");
    }
    if (of->type == TT_CEL_BOOL) {
        text = of->truth ? "true" : "false";
    } else if (of->type == TT_CEL_INT) {
        text = tt_arena_printf(run->arena, "%" PRId64, of->i);
    } else if (of->type == TT_CEL_UINT) {
        text = tt_arena_printf(run->arena, "%" PRIu64, of->u);
    } else if (of->type == TT_CEL_DOUBLE) {
        text = cel_format_double(run->arena, of->d, true);
    } else {
        return cel_no_overload(run);
    }
    *ret = tt_cel_text(tt_str_c(text));
    return text != NULL ? TT_OK : cel_out_of_memory(run);
}

static int fn_bool(struct cel_run *run, const struct tt_cel_value *args, size_t count,
                   struct tt_cel_value *ret)
{
    const struct tt_cel_value *of = &args[0];
    (void)count;
    bool is_true = tt_str_eq_c(of->text, "true"), is_false = tt_str_eq_c(of->text, "false");
    *ret = of->type == TT_CEL_BOOL ? *of : cel_bool(is_true);
    return of->type == TT_CEL_BOOL || (of->type == TT_CEL_STRING && (is_true || is_false))
               ? TT_OK
               : cel_no_overload(run);
}

static int fn_type(struct cel_run *run, const struct tt_cel_value *args, size_t count,
                   struct tt_cel_value *ret)
{
    (void)run;
    (void)count;
    *ret =
        (struct tt_cel_value){.type = TT_CEL_TYPE, .text = tt_str_c(cel_type_name(args[0].type))};
    return TT_OK;
}

static int fn_identity(struct cel_run *run, const struct tt_cel_value *args, size_t count,
                       struct tt_cel_value *ret)
{
    (void)run;
    (void)count;
    *ret = args[0];
    return TT_OK;
}

/* ---- optional values ---- */

static int fn_optional_of(struct cel_run *run, const struct tt_cel_value *args, size_t count,
                          struct tt_cel_value *ret)
{
    (void)run;
    (void)count;
    *ret = (struct tt_cel_value){
        .type = TT_CEL_OPTIONAL, .items = args, .count = 1}; /* args are in the arena */
    return TT_OK;
}

static int fn_optional_none(struct cel_run *run, const struct tt_cel_value *args, size_t count,
                            struct tt_cel_value *ret)
{
    (void)run;
    (void)args;
    (void)count;
    *ret = (struct tt_cel_value){.type = TT_CEL_OPTIONAL};
    return TT_OK;
}

static int fn_has_value(struct cel_run *run, const struct tt_cel_value *args, size_t count,
                        struct tt_cel_value *ret)
{
    (void)count;
    *ret = cel_bool(args[0].count > 0);
    return args[0].type == TT_CEL_OPTIONAL ? TT_OK : cel_no_overload(run);
}

static int fn_value(struct cel_run *run, const struct tt_cel_value *args, size_t count,
                    struct tt_cel_value *ret)
{
    (void)count;
    if (args[0].type != TT_CEL_OPTIONAL) {
        return cel_no_overload(run);
    }
    if (args[0].count == 0) {
        return cel_fail(run, "optional.none() dereference");
    }
    *ret = *args[0].items;
    return TT_OK;
}

static int fn_or_value(struct cel_run *run, const struct tt_cel_value *args, size_t count,
                       struct tt_cel_value *ret)
{
    (void)count;
    if (args[0].type != TT_CEL_OPTIONAL) {
        return cel_no_overload(run);
    }
    *ret = args[0].count > 0 ? *args[0].items : args[1];
    return TT_OK;
}

static int fn_or(struct cel_run *run, const struct tt_cel_value *args, size_t count,
                 struct tt_cel_value *ret)
{
    (void)count;
    *ret = args[0].count > 0 ? args[0] : args[1];
    return args[0].type == TT_CEL_OPTIONAL && args[1].type == TT_CEL_OPTIONAL
               ? TT_OK
               : cel_no_overload(run);
}

/* ---- lists ---- */

/* Scans a list for its maximum (direction 1), minimum (-1) or sortedness (0). */
static int walk(struct cel_run *run, const struct tt_cel_value *list, int direction,
                struct tt_cel_value *ret, bool *ret_sorted)
{
    struct cel_cursor cursor;
    struct tt_cel_value item;
    size_t seen = 0;
    *ret_sorted = true;
    if (list->type != TT_CEL_LIST) {
        return cel_no_overload(run);
    }
    cel_cursor_init(&cursor, list);
    while (cel_next(&cursor, &item)) {
        int order = 0, r = cel_spend(run, 1 + item.text.len / 64);
        if (r) {
            return r;
        }
        if (seen++ > 0 && !cel_compare(&item, ret, &order)) {
            return cel_no_overload(run);
        }
        *ret_sorted = *ret_sorted && order >= 0;
        *ret = seen == 1 || direction == 0 || order * direction > 0 ? item : *ret;
    }
    return seen == 0 && direction != 0
               ? cel_fail(run, "%s called on empty list", direction > 0 ? "max" : "min")
               : TT_OK;
}

static int fn_is_sorted(struct cel_run *run, const struct tt_cel_value *args, size_t count,
                        struct tt_cel_value *ret)
{
    struct tt_cel_value last;
    bool is_sorted;
    (void)count;
    int r = walk(run, &args[0], 0, &last, &is_sorted);
    *ret = cel_bool(is_sorted);
    return r;
}

static int fn_max(struct cel_run *run, const struct tt_cel_value *args, size_t count,
                  struct tt_cel_value *ret)
{
    bool is_sorted;
    (void)count;
    return walk(run, &args[0], 1, ret, &is_sorted);
}

static int fn_min(struct cel_run *run, const struct tt_cel_value *args, size_t count,
                  struct tt_cel_value *ret)
{
    bool is_sorted;
    (void)count;
    return walk(run, &args[0], -1, ret, &is_sorted);
}

static int fn_sum(struct cel_run *run, const struct tt_cel_value *args, size_t count,
                  struct tt_cel_value *ret)
{
    struct cel_cursor cursor;
    struct tt_cel_value item;
    (void)count;
    *ret = cel_int(0);
    if (args[0].type != TT_CEL_LIST) {
        return cel_no_overload(run);
    }
    int r = cel_spend(run, cel_count(&args[0]));
    cel_cursor_init(&cursor, &args[0]);
    while (r == TT_OK && cel_next(&cursor, &item)) {
        if (item.type == TT_CEL_INT && ret->type == TT_CEL_INT) {
            if (__builtin_add_overflow(ret->i, item.i, &ret->i)) {
                return cel_fail(run, "integer overflow");
            }
        } else if (cel_is_number(&item)) {
            double sum = ret->type == TT_CEL_INT ? (double)ret->i : ret->d;
            double more = item.type == TT_CEL_DOUBLE ? item.d
                          : item.type == TT_CEL_UINT ? (double)item.u
                                                     : (double)item.i;
            *ret = (struct tt_cel_value){.type = TT_CEL_DOUBLE, .d = sum + more};
        } else {
            return cel_no_overload(run);
        }
    }
    return r;
}

int cel_find_item(struct cel_run *run, const struct tt_cel_value *args, bool is_last,
                  struct tt_cel_value *ret)
{
    struct cel_cursor cursor;
    struct tt_cel_value item;
    *ret = cel_int(-1);
    cel_cursor_init(&cursor, &args[0]);
    for (int64_t i = 0; (is_last || ret->i < 0) && cel_next(&cursor, &item); i++) {
        bool is_equal = false;
        int r = cel_spend(run, 1);
        r = r ? r : cel_equal(run, &item, &args[1], &is_equal);
        if (r) {
            return r;
        }
        *ret = is_equal ? cel_int(i) : *ret;
    }
    return TT_OK;
}

/* ---- function table ---- */

static const struct cel_function functions[] = {
    {"size", false, 1, 1, true, TT_CEL_INT, fn_size},
    {"size", true, 1, 1, true, TT_CEL_INT, fn_size},
    {"int", false, 1, 1, true, TT_CEL_INT, fn_int},
    {"uint", false, 1, 1, true, TT_CEL_UINT, fn_uint},
    {"double", false, 1, 1, true, TT_CEL_DOUBLE, fn_double},
    {"string", false, 1, 1, true, TT_CEL_STRING, fn_string},
    {"bool", false, 1, 1, true, TT_CEL_BOOL, fn_bool},
    {"type", false, 1, 1, true, TT_CEL_TYPE, fn_type},
    {"dyn", false, 1, 1, false, TT_CEL_NULL, fn_identity},
    {"optional.of", false, 1, 1, true, TT_CEL_OPTIONAL, fn_optional_of},
    {"optional.none", false, 0, 0, true, TT_CEL_OPTIONAL, fn_optional_none},
    {"hasValue", true, 1, 1, true, TT_CEL_BOOL, fn_has_value},
    {"value", true, 1, 1, false, TT_CEL_NULL, fn_value},
    {"orValue", true, 2, 2, false, TT_CEL_NULL, fn_or_value},
    {"or", true, 2, 2, true, TT_CEL_OPTIONAL, fn_or},
    {"isSorted", true, 1, 1, true, TT_CEL_BOOL, fn_is_sorted},
    {"max", true, 1, 1, false, TT_CEL_NULL, fn_max},
    {"min", true, 1, 1, false, TT_CEL_NULL, fn_min},
    {"sum", true, 1, 1, false, TT_CEL_NULL, fn_sum},
};

const struct cel_function *cel_function(struct tt_str name, bool is_method, size_t count,
                                        bool *ret_known)
{
    const struct {
        const struct cel_function *items; /* static */
        size_t count;
    } tables[] = {{functions, sizeof functions / sizeof functions[0]},
                  {cel_text_functions, cel_text_function_count}};
    *ret_known = false;
    for (size_t t = 0; t < 2; t++) {
        for (size_t i = 0; i < tables[t].count; i++) {
            const struct cel_function *function = &tables[t].items[i];
            if (!tt_str_eq_c(name, function->name)) {
                continue;
            }
            *ret_known = true;
            if (function->is_method == is_method && count >= function->count_min &&
                count <= function->count_max) {
                return function;
            }
        }
    }
    return NULL;
}

bool cel_is_unsupported(struct tt_str name)
{
    static const char *const names[] = {
        /* times, including the google.protobuf.Timestamp and Duration types */
        "google", "duration", "timestamp", "getDate", "getDayOfMonth", "getDayOfWeek",
        "getDayOfYear", "getFullYear", "getHours", "getMilliseconds", "getMinutes", "getMonth",
        "getSeconds",
        /* URLs and addresses */
        "url", "isURL", "getEscapedPath", "getHost", "getHostname", "getPort", "getQuery",
        "getScheme", "ip", "isIP", "cidr", "isCIDR", "containsCIDR", "containsIP", "family",
        "isGlobalUnicast", "isLinkLocalMulticast", "isLinkLocalUnicast", "isLoopback",
        "isUnspecified", "masked", "prefixLength",
        /* quantities and versions */
        "quantity", "isQuantity", "add", "asApproximateFloat", "asInteger", "compareTo",
        "isGreaterThan", "isInteger", "isLessThan", "sign", "sub", "semver", "isSemver", "major",
        "minor", "patch",
        /* lists */
        "distinct", "first", "flatten", "last", "lists", "reverse", "slice", "sort", "sortBy",
        /* other */
        "authorizer", "bytes", "cel", "find", "findAll", "format", "optional.ofNonZeroValue",
        "optional.unwrap", "quote", "sets", "strings", "unwrapOpt", "validate"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (tt_str_eq_c(name, names[i])) {
            return true;
        }
    }
    return false;
}
