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
    bool uses_context;      /* the definition reads "$$" or $states.context */
    bool has_jsonata;       /* some state uses JSONata */
};

/* Returns the {"StartAt", "States"} object that a Map state runs for each item. */
static inline yyjson_mut_val *asl_item_processor(yyjson_mut_val *map)
{
    yyjson_mut_val *processor = tt_json_member(map, TT_STR("ItemProcessor"));
    return processor != NULL ? processor : tt_json_member(map, TT_STR("Iterator"));
}

/* Reports whether `state` uses JSONata. The default is the language of the whole definition, not
 * that of an enclosing state. */
static inline bool asl_uses_jsonata(yyjson_mut_val *root, yyjson_mut_val *state)
{
    yyjson_mut_val *own = tt_json_member(state, TT_STR("QueryLanguage"));
    return yyjson_mut_equals_str(own != NULL ? own : tt_json_member(root, TT_STR("QueryLanguage")),
                                 "JSONata");
}

static inline bool asl_is_distributed(yyjson_mut_val *map)
{
    return tt_str_eq_c(tt_json_mut_get_str(asl_item_processor(map), "ProcessorConfig.Mode"),
                       "DISTRIBUTED");
}

#endif
