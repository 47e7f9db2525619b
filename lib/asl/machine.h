/* The internal representation of a validated definition.
 *
 * Ownership: as in asl.h.
 * Thread: any; immutable.
 * Errors: as in asl.h. */
#ifndef LIB_ASL_MACHINE_H
#define LIB_ASL_MACHINE_H

#include "lib/asl/asl.h"

struct tt_asl_machine {
    struct tt_arena *arena; /* owned; holds root */
    yyjson_mut_val *root;   /* {"StartAt", "States", ...} */
    bool uses_context;      /* the definition contains "$$" */
};

/* Returns the {"StartAt", "States"} object that a Map state runs for each item. */
static inline yyjson_mut_val *asl_item_processor(yyjson_mut_val *map)
{
    yyjson_mut_val *processor = tt_json_member(map, TT_STR("ItemProcessor"));
    return processor != NULL ? processor : tt_json_member(map, TT_STR("Iterator"));
}

#endif
