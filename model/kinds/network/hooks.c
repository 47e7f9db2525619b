/* The hooks of the network kinds; see model/kinds/area.h. */
#include "model/kinds/network/hooks.h"

static const struct tt_kind_hooks kinds[] = {
    {TT_KIND("discovery.k8s.io", "EndpointSlice", "endpointslices"),
     .strategy.agents = TT_AGENT_READER},
    {TT_KIND("network.tutti.dev", "NetworkIsolation", "networkisolations"),
     .strategy.agents = TT_AGENT_READER, .readiness.has_no_condition = true},
    {TT_KIND("network.tutti.dev", "AddressPool", "addresspools"),
     .readiness.has_no_condition = true},
    {TT_KIND("network.tutti.dev", "VirtualHost", "virtualhosts"),
     .strategy.agents = TT_AGENT_READER, .readiness.has_no_condition = true},
    {TT_KIND("network.tutti.dev", "Activator", "activators"), .strategy.agents = TT_AGENT_REPORTER,
     .readiness.has_no_condition = true},
};

static const struct tt_rule *const validators[] = {kinds_validate_network, kinds_validate_ingress,
                                                   NULL};

const struct tt_area kinds_area_network = {
    .kinds = kinds,
    .kind_count = sizeof kinds / sizeof kinds[0],
    .validators = validators,
    .cells = kinds_cells_network,
};
