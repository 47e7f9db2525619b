/* Library functions for lists, maps, sets and numbers. A set is a sorted list without
 * duplicates. */
#include <math.h>

#include "lib/cel/library.h"

enum { RANGE_COUNT_MAX = 1024 }; /* as in Terraform */

static int add_all(struct cel_run *run, struct cel_list *list, const struct tt_cel_value *from)
{
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < from->count; i++) {
        TT_ASSERT(from->items != NULL); /* only an empty list has no storage */
        r = cel_list_add(run, list, from->items[i]);
    }
    return r;
}

static struct tt_cel_value part_of(const struct tt_cel_value *list, size_t from, size_t count)
{
    return (struct tt_cel_value){
        .type = TT_CEL_LIST, .items = count > 0 ? list->items + from : NULL, .count = count};
}

/* Returns the arguments as a list. A single list stands for its items, because CEL lacks
 * Terraform's f(list...) syntax. */
static int expand_arguments(const struct cel_call *call, struct tt_cel_value *ret)
{
    if (call->count == 1 && call->args[0].type == TT_CEL_LIST) {
        *ret = call->args[0];
        return cel_convert(call->run, 'l', ret);
    }
    *ret = (struct tt_cel_value){.type = TT_CEL_LIST, .items = call->args, .count = call->count};
    return TT_OK;
}

/* ---- maps ---- */

static int fn_merge(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct cel_list entries = {0};
    struct tt_cel_value maps;
    int r = expand_arguments(call, &maps);
    for (size_t i = 0; r == TT_OK && i < maps.count; i++) {
        struct tt_cel_value map = maps.items[i];
        if (map.type != TT_CEL_NULL) {
            r = cel_convert(call->run, 'm', &map);
            r = r ? r : add_all(call->run, &entries, &map);
        }
    }
    return r ? r : cel_list_to_map(call->run, &entries, ret);
}

/* Implements keys (variant 0) and values (1). */
static int fn_keys(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct cel_list list = {0};
    int r = TT_OK;
    for (size_t i = (size_t)call->variant; r == TT_OK && i < call->args[0].count; i += 2) {
        r = cel_list_add(call->run, &list, call->args[0].items[i]);
    }
    *ret = cel_list_value(&list, TT_CEL_LIST);
    return r;
}

static int fn_lookup(const struct cel_call *call, struct tt_cel_value *ret)
{
    bool is_found = false;
    if (call->args[0].type != TT_CEL_MAP) {
        return cel_wrong_type(call->run, "a map", &call->args[0]);
    }
    int r = cel_find(call->run, &call->args[0], &call->args[1], ret, &is_found);
    if (r || is_found) {
        return r ? r : cel_convert(call->run, 'a', ret);
    }
    if (call->count < 3) {
        return cel_fail(call->run, "the map lacks the key, and no default is given");
    }
    *ret = call->args[2];
    return TT_OK;
}

static int fn_zipmap(const struct cel_call *call, struct tt_cel_value *ret)
{
    const struct tt_cel_value *keys = &call->args[0], *values = &call->args[1];
    struct cel_list entries = {0};
    int r = TT_OK;
    if (keys->count != values->count) {
        return cel_fail(call->run,
                        "the number of keys (%zu) differs from the number of values (%zu)",
                        keys->count, values->count);
    }
    for (size_t i = 0; r == TT_OK && i < keys->count; i++) {
        r = cel_list_add_entry(call->run, &entries, keys->items[i], values->items[i]);
    }
    return r ? r : cel_list_to_map(call->run, &entries, ret);
}

/* ---- reading lists ---- */

static int fn_length(const struct cel_call *call, struct tt_cel_value *ret)
{
    const struct tt_cel_value *of = &call->args[0];
    if (of->type == TT_CEL_STRING) {
        *ret = cel_int((int64_t)tt_utf8_count(of->text));
        return cel_spend(call->run, of->text.len / CEL_BYTES_PER_STEP);
    }
    if (of->type != TT_CEL_LIST && of->type != TT_CEL_MAP) {
        return cel_wrong_type(call->run, "a list, a map or a string", of);
    }
    *ret = cel_int((int64_t)cel_count(of));
    return TT_OK;
}

static int fn_element(const struct cel_call *call, struct tt_cel_value *ret)
{
    int64_t count = (int64_t)call->args[0].count;
    if (count == 0) {
        return cel_fail(call->run, "the list is empty");
    }
    *ret = call->args[0].items[(call->args[1].i % count + count) % count];
    return cel_convert(call->run, 'a', ret);
}

static int fn_one(const struct cel_call *call, struct tt_cel_value *ret)
{
    const struct tt_cel_value *list = &call->args[0];
    *ret = list->count > 0 ? list->items[0] : tt_cel_json(NULL);
    return list->count <= 1 ? cel_convert(call->run, 'a', ret)
                            : cel_fail(call->run, "the list has more than one item");
}

