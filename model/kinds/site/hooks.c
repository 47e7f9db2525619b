/* The hooks of the site kinds; see model/kinds/area.h. */
#include "model/kinds/site/hooks.h"

static const struct tt_kind_hooks kinds[] = {
    {TT_KIND("site.tutti.dev", "Delivery", "deliveries"),
     .strategy = {.sites = TT_SITE_DELIVERIES, .is_encrypted = true},
     .readiness.has_no_condition = true},
    {TT_KIND("site.tutti.dev", "Site", "sites"),
     .strategy = {.sites = TT_SITE_SELF, .containment = TT_CONTAINMENT_SMALL_EDIT}},
};

static const struct tt_rule *const validators[] = {kinds_validate_site, NULL};

const struct tt_area kinds_area_site = {
    .kinds = kinds,
    .kind_count = sizeof kinds / sizeof kinds[0],
    .validators = validators,
    .cells = kinds_cells_site,
};
