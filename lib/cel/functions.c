/* Built-in functions for sizes, conversions and optional values. */
#include <inttypes.h>
#include <math.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "lib/cel/library.h"

int cel_printf(struct cel_run *run, struct tt_cel_value *ret, const char *fmt, ...)
{
    TT_AUTO_BUF struct tt_buf buf;
    va_list args;
    cel_text_begin(run, &buf);
    va_start(args, fmt);
    tt_buf_vprintf(&buf, fmt, args);
    va_end(args);
    return cel_text_end(run, TT_OK, &buf, ret);
}

static int fn_size(const struct cel_call *call, struct tt_cel_value *ret)
{
    const struct tt_cel_value *of = call->args;
    size_t size = of->type == TT_CEL_STRING  ? tt_utf8_count(of->text)
                  : of->type == TT_CEL_BYTES ? of->text.len
                                             : cel_count(of);
    *ret = cel_int((int64_t)size);
    return cel_spend(call->run, size / 64);
}

/* ---- conversions ---- */

static int fn_identity(const struct cel_call *call, struct tt_cel_value *ret)
{
    *ret = call->args[0];
    return TT_OK;
}

static int fn_int(const struct cel_call *call, struct tt_cel_value *ret)
{
    const struct tt_cel_value *of = call->args;
    *ret = cel_int(of->i); /* correct for a timestamp, and for a uint that fits */
    if (of->type == TT_CEL_DOUBLE) {
        if (!(of->d > -9223372036854775808.0 && of->d < 9223372036854775808.0)) {
            return cel_fail(call->run, "integer overflow");
        }
        ret->i = (int64_t)of->d;
    }
    if (of->type == TT_CEL_STRING && cel_spend(call->run, of->text.len / CEL_BYTES_PER_STEP)) {
        return TT_ETOOLARGE; /* it may have any number of leading zeros */
    }
    if (of->type == TT_CEL_STRING && !tt_str_to_i64(of->text, &ret->i)) {
        return cel_fail(call->run, "cannot convert the string to int");
    }
    return of->type == TT_CEL_UINT && of->u > INT64_MAX ? cel_fail(call->run, "integer overflow")
                                                        : TT_OK;
}

static int fn_uint(const struct cel_call *call, struct tt_cel_value *ret)
{
    const struct tt_cel_value *of = call->args;
    *ret = (struct tt_cel_value){.type = TT_CEL_UINT, .u = of->u};
    if (of->type == TT_CEL_DOUBLE) {
        if (!(of->d >= 0 && of->d < 18446744073709551616.0)) {
            return cel_fail(call->run, "unsigned integer overflow");
        }
        ret->u = (uint64_t)of->d;
    }
    if (of->type == TT_CEL_STRING && cel_spend(call->run, of->text.len / CEL_BYTES_PER_STEP)) {
        return TT_ETOOLARGE;
    }
    if (of->type == TT_CEL_STRING && !tt_str_to_u64(of->text, &ret->u)) {
        return cel_fail(call->run, "cannot convert the string to uint");
    }
    return of->type == TT_CEL_INT && of->i < 0 ? cel_fail(call->run, "unsigned integer overflow")
                                               : TT_OK;
}

static int fn_double(const struct cel_call *call, struct tt_cel_value *ret)
{
    const struct tt_cel_value *of = call->args;
    char text[64];
    char *end = text;
    *ret = (struct tt_cel_value){.type = TT_CEL_DOUBLE, .d = cel_to_double(of)};
    if (of->type != TT_CEL_STRING) {
        return TT_OK;
    }
    (void)snprintf(text, sizeof text, "%.*s", TT_STR_ARG(tt_str_head(of->text, 63)));
    cel_charge_double(call->run, tt_str_c(text));
    ret->d = strtod(text, &end);
    return of->text.len > 0 && end == text + of->text.len
               ? TT_OK
               : cel_fail(call->run, "cannot convert the string to double");
}

