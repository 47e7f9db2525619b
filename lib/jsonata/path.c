/* Evaluates paths: mapping, filtering, sorting and grouping. From the first step that binds a
 * variable, the items of a path are tuples, which hold those variables and the context item. */
#include <math.h>

#include "lib/jsonata/function.h"

#define CONTEXT_ITEM TT_STR("@")

/* Returns the context in which expressions see `item`, an item of `items`. */
static struct jn_context context_of(const struct jn_context *c, struct jn_value items,
                                    struct jn_value item)
{
    if (!(items.flags & JN_TUPLES)) {
        return jn_with_input(c, item);
    }
    struct jn_scope *tuple = jn_scope_new(c->run, c->scope);
    tuple->variables = item;
    return (struct jn_context){c->run, jn_scope_new(c->run, tuple),
                               jn_get(c->run, item, CONTEXT_ITEM)};
}

/* ---- filters ---- */

/* Converts an index, which counts from the end if it is negative. */
static double position_of(double index, size_t count)
{
    return floor(index) + (index < 0 ? (double)count : 0);
}

static struct jn_value select_index(struct jn_run *run, struct jn_value items, double index)
{
    double position = position_of(index, jn_count(items));
    struct jn_value item =
        position >= 0 ? jn_item(run, items, jn_clamp(position, UINT32_MAX)) : JN_NONE;
    return item.type == JN_ARRAY ? item
                                 : jn_array_of(run, item, JN_SEQUENCE | (items.flags & JN_TUPLES));
}

static struct jn_value select_items(const struct jn_context *c, const struct jn_node *filter,
                                    struct jn_value items)
{
    struct jn_run *run = c->run;
    if (filter->kind == JN_NODE_LITERAL && filter->value.type == JN_NUMBER) {
        return select_index(run, items, filter->value.number);
    }
    struct jn_value found = jn_array(run, JN_SEQUENCE | (items.flags & JN_TUPLES));
    size_t count = jn_count(items);
    for (size_t i = 0; i < count && run->code == TT_OK; i++) {
        struct jn_value item = jn_item(run, items, i);
        struct jn_context inner = context_of(c, items, item);
        struct jn_value result = jn_eval(&inner, filter);
        bool is_index = jn_all(run, result, JN_NUMBER);
        if (!is_index && jn_is_true(run, result)) {
            jn_push(run, found, item);
        }
        for (size_t k = 0; is_index && k < jn_count(result); k++) {
            if (position_of(jn_item(run, result, k).number, count) == (double)i) {
                jn_push(run, found, item);
            }
        }
    }
    return found;
}

struct jn_value jn_filter(const struct jn_context *c, const struct jn_nodes *stages,
                          struct jn_value items)
{
    for (size_t s = 0; s < stages->count && jn_spend(c->run, 1); s++) {
        const struct jn_node *stage = stages->at[s];
        if (stage->kind != JN_NODE_INDEX) {
            items = select_items(c, stage, items);
            continue;
        }
        for (size_t i = 0; (items.flags & JN_TUPLES) && i < jn_count(items); i++) {
            jn_put(c->run, jn_item(c->run, items, i), stage->text, jn_number((double)i));
        }
    }
    return items;
}

/* ---- sorting ---- */

struct ordering {
    struct jn_run *run;
    const struct jn_nodes *keys;
};

/* Compares two rows, each of which holds an item followed by its sort keys. */
static bool row_is_after(void *context, struct jn_value row, struct jn_value other)
{
    const struct ordering *o = context;
    int order = 0;
    for (size_t i = 0; i < o->keys->count && order == 0 && jn_scan(o->run, 8); i++) {
        struct jn_value a = jn_item(o->run, row, i + 1), b = jn_item(o->run, other, i + 1);
        if (!jn_is_defined(a) || !jn_is_defined(b)) {
            order = jn_is_defined(b) - jn_is_defined(a); /* a missing key sorts last */
        } else if ((a.type != JN_NUMBER && a.type != JN_STRING) ||
                   (b.type != JN_NUMBER && b.type != JN_STRING)) {
            (void)jn_fail(o->run, "T2008: A sort key must be a number or a string");
        } else if (a.type != b.type) {
            (void)jn_fail(o->run, "T2007: Sort keys must be all numbers or all strings");
        } else {
            order =
                o->keys->at[i]->is_descending ? jn_compare(o->run, b, a) : jn_compare(o->run, a, b);
        }
    }
    return order > 0;
}

static struct jn_value sort_items(const struct jn_context *c, const struct jn_node *step,
                                  struct jn_value items)
{
    struct jn_run *run = c->run;
    if (jn_count(items) < 2) {
        return items;
    }
    struct jn_value rows = jn_array(run, 0), sorted = jn_array(run, items.flags & JN_TUPLES);
    for (size_t i = 0; i < jn_count(items) && run->code == TT_OK; i++) {
        struct jn_value item = jn_item(run, items, i), row = jn_array(run, 0);
        struct jn_context inner = context_of(c, items, item);
        jn_push(run, row, item);
        for (size_t k = 0; k < step->items.count; k++) {
            jn_push(run, row, jn_eval(&inner, step->items.at[k]));
        }
        jn_push(run, rows, row);
    }
    jn_sort(run, rows, row_is_after, &(struct ordering){run, &step->items});
    for (size_t i = 0; i < jn_count(rows); i++) {
        jn_push(run, sorted, jn_item(run, jn_item(run, rows, i), 0));
    }
    return sorted;
}

