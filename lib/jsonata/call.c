/* Creates and calls functions. A call in tail position returns to jn_apply, which makes it in a
 * loop, so tail recursion costs steps but no depth. */
#include "lib/jsonata/function.h"

struct jn_value jn_function_new(struct jn_run *run, const struct jn_function *function)
{
    struct jn_function *copy = jn_new(run, sizeof *copy);
    *copy = *function;
    return (struct jn_value){.type = JN_FUNCTION, .function = copy};
}

struct jn_value jn_builtin_find(struct jn_run *run, struct tt_str name)
{
    static const struct jn_builtin *const tables[] = {jn_collection_functions, jn_string_functions,
                                                      jn_matching_functions,   jn_number_functions,
                                                      jn_time_functions,       jn_aws_functions};
    for (size_t i = 0; i < sizeof tables / sizeof tables[0]; i++) {
        for (const struct jn_builtin *builtin = tables[i]; builtin->name != NULL; builtin++) {
            if (tt_str_eq_c(name, builtin->name)) {
                struct jn_signature signature;
                jn_signature_parse(run, tt_str_c(builtin->signature), &signature);
                /* $map must not pass an index as the second argument of $string. */
                size_t arity = tt_str_eq_c(name, "string") ? 1 : signature.count;
                return jn_function_new(run, &(struct jn_function){.kind = JN_FUNCTION_BUILTIN,
                                                                  .builtin = builtin,
                                                                  .arity = arity});
            }
        }
    }
    return JN_NONE;
}

struct jn_value jn_eval_closure(const struct jn_context *c, const struct jn_node *node)
{
    bool is_lambda = node->kind == JN_NODE_LAMBDA;
    struct jn_function function = {.kind = is_lambda ? JN_FUNCTION_LAMBDA : JN_FUNCTION_TRANSFORM,
                                   .arity = is_lambda ? node->items.count : 1,
                                   .node = node,
                                   .closure = *c};
    return jn_function_new(c->run, &function);
}

/* ---- the kinds of functions ---- */

static struct jn_value apply_builtin(struct jn_run *run, const struct jn_builtin *builtin,
                                     struct jn_value args, struct jn_value input)
{
    args =
        jn_signature_apply(run, tt_str_c(builtin->signature), tt_str_c(builtin->name), args, input);
    if (run->code != TT_OK ||
        (!builtin->accepts_undefined && !jn_is_defined(jn_item(run, args, 0)))) {
        return JN_NONE;
    }
    return builtin->call(
        &(struct jn_call){run, args.container->slots, jn_count(args), builtin->variant});
}

static struct jn_value apply_lambda(struct jn_run *run, const struct jn_function *lambda,
                                    struct jn_value args, struct jn_value input)
{
    const struct jn_node *node = lambda->node;
    struct jn_context inner = lambda->closure;
    if (node->text.ptr != NULL) {
        args = jn_signature_apply(run, node->text, TT_STR("function"), args, input);
    }
    inner.scope = jn_scope_new(run, inner.scope);
    for (size_t i = 0; i < node->items.count && jn_spend(run, 1); i++) {
        jn_bind(run, inner.scope, node->items.at[i]->text, jn_item(run, args, i));
    }
    return jn_eval(&inner, node->right);
}

static void transform_match(const struct jn_context *c, const struct jn_node *node)
{
    struct jn_run *run = c->run;
    struct jn_value update = jn_eval(c, node->right);
    if (jn_is_defined(update) && update.type != JN_OBJECT) {
        (void)jn_fail(run, "T2011: The update of a transform must be an object");
    }
    jn_put_all(run, c->input, update);
    struct jn_value names = node->third != NULL ? jn_eval(c, node->third) : JN_NONE;
    if (!jn_all(run, names, JN_STRING)) {
        (void)jn_fail(run, "T2012: The deletions of a transform must be strings");
    }
    for (size_t i = 0; i < jn_count(names) && jn_spend(run, 1); i++) {
        jn_remove(run, c->input, jn_text(jn_item(run, names, i)));
    }
}

static struct jn_value apply_transform(struct jn_run *run, const struct jn_function *transform,
                                       struct jn_value args)
{
    args = jn_signature_apply(run, TT_STR("(oa)"), TT_STR("transform"), args, JN_NONE);
    struct jn_value copy = jn_clone(run, jn_item(run, args, 0));
    struct jn_context whole = jn_with_input(&transform->closure, copy);
    struct jn_value matches =
        jn_is_defined(copy) ? jn_eval(&whole, transform->node->left) : JN_NONE;
    for (size_t i = 0; i < jn_count(matches) && run->code == TT_OK; i++) {
        struct jn_context match = jn_with_input(&whole, jn_item(run, matches, i));
        transform_match(&match, transform->node);
    }
    return copy;
}

static struct jn_value apply_partial(struct jn_run *run, const struct jn_function *partial,
                                     struct jn_value args, struct jn_value input)
{
    const struct jn_nodes *given = &partial->node->items;
    struct jn_value all = jn_array(run, 0);
    for (size_t i = 0, next = 0; i < given->count && jn_spend(run, 1); i++) {
        bool is_open = given->at[i]->kind == JN_NODE_PLACEHOLDER;
        jn_push(run, all, is_open ? jn_item(run, args, next++) : jn_item(run, partial->args, i));
    }
    return jn_apply(run, partial->target, all, input);
}

