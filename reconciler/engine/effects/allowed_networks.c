#include "reconciler/engine/effects/allowed_networks.h"

#include "api/admission/capacity.h"
#include "base/networks.h"
#include "model/kinds/core/system_namespace.h"
#include "reconciler/engine/effects/effects.h"

char *tt_allowed_networks_copy(const struct tt_effect_call *call)
{
    const struct tt_str name = TT_STR(TT_NETWORKS_ANNOTATION);
    TT_AUTO(tt_version) version = tt_store_version(call->config->store);
    if (!tt_capacity_has_tenants(version, call->ns)) {
        return NULL;
    }
    struct tt_str list = tt_namespace_annotation(version, call->ns, name);
    if (list.len == 0) {
        list = tt_namespace_annotation(version, TT_STR(TT_SYSTEM_NAMESPACE), name);
    }
    return tt_str_xdup(list.len > 0 ? list : TT_STR("public,private")); /* an upgraded cluster */
}
