/* Validates a pattern, so that match.c can assume its shape. The JSON depth limit bounds the
 * recursion. */
#include "lib/event_pattern/pattern.h"

#include "lib/event_pattern/address.h"

enum { WILDCARDS_MAX = 5, PATH_DEPTH_MAX = TT_JSON_DEPTH_MAX };

#define INVALID(err, ...) TT_FAIL(err, TT_EINVALID, __VA_ARGS__)

/* Returns the name of the operator in `object` and stores its operand, or returns "". */
static struct tt_str operator_of(yyjson_mut_val *object, yyjson_mut_val **ret_operand)
{
    yyjson_mut_obj_iter members = yyjson_mut_obj_iter_with(object);
    yyjson_mut_val *key = yyjson_mut_obj_iter_next(&members);
    *ret_operand = key != NULL ? yyjson_mut_obj_iter_get_val(key) : NULL;
    return yyjson_mut_obj_size(object) == 1 ? tt_json_mut_str_of(key) : TT_STR("");
}

static int check_wildcard(yyjson_mut_val *operand, struct tt_err *err)
{
    struct tt_str text = tt_json_mut_str_of(operand);
    size_t count = 0;
    if (!yyjson_mut_is_str(operand)) {
        return INVALID(err, "wildcard match pattern must be a string");
    }
    for (size_t i = 0; i < text.len; i++) {
        char next = i + 1 < text.len ? text.ptr[i + 1] : '\0';
        if (text.ptr[i] == '*' && next == '*') {
            return INVALID(err, "Consecutive wildcard characters at pos %zu", i + 1);
        }
        if (text.ptr[i] == '\\' && next != '*' && next != '\\') {
            return INVALID(err, "Invalid escape character at pos %zu", i + 1);
        }
        count += text.ptr[i] == '*';
        i += text.ptr[i] == '\\';
    }
    return count <= WILDCARDS_MAX
               ? TT_OK
               : INVALID(err, "Rule is too complex - try using fewer wildcard characters or fewer "
                              "repeating character sequences after a wildcard character");
}

static int check_excluded(struct tt_str name, yyjson_mut_val *value, struct tt_err *err)
{
    bool is_string = yyjson_mut_is_str(value);
    if (name.len == 0) {
        return is_string || tt_json_is_number(value)
                   ? TT_OK
                   : INVALID(err, "Inside anything but list, start|null|boolean is not supported.");
    }
    if (tt_str_eq_c(name, "wildcard")) {
        return check_wildcard(value, err);
    }
    if (tt_str_eq_c(name, "equals-ignore-case")) {
        return is_string ? TT_OK
                         : INVALID(err, "Inside anything-but/equals-ignore-case list, "
                                        "number|start|null|boolean is not supported.");
    }
    if (!tt_str_eq_c(name, "prefix") && !tt_str_eq_c(name, "suffix")) {
        return INVALID(err, "Unsupported anything-but pattern: %.*s", TT_STR_ARG(name));
    }
    if (!is_string) {
        return INVALID(err, "prefix/suffix match pattern must be a string");
    }
    return yyjson_mut_get_len(value) > 0 ? TT_OK : INVALID(err, "Null prefix/suffix not allowed");
}

static int check_anything_but(yyjson_mut_val *operand, struct tt_err *err)
{
    struct tt_str name = yyjson_mut_is_obj(operand) ? operator_of(operand, &operand) : TT_STR("");
    if (!yyjson_mut_is_arr(operand)) {
        return name.len > 0 || yyjson_mut_is_str(operand) || tt_json_is_number(operand)
                   ? check_excluded(name, operand, err)
                   : INVALID(err, "Value of anything-but must be an array or single string/number "
                                  "value.");
    }
    int r = yyjson_mut_arr_size(operand) > 0 ? TT_OK : INVALID(err, "Empty arrays are not allowed");
    yyjson_mut_arr_iter values = yyjson_mut_arr_iter_with(operand);
    for (yyjson_mut_val *value; r == TT_OK && (value = yyjson_mut_arr_iter_next(&values));) {
        r = check_excluded(name, value, err);
    }
    return r;
}

static bool is_comparison(struct tt_str name, char direction)
{
    return name.len > 0 && name.ptr[0] == direction &&
           (name.len == 1 || tt_str_eq_c(tt_str_skip(name, 1), "="));
}

static int check_numeric(yyjson_mut_val *operand, struct tt_err *err)
{
    size_t count = yyjson_mut_arr_size(operand);
    double bounds[2] = {0, 0};
    if (count == 0) {
        return INVALID(err, "Value of numeric must be an array.");
    }
    struct tt_str first = tt_json_mut_str_of(yyjson_mut_arr_get(operand, 0));
    if (!tt_str_eq_c(first, "=") && !is_comparison(first, '<') && !is_comparison(first, '>')) {
        return INVALID(err, "Unrecognized numeric range operator: %.*s", TT_STR_ARG(first));
    }
    if (count > (is_comparison(first, '>') ? 4 : 2)) {
        return INVALID(err, "Too many terms in numeric range expression");
    }
    for (size_t i = 0; i < count; i += 2) {
        struct tt_str name = tt_json_mut_str_of(yyjson_mut_arr_get(operand, i));
        if (i > 0 && !is_comparison(name, '<')) {
            return INVALID(err, "Bad numeric range operator: %.*s", TT_STR_ARG(name));
        }
        if (!tt_json_to_double(yyjson_mut_arr_get(operand, i + 1), &bounds[i / 2])) {
            return INVALID(err, "Value of %.*s must be numeric", TT_STR_ARG(name));
        }
    }
    return count == 2 || bounds[0] < bounds[1] ? TT_OK
                                               : INVALID(err, "Bottom must be less than top");
}

