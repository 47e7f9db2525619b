/* Checks and formats the addresses of LoadBalancerBackends.
 *
 * Ownership: results are static, or in the given arena or backend.
 * Thread: any.
 * Errors: none. */
#ifndef RECONCILER_INFRASTRUCTURE_BALANCER_ADDRESS_H
#define RECONCILER_INFRASTRUCTURE_BALANCER_ADDRESS_H

#include "lib/json/json.h"

/* Returns why the HAProxy of the LoadBalancer `balancer` must not connect to `ip`, or NULL if it
 * may. AWS checks the addresses of its targets itself. */
const char *balancer_address_error(yyjson_val *balancer, struct tt_str ip);
/* Returns spec.address of the backend, in canonical form if it is an IP address. */
struct tt_str balancer_ip(struct tt_arena *arena, yyjson_val *backend);
/* Formats the backend's desired address as the load balancer reports it. Returns "" if spec.address
 * is not an IP address. */
struct tt_str balancer_address(struct tt_arena *arena, yyjson_val *backend);

#endif
