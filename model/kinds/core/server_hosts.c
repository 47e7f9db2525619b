#include "model/kinds/core/server_hosts.h"

#include "base/buf.h"
#include "model/kinds/core/service_range.h"

static bool contains_host(struct tt_str hosts, struct tt_str name)
{
    struct tt_str one;
    while (tt_str_cut(&hosts, ',', &one)) {
        if (tt_str_eq(one, name)) {
            return true;
        }
    }
    return false;
}

int tt_server_hosts(const char *hosts, char ret_hosts[TT_SERVER_HOSTS_SIZE], struct tt_err *err)
{
    char address[TT_IPV4_TEXT_SIZE];
    tt_ipv4_format(TT_SERVICE_API, address);
    const struct tt_str given = tt_str_c(hosts != NULL ? hosts : "");
    const struct tt_str names[] = {
        TT_STR("kubernetes"), TT_STR("kubernetes.default"), TT_STR("kubernetes.default.svc"),
        TT_STR("kubernetes.default.svc.cluster.local"), tt_str_c(address)};
    TT_AUTO_BUF struct tt_buf all;
    tt_buf_init(&all, TT_SERVER_HOSTS_SIZE - 1);
    tt_buf_append(&all, given.ptr, given.len);
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (!contains_host(given, names[i])) {
            tt_buf_printf(&all, "%s%.*s", all.len > 0 ? "," : "", TT_STR_ARG(names[i]));
        }
    }
    if (!tt_buf_ok(&all)) {
        return TT_FAIL(err, TT_ETOOLARGE, "too many server host names and addresses");
    }
    memcpy(ret_hosts, all.ptr, all.len);
    ret_hosts[all.len] = '\0';
    return TT_OK;
}
