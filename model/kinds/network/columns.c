/* Computed table cells of the network kinds. */
#include "model/kinds/network/hooks.h"

enum { HOSTS_SHOWN = 3 };

static void hosts(struct cell *cell)
{
    yyjson_val *rules = tt_json_get(cell->root, "spec.rules");
    yyjson_val *rule;
    size_t i, n, shown = 0;
    yyjson_arr_foreach(rules, i, n, rule)
    {
        struct tt_str host = tt_json_get_str(rule, "host");
        if (shown == HOSTS_SHOWN) {
            tt_buf_printf(cell->buf, " + %zu more...", n - HOSTS_SHOWN);
            return;
        }
        if (host.len > 0) {
            tt_buf_c(cell->buf, shown++ > 0 ? "," : "");
            tt_buf_str(cell->buf, host);
        }
    }
    tt_buf_c(cell->buf, shown == 0 ? "*" : "");
}

static void address(struct cell *cell)
{
    yyjson_val *ingress;
    size_t i, n, shown = 0;
    yyjson_arr_foreach(tt_json_get(cell->root, "status.loadBalancer.ingress"), i, n, ingress)
    {
        struct tt_str ip = tt_json_get_str(ingress, "ip");
        tt_buf_c(cell->buf, shown++ > 0 ? "," : "");
        tt_buf_str(cell->buf, ip.len > 0 ? ip : tt_json_get_str(ingress, "hostname"));
    }
}

static void ports(struct cell *cell)
{
    bool has_certificates = yyjson_arr_size(tt_json_get(cell->root, "spec.tls")) > 0;
    tt_buf_c(cell->buf, has_certificates ? "80, 443" : "80");
}

static void parameters(struct cell *cell)
{
    yyjson_val *ref = tt_json_get(cell->root, "spec.parameters");
    struct tt_str group = tt_json_get_str(ref, "apiGroup");
    if (ref == NULL) {
        tt_buf_c(cell->buf, "<none>");
        return;
    }
    tt_buf_printf(cell->buf, "%.*s%s%.*s/%.*s", TT_STR_ARG(tt_json_get_str(ref, "kind")),
                  group.len > 0 ? "." : "", TT_STR_ARG(group),
                  TT_STR_ARG(tt_json_get_str(ref, "name")));
}

static void slice_ports(struct cell *cell)
{
    yyjson_val *port;
    size_t i, n, shown = 0;
    yyjson_arr_foreach(tt_json_get(cell->root, "ports"), i, n, port)
    {
        if (table_cell_next_item(cell, &shown)) {
            tt_buf_printf(cell->buf, "%lld", (long long)tt_json_get_i64(port, "port", 0));
        }
    }
    if (shown == 0) {
        tt_buf_c(cell->buf, "<unset>");
    }
}

static void slice_endpoints(struct cell *cell)
{
    yyjson_val *endpoint;
    size_t i, n, shown = 0;
    yyjson_arr_foreach(tt_json_get(cell->root, "endpoints"), i, n, endpoint)
    {
        if (table_cell_next_item(cell, &shown)) {
            yyjson_val *addresses = yyjson_obj_get(endpoint, "addresses");
            tt_buf_str(cell->buf, tt_json_str_of(yyjson_arr_get_first(addresses)));
        }
    }
    if (shown == 0) {
        tt_buf_c(cell->buf, "<unset>");
    }
}

static void policy_pods(struct cell *cell)
{
    table_cell_selector(cell, "spec.podSelector");
}

const struct cell_rendering kinds_cells_network[] = {
    {"#ingressHosts", hosts},     {"#ingressAddress", address},
    {"#ingressPorts", ports},     {"#classParameters", parameters},
    {"#slicePorts", slice_ports}, {"#sliceEndpoints", slice_endpoints},
    {"#policyPods", policy_pods}, {.name = NULL},
};
