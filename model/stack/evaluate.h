/* Resolves references and evaluates the expressions of a Stack.
 *
 * Ownership: results borrow from the graph or are allocated in the interpolation's document.
 * Thread: the document's.
 * Errors: TT_EINVALID, also if a cost limit is exceeded, and the errors of interp->find. */
#ifndef MODEL_STACK_EVALUATE_H
#define MODEL_STACK_EVALUATE_H

#include "model/stack/expression.h"
#include "model/stack/interpolate.h"

enum tt_source_type {
    TT_SOURCE_INVALID,  /* an unknown name or kind */
    TT_SOURCE_VALUE,    /* a parameter, a local or `each` */
    TT_SOURCE_OBJECT,   /* one object, inside or outside the Stack */
    TT_SOURCE_LOOP,     /* all instances of a resource with forEach */
    TT_SOURCE_DISABLED, /* a resource or instance whose `when` is false */
    TT_SOURCE_MISSING,  /* an instance whose key is not in forEach */
};
/* The target of a reference. */
struct tt_source {
    enum tt_source_type type;
    const struct tt_kind *kind;               /* OBJECT; LOOP, unless it is empty */
    struct tt_object_ref ref;                 /* OBJECT */
    const struct tt_stack_resource *resource; /* OBJECT inside the Stack */
    const struct tt_stack_template *template; /* a resource with forEach or when */
    yyjson_val *value;                        /* VALUE */
    bool is_parameter;                        /* VALUE, or INVALID for an unset parameter */
    bool is_sensitive;                        /* a sensitive parameter, or a local that uses one */
    bool is_external;                         /* KIND/NAME:PATH */
    struct tt_str path;                       /* within the object or value */
    const char *why;                          /* static; INVALID, DISABLED, MISSING */
};
/* Stores the target of the reference `operand` in *ret_source, evaluating its selector (KEY in
 * NAME[KEY]) if it has one. A bad reference gives TT_SOURCE_INVALID with the reason in `why`. Reads
 * no object. Adds the cost to interp->work; the caller checks the limit. */
void tt_source_find(const struct tt_interpolate *interp, const struct tt_operand *operand,
                    struct tt_source *ret_source);
/* Returns a static message if using the source in a field could leak a secret, otherwise NULL.
 * Sensitive values and attributes, and objects of encrypted kinds except for their metadata,
 * require `is_secret_field`, which is true for the data of a Secret and for a sensitive parameter
 * of a nested Stack. A Stack's status is always allowed, and its spec never. */
const char *tt_source_leak(const struct tt_source *source, bool is_secret_field);
/* Reads the source's object with interp->find into *ret_root, which is NULL if the object does not
 * exist or there is no callback. If `is_secret_field` is set, interp->reveal, if any, adds the
 * sensitive attributes. Does not check for leaks; see tt_source_leak. */
int tt_source_read(const struct tt_interpolate *interp, const struct tt_source *source,
                   bool is_secret_field, yyjson_val **ret_root, struct tt_err *err) TT_MUST_USE;
/* Returns the value at `path` below `root` like tt_path_value, but also an explicit null, or the
 * unknown value that the path leads into. Adds the cost of the search to *work, which may be NULL;
 * the caller checks the limit. */
yyjson_val *tt_value_at(yyjson_val *root, struct tt_str path, size_t *work);
/* Returns the memory size in bytes of a parsed value, including nested values and strings, or 0 for
 * NULL. This is not the length of its JSON text. */
size_t tt_value_size(yyjson_val *val);
/* Returns what tt_value_size would return for an immutable copy of `val`. */
size_t tt_value_mut_size(yyjson_mut_val *val);
/* Adds `size` to the cost counter *work, and returns TT_EINVALID if the total then exceeds
 * TT_STACK_READ_SIZE_MAX. A size of 0 only checks the limit. Returns TT_OK if `work` is NULL. */
int tt_work_charge(size_t *work, size_t size, struct tt_err *err) TT_MUST_USE;

/* The cost in bytes of one evaluation step, and of parsing one byte of an expression. */
enum { TT_EXPRESSION_STEP_SIZE = 32 };

/* The result of an expression. */
struct tt_evaluation {
    yyjson_mut_val *value; /* NULL: known only after apply */
    struct tt_str unknown; /* if `value` is NULL: the reference to wait for */
    bool exceeds_limit;    /* set on a failure that the expression's own limits caused */
};
/* Evaluates the expression `text`, the text between the braces, into *ret_result. A value that is
 * not known yet is not an error. Sensitive values cause TT_EINVALID unless is_secret_field is set
 * (see tt_source_leak), in which case the cause of an evaluation error is hidden. */
int tt_expression_evaluate(const struct tt_interpolate *interp, struct tt_str text,
                           bool is_secret_field, struct tt_evaluation *ret_result,
                           struct tt_err *err) TT_MUST_USE;

#endif
