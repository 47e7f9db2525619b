/* An index that a controller maintains from store changes. It maps a term (an owner's uid, a node's
 * name) to the keys of the matching objects, so that a pass reads only the objects that concern it.
 *
 * Ownership: copies terms and keys.
 * Thread: one.
 * Errors: keys beyond the limits are dropped, which is logged once. A caller that must not miss a
 * key checks tt_index_is_complete first. */
#ifndef RECONCILER_ENGINE_INDEX_H
#define RECONCILER_ENGINE_INDEX_H

#include "base/str.h"

struct tt_index;
/* Creates an index from terms (lookup values, such as a uid) to sets of keys. `what` is a static
 * name for the log. count_max limits both the number of terms and the number of keys per term. */
struct tt_index *tt_index_new(const char *what, size_t count_max);
void tt_index_free(struct tt_index *index); /* accepts NULL */
bool tt_index_empty(const struct tt_index *index);
/* Reports whether the index holds every key that was added. Returns false once a key has been
 * dropped at the size limit, after which tt_index_each may miss keys. */
bool tt_index_is_complete(const struct tt_index *index);
/* Adds `key` to the set of keys indexed under `term`. Does nothing if it is already in the set or
 * `term` is empty. At the size limit, drops the key and marks the index as incomplete. */
void tt_index_add(struct tt_index *index, struct tt_str term, struct tt_str key);
/* Reports whether tt_index_add can add another key under `term`. */
bool tt_index_has_room(const struct tt_index *index, struct tt_str term);
/* Removes `key` from the set of keys indexed under `term`, if it is in the set. */
void tt_index_remove(struct tt_index *index, struct tt_str term, struct tt_str key);
/* Returns the number of keys indexed under `term`. */
size_t tt_index_count(const struct tt_index *index, struct tt_str term);
/* Calls each(ctx, key) for every key of the term, in no order. `each` must not change the index. */
void tt_index_each(const struct tt_index *index, struct tt_str term,
                   void (*each)(void *ctx, struct tt_str key), void *ctx);

#endif
