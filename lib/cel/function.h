/* The tables of built-in functions. The signature of an overload serves both the evaluator, which
 * selects an overload by the types of the arguments, and the type checker.
 *
 * Ownership: results live in the run's arena and may borrow from the values of the arguments.
 * Thread: one per run.
 * Errors: recorded in the run, as with cel_fail. */
#ifndef LIB_CEL_FUNCTION_H
#define LIB_CEL_FUNCTION_H

#include "lib/cel/node.h"

struct cel_call {
    struct cel_run *run;
    const struct tt_cel_value *args; /* of the declared types; valid only during the call */
    size_t count;                    /* number of arguments */
    int variant;                     /* from the function's table row */
    const struct tt_regex *pattern;  /* the second argument, if it was compiled in advance */
};
/* How the estimated cost of a call depends on the sizes of its arguments, as in Kubernetes. */
enum cel_cost {
    CEL_COST_FIXED,
    CEL_COST_TEXT,    /* reads the first argument, a string */
    CEL_COST_AFFIX,   /* reads the second argument, a string */
    CEL_COST_SEARCH,  /* searches the first string for the second */
    CEL_COST_PATTERN, /* matches the first string against the second */
    CEL_COST_LIST,    /* reads the first argument, a list */
    CEL_COST_PAIRS,   /* compares the items of two lists */
    CEL_COST_LAZY,    /* fixed; the second argument is only evaluated if the first is empty */
};
/* One overload. Its signature is "ARGUMENTS:RESULT", with a leading '.' for a method, whose first
 * argument is the receiver. A type is one of the letters in value.c, `*` for dyn, A or B for a type
 * parameter, `[` and an item type, `?` and a value type, or `{` and a key and a value type. */
struct cel_function {
    const char *name; /* static; NULL ends a table */
    const char *signature;
    int (*call)(const struct cel_call *call, struct tt_cel_value *ret);
    int variant; /* distinguishes overloads that share `call` */
    enum cel_cost cost;
};
extern const struct cel_function cel_core_functions[], cel_text_functions[], cel_list_functions[],
    cel_time_functions[], cel_address_functions[], cel_semver_functions[],
    cel_authorizer_functions[];

/* Returns the type that `letter` denotes in a signature. Returns TT_CEL_FAILED, which stands for
 * any type, for `*`, a type parameter or an unknown letter. */
enum tt_cel_type cel_type_of_letter(char letter);
/* Returns the end of the type that starts at `type` in a signature. */
const char *cel_skip_type(const char *type);
/* Wraps a copy of *value, or nothing if `value` is NULL, in the optional value *ret. */
int cel_optional(struct cel_run *run, const struct tt_cel_value *value,
                 struct tt_cel_value *ret) TT_MUST_USE;
/* Formats a CEL string *ret in the run's arena as printf does, and charges the budget for its size.
 * Returns TT_ETOOLARGE if the budget or the memory runs out. */
int cel_printf(struct cel_run *run, struct tt_cel_value *ret, const char *fmt, ...) TT_PRINTF(3, 4);
/* Converts `value` to the string *ret, as CEL's string() does. Fails for bytes that are not valid
 * UTF-8. Does not check the type: `value` must be one that string() accepts, not a list or map. */
int cel_string(struct cel_run *run, const struct tt_cel_value *value,
               struct tt_cel_value *ret) TT_MUST_USE;
int cel_time_string(struct cel_run *run, const struct tt_cel_value *value,
                    struct tt_cel_value *ret) TT_MUST_USE;
int cel_address_string(struct cel_run *run, const struct tt_cel_value *value,
                       struct tt_cel_value *ret) TT_MUST_USE;
/* Parses `text` as `type`: TT_CEL_TIMESTAMP in RFC 3339 format, or TT_CEL_DURATION such as "1h30m".
 * Returns TT_EINVALID if it is malformed or out of range. */
int cel_time_parse(struct cel_run *run, enum tt_cel_type type, struct tt_str text,
                   struct tt_cel_value *ret) TT_MUST_USE;
/* Applies CEL_ADD or CEL_SUBTRACT to `a`, which must be a timestamp or a duration, and `b`. Fails
 * on overflow, for other operators or types of `b`, for the sum of two timestamps, and for a
 * duration minus a timestamp. */
int cel_time_calculate(struct cel_run *run, enum cel_op op, const struct tt_cel_value *a,
                       const struct tt_cel_value *b, struct tt_cel_value *ret) TT_MUST_USE;
/* Implements 'text'.format([values]). */
int cel_text_format(const struct cel_call *call, struct tt_cel_value *ret) TT_MUST_USE;
/* Sets *ret_index to the first or last index of `needle` in `list`, or to -1. */
int cel_find_item(struct cel_run *run, const struct tt_cel_value *list,
                  const struct tt_cel_value *needle, bool is_last, int64_t *ret_index) TT_MUST_USE;
/* Sorts the list `pairs` of alternating keys and items by key, and stores the list of items in
 * *ret. Fails if the keys are not mutually comparable. */
int cel_sort_pairs(struct cel_run *run, struct tt_cel_value pairs,
                   struct tt_cel_value *ret) TT_MUST_USE;
/* Reports whether `text` is an absolute URL or an absolute path. */
bool cel_is_url(struct tt_str text);
/* Formats a double with the fewest digits that round-trip: as Go does ("0.1", "1e+06") if
 * `allows_exponent`, and otherwise without an exponent. Returns NULL if the arena is exhausted. */
const char *cel_format_double(struct tt_arena *arena, double d, bool allows_exponent);
/* Returns the cost of formatting `d`. */
uint64_t cel_double_cost(double d);

#endif
