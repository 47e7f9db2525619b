/* Conditions in the status of objects, as plans read and tell them.
 *
 * Ownership: borrows; what is written is copied into the object's document. Thread: the plan's.
 * Errors: false when the pass's arena is full. */
#ifndef RECONCILER_ENGINE_CONDITION_H
#define RECONCILER_ENGINE_CONDITION_H

#include "model/object/condition.h"
#include "reconciler/engine/pass.h"

/* The entry of status.conditions with this type, NULL when there is none. */
yyjson_val *tt_view_condition(const struct tt_view *view, const char *type);
/* status.conditions[type].status == "True"; ret_since_ms (may be NULL) gets lastTransitionTime. */
bool tt_view_condition_true(const struct tt_view *view, const char *type, uint64_t *ret_since_ms);

/* Writes one (model/object/condition.h), and an Event (a warning, unless the status is True) when it
 * has another reason than before: a person is told once. */
bool tt_pass_set_condition(struct tt_pass *pass, const struct tt_view *about,
                           struct tt_object *object,
                           const struct tt_condition *condition) TT_MUST_USE;

#endif
