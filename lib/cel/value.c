/* Operations on CEL values, whether backed by JSON or created by an expression. */
#include <math.h>

#include "lib/cel/library.h"

static const struct {
    char letter; /* in signatures */
    const char *name;
} types[] = {
    [TT_CEL_NULL] = {'0', "null_type"},
    [TT_CEL_BOOL] = {'b', "bool"},
    [TT_CEL_INT] = {'i', "int"},
    [TT_CEL_UINT] = {'u', "uint"},
    [TT_CEL_DOUBLE] = {'d', "double"},
    [TT_CEL_STRING] = {'s', "string"},
    [TT_CEL_BYTES] = {'y', "bytes"},
    [TT_CEL_LIST] = {'[', "list"},
    [TT_CEL_MAP] = {'{', "map"},
    [TT_CEL_OPTIONAL] = {'?', "optional_type"},
    [TT_CEL_TYPE] = {'T', "type"},
    [TT_CEL_TIMESTAMP] = {'t', "google.protobuf.Timestamp"},
    [TT_CEL_DURATION] = {'r', "google.protobuf.Duration"},
    [TT_CEL_URL] = {'U', "kubernetes.URL"},
    [TT_CEL_IP] = {'I', "net.IP"},
    [TT_CEL_CIDR] = {'C', "net.CIDR"},
    [TT_CEL_QUANTITY] = {'Q', "kubernetes.Quantity"},
    [TT_CEL_SEMVER] = {'V', "kubernetes.Semver"},
    [TT_CEL_FORMAT] = {'F', "kubernetes.NamedFormat"},
    [TT_CEL_AUTHORIZER] = {'Z', "kubernetes.authorization.Authorizer"},
    [TT_CEL_PATH_CHECK] = {'P', "kubernetes.authorization.PathCheck"},
    [TT_CEL_GROUP_CHECK] = {'G', "kubernetes.authorization.GroupCheck"},
    [TT_CEL_RESOURCE_CHECK] = {'R', "kubernetes.authorization.ResourceCheck"},
    [TT_CEL_DECISION] = {'D', "kubernetes.authorization.Decision"},
    [TT_CEL_FAILED] = {'*', "error"},
};

const char *cel_type_name(enum tt_cel_type type)
{
    return types[type].name;
}

enum tt_cel_type cel_type_of_letter(char letter)
{
    int type = TT_CEL_NULL;
    while (type < TT_CEL_FAILED && types[type].letter != letter) {
        type++;
    }
    return (enum tt_cel_type)type;
}

const char *cel_skip_type(const char *type)
{
    if (*type == '{') {
        return cel_skip_type(cel_skip_type(type + 1));
    }
    return *type == '[' || *type == '?' ? cel_skip_type(type + 1) : type + 1;
}

int cel_optional(struct cel_run *run, const struct tt_cel_value *value, struct tt_cel_value *ret)
{
    struct tt_cel_value *copy = NULL;
    if (value != NULL) {
        copy = tt_arena_alloc(run->arena, sizeof *copy);
        if (copy == NULL) {
            return cel_out_of_memory(run);
        }
        *copy = *value;
    }
    *ret = (struct tt_cel_value){.type = TT_CEL_OPTIONAL, .items = copy, .count = copy != NULL};
    return TT_OK;
}

struct tt_cel_value tt_cel_text(struct tt_str text)
{
    return (struct tt_cel_value){.type = TT_CEL_STRING, .text = text};
}

struct tt_cel_value tt_cel_json(yyjson_mut_val *json)
{
    struct tt_cel_value value = {.type = TT_CEL_NULL};
    if (yyjson_mut_is_bool(json)) {
        value = cel_bool(yyjson_mut_is_true(json));
    } else if (yyjson_mut_is_str(json)) {
        value = tt_cel_text(tt_json_mut_str_of(json));
    } else if (yyjson_mut_is_arr(json) || yyjson_mut_is_obj(json)) {
        value.type = yyjson_mut_is_arr(json) ? TT_CEL_LIST : TT_CEL_MAP;
        value.json = json;
    } else if (tt_json_mut_to_i64(json, &value.i)) {
        value.type = TT_CEL_INT;
    } else if (tt_json_to_double(json, &value.d)) {
        value.type = TT_CEL_DOUBLE;
    }
    return value;
}

