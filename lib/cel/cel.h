/* The Common Expression Language (CEL; github.com/google/cel-spec), for the conditions and rules in
 * Kubernetes objects. Compile an expression once with tt_cel_compile and evaluate it with
 * tt_cel_eval, which enforces a cost budget.
 *
 * It implements the language without Protocol Buffers messages, and the libraries that Kubernetes
 * enables (docs/reference/cel.md). The quantity and format libraries are in model/schema/cel.h, and
 * the optional type checker is in check.h. Field names that are not CEL identifiers are escaped as
 * in Kubernetes: `a-b` as a__dash__b and `in` as __in__.
 *
 * Ownership: a compiled expression lives in its arena. A result borrows from the run's arena and
 * from the input values.
 * Thread: any; compiled expressions are read-only.
 * Errors: TT_EINVALID for a compile or runtime error, in Kubernetes' wording; TT_ETOOLARGE if a
 * cost or memory limit is exceeded. */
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
    TT_CEL_TIMESTAMP, /* `i` Unix seconds and `nanos` */
    TT_CEL_DURATION,  /* `i` nanoseconds */
    TT_CEL_URL,       /* `text` */
    TT_CEL_IP,        /* `text` holds 4 or 16 bytes */
    TT_CEL_CIDR,      /* like IP, with the prefix length `i` */
    TT_CEL_QUANTITY,  /* `text` holds a tt_i128 of nano units */
    TT_CEL_SEMVER,    /* `text`, without build metadata */
    TT_CEL_FORMAT,    /* `i` identifies the format */
    /* The authorizer library (authorizer.h). */
    TT_CEL_AUTHORIZER,
    TT_CEL_PATH_CHECK,
    TT_CEL_GROUP_CHECK,
    TT_CEL_RESOURCE_CHECK,
    TT_CEL_DECISION, /* `truth` */
    TT_CEL_FAILED,   /* an error raised on use; for variables only; try() catches it if `truth` */
};
struct tt_cel_access;
struct tt_cel_value {
    enum tt_cel_type type; /* determines which members are used */
    int32_t nanos;         /* TIMESTAMP: 0 to 999,999,999 */
    union {
        const struct tt_cel_access *access; /* AUTHORIZER and the checks */
        bool truth;                         /* BOOL */
        int64_t i;                          /* INT */
        uint64_t u;                         /* UINT */
        double d;                           /* DOUBLE */
        size_t count; /* LIST: items; MAP: keys plus values; OPTIONAL: 0 or 1; unused with json */
    };
    struct tt_str text;               /* STRING, BYTES; TYPE: name; FAILED: reason;
                                       * MAP: the type of `Object{}` or `JSONPatch{}`, or empty */
    yyjson_mut_val *json;             /* LIST, MAP backed by JSON; NULL: use items */
    const struct tt_cel_value *items; /* LIST, OPTIONAL; MAP: alternating keys and values */
};
struct tt_cel;
struct tt_cel_names {
    const struct tt_str *items; /* variable names */
    size_t count;
};
struct tt_cel_run {
    struct tt_arena *arena;            /* holds the values created during evaluation */
    const struct tt_cel_value *values; /* variable values, in the order of their names */
    uint64_t *budget;                  /* remaining cost budget; decremented in place */
};
/* Compiles `text`, which may use the variables in `names`. Rejects syntax errors, unknown names and
 * text above 64 KiB, but does not check types. The result borrows from `text`. */
int tt_cel_compile(struct tt_arena *arena, struct tt_str text, const struct tt_cel_names *names,
                   struct tt_cel **ret_cel, struct tt_err *err) TT_MUST_USE;
/* Compiles like tt_cel_compile, and also allows the global functions that have Terraform's names,
 * such as merge and cidrsubnet (docs/reference/functions.md). */
int tt_cel_compile_with_library(struct tt_arena *arena, struct tt_str text,
                                const struct tt_cel_names *names, struct tt_cel **ret_cel,
                                struct tt_err *err) TT_MUST_USE;
/* Reports whether the expression might yield `type`, judging only by its outermost operation. False
 * means that it never does; true is not a guarantee. */
bool tt_cel_may_be(const struct tt_cel *cel, enum tt_cel_type type);
/* Returns a mask in which bit i is set if the expression refers to variable i of the names that it
 * was compiled with. Variables after the first 32 are not reported. */
uint32_t tt_cel_variables(const struct tt_cel *cel);
/* Calls `callback` for each use of a variable, such as VARIABLE.a.b, with the field names selected
 * from it (none for a bare use; an index ends the path). `variable` is an index into the names
 * passed to tt_cel_compile. Returns false as soon as the callback does, else true. */
bool tt_cel_each_path(const struct tt_cel *cel, size_t variable,
                      bool (*callback)(void *ctx, const struct tt_str *names, size_t count),
                      void *ctx);
int tt_cel_eval(const struct tt_cel *cel, const struct tt_cel_run *run,
                struct tt_cel_value *ret_value, struct tt_err *err) TT_MUST_USE;

/* Converts a JSON value to a CEL value, which borrows its strings and containers. A number with an
 * integer value, even 3.0, becomes an int. NULL yields a CEL null. */
struct tt_cel_value tt_cel_json(yyjson_mut_val *json);
struct tt_cel_value tt_cel_text(struct tt_str text);
/* Copies `value` into `doc`, which must allocate from run->arena, and charges run->budget. Bytes
 * become base64, an empty optional becomes null, and map keys become strings. Returns TT_EINVALID
 * for what JSON cannot hold: NaN, a type, a NUL character or a duplicate key. */
int tt_cel_to_json(const struct tt_cel_run *run, const struct tt_cel_value *value,
                   yyjson_mut_doc *doc, yyjson_mut_val **ret_json, struct tt_err *err) TT_MUST_USE;

#endif