/* Implements contains (variant 0) and index (1). */
static int fn_contains(const struct cel_call *call, struct tt_cel_value *ret)
{
    int64_t index = -1;
    int r = cel_find_item(call->run, &call->args[0], &call->args[1], false, &index);
    *ret = call->variant ? cel_int(index) : cel_bool(index >= 0);
    return r == TT_OK && call->variant && index < 0
               ? cel_fail(call->run, "the list does not contain the value")
               : r;
}

static bool is_blank(const struct tt_cel_value *value)
{
    return value->type == TT_CEL_NULL || (value->type == TT_CEL_STRING && value->text.len == 0);
}

/* Implements coalesce (variant 0) and coalescelist (1). */
static int fn_coalesce(const struct cel_call *call, struct tt_cel_value *ret)
{
    for (size_t i = 0; i < call->count; i++) {
        *ret = call->args[i];
        if (call->variant && ret->type != TT_CEL_LIST && ret->type != TT_CEL_NULL) {
            return cel_wrong_type(call->run, "a list", ret);
        }
        if (!is_blank(ret) && (!call->variant || cel_count(ret) > 0)) {
            return TT_OK;
        }
    }
    return cel_fail(call->run, "every argument is null or empty");
}

/* Implements alltrue (variant 0) and anytrue (1). */
static int fn_all_true(const struct cel_call *call, struct tt_cel_value *ret)
{
    size_t true_count = 0;
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < call->args[0].count; i++) {
        struct tt_cel_value item = call->args[0].items[i];
        if (item.type != TT_CEL_NULL) {
            r = cel_convert(call->run, 'b', &item);
            true_count += r == TT_OK && item.truth ? 1 : 0;
        }
    }
    *ret = cel_bool(call->variant ? true_count > 0 : true_count == call->args[0].count);
    return r;
}

/* ---- building lists ---- */

static int fn_concat(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct cel_list list = {0};
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < call->count; i++) {
        r = add_all(call->run, &list, &call->args[i]);
    }
    *ret = cel_list_value(&list, TT_CEL_LIST);
    return r;
}

static int flatten(struct cel_run *run, struct tt_cel_value value, unsigned depth,
                   struct cel_list *list)
{
    if (value.type != TT_CEL_LIST) {
        return value.type == TT_CEL_FAILED ? cel_raise(run, &value)
                                           : cel_list_add(run, list, value);
    }
    int r = depth < TT_JSON_DEPTH_MAX ? cel_convert(run, 'l', &value)
                                      : cel_fail(run, "the value is nested too deeply");
    for (size_t i = 0; r == TT_OK && i < value.count; i++) {
        r = flatten(run, value.items[i], depth + 1, list);
    }
    return r;
}

static int fn_flatten(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct cel_list list = {0};
    int r = flatten(call->run, call->args[0], 0, &list);
    *ret = cel_list_value(&list, TT_CEL_LIST);
    return r;
}

static int fn_compact(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct cel_list list = {0};
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < call->args[0].count; i++) {
        struct tt_cel_value item = call->args[0].items[i];
        if (!is_blank(&item)) {
            r = cel_convert(call->run, 's', &item);
            r = r ? r : cel_list_add(call->run, &list, item);
        }
    }
    *ret = cel_list_value(&list, TT_CEL_LIST);
    return r;
}

static int fn_distinct(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct cel_list list = {0};
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < call->args[0].count; i++) {
        int64_t index = -1;
        const struct tt_cel_value seen = cel_list_value(&list, TT_CEL_LIST);
        r = cel_find_item(call->run, &seen, &call->args[0].items[i], false, &index);
        r = r || index >= 0 ? r : cel_list_add(call->run, &list, call->args[0].items[i]);
    }
    *ret = cel_list_value(&list, TT_CEL_LIST);
    return r;
}

static int fn_slice(const struct cel_call *call, struct tt_cel_value *ret)
{
    int64_t from = call->args[1].i, to = call->args[2].i;
    if (from < 0 || from > to || to > (int64_t)call->args[0].count) {
        return cel_fail(call->run, "the indexes must satisfy 0 <= start <= end <= %zu",
                        call->args[0].count);
    }
    *ret = part_of(&call->args[0], (size_t)from, (size_t)(to - from));
    return TT_OK;
}

static int fn_chunklist(const struct cel_call *call, struct tt_cel_value *ret)
{
    const struct tt_cel_value *of = &call->args[0];
    size_t size = call->args[1].i > 0 ? (size_t)call->args[1].i : of->count;
    struct cel_list list = {0};
    int r = call->args[1].i >= 0 ? TT_OK : cel_fail(call->run, "the size must not be negative");
    for (size_t i = 0; r == TT_OK && i < of->count; i += size) {
        r = cel_list_add(call->run, &list,
                         part_of(of, i, size < of->count - i ? size : of->count - i));
    }
    *ret = cel_list_value(&list, TT_CEL_LIST);
    return r;
}

