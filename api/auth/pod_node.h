/* Finds the node that a stored pod is bound to. The authorizer, every watch thread and several
 * controllers need this for each pod change, so the first lookup caches the name's offset in the
 * item's note.
 *
 * Ownership: the name is borrowed from the text.
 * Thread: any.
 * Errors: none; returns "" if there is no node. */
#ifndef API_AUTH_POD_NODE_H
#define API_AUTH_POD_NODE_H

#include "store/version.h"

/* Returns spec.nodeName of `item`, which may be of any kind, borrowed from `text`, or "" if it has
 * none. Caches the name's offset in the item. `text` is the item's JSON, decrypted if necessary.
 * `before` is the item that it replaced, or NULL; it speeds up the lookup, because most changes do
 * not move the name. */
struct tt_str tt_pod_node(const struct tt_item *item, struct tt_str text,
                          const struct tt_item *before);

#endif
