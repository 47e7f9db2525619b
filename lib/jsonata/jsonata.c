/* Parses an expression in a temporary arena, and evaluates it or lists its references. */
#include "lib/jsonata/jsonata.h"

#include "lib/jsonata/function.h"

static struct jn_run run_of(const struct tt_jsonata_env *env, struct tt_arena *arena,
                            struct tt_err *err)
{
    struct jn_run run = {.env = *env, .arena = arena, .err = err};
    if (env->depth_max == 0) {
        run.env.depth_max = TT_JSONATA_DEPTH_MAX;
    }
    if (env->memory_size_max == 0) {
        run.env.memory_size_max = TT_JSONATA_MEMORY_SIZE_MAX;
    }
    return run;
}

/* Creates the arena of a run, which enforces the memory limit itself. */
static struct tt_arena *arena_new(void)
{
    return tt_arena_new(16 << 10, SIZE_MAX / 4);
}

int tt_jsonata_evaluate(struct tt_str text, struct tt_jsonata_env *env, yyjson_mut_val **ret,
                        struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = arena_new();
    struct jn_run run = run_of(env, arena, err);
    const struct jn_node *root = jn_parse(&(struct jn_parser){.run = &run, .source = text});
    struct jn_value input = jn_from_json(&run, env->input);
    struct jn_context c = {&run, jn_scope_new(&run, jn_scope_new(&run, NULL)), input};
    jn_bind(&run, c.scope, TT_STR("$"), input);
    if (input.type == JN_ARRAY) {
        c.input = jn_array(&run, JN_SEQUENCE | JN_WRAPPER);
        jn_push(&run, c.input, input);
    }
    struct jn_value result = jn_eval(&c, root);
    *ret = jn_is_defined(result) ? jn_to_json(&run, result) : NULL;
    env->budget = run.env.budget;
    return run.code;
}

/* Reports where `node` reads the input by name or as "$". */
static void visit_input(struct jn_run *run, const struct jn_node *node,
                        const struct tt_jsonata_visitor *visitor)
{
    /* A chain of operators is deep only on its left side. */
    for (; node != NULL && node->kind != JN_NODE_TRANSFORM && node->kind != JN_NODE_LAMBDA &&
           jn_enter(run);
         node = node->left) {
        if (node->kind == JN_NODE_NAME || (node->kind == JN_NODE_VARIABLE && node->text.len == 0)) {
            visitor->visit(visitor->context, &(struct tt_jsonata_reference){.member = node->text});
        }
        for (size_t i = 0; i < (node->kind == JN_NODE_PATH ? 1 : node->items.count); i++) {
            visit_input(run, node->items.at[i], visitor);
        }
        visit_input(run, node->right, visitor);
        visit_input(run, node->third, visitor);
        jn_leave(run);
    }
}

int tt_jsonata_check(struct tt_str text, const struct tt_jsonata_visitor *visitor,
                     struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = arena_new();
    /* The budget is proportional to the text, which bounds the cost of many expressions. */
    struct jn_run run =
        run_of(&(struct tt_jsonata_env){.budget = 64 * (text.len + 64)}, arena, err);
    struct jn_parser p = {.run = &run, .source = text, .is_check = true};
    visit_input(&run, jn_parse(&p), visitor);
    for (size_t i = 0; i < p.variables.count && run.code == TT_OK; i++) {
        const struct jn_node *node = p.variables.at[i];
        if (node->text.len > 0 && !jn_is_defined(jn_get(&run, p.bound, node->text))) {
            visitor->visit(visitor->context, &(struct tt_jsonata_reference){
                                                 node->text, node->member, node->is_called});
        }
    }
    return run.code;
}
