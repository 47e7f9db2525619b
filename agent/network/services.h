/* What the servers say of services and of where they lead, as the node's packet rules need it.
 *
 * Fed with the objects of two watches; apply turns what changed into sections of the ruleset. An
 * address that no packet from outside may reach (loopback, link-local, multicast) is left out,
 * whoever wrote it. Ownership: keeps what it was told in a short form. Thread: one. Errors: those
 * of ruleset.h. */
#ifndef AGENT_NETWORK_SERVICES_H
#define AGENT_NETWORK_SERVICES_H

#include "agent/network/ruleset.h"
#include "lib/json/json.h"

struct services;
struct services *services_new(void);
void services_free(struct services *services); /* NULL is fine */
/* object NULL: it is gone. */
void services_set(struct services *services, struct tt_str ns, struct tt_str name,
                  yyjson_val *object);
void services_set_slice(struct services *services, struct tt_str ns, struct tt_str name,
                        yyjson_val *object);
/* What a service's name stands for. */
struct services_name {
    uint32_t address;       /* 0: none, its endpoints count */
    const char *other_name; /* of an ExternalName; NULL: none; borrowed until the next set */
};
bool services_find(const struct services *services, struct tt_str ns, struct tt_str name,
                   struct services_name *ret_name); /* false: there is none */
/* Addresses of the ready endpoints: of all, or of those with this hostname. Returns how many. */
size_t services_endpoints(const struct services *services, struct tt_str ns, struct tt_str name,
                          struct tt_str host, uint32_t *out, size_t count_max);
/* Where a service's port leads, by the port's name: to its address, or, of one without, to each
 * ready endpoint. Returns how many. */
struct services_target {
    uint32_t address; /* of the service, or of the endpoint */
    uint16_t port;    /* where it listens there */
    const char *host; /* hostname of the endpoint; NULL: none; borrowed until the next set */
};
/* As a name asks for it. */
struct services_port {
    struct tt_str name, protocol; /* "http", "tcp" */
};
size_t services_targets(const struct services *services, struct tt_str ns, struct tt_str name,
                        const struct services_port *port, struct services_target *out,
                        size_t count_max);
enum { SERVICES_VARIABLES_MAX = 2048 };
/* What containers are told of services in their environment, as lines "NAME=VALUE", at most so
 * many: of the API's and, unless it is "", of the namespace's with an address, by name. Returns how
 * many services had no room. */
size_t services_variables(const struct services *services, struct tt_str ns, struct tt_buf *out);
/* A service with an address leads to this endpoint. */
bool services_lead_to(const struct services *services, uint32_t address);
/* "namespace/name" of the Service with this address; NULL: nobody has it. Borrowed. */
const char *services_owner(const struct services *services, uint32_t address);
/* There is something to apply. */
bool services_are_behind(const struct services *services);
/* is_new: the ruleset knows nothing yet. The caller commits. */
int services_apply(struct services *services, struct ruleset *rules, const char *table, bool is_new,
                   struct tt_err *err) TT_MUST_USE;

#endif