static struct jn_value apply_once(struct jn_run *run, const struct jn_function *f,
                                  struct jn_value args, struct jn_value input)
{
    struct jn_value result = jn_item(run, args, 0);
    if (f->kind == JN_FUNCTION_LAMBDA) {
        return apply_lambda(run, f, args, input);
    }
    if (!jn_enter(run)) {
        return JN_NONE;
    }
    if (f->kind == JN_FUNCTION_BUILTIN) {
        result = apply_builtin(run, f->builtin, args, input);
    } else if (f->kind == JN_FUNCTION_TRANSFORM) {
        result = apply_transform(run, f, args);
    } else if (f->kind == JN_FUNCTION_PARTIAL) {
        result = apply_partial(run, f, args, input);
    } else if (f->kind == JN_FUNCTION_CHAIN) {
        result = jn_invoke(run, f->target, &result, 1);
        if (result.flags == JN_SEQUENCE && jn_count(result) < 2) {
            result = jn_item(run, result, 0);
        }
        result = jn_invoke(run, f->args, &result, 1);
    } else {
        result = jn_regex_apply(run, f, result);
    }
    jn_leave(run);
    return result;
}

struct jn_value jn_apply(struct jn_run *run, struct jn_value function, struct jn_value args,
                         struct jn_value input)
{
    while (jn_spend(run, 1)) {
        if (function.type != JN_FUNCTION) {
            return jn_fail(run, "T1006: Attempted to invoke a non-function");
        }
        struct jn_value result = apply_once(run, function.function, args, input);
        if (result.type != JN_TAIL_CALL) {
            return result;
        }
        function = result.function->target;
        args = result.function->args;
    }
    return JN_NONE;
}

struct jn_value jn_invoke(struct jn_run *run, struct jn_value function, const struct jn_value *args,
                          size_t count)
{
    struct jn_value list = jn_array(run, 0);
    size_t arity = function.type == JN_FUNCTION ? function.function->arity : 0;
    for (size_t i = 0; i < count && (i == 0 || i < arity); i++) {
        jn_push(run, list, args[i]);
    }
    return jn_apply(run, function, list, (struct jn_value){.type = JN_NULL});
}

/* ---- calls ---- */

static struct jn_value eval_target(const struct jn_context *c, const struct jn_node *node)
{
    struct jn_value target = jn_eval(c, node->left);
    bool is_partial = node->kind == JN_NODE_PARTIAL;
    if (!jn_is_defined(target) && node->left->kind == JN_NODE_PATH) {
        struct tt_str name = node->left->items.at[0]->text;
        if (jn_is_defined(jn_variable(c->run, c->scope, name))) {
            return jn_fail(c->run, "%s: Attempted to invoke a non-function. Did you mean $%.*s?",
                           is_partial ? "T1007" : "T1005", TT_STR_ARG(tt_utf8_head(name, 80)));
        }
    }
    if (is_partial && target.type != JN_FUNCTION) {
        return jn_fail(c->run, "T1008: Attempted to partially apply a non-function");
    }
    return target;
}

/* Evaluates a call, whose arguments are appended to `args`. */
static struct jn_value call_with(const struct jn_context *c, const struct jn_node *node,
                                 struct jn_value args)
{
    struct jn_function later = {
        .kind = JN_FUNCTION_PARTIAL, .node = node, .target = eval_target(c, node), .args = args};
    for (size_t i = 0; i < node->items.count && jn_scan(c->run, 8); i++) {
        bool is_open = node->items.at[i]->kind == JN_NODE_PLACEHOLDER;
        later.arity += is_open;
        jn_push(c->run, args, is_open ? JN_NONE : jn_eval(c, node->items.at[i]));
    }
    if (node->kind == JN_NODE_CALL && !node->is_tail) {
        return jn_apply(c->run, later.target, args, c->input);
    }
    struct jn_value value = jn_function_new(c->run, &later);
    value.type = node->is_tail ? JN_TAIL_CALL : JN_FUNCTION;
    return value;
}

struct jn_value jn_eval_call(const struct jn_context *c, const struct jn_node *node)
{
    return call_with(c, node, jn_array(c->run, 0));
}

struct jn_value jn_eval_apply(const struct jn_context *c, const struct jn_node *node)
{
    struct jn_value left = jn_eval(c, node->left);
    if (node->right->kind == JN_NODE_CALL) {
        struct jn_value args = jn_array(c->run, 0);
        jn_push(c->run, args, left);
        return call_with(c, node->right, args);
    }
    struct jn_value right = jn_eval(c, node->right);
    if (right.type != JN_FUNCTION) {
        return jn_fail(c->run, "T2006: The right side of ~> must be a function");
    }
    if (left.type != JN_FUNCTION) {
        return jn_invoke(c->run, right, &left, 1);
    }
    struct jn_function chain = {
        .kind = JN_FUNCTION_CHAIN, .arity = 1, .target = left, .args = right};
    return jn_function_new(c->run, &chain);
}
