/* The objects that a plan has changed so far, as they are going to be: a stack that is planned
 * later finds them so where it refers to objects beside it.
 *
 * They are kept as texts, for few of them are ever asked for.
 * Ownership: the texts lie in the arena. Thread: that of the arena. Errors: TT_ETOOLARGE. */
#ifndef MODEL_STACK_PLANNED_STATE_H
#define MODEL_STACK_PLANNED_STATE_H

#include "base/map.h"
#include "lib/json/json.h"
#include "model/object/keys.h"

struct tt_future {
    struct tt_arena *arena; /* borrowed */
    struct tt_map *texts;   /* owned; by the object's key; NULL: none yet */
    struct tt_map *missed;  /* owned; keys that were asked for and had none; likewise */
};
void tt_future_fini(struct tt_future *future);
/* Borrows root. What was said of that place before counts no more. */
int tt_future_put(struct tt_future *future, const struct tt_object_ref *ref, yyjson_mut_val *root,
                  struct tt_err *err) TT_MUST_USE;
/* *ret_root lies in the arena given; NULL: it stays as it is stored. future: may be NULL. */
int tt_future_get(struct tt_future *future, const struct tt_object_ref *ref, struct tt_arena *arena,
                  yyjson_val **ret_root, struct tt_err *err) TT_MUST_USE;
/* Somebody was told that it stays as it is stored. */
bool tt_future_was_missed(const struct tt_future *future, const struct tt_object_ref *ref);

#endif
