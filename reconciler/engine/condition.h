/* Reads and sets status conditions during a pass.
 *
 * Ownership: arguments are borrowed; written values are copied into the object's document.
 * Thread: the engine's loop.
 * Errors: false when the pass's arena is full. */
#ifndef RECONCILER_ENGINE_CONDITION_H
#define RECONCILER_ENGINE_CONDITION_H

#include "model/object/condition.h"
#include "reconciler/engine/pass.h"

/* Returns the entry of status.conditions with this type, or NULL. */
yyjson_val *tt_view_condition(const struct tt_view *view, const char *type);
/* Reports whether the condition of this type has status "True". Stores its lastTransitionTime (Unix
 * milliseconds; 0 if absent), whatever the status, in ret_since_ms, which may be NULL. */
bool tt_view_condition_true(const struct tt_view *view, const char *type, uint64_t *ret_since_ms);

/* Sets a status condition in `object`, the edited copy of `about`. If the condition is new or its
 * reason has changed, also records an Event, which is a warning unless the status is True. The
 * caller still writes `object`. Returns false if the pass's arena is full. */
bool tt_pass_set_condition(struct tt_pass *pass, const struct tt_view *about,
                           struct tt_object *object,
                           const struct tt_condition *condition) TT_MUST_USE;

#endif
