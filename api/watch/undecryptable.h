/* Represents an object that the server cannot decrypt. A list that omitted it would make clients
 * take it for deleted, and a list that failed would hide all other objects.
 *
 * Ownership: the text is in the arena.
 * Thread: any.
 * Errors: none. */
#ifndef API_WATCH_UNDECRYPTABLE_H
#define API_WATCH_UNDECRYPTABLE_H

#include "api/admission/seal.h"
#include "model/object/selector.h"

/* Returns the stored form of a placeholder for `item`, which tt_item_text failed to decrypt, and
 * sets its splice offset. It has only a name, a namespace and the annotation TT_UNDECRYPTABLE.
 * Returns "" if the kind is not encrypted, if the server has no encryption key at all, or if the
 * arena is full. */
struct tt_str tt_item_placeholder(const struct tt_item *item, const struct tt_sealer *sealer,
                                  struct tt_arena *arena, uint32_t *ret_splice);
/* Reports whether a list or watch with the selector `fields`, which may be NULL, includes the
 * placeholder for `item`. Only a name excludes it: its labels and other fields are unknown, and a
 * client that selects one name may lack the permission to see others. */
bool tt_placeholder_is_selected(const struct tt_item *item, const struct tt_field_selector *fields);

#endif
