/* Represents a Secret that the server cannot decrypt. A list that omitted it would make clients
 * take it for deleted, and a list that failed would hide all other Secrets.
 *
 * Ownership: the text is in the arena.
 * Thread: any.
 * Errors: none. */
#ifndef API_WATCH_UNDECRYPTABLE_H
#define API_WATCH_UNDECRYPTABLE_H

#include "api/admission/seal.h"

#define TT_PLACEHOLDER_HEAD "{\"kind\":\"Secret\",\"apiVersion\":\"v1\",\"metadata\":{"
enum { TT_PLACEHOLDER_SPLICE = sizeof TT_PLACEHOLDER_HEAD - 1 };

/* Returns the stored form of a placeholder for `item`, which tt_item_text failed to decrypt: a
 * Secret with only a name, a namespace and the type tutti.dev/undecryptable. Returns "" if the item
 * is not a Secret, if the server has no encryption key at all, or if the arena is full. */
struct tt_str tt_item_placeholder(const struct tt_item *item, const struct tt_sealer *sealer,
                                  struct tt_arena *arena);

#endif
