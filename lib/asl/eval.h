/* What expressions of one state are evaluated with: its input, the context object, variables; and
 * what came of it, a value or an error of the language (a name such as States.Runtime, a cause).
 *
 * Values are never changed once made, so that they can share what is below them
 * (tt_json_share in lib/json/path.h); a container is filled before it is handed on.
 *
 * Ownership: all values and texts lie in the arena. Thread: one.
 * Errors: functions that make a value return NULL after asl_fail; the first error is kept. */
#ifndef LIB_ASL_EVAL_H
#define LIB_ASL_EVAL_H

#include "base/rng.h"
#include "lib/json/path.h"

#define ASL_RUNTIME   "States.Runtime"
#define ASL_INTRINSIC "States.IntrinsicFailure"

enum {
    ASL_DEPTH_MAX = 56, /* levels of a payload: what holds it needs some of TT_JSON_DEPTH_MAX */
};

/* Variables of a branch and of those around it. */
struct asl_scope {
    yyjson_mut_val *variables;     /* an object; NULL: none yet */
    const struct asl_scope *outer; /* NULL: the outermost */
};

struct asl_eval {
    struct tt_arena *arena;        /* borrowed; receives all that is made */
    yyjson_mut_doc *doc;           /* in the arena */
    yyjson_mut_val *input;         /* "$" */
    yyjson_mut_val *context;       /* "$$" */
    const struct asl_scope *scope; /* "$name" */
    struct tt_rng *rng;            /* borrowed: random numbers and UUIDs */
    size_t budget;                 /* values and characters that may still be looked at */
    struct tt_str field;           /* the field that is evaluated, for messages */
    struct tt_str error;           /* ptr NULL: nothing failed */
    struct tt_str cause;           /* what people read */
};

/* Records the first error; returns NULL. */
yyjson_mut_val *asl_fail(struct asl_eval *e, const char *error, const char *fmt, ...)
    TT_PRINTF(3, 4);
static inline bool asl_has_failed(const struct asl_eval *e)
{
    return e->error.ptr != NULL;
}
/* False, with an error, when the budget does not hold `amount`. */
bool asl_spend(struct asl_eval *e, size_t amount);
/* val, or NULL with an error: the arena was full when it was made. */
yyjson_mut_val *asl_made(struct asl_eval *e, yyjson_mut_val *val);

/* Copies the text. */
yyjson_mut_val *asl_string(struct asl_eval *e, struct tt_str text);
/* How many values val consists of, itself too; stops counting at count_max. */
size_t asl_count(yyjson_mut_val *val, size_t count_max);
/* Bytes of JSON text, nearly: escapes are not counted. Beyond size_max, or deeper than
 * ASL_DEPTH_MAX levels from `depth` on, more than size_max. */
size_t asl_size(yyjson_mut_val *val, size_t size_max, unsigned depth);
/* JSON text of val, cut to size_max bytes: for messages. */
struct tt_str asl_text_of(struct tt_arena *arena, yyjson_mut_val *val, size_t size_max);

#endif
