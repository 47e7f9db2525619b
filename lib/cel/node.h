/* The syntax tree of a compiled expression, and the state shared during evaluation.
 *
 * Ownership: nodes live in their expression's arena.
 * Thread: any for nodes, which are read-only; one per run.
 * Errors: cel_fail records the reason in the run. */
#ifndef LIB_CEL_NODE_H
#define LIB_CEL_NODE_H

#include "lib/cel/cel.h"

struct cel_function;
struct tt_regex;

enum { CEL_DEPTH_MAX = 128 }; /* tree depth; bounds the evaluator's recursion */

/* The type checker depends on the order. */
enum cel_op {
    CEL_LITERAL,
    CEL_NAME,
    CEL_SELECT,     /* of.name */
    CEL_HAS,        /* has(of.name) */
    CEL_OPT_SELECT, /* of.?name */
    CEL_INDEX,      /* of[key] */
    CEL_OPT_INDEX,  /* of[?key] */
    CEL_LIST,
    CEL_MAP,
    CEL_OPT_ENTRY, /* the optional value of [?value] or {?key: value} */
    CEL_NOT,
    CEL_NEGATE,
    CEL_AND,
    CEL_OR,
    CEL_IF,
    CEL_EQUAL,
    CEL_NOT_EQUAL,
    CEL_LESS,
    CEL_LESS_EQUAL,
    CEL_GREATER,
    CEL_GREATER_EQUAL,
    CEL_IN,
    CEL_ADD,
    CEL_SUBTRACT,
    CEL_MULTIPLY,
    CEL_DIVIDE,
    CEL_MODULO,
    CEL_CALL,
    CEL_LIBRARY_CALL,
    CEL_TRY, /* try(a, b, ...) */
    CEL_CAN, /* can(a) */
    /* Comprehensions iterate over their first child and bind each item to `slot`. With two
     * variables, they bind the index or key to `slot` and the value to the next slot. */
    CEL_ALL,
    CEL_EXISTS,
    CEL_EXISTS_ONE,
    CEL_FILTER,
    CEL_MAPPED,        /* e.map(x, value), e.map(x, predicate, value), e.transformList(k, v, ...) */
    CEL_TRANSFORM_MAP, /* e.transformMap(k, v, [predicate,] value) */
    CEL_TRANSFORM_MAP_ENTRY, /* e.transformMapEntry(k, v, [predicate,] map) */
    CEL_SORT_BY,             /* e.sortBy(x, key) */
    CEL_BIND,                /* cel.bind(x, value, result) */
    /* These bind the content of an optional value to `slot`. */
    CEL_OPT_MAP,      /* e.optMap(x, value) */
    CEL_OPT_FLAT_MAP, /* e.optFlatMap(x, optional value) */
    CEL_OPS
};
enum { CEL_ARGUMENTS_MAX = 4 }; /* of a struct cel_function, including the receiver */

/* An overload that a call may resolve to. */
struct cel_overload {
    const struct cel_overload *next;
    const struct cel_function *function;
    uint8_t types[CEL_ARGUMENTS_MAX]; /* enum tt_cel_type; TT_CEL_FAILED accepts any */
};
struct cel_node {
    enum cel_op op;              /* determines which members are used */
    unsigned depth;              /* height of this subtree */
    size_t slot;                 /* NAME, comprehensions: the variable's slot */
    struct tt_cel_value literal; /* LITERAL: the value; selections: the field name */
    uint32_t at;                 /* byte offset in the expression, for errors */
    /* Set by tt_cel_check: the type to which a JSON value is converted, or TT_CEL_NULL. */
    enum tt_cel_type conversion;
    const struct cel_overload *overloads; /* CALL */
    const struct tt_regex *pattern;       /* CALL: its literal pattern, compiled; may be NULL */
    const struct cel_library_function *library_function; /* LIBRARY_CALL */
    bool has_two_variables;                              /* comprehensions */
    struct cel_node *first, *last;                       /* children; NULL: none */
    struct cel_node *next;                               /* next sibling */
    size_t count;                                        /* number of children */
};
struct tt_cel {
    struct cel_node *root;
    struct tt_str text;    /* source */
    size_t slot_count;     /* variable slots per run, declared variables first */
    uint32_t used;         /* see tt_cel_variables */
    size_t declared_count; /* number of declared variables */
};

/* Writes an error at byte `at` of `text` to `err` in Kubernetes' format, "ERROR: <input>:1:4: ...",
 * and returns TT_EINVALID. */
int cel_fail_at(struct tt_str text, size_t at, const char *reason, struct tt_err *err);
/* Compiles like tt_cel_compile, and also allows the functions in the table `functions`. */
int cel_compile_with(struct tt_arena *arena, struct tt_str text, const struct tt_cel_names *names,
                     const struct cel_function *functions, struct tt_cel **ret_cel,
                     struct tt_err *err) TT_MUST_USE;

/* ---- evaluation ---- */

