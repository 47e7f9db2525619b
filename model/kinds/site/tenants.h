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
/* The site's endpoint that marks the namespace of an existing placed object (ADR 0762). */
#define TT_HUB_TENANTS_PATH "/tutti/v1/hub-tenants"

/* Reports whether the Delivery comes from a namespace with tenants. */
static inline bool tt_delivery_has_tenants(yyjson_val *delivery)
{
    yyjson_val *annotations = tt_json_get(delivery, "metadata.annotations");
    return yyjson_equals_str(yyjson_obj_get(annotations, TT_HUB_TENANTS_ANNOTATION), "true");
}

/* Sets or removes the annotation of a Delivery or placed object. Returns false if the arena is
 * full. */
static inline bool tt_hub_tenants_set(yyjson_mut_doc *doc, yyjson_mut_val *object, bool has_tenants)
{
    const char *path = "metadata.annotations";
    const struct tt_str name = TT_STR(TT_HUB_TENANTS_ANNOTATION);
    yyjson_mut_val *annotations = tt_json_mut_get(object, path);
    if (!has_tenants) {
        (void)tt_json_remove(annotations, name); /* may be absent */
        return true;
    }
    return (annotations != NULL || tt_json_set(doc, object, path, yyjson_mut_obj(doc))) &&
           tt_json_put_str(doc, tt_json_mut_get(object, path), name, TT_STR("true"));
}

#endif
