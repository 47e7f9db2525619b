/* The hooks of the cost kinds; see model/kinds/area.h. */
#include "model/kinds/cost/hooks.h"

static const struct tt_kind_hooks kinds[] = {
    {TT_KIND("cost.tutti.dev", "ScalingBound", "scalingbounds"),
     .strategy.containment = TT_CONTAINMENT_SAFETY, .readiness.has_no_condition = true},
    {TT_KIND("cost.tutti.dev", "PriceBook", "pricebooks"), .readiness.has_no_condition = true},
};

static const struct tt_rule *const validators[] = {kinds_validate_idle, kinds_validate_schedule,
                                                   kinds_validate_price, kinds_validate_source,
                                                   NULL};

const struct tt_area kinds_area_cost = {
    .kinds = kinds,
    .kind_count = sizeof kinds / sizeof kinds[0],
    .validators = validators,
};
