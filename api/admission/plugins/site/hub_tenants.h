/* Marks a site's namespace as having tenants when a hub tenant's object is placed in it (ADR 0753).
 *
 * Ownership: borrows; allocates in the arena of the struct tt_admission.
 * Thread: any.
 * Errors: TT_EFORBIDDEN; TT_ETOOLARGE; TT_ECONFLICT; TT_EUNAVAILABLE. */
#ifndef API_ADMISSION_PLUGINS_SITE_HUB_TENANTS_H
#define API_ADMISSION_PLUGINS_SITE_HUB_TENANTS_H

#include "api/admission/context.h"

/* Adds the annotation of the Namespace of the placed object `ref` to admission->extra_ops, unless
 * it is a system namespace or has a value. Returns TT_EFORBIDDEN unless the caller may create pods
 * there, or may update the object and either is the site agent or would change nothing. */
int tt_admit_hub_tenants(struct tt_admission *admission, const struct tt_object_ref *ref,
                         struct tt_err *err) TT_MUST_USE;
/* Reports whether the namespace of `object` has tenants, or gets them through this write. */
bool admission_has_tenants(struct tt_admission *admission, const struct tt_object *object);

#endif