/* ---- grouping ---- */

/* Returns the only item of `items`, or else one array with the items of all of them. */
static struct jn_value merge_items(struct jn_run *run, struct jn_value items)
{
    if (jn_count(items) < 2) {
        return jn_item(run, items, 0);
    }
    struct jn_value all = jn_array(run, 0);
    for (size_t i = 0; i < jn_count(items) && jn_spend(run, 1); i++) {
        jn_extend(run, all, jn_item(run, items, i));
    }
    return all;
}

/* Returns one tuple that binds each variable to its values in all of `tuples`. */
static struct jn_value merge_tuples(struct jn_run *run, struct jn_value tuples)
{
    struct jn_value merged = jn_object(run);
    for (size_t i = 0; i < jn_count(tuples); i++) {
        struct jn_value tuple = jn_item(run, tuples, i);
        for (size_t k = 0; k < jn_member_count(tuple) && jn_spend(run, 1); k++) {
            jn_push(run, jn_list_in(run, merged, jn_name_at(tuple, k)), jn_value_at(run, tuple, k));
        }
    }
    for (size_t k = 0; k < jn_member_count(merged); k++) {
        jn_put(run, merged, jn_name_at(merged, k), merge_items(run, jn_value_at(run, merged, k)));
    }
    return merged;
}

/* The items of an object constructor's input, by the names that they produce. */
struct groups {
    struct jn_value items;  /* an object of arrays */
    struct jn_value values; /* for each member of `items`, the position of its value's node */
};

static void add_to_groups(const struct jn_context *c, const struct jn_node *node,
                          const struct groups *groups, struct jn_value item)
{
    struct jn_run *run = c->run;
    struct jn_context inner = context_of(c, c->input, item);
    for (size_t i = 0; i < node->items.count && run->code == TT_OK; i += 2) {
        struct jn_value key = jn_eval(&inner, node->items.at[i]);
        struct tt_str name = jn_text(key);
        if (key.type == JN_STRING) {
            double position = (double)i + 1;
            if (jn_number_or(jn_get(run, groups->values, name), position) != position) {
                (void)jn_fail(run, "D1009: Several keys of an object evaluate to \"%.*s\"",
                              TT_STR_ARG(tt_utf8_head(name, 80)));
            }
            jn_put(run, groups->values, name, jn_number(position));
            jn_push(run, jn_list_in(run, groups->items, name), item);
        } else if (jn_is_defined(key)) {
            (void)jn_fail(run, "T1003: The key of an object must be a string");
        }
    }
}

struct jn_value jn_eval_object(const struct jn_context *c, const struct jn_node *node)
{
    struct jn_run *run = c->run;
    struct groups groups = {jn_object(run), jn_object(run)};
    struct jn_value object = jn_object(run);
    bool has_tuples = c->input.flags & JN_TUPLES;
    size_t count = jn_count(c->input) > 0 || has_tuples ? jn_count(c->input) : 1;
    for (size_t i = 0; i < count && jn_spend(run, 1); i++) {
        add_to_groups(c, node, &groups, jn_item(run, c->input, i));
    }
    for (size_t i = 0; i < jn_member_count(groups.items) && run->code == TT_OK; i++) {
        struct jn_value items = jn_value_at(run, groups.items, i);
        struct jn_context inner =
            context_of(c, c->input, (has_tuples ? merge_tuples : merge_items)(run, items));
        size_t position = (size_t)jn_value_at(run, groups.values, i).number;
        jn_put(run, object, jn_name_at(groups.items, i), jn_eval(&inner, node->items.at[position]));
    }
    return object;
}

/* ---- steps ---- */

static struct jn_value map_items(const struct jn_context *c, const struct jn_node *step,
                                 struct jn_value items, bool is_last)
{
    struct jn_run *run = c->run;
    struct jn_value all = jn_array(run, JN_SEQUENCE), first = JN_NONE;
    size_t result_count = 0;
    for (size_t i = 0; i < jn_count(items) && run->code == TT_OK; i++) {
        struct jn_context inner = jn_with_input(c, jn_item(run, items, i));
        struct jn_value result = jn_filter(c, &step->stages, jn_eval(&inner, step));
        if (!jn_is_defined(result)) {
            continue;
        }
        /* An array that is the only result of the last step is kept, not flattened. */
        if (result_count++ == 0 && is_last && result.type == JN_ARRAY &&
            !(result.flags & JN_SEQUENCE)) {
            first = result;
            continue;
        }
        (first.flags & JN_CONSTRUCTED ? jn_push : jn_extend)(run, all, first);
        (result.flags & JN_CONSTRUCTED ? jn_push : jn_extend)(run, all, result);
        first = JN_NONE;
    }
    return jn_is_defined(first) ? first : all;
}

