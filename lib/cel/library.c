/* Looks up library functions, converts their arguments and builds their results.
 * Failure modes: an argument that cannot be converted is reported with its position. */
#include "lib/cel/library.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

/* ---- builders ---- */

int cel_list_add(struct cel_run *run, struct cel_list *list, struct tt_cel_value item)
{
    if (list->count == list->capacity) {
        size_t capacity = list->capacity > 0 ? 2 * list->capacity : 4;
        struct tt_cel_value *items = tt_arena_alloc(run->arena, capacity * sizeof *items);
        if (items == NULL) {
            return cel_out_of_memory(run);
        }
        if (list->count > 0) {
            memcpy(items, list->items, list->count * sizeof *items);
        }
        list->items = items;
        list->capacity = capacity;
    }
    list->items[list->count++] = item;
    return cel_spend(run, 1);
}

int cel_list_add_entry(struct cel_run *run, struct cel_list *list, struct tt_cel_value key,
                       struct tt_cel_value value)
{
    int r = cel_list_add(run, list, key);
    return r ? r : cel_list_add(run, list, value);
}

/* Orders pointers into one array by their values, and equal values by position. */
static int compare_items(const void *left, const void *right)
{
    const struct tt_cel_value *a = *(const struct tt_cel_value *const *)left;
    const struct tt_cel_value *b = *(const struct tt_cel_value *const *)right;
    int order = 0;
    return cel_compare(a, b, &order) && order != 0 ? order : (a > b) - (a < b);
}

int cel_list_sort(struct cel_run *run, struct cel_list *list, size_t width)
{
    size_t count = list->count / width;
    uint64_t cost = 0;
    if (count < 2) {
        return TT_OK;
    }
    for (size_t i = 0; i < count; i++) {
        cost += 1 + list->items[i * width].text.len / 64;
    }
    int r = cel_spend(run, cost * (uint64_t)(64 - __builtin_clzll(count)));
    if (r) {
        return r;
    }
    const struct tt_cel_value **order = tt_arena_alloc(run->arena, count * sizeof(void *));
    struct tt_cel_value *items = tt_arena_alloc(run->arena, list->count * sizeof *items);
    if (order == NULL || items == NULL) {
        return cel_out_of_memory(run);
    }
    for (size_t i = 0; i < count; i++) {
        order[i] = &list->items[i * width];
    }
    qsort(order, count, sizeof(void *), compare_items);
    for (size_t i = 0; i < count; i++) {
        memcpy(&items[i * width], order[i], width * sizeof *items);
    }
    list->items = items;
    list->capacity = list->count;
    return TT_OK;
}

int cel_list_to_map(struct cel_run *run, struct cel_list *entries, struct tt_cel_value *ret)
{
    size_t kept = 0;
    int r = cel_list_sort(run, entries, 2);
    for (size_t i = 0; r == TT_OK && i < entries->count; i += 2) {
        struct tt_cel_value *items = entries->items;
        if (i + 2 == entries->count || !tt_str_eq(items[i].text, items[i + 2].text)) {
            items[kept++] = items[i];
            items[kept++] = items[i + 1];
        }
    }
    entries->count = kept;
    *ret = cel_list_value(entries, TT_CEL_MAP);
    return r;
}

void cel_text_begin(const struct cel_run *run, struct tt_buf *buf)
{
    bool is_short = *run->budget < TT_JSON_SIZE_MAX / CEL_BYTES_PER_STEP;
    tt_buf_init(buf, is_short ? (*run->budget + 1) * CEL_BYTES_PER_STEP : TT_JSON_SIZE_MAX);
}

int cel_text_copy(struct cel_run *run, struct tt_str text, struct tt_cel_value *ret)
{
    int r = cel_spend(run, text.len / CEL_BYTES_PER_STEP);
    if (r) {
        return r;
    }
    const char *copy = tt_arena_strndup(run->arena, text.len > 0 ? text.ptr : "", text.len);
    if (copy == NULL) {
        return cel_out_of_memory(run);
    }
    *ret = tt_cel_text(tt_str(copy, text.len));
    return TT_OK;
}

int cel_text_end(struct cel_run *run, int r, const struct tt_buf *buf, struct tt_cel_value *ret)
{
    if (r == TT_OK && tt_buf_ok(buf)) {
        return cel_text_copy(run, tt_buf_view(buf), ret);
    }
    int spent = cel_spend(run, (tt_buf_ok(buf) ? buf->len : buf->size_max) / CEL_BYTES_PER_STEP);
    return spent ? spent : r ? r : cel_out_of_memory(run);
}

