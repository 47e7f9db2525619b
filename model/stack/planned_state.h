/* The planned state of the objects that a plan has changed so far. External references in Stacks
 * that are planned later resolve against it. Objects are stored as JSON text, because few are ever
 * read.
 *
 * Ownership: the texts are allocated in the arena.
 * Thread: the arena's.
 * Errors: TT_ETOOLARGE. */
#ifndef MODEL_STACK_PLANNED_STATE_H
#define MODEL_STACK_PLANNED_STATE_H

#include "base/map.h"
#include "lib/json/json.h"
#include "model/object/keys.h"

struct tt_planned_state {
    struct tt_arena *arena; /* borrowed */
    struct tt_map *texts;   /* owned; by object key; NULL until used */
    struct tt_map *missed;  /* owned; keys of failed lookups; NULL until used */
};
/* Forgets all planned objects and failed lookups. The state can be used again afterwards. */
void tt_planned_state_fini(struct tt_planned_state *state);
/* Stores a copy of `root` as the object's planned state, replacing any earlier one. */
int tt_planned_state_put(struct tt_planned_state *state, const struct tt_object_ref *ref,
                         yyjson_mut_val *root, struct tt_err *err) TT_MUST_USE;
/* Parses the object's planned state into `arena`. *ret_root is NULL if `state` is NULL or the plan
 * has not changed the object; the latter is recorded for tt_planned_state_was_missed. */
int tt_planned_state_get(struct tt_planned_state *state, const struct tt_object_ref *ref,
                         struct tt_arena *arena, yyjson_val **ret_root,
                         struct tt_err *err) TT_MUST_USE;
/* Reports whether an earlier tt_planned_state_get for the object found no planned state, meaning
 * that the object was looked up before the plan changed it. */
bool tt_planned_state_was_missed(const struct tt_planned_state *state,
                                 const struct tt_object_ref *ref);

#endif
