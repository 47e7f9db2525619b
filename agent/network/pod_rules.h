/* Generates the nftables rules for a node's pods: outgoing traffic and host ports.
 *
 * Ownership: arguments are borrowed.
 * Thread: any.
 * Errors: as in ruleset.h. */
#ifndef AGENT_NETWORK_POD_RULES_H
#define AGENT_NETWORK_POD_RULES_H

#include "agent/network/attachments.h"
#include "agent/network/ruleset.h"

enum { POD_RULES_TABLE_SIZE = 200 };

/* Formats the name of the node's nftables table, "tutti-NODE", truncated to fit. */
void pod_rules_table(const char *node_name, char out[POD_RULES_TABLE_SIZE]);
/* Deletes the tables that agents with other node names have left, and logs a failure. Call only
 * after locks_acquire_network. */
void pod_rules_delete_stale_tables(struct ruleset *ruleset);
/* Appends the nftables commands that create the base sets, maps and chains of `table`, for a node
 * with the pod CIDR `range` and the IPv4 address `gateway`, in host byte order. */
void pod_rules_base(const char *table, struct tt_cidr range, uint32_t gateway, struct tt_buf *out);
/* Records the pod's nftables rules for host ports and hairpin traffic, under its sandbox ID, for
 * the next ruleset_commit. */
int pod_rules_put(struct ruleset *ruleset, const char *table, const struct attachment *pod,
                  struct tt_err *err) TT_MUST_USE;
void pod_rules_drop(struct ruleset *ruleset, struct tt_str sandbox);

#endif
