/* The evaluation of nodes, and functions: their values, their signatures and the built-in ones.
 *
 * Ownership: as in value.h.
 * Thread: one.
 * Errors: as in value.h. */
#ifndef LIB_JSONATA_FUNCTION_H
#define LIB_JSONATA_FUNCTION_H

#include "lib/jsonata/node.h"

/* ---- eval.c, operators.c, path.c ---- */

struct jn_scope {
    struct jn_scope *outer;    /* NULL: the outermost scope, which caches external variables */
    struct jn_value variables; /* an object, or undefined */
};
struct jn_scope *jn_scope_new(struct jn_run *run, struct jn_scope *outer);
/* Sets the variable `name` in `scope` itself, shadowing any outer one, even if `value` is
 * undefined. */
void jn_bind(struct jn_run *run, struct jn_scope *scope, struct tt_str name, struct jn_value value);
struct jn_value jn_variable(struct jn_run *run, struct jn_scope *scope, struct tt_str name);

/* Where a node is evaluated. */
struct jn_context {
    struct jn_run *run;
    struct jn_scope *scope;
    struct jn_value input; /* "$" */
};
static inline struct jn_context jn_with_input(const struct jn_context *c, struct jn_value input)
{
    return (struct jn_context){.run = c->run, .scope = c->scope, .input = input};
}
struct jn_value jn_eval(const struct jn_context *c, const struct jn_node *node);
struct jn_value jn_eval_binary(const struct jn_context *c, const struct jn_node *node);
struct jn_value jn_eval_path(const struct jn_context *c, const struct jn_node *node);
/* Evaluates the object constructor `node`: groups the items of c->input by their computed member
 * names, and evaluates each member's value with its group as the input. */
struct jn_value jn_eval_object(const struct jn_context *c, const struct jn_node *node);
struct jn_value jn_filter(const struct jn_context *c, const struct jn_nodes *stages,
                          struct jn_value items);

/* ---- call.c ---- */

enum jn_function_kind {
    JN_FUNCTION_BUILTIN,
    JN_FUNCTION_LAMBDA,
    JN_FUNCTION_TRANSFORM,
    JN_FUNCTION_PARTIAL, /* `target` with some of its arguments */
    JN_FUNCTION_CHAIN,   /* `target`, then `args` */
    JN_FUNCTION_REGEX,   /* a matcher, or with `args` as its text the `next` of a match */
};
struct jn_function {
    enum jn_function_kind kind;
    size_t arity;                     /* arguments that a higher-order function passes */
    const struct jn_builtin *builtin; /* BUILTIN */
    const struct jn_node *node;       /* LAMBDA, TRANSFORM, PARTIAL */
    struct jn_context closure;        /* LAMBDA, TRANSFORM */
    struct jn_value target, args;     /* also of a tail call */
    const struct tt_regex *regex;     /* REGEX */
    size_t offset, position;          /* REGEX: where to continue, in bytes and in characters */
};
struct jn_value jn_function_new(struct jn_run *run, const struct jn_function *function);
/* Calls `function` with the array `args`, follows its tail calls and returns the result. `input` is
 * passed for an omitted parameter that defaults to the context ("-" in a signature). Fails `run` if
 * `function` is not a function. */
struct jn_value jn_apply(struct jn_run *run, struct jn_value function, struct jn_value args,
                         struct jn_value input);
/* Calls the callback `function` with the first of the `count` arguments, and with further ones up
 * to its arity. Returns its result. The context value of the call is null. */
struct jn_value jn_invoke(struct jn_run *run, struct jn_value function, const struct jn_value *args,
                          size_t count);
struct jn_value jn_eval_call(const struct jn_context *c, const struct jn_node *node);
struct jn_value jn_eval_apply(const struct jn_context *c, const struct jn_node *node);
struct jn_value jn_eval_closure(const struct jn_context *c, const struct jn_node *node);
/* Returns the built-in function `name`, or undefined. */
struct jn_value jn_builtin_find(struct jn_run *run, struct tt_str name);

/* ---- signature.c ---- */

enum { JN_PARAMETERS_MAX = 32 };
struct jn_signature {
    struct jn_parameter {
        uint8_t types;    /* bit set of enum jn_type */
        char symbol;      /* "a" for an array, to which other values are converted */
        char item_symbol; /* the type of the array's items; 0: any */
        bool is_optional, is_repeated, is_context;
    } parameters[JN_PARAMETERS_MAX];
    size_t count;
};
/* Parses a signature without its angle brackets, such as "s-nn?:s". Ignores the return type and
 * unknown characters. Fails `run` beyond JN_PARAMETERS_MAX parameters. */
void jn_signature_parse(struct jn_run *run, struct tt_str text, struct jn_signature *ret);
/* Matches `args` against the signature `text` of the function `name`, and returns them with at
 * least one item for each parameter. `input` replaces an omitted context argument. Fails `run` if
 * they do not match. */
struct jn_value jn_signature_apply(struct jn_run *run, struct tt_str text, struct tt_str name,
                                   struct jn_value args, struct jn_value input);

/* ---- built-in functions ---- */

struct jn_call {
    struct jn_run *run;
    const struct jn_value *args; /* validated; each may be undefined, except a required function */
    size_t count;
    int variant;
};
struct jn_builtin {
    const char *name; /* NULL: the end of a table */
    const char *signature;
    struct jn_value (*call)(const struct jn_call *call);
    int variant;            /* distinguishes functions that share `call` */
    bool accepts_undefined; /* otherwise an undefined first argument is the result */
};
extern const struct jn_builtin jn_collection_functions[], jn_string_functions[],
    jn_matching_functions[], jn_number_functions[], jn_time_functions[], jn_aws_functions[];

struct jn_value jn_regex_new(struct jn_run *run, struct tt_str pattern);
/* Fails the run if jn_regex_new would reject the pattern. Returns undefined. */
struct jn_value jn_regex_check(struct jn_run *run, struct tt_str pattern);
/* Finds the first match at or after the byte offset `from`. *ret_groups receives an array, in the
 * run's arena, of the whole match followed by each group (ptr NULL: unmatched). Returns false if
 * there is no match or a limit of `run` is exceeded. */
bool jn_regex_find(struct jn_run *run, const struct tt_regex *regex, struct tt_str text,
                   size_t from, struct tt_str **ret_groups);
/* Returns the first match in `text` as an object with match, start, end, groups and next, or
 * undefined if there is none or `text` is not a string. If `regex` is the `next` function of a
 * match, ignores `text` and returns the following match; an empty one fails `run`. */
struct jn_value jn_regex_apply(struct jn_run *run, const struct jn_function *regex,
                               struct jn_value text);
/* Rounds half to even, to `digits` decimal places. */
double jn_round(struct jn_run *run, double number, int digits);

/* Returns fmod(a, b) and deducts its cost, which grows with a / b, from the budget of `run`. The
 * result is meaningless if that exhausts the budget. */
double jn_remainder(struct jn_run *run, double a, double b);

#endif
