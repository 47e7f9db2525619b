/* The argument that a Schedule's `providerField` target sets on a provider's resource. It is read
 * from the Schedules' status, so it ends with the Schedule and never changes the resource's spec.
 *
 * Ownership: results borrow from the pass.
 * Thread: the pass's.
 * Errors: those of a pass. */
#ifndef RECONCILER_ENGINE_COST_SCHEDULED_FIELD_H
#define RECONCILER_ENGINE_COST_SCHEDULED_FIELD_H

#include "reconciler/engine/deputy.h"

struct tt_scheduled_field {
    const char *path;   /* dotted, below spec.arguments */
    yyjson_val *value;  /* NULL: no Schedule selects the resource */
    bool is_stop;       /* the value stops the resource */
    yyjson_val *bounds; /* the resolved bounds that chose the value */
    bool is_reached;    /* the provider reports the value */
    yyjson_val *schedule;
};
/* Finds the argument that a Schedule in the namespace of `resource` sets on it; ret_field->value is
 * NULL if there is none. If Schedules disagree, one that runs the resource overrides one that stops
 * it; otherwise the first by name applies. */
int tt_pass_scheduled_field(struct tt_pass *pass, const struct tt_view *resource,
                            struct tt_scheduled_field *ret_field, struct tt_err *err) TT_MUST_USE;
/* Runs admission, as a dry run, on the update of `resource` that would set the argument, for the
 * Schedule's identity. If that rejects or changes the value, clears `field` and records an Event.
 * The result is valid only if pass->is_pending is false afterwards. `rbac` is as for
 * tt_pass_identity. */
int tt_pass_admit_scheduled_field(struct tt_pass *pass, struct tt_rbac **rbac,
                                  const struct tt_view *resource, struct tt_scheduled_field *field,
                                  struct tt_err *err) TT_MUST_USE;

#endif
