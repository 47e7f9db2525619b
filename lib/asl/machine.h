/* A checked definition as the rest of the language sees it.
 *
 * Ownership: as asl.h. Thread: any, it does not change. Errors: as asl.h. */
#ifndef LIB_ASL_MACHINE_H
#define LIB_ASL_MACHINE_H

#include "lib/asl/asl.h"

struct tt_asl_machine {
    struct tt_arena *arena; /* owned; holds all below */
    yyjson_mut_val *root;   /* {"StartAt", "States", …} */
    bool uses_context;      /* "$$" occurs in it */
};

/* What a Map runs for each item: {"StartAt", "States"}. */
static inline yyjson_mut_val *asl_item_processor(yyjson_mut_val *map)
{
    yyjson_mut_val *processor = tt_json_member(map, TT_STR("ItemProcessor"));
    return processor != NULL ? processor : tt_json_member(map, TT_STR("Iterator"));
}

#endif
