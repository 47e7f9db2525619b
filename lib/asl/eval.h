/* The environment in which a state's expressions are evaluated (input, context object and
 * variables), and the resulting language error, if any: a name such as States.Runtime and a cause.
 *
 * Values are immutable once created, so they can share subtrees (tt_json_share in lib/json/path.h).
 * A container is filled before it is passed on.
 *
 * Ownership: all values and strings are allocated in the arena.
 * Thread: one.
 * Errors: functions that create a value return NULL after calling asl_fail. Only the first error is
 * kept. */
#ifndef LIB_ASL_EVAL_H
#define LIB_ASL_EVAL_H

#include "base/rng.h"
#include "lib/json/path.h"

#define ASL_RUNTIME   "States.Runtime"
#define ASL_INTRINSIC "States.IntrinsicFailure"

enum {
    ASL_SCANNED_PER_UNIT = 16,  /* bytes, members or elements scanned per unit of the budget */
    ASL_MEASURED_PER_UNIT = 64, /* bytes measured or converted per unit of the step's total */
    ASL_DEPTH_MAX = 56, /* payload nesting; its envelope needs the rest of TT_JSON_DEPTH_MAX */
};

/* The variables of a branch, linked to those of the enclosing branches. */
struct asl_scope {
    yyjson_mut_val *variables;     /* an object; NULL: none yet */
    const struct asl_scope *outer; /* NULL: the outermost scope */
};

struct asl_eval {
    struct tt_arena *arena;        /* borrowed; holds all created values */
    yyjson_mut_doc *doc;           /* in the arena */
    yyjson_mut_val *input;         /* "$" */
    yyjson_mut_val *context;       /* "$$" */
    const struct asl_scope *scope; /* "$name" */
    struct tt_rng *rng;            /* borrowed; for random numbers and UUIDs */
    size_t budget;                 /* values and characters that may still be visited */
    size_t *spent;                 /* borrowed; the step's total of such visits; may be NULL */
    struct tt_str field;           /* field being evaluated, for messages */
    struct tt_str error;           /* ptr NULL: no error */
    struct tt_str cause;           /* human-readable */
    bool is_jsonata;               /* the state's language; only then is the rest used */
    /* The members of $states besides the context. NULL: not available. */
    yyjson_mut_val *state_input, *result, *error_output;
    uint64_t now_ms;        /* Unix time */
    const char *rule_list;  /* "Choices" or "Catch" while a rule is evaluated; otherwise NULL */
    size_t rule_index;      /* in that list */
    struct tt_str location; /* the field with the error, such as "Output/id"; ptr NULL: none */
};

/* Fails the evaluation with the error name `error` and a formatted cause, unless it has already
 * failed. Always returns NULL. */
yyjson_mut_val *asl_fail(struct asl_eval *e, const char *error, const char *fmt, ...)
    TT_PRINTF(3, 4);
static inline bool asl_has_failed(const struct asl_eval *e)
{
    return e->error.ptr != NULL;
}
/* Charges `amount` to the evaluation's work budget. Records an error and returns false if the
 * budget is exceeded. */
bool asl_spend(struct asl_eval *e, size_t amount);
/* Returns the cost of converting `val`, such as to a timestamp, in units of the budget. It is 0
 * unless `val` is a long string or number. */
size_t asl_text_cost(yyjson_mut_val *val);
/* Returns `val`, the result of an allocation. If it is NULL, first fails the evaluation with an
 * out-of-memory error, unless it has already failed. */
yyjson_mut_val *asl_checked(struct asl_eval *e, yyjson_mut_val *val);

/* Creates a JSON string from a copy of `text`. Records an error and returns NULL if the arena is
 * exhausted. */
yyjson_mut_val *asl_string(struct asl_eval *e, struct tt_str text);
/* Estimates the size of `val` as JSON in bytes, ignoring escapes. Returns more than `size_max` if
 * the value is too large or if its nesting, counted from `depth`, exceeds ASL_DEPTH_MAX. NULL, the
 * result of a failed allocation, counts as null. */
size_t asl_size(yyjson_mut_val *val, size_t size_max, unsigned depth);
/* Returns `val` as JSON in the arena, for use in a message, elided to at most `size_max` bytes.
 * Returns a placeholder text for a value above 1 MiB, and "" if the arena is full. */
struct tt_str asl_text_of(struct tt_arena *arena, yyjson_mut_val *val, size_t size_max);

#endif