static int check_cidr(yyjson_mut_val *operand, struct tt_err *err)
{
    struct tt_str mask = tt_json_mut_str_of(operand), address;
    uint8_t bytes[16];
    uint64_t bits = 0;
    if (!tt_str_cut(&mask, '/', &address)) {
        return INVALID(err, "prefix match pattern must be a string");
    }
    if (mask.ptr == NULL || tt_str_find(mask, '/') >= 0) {
        return INVALID(err, "Malformed CIDR, one '/' required");
    }
    if (!tt_str_to_u64(mask, &bits)) {
        return INVALID(err, "Malformed CIDR, mask bits must be an integer");
    }
    size_t size = pattern_address(address, bytes);
    if (size == 0) {
        return INVALID(err, "Nonstandard IP address: %.*s", TT_STR_ARG(address));
    }
    return bits <= 8 * size ? TT_OK : INVALID(err, "Malformed CIDR, too many mask bits");
}

static int check_operator(yyjson_mut_val *object, struct tt_err *err)
{
    yyjson_mut_val *operand, *inner;
    struct tt_str name = operator_of(object, &operand);
    bool is_affix = tt_str_eq_c(name, "prefix") || tt_str_eq_c(name, "suffix");
    if (is_affix && tt_str_eq_c(operator_of(operand, &inner), "equals-ignore-case")) {
        operand = inner;
    }
    if (is_affix || tt_str_eq_c(name, "equals-ignore-case")) {
        return yyjson_mut_is_str(operand)
                   ? TT_OK
                   : INVALID(err, "%.*s match pattern must be a string", TT_STR_ARG(name));
    }
    if (tt_str_eq_c(name, "exists")) {
        return yyjson_mut_is_bool(operand)
                   ? TT_OK
                   : INVALID(err, "exists match pattern must be either true or false.");
    }
    static const struct {
        const char *name;
        int (*check)(yyjson_mut_val *operand, struct tt_err *err);
    } operators[] = {{"wildcard", check_wildcard},
                     {"anything-but", check_anything_but},
                     {"numeric", check_numeric},
                     {"cidr", check_cidr}};
    for (size_t i = 0; i < sizeof operators / sizeof operators[0]; i++) {
        if (tt_str_eq_c(name, operators[i].name)) {
            return operators[i].check(operand, err);
        }
    }
    return name.len > 0 ? INVALID(err, "Unrecognized match type %.*s", TT_STR_ARG(name))
                        : INVALID(err, "Only one key allowed in match expression");
}

static int check_leaf(struct tt_str name, yyjson_mut_val *list, struct tt_err *err)
{
    if (!yyjson_mut_is_arr(list)) {
        return INVALID(err, "\"%.*s\" must be an object or an array", TT_STR_ARG(name));
    }
    int r = yyjson_mut_arr_size(list) > 0 ? TT_OK : INVALID(err, "Empty arrays are not allowed");
    yyjson_mut_arr_iter tests = yyjson_mut_arr_iter_with(list);
    for (yyjson_mut_val *test; r == TT_OK && (test = yyjson_mut_arr_iter_next(&tests));) {
        if (yyjson_mut_is_arr(test)) {
            return INVALID(err, "Match value must be String, number, true, false, or null");
        }
        r = yyjson_mut_is_obj(test) ? check_operator(test, err) : TT_OK;
    }
    return r;
}

static size_t count_segments(struct tt_str name)
{
    size_t count = 1;
    for (size_t i = 0; i < name.len; i++) {
        count += name.ptr[i] == '.';
    }
    return count;
}

/* `depth` counts the names on the path to `object`. */
static int check_object(yyjson_mut_val *object, size_t depth, struct tt_err *err)
{
    if (yyjson_mut_obj_size(object) == 0) {
        return INVALID(err, "%s",
                       yyjson_mut_is_obj(object) ? "Empty objects are not allowed"
                                                 : "Filter is not an object");
    }
    int r = TT_OK;
    yyjson_mut_obj_iter members = yyjson_mut_obj_iter_with(object);
    for (yyjson_mut_val *key; r == TT_OK && (key = yyjson_mut_obj_iter_next(&members));) {
        yyjson_mut_val *value = yyjson_mut_obj_iter_get_val(key), *branch;
        struct tt_str name = tt_json_mut_str_of(key);
        if (depth + count_segments(name) > PATH_DEPTH_MAX) {
            return INVALID(err, "Fields must not be nested more than %d deep", PATH_DEPTH_MAX);
        }
        if (!tt_str_eq_c(name, "$or")) {
            r = yyjson_mut_is_obj(value) ? check_object(value, depth + count_segments(name), err)
                                         : check_leaf(name, value, err);
            continue;
        }
        if (yyjson_mut_arr_size(value) < 2) {
            return INVALID(err, "There must have at least 2 Objects in $or relationship.");
        }
        yyjson_mut_arr_iter branches = yyjson_mut_arr_iter_with(value);
        while (r == TT_OK && (branch = yyjson_mut_arr_iter_next(&branches)) != NULL) {
            r = check_object(branch, depth, err);
        }
    }
    return r;
}

int tt_pattern_check(yyjson_mut_val *pattern, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_PATTERN_SIZE_MAX);
    tt_json_mut_write(&text, pattern);
    return tt_buf_ok(&text)
               ? check_object(pattern, 0, err)
               : INVALID(err, "Filter must not be longer than %d bytes", TT_PATTERN_SIZE_MAX);
}
