/* Builds a definition state by state, in the order in which the states run. Each new state becomes
 * the target of the transitions that are still open. Data is kept in variables.
 *
 * Ownership: everything is allocated in the arena.
 * Thread: one.
 * Errors: findings. If the result grows too large, is_full is set and further calls are
 * harmless. */
#ifndef LIB_WORKFLOW_IMPORT_BUILDER_H
#define LIB_WORKFLOW_IMPORT_BUILDER_H

#include "lib/workflow_import/import.h"

/* A transition without a target yet: the member `field` of a state or a rule. */
struct import_exit {
    yyjson_mut_val *holder;
    const char *field;
    struct import_exit *next;
};

/* Where errors go. */
struct import_handler {
    const char *variable; /* receives the error */
    struct import_exit *exits;
};

/* A JSONata expression that can be an operand without parentheses. */
struct import_code {
    const char *text;
    char type; /* 's': string, 'n': number, 'b': boolean, 'o': object, 'a': array, '?': unknown */
};

/* A function of the source language. In `code`, %1 to %3 are the arguments, and @1 to @3 the same
 * as items of an array. With a `separator`, %1 and @1 stand for all arguments. */
struct import_function {
    const char *name; /* NULL: the end of a table */
    unsigned count;   /* of arguments; the minimum if there is a separator */
    char type;
    const char *code, *separator;
};

struct import_builder {
    struct tt_arena *arena;
    yyjson_mut_doc *doc;
    const struct tt_yaml_document *source;
    bool is_azure;
    const struct import_function *functions;
    const char *error_code; /* converts $states.errorOutput to an error of the source language */
    const char *prefix;     /* of variable names */
    const char *item;       /* the variable that Azure's item() reads; NULL: none */
    yyjson_mut_val *states; /* of the state machine, branch or item processor being built */
    yyjson_mut_val *names;  /* an object with the names of all states */
    struct import_exit *open;
    struct import_handler *handler; /* NULL: an error fails the state machine */
    struct tt_import_finding *findings;
    unsigned serial; /* for unique variable names */
    bool is_full;
};

/* ---- builder.c ---- */

static inline yyjson_mut_val *import_get(yyjson_mut_val *object, const char *name)
{
    return tt_json_member(object, tt_str_c(name));
}
/* Returns formatted text in the arena. Returns "" if b->is_full is set, and sets it if the text
 * does not fit in the arena or exceeds 1 MiB. */
const char *import_printf(struct import_builder *b, const char *format, ...) TT_PRINTF(2, 3);
/* Returns the text of a string, or "" for other values. */
const char *import_text(struct import_builder *b, yyjson_mut_val *val);
void import_warn(struct import_builder *b, yyjson_mut_val *at, const char *message);
/* Records an error finding with the formatted reason, at the line of the source value `at`. Returns
 * a JSONata expression that raises an error with that reason at run time. */
struct import_code import_reject(struct import_builder *b, yyjson_mut_val *at, const char *format,
                                 ...) TT_PRINTF(3, 4);
/* Records an error finding for each member of `object` whose name is not in the space-separated
 * list `known`. Does not modify `object`. */
void import_check_members(struct import_builder *b, yyjson_mut_val *object, const char *known);

/* Sets a member to `val`. Does nothing if `val` is NULL. */
void import_put(struct import_builder *b, yyjson_mut_val *object, const char *name,
                yyjson_mut_val *val);
void import_put_text(struct import_builder *b, yyjson_mut_val *object, const char *name,
                     const char *text);
/* Appends a new object to the list `name` of `object`, and returns it. */
yyjson_mut_val *import_append(struct import_builder *b, yyjson_mut_val *object, const char *name);
/* Returns the string "{% code %}" for the formatted code. */
yyjson_mut_val *import_expression(struct import_builder *b, const char *format, ...)
    TT_PRINTF(2, 3);
/* Adds a variable to the Assign of a state or a rule. */
void import_assign(struct import_builder *b, yyjson_mut_val *holder, const char *variable,
                   yyjson_mut_val *val);
/* Returns a new variable name. */
const char *import_temporary(struct import_builder *b, const char *purpose);

/* Adds and returns a state with a unique name based on `name`, and points all open transitions at
 * it. Its Next then becomes open, unless `type` is Choice, Succeed or Fail. */
