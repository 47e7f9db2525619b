/* The words of an expression.
 *
 * Ownership: texts borrow from the expression, or lie in the arena when they had escapes. Thread:
 * one. Errors: TT_EINVALID with `why`. */
#ifndef LIB_CEL_TOKEN_H
#define LIB_CEL_TOKEN_H

#include "base/mem.h"
#include "base/str.h"

enum cel_token_kind {
    CEL_TOKEN_END,
    CEL_TOKEN_NAME,
    CEL_TOKEN_INT,
    CEL_TOKEN_UINT,
    CEL_TOKEN_DOUBLE,
    CEL_TOKEN_STRING,
    CEL_TOKEN_BYTES,
    CEL_TOKEN_SIGN, /* "&&", "(", … */
};
struct cel_token {
    enum cel_token_kind kind; /* says which of the others count */
    struct tt_str text;       /* as written; STRING, BYTES: what it stands for */
    uint64_t number;          /* INT, UINT: a minus is a sign of its own */
    double real;              /* DOUBLE */
    size_t at;                /* in the expression, in bytes */
};
struct cel_reader {
    struct tt_arena *arena; /* borrowed; for texts with escapes */
    struct tt_str text;     /* the expression */
    size_t at;              /* what was read so far, in bytes */
    const char *why;        /* static; why a token could not be read */
};
int cel_token_read(struct cel_reader *reader, struct cel_token *ret_token) TT_MUST_USE;

#endif