static int fn_reverse(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct cel_list list = {0};
    int r = TT_OK;
    for (size_t i = call->args[0].count; r == TT_OK && i > 0; i--) {
        r = cel_list_add(call->run, &list, call->args[0].items[i - 1]);
    }
    *ret = cel_list_value(&list, TT_CEL_LIST);
    return r;
}

static int fn_sort(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct cel_list list = {0};
    int r = add_all(call->run, &list, &call->args[0]);
    r = r ? r : cel_list_sort(call->run, &list, 1);
    *ret = cel_list_value(&list, TT_CEL_LIST);
    return r;
}

/* Adds two numbers, exactly if both are ints and the sum fits. */
static struct tt_cel_value add_numbers(struct tt_cel_value a, struct tt_cel_value b)
{
    int64_t sum = 0;
    return a.type == TT_CEL_INT && b.type == TT_CEL_INT && !__builtin_add_overflow(a.i, b.i, &sum)
               ? cel_int(sum)
               : cel_number(cel_to_double(&a) + cel_to_double(&b));
}

static int order_of(struct tt_cel_value a, struct tt_cel_value b)
{
    int order = 0;
    return cel_compare(&a, &b, &order) ? order : 0;
}

static int fn_range(const struct cel_call *call, struct tt_cel_value *ret)
{
    if (call->count > 3) {
        return cel_fail(call->run, "expected at most 3 arguments");
    }
    struct tt_cel_value at = call->count > 1 ? call->args[0] : cel_int(0);
    struct tt_cel_value limit = call->args[call->count > 1 ? 1 : 0];
    struct tt_cel_value step =
        call->count > 2 ? call->args[2] : cel_int(order_of(limit, at) < 0 ? -1 : 1);
    struct cel_list list = {0};
    int direction = order_of(step, cel_int(0)), r = TT_OK;
    if (direction == 0 || order_of(limit, at) == -direction) {
        return cel_fail(call->run, "the step must lead from the start to the limit");
    }
    for (; r == TT_OK && order_of(limit, at) == direction; at = add_numbers(at, step)) {
        r = list.count < RANGE_COUNT_MAX
                ? cel_list_add(call->run, &list, at)
                : cel_fail(call->run, "the result has more than %d items", RANGE_COUNT_MAX);
    }
    *ret = cel_list_value(&list, TT_CEL_LIST);
    return r;
}

/* ---- sets ---- */

/* Implements toset and setunion. Items other than numbers are converted to strings. */
static int fn_setunion(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct cel_list list = {0};
    bool has_only_numbers = true;
    size_t kept = 0;
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < call->count; i++) {
        r = add_all(call->run, &list, &call->args[i]);
    }
    for (size_t i = 0; i < list.count; i++) {
        has_only_numbers = has_only_numbers && cel_is_number(&list.items[i]);
    }
    for (size_t i = 0; r == TT_OK && i < list.count; i++) {
        r = cel_convert(call->run, has_only_numbers ? 'n' : 's', &list.items[i]);
    }
    r = r ? r : cel_list_sort(call->run, &list, 1);
    for (size_t i = 0; r == TT_OK && i < list.count; i++) {
        if (kept == 0 || order_of(list.items[kept - 1], list.items[i]) != 0) {
            list.items[kept++] = list.items[i];
        }
    }
    list.count = kept;
    *ret = cel_list_value(&list, TT_CEL_LIST);
    return r;
}

/* Implements setsubtract (variant 0) and setintersection (1). */
static int fn_setsubtract(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct cel_list list = {0};
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < call->args[0].count; i++) {
        bool is_kept = true;
        for (size_t other = 1; r == TT_OK && is_kept && other < call->count; other++) {
            int64_t index = -1;
            r = cel_find_item(call->run, &call->args[other], &call->args[0].items[i], false,
                              &index);
            is_kept = (index >= 0) == (call->variant == 1);
        }
        r = r || !is_kept ? r : cel_list_add(call->run, &list, call->args[0].items[i]);
    }
    const struct tt_cel_value kept = cel_list_value(&list, TT_CEL_LIST);
    return r ? r : fn_setunion(&(struct cel_call){call->run, &kept, 1, 0, NULL}, ret);
}

