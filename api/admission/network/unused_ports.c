/* Uses the messages of Kubernetes, which also accepts node ports for the type ExternalName. */
#include "api/admission/network/unused_ports.h"

#include "model/kinds/core/service_range.h"
#include "model/kinds/network/service_address.h"

static bool is_node_port(int64_t number)
{
    return number >= TT_NODE_PORT_FIRST && number <= TT_NODE_PORT_LAST;
}

int admission_check_unused_ports(const struct tt_admission *admission,
                                 const struct tt_object *service, yyjson_mut_val *old,
                                 struct tt_err *err)
{
    yyjson_mut_val *spec = tt_json_mut_get(service->root, "spec"), *port;
    if (admission->subject == NULL) {
        return TT_OK;
    }
    int64_t number = tt_json_mut_get_i64(spec, "healthCheckNodePort", 0);
    if (number != 0 && !tt_service_has_health_check(spec) &&
        number != tt_json_mut_get_i64(old, "spec.healthCheckNodePort", 0)) {
        return TT_FAIL(err, TT_EINVALID,
                       "spec.healthCheckNodePort: Invalid value: %lld: may only be set when `type` "
                       "is 'LoadBalancer' and `externalTrafficPolicy` is 'Local'",
                       (long long)number);
    }
    if (!tt_str_eq_c(tt_json_mut_get_str(spec, "type"), "ClusterIP")) {
        return TT_OK;
    }
    bool is_stored[TT_NODE_PORT_LAST - TT_NODE_PORT_FIRST + 1] = {false};
    size_t index, count;
    yyjson_mut_arr_foreach(tt_json_mut_get(old, "spec.ports"), index, count, port)
    {
        number = tt_json_mut_get_i64(port, "nodePort", 0);
        if (is_node_port(number)) {
            is_stored[number - TT_NODE_PORT_FIRST] = true;
        }
    }
    yyjson_mut_arr_foreach(tt_json_mut_get(spec, "ports"), index, count, port)
    {
        number = tt_json_mut_get_i64(port, "nodePort", 0);
        if (number != 0 && !(is_node_port(number) && is_stored[number - TT_NODE_PORT_FIRST])) {
            return TT_FAIL(err, TT_EINVALID,
                           "spec.ports[%zu].nodePort: Forbidden: may not be used when `type` is "
                           "'ClusterIP'",
                           index);
        }
    }
    return TT_OK;
}
