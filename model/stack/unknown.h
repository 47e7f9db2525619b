/* Finds and removes the values of a planned object that are known only after apply (TT_UNKNOWN).
 *
 * Ownership: borrows.
 * Thread: the document's.
 * Errors: none. */
#ifndef MODEL_STACK_UNKNOWN_H
#define MODEL_STACK_UNKNOWN_H

#include "lib/json/json.h"

/* Reports whether `val`, which may be NULL, is or contains an unknown value. */
bool tt_unknown_within(yyjson_mut_val *val);
/* Removes the unknown members and items from `val`, at any depth. */
void tt_unknown_remove(yyjson_mut_val *val);
/* Copies `val` into `doc`, replacing each unknown value with the value at the same key or index of
 * the old version `was`, or omitting it if there is none. Returns NULL if `val` itself is omitted.
 * If an allocation fails, sets *ret_is_full, which the caller must initialize to false; the result
 * is then NULL or incomplete. */
yyjson_mut_val *tt_unknown_restore(yyjson_mut_doc *doc, yyjson_mut_val *val, yyjson_mut_val *was,
                                   bool *ret_is_full);

/* Moves the unknown values of a Secret from stringData to data, because base64 encoding would hide
 * that they are unknown. Returns false if the document is full. */
bool tt_unknown_fold(yyjson_mut_doc *doc, yyjson_mut_val *secret) TT_MUST_USE;

#endif
