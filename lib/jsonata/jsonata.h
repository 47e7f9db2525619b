/* JSONata (docs.jsonata.org), the query and transformation language, in the dialect of AWS Step
 * Functions: without $eval, and with $partition, $range, $hash, $uuid, $parse and a seed for
 * $random. Evaluation is deterministic, and limited in steps, depth and memory.
 *
 * Ownership: inputs are borrowed and never modified. A result may share values with them.
 * Thread: any; one call at a time per document.
 * Errors: TT_EINVALID with a message that starts with JSONata's error code, such as "T2001: ...";
 * TT_ETOOLARGE with the code U1001 if a limit is exceeded. */
#ifndef LIB_JSONATA_JSONATA_H
#define LIB_JSONATA_JSONATA_H

#include "base/rng.h"
#include "lib/json/json.h"

enum { TT_JSONATA_DEPTH_MAX = 500, TT_JSONATA_MEMORY_SIZE_MAX = 64 << 20 }; /* defaults */

struct tt_jsonata_env {
    yyjson_mut_doc *doc;   /* receives the result */
    yyjson_mut_val *input; /* "$"; NULL: undefined */
    /* Returns the value of the variable `name`, or NULL if there is none. May be NULL. */
    yyjson_mut_val *(*variable)(void *context, struct tt_str name);
    void *context;      /* of `variable` */
    uint64_t now_ms;    /* Unix time, for $now and $millis */
    struct tt_rng *rng; /* for $random, $shuffle and $uuid */
    /* Remaining steps, which the evaluation reduces. A step is one operation, or the copying or
     * scanning of a few values or characters. */
    size_t budget;
    unsigned depth_max;     /* nested operations; 0: TT_JSONATA_DEPTH_MAX */
    size_t memory_size_max; /* temporary memory; 0: TT_JSONATA_MEMORY_SIZE_MAX */
};
/* Evaluates `text` and stores its value in *ret, or NULL if the value is undefined. A result that
 * contains a function, an infinite number or a NUL character is an error. */
int tt_jsonata_evaluate(struct tt_str text, struct tt_jsonata_env *env, yyjson_mut_val **ret,
                        struct tt_err *err) TT_MUST_USE;

/* A use of a variable or of the input. The strings are valid only during the callback. */
struct tt_jsonata_reference {
    struct tt_str variable; /* without the first "$"; empty for the input */
    struct tt_str member;   /* "b" in "$a.b", or in "b" for the input; empty: none */
    bool is_call;           /* the variable is called as a function */
};
struct tt_jsonata_visitor {
    void (*visit)(void *context, const struct tt_jsonata_reference *reference);
    void *context;
};
/* Validates the syntax of `text` without evaluating it, and passes its references to the required
 * `visitor`, which may run even if the result is an error. Omits each variable whose name the
 * expression binds anywhere, and uses of the input inside functions, transforms, filters and the
 * later steps of a path. */
int tt_jsonata_check(struct tt_str text, const struct tt_jsonata_visitor *visitor,
                     struct tt_err *err) TT_MUST_USE;

#endif
