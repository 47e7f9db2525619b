/* Validates a value against the response shape of a service. A shape is a short string:
 *   s1-64  a string of 1 to 64 characters      n1-64  a number from 1 to 64
 *   b      true or false                       a      any value
 *   [s     an array of strings                 {s     an object whose members are strings
 *   @name  the shape with that name
 * A named shape is a value, an enum ("|A|B|") or a list of fields ("Name:s !Size:n"), where "!"
 * marks required fields. As in AWS, unknown fields are accepted. */
#include "api/stepfunctions/mock.h"

#include <stdio.h>

#include "base/elided.h"

TT_PRINTF(3, 4)
static bool reject(struct states_mock *mock, struct tt_str field, const char *fmt, ...)
{
    char why[60];
    va_list args;
    va_start(args, fmt);
    (void)vsnprintf(why, sizeof why, fmt, args); /* may be truncated */
    va_end(args);
    (void)snprintf(mock->error, sizeof mock->error, "Field '%.*s' %s",
                   TT_STR_ARG(TT_ELIDED(field, 100)), why);
    return false;
}

static const char *shape_named(struct tt_str name)
{
    const struct states_shape *shape = states_shapes;
    while (shape->name != NULL && !tt_str_eq_c(name, shape->name)) {
        shape++;
    }
    return shape->text;
}

const char *states_mock_shape(struct tt_str resource)
{
    static const char *const prefixes[] = {"arn:aws:states:::", "aws-sdk:"};
    for (size_t i = 0; i < sizeof prefixes / sizeof prefixes[0]; i++) {
        struct tt_str prefix = tt_str_c(prefixes[i]);
        resource = tt_str_starts(resource, prefix) ? tt_str_skip(resource, prefix.len) : resource;
    }
    return shape_named(resource);
}

/* Checks size, a number or a string's length in characters, against limits such as "1-64". Either
 * bound may be missing. */
static bool check_limits(struct states_mock *mock, struct tt_str field, struct tt_str limits,
                         double size, bool is_text)
{
    struct tt_str least;
    int64_t limit;
    if (!tt_str_cut(&limits, '-', &least)) {
        return true;
    }
    if (tt_str_to_i64(least, &limit) && size < (double)limit) {
        return reject(mock, field,
                      is_text ? "is smaller than the minimum length"
                              : "is less than the minimum value");
    }
    if (tt_str_to_i64(limits, &limit) && size > (double)limit) {
        return reject(mock, field, "exceeds the maximum %s", is_text ? "length" : "value");
    }
    return true;
}

static size_t characters(struct tt_str text)
{
    size_t count = 0;
    for (size_t i = 0; i < text.len; i++) {
        count += ((unsigned char)text.ptr[i] & 0xc0) != 0x80; /* skip continuation bytes */
    }
    return count;
}

static bool check_enum(struct states_mock *mock, struct tt_str field, struct tt_str words,
                       yyjson_mut_val *value)
{
    struct tt_str text = tt_json_mut_str_of(value), word;
    if (!yyjson_mut_is_str(value)) {
        return reject(mock, field, "must be a string");
    }
    while (tt_str_cut(&words, '|', &word)) {
        if (word.len > 0 && tt_str_eq(word, text)) {
            return true;
        }
    }
    return reject(mock, field, "is not an expected value");
}

static bool check_value(struct states_mock *mock, struct tt_str field, struct tt_str shape,
                        yyjson_mut_val *value);

static bool check_fields(struct states_mock *mock, struct tt_str field, struct tt_str fields,
                         yyjson_mut_val *value)
{
    struct tt_str shape, name;
    if (!yyjson_mut_is_obj(value)) {
        return reject(mock, field, "must be an object");
    }
    while (tt_str_cut(&fields, ' ', &shape) && tt_str_cut(&shape, ':', &name)) {
        bool is_required = tt_str_starts(name, TT_STR("!"));
        name = tt_str_skip(name, is_required ? 1 : 0);
        yyjson_mut_val *member = tt_json_member(value, name);
        if (member == NULL && is_required && mock->is_strict) {
            (void)snprintf(mock->error, sizeof mock->error, "Required field '%.*s' is missing",
                           TT_STR_ARG(name)); /* the names of the shapes fit */
            return false;
        }
        if (member != NULL && !check_value(mock, name, shape, member)) {
            return false;
        }
    }
    return true;
}

static bool check_named(struct states_mock *mock, struct tt_str field, struct tt_str name,
                        yyjson_mut_val *value)
{
    struct tt_str text = tt_str_c(shape_named(name));
    return tt_str_starts(text, TT_STR("|")) ? check_enum(mock, field, text, value)
                                            : check_fields(mock, field, text, value);
}

static bool check_items(struct states_mock *mock, struct tt_str field, struct tt_str shape,
                        yyjson_mut_val *value)
{
    size_t i, count;
    yyjson_mut_val *item;
    if (!yyjson_mut_is_arr(value)) {
        return reject(mock, field, "must be an array");
    }
    yyjson_mut_arr_foreach(value, i, count, item)
    {
        if (!check_value(mock, field, shape, item)) {
            return false;
        }
    }
    return true;
}

static bool check_members(struct states_mock *mock, struct tt_str field, struct tt_str shape,
                          yyjson_mut_val *value)
{
    size_t i, count;
    yyjson_mut_val *key, *member;
    if (!yyjson_mut_is_obj(value)) {
        return reject(mock, field, "must be an object");
    }
    yyjson_mut_obj_foreach(value, i, count, key, member)
    {
        if (!check_value(mock, tt_json_mut_str_of(key), shape, member)) {
            return false;
        }
    }
    return true;
}

/* Validates one value. Recursion is bounded by the depth limit of the parser. */
static bool check_value(struct states_mock *mock, struct tt_str field, struct tt_str shape,
                        yyjson_mut_val *value)
{
    struct tt_str rest = tt_str_skip(shape, 1);
    double number;
    TT_ASSERT(shape.len > 0);
    switch (shape.ptr[0]) {
    case 's':
        return yyjson_mut_is_str(value)
                   ? check_limits(mock, field, rest, (double)characters(tt_json_mut_str_of(value)),
                                  true)
                   : reject(mock, field, "must be a string");
    case 'n':
        return tt_json_to_double(value, &number) ? check_limits(mock, field, rest, number, false)
                                                 : reject(mock, field, "must be a number");
    case 'b':
        return yyjson_mut_is_bool(value) || reject(mock, field, "must be a boolean");
    case '[':
        return check_items(mock, field, rest, value);
    case '{':
        return check_members(mock, field, rest, value);
    case '@':
        return check_named(mock, field, rest, value);
    default:
        return true; /* any value */
    }
}

bool states_mock_validate(struct states_mock *mock, const char *shape, yyjson_mut_val *value)
{
    return check_value(mock, TT_STR("result"), tt_str_c(shape), value);
}
