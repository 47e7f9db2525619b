/* kubectl reads YAML 1.1 with Go's number syntax: underscores between digits, 0b1, 0o17, 017, and
 * signs before these (tested with kubectl 1.32). YAML 1.2 has neither underscores nor 0b, and reads
 * 017 as 17. File modes are commonly written with a leading zero, so an unsigned 0644 stays octal,
 * as in Kubernetes. */
#include "lib/yaml/scalar.h"

#include <limits.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <yyjson.h>

enum { NUMBER_SIZE_MAX = 400, KEY_DIGITS_MAX = 6 /* digits that single precision preserves */ };

static bool is_one_of(struct tt_str s, const char *lower, const char *capital, const char *upper)
{
    return tt_str_eq_c(s, lower) || tt_str_eq_c(s, capital) || tt_str_eq_c(s, upper);
}

bool yaml_scalar_is_bool_word(struct tt_str s)
{
    return is_one_of(s, "yes", "Yes", "YES") || is_one_of(s, "no", "No", "NO") ||
           is_one_of(s, "on", "On", "ON") || is_one_of(s, "off", "Off", "OFF") ||
           is_one_of(s, "y", "Y", "n") || tt_str_eq_c(s, "N");
}

static bool all_in(struct tt_str s, const char *set)
{
    for (size_t i = 0; i < s.len; i++) {
        if (s.ptr[i] == '\0' || strchr(set, s.ptr[i]) == NULL) {
            return false;
        }
    }
    return s.len > 0;
}

static struct tt_str without_sign(struct tt_str s)
{
    return s.len > 0 && (s.ptr[0] == '-' || s.ptr[0] == '+') ? tt_str_skip(s, 1) : s;
}

/* Reports whether `s` uses a base prefix or underscores in a way that parsers interpret
 * differently. */
static bool is_ambiguous_number(struct tt_str s)
{
    struct tt_str digits = without_sign(s);
    bool is_signed = digits.len < s.len;
    bool is_based = digits.len > 1 && digits.ptr[0] == '0';
    bool has_underscore = tt_str_find(digits, '_') >= 0;
    if (digits.len == 0 || strchr("0123456789", digits.ptr[0]) == NULL) {
        return false;
    }
    if (tt_str_starts(digits, TT_STR("0b"))) {
        return all_in(tt_str_skip(digits, 2), "01_");
    }
    if (tt_str_starts(digits, TT_STR("0x")) || tt_str_starts(digits, TT_STR("0o"))) {
        return (is_signed || has_underscore) &&
               all_in(tt_str_skip(digits, 2), "0123456789abcdefABCDEF_");
    }
    return (has_underscore && all_in(digits, "0123456789_.eE+-")) ||
           (is_signed && is_based && all_in(digits, "01234567"));
}

/* Reports whether `s` is a valid JSON number. */
static bool is_json_number(struct tt_str s)
{
    yyjson_doc *doc = yyjson_read(s.ptr, s.len, YYJSON_READ_NUMBER_AS_RAW);
    bool is_number = doc != NULL && yyjson_is_raw(yyjson_doc_get_root(doc));
    yyjson_doc_free(doc);
    return is_number;
}

/* Converts an octal or hex integer (0644, 0o644, 0x1a4) to decimal. Returns false for other
 * text. */
static bool based_number(struct tt_str s, char out[YAML_SCALAR_NUMBER_SIZE])
{
    char text[32];
    bool is_hex = tt_str_starts(s, TT_STR("0x"));
    bool has_prefix = is_hex || tt_str_starts(s, TT_STR("0o"));
    struct tt_str digits = tt_str_skip(s, has_prefix ? 2 : 1);
    const char *set = is_hex ? "0123456789abcdefABCDEF" : "01234567";
    if (s.len < 2 || s.ptr[0] != '0' || !all_in(digits, set) || digits.len > 16) {
        return false;
    }
    memcpy(text, digits.ptr, digits.len);
    text[digits.len] = '\0';
    int size =
        snprintf(out, YAML_SCALAR_NUMBER_SIZE, "%llu", strtoull(text, NULL, is_hex ? 16 : 8));
    return size > 0;
}

/* Parses `s` with strtod and returns whether the result is finite. *ret_is_whole_text is true if
 * all of `s` was consumed. */
static bool to_double(struct tt_str s, double *ret, bool *ret_is_whole_text)
{
    char text[NUMBER_SIZE_MAX + 1];
    char *end = NULL;
    if (s.len > NUMBER_SIZE_MAX) {
        return false;
    }
    memcpy(text, s.ptr, s.len);
    text[s.len] = '\0';
    *ret = strtod(text, &end);
    *ret_is_whole_text = *end == '\0';
    return isfinite(*ret);
}

