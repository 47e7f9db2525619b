/* Requests a dump of the IPv4 entries and keeps the reply source of those with DNAT. */
#include "agent/network/conntrack.h"

#include <arpa/inet.h>

#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_conntrack_tcp.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>

#include "agent/network/netlink.h"

static uint32_t number_of(struct tt_str value)
{
    uint32_t number = 0;
    if (value.len == sizeof number) {
        memcpy(&number, value.ptr, sizeof number);
    }
    return ntohl(number);
}

static int add_entry(void *ctx, struct tt_str body)
{
    struct tt_str entry = tt_str_skip(body, sizeof(struct nfgenmsg));
    struct tt_str tcp = netlink_find(netlink_find(entry, CTA_PROTOINFO), CTA_PROTOINFO_TCP);
    struct tt_str state = netlink_find(tcp, CTA_PROTOINFO_TCP_STATE);
    /* A half-closed connection is open: its client may be waiting for the response. */
    if (state.len != 1 || state.ptr[0] < TCP_CONNTRACK_SYN_SENT ||
        state.ptr[0] > TCP_CONNTRACK_CLOSE_WAIT ||
        (number_of(netlink_find(entry, CTA_STATUS)) & IPS_DST_NAT) == 0) {
        return TT_OK;
    }
    struct tt_str reply = netlink_find(netlink_find(entry, CTA_TUPLE_REPLY), CTA_TUPLE_IP);
    uint32_t address = number_of(netlink_find(reply, CTA_IP_V4_SRC));
    return tt_map_set(ctx, tt_str((const char *)&address, sizeof address), ctx, NULL);
}

int conntrack_open_endpoints(struct tt_map *addresses, struct tt_err *err)
{
    struct netlink netlink;
    const struct nfgenmsg header = {.nfgen_family = AF_INET};
    int r = netlink_open_netfilter(&netlink, err);
    if (r != TT_OK) {
        return r;
    }
    netlink_begin(&netlink, NFNL_SUBSYS_CTNETLINK << 8 | IPCTNL_MSG_CT_GET, NLM_F_DUMP, &header,
                  sizeof header);
    r = netlink_dump(&netlink, add_entry, addresses, err);
    netlink_close(&netlink);
    return r == TT_OK ? TT_OK : TT_WRAP(err, r, "list the tracked connections");
}