void cel_charge_double(struct cel_run *run, struct tt_str text)
{
    enum { DOUBLE_COST = 4, DIGITS_PER_STEP = 4 };
    cel_charge(run, DOUBLE_COST + text.len / DIGITS_PER_STEP);
}

ptrdiff_t cel_search(struct cel_run *run, struct tt_str text, struct tt_str part)
{
    /* glibc's memmem can compare a part of up to 256 bytes at each position. */
    enum { QUADRATIC_SIZE_MAX = 256, PART_BYTES_PER_READ = 64 };
    ptrdiff_t at = tt_str_find_str(text, part);
    size_t read_count = part.len > QUADRATIC_SIZE_MAX ? 0 : part.len / PART_BYTES_PER_READ;
    cel_charge(run, read_count * (at < 0 ? text.len : (size_t)at) / CEL_BYTES_PER_STEP);
    return at;
}

struct tt_cel_value cel_from_json(struct cel_run *run, yyjson_mut_val *json)
{
    if (yyjson_mut_is_raw(json)) {
        struct tt_str text = tt_str(yyjson_mut_get_raw(json), yyjson_mut_get_len(json));
        int64_t integer = 0;
        if (tt_str_to_i64(text, &integer)) {
            return cel_int(integer);
        }
        cel_charge_double(run, text);
    }
    return tt_cel_json(json);
}

/* ---- lists and maps ---- */

void cel_cursor_init(struct cel_run *run, struct cel_cursor *cursor, const struct tt_cel_value *of)
{
    *cursor = (struct cel_cursor){.run = run, .of = *of};
    if (of->json != NULL && of->type == TT_CEL_LIST) {
        (void)yyjson_mut_arr_iter_init(of->json, &cursor->items);
    } else if (of->json != NULL) {
        (void)yyjson_mut_obj_iter_init(of->json, &cursor->fields);
    }
}

bool cel_next_entry(struct cel_cursor *cursor, struct tt_cel_value *ret_key,
                    struct tt_cel_value *ret_value)
{
    const struct tt_cel_value *of = &cursor->of;
    size_t index = cursor->index;
    if (index >= cel_count(of)) {
        return false;
    }
    cursor->index++;
    if (of->type == TT_CEL_LIST) {
        *ret_key = cel_int((int64_t)index);
        *ret_value = of->json != NULL
                         ? cel_from_json(cursor->run, yyjson_mut_arr_iter_next(&cursor->items))
                         : of->items[index];
    } else if (of->json != NULL) {
        yyjson_mut_val *key = yyjson_mut_obj_iter_next(&cursor->fields);
        *ret_key = tt_cel_json(key);
        *ret_value = cel_from_json(cursor->run, yyjson_mut_obj_iter_get_val(key));
    } else {
        *ret_key = of->items[2 * index];
        *ret_value = of->items[2 * index + 1];
    }
    return true;
}

bool cel_next(struct cel_cursor *cursor, struct tt_cel_value *ret_item)
{
    struct tt_cel_value unused;
    return cursor->of.type == TT_CEL_LIST ? cel_next_entry(cursor, &unused, ret_item)
                                          : cel_next_entry(cursor, ret_item, &unused);
}

size_t cel_count(const struct tt_cel_value *value)
{
    if (value->json != NULL) {
        return value->type == TT_CEL_LIST ? yyjson_mut_arr_size(value->json)
                                          : yyjson_mut_obj_size(value->json);
    }
    return value->type == TT_CEL_MAP ? value->count / 2 : value->count;
}