struct tt_str cel_text_head(struct tt_str text, size_t count)
{
    size_t at = 0;
    for (; count > 0 && at < text.len; count--) {
        size_t size = tt_utf8_sequence(tt_str_skip(text, at));
        at += size > 0 ? size : 1;
    }
    return tt_str_head(text, at);
}

/* ---- conversions ---- */

int cel_wrong_type(struct cel_run *run, const char *expected, const struct tt_cel_value *value)
{
    if (value->type == TT_CEL_FAILED) {
        return cel_raise(run, value);
    }
    return cel_fail(run, "expected %s, got %s", expected,
                    value->type == TT_CEL_NULL ? "null" : cel_type_name(value->type));
}

struct tt_cel_value cel_number(double d)
{
    return d == floor(d) && fabs(d) < 0x1p63 ? cel_int((int64_t)d)
                                             : (struct tt_cel_value){.type = TT_CEL_DOUBLE, .d = d};
}

static int to_string(struct cel_run *run, struct tt_cel_value *value)
{
    const char *text = NULL;
    uint64_t cost = 1;
    if (value->type == TT_CEL_STRING) {
        return cel_spend(run, value->text.len / CEL_BYTES_PER_STEP);
    }
    if (value->type == TT_CEL_BOOL) {
        text = value->truth ? "true" : "false";
    } else if (value->type == TT_CEL_INT) {
        text = tt_arena_printf(run->arena, "%" PRId64, value->i);
    } else if (value->type == TT_CEL_UINT) {
        text = tt_arena_printf(run->arena, "%" PRIu64, value->u);
    } else if (value->type != TT_CEL_DOUBLE) {
        return cel_wrong_type(run, "a string", value);
    } else if (isfinite(value->d)) {
        text = cel_format_double(run->arena, value->d, false);
        cost = cel_double_cost(value->d);
    } else {
        return cel_fail(run, "the number is not finite");
    }
    *value = tt_cel_text(tt_str_c(text));
    return text != NULL ? cel_spend(run, cost) : cel_out_of_memory(run);
}

static int to_number(struct cel_run *run, struct tt_cel_value *value)
{
    char text[64], *end = text;
    int64_t i = 0;
    if (value->type == TT_CEL_DOUBLE && !isfinite(value->d)) {
        return cel_fail(run, "the number is not finite");
    }
    if (cel_is_number(value)) {
        bool is_large = value->type == TT_CEL_UINT && value->u > INT64_MAX;
        *value = value->type == TT_CEL_DOUBLE || is_large ? cel_number(cel_to_double(value))
                                                          : cel_int(value->i);
        return TT_OK;
    }
    if (value->type != TT_CEL_STRING || value->text.len == 0 || value->text.len >= sizeof text) {
        return cel_wrong_type(run, "a number", value);
    }
    if (tt_str_to_i64(value->text, &i)) {
        *value = cel_int(i);
        return TT_OK;
    }
    (void)snprintf(text, sizeof text, "%.*s", TT_STR_ARG(value->text));
    cel_charge_double(run, value->text);
    double d = strtod(text, &end);
    if (strspn(text, "0123456789+-.eE") != value->text.len || *end != '\0' || !isfinite(d)) {
        return cel_wrong_type(run, "a number", value);
    }
    *value = cel_number(d);
    return TT_OK;
}

static int to_integer(struct cel_run *run, struct tt_cel_value *value)
{
    int r = to_number(run, value);
    return r || value->type == TT_CEL_INT ? r : cel_wrong_type(run, "a whole number", value);
}

static int to_bool(struct cel_run *run, struct tt_cel_value *value)
{
    if (value->type == TT_CEL_STRING &&
        (tt_str_eq_c(value->text, "true") || tt_str_eq_c(value->text, "false"))) {
        *value = cel_bool(value->text.len == 4);
    }
    return value->type == TT_CEL_BOOL ? TT_OK : cel_wrong_type(run, "a bool", value);
}

