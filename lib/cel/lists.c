/* The list libraries of Kubernetes and of CEL's extensions, and the sets library. */
#include "lib/cel/library.h"

enum { SORTED = 0, MAXIMUM = 1, MINIMUM = -1 };
enum { CONTAINS, EQUIVALENT, INTERSECTS };

/* Implements isSorted, max and min. */
static int fn_order(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct cel_cursor cursor;
    struct tt_cel_value item, best = {.type = TT_CEL_NULL};
    bool is_sorted = true;
    cel_cursor_init(call->run, &cursor, call->args);
    while (cel_next(&cursor, &item)) {
        int order = 0, r = cel_spend(call->run, 1 + item.text.len / 64);
        if (r) {
            return r;
        }
        if (cursor.index > 1 && !cel_compare(&item, &best, &order)) {
            return cel_no_overload(call->run);
        }
        is_sorted &= order >= 0;
        best =
            cursor.index == 1 || call->variant == SORTED || order * call->variant > 0 ? item : best;
    }
    *ret = call->variant == SORTED ? cel_bool(is_sorted) : best;
    return cursor.index == 0 && call->variant != SORTED
               ? cel_fail(call->run, "%s called on empty list", call->variant > 0 ? "max" : "min")
               : TT_OK;
}

/* Adds `item` to *sum. Numbers of different types are added as doubles, because JSON does not
 * distinguish 1 from 1.0. */
static int add_item(struct cel_run *run, const struct tt_cel_value *item, struct tt_cel_value *sum)
{
    bool overflows = false;
    if (item->type == sum->type && (item->type == TT_CEL_INT || item->type == TT_CEL_DURATION)) {
        overflows = __builtin_add_overflow(sum->i, item->i, &sum->i);
    } else if (item->type == sum->type && item->type == TT_CEL_UINT) {
        overflows = __builtin_add_overflow(sum->u, item->u, &sum->u);
    } else if (cel_is_number(item) && cel_is_number(sum)) {
        *sum = (struct tt_cel_value){.type = TT_CEL_DOUBLE,
                                     .d = cel_to_double(sum) + cel_to_double(item)};
    } else {
        return cel_no_overload(run);
    }
    return overflows ? cel_fail(run, "integer overflow") : TT_OK;
}

static int fn_sum(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct cel_cursor cursor;
    struct tt_cel_value item;
    int r = cel_spend(call->run, cel_count(call->args));
    *ret = cel_int(0);
    cel_cursor_init(call->run, &cursor, call->args);
    while (r == TT_OK && cel_next(&cursor, &item)) {
        ret->type = cursor.index == 1 ? item.type : ret->type;
        r = add_item(call->run, &item, ret);
    }
    return r;
}

int cel_find_item(struct cel_run *run, const struct tt_cel_value *list,
                  const struct tt_cel_value *needle, bool is_last, int64_t *ret_index)
{
    struct cel_cursor cursor;
    struct tt_cel_value item;
    int r = cel_spend(run, 1);
    *ret_index = -1;
    cel_cursor_init(run, &cursor, list);
    while (r == TT_OK && (is_last || *ret_index < 0) && cel_next(&cursor, &item)) {
        bool is_equal = false;
        r = cel_equal(run, &item, needle, &is_equal);
        *ret_index = is_equal ? (int64_t)cursor.index - 1 : *ret_index;
    }
    return r;
}

static int fn_index_of(const struct cel_call *call, struct tt_cel_value *ret)
{
    *ret = cel_int(-1);
    return cel_find_item(call->run, &call->args[0], &call->args[1], call->variant == 1, &ret->i);
}

/* Sets *ret_exists to whether some item of `items` is in `list`, or with `is_absent` is not. */
static int any_item(struct cel_run *run, const struct tt_cel_value *list,
                    const struct tt_cel_value *items, bool is_absent, bool *ret_exists)
{
    struct cel_cursor cursor;
    struct tt_cel_value item;
    int r = TT_OK;
    *ret_exists = false;
    cel_cursor_init(run, &cursor, items);
    while (r == TT_OK && !*ret_exists && cel_next(&cursor, &item)) {
        int64_t index;
        r = cel_find_item(run, list, &item, false, &index);
        *ret_exists = (index < 0) == is_absent;
    }
    return r;
}

