/* Interpolates the references in a Stack's resources.
 *
 * A string that consists of one reference takes the value's type, except that scalars become
 * strings in string fields. Inside a longer string, values are formatted as text. A value that is
 * known only after apply becomes TT_UNKNOWN followed by the reference, and the object cannot be
 * written yet.
 *
 * Ownership: results are allocated in the given document and may borrow from the input.
 * Thread: the document's.
 * Errors: TT_EINVALID with the field, TT_ETOOLARGE. */
#ifndef MODEL_STACK_INTERPOLATE_H
#define MODEL_STACK_INTERPOLATE_H

#include "model/stack/graph.h"

/* The prefix of an unknown value. It is a sequence, so that data can contain any single character.
 * Admission rejects a Stack that contains it. */
#define TT_UNKNOWN "\x01tutti:unknown\x01"

/* Bounds one plan, one validation or one pass over a Stack: the bytes of parsed objects that
 * references read, plus the cost of expressions converted to bytes. */
enum { TT_STACK_READ_SIZE_MAX = 512 << 20 };
/* Bounds the CPU time that one plan or one pass spends on its objects. Their size does not predict
 * the time to merge, validate and compare them (ADR 0915). */
#define TT_STACK_CPU_NS_MAX UINT64_C(4000000000)

struct tt_interpolate {
    const struct tt_graph *graph; /* borrowed */
    yyjson_mut_doc *doc;          /* borrowed; receives the result */
    bool is_literal;              /* disables interpolation */
    bool is_static;               /* whatever uses a resource or another object is unknown */
    bool is_sensitive;            /* the whole result may contain sensitive values */
    size_t *work; /* borrowed; counts towards TT_STACK_READ_SIZE_MAX; NULL: not limited */
    const struct tt_stack_item *each; /* of the current instance, or NULL */
    yyjson_val *metadata;             /* of the current resource's object, or NULL */
    /* Finds a referenced object. *ret_root is NULL if it does not exist. */
    int (*find)(void *ctx, const struct tt_object_ref *ref, yyjson_val **ret_root,
                struct tt_err *err);
    /* Adds the sensitive attributes to a found object, for a field that may hold them. Optional. */
    int (*reveal)(void *ctx, const struct tt_object_ref *ref, yyjson_val **root,
                  struct tt_err *err);
    void *ctx;
    size_t inserted_size;  /* bytes of the values that have replaced references */
    size_t unknown_count;  /* incremented for each unknown value */
    struct tt_str unknown; /* the first unknown reference */
    /* If set, enables validation mode: references are checked against the schemas instead of being
     * resolved, and become placeholders of the right type. */
    struct tt_issues *issues;
};
/* Stores in *ret_val a copy of `val` with its ${...} references replaced by their values. Counts
 * values that are not known yet in interp->unknown_count; they are not errors. `val` is an object
 * of `kind`, or any value if `kind` is NULL. The escape "$${" becomes "${". If `kind` is set,
 * members that evaluate to null are omitted. In a Stack, only metadata and spec.parameters are
 * interpolated. `path` locates `val` in error messages. */
int tt_interpolate(struct tt_interpolate *interp, const struct tt_kind *kind, yyjson_val *val,
                   const struct tt_field_path *path, yyjson_mut_val **ret_val,
                   struct tt_err *err) TT_MUST_USE;
/* Stores in *ret_object the desired object of a Stack resource, with its ${...} references replaced
 * by their values and its name and namespace set. Counts values that are not known yet in
 * interp->unknown_count. `path` locates the object in error messages. */
int tt_interpolate_resource(struct tt_interpolate *interp, const struct tt_stack_resource *resource,
                            const struct tt_field_path *path, yyjson_mut_val **ret_object,
                            struct tt_err *err) TT_MUST_USE;
/* Reports whether `val`, which may be NULL, is or contains an unknown value. */
bool tt_value_has_unknown(yyjson_val *val);
/* Rejects a reference in the parameters of a top-level Stack, and an unknown value in its spec.
 * Only an outer Stack interpolates parameters, so nothing would resolve them. */
int tt_graph_check_top_level(const struct tt_graph *graph, struct tt_err *err) TT_MUST_USE;

#endif
