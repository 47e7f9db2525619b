/* Lets a site recognize a Delivery that a restore of the hub has set back (ADR 0916).
 *
 * Ownership: borrows.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_SITE_GENERATION_H
#define MODEL_KINDS_SITE_GENERATION_H

#include "lib/json/json.h"

/* The site agent sets it to "UID/GENERATION/RESTORED" when it writes an object that can hold data.
 * RESTORED is the Delivery's TT_RESTORED_GENERATION_ANNOTATION, and may be empty. */
#define TT_APPLIED_GENERATION_ANNOTATION "site.tutti.dev/applied-generation"
/* The hub sets it to "EPOCH/GENERATION" when it first updates a Delivery after a restore or a
 * recovery. EPOCH identifies that event, and GENERATION is the one that the Delivery had then. */
#define TT_RESTORED_GENERATION_ANNOTATION "site.tutti.dev/restored-generation"

/* Returns the Delivery's TT_RESTORED_GENERATION_ANNOTATION, or "". */
static inline struct tt_str tt_delivery_restored(yyjson_val *delivery)
{
    yyjson_val *annotations = tt_json_get(delivery, "metadata.annotations");
    return tt_json_str_of(yyjson_obj_get(annotations, TT_RESTORED_GENERATION_ANNOTATION));
}

#endif
