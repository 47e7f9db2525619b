/* Explains why an object is not ready by following the chain of blocking objects to its end, and
 * then lists the object's owners. Objects come from a reader, so the chain can be tested without a
 * cluster.
 *
 * Ownership: the reader owns the objects, which must live as long as it does.
 * Thread: one at a time.
 * Errors: the reader's error for the first object; TT_ENOTFOUND if it is missing and no Stack
 * explains why. An error for a later object of the chain ends it and is shown in the text. For
 * other objects, a missing permission is shown in the text, and any other error is returned. */
#ifndef CTL_OBJECTS_CHAIN_H
#define CTL_OBJECTS_CHAIN_H

#include "ctl/objects/cause.h"

struct ctl_chain_reader {
    /* Reads an object. Sets *ret_object to NULL if it does not exist. Returns TT_ENOTFOUND if
     * its kind is not served. */
    int (*get)(void *ctx, const struct ctl_object_id *id, yyjson_val **ret_object,
               struct tt_err *err);
    /* Reads the items of the list at `path`. */
    int (*list)(void *ctx, struct tt_str path, yyjson_val **ret_items, struct tt_err *err);
    void *ctx;
    uint64_t now_ms; /* wall clock, for ages */
};
/* Appends the explanation. Sets *ret_is_blocked to whether the object has a problem. */
int ctl_chain_write(const struct ctl_chain_reader *reader, const struct ctl_object_id *id,
                    struct tt_buf *text, bool *ret_is_blocked, struct tt_err *err) TT_MUST_USE;

#endif
