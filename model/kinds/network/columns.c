/* Cells of Ingresses and IngressClasses. */
#include "model/render/table_cells.h"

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
    yyjson_val *place;
    size_t i, n, shown = 0;
    yyjson_arr_foreach(tt_json_get(cell->root, "status.loadBalancer.ingress"), i, n, place)
    {
        struct tt_str ip = tt_json_get_str(place, "ip");
        tt_buf_c(cell->buf, shown++ > 0 ? "," : "");
        tt_buf_str(cell->buf, ip.len > 0 ? ip : tt_json_get_str(place, "hostname"));
    }
}

static void ports(struct cell *cell)
{
    bool has_certificates = yyjson_arr_size(tt_json_get(cell->root, "spec.tls")) > 0;
    tt_buf_c(cell->buf, has_certificates ? "80, 443" : "80");
}

static void parameters(struct cell *cell)
{
    yyjson_val *of = tt_json_get(cell->root, "spec.parameters");
    struct tt_str group = tt_json_get_str(of, "apiGroup");
    if (of == NULL) {
        tt_buf_c(cell->buf, "<none>");
        return;
    }
    tt_buf_printf(cell->buf, "%.*s%s%.*s/%.*s", TT_STR_ARG(tt_json_get_str(of, "kind")),
                  group.len > 0 ? "." : "", TT_STR_ARG(group),
                  TT_STR_ARG(tt_json_get_str(of, "name")));
}

const struct cell_rendering table_ingress_cells[] = {
    {"#ingressHosts", hosts},
    {"#ingressAddress", address},
    {"#ingressPorts", ports},
    {"#classParameters", parameters},
};
const size_t table_ingress_cells_count = sizeof table_ingress_cells / sizeof table_ingress_cells[0];
