/* The CEL tokenizer.
 *
 * Ownership: token text borrows from the expression, or is allocated in the arena if it had
 * escapes.
 * Thread: one.
 * Errors: TT_EINVALID, with the message in `reason`. */
#ifndef LIB_CEL_TOKEN_H
#define LIB_CEL_TOKEN_H

#include "base/mem.h"
#include "base/str.h"

enum cel_token_kind {
    CEL_TOKEN_END,
    CEL_TOKEN_NAME,
    CEL_TOKEN_QUOTED_NAME, /* `a-b`, a field name */
    CEL_TOKEN_INT,
    CEL_TOKEN_UINT,
    CEL_TOKEN_DOUBLE,
    CEL_TOKEN_STRING,
    CEL_TOKEN_BYTES,
    CEL_TOKEN_PUNCT, /* "&&", "(", ... */
};
struct cel_token {
    enum cel_token_kind kind; /* determines which members are used */
    struct tt_str text;       /* source text; STRING, BYTES: the decoded value */
    uint64_t number;          /* INT, UINT; a minus is a separate token */
    double real;              /* DOUBLE */
    size_t at;                /* byte offset in the expression */
};
struct cel_reader {
    struct tt_arena *arena; /* borrowed; for unescaped strings */
    struct tt_str text;     /* the expression */
    size_t at;              /* current byte offset */
    const char *reason;     /* static; the last error message */
};
int cel_token_read(struct cel_reader *reader, struct cel_token *ret_token) TT_MUST_USE;

#endif