static int to_list(struct cel_run *run, bool has_strings, struct tt_cel_value *value)
{
    struct cel_cursor cursor;
    if (value->type != TT_CEL_LIST) {
        return cel_wrong_type(run, "a list", value);
    }
    size_t count = cel_count(value);
    int r = cel_spend(run, count);
    if (r || (value->json == NULL && !has_strings)) {
        return r;
    }
    struct tt_cel_value *items = tt_arena_alloc(run->arena, (count + 1) * sizeof *items);
    if (items == NULL) {
        return cel_out_of_memory(run);
    }
    cel_cursor_init(run, &cursor, value);
    for (size_t i = 0; r == TT_OK && cel_next(&cursor, &items[i]); i++) {
        r = has_strings ? to_string(run, &items[i]) : TT_OK;
    }
    *value = (struct tt_cel_value){.type = TT_CEL_LIST, .items = items, .count = count};
    return r;
}

static int to_map(struct cel_run *run, struct tt_cel_value *value)
{
    struct cel_list entries = {0};
    struct cel_cursor cursor;
    struct tt_cel_value key, item;
    int r = TT_OK;
    if (value->type != TT_CEL_MAP) {
        return cel_wrong_type(run, "a map", value);
    }
    cel_cursor_init(run, &cursor, value);
    while (r == TT_OK && cel_next_entry(&cursor, &key, &item)) {
        r = to_string(run, &key);
        r = r ? r : cel_list_add_entry(run, &entries, key, item);
    }
    size_t count = entries.count;
    r = r ? r : cel_list_to_map(run, &entries, value);
    return r || value->count == count ? r : cel_fail(run, "the map has a duplicate key");
}

int cel_convert(struct cel_run *run, char type, struct tt_cel_value *value)
{
    switch (type) {
    case 's':
        return to_string(run, value);
    case 'i':
        return to_integer(run, value);
    case 'n':
        return to_number(run, value);
    case 'b':
        return to_bool(run, value);
    case 'l':
    case 'S':
        return to_list(run, type == 'S', value);
    case 'm':
        return to_map(run, value);
    default:
        return value->type == TT_CEL_FAILED ? cel_raise(run, value) : TT_OK;
    }
}

/* ---- calls ---- */

const struct cel_library_function *cel_library_find(struct tt_str name)
{
    static const struct cel_library_function macros[] = {
        {"try", "expression, ...", "a+", NULL, 0}, {"can", "expression", "a", NULL, 0}, {0}};
    static const struct cel_library_function *const tables[] = {
        cel_collection_functions, cel_string_functions, cel_encoding_functions,
        cel_network_functions,    cel_format_functions, macros};
    for (size_t i = 0; i < sizeof tables / sizeof tables[0]; i++) {
        for (const struct cel_library_function *row = tables[i]; row->name != NULL; row++) {
            if (tt_str_eq_c(name, row->name)) {
                return row;
            }
        }
    }
    return NULL;
}

bool cel_library_accepts(const struct cel_library_function *function, size_t count)
{
    size_t declared = strcspn(function->parameters, "?+*");
    char mark = function->parameters[declared];
    return count == declared || (count + 1 == declared && (mark == '?' || mark == '*')) ||
           (count > declared && (mark == '+' || mark == '*'));
}

/* Adds the function's name and, unless it is 0, the argument's position to the run's error. */
static int add_context(struct cel_run *run, const char *name, size_t position)
{
    const char *cause = tt_err_cause(&run->err);
    return position > 0 ? cel_fail(run, "%s: argument %zu: %s", name, position, cause)
                        : cel_fail(run, "%s: %s", name, cause);
}

int cel_library_call(struct cel_run *run, const struct cel_library_function *function,
                     const struct tt_cel_value *args, struct tt_cel_value *ret)
{
    size_t declared = strcspn(function->parameters, "?+*"), position = 0;
    size_t failed_use_count = run->failed_use_count;
    struct tt_cel_value *converted = tt_arena_alloc(run->arena, (args->count + 1) * sizeof *ret);
    int r = TT_OK;
    if (converted == NULL) {
        return cel_out_of_memory(run);
    }
    for (; r == TT_OK && position < args->count; position++) {
        converted[position] = args->items[position];
        r = cel_convert(run, function->parameters[position < declared ? position : declared - 1],
                        &converted[position]);
    }
    if (r == TT_OK) {
        const struct cel_call call = {run, converted, args->count, function->variant, NULL};
        position = 0;
        r = function->call(&call, ret);
    }
    bool is_own = r == TT_EINVALID && run->failed_use_count == failed_use_count;
    return is_own ? add_context(run, function->name, position) : r;
}
