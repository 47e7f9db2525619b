/* Registers the controllers of this folder. */
#include "reconciler/sites/sites.h"

static const struct tt_controller_entry controllers[] = {
    {TT_ENGINE_SITES, .create = tt_site_controller_new},
    {TT_ENGINE_SITES, .create = tt_placement_controller_new},
    {TT_ENGINE_SITES, .create = tt_placed_retention_controller_new},
};

const struct tt_domain tt_sites_domain = {TT_DOMAIN_CONTROLLERS(controllers)};
