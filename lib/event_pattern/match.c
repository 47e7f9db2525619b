/* Matches by walking the pattern and the event together. The fields of one pattern object must
 * match in the same element of an array. The depth limits of patterns and of JSON bound the
 * recursion, and a budget bounds the work. */
#include "lib/event_pattern/pattern.h"

#include <stdio.h>

#include "lib/event_pattern/address.h"

enum {
    BUDGET = 1 << 20 /* comparisons */,
    BYTES_PER_UNIT = 8,
    CONVERSION_SIZE = 24 /* as bytes */
};

struct match {
    size_t spent;
    char *field; /* of the result */
};
/* An object of the event, or only those of its members whose names start with `prefix`, which ends
 * in a dot. A NULL value is an absent field. */
struct place {
    yyjson_mut_val *value;
    struct tt_str prefix;
};
/* The remaining names on the way to a part of the pattern. A NULL `names.ptr` has none. */
struct goal {
    struct tt_str names;
    yyjson_mut_val *pattern;
};

static bool spend(struct match *match, size_t bytes)
{
    match->spent += 1 + bytes / BYTES_PER_UNIT;
    return match->spent <= BUDGET;
}

static struct tt_str operator_of(yyjson_mut_val *object, yyjson_mut_val **ret_operand)
{
    yyjson_mut_obj_iter members = yyjson_mut_obj_iter_with(object);
    yyjson_mut_val *key = yyjson_mut_obj_iter_next(&members);
    *ret_operand = yyjson_mut_obj_iter_get_val(key);
    return tt_json_mut_str_of(key);
}

/* Reads an integer that needs no conversion from floating-point text. */
static bool read_plain_integer(yyjson_mut_val *value, int64_t *ret_integer)
{
    return yyjson_mut_is_raw(value)
               ? tt_str_to_i64(tt_str(yyjson_mut_get_raw(value), yyjson_mut_get_len(value)),
                               ret_integer)
               : tt_json_mut_to_i64(value, ret_integer);
}

/* Stores the sign of a - b in *ret_order. Returns false unless both are numbers. */
static bool compare_numbers(struct match *match, yyjson_mut_val *a, yyjson_mut_val *b,
                            int *ret_order)
{
    int64_t i, j;
    double x, y;
    if (!tt_json_is_number(a) || !tt_json_is_number(b)) {
        return false;
    }
    bool is_plain = read_plain_integer(a, &i) && read_plain_integer(b, &j);
    if (!is_plain &&
        !spend(match, CONVERSION_SIZE + 2 * (yyjson_mut_get_len(a) + yyjson_mut_get_len(b)))) {
        return false;
    }
    if (is_plain || (tt_json_mut_to_i64(a, &i) && tt_json_mut_to_i64(b, &j))) {
        *ret_order = (i > j) - (i < j);
        return true;
    }
    if (!tt_json_to_double(a, &x) || !tt_json_to_double(b, &y)) {
        return false;
    }
    *ret_order = (x > y) - (x < y);
    return true;
}

static bool is_equal(struct match *match, yyjson_mut_val *literal, yyjson_mut_val *value)
{
    int order = 0;
    return compare_numbers(match, literal, value, &order) ? order == 0
                                                          : tt_json_equal(literal, value);
}

static bool is_in_range(struct match *match, yyjson_mut_val *terms, yyjson_mut_val *value)
{
    for (size_t i = 0; i < yyjson_mut_arr_size(terms); i += 2) {
        struct tt_str name = tt_json_mut_str_of(yyjson_mut_arr_get(terms, i));
        int order = 0;
        if (!compare_numbers(match, value, yyjson_mut_arr_get(terms, i + 1), &order) ||
            tt_str_find(name, "<=>"[order + 1]) < 0) {
            return false;
        }
    }
    return true;
}

static bool is_in_network(struct tt_str cidr, struct tt_str text)
{
    struct tt_str base = TT_STR("");
    uint8_t network[16], address[16];
    uint64_t bits = 0;
    size_t size = pattern_address(text, address);
    if (size == 0 || !tt_str_cut(&cidr, '/', &base) || !tt_str_to_u64(cidr, &bits) ||
        pattern_address(base, network) != size) {
        return false;
    }
    for (size_t i = 0; i < bits && i < 8 * size; i++) {
        if ((network[i / 8] ^ address[i / 8]) & (0x80 >> i % 8)) {
            return false;
        }
    }
    return true;
}

