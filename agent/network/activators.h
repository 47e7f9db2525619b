/* Holds TCP connections to Services whose workload is scaled to zero, and reports connections to
 * the leader through the Services' Activator objects.
 *
 * Ownership: borrows what the config points to; activators_close frees the object later.
 * Thread: the network loop.
 * Errors: logged and retried; clients retransmit in the meantime. */
#ifndef AGENT_NETWORK_ACTIVATORS_H
#define AGENT_NETWORK_ACTIVATORS_H

#include "agent/network/services.h"
#include "api/client/api_client.h"

struct activators;
struct activators_config {
    struct tt_loop *loop;
    struct tt_api_client *client;
    struct services *services;
    struct tt_timer
        *sync; /* started to request that rules are applied and activators_settle runs */
};
struct activators *activators_new(const struct activators_config *config);
void activators_close(struct activators *activators); /* accepts NULL */
/* Records this node's view of the Activator of the Service `ns`/`name`; its spec.phase determines
 * whether new connections are held. A NULL `object` means that it was deleted. `object` is not
 * retained. */
void activators_set(struct activators *activators, struct tt_str ns, struct tt_str name,
                    yyjson_val *object);
/* Forwards the held connections that the rules now route to a pod, refuses those that the rules
 * reject or that have waited for spec.holdSeconds, and sends the reports that are due. Call only
 * while the kernel's rules match the table of Services. */
void activators_settle(struct activators *activators);
/* Calls packets_repair if the device is in use. */
int activators_repair(struct activators *activators, unsigned *changes,
                      struct tt_err *err) TT_MUST_USE;

#endif
