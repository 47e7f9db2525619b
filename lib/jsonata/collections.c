/* The built-in functions for arrays, objects and booleans, and the higher-order functions. */
#include "lib/jsonata/function.h"

/* ---- arrays ---- */

static struct jn_value fn_count(const struct jn_call *call)
{
    return jn_number((double)jn_count(call->args[0]));
}

static struct jn_value fn_append(const struct jn_call *call)
{
    struct jn_value a = call->args[0], b = call->args[1];
    if (!jn_is_defined(a) || !jn_is_defined(b)) {
        return jn_is_defined(a) ? a : b;
    }
    struct jn_value all = jn_array(call->run, 0);
    (void)jn_reserve(call->run, all, jn_count(a) + jn_count(b));
    jn_extend(call->run, all, a);
    jn_extend(call->run, all, b);
    return all;
}

/* Implements $reverse (variant 0) and $shuffle (1). */
static struct jn_value fn_permute(const struct jn_call *call)
{
    struct jn_value array = jn_array_of(call->run, call->args[0], 0);
    struct jn_value *items = array.container->slots;
    size_t count = jn_count(array);
    for (size_t i = call->variant ? 0 : count / 2; i < count && jn_scan(call->run, 8); i++) {
        size_t other = call->variant ? tt_rng_below(call->run->env.rng, i + 1) : count - 1 - i;
        struct jn_value item = items[i];
        items[i] = items[other];
        items[other] = item;
    }
    return count > 1 ? array : call->args[0];
}

static bool is_after(void *context, struct jn_value a, struct jn_value b)
{
    const struct jn_call *call = context;
    if (!jn_is_defined(call->args[1])) {
        return jn_compare(call->run, a, b) > 0;
    }
    return jn_is_true(call->run, jn_invoke(call->run, call->args[1], (struct jn_value[]){a, b}, 2));
}

static struct jn_value fn_sort(const struct jn_call *call)
{
    struct jn_run *run = call->run;
    struct jn_call context = *call;
    if (jn_count(call->args[0]) < 2) {
        return call->args[0];
    }
    struct jn_value array = jn_array_of(run, call->args[0], 0);
    if (!jn_is_defined(call->args[1]) && !jn_all(run, array, JN_NUMBER) &&
        !jn_all(run, array, JN_STRING)) {
        return jn_fail(run, "D3070: Without a function, $sort needs all numbers or all strings");
    }
    jn_sort(run, array, is_after, &context);
    return array;
}

/* Returns the list of the items seen so far that may equal `item`. */
static struct jn_value bucket_of(struct jn_run *run, struct jn_value buckets, struct jn_value item)
{
    struct tt_str name = item.type != JN_NUMBER ? jn_text(item)
                         : item.number == 0     ? TT_STR("")
                                                : tt_str((char *)&item.number, sizeof item.number);
    return jn_list_in(run, buckets,
                      item.type == JN_NUMBER ? jn_text(jn_string_copy(run, name)) : name);
}

static struct jn_value fn_distinct(const struct jn_call *call)
{
    struct jn_run *run = call->run;
    struct jn_value array = call->args[0], buckets = jn_object(run);
    if (jn_count(array) < 2) {
        return array;
    }
    struct jn_value distinct = jn_array(run, array.flags & JN_SEQUENCE);
    for (size_t i = 0; i < jn_count(array) && jn_spend(run, 1); i++) {
        struct jn_value item = jn_item(run, array, i), seen = bucket_of(run, buckets, item);
        bool is_new = true;
        for (size_t k = 0; k < jn_count(seen) && is_new && jn_scan(run, 8); k++) {
            is_new = !jn_equal(run, item, jn_item(run, seen, k));
        }
        if (is_new) {
            jn_push(run, seen, item);
            jn_push(run, distinct, item);
        }
    }
    return distinct;
}