static int fn_sets(const struct cel_call *call, struct tt_cel_value *ret)
{
    bool exists;
    int r =
        any_item(call->run, &call->args[0], &call->args[1], call->variant != INTERSECTS, &exists);
    if (r == TT_OK && call->variant == EQUIVALENT && !exists) {
        r = any_item(call->run, &call->args[1], &call->args[0], true, &exists);
    }
    *ret = cel_bool(exists == (call->variant == INTERSECTS));
    return r;
}

/* Appends the items of `list` to `out`, and those of nested lists down to `depth` levels. */
static int append_items(struct cel_run *run, const struct tt_cel_value *list, int64_t depth,
                        struct cel_list *out)
{
    struct cel_cursor cursor;
    struct tt_cel_value item;
    int r = cel_spend(run, 1);
    cel_cursor_init(run, &cursor, list);
    while (r == TT_OK && cel_next(&cursor, &item)) {
        r = depth > 0 && item.type == TT_CEL_LIST ? append_items(run, &item, depth - 1, out)
                                                  : cel_list_add(run, out, item);
    }
    return r;
}

static int fn_flatten(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct cel_list out = {0};
    int64_t depth = call->count > 1 ? call->args[1].i : 1;
    int r = depth < 0 ? cel_fail(call->run, "level must be non-negative")
                      : append_items(call->run, call->args,
                                     depth < CEL_DEPTH_MAX ? depth : CEL_DEPTH_MAX, &out);
    *ret = cel_list_value(&out, TT_CEL_LIST);
    return r;
}

static int fn_reverse(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct cel_list out = {0};
    int r = append_items(call->run, call->args, 0, &out);
    for (size_t i = 0; i < out.count / 2; i++) {
        struct tt_cel_value item = out.items[i];
        out.items[i] = out.items[out.count - 1 - i];
        out.items[out.count - 1 - i] = item;
    }
    *ret = cel_list_value(&out, TT_CEL_LIST);
    return r;
}

static int fn_slice(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct cel_list out = {0};
    int64_t from = call->args[1].i, to = call->args[2].i;
    if (from < 0 || from > to || (size_t)to > cel_count(call->args)) {
        return cel_fail(call->run, "cannot slice(%lld, %lld), list is length %zu", (long long)from,
                        (long long)to, cel_count(call->args));
    }
    int r = append_items(call->run, call->args, 0, &out);
    *ret = (struct tt_cel_value){.type = TT_CEL_LIST};
    if (r == TT_OK && to > from) {
        ret->items = out.items + from;
        ret->count = (size_t)(to - from);
    }
    return r;
}

static int fn_distinct(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct cel_list out = {0};
    struct cel_cursor cursor;
    struct tt_cel_value item;
    int r = TT_OK;
    *ret = cel_list_value(&out, TT_CEL_LIST);
    cel_cursor_init(call->run, &cursor, call->args);
    while (r == TT_OK && cel_next(&cursor, &item)) {
        int64_t index;
        r = cel_find_item(call->run, ret, &item, false, &index);
        r = r || index >= 0 ? r : cel_list_add(call->run, &out, item);
        *ret = cel_list_value(&out, TT_CEL_LIST);
    }
    return r;
}

int cel_sort_pairs(struct cel_run *run, struct tt_cel_value pairs, struct tt_cel_value *ret)
{
    struct cel_list out = {0};
    int order;
    for (size_t i = 0; i < pairs.count; i += 2) {
        TT_ASSERT(pairs.items != NULL); /* only an empty list has no storage */
        if (cel_spend(run, pairs.items[i].text.len / 64) != TT_OK) {
            return TT_ETOOLARGE;
        }
        if (!cel_compare(&pairs.items[i], &pairs.items[0], &order)) {
            return cel_fail(run, "list elements must be comparable");
        }
    }
    int r = append_items(run, &pairs, 0, &out);
    r = r ? r : cel_list_sort(run, &out, 2);
    out.count /= 2;
    for (size_t i = 0; r == TT_OK && i < out.count; i++) {
        out.items[i] = out.items[2 * i + 1];
    }
    *ret = cel_list_value(&out, TT_CEL_LIST);
    return r;
}

