/* Lets a site recognize a Delivery that a restore of the hub has set back (ADR 0916).
 *
 * Ownership: borrows.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_SITE_GENERATION_H
#define MODEL_KINDS_SITE_GENERATION_H

#include "lib/json/json.h"

/* The site agent sets it to "UID/GENERATION" of the Delivery when it writes an object that can hold
 * data. */
#define TT_APPLIED_GENERATION_ANNOTATION "site.tutti.dev/applied-generation"
/* The hub sets it on a Delivery whose later generations only failed over or scaled its object. */
#define TT_OBJECT_GENERATION_ANNOTATION "site.tutti.dev/object-generation"

/* Returns the generation in which the Delivery received the current version of its object. */
static inline int64_t tt_delivery_object_generation(yyjson_val *delivery)
{
    yyjson_val *annotations = tt_json_get(delivery, "metadata.annotations");
    int64_t generation;
    return tt_str_to_i64(
               tt_json_str_of(yyjson_obj_get(annotations, TT_OBJECT_GENERATION_ANNOTATION)),
               &generation)
               ? generation
               : tt_json_get_i64(delivery, "metadata.generation", 0);
}

#endif
