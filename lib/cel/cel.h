/* Expressions in CEL, the Common Expression Language: conditions and rules over objects, as
 * Kubernetes' objects hold them.
 *
 *   tt_cel_compile, once → tt_cel_eval, often: what it costs is counted
 *
 * Numbers, strings, lists, maps, macros, optional values, and the libraries for strings and lists.
 * Not there: times, messages, URLs, quantities, addresses, authorizer, loops with two variables. An
 * expression that names them is refused when it is compiled, never read as something else. Names of
 * fields that are none in CEL are written as Kubernetes does: `a-b` as a__dash__b, `in` as __in__.
 * Ownership: what is compiled lives in its arena; a value borrows from the arena of its run and
 * from the values that were given. Thread: any, read-only. Errors: TT_EINVALID for what is wrong in
 * or with the expression, in the words of Kubernetes; TT_ENOTFOUND for a function that Kubernetes
 * has and that is not there; TT_ETOOLARGE when it takes too much. Source:
 * github.com/google/cel-spec. */
#ifndef LIB_CEL_CEL_H
#define LIB_CEL_CEL_H

#include "lib/json/json.h"

enum tt_cel_type {
    TT_CEL_NULL,
    TT_CEL_BOOL,
    TT_CEL_INT,
    TT_CEL_UINT,
    TT_CEL_DOUBLE,
    TT_CEL_STRING,
    TT_CEL_BYTES,
    TT_CEL_LIST,
    TT_CEL_MAP,
    TT_CEL_OPTIONAL,
    TT_CEL_TYPE,
    TT_CEL_FAILED, /* using it fails: of variables only */
};
struct tt_cel_value {
    enum tt_cel_type type; /* says which of the others count */
    union {
        bool truth;   /* BOOL */
        int64_t i;    /* INT */
        uint64_t u;   /* UINT */
        double d;     /* DOUBLE */
        size_t count; /* LIST: items; MAP: keys and values; OPTIONAL: 0 or 1; not of JSON */
    };
    struct tt_str text;               /* STRING, BYTES; TYPE: its name; FAILED: why */
    yyjson_mut_val *json;             /* LIST, MAP: as JSON; NULL: in items */
    const struct tt_cel_value *items; /* LIST; MAP: keys and values in turn; OPTIONAL */
};
struct tt_cel;
struct tt_cel_names {
    const struct tt_str *items; /* of variables */
    size_t count;               /* of items */
};
struct tt_cel_run {
    struct tt_arena *arena;            /* for what the expression makes */
    const struct tt_cel_value *values; /* of the variables, in the order of their names */
    uint64_t *work;                    /* steps that are left; lowered by those it takes */
};
int tt_cel_compile(struct tt_arena *arena, struct tt_str text, const struct tt_cel_names *names,
                   struct tt_cel **ret_cel, struct tt_err *err) TT_MUST_USE;
/* False: whatever is given, its value has another type. */
bool tt_cel_may_be(const struct tt_cel *cel, enum tt_cel_type type);
/* Calls look(ctx, names, count) for each NAME.a.b of it, with the names behind that of a variable,
 * which its place among those given tells. False: look said so, and was not called again. */
bool tt_cel_each_path(const struct tt_cel *cel, size_t variable,
                      bool (*look)(void *ctx, const struct tt_str *names, size_t count), void *ctx);
int tt_cel_eval(const struct tt_cel *cel, const struct tt_cel_run *run,
                struct tt_cel_value *ret_value, struct tt_err *err) TT_MUST_USE;

struct tt_cel_value tt_cel_json(yyjson_mut_val *json); /* NULL: null */
struct tt_cel_value tt_cel_text(struct tt_str text);

#endif