uint64_t cel_double_cost(double d)
{
    enum { BASE_COST = 50, BITS_PER_STEP = 4 };
    /* Formatting takes up to 17 attempts, each of which slows with the size of the exponent. */
    double bits = fabs(logb(d));
    return BASE_COST + (isfinite(bits) ? (uint64_t)bits / BITS_PER_STEP : 0);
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

int cel_string(struct cel_run *run, const struct tt_cel_value *value, struct tt_cel_value *ret)
{
    enum tt_cel_type type = value->type;
    if (type == TT_CEL_TIMESTAMP || type == TT_CEL_DURATION) {
        return cel_time_string(run, value, ret);
    }
    if (type == TT_CEL_IP || type == TT_CEL_CIDR) {
        return cel_address_string(run, value, ret);
    }
    if (type == TT_CEL_INT) {
        return cel_printf(run, ret, "%" PRId64, value->i);
    }
    if (type == TT_CEL_UINT) {
        return cel_printf(run, ret, "%" PRIu64, value->u);
    }
    if (type == TT_CEL_DOUBLE) {
        *ret = tt_cel_text(tt_str_c(cel_format_double(run->arena, value->d, true)));
        return ret->text.ptr != NULL ? cel_spend(run, cel_double_cost(value->d))
                                     : cel_out_of_memory(run);
    }
    *ret =
        tt_cel_text(type != TT_CEL_BOOL ? value->text : tt_str_c(value->truth ? "true" : "false"));
    int r = cel_spend(run, ret->text.len / 64);
    return r || type != TT_CEL_BYTES || tt_utf8_valid(ret->text)
               ? r
               : cel_fail(run, "invalid UTF-8 in bytes");
}

static int fn_string(const struct cel_call *call, struct tt_cel_value *ret)
{
    return cel_string(call->run, call->args, ret);
}

static int fn_bytes(const struct cel_call *call, struct tt_cel_value *ret)
{
    *ret = (struct tt_cel_value){.type = TT_CEL_BYTES, .text = call->args[0].text};
    return TT_OK;
}

static int fn_bool(const struct cel_call *call, struct tt_cel_value *ret)
{
    static const char *const words[] = {"false", "true", "False", "True", "FALSE",
                                        "TRUE",  "f",    "t",     "0",    "1"};
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (tt_str_eq_c(call->args[0].text, words[i])) {
            *ret = cel_bool(i % 2 == 1);
            return TT_OK;
        }
    }
    return cel_fail(call->run, "cannot convert the string to bool");
}

static int fn_type(const struct cel_call *call, struct tt_cel_value *ret)
{
    *ret = (struct tt_cel_value){.type = TT_CEL_TYPE,
                                 .text = tt_str_c(cel_type_name(call->args[0].type))};
    return TT_OK;
}

/* ---- optional values ---- */

static bool is_zero(const struct tt_cel_value *value)
{
    if (value->type == TT_CEL_LIST || value->type == TT_CEL_MAP) {
        return cel_count(value) == 0;
    }
    if (value->type == TT_CEL_STRING || value->type == TT_CEL_BYTES) {
        return value->text.len == 0;
    }
    if (cel_is_number(value) || value->type == TT_CEL_DURATION) {
        return cel_to_double(value) == 0 || value->u == 0;
    }
    return value->type == TT_CEL_NULL || (value->type == TT_CEL_BOOL && !value->truth);
}

/* Implements optional.none, optional.of and, with variant 1, optional.ofNonZeroValue. */
static int fn_optional(const struct cel_call *call, struct tt_cel_value *ret)
{
    bool is_empty = call->count == 0 || (call->variant == 1 && is_zero(call->args));
    return cel_optional(call->run, is_empty ? NULL : call->args, ret);
}

static int fn_has_value(const struct cel_call *call, struct tt_cel_value *ret)
{
    *ret = cel_bool(call->args[0].count > 0);
    return TT_OK;
}

/* Implements value and orValue. */
static int fn_value(const struct cel_call *call, struct tt_cel_value *ret)
{
    if (call->args[0].count == 0 && call->count == 1) {
        return cel_fail(call->run, "optional.none() dereference");
    }
    *ret = call->args[0].count > 0 ? *call->args[0].items : call->args[1];
    return TT_OK;
}

