/* The causal chain of one object: what is wrong with it, what that hinges on, and so on to the end;
 * then on whose behalf it is there.
 *
 * Where objects come from is the reader's business, so that the chain can be tried without a
 * cluster. Ownership: objects are the reader's and live as long as it. Thread: one. Errors: those
 * of the reader for the first object; what cannot be read further on ends the chain, which says so.
 */
#ifndef CTL_OBJECTS_CHAIN_H
#define CTL_OBJECTS_CHAIN_H

#include "ctl/objects/cause.h"

struct ctl_chain_reader {
    /* *ret_object NULL: there is none. */
    int (*get)(void *ctx, const struct ctl_object_id *id, yyjson_val **ret_object,
               struct tt_err *err);
    /* The items of the list at a path. */
    int (*list)(void *ctx, struct tt_str path, yyjson_val **ret_items, struct tt_err *err);
    void *ctx;       /* passed to both */
    uint64_t now_ms; /* wall clock, for ages */
};
int ctl_chain_write(const struct ctl_chain_reader *reader, const struct ctl_object_id *id,
                    struct tt_buf *text, struct tt_err *err) TT_MUST_USE;

#endif
