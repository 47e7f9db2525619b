/* Represents an object that the server cannot decrypt. A list that omitted it would make clients
 * take it for deleted, and a list that failed would hide all other objects.
 *
 * Ownership: the text is in the arena.
 * Thread: any.
 * Errors: none. */
#ifndef API_WATCH_UNDECRYPTABLE_H
#define API_WATCH_UNDECRYPTABLE_H

#include "api/admission/seal.h"

/* Returns the stored form of a placeholder for `item`, which tt_item_text failed to decrypt, and
 * sets its splice offset. It has only a name, a namespace and the annotation TT_UNDECRYPTABLE.
 * Returns "" if the kind is not encrypted, if the server has no encryption key at all, or if the
 * arena is full. */
struct tt_str tt_item_placeholder(const struct tt_item *item, const struct tt_sealer *sealer,
                                  struct tt_arena *arena, uint32_t *ret_splice);

#endif
