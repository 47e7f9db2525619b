/* The state of the parser (parse.c), and the resolution of names during parsing (resolve.c).
 *
 * Ownership: nodes live in the parser's arena.
 * Thread: one.
 * Errors: written to `err` with their position, in Kubernetes' wording. */
#ifndef LIB_CEL_PARSER_H
#define LIB_CEL_PARSER_H

#include "lib/cel/library.h"
#include "lib/cel/token.h"

enum { TEXT_SIZE_MAX = 64 << 10 };

/* The variable of a comprehension that is being parsed. */
struct scope {
    const struct scope *outer; /* NULL: the outermost loop */
    struct tt_str name;        /* shadows outer and declared variables */
    size_t slot;
};
struct parser {
    struct cel_reader reader;             /* positioned after `token` */
    struct cel_token token;               /* lookahead token */
    struct tt_arena *arena;               /* holds the nodes */
    const struct tt_cel_names *names;     /* declared variables */
    const struct scope *scope;            /* NULL: outside any loop */
    size_t loops;                         /* number of loop variables in scope */
    bool has_library;                     /* the functions of library.h are available */
    const struct cel_function *functions; /* additional functions; may be NULL */
    uint64_t pattern_work;                /* spent on compiling patterns */
    uint32_t used;                        /* see tt_cel_variables */
    size_t slot_count;                    /* maximum number of slots in use at once */
    unsigned depth;                       /* recursion depth */
    struct tt_err *err;                   /* may be NULL */
};

int parser_fail_at(struct parser *p, size_t at, const char *reason, struct tt_str what);
static inline int parser_too_large(struct parser *p)
{
    return TT_FAIL(p->err, TT_ETOOLARGE, "ERROR: <input>:1:1: the expression is too large");
}
bool parser_find_variable(const struct parser *p, struct tt_str name, size_t *ret_slot);
/* Reports whether `name` is a type name, as in type(x) == string. */
bool parser_is_type_name(struct tt_str name);
int parser_undeclared(struct parser *p, size_t at, struct tt_str name);
/* Stores in call->overloads the functions called `name` that match `is_method` and the number of
 * arguments, which must already be parsed. Does not check argument types. Reports an error at byte
 * `at` if the name is unknown or no overload matches. */
int parser_resolve(struct parser *p, size_t at, struct tt_str name, bool is_method,
                   struct cel_node *call);
/* Makes `call`, whose arguments must already be parsed, a call of the library function `function`.
 * Reports an error at byte `at` if the function does not accept that number of arguments. */
int parser_resolve_in_library(struct parser *p, size_t at,
                              const struct cel_library_function *function, struct cel_node *call);
/* Reports whether `name` is the first part of the qualified name of a function or a type, such as
 * "sets", and no variable shadows it. */
bool parser_is_namespace(const struct parser *p, struct tt_str name);
/* Stores the field name that `token` stands for in *ret_field, decoding Kubernetes' escapes such as
 * __dash__ unless the name is quoted. Fails with a syntax error if the token is not a name. */
int parser_field_name(struct parser *p, const struct cel_token *token, struct tt_str *ret_field);

#endif