static int fn_sort(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct cel_list pairs = {0};
    struct cel_cursor cursor;
    struct tt_cel_value item;
    int r = TT_OK;
    cel_cursor_init(call->run, &cursor, call->args);
    while (r == TT_OK && cel_next(&cursor, &item)) {
        r = cel_list_add_entry(call->run, &pairs, item, item);
    }
    return r ? r : cel_sort_pairs(call->run, cel_list_value(&pairs, TT_CEL_LIST), ret);
}

static int fn_range(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct cel_list out = {0};
    int r = TT_OK;
    for (int64_t i = 0; r == TT_OK && i < call->args[0].i; i++) {
        r = cel_list_add(call->run, &out, cel_int(i));
    }
    *ret = cel_list_value(&out, TT_CEL_LIST);
    return r;
}

/* Implements first and, with variant 1, last. */
static int fn_end(const struct cel_call *call, struct tt_cel_value *ret)
{
    const struct tt_cel_value index = cel_int(call->variant * ((int64_t)cel_count(call->args) - 1));
    bool exists;
    int r = cel_find(call->run, call->args, &index, ret, &exists);
    return r ? r : cel_optional(call->run, exists ? ret : NULL, ret);
}

static int fn_unwrap(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct cel_list out = {0};
    struct cel_cursor cursor;
    struct tt_cel_value item;
    int r = cel_spend(call->run, cel_count(call->args));
    cel_cursor_init(call->run, &cursor, call->args);
    while (r == TT_OK && cel_next(&cursor, &item)) {
        r = item.type != TT_CEL_OPTIONAL ? cel_no_overload(call->run)
            : item.count > 0             ? cel_list_add(call->run, &out, *item.items)
                                         : TT_OK;
    }
    *ret = cel_list_value(&out, TT_CEL_LIST);
    return r;
}

const struct cel_function cel_list_functions[] = {
    {"isSorted", ".[A:b", fn_order, SORTED, CEL_COST_LIST},
    {"max", ".[A:A", fn_order, MAXIMUM, CEL_COST_LIST},
    {"min", ".[A:A", fn_order, MINIMUM, CEL_COST_LIST},
    {"sum", ".[A:A", fn_sum, 0, CEL_COST_LIST},
    {"indexOf", ".[AA:i", fn_index_of, 0, CEL_COST_LIST},
    {"lastIndexOf", ".[AA:i", fn_index_of, 1, CEL_COST_LIST},
    {"sets.contains", "[A[A:b", fn_sets, CONTAINS, CEL_COST_PAIRS},
    {"sets.equivalent", "[A[A:b", fn_sets, EQUIVALENT, CEL_COST_PAIRS},
    {"sets.intersects", "[A[A:b", fn_sets, INTERSECTS, CEL_COST_PAIRS},
    {"flatten", ".[*:[*", fn_flatten, 0, CEL_COST_LIST},
    {"flatten", ".[*i:[*", fn_flatten, 0, CEL_COST_LIST},
    {"reverse", ".[A:[A", fn_reverse, 0, CEL_COST_LIST},
    {"slice", ".[Aii:[A", fn_slice, 0, CEL_COST_FIXED},
    {"distinct", ".[A:[A", fn_distinct, 0, CEL_COST_LIST},
    {"sort", ".[A:[A", fn_sort, 0, CEL_COST_LIST},
    {"lists.range", "i:[i", fn_range, 0, CEL_COST_FIXED},
    {"first", ".[A:?A", fn_end, 0, CEL_COST_FIXED},
    {"last", ".[A:?A", fn_end, 1, CEL_COST_FIXED},
    {"optional.unwrap", "[?A:[A", fn_unwrap, 0, CEL_COST_FIXED},
    {"unwrapOpt", ".[?A:[A", fn_unwrap, 0, CEL_COST_FIXED},
    {.name = NULL},
};
