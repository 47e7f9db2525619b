/* The annotation that tells a site that a namespace has tenants on the hub (ADR 0753).
 *
 * Ownership: borrows.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_SITE_TENANTS_H
#define MODEL_KINDS_SITE_TENANTS_H

#include "lib/json/json.h"

/* The hub sets it to "true" on a Delivery, and the site agent copies it to the placed object. */
#define TT_HUB_TENANTS_ANNOTATION "site.tutti.dev/tenants"

/* Reports whether the Delivery comes from a namespace with tenants. */
static inline bool tt_delivery_has_tenants(yyjson_val *delivery)
{
    yyjson_val *annotations = tt_json_get(delivery, "metadata.annotations");
    return yyjson_equals_str(yyjson_obj_get(annotations, TT_HUB_TENANTS_ANNOTATION), "true");
}

#endif