/* After a mismatch, only the latest '*' needs to take one more character. */
static bool fits_wildcard(struct match *match, struct tt_str pattern, struct tt_str text)
{
    size_t p = 0, t = 0, star_p = 0, star_t = 0;
    for (size_t steps = 1; t < text.len; steps++) {
        size_t literal = p + (p < pattern.len && pattern.ptr[p] == '\\');
        if (steps % BYTES_PER_UNIT == 0 && !spend(match, 0)) {
            return false;
        }
        if (p < pattern.len && pattern.ptr[p] == '*') {
            star_p = ++p;
            star_t = t;
        } else if (literal < pattern.len && pattern.ptr[literal] == text.ptr[t]) {
            p = literal + 1;
            t++;
        } else if (star_p > 0) {
            p = star_p;
            t = ++star_t;
        } else {
            return false;
        }
    }
    return p == pattern.len || (p + 1 == pattern.len && pattern.ptr[p] == '*');
}

/* Applies an operator on strings, which no other value satisfies. */
static bool fits_text(struct match *match, struct tt_str name, yyjson_mut_val *operand,
                      yyjson_mut_val *value)
{
    bool ignores_case = yyjson_mut_is_obj(operand) || tt_str_eq_c(name, "equals-ignore-case");
    if (yyjson_mut_is_obj(operand)) {
        (void)operator_of(operand, &operand);
    }
    struct tt_str expected = tt_json_mut_str_of(operand), text = tt_json_mut_str_of(value);
    if (!yyjson_mut_is_str(value) || !spend(match, expected.len)) {
        return false;
    }
    if (tt_str_eq_c(name, "wildcard")) {
        return fits_wildcard(match, expected, text);
    }
    if (tt_str_eq_c(name, "cidr")) {
        return is_in_network(expected, text);
    }
    if (tt_str_eq_c(name, "prefix")) {
        text = tt_str_head(text, expected.len);
    } else if (tt_str_eq_c(name, "suffix") && text.len > expected.len) {
        text = tt_str_skip(text, text.len - expected.len);
    }
    return ignores_case ? tt_str_eq_nocase(text, expected) : tt_str_eq(text, expected);
}

static bool is_excluded(struct match *match, yyjson_mut_val *operand, yyjson_mut_val *value)
{
    struct tt_str name = yyjson_mut_is_obj(operand) ? operator_of(operand, &operand) : TT_STR("");
    yyjson_mut_arr_iter list = yyjson_mut_arr_iter_with(operand);
    yyjson_mut_val *item = yyjson_mut_is_arr(operand) ? yyjson_mut_arr_iter_next(&list) : operand;
    for (; item != NULL && spend(match, 0); item = yyjson_mut_arr_iter_next(&list)) {
        if (name.len > 0 ? fits_text(match, name, item, value) : is_equal(match, item, value)) {
            return true;
        }
    }
    return false;
}

/* `value` is a scalar, or NULL if the field is absent. */
static bool fits_test(struct match *match, yyjson_mut_val *test, yyjson_mut_val *value)
{
    yyjson_mut_val *operand;
    if (!yyjson_mut_is_obj(test)) {
        return value != NULL && is_equal(match, test, value);
    }
    struct tt_str name = operator_of(test, &operand);
    if (tt_str_eq_c(name, "exists")) {
        return yyjson_mut_is_true(operand) == (value != NULL);
    }
    if (value == NULL) {
        return false;
    }
    if (tt_str_eq_c(name, "anything-but")) {
        return !is_excluded(match, operand, value);
    }
    return tt_str_eq_c(name, "numeric") ? is_in_range(match, operand, value)
                                        : fits_text(match, name, operand, value);
}

static bool fits_leaf(struct match *match, yyjson_mut_val *list, yyjson_mut_val *value)
{
    yyjson_mut_val *scalar = yyjson_mut_is_ctn(value) ? NULL : value, *test;
    yyjson_mut_arr_iter tests = yyjson_mut_arr_iter_with(list);
    while ((test = yyjson_mut_arr_iter_next(&tests)) != NULL && spend(match, 0)) {
        if (fits_test(match, test, scalar)) {
            return true;
        }
    }
    return false;
}

static bool fits(struct match *match, struct goal goal, struct place place);

