/* Splits the text of a ${...} expression into its references and the CEL program around them.
 *
 *   upper(my-db.status.host) + parameters.suffix   →   upper(_0) + _1
 *
 * The program sees only the values of these operands. Dependencies, permissions and the rules for
 * Secrets are therefore decided per reference, exactly as for a plain ${my-db.status.host}.
 *
 * Ownership: results are in the arena and borrow from the text.
 * Thread: the arena's.
 * Errors: see each function. Syntax errors are left to the CEL compiler. */
#ifndef MODEL_STACK_EXPRESSION_H
#define MODEL_STACK_EXPRESSION_H

#include "model/stack/reference.h"

enum { TT_EXPRESSION_SIZE_MAX = 16 << 10, TT_OPERANDS_MAX = 256 };

/* A reference in an expression, with the longest field path that is known statically. */
struct tt_operand {
    struct tt_str text;     /* in the syntax of reference.h; may be a bare name */
    struct tt_str written;  /* as the user wrote it */
    struct tt_str selector; /* for NAME[*].PATH: the expression that yields the instance's key */
    bool is_test;           /* has(REFERENCE) */
    bool is_optional;       /* the path contains .?NAME */
};
struct tt_expression {
    struct tt_str program; /* CEL; operand i is the variable _i */
    struct tt_operand *operands;
    size_t operand_count;
    bool catches_errors; /* calls try or can */
    bool absorbs_errors; /* uses &&, ||, all or exists */
};
/* Reports whether `text`, the text between the braces, is exactly one reference with a literal
 * path, such as "db.status.host", which needs no CEL evaluation. Returns false for a bare name, a
 * quoted key, an optional member (.?NAME) or surrounding spaces. */
bool tt_expression_is_plain(struct tt_str text);
/* Splits `text`, the text between the braces, into its references and the CEL program around them.
 * Does not check the syntax or that the targets exist. Returns TT_EINVALID if the text exceeds a
 * limit, such as TT_EXPRESSION_SIZE_MAX or TT_OPERANDS_MAX, or the arena is full. */
int tt_expression_parse(struct tt_arena *arena, struct tt_str text,
                        struct tt_expression *ret_expression, struct tt_err *err) TT_MUST_USE;
/* Calls `each` for every reference in `text`, including those in selectors. The reference is valid
 * only during the call. Unless `text` is plain, the first call passes "", so that an expression
 * without references is noticed too. An expression that exceeds a limit of tt_expression_parse gets
 * only that call. Returns the first non-zero result, or 0. */
int tt_expression_each(struct tt_str text, int (*each)(void *ctx, struct tt_str reference),
                       void *ctx);

#endif
