/* The annotations that tell a site that a namespace has tenants on the hub (ADR 0753), and what the
 * hub has authorized for their Stacks (ADR 0847).
 *
 * Ownership: borrows.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_SITE_TENANTS_H
#define MODEL_KINDS_SITE_TENANTS_H

#include "lib/json/json.h"

/* The hub sets it to "true" on a Delivery, and the site agent copies it to the placed object. */
#define TT_HUB_TENANTS_ANNOTATION "site.tutti.dev/tenants"
/* The hub sets it on the Delivery of a Stack, a workflow or a Service, and the site agent writes
 * the object within that scope (api/auth/scope.h). */
#define TT_DELIVERY_SCOPE_ANNOTATION "site.tutti.dev/scope"
/* The site's endpoint that marks the namespace of an existing placed object (ADR 0762). */
#define TT_HUB_TENANTS_PATH "/tutti/v1/hub-tenants"

/* Reports whether the Delivery comes from a namespace with tenants. */
static inline bool tt_delivery_has_tenants(yyjson_val *delivery)
{
    yyjson_val *annotations = tt_json_get(delivery, "metadata.annotations");
    return yyjson_equals_str(yyjson_obj_get(annotations, TT_HUB_TENANTS_ANNOTATION), "true");
}

/* Returns the scope of the Delivery's object, or "" if it has none. */
static inline struct tt_str tt_delivery_scope(yyjson_val *delivery)
{
    yyjson_val *annotations = tt_json_get(delivery, "metadata.annotations");
    return tt_json_str_of(yyjson_obj_get(annotations, TT_DELIVERY_SCOPE_ANNOTATION));
}

/* Sets an annotation, or removes it if `value` is empty. Returns false if the arena is full. */
static inline bool tt_delivery_annotate(yyjson_mut_doc *doc, yyjson_mut_val *object,
                                        const char *name, struct tt_str value)
{
    const char *path = "metadata.annotations";
    yyjson_mut_val *annotations = tt_json_mut_get(object, path);
    if (value.len == 0) {
        (void)tt_json_remove(annotations, tt_str_c(name)); /* may be absent */
        return true;
    }
    return (annotations != NULL || tt_json_set(doc, object, path, yyjson_mut_obj(doc))) &&
           tt_json_put_str(doc, tt_json_mut_get(object, path), tt_str_c(name), value);
}

/* Sets or removes TT_HUB_TENANTS_ANNOTATION in a Delivery or placed object. Returns false if the
 * arena is full. */
static inline bool tt_hub_tenants_set(yyjson_mut_doc *doc, yyjson_mut_val *object, bool has_tenants)
{
    return tt_delivery_annotate(doc, object, TT_HUB_TENANTS_ANNOTATION,
                                tt_str_c(has_tenants ? "true" : ""));
}

#endif