static int fn_setproduct(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct cel_list list = {0};
    size_t total = 1;
    int r = TT_OK;
    for (size_t i = 0; i < call->count; i++) {
        if (__builtin_mul_overflow(total, call->args[i].count, &total)) {
            return cel_out_of_memory(call->run);
        }
    }
    for (size_t row = 0; r == TT_OK && row < total; row++) {
        struct cel_list tuple = {0};
        size_t stride = total;
        for (size_t i = 0; r == TT_OK && i < call->count; i++) {
            const struct tt_cel_value *set = &call->args[i];
            stride /= set->count;
            r = cel_list_add(call->run, &tuple, set->items[row / stride % set->count]);
        }
        r = r ? r : cel_list_add(call->run, &list, cel_list_value(&tuple, TT_CEL_LIST));
    }
    *ret = cel_list_value(&list, TT_CEL_LIST);
    return r;
}

/* ---- numbers ---- */

/* Implements min (variant -1), sum (0) and max (1). */
static int fn_reduce(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct tt_cel_value numbers;
    int r = expand_arguments(call, &numbers);
    if (r == TT_OK && numbers.count == 0) {
        return cel_fail(call->run, "the list is empty");
    }
    for (size_t i = 0; r == TT_OK && i < numbers.count; i++) {
        struct tt_cel_value number = numbers.items[i];
        r = cel_convert(call->run, 'n', &number);
        if (r == TT_OK && i > 0 && call->variant == 0) {
            *ret = add_numbers(*ret, number);
        } else if (i == 0 || order_of(number, *ret) == call->variant) {
            *ret = number;
        }
    }
    return r;
}

/* Implements floor (variant 0) and ceil (1). */
static int fn_floor(const struct cel_call *call, struct tt_cel_value *ret)
{
    *ret = call->args[0];
    if (ret->type == TT_CEL_DOUBLE) {
        *ret = cel_number(call->variant ? ceil(ret->d) : floor(ret->d));
    }
    return TT_OK;
}

static int fn_abs(const struct cel_call *call, struct tt_cel_value *ret)
{
    const struct tt_cel_value *of = &call->args[0];
    *ret = of->type == TT_CEL_INT && of->i != INT64_MIN ? cel_int(of->i < 0 ? -of->i : of->i)
                                                        : cel_number(fabs(cel_to_double(of)));
    return TT_OK;
}

/* Converts to the type whose letter is the variant. Null stays null. */
static int fn_convert(const struct cel_call *call, struct tt_cel_value *ret)
{
    *ret = call->args[0];
    return ret->type == TT_CEL_NULL ? TT_OK : cel_convert(call->run, (char)call->variant, ret);
}

const struct cel_library_function cel_collection_functions[] = {
    {"merge", "map, ...", "a*", fn_merge, 0},
    {"keys", "map", "m", fn_keys, 0},
    {"values", "map", "m", fn_keys, 1},
    {"lookup", "map, key, default", "asa?", fn_lookup, 0},
    {"zipmap", "keys, values", "Sl", fn_zipmap, 0},
    {"length", "value", "a", fn_length, 0},
    {"element", "list, index", "li", fn_element, 0},
    {"one", "list", "l", fn_one, 0},
    {"contains", "list, value", "la", fn_contains, 0},
    {"index", "list, value", "la", fn_contains, 1},
    {"coalesce", "value, ...", "a+", fn_coalesce, 0},
    {"coalescelist", "list, ...", "a+", fn_coalesce, 1},
    {"alltrue", "list", "l", fn_all_true, 0},
    {"anytrue", "list", "l", fn_all_true, 1},
    {"concat", "list, ...", "l+", fn_concat, 0},
    {"flatten", "list", "l", fn_flatten, 0},
    {"compact", "list", "l", fn_compact, 0},
    {"distinct", "list", "l", fn_distinct, 0},
    {"slice", "list, start, end", "lii", fn_slice, 0},
    {"chunklist", "list, size", "li", fn_chunklist, 0},
    {"reverse", "list", "l", fn_reverse, 0},
    {"sort", "list", "S", fn_sort, 0},
    {"range", "start, limit, step", "n+", fn_range, 0},
    {"toset", "list", "l", fn_setunion, 0},
    {"setunion", "list, ...", "l+", fn_setunion, 0},
    {"setsubtract", "list, list", "ll", fn_setsubtract, 0},
    {"setintersection", "list, ...", "l+", fn_setsubtract, 1},
    {"setproduct", "list, list, ...", "ll+", fn_setproduct, 0},
    {"min", "number, ...", "a+", fn_reduce, -1},
    {"max", "number, ...", "a+", fn_reduce, 1},
    {"sum", "list", "l", fn_reduce, 0},
    {"floor", "number", "n", fn_floor, 0},
    {"ceil", "number", "n", fn_floor, 1},
    {"abs", "number", "n", fn_abs, 0},
    {"tostring", "value", "a", fn_convert, 's'},
    {"tonumber", "value", "a", fn_convert, 'n'},
    {"tobool", "value", "a", fn_convert, 'b'},
    {0},
};
