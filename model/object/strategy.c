/* The strategies are defined with their kinds, in model/kinds/AREA/hooks.c. */
#include "model/object/strategy.h"

#include "model/kinds/area.h"

const struct tt_strategy *tt_strategy_of(struct tt_str group, struct tt_str resource)
{
    return &tt_hooks_by_resource(group, resource)->strategy;
}

const struct tt_strategy *tt_kind_strategy(const struct tt_kind *kind)
{
    return &tt_kind_hooks(kind)->strategy;
}