/* Prepends `name` to the path of the field that does not match. */
static void blame(struct match *match, struct tt_str name)
{
    char path[2 * TT_PATTERN_FIELD_SIZE];
    name = tt_utf8_head(name, TT_PATTERN_FIELD_SIZE - 1);
    (void)snprintf(path, sizeof path, "%.*s%s%s", TT_STR_ARG(name), match->field[0] ? "." : "",
                   match->field);
    struct tt_str kept = tt_utf8_head(tt_str_c(path), TT_PATTERN_FIELD_SIZE - 1);
    memcpy(match->field, kept.ptr, kept.len);
    match->field[kept.len] = '\0';
    (void)spend(match, 256); /* the caller checks the total */
}

static bool fits_any(struct match *match, yyjson_mut_val *list, struct place place)
{
    yyjson_mut_arr_iter branches = yyjson_mut_arr_iter_with(list);
    for (yyjson_mut_val *branch; (branch = yyjson_mut_arr_iter_next(&branches)) != NULL;) {
        if (fits(match, (struct goal){TT_STR_NONE, branch}, place)) {
            return true;
        }
    }
    match->field[0] = '\0';
    return false;
}

static bool fits_object(struct match *match, yyjson_mut_val *pattern, struct place place)
{
    yyjson_mut_obj_iter members = yyjson_mut_obj_iter_with(pattern);
    for (yyjson_mut_val *key; (key = yyjson_mut_obj_iter_next(&members)) != NULL;) {
        const struct goal goal = {tt_json_mut_str_of(key), yyjson_mut_obj_iter_get_val(key)};
        if (!(tt_str_eq_c(goal.names, "$or") ? fits_any(match, goal.pattern, place)
                                             : fits(match, goal, place))) {
            blame(match, goal.names);
            return false;
        }
    }
    return true;
}

/* Descends by the goal's first name. */
static bool fits_member(struct match *match, struct goal goal, struct place place)
{
    struct tt_str name = TT_STR("");
    bool is_present = false, has_dotted = false;
    (void)tt_str_cut(&goal.names, '.', &name); /* the goal has a name */
    yyjson_mut_obj_iter members = yyjson_mut_obj_iter_with(place.value);
    for (yyjson_mut_val *key; (key = yyjson_mut_obj_iter_next(&members)) && spend(match, 0);) {
        struct tt_str whole = tt_json_mut_str_of(key), own = tt_str_skip(whole, place.prefix.len);
        bool is_dotted = own.len > name.len;
        if (!tt_str_starts(own, name) || !tt_str_starts(whole, place.prefix) ||
            (is_dotted && (has_dotted || own.ptr[name.len] != '.'))) {
            continue;
        }
        struct place inner = {.value = yyjson_mut_obj_iter_get_val(key)};
        if (is_dotted) {
            inner =
                (struct place){place.value, tt_str_head(whole, place.prefix.len + name.len + 1)};
        }
        if (fits(match, goal, inner)) {
            return true;
        }
        is_present = true;
        has_dotted |= is_dotted;
    }
    return !is_present && fits(match, goal, (struct place){.value = NULL});
}

static bool fits(struct match *match, struct goal goal, struct place place)
{
    match->field[0] = '\0';
    if (!spend(match, 0)) {
        return false;
    }
    if (yyjson_mut_arr_size(place.value) > 0) {
        yyjson_mut_arr_iter elements = yyjson_mut_arr_iter_with(place.value);
        while ((place.value = yyjson_mut_arr_iter_next(&elements)) != NULL) {
            if (fits(match, goal, place)) {
                return true;
            }
        }
        return false;
    }
    if (goal.names.ptr != NULL) {
        return fits_member(match, goal, place);
    }
    return yyjson_mut_is_obj(goal.pattern) ? fits_object(match, goal.pattern, place)
                                           : fits_leaf(match, goal.pattern, place.value);
}

int tt_pattern_match(yyjson_mut_val *pattern, yyjson_mut_val *event,
                     struct tt_pattern_result *ret_result, struct tt_err *err)
{
    ret_result->field[0] = '\0';
    struct match match = {.field = ret_result->field};
    ret_result->is_match =
        fits(&match, (struct goal){TT_STR_NONE, pattern}, (struct place){.value = event});
    if (ret_result->is_match) {
        ret_result->field[0] = '\0';
    }
    return match.spent <= BUDGET
               ? TT_OK
               : TT_FAIL(err, TT_ETOOLARGE, "the event is too large to match against the pattern");
}
