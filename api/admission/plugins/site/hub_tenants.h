/* Marks a site's namespace as having tenants when a hub tenant's object is placed in it (ADR 0753).
 *
 * Ownership: borrows; allocates in the arena of the struct tt_admission.
 * Thread: any.
 * Errors: TT_ETOOLARGE; TT_ECONFLICT; TT_EUNAVAILABLE. */
#ifndef API_ADMISSION_PLUGINS_SITE_HUB_TENANTS_H
#define API_ADMISSION_PLUGINS_SITE_HUB_TENANTS_H

#include "api/admission/context.h"

/* Reports whether the namespace of `object` has tenants, or gets them through this write. */
bool admission_has_tenants(struct tt_admission *admission, const struct tt_object *object);

#endif