yyjson_mut_val *import_state(struct import_builder *b, const char *name, const char *type);
void import_open(struct import_builder *b, yyjson_mut_val *holder, const char *field);
/* Moves all exits of *from to *to. */
void import_move(struct import_exit **to, struct import_exit **from);
/* Returns an object whose member Next will be the name of the next state that is added. */
yyjson_mut_val *import_label(struct import_builder *b);
/* Points *exits at the state of `label`, which must have been added, and empties the list. */
void import_jump(struct import_builder *b, struct import_exit **exits, yyjson_mut_val *label);
/* Adds a Choice state with one rule for the JSONata `condition`, and returns the rule. The rule's
 * Next becomes the open transition, and the state's Default is added to *otherwise. */
yyjson_mut_val *import_if(struct import_builder *b, const char *name, const char *condition,
                          struct import_exit **otherwise);
/* Adds to `state` a catcher for all errors, which assigns the error to the variable of b->handler
 * and becomes one of its exits. Returns the catcher, or NULL if b->handler is NULL. */
yyjson_mut_val *import_catch(struct import_builder *b, yyjson_mut_val *state);
/* Adds a state that raises the error that `code` computes: it passes the error to the handler or,
 * without one, fails with WorkflowError. */
void import_raise(struct import_builder *b, const char *name, const char *code);
/* Adds a Pass state in place of an unconverted step. The state evaluates `reason`, a result of
 * import_reject, and therefore fails at run time. */
void import_placeholder(struct import_builder *b, const char *name, struct import_code reason);

struct import_loop {
    const char *value, *index; /* variables for each item; index may be NULL */
    yyjson_mut_val *start;     /* a label */
    struct import_exit *done, *next;
};
/* Begins a sequential loop over the array that the JSONata `items` computes. The caller sets
 * loop->value and, optionally, loop->index to the names of the variables for each item and its
 * index, and zeroes the rest. The states that are added before import_loop_end form the body. */
void import_loop_begin(struct import_builder *b, const char *name, const char *items,
                       struct import_loop *loop);
void import_loop_end(struct import_builder *b, struct import_loop *loop);

/* What the enclosing state machine was doing when a nested one began. */
struct import_outer {
    yyjson_mut_val *machine, *states;
    struct import_exit *open;
    struct import_handler *handler;
};
/* Begins to add states to `machine`, an object that gets StartAt and States. Clears the open
 * transitions and the error handler, and returns the previous ones for import_machine_end. */
struct import_outer import_machine_begin(struct import_builder *b, yyjson_mut_val *machine);
/* Points the open transitions at a new Succeed state with the Output `output` (NULL: null), removes
 * unreachable states, and resumes the enclosing state machine that `outer` saved. */
void import_machine_end(struct import_builder *b, const struct import_outer *outer,
                        yyjson_mut_val *output);

/* ---- expression.c ---- */

/* Returns the JSONata variable name, without "$", for the source's `name`: b->prefix, `kind` (a
 * prefix such as "outputs_", or "") and `name`, altered if it is invalid, too long or reserved. */
const char *import_variable(struct import_builder *b, const char *kind, struct tt_str name);
/* Returns `text` as a JSONata string. */
struct import_code import_quote(struct import_builder *b, struct tt_str text);
/* Converts `text`, an expression without its delimiters in the source value `at`, to JSONata. For
 * unsupported syntax, records an error finding and returns code that fails at run time. */
struct import_code import_parse(struct import_builder *b, yyjson_mut_val *at, struct tt_str text);
/* Converts a source value, which may contain expressions, to one expression. NULL is null. */
struct import_code import_code_of(struct import_builder *b, yyjson_mut_val *val);
/* Converts a source value to JSON of the same shape, such as for Arguments, in which strings with
 * expressions become "{% code %}". An object with an expression in a key becomes one such string.
 * Returns NULL for NULL. */
yyjson_mut_val *import_template(struct import_builder *b, yyjson_mut_val *val);
/* Returns the JSONata for a call of the source language's function `name`, ignoring case. If
 * b->functions has none for `count` arguments, records an error finding at `at` and returns code
 * that fails at run time. */
struct import_code import_call(struct import_builder *b, yyjson_mut_val *at, struct tt_str name,
                               const struct import_code *args, size_t count);
/* Returns the code for the member or item `key` of `container`. */
struct import_code import_select(struct import_builder *b, struct import_code container,
                                 struct import_code key);

enum { IMPORT_ARGUMENTS_MAX = 64 };
extern const struct import_function import_google_functions[], import_azure_functions[];

/* ---- google.c, azure.c: each returns false if the source does not have its format ---- */

bool import_google(struct import_builder *b, yyjson_mut_val *machine);
bool import_azure(struct import_builder *b, yyjson_mut_val *machine);

#endif
