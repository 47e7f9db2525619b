/* The hooks of the kinds of events.tutti.dev; see model/kinds/area.h. */
#include "model/kinds/events/hooks.h"

static const struct tt_kind_hooks kinds[] = {
    {TT_KIND("events.tutti.dev", "Topic", "topics"), .readiness.has_no_condition = true},
};

static const struct tt_rule *const validators[] = {kinds_validate_events,
                                                   kinds_validate_workflow_schedule, NULL};

const struct tt_area kinds_area_events = {
    .kinds = kinds,
    .kind_count = sizeof kinds / sizeof kinds[0],
    .validators = validators,
    .cells = kinds_cells_events,
};
