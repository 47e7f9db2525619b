/* Evaluates a syntax tree. Each node costs a step and a level of depth, which bounds the recursion.
 * The processing model is described at docs.jsonata.org/processing. */
#include <math.h>

#include "lib/jsonata/function.h"

enum { RANGE_COUNT_MAX = 10000000 };

/* ---- variables ---- */

struct jn_scope *jn_scope_new(struct jn_run *run, struct jn_scope *outer)
{
    struct jn_scope *scope = jn_new(run, sizeof *scope);
    scope->outer = outer;
    return scope;
}

/* An object cannot hold undefined, so a scope stores this value in its place. */
#define BOUND_TO_NOTHING JN_TAIL_CALL

void jn_bind(struct jn_run *run, struct jn_scope *scope, struct tt_str name, struct jn_value value)
{
    if (!jn_is_defined(scope->variables)) {
        scope->variables = jn_object(run);
    }
    value.type = jn_is_defined(value) ? value.type : BOUND_TO_NOTHING;
    jn_put(run, scope->variables, name, value);
}

struct jn_value jn_variable(struct jn_run *run, struct jn_scope *scope, struct tt_str name)
{
    struct jn_value value = jn_get(run, scope->variables, name);
    while (!jn_is_defined(value) && scope->outer != NULL && jn_scan(run, 8)) {
        scope = scope->outer;
        value = jn_get(run, scope->variables, name);
    }
    if (!jn_is_defined(value) && jn_spend(run, 4)) {
        if (run->env.variable != NULL) {
            value = jn_from_json(run, run->env.variable(run->env.context, name));
        }
        value = jn_is_defined(value) ? value : jn_builtin_find(run, name);
        jn_bind(run, scope, name, value);
    }
    return value.type != BOUND_TO_NOTHING ? value : JN_NONE;
}

static struct jn_value unwrapped_input(const struct jn_context *c)
{
    return c->input.flags & JN_WRAPPER ? jn_item(c->run, c->input, 0) : c->input;
}

static struct jn_value eval_variable(const struct jn_context *c, const struct jn_node *node)
{
    return node->text.len > 0 ? jn_variable(c->run, c->scope, node->text) : unwrapped_input(c);
}

static struct jn_value eval_bind(const struct jn_context *c, const struct jn_node *node)
{
    struct jn_value value = jn_eval(c, node->right);
    jn_bind(c->run, c->scope, node->text, value);
    return value;
}

/* ---- selectors ---- */

static struct jn_value eval_literal(const struct jn_context *c, const struct jn_node *node)
{
    (void)c;
    return node->value;
}

static struct jn_value eval_name(const struct jn_context *c, const struct jn_node *node)
{
    return jn_lookup(c->run, c->input, node->text);
}

static struct jn_value eval_wildcard(const struct jn_context *c, const struct jn_node *node)
{
    struct jn_value input = unwrapped_input(c), found = jn_array(c->run, JN_SEQUENCE);
    size_t count = input.type == JN_ARRAY ? jn_count(input) : jn_member_count(input);
    (void)node;
    for (size_t i = 0; i < count && jn_spend(c->run, 1); i++) {
        struct jn_value value =
            input.type == JN_ARRAY ? jn_item(c->run, input, i) : jn_value_at(c->run, input, i);
        found.flags = value.type == JN_ARRAY ? 0 : found.flags;
        jn_flatten(c->run, found, value);
    }
    return found;
}

static void add_descendants(struct jn_run *run, struct jn_value found, struct jn_value value)
{
    if (!jn_enter(run)) {
        return;
    }
    if (value.type != JN_ARRAY) {
        jn_extend(run, found, value);
    }
    for (size_t i = 0; value.type == JN_ARRAY && i < jn_count(value) && run->code == TT_OK; i++) {
        add_descendants(run, found, jn_item(run, value, i));
    }
    for (size_t i = 0; i < jn_member_count(value) && run->code == TT_OK; i++) {
        add_descendants(run, found, jn_value_at(run, value, i));
    }
    jn_leave(run);
}

static struct jn_value eval_descendants(const struct jn_context *c, const struct jn_node *node)
{
    struct jn_value found = jn_array(c->run, JN_SEQUENCE);
    (void)node;
    add_descendants(c->run, found, c->input);
    return jn_count(found) == 1 ? jn_item(c->run, found, 0) : found;
}

/* ---- constructors and control flow ---- */

static bool is_bound(struct jn_value value)
{
    return !jn_is_defined(value) || (value.type == JN_NUMBER && isfinite(value.number) &&
                                     value.number == floor(value.number));
}