static struct jn_value fn_zip(const struct jn_call *call)
{
    struct jn_value rows = jn_array(call->run, 0);
    size_t count = SIZE_MAX;
    for (size_t k = 0; k < call->count; k++) {
        count = jn_count(call->args[k]) < count ? jn_count(call->args[k]) : count;
    }
    for (size_t i = 0; i < count && jn_spend(call->run, call->count); i++) {
        struct jn_value row = jn_array(call->run, 0);
        for (size_t k = 0; k < call->count; k++) {
            jn_push(call->run, row, jn_item(call->run, call->args[k], i));
        }
        jn_push(call->run, rows, row);
    }
    return rows;
}

/* ---- objects ---- */

/* Returns the objects in the first argument merged into one. */
static struct jn_value fn_merge(const struct jn_call *call)
{
    struct jn_value merged = jn_object(call->run), objects = jn_array(call->run, 0);
    jn_flatten(call->run, objects, call->args[0]);
    for (size_t i = 0; i < jn_count(objects); i++) {
        jn_put_all(call->run, merged, jn_item(call->run, objects, i));
    }
    return merged;
}

static struct jn_value fn_keys(const struct jn_call *call)
{
    struct jn_value keys = jn_array(call->run, JN_SEQUENCE);
    struct jn_value object = call->args[0].type == JN_ARRAY ? fn_merge(call) : call->args[0];
    for (size_t i = 0; i < jn_member_count(object) && jn_scan(call->run, 8); i++) {
        jn_push(call->run, keys, jn_string(jn_name_at(object, i)));
    }
    return keys;
}

static struct jn_value fn_lookup(const struct jn_call *call)
{
    return jn_is_defined(call->args[1])
               ? jn_lookup(call->run, call->args[0], jn_text(call->args[1]))
               : JN_NONE;
}

static struct jn_value fn_spread(const struct jn_call *call)
{
    struct jn_run *run = call->run;
    struct jn_value value = call->args[0], items = jn_array(run, 0);
    if (value.type != JN_ARRAY && value.type != JN_OBJECT) {
        return value;
    }
    bool is_sequence = value.type == JN_OBJECT || jn_count(value) == 0;
    struct jn_value spread = jn_array(run, is_sequence ? JN_SEQUENCE : 0);
    jn_flatten(run, items, value);
    for (size_t i = 0; i < jn_count(items); i++) {
        struct jn_value item = jn_item(run, items, i);
        jn_extend(run, spread, item.type != JN_OBJECT ? item : JN_NONE);
        for (size_t k = 0; k < jn_member_count(item) && jn_spend(run, 1); k++) {
            struct jn_value member = jn_object(run);
            jn_put(run, member, jn_name_at(item, k), jn_value_at(run, item, k));
            jn_push(run, spread, member);
        }
    }
    return spread;
}

static struct jn_value fn_clone(const struct jn_call *call)
{
    return jn_clone(call->run, call->args[0]);
}

/* ---- higher-order functions ---- */

/* Implements $map (variant 0) and $filter (1). Without a function, selects every item. */
static struct jn_value fn_map(const struct jn_call *call)
{
    struct jn_run *run = call->run;
    struct jn_value array = call->args[0], results = jn_array(run, JN_SEQUENCE);
    for (size_t i = 0; i < jn_count(array) && jn_spend(run, 1); i++) {
        struct jn_value args[] = {jn_item(run, array, i), jn_number((double)i), array};
        struct jn_value result = jn_is_defined(call->args[1])
                                     ? jn_invoke(run, call->args[1], args, 3)
                                     : jn_boolean(true);
        if (call->variant ? jn_is_true(run, result) : jn_is_defined(result)) {
            jn_push(run, results, call->variant ? args[0] : result);
        }
    }
    return results;
}

static struct jn_value fn_single(const struct jn_call *call)
{
    struct jn_value found = fn_map(call);
    if (jn_count(found) != 1) {
        return jn_fail(call->run, "%s: $single expected one matching item, but found %zu",
                       jn_count(found) > 1 ? "D3138" : "D3139", jn_count(found));
    }
    return jn_item(call->run, found, 0);
}

