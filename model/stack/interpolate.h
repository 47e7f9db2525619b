/* Filling in references: from what a Stack says about an object to the object itself.
 *
 * A text that is one reference takes the value with its type; where the field is a text, numbers
 * become one. Inside of a longer text values are written out. What is not there yet is unknown: its
 * place holds TT_UNKNOWN and the reference's own words, and the object cannot be written.
 * Ownership: results lie in the document given, which may borrow from the wish. Thread: that of the
 * document. Errors: TT_EINVALID with the field, TT_ETOOLARGE. */
#ifndef MODEL_STACK_INTERPOLATE_H
#define MODEL_STACK_INTERPOLATE_H

#include "model/stack/graph.h"

#define TT_UNKNOWN "\x01" /* begins the text of an unknown value; such a byte stands in no name */

struct tt_fill {
    const struct tt_graph *graph; /* borrowed */
    yyjson_mut_doc *doc;          /* borrowed; receives the result */
    bool is_literal;              /* nothing is a reference */
    /* The stored object; *ret_root NULL: there is none. */
    int (*find)(void *ctx, const struct tt_object_ref *ref, yyjson_val **ret_root,
                struct tt_err *err);
    void *ctx;             /* passed to find */
    size_t unknown_count;  /* grows */
    struct tt_str unknown; /* the first one */
    /* Not NULL: nothing is looked up. What fields refer to is checked against the schemas, and
     * references become values of the right type. */
    struct tt_issues *issues;
};
/* val: what a stack says of an object of this kind, or, with kind NULL, any value. */
int tt_fill(struct tt_fill *fill, const struct tt_kind *kind, yyjson_val *val,
            const struct tt_field_path *path, yyjson_mut_val **ret_val,
            struct tt_err *err) TT_MUST_USE;
/* The whole object of a resource, with its name and namespace. */
int tt_fill_part(struct tt_fill *fill, const struct tt_part *part, const struct tt_field_path *path,
                 yyjson_mut_val **ret_object, struct tt_err *err) TT_MUST_USE;

#endif