struct cel_run {
    struct tt_arena *arena;
    uint64_t *budget;
    const struct tt_cel_value *values; /* of the declared variables */
    size_t declared_count;
    struct tt_cel_value *slots; /* by slot; only those of comprehensions are set */
    struct tt_err err;          /* the most recent error */
    unsigned depth;             /* of the containers being compared */
    size_t failed_use_count;    /* number of times that a TT_CEL_FAILED value was used */
};
int cel_fail(struct cel_run *run, const char *fmt, ...) TT_PRINTF(2, 3);
/* Raises the error that the TT_CEL_FAILED value `failed` holds, and returns TT_EINVALID. */
int cel_raise(struct cel_run *run, const struct tt_cel_value *failed);
/* Records "no such overload" in `run`, for an operator or function that does not accept its operand
 * types, and returns TT_EINVALID. */
int cel_no_overload(struct cel_run *run);
/* Records in `run` that the arena is exhausted and returns TT_ETOOLARGE. No operator may ignore
 * that code, because an operation that fails to allocate may not have charged for its work. */
int cel_out_of_memory(struct cel_run *run);
/* Empties the budget, records that in `run` and returns TT_ETOOLARGE. */
int cel_out_of_budget(struct cel_run *run);
/* Charges `steps` to the run's budget. Returns TT_ETOOLARGE if that exhausts the budget. */
TT_MUST_USE static inline int cel_spend(struct cel_run *run, uint64_t steps)
{
    if (*run->budget <= steps) {
        return cel_out_of_budget(run);
    }
    *run->budget -= steps;
    return TT_OK;
}
/* Charges `steps` without failing. If that exhausts the budget, the next cel_spend fails. */
static inline void cel_charge(struct cel_run *run, uint64_t steps)
{
    *run->budget -= steps < *run->budget ? steps : *run->budget;
}

/* ---- values (value.c) ---- */

/* Charges for parsing `text` as a double. */
void cel_charge_double(struct cel_run *run, struct tt_str text);
/* Searches like tt_str_find_str, and charges the additional cost of a long `part`. */
ptrdiff_t cel_search(struct cel_run *run, struct tt_str text, struct tt_str part);
/* Converts like tt_cel_json, and charges for parsing a number that is not a plain integer. */
struct tt_cel_value cel_from_json(struct cel_run *run, yyjson_mut_val *json);

/* Returns the cost of comparing `name` with the keys of a JSON object of `count` members, beyond
 * that of visiting them. */
static inline uint64_t cel_name_cost(size_t count, struct tt_str name)
{
    return count * (name.len / 256);
}

/* An iterator over the items of a list or the keys of a map. */
struct cel_cursor {
    struct cel_run *run;        /* is charged for converting JSON numbers */
    struct tt_cel_value of;     /* the list or map */
    size_t index;               /* number of items or entries read */
    yyjson_mut_arr_iter items;  /* for a JSON array */
    yyjson_mut_obj_iter fields; /* for a JSON object */
};
void cel_cursor_init(struct cel_run *run, struct cel_cursor *cursor, const struct tt_cel_value *of);
bool cel_next(struct cel_cursor *cursor, struct tt_cel_value *ret_item);
/* Reads the next index and item of a list, or key and value of a map. Returns false at the end. */
bool cel_next_entry(struct cel_cursor *cursor, struct tt_cel_value *ret_key,
                    struct tt_cel_value *ret_value);
/* Returns the number of items in a list or of entries in a map. */
size_t cel_count(const struct tt_cel_value *value);
/* Looks up the map key or list index `key` in `of`. Sets *ret_found; *ret_value is meaningful only
 * if that is true. Returns TT_EINVALID if `of` is neither a map nor a list, or a list index is not
 * an integer, and TT_ETOOLARGE if the budget runs out. */
int cel_find(struct cel_run *run, const struct tt_cel_value *of, const struct tt_cel_value *key,
             struct tt_cel_value *ret_value, bool *ret_found) TT_MUST_USE;
int cel_equal(struct cel_run *run, const struct tt_cel_value *a, const struct tt_cel_value *b,
              bool *ret_equal) TT_MUST_USE;
/* Orders two numbers of any numeric types, or two strings, bytes, bools, timestamps or durations,
 * and sets *ret_order to a negative, zero or positive value. Returns false for other or mismatched
 * types and for NaN. */
bool cel_compare(const struct tt_cel_value *a, const struct tt_cel_value *b, int *ret_order);
/* Applies the arithmetic operator `op`; CEL_ADD also concatenates. Fails on integer overflow, on
 * integer division by zero and, except for timestamps and durations, if the types differ. */
int cel_calculate(struct cel_run *run, enum cel_op op, const struct tt_cel_value *a,
                  const struct tt_cel_value *b, struct tt_cel_value *ret) TT_MUST_USE;
bool cel_is_number(const struct tt_cel_value *value);
/* Converts a number of any type to a double. */
double cel_to_double(const struct tt_cel_value *value);
/* Returns the name that type(x) yields for `type`. */
const char *cel_type_name(enum tt_cel_type type);

static inline struct tt_cel_value cel_bool(bool truth)
{
    return (struct tt_cel_value){.type = TT_CEL_BOOL, .truth = truth};
}
static inline struct tt_cel_value cel_int(int64_t i)
{
    return (struct tt_cel_value){.type = TT_CEL_INT, .i = i};
}

#endif