static void add_range(const struct jn_context *c, struct jn_value array, const struct jn_node *node)
{
    struct jn_value first = jn_eval(c, node->left), last = jn_eval(c, node->right);
    double size = jn_number_or(last, NAN) - jn_number_or(first, NAN) + 1;
    size_t count = jn_clamp(size, RANGE_COUNT_MAX);
    if (!is_bound(first)) {
        (void)jn_fail(c->run, "T2003: The left side of a range must be an integer");
    } else if (!is_bound(last)) {
        (void)jn_fail(c->run, "T2004: The right side of a range must be an integer");
    } else if (size > RANGE_COUNT_MAX) {
        (void)jn_fail(c->run, "D2014: A range cannot have more than %d items", RANGE_COUNT_MAX);
    } else if (jn_reserve(c->run, array, count) && jn_scan(c->run, 2 * count)) {
        for (size_t i = 0; i < count; i++) {
            array.container->slots[array.container->count++] = jn_number(first.number + (double)i);
        }
    }
}

static struct jn_value eval_array(const struct jn_context *c, const struct jn_node *node)
{
    struct jn_value array = jn_array(c->run, node->is_constructor ? JN_CONSTRUCTED : 0);
    for (size_t i = 0; i < node->items.count && jn_spend(c->run, 1); i++) {
        const struct jn_node *item = node->items.at[i];
        if (item->kind == JN_NODE_RANGE) {
            add_range(c, array, item);
            continue;
        }
        struct jn_value value = jn_eval(c, item);
        if (item->kind == JN_NODE_ARRAY && jn_is_defined(value)) {
            jn_push(c->run, array, value);
        } else {
            jn_extend(c->run, array, value);
        }
    }
    return array;
}

static struct jn_value eval_negate(const struct jn_context *c, const struct jn_node *node)
{
    struct jn_value value = jn_eval(c, node->left);
    if (jn_is_numeric(c->run, value)) {
        return jn_number(-value.number);
    }
    return jn_is_defined(value) ? jn_fail(c->run, "D1002: Only a number can be negated") : value;
}

static struct jn_value eval_block(const struct jn_context *c, const struct jn_node *node)
{
    struct jn_context inner = {c->run, jn_scope_new(c->run, c->scope), c->input};
    struct jn_value value = JN_NONE;
    for (size_t i = 0; i < node->items.count; i++) {
        value = jn_eval(&inner, node->items.at[i]);
    }
    return value;
}

static struct jn_value eval_condition(const struct jn_context *c, const struct jn_node *node)
{
    const struct jn_node *branch =
        jn_is_true(c->run, jn_eval(c, node->left)) ? node->right : node->third;
    return branch != NULL ? jn_eval(c, branch) : JN_NONE;
}

/* Turns an empty sequence into undefined, and a sequence of one item into that item. */
static struct jn_value collapse(struct jn_run *run, struct jn_value value, bool keeps_array)
{
    if ((value.flags & (JN_SEQUENCE | JN_TUPLES)) != JN_SEQUENCE) {
        return value;
    }
    value.flags |= keeps_array ? JN_KEEP_SINGLETON : 0;
    return jn_count(value) > (value.flags & JN_KEEP_SINGLETON ? 0 : 1) ? value
                                                                       : jn_item(run, value, 0);
}

struct jn_value jn_eval(const struct jn_context *c, const struct jn_node *node)
{
    static struct jn_value (*const evaluators[])(const struct jn_context *,
                                                 const struct jn_node *) = {
        [JN_NODE_LITERAL] = eval_literal,   [JN_NODE_NAME] = eval_name,
        [JN_NODE_VARIABLE] = eval_variable, [JN_NODE_REGEX] = eval_literal,
        [JN_NODE_WILDCARD] = eval_wildcard, [JN_NODE_DESCENDANTS] = eval_descendants,
        [JN_NODE_PARENT] = eval_variable,   [JN_NODE_PATH] = jn_eval_path,
        [JN_NODE_NEGATE] = eval_negate,     [JN_NODE_BINARY] = jn_eval_binary,
        [JN_NODE_ARRAY] = eval_array,       [JN_NODE_OBJECT] = jn_eval_object,
        [JN_NODE_BLOCK] = eval_block,       [JN_NODE_CONDITION] = eval_condition,
        [JN_NODE_BIND] = eval_bind,         [JN_NODE_LAMBDA] = jn_eval_closure,
        [JN_NODE_CALL] = jn_eval_call,      [JN_NODE_PARTIAL] = jn_eval_call,
        [JN_NODE_APPLY] = jn_eval_apply,    [JN_NODE_TRANSFORM] = jn_eval_closure,
    };
    struct jn_run *run = c->run;
    if (run->depth >= run->env.depth_max) {
        jn_exceed(run, "depth limit; check for recursion that does not end");
    }
    if (!jn_spend(run, 1)) {
        return JN_NONE;
    }
    TT_ASSERT(node->kind < JN_NODE_PLACEHOLDER);
    run->depth++;
    struct jn_value value = jn_filter(c, &node->filters, evaluators[node->kind](c, node));
    if (node->group != NULL && node->kind != JN_NODE_PATH) {
        struct jn_context grouped = jn_with_input(c, value);
        value = jn_eval_object(&grouped, node->group);
    }
    run->depth--;
    return collapse(run, value, node->keeps_array);
}
