/* Detects changes that other programs make to an nftables table in the ip family (ADR 0798).
 * Additions do not count as changes, unless they duplicate the canary.
 *
 * Ownership: borrows the table's name; table_monitor_fini releases the socket.
 * Thread: a single thread.
 * Errors: none; a table that cannot be read counts as unchanged. */
#ifndef AGENT_NETWORK_TABLE_MONITOR_H
#define AGENT_NETWORK_TABLE_MONITOR_H

#include "agent/network/netlink.h"

#define TABLE_CANARY "canary" /* a chain in which the table's owner keeps exactly one rule */

struct table_monitor {
    const char *table;
    struct netlink notifications; /* fd -1 = not open */
    uint64_t handle;              /* of the table that the owner created; 0 = unknown */
    bool is_changed;
};
void table_monitor_init(struct table_monitor *monitor, const char *table);
void table_monitor_fini(struct table_monitor *monitor);
/* Suspends the notifications for the owner's transactions, until table_monitor_resume. */
void table_monitor_pause(struct table_monitor *monitor);
void table_monitor_resume(struct table_monitor *monitor);
/* Records that the owner has replaced the table. */
void table_monitor_reset(struct table_monitor *monitor);
/* Reports whether another program has changed the table since table_monitor_reset. */
bool table_monitor_check(struct table_monitor *monitor);

#endif