static struct jn_value tuples_of(struct jn_run *run, struct jn_value items, struct tt_str index)
{
    struct jn_value tuples = jn_array(run, JN_SEQUENCE | JN_TUPLES);
    for (size_t i = 0; i < jn_count(items) && jn_spend(run, 1); i++) {
        struct jn_value tuple = jn_object(run);
        jn_put(run, tuple, CONTEXT_ITEM, jn_item(run, items, i));
        jn_put(run, tuple, index, index.ptr != NULL ? jn_number((double)i) : JN_NONE);
        jn_push(run, tuples, tuple);
    }
    return tuples;
}

static struct jn_value map_tuples(const struct jn_context *c, const struct jn_node *step,
                                  struct jn_value tuples)
{
    struct jn_run *run = c->run;
    struct jn_value all = jn_array(run, JN_SEQUENCE | JN_TUPLES);
    for (size_t i = 0; i < jn_count(tuples) && run->code == TT_OK; i++) {
        struct jn_context inner = context_of(c, tuples, jn_item(run, tuples, i));
        struct jn_value results = jn_eval(&inner, step);
        for (size_t k = 0; k < jn_count(results) && jn_spend(run, 1); k++) {
            struct jn_value tuple = jn_object(run), result = jn_item(run, results, k);
            jn_put_all(run, tuple, jn_item(run, tuples, i));
            jn_push(run, all, tuple);
            if (results.flags & JN_TUPLES) {
                jn_put_all(run, tuple, result);
                continue;
            }
            jn_put(run, tuple, step->focus.ptr != NULL ? step->focus : CONTEXT_ITEM, result);
            jn_put(run, tuple, step->index, step->index.ptr ? jn_number((double)k) : JN_NONE);
            jn_put(run, tuple, step->ancestor, step->ancestor.ptr ? inner.input : JN_NONE);
        }
    }
    return all;
}

static struct jn_value run_step(const struct jn_context *c, const struct jn_node *step,
                                struct jn_value items, bool is_last)
{
    bool starts_tuples = step->has_tuples && !(items.flags & JN_TUPLES);
    if (step->kind == JN_NODE_SORT) {
        items = sort_items(c, step, items);
        items = starts_tuples ? tuples_of(c->run, items, step->index) : items;
    } else if (starts_tuples) {
        items = map_tuples(c, step, tuples_of(c->run, items, TT_STR_NONE));
    } else if (items.flags & JN_TUPLES) {
        items = map_tuples(c, step, items);
    } else {
        return map_items(c, step, items, is_last);
    }
    return jn_filter(c, &step->stages, items);
}

/* Returns the items or tuples that the steps of the path `node` produce. */
static struct jn_value run_steps(const struct jn_context *c, const struct jn_node *node)
{
    const struct jn_node *first = node->items.at[0];
    struct jn_value items = c->input;
    size_t next = 0;
    if (items.type != JN_ARRAY || first->kind == JN_NODE_VARIABLE) {
        items = jn_array(c->run, JN_SEQUENCE);
        jn_push(c->run, items, c->input);
    }
    if (first->is_constructor && !first->has_tuples) {
        struct jn_context inner = jn_with_input(c, items);
        items = jn_eval(&inner, first);
        next = 1;
    } else if (first->is_constructor) {
        items = tuples_of(c->run, jn_item(c->run, items, 0), TT_STR_NONE);
        items = jn_count(items) > 0 ? items : jn_array_of(c->run, jn_object(c->run), JN_TUPLES);
    }
    for (; next < node->items.count && jn_scan(c->run, 8); next++) {
        if (next > 0 && jn_count(items) == 0) {
            break;
        }
        items = run_step(c, node->items.at[next], items, next + 1 == node->items.count);
    }
    return items;
}

struct jn_value jn_eval_path(const struct jn_context *c, const struct jn_node *node)
{
    struct jn_run *run = c->run;
    struct jn_value items = run_steps(c, node);
    if (node->group != NULL) {
        struct jn_context grouped = jn_with_input(c, items);
        return jn_eval_object(&grouped, node->group);
    }
    if ((items.flags & JN_TUPLES) && !node->has_tuples) {
        struct jn_value tuples = items;
        items = jn_array(run, JN_SEQUENCE);
        for (size_t i = 0; i < jn_count(tuples); i++) {
            jn_push(run, items, jn_get(run, jn_item(run, tuples, i), CONTEXT_ITEM));
        }
    }
    if (node->keeps_singleton && items.type == JN_ARRAY) {
        if ((items.flags & (JN_CONSTRUCTED | JN_SEQUENCE)) == JN_CONSTRUCTED) {
            struct jn_value constructed = items;
            items = jn_array(run, JN_SEQUENCE);
            jn_push(run, items, constructed);
        }
        items.flags |= JN_KEEP_SINGLETON;
    }
    return items;
}
