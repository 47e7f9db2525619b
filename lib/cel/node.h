/* What an expression becomes, and what its parts share while it runs.
 *
 * Ownership: nodes live in the arena of their expression. Thread: any, read-only; a run has one.
 * Errors: of a run: cel_fail notes the reason in it. */
#ifndef LIB_CEL_NODE_H
#define LIB_CEL_NODE_H

#include "lib/cel/cel.h"

enum { CEL_DEPTH_MAX = 128 }; /* of nodes: evaluation calls itself as often */

enum cel_op {
    CEL_LITERAL,
    CEL_NAME,
    CEL_SELECT,       /* of.name */
    CEL_HAS,          /* has(of.name) */
    CEL_MAYBE_SELECT, /* of.?name */
    CEL_INDEX,        /* of[key] */
    CEL_MAYBE_INDEX,  /* of[?key] */
    CEL_LIST,
    CEL_MAP,
    CEL_NOT,
    CEL_NEGATE,
    CEL_AND,
    CEL_OR,
    CEL_IF,
    CEL_EQUAL,
    CEL_DIFFERENT,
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
    /* Loops over their first child, with its items in `slot`. */
    CEL_ALL,
    CEL_EXISTS,
    CEL_EXISTS_ONE,
    CEL_FILTER,
    CEL_MAPPED, /* e.map(x, value), e.map(x, which, value) */
    /* The same for the one item of an optional value. */
    CEL_MAYBE_MAPPED, /* e.optMap(x, value) */
    CEL_MAYBE_FLAT,   /* e.optFlatMap(x, optional value) */
    CEL_OPS
};
struct cel_node {
    enum cel_op op;                      /* says which of the others count */
    unsigned depth;                      /* of the tree below it, with it */
    size_t slot;                         /* NAME, loops: where the variable is in a run */
    struct tt_cel_value literal;         /* LITERAL; SELECT and the like: the name */
    const struct cel_function *function; /* CALL */
    struct cel_node *first, *last;       /* children; NULL: none */
    struct cel_node *next;               /* of the same parent */
    size_t count;                        /* of children */
};
struct tt_cel {
    const struct cel_node *root; /* the whole expression */
    size_t slot_count;           /* that a run needs; the first are the variables given */
    size_t given_count;          /* of them */
};

/* ---- runs ---- */

struct cel_run {
    struct tt_arena *arena;     /* as given */
    uint64_t *work;             /* as given */
    struct tt_cel_value *slots; /* variables */
    struct tt_err err;          /* why the newest part failed */
};
int cel_fail(struct cel_run *run, const char *fmt, ...) TT_PRINTF(2, 3);
int cel_no_overload(struct cel_run *run); /* the types do not fit */
int cel_full(struct cel_run *run);        /* the arena is */
int cel_spend(struct cel_run *run, uint64_t steps) TT_MUST_USE;

/* ---- values (value.c) ---- */

/* Over the items of a list, or the keys of a map. */
struct cel_cursor {
    struct tt_cel_value of;     /* the list or map */
    size_t index;               /* of the next; own items */
    yyjson_mut_arr_iter items;  /* of JSON */
    yyjson_mut_obj_iter fields; /* likewise */
};
void cel_cursor_init(struct cel_cursor *cursor, const struct tt_cel_value *of);
bool cel_next(struct cel_cursor *cursor, struct tt_cel_value *ret_item);
size_t cel_count(const struct tt_cel_value *value); /* items of a list, entries of a map */
/* By key or index; false: there is none. TT_EINVALID: it has no such things. */
int cel_find(struct cel_run *run, const struct tt_cel_value *of, const struct tt_cel_value *key,
             struct tt_cel_value *ret_value, bool *ret_found) TT_MUST_USE;
int cel_equal(struct cel_run *run, const struct tt_cel_value *a, const struct tt_cel_value *b,
              bool *ret_equal) TT_MUST_USE;
/* <0, 0, >0; false: they have no order (NaN has none with anything). */
bool cel_compare(const struct tt_cel_value *a, const struct tt_cel_value *b, int *ret_order);
bool cel_is_number(const struct tt_cel_value *value);
const char *cel_type_name(enum tt_cel_type type); /* as type(x) names it */

static inline struct tt_cel_value cel_bool(bool truth)
{
    return (struct tt_cel_value){.type = TT_CEL_BOOL, .truth = truth};
}
static inline struct tt_cel_value cel_int(int64_t i)
{
    return (struct tt_cel_value){.type = TT_CEL_INT, .i = i};
}

/* ---- functions (functions.c, text.c) ---- */

struct cel_function {
    const char *name;            /* static */
    bool is_method;              /* x.name(…): x is the first argument */
    size_t count_min, count_max; /* arguments, x included */
    bool is_always;              /* its value has the type `returns` */
    enum tt_cel_type returns;    /* see is_always */
    /* args: `count` of them, in the arena of the run. NULL: Kubernetes has it, it is not there. */
    int (*call)(struct cel_run *run, const struct tt_cel_value *args, size_t count,
                struct tt_cel_value *ret_value);
};
/* ret_known: there is one of that name. */
const struct cel_function *cel_function(struct tt_str name, bool is_method, size_t count,
                                        bool *ret_known);
/* A function of Kubernetes', or what its name begins with, that is not there. */
bool cel_is_elsewhere(struct tt_str name);
/* indexOf, lastIndexOf: args are a list and an item. */
int cel_find_item(struct cel_run *run, const struct tt_cel_value *args, bool is_last,
                  struct tt_cel_value *ret) TT_MUST_USE;
extern const struct cel_function cel_text_functions[];
extern const size_t cel_text_function_count;

#endif
