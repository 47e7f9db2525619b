/* Generates the nftables commands of one Service.
 *
 * Ownership: arguments are borrowed.
 * Thread: the network thread.
 * Errors: an overflow is recorded in the buffers. */
#ifndef AGENT_NETWORK_PROXY_RULES_H
#define AGENT_NETWORK_PROXY_RULES_H

#include "agent/network/proxy/table.h"

struct service_scripts {
    struct tt_buf add;    /* commands that add the section */
    struct tt_buf remove; /* commands that delete it */
    size_t size;          /* of `add`, plus the equivalent cost of its chains and maps */
};
/* Initializes `out` with the commands that add and delete the Service's rules in `table`; the
 * caller calls service_scripts_fini. Without `with_addresses`, omits the external addresses and the
 * health check port. Both scripts are empty if the Service has no cluster IP or belongs to another
 * proxy. */
void service_rules_write(const struct services *services, const struct service *service,
                         const char *table, bool with_addresses, struct service_scripts *out);
void service_scripts_fini(struct service_scripts *scripts);
/* Returns a hash of the addresses and ports for which the Service's rules can add map elements. */
uint64_t service_rules_frontends(const struct service *service);
/* Returns what the rules do with a new connection to `port`, ignoring Local traffic policies.
 * SERVICES_HOLD applies to TCP only: in the mode SERVICES_HOLD_ALL, or SERVICES_HOLD_UNTIL_READY
 * without a ready endpoint. Otherwise returns SERVICES_FORWARD if the port has a ready or
 * terminating endpoint, and SERVICES_REFUSE if not. */
enum services_route service_rules_route(const struct service *service, const struct port *port);

#endif
