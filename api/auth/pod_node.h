/* To which node is a stored pod bound? Authorisation, each thread that serves watches and several
 * controllers ask this of every change of a pod: the first to look leaves a note with the item
 * where the name is.
 *
 * Ownership: the name borrows from the text. Thread: any. Errors: "" when there is none. */
#ifndef API_AUTH_POD_NODE_H
#define API_AUTH_POD_NODE_H

#include "store/version.h"

/* item: its spec.nodeName; of any kind. text: of that item; opened, if it is sealed. before: what
 * the item took the place of, or NULL: most changes leave the name where it was. */
struct tt_str tt_pod_node(const struct tt_item *item, struct tt_str text,
                          const struct tt_item *before);

#endif