static int find_in_list(struct cel_run *run, const struct tt_cel_value *of,
                        const struct tt_cel_value *key, struct tt_cel_value *ret_value,
                        bool *ret_found)
{
    const struct tt_cel_value whole = key->type == TT_CEL_DOUBLE ? cel_number(key->d) : *key;
    key = &whole;
    bool is_index = key->type == TT_CEL_INT || (key->type == TT_CEL_UINT && key->u <= INT64_MAX);
    size_t index = key->i >= 0 ? (size_t)key->i : SIZE_MAX;
    if (!is_index) {
        return cel_no_overload(run);
    }
    *ret_found = index < cel_count(of);
    if (*ret_found) {
        *ret_value = of->json != NULL ? cel_from_json(run, yyjson_mut_arr_get(of->json, index))
                                      : of->items[index];
    }
    /* JSON arrays are linked lists. */
    return of->json != NULL && *ret_found ? cel_spend(run, index / 8) : TT_OK;
}

int cel_find(struct cel_run *run, const struct tt_cel_value *of, const struct tt_cel_value *key,
             struct tt_cel_value *ret_value, bool *ret_found)
{
    int r = TT_OK;
    *ret_found = false;
    if (of->type == TT_CEL_LIST) {
        return find_in_list(run, of, key, ret_value, ret_found);
    }
    if (of->type != TT_CEL_MAP) {
        return cel_no_overload(run);
    }
    if (of->json != NULL) {
        yyjson_mut_val *found =
            key->type == TT_CEL_STRING ? tt_json_member(of->json, key->text) : NULL;
        *ret_found = found != NULL;
        *ret_value = cel_from_json(run, found);
        return cel_spend(run, cel_count(of) / 8 + cel_name_cost(cel_count(of), key->text));
    }
    for (size_t i = 0; r == TT_OK && !*ret_found && i < of->count; i += 2) {
        r = cel_equal(run, &of->items[i], key, ret_found);
        *ret_value = of->items[i + 1];
    }
    return r;
}

/* ---- order and equality ---- */

bool cel_is_number(const struct tt_cel_value *value)
{
    return value->type == TT_CEL_INT || value->type == TT_CEL_UINT || value->type == TT_CEL_DOUBLE;
}

double cel_to_double(const struct tt_cel_value *value)
{
    return value->type == TT_CEL_INT    ? (double)value->i
           : value->type == TT_CEL_UINT ? (double)value->u
                                        : value->d;
}

static int sign(bool is_less, bool is_more)
{
    return is_less ? -1 : is_more ? 1 : 0;
}

static bool compare_numbers(const struct tt_cel_value *a, const struct tt_cel_value *b,
                            int *ret_order)
{
    if (a->type == TT_CEL_DOUBLE || b->type == TT_CEL_DOUBLE) {
        double x = cel_to_double(a), y = cel_to_double(b);
        *ret_order = sign(x<y, x> y);
        return !isnan(x) && !isnan(y);
    }
    bool a_below = a->type == TT_CEL_INT && a->i < 0, b_below = b->type == TT_CEL_INT && b->i < 0;
    if (a_below || b_below) {
        *ret_order = a_below && b_below ? sign(a->i<b->i, a->i> b->i) : sign(a_below, b_below);
    } else {
        *ret_order = sign(a->u<b->u, a->u> b->u); /* a non-negative int has the same bits */
    }
    return true;
}

bool cel_compare(const struct tt_cel_value *a, const struct tt_cel_value *b, int *ret_order)
{
    *ret_order = 0;
    if (cel_is_number(a) && cel_is_number(b)) {
        return compare_numbers(a, b, ret_order);
    }
    if (a->type != b->type) {
        return false;
    }
    if (a->type == TT_CEL_STRING || a->type == TT_CEL_BYTES) {
        *ret_order = tt_str_cmp(a->text, b->text);
        return true;
    }
    if (a->type == TT_CEL_TIMESTAMP || a->type == TT_CEL_DURATION) {
        *ret_order = a->i != b->i ? sign(a->i < b->i, true) : a->nanos - b->nanos;
        return true;
    }
    if (a->type == TT_CEL_BOOL) {
        *ret_order = sign(!a->truth && b->truth, a->truth && !b->truth);
    }
    return a->type == TT_CEL_BOOL;
}

