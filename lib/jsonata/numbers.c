/* The built-in functions for numbers. */
#include <math.h>

#include "lib/jsonata/picture.h"

enum { SUM, AVERAGE, MAXIMUM, MINIMUM };
enum { FLOOR, CEILING, ABSOLUTE, ROOT };

static struct jn_value fn_aggregate(const struct jn_call *call)
{
    size_t count = jn_count(call->args[0]);
    double result = jn_number_or(jn_item(call->run, call->args[0], 0), 0);
    for (size_t i = 1; i < count; i++) {
        double number = jn_number_or(jn_item(call->run, call->args[0], i), NAN);
        result = call->variant == MAXIMUM   ? fmax(result, number)
                 : call->variant == MINIMUM ? fmin(result, number)
                                            : result + number;
    }
    if (count == 0 && call->variant != SUM) {
        return JN_NONE;
    }
    return jn_number(call->variant == AVERAGE ? result / (double)count : result);
}

static struct jn_value fn_math(const struct jn_call *call)
{
    static double (*const functions[])(double) = {
        [FLOOR] = floor, [CEILING] = ceil, [ABSOLUTE] = fabs, [ROOT] = sqrt};
    if (call->variant == ROOT && call->args[0].number < 0) {
        return jn_fail(call->run, "D3060: $sqrt cannot be applied to a negative number");
    }
    return jn_number(functions[call->variant](call->args[0].number));
}

static struct jn_value fn_power(const struct jn_call *call)
{
    double result = pow(call->args[0].number, jn_number_or(call->args[1], NAN));
    return isfinite(result) ? jn_number(result)
                            : jn_fail(call->run, "D3061: The result of $power is out of range");
}

/* Multiplies by a power of ten in decimal, so that 2.675 becomes exactly 267.5. */
static double shift_point(struct jn_run *run, double number, int digits)
{
    char shortest[JN_NUMBER_SIZE], shifted[2 * JN_NUMBER_SIZE];
    if (digits == 0 || !isfinite(number)) {
        return number;
    }
    struct tt_str exponent = jn_format_number(run, number, 17, shortest), mantissa;
    (void)tt_str_cut(&exponent, 'e', &mantissa);
    digits += exponent.len > 0 ? (int)jn_parse_number(run, exponent) : 0;
    (void)snprintf(shifted, sizeof shifted, "%.*se%d", TT_STR_ARG(mantissa), digits);
    return jn_parse_number(run, tt_str_c(shifted));
}

double jn_round(struct jn_run *run, double number, int digits)
{
    double shifted = shift_point(run, number, digits);
    return isfinite(shifted) ? shift_point(run, nearbyint(shifted), -digits) + 0.0 : number;
}

static struct jn_value fn_round(const struct jn_call *call)
{
    int digits = (int)jn_clamp(jn_number_or(call->args[1], 0) + 400, 800) - 400;
    return jn_number(jn_round(call->run, call->args[0].number, digits));
}

static const char DIGITS[] = "0123456789abcdefghijklmnopqrstuvwxyz";

static double parse_in_base(struct tt_str digits, size_t base)
{
    double number = digits.len > 0 ? 0 : NAN;
    for (size_t i = 0; i < digits.len; i++) {
        const char *found =
            digits.ptr[i] >= '0' ? memchr(DIGITS, digits.ptr[i] | 0x20, base) : NULL;
        number = found != NULL ? number * (double)base + (double)(found - DIGITS) : NAN;
    }
    return number;
}

static bool is_decimal(struct tt_str text)
{
    (void)jn_take(&text, "-");
    bool is_valid = jn_take_digits(&text).len > 0;
    if (jn_take(&text, ".")) {
        is_valid &= jn_take_digits(&text).len > 0;
    }
    if (jn_take(&text, "e") || jn_take(&text, "E")) {
        (void)(jn_take(&text, "-") || jn_take(&text, "+"));
        is_valid &= jn_take_digits(&text).len > 0;
    }
    return is_valid && text.len == 0;
}

static struct jn_value fn_number(const struct jn_call *call)
{
    struct jn_value value = call->args[0];
    struct tt_str text = jn_text(value);
    if (value.type != JN_STRING || !jn_scan(call->run, 4 * text.len)) {
        return value.type == JN_BOOLEAN ? jn_number(value.boolean) : value;
    }
    double number = is_decimal(text) ? jn_parse_number(call->run, text) : NAN;
    if (text.len > 2 && text.ptr[0] == '0' && jn_is_one_of((uint8_t)text.ptr[1], "xXoObB")) {
        int letter = text.ptr[1] | 0x20;
        number = parse_in_base(tt_str_skip(text, 2), letter == 'x' ? 16 : letter == 'o' ? 8 : 2);
    }
    return isfinite(number)
               ? jn_number(number)
               : jn_fail(call->run, "D3030: Unable to cast value to a number: \"%.*s\"",
                         TT_STR_ARG(tt_utf8_head(text, 80)));
}

static struct jn_value fn_format_base(const struct jn_call *call)
{
    char text[1026]; /* the largest number in binary, with a sign */
    size_t at = sizeof text;
    double number = nearbyint(call->args[0].number), left = fabs(number);
    double base = nearbyint(jn_number_or(call->args[1], 10));
    if (!(base >= 2 && base <= 36)) {
        return jn_fail(call->run, "D3100: The radix of $formatBase must be from 2 to 36");
    }
    if (!isfinite(number)) {
        return jn_stringify(call->run, call->args[0], false);
    }
    do {
        double digit = jn_remainder(call->run, left, base);
        text[--at] = DIGITS[(int)digit];
        left = floor((left - digit) / base);
    } while (left > 0 && at > 1 && jn_spend(call->run, 4));
    text[at - 1] = '-';
    at -= number < 0;
    return jn_string_copy(call->run, tt_str(text + at, sizeof text - at));
}

static struct jn_value fn_format_integer(const struct jn_call *call)
{
    struct jn_integer_format format;
    JN_BUF(call->run, buf);
    jn_integer_format_parse(call->run, jn_text(call->args[1]), &format);
    jn_integer_write(call->run, &buf, &format, floor(call->args[0].number));
    return jn_string_of(call->run, &buf);
}

static struct jn_value fn_parse_integer(const struct jn_call *call)
{
    struct jn_integer_format format;
    jn_integer_format_parse(call->run, jn_text(call->args[1]), &format);
    double number = jn_integer_read(call->run, &format, jn_text(call->args[0]));
    return isfinite(number) ? jn_number(number) : JN_NONE;
}

const struct jn_builtin jn_number_functions[] = {
    {"sum", "a<n>", fn_aggregate, SUM, false},
    {"average", "a<n>", fn_aggregate, AVERAGE, false},
    {"max", "a<n>", fn_aggregate, MAXIMUM, false},
    {"min", "a<n>", fn_aggregate, MINIMUM, false},
    {"floor", "n-", fn_math, FLOOR, false},
    {"ceil", "n-", fn_math, CEILING, false},
    {"abs", "n-", fn_math, ABSOLUTE, false},
    {"sqrt", "n-", fn_math, ROOT, false},
    {"power", "n-n", fn_power, 0, false},
    {"round", "n-n?", fn_round, 0, false},
    {"number", "(nsb)-", fn_number, 0, false},
    {"formatBase", "n-n?", fn_format_base, 0, false},
    {"formatNumber", "n-so?", jn_format_decimal, 0, false},
    {"formatInteger", "n-s", fn_format_integer, 0, false},
    {"parseInteger", "s-s", fn_parse_integer, 0, false},
    {0},
};