static struct jn_value fn_reduce(const struct jn_call *call)
{
    struct jn_run *run = call->run;
    struct jn_value array = call->args[0];
    size_t i = !jn_is_defined(call->args[2]);
    struct jn_value result = i > 0 ? jn_item(run, array, 0) : call->args[2];
    if (call->args[1].function->arity < 2) {
        return jn_fail(run, "D3050: The function of $reduce must have at least two parameters");
    }
    for (; i < jn_count(array) && run->code == TT_OK; i++) {
        struct jn_value args[] = {result, jn_item(run, array, i), jn_number((double)i), array};
        result = jn_invoke(run, call->args[1], args, 4);
    }
    return result;
}

/* Implements $each (variant 0) and $sift (1). */
static struct jn_value fn_each(const struct jn_call *call)
{
    struct jn_run *run = call->run;
    struct jn_value object = call->args[0];
    struct jn_value results = call->variant ? jn_object(run) : jn_array(run, JN_SEQUENCE);
    for (size_t i = 0; i < jn_member_count(object) && run->code == TT_OK; i++) {
        struct jn_value args[] = {jn_value_at(run, object, i), jn_string(jn_name_at(object, i)),
                                  object};
        struct jn_value result = jn_invoke(run, call->args[1], args, 3);
        if (call->variant && jn_is_true(run, result)) {
            jn_put(run, results, jn_text(args[1]), args[0]);
        } else if (!call->variant && jn_is_defined(result)) {
            jn_push(run, results, result);
        }
    }
    return results.container->count > 0 ? results : JN_NONE;
}

/* ---- booleans and diagnostics ---- */

/* Implements $boolean (variant 0) and $not (1). */
static struct jn_value fn_boolean(const struct jn_call *call)
{
    return jn_boolean(jn_is_true(call->run, call->args[0]) != call->variant);
}

static struct jn_value fn_exists(const struct jn_call *call)
{
    return jn_boolean(jn_is_defined(call->args[0]));
}

static struct jn_value fn_type(const struct jn_call *call)
{
    static const char *const names[] = {"",       "null",  "boolean", "number",
                                        "string", "array", "object",  "function"};
    return jn_string(tt_str_c(names[call->args[0].type]));
}

static struct jn_value fn_error(const struct jn_call *call)
{
    struct tt_str message = jn_text(call->args[0]);
    message = message.len > 0 ? message : TT_STR("$error() function evaluated");
    return jn_fail(call->run, "D3137: %.*s", TT_STR_ARG(message));
}

static struct jn_value fn_assert(const struct jn_call *call)
{
    struct tt_str message = jn_text(call->args[1]);
    message = message.len > 0 ? message : TT_STR("$assert() statement failed");
    return jn_is_true(call->run, call->args[0])
               ? JN_NONE
               : jn_fail(call->run, "D3141: %.*s", TT_STR_ARG(message));
}

const struct jn_builtin jn_collection_functions[] = {
    {"count", "a", fn_count, 0, true},
    {"append", "xx", fn_append, 0, true},
    {"reverse", "a", fn_permute, 0, false},
    {"shuffle", "a", fn_permute, 1, false},
    {"sort", "af?", fn_sort, 0, false},
    {"distinct", "x", fn_distinct, 0, false},
    {"zip", "a+", fn_zip, 0, true},
    {"merge", "a<o>", fn_merge, 0, false},
    {"keys", "x-", fn_keys, 0, false},
    {"lookup", "x-s", fn_lookup, 0, false},
    {"spread", "x-", fn_spread, 0, false},
    {"clone", "(oa)-", fn_clone, 0, false},
    {"map", "af", fn_map, 0, false},
    {"filter", "af", fn_map, 1, false},
    {"single", "af?", fn_single, 1, false},
    {"reduce", "afj?", fn_reduce, 0, false},
    {"each", "o-f", fn_each, 0, false},
    {"sift", "o-f?", fn_each, 1, false},
    {"boolean", "x-", fn_boolean, 0, false},
    {"not", "x-", fn_boolean, 1, false},
    {"exists", "x", fn_exists, 0, true},
    {"type", "x", fn_type, 0, false},
    {"error", "s?", fn_error, 0, true},
    {"assert", "bs?", fn_assert, 0, true},
    {0},
};