static int equal_lists(struct cel_run *run, const struct tt_cel_value *a,
                       const struct tt_cel_value *b, bool *ret_equal)
{
    struct cel_cursor left, right;
    struct tt_cel_value x, y;
    int r = TT_OK;
    cel_cursor_init(run, &left, a);
    cel_cursor_init(run, &right, b);
    *ret_equal = cel_count(a) == cel_count(b);
    while (r == TT_OK && *ret_equal && cel_next(&left, &x) && cel_next(&right, &y)) {
        r = cel_equal(run, &x, &y, ret_equal);
    }
    return r;
}

static int equal_maps(struct cel_run *run, const struct tt_cel_value *a,
                      const struct tt_cel_value *b, bool *ret_equal)
{
    struct cel_cursor keys;
    struct tt_cel_value key, x = {.type = TT_CEL_NULL}, y = x;
    int r = TT_OK;
    cel_cursor_init(run, &keys, a);
    *ret_equal = cel_count(a) == cel_count(b);
    while (r == TT_OK && *ret_equal && cel_next(&keys, &key)) {
        r = cel_find(run, b, &key, &y, ret_equal);
        if (r == TT_OK && *ret_equal) {
            r = cel_find(run, a, &key, &x, ret_equal);
            r = r ? r : cel_equal(run, &x, &y, ret_equal);
        }
    }
    return r;
}

static bool equal_scalars(const struct tt_cel_value *a, const struct tt_cel_value *b)
{
    int order = 1;
    if (a->type == TT_CEL_NULL || cel_compare(a, b, &order)) {
        return a->type == TT_CEL_NULL || order == 0;
    }
    return a->type >= TT_CEL_TYPE && a->u == b->u && tt_str_eq(a->text, b->text);
}

static int equal_values(struct cel_run *run, const struct tt_cel_value *a,
                        const struct tt_cel_value *b, bool *ret_equal)
{
    int r = cel_spend(run, 1 + a->text.len / 64);
    *ret_equal = false;
    if (r || (cel_is_number(a) != cel_is_number(b)) || (!cel_is_number(a) && a->type != b->type)) {
        return r;
    }
    if (a->type == TT_CEL_LIST) {
        return equal_lists(run, a, b, ret_equal);
    }
    if (a->type == TT_CEL_MAP) {
        return equal_maps(run, a, b, ret_equal);
    }
    if (a->type == TT_CEL_OPTIONAL) {
        *ret_equal = a->count == b->count;
        return a->count == 1 && b->count == 1 ? cel_equal(run, a->items, b->items, ret_equal)
                                              : TT_OK;
    }
    *ret_equal = equal_scalars(a, b);
    return TT_OK;
}

int cel_equal(struct cel_run *run, const struct tt_cel_value *a, const struct tt_cel_value *b,
              bool *ret_equal)
{
    if (a->type == TT_CEL_FAILED || b->type == TT_CEL_FAILED) {
        *ret_equal = false;
        return cel_raise(run, a->type == TT_CEL_FAILED ? a : b);
    }
    if (a->type == TT_CEL_STRING && b->type == TT_CEL_STRING) { /* the most frequent case */
        *ret_equal = tt_str_eq(a->text, b->text);
        return cel_spend(run, 1 + a->text.len / 64);
    }
    *ret_equal = false;
    int r = ++run->depth <= 2 * TT_JSON_DEPTH_MAX ? equal_values(run, a, b, ret_equal)
                                                  : cel_fail(run, "the value is nested too deeply");
    run->depth--;
    return r;
}