/* Converts YAML numbers that are invalid in JSON (+1, .5, 1., 08). Returns false for other text. */
static bool non_json_number(struct tt_str s, char out[YAML_SCALAR_NUMBER_SIZE])
{
    double number = 0;
    bool is_whole = false;
    if (!all_in(s, "0123456789+-.eE") || strchr("eE", s.ptr[0]) != NULL ||
        !to_double(s, &number, &is_whole) || !is_whole) {
        return false;
    }
    int size = snprintf(out, YAML_SCALAR_NUMBER_SIZE, "%.17g", number);
    return size > 0 && size < YAML_SCALAR_NUMBER_SIZE;
}

enum yaml_scalar yaml_scalar_read(struct tt_str s, char ret_number[YAML_SCALAR_NUMBER_SIZE])
{
    double number = 0;
    bool is_whole = false;
    if (yaml_scalar_is_bool_word(s) || is_ambiguous_number(s)) {
        return YAML_SCALAR_AMBIGUOUS;
    }
    if (is_one_of(without_sign(s), ".inf", ".Inf", ".INF") ||
        is_one_of(s, ".nan", ".NaN", ".NAN")) {
        return YAML_SCALAR_NON_FINITE;
    }
    if (s.len == 0 || tt_str_eq_c(s, "~") || is_one_of(s, "null", "Null", "NULL")) {
        return YAML_SCALAR_NULL;
    }
    if (is_one_of(s, "true", "True", "TRUE") || is_one_of(s, "false", "False", "FALSE")) {
        return YAML_SCALAR_BOOL;
    }
    if (strchr("0123456789+-.", s.ptr[0]) == NULL) {
        return YAML_SCALAR_TEXT;
    }
    if (is_json_number(s)) { /* 1e400 is valid JSON, but parsers that overflow read it as text */
        return to_double(s, &number, &is_whole) ? YAML_SCALAR_JSON_NUMBER : YAML_SCALAR_AMBIGUOUS;
    }
    return based_number(s, ret_number) || non_json_number(s, ret_number) ? YAML_SCALAR_NUMBER
                                                                         : YAML_SCALAR_TEXT;
}

/* Reports whether `s` is a number in canonical form (8, -8, 0.25) and short enough for every parser
 * to preserve. */
static bool is_canonical(struct tt_str s)
{
    struct tt_str digits = s.len > 0 && s.ptr[0] == '-' ? tt_str_skip(s, 1) : s;
    ptrdiff_t dot = tt_str_find(digits, '.');
    bool is_zero = tt_str_eq_c(digits, "0");
    if (dot < 0) {
        return all_in(digits, "0123456789") && digits.len <= 18 &&
               (digits.ptr[0] != '0' || (is_zero && digits.len == s.len));
    }
    return digits.len <= KEY_DIGITS_MAX + 1 && all_in(digits, "0123456789.") && dot > 0 &&
           digits.ptr[digits.len - 1] != '0' && (digits.ptr[0] != '0' || dot == 1);
}

bool yaml_scalar_is_key(struct tt_str text)
{
    char number[YAML_SCALAR_NUMBER_SIZE];
    switch (yaml_scalar_read(text, number)) {
    case YAML_SCALAR_TEXT:
        return true;
    case YAML_SCALAR_BOOL:
        return tt_str_eq_c(text, "true") || tt_str_eq_c(text, "false");
    case YAML_SCALAR_JSON_NUMBER:
        return is_canonical(text);
    case YAML_SCALAR_NUMBER:
    case YAML_SCALAR_NULL:
    case YAML_SCALAR_AMBIGUOUS:
    case YAML_SCALAR_NON_FINITE:
        break;
    }
    return false;
}

bool yaml_scalar_resolve(struct tt_str s, char ret_json[YAML_SCALAR_NUMBER_SIZE])
{
    char plain[YAML_SCALAR_NUMBER_SIZE];
    size_t len = 0;
    if (yaml_scalar_is_bool_word(s)) {
        bool is_true = s.ptr[0] == 'y' || s.ptr[0] == 'Y' || is_one_of(s, "on", "On", "ON");
        return snprintf(ret_json, YAML_SCALAR_NUMBER_SIZE, "%s", is_true ? "true" : "false") > 0;
    }
    for (size_t i = 0; i < s.len && s.len < sizeof plain; i++) {
        plain[len] = s.ptr[i];
        len += s.ptr[i] != '_';
    }
    plain[len] = '\0';
    struct tt_str digits = without_sign(tt_str(plain, len));
    int base = tt_str_starts(digits, TT_STR("0b"))   ? 2
               : tt_str_starts(digits, TT_STR("0o")) ? 8
                                                     : 0;
    char *end = NULL;
    unsigned long long value = strtoull(digits.ptr + (base != 0 ? 2 : 0), &end, base);
    if (len > 0 && *end == '\0' && value < ULLONG_MAX) {
        const char *sign = plain[0] == '-' && value > 0 ? "-" : "";
        return snprintf(ret_json, YAML_SCALAR_NUMBER_SIZE, "%s%llu", sign, value) > 0;
    }
    return non_json_number(tt_str(plain, len), ret_json);
}
