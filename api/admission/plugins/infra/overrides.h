/* Authorizes the writer of a Server, Software or a ServerPool for the overrides that Placements
 * apply to it. These kinds record no author, so the hub cannot do that when it delivers them. See
 * ADR 0907.
 *
 * Ownership: borrows its arguments.
 * Thread: any.
 * Errors: TT_EFORBIDDEN names the Placement and the missing permission; TT_ETOOLARGE. */
#ifndef API_ADMISSION_PLUGINS_INFRA_OVERRIDES_H
#define API_ADMISSION_PLUGINS_INFRA_OVERRIDES_H

#include "api/admission/context.h"

/* Checks that the writer may use the executables and Secrets of each override whose Placement
 * selects `object`, `old` or a pool's members. `old` is NULL for a creation. An update that keeps
 * the spec is checked only for the Placements that begin or cease to select the object. If that
 * object is Software, or if its deletion policy at the sites changes, the writer also needs its own
 * grants.
 *
 * Sets *ret_is_new to whether an override that names a playbook, installer or server provider
 * begins to apply. */
int admission_authorize_overrides(struct tt_admission *admission, const struct tt_object *object,
                                  const struct tt_object *old, bool *ret_is_new,
                                  struct tt_err *err) TT_MUST_USE;

#endif
