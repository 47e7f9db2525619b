/* Authorizes writes of Placements, for the Placement plugin and for Stacks that contain one.
 * A Placement's overrides can in turn contain a Stack's spec, so the caller supplies that check.
 *
 * Ownership: the functions borrow their arguments and allocate in the admission's arena.
 * Thread: any.
 * Errors: TT_EFORBIDDEN, with a message that names the missing permission. */
#ifndef API_ADMISSION_PLUGINS_PLACEMENT_ACCESS_H
#define API_ADMISSION_PLUGINS_PLACEMENT_ACCESS_H

#include "api/admission/context.h"

/* Authorizes the resources in the spec of a Stack in the namespace `ns`. */
typedef int admission_spec_check(struct tt_admission *admission, struct tt_str ns, yyjson_val *spec,
                                 struct tt_err *err);

/* Checks that the admission's subject may place what `placement` selects, with its overrides. */
TT_MUST_USE int admission_placement_authorize(struct tt_admission *admission,
                                              const struct tt_object *placement,
                                              admission_spec_check *check_spec, struct tt_err *err);

/* Authorizes an update, or a creation if `old` is NULL, and records the author in `placement`. */
TT_MUST_USE int admission_placement_write(struct tt_admission *admission,
                                          struct tt_object *placement, const struct tt_object *old,
                                          admission_spec_check *check_spec, struct tt_err *err);

/* Authorizes a deletion with the user's own permissions or those of the ServiceAccount. */
TT_MUST_USE int admission_placement_delete(struct tt_admission *admission,
                                           const struct tt_object *placement, struct tt_err *err);

#endif
