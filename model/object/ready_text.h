/* Completes the short description that tt_object_is_ready writes, for display to a user.
 *
 * Ownership: borrows.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_OBJECT_READY_TEXT_H
#define MODEL_OBJECT_READY_TEXT_H

#include "model/object/ready.h"

/* Returns the part that was cut off if `missing`, the text that explains why `root` is not ready,
 * is a truncated condition message. Otherwise returns "". */
struct tt_str tt_missing_rest(yyjson_val *root, const char missing[TT_MISSING_SIZE]);

#endif