static int fn_or(const struct cel_call *call, struct tt_cel_value *ret)
{
    *ret = call->args[call->count - 1];
    return TT_OK;
}

const struct cel_function cel_core_functions[] = {
    {"size", "y:i", fn_size, 0, CEL_COST_FIXED},
    {"size", "{AB:i", fn_size, 0, CEL_COST_FIXED},
    {"size", "s:i", fn_size, 0, CEL_COST_FIXED},
    {"size", "[A:i", fn_size, 0, CEL_COST_FIXED},
    {"size", ".y:i", fn_size, 0, CEL_COST_FIXED},
    {"size", ".{AB:i", fn_size, 0, CEL_COST_FIXED},
    {"size", ".s:i", fn_size, 0, CEL_COST_FIXED},
    {"size", ".[A:i", fn_size, 0, CEL_COST_FIXED},
    {"int", "i:i", fn_identity, 0, CEL_COST_FIXED},
    {"int", "u:i", fn_int, 0, CEL_COST_FIXED},
    {"int", "d:i", fn_int, 0, CEL_COST_FIXED},
    {"int", "t:i", fn_int, 0, CEL_COST_FIXED},
    {"int", "s:i", fn_int, 0, CEL_COST_FIXED},
    {"uint", "u:u", fn_identity, 0, CEL_COST_FIXED},
    {"uint", "i:u", fn_uint, 0, CEL_COST_FIXED},
    {"uint", "d:u", fn_uint, 0, CEL_COST_FIXED},
    {"uint", "s:u", fn_uint, 0, CEL_COST_FIXED},
    {"double", "d:d", fn_identity, 0, CEL_COST_FIXED},
    {"double", "i:d", fn_double, 0, CEL_COST_FIXED},
    {"double", "u:d", fn_double, 0, CEL_COST_FIXED},
    {"double", "s:d", fn_double, 0, CEL_COST_FIXED},
    {"bool", "b:b", fn_identity, 0, CEL_COST_FIXED},
    {"bool", "s:b", fn_bool, 0, CEL_COST_FIXED},
    {"bytes", "y:y", fn_identity, 0, CEL_COST_FIXED},
    {"bytes", "s:y", fn_bytes, 0, CEL_COST_FIXED},
    {"string", "s:s", fn_identity, 0, CEL_COST_FIXED},
    {"string", "y:s", fn_string, 0, CEL_COST_FIXED},
    {"string", "b:s", fn_string, 0, CEL_COST_FIXED},
    {"string", "u:s", fn_string, 0, CEL_COST_FIXED},
    {"string", "d:s", fn_string, 0, CEL_COST_FIXED},
    {"string", "t:s", fn_string, 0, CEL_COST_FIXED},
    {"string", "r:s", fn_string, 0, CEL_COST_FIXED},
    {"string", "I:s", fn_string, 0, CEL_COST_FIXED},
    {"string", "C:s", fn_string, 0, CEL_COST_FIXED},
    {"string", "U:s", fn_string, 0, CEL_COST_FIXED},
    {"string", "i:s", fn_string, 0, CEL_COST_FIXED},
    {"type", "*:T", fn_type, 0, CEL_COST_FIXED},
    {"dyn", "*:*", fn_identity, 0, CEL_COST_FIXED},
    {"optional.none", ":?*", fn_optional, 0, CEL_COST_FIXED},
    {"optional.of", "A:?A", fn_optional, 0, CEL_COST_FIXED},
    {"optional.ofNonZeroValue", "A:?A", fn_optional, 1, CEL_COST_FIXED},
    {"hasValue", ".?A:b", fn_has_value, 0, CEL_COST_FIXED},
    {"value", ".?A:A", fn_value, 0, CEL_COST_FIXED},
    {"orValue", ".?AA:A", fn_value, 0, CEL_COST_LAZY},
    {"or", ".?A?A:?A", fn_or, 0, CEL_COST_LAZY},
    {.name = NULL},
};
