/* Marks a site's namespace as having tenants when a hub tenant's object is placed in it (ADR 0753).
 * It applies to every kind, so the chain calls it before the plugins.
 *
 * Ownership: borrows; allocates in the arena of the struct tt_admission.
 * Thread: any.
 * Errors: TT_ETOOLARGE; TT_ECONFLICT; TT_EUNAVAILABLE. */
#ifndef API_ADMISSION_PLUGINS_SITE_HUB_TENANTS_H
#define API_ADMISSION_PLUGINS_SITE_HUB_TENANTS_H

#include "api/admission/context.h"

/* Adds the annotation of the Namespace to the write of `object`, if that has
 * TT_HUB_TENANTS_ANNOTATION and the caller is the site agent or may create pods there. Never
 * changes a system namespace or an existing value. */
int admission_mark_hub_tenants(struct tt_admission *admission, const struct tt_object *object,
                               struct tt_err *err) TT_MUST_USE;
/* Returns TT_EUNAVAILABLE for a new pod whose namespace was just marked, until the default quota is
 * enforced. The delay is limited to a few seconds, because the namespace may get no such quota. */
int admission_await_default_quota(const struct tt_admission *admission,
                                  const struct tt_object *object, struct tt_err *err) TT_MUST_USE;
/* Reports whether the namespace of `object` has tenants, or gets them through this write. */
bool admission_has_tenants(struct tt_admission *admission, const struct tt_object *object);

#endif
