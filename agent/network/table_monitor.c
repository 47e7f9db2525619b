/* Notifications report every kind of change, but are lost during the owner's transactions and when
 * the socket overflows. The table's handle and its canary chain then still reveal that the table
 * was deleted, flushed or loaded from a file. Packets change neither, and cause no notification. */
#include "agent/network/table_monitor.h"

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>

static const struct nfgenmsg header = {.nfgen_family = NFPROTO_IPV4};

static int read_handle(void *ctx, struct tt_str body)
{
    struct tt_str handle = netlink_find(tt_str_skip(body, sizeof header), NFTA_TABLE_HANDLE);
    if (handle.len == sizeof(uint64_t)) {
        memcpy(ctx, handle.ptr, handle.len);
    }
    return TT_OK;
}

static int count_rule(void *ctx, struct tt_str body)
{
    (void)body;
    ++*(size_t *)ctx;
    return TT_OK;
}

static void inspect_table(struct table_monitor *monitor)
{
    struct netlink netlink;
    uint64_t handle = 0;
    size_t rules = 0;
    if (netlink_open_netfilter(&netlink, NULL) != TT_OK) {
        return;
    }
    netlink_begin(&netlink, NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_GETTABLE, 0, &header,
                  sizeof header);
    netlink_text(&netlink, NFTA_TABLE_NAME, monitor->table);
    int r = netlink_dump(&netlink, read_handle, &handle, NULL);
    if (r == TT_OK) {
        netlink_begin(&netlink, NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_GETRULE, NLM_F_DUMP, &header,
                      sizeof header);
        netlink_text(&netlink, NFTA_RULE_TABLE, monitor->table);
        netlink_text(&netlink, NFTA_RULE_CHAIN, TABLE_CANARY);
        r = netlink_dump(&netlink, count_rule, &rules, NULL);
    }
    netlink_close(&netlink);
    monitor->handle = monitor->handle != 0 ? monitor->handle : handle;
    monitor->is_changed |=
        r == TT_ENOTFOUND || (r == TT_OK && (handle != monitor->handle || rules != 1));
}

/* Handles a notification. All kinds of object have their table's name in the same attribute. */
static int notified(void *ctx, struct tt_str body)
{
    struct table_monitor *monitor = ctx;
    int type = NFNL_MSG_TYPE(netlink_type(body));
    if (type == NFT_MSG_NEWCHAIN || type == NFT_MSG_NEWRULE || type == NFT_MSG_NEWSET ||
        type == NFT_MSG_NEWSETELEM || type == NFT_MSG_NEWOBJ) {
        return TT_OK; /* an administrator may add a rule, for example to trace packets */
    }
    struct tt_str name = netlink_find(tt_str_skip(body, sizeof header), NFTA_TABLE_NAME);
    monitor->is_changed |= tt_str_eq(name, tt_str(monitor->table, strlen(monitor->table) + 1)) &&
                           body.ptr[0] == NFPROTO_IPV4;
    return TT_OK;
}

void table_monitor_init(struct table_monitor *monitor, const char *table)
{
    *monitor = (struct table_monitor){.table = table, .notifications.fd = -1};
}

void table_monitor_fini(struct table_monitor *monitor)
{
    netlink_close(&monitor->notifications);
}

void table_monitor_pause(struct table_monitor *monitor)
{
    if (!netlink_subscribe(&monitor->notifications, 0)) {
        netlink_close(&monitor->notifications);
    }
    (void)netlink_drain(&monitor->notifications, notified, monitor); /* sets is_changed */
}

void table_monitor_resume(struct table_monitor *monitor)
{
    struct netlink *netlink = &monitor->notifications;
    if (netlink->fd >= 0 || netlink_open_netfilter(netlink, NULL) == TT_OK) {
        (void)netlink_subscribe(netlink, 1U << (NFNLGRP_NFTABLES - 1)); /* the canary remains */
    }
}

void table_monitor_reset(struct table_monitor *monitor)
{
    monitor->handle = 0;
    monitor->is_changed = false;
    inspect_table(monitor);
}

bool table_monitor_check(struct table_monitor *monitor)
{
    (void)netlink_drain(&monitor->notifications, notified, monitor); /* sets is_changed */
    inspect_table(monitor);
    return monitor->is_changed;
}
