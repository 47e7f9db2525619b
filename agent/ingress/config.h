/* Generates the configuration of HAProxy from VirtualHosts (ADR 0439).
 *
 * The configuration file is constant apart from the listen address. Values from users appear only
 * in the map file and in the certificate list, and are validated again here.
 *
 * Ownership: arguments are borrowed; release the buffers with ingress_config_fini.
 * Thread: any.
 * Errors: invalid hosts and routes are omitted; check the buffers with tt_buf_ok. */
#ifndef AGENT_INGRESS_CONFIG_H
#define AGENT_INGRESS_CONFIG_H

#include "agent/network/peers.h"
#include "agent/network/services.h"
#include "base/map.h"
#include "lib/json/json.h"

#define INGRESS_SELF_SIGNED_CERTIFICATE "default.pem"
#define INGRESS_FALLBACK_CERTIFICATE    "fallback.pem" /* presented for unknown server names */
#define INGRESS_CERTIFICATE_LIST        "certificates.list"

enum { INGRESS_FILE_SIZE_MAX = 1 << 30 };

enum ingress_file {
    INGRESS_CERTIFICATES, /* files and the server names that select them */
    /* One map, so that an update is atomic. It maps "HOST^" to every host of the cluster, and
     * "=HOST|PATH" (exact), "HOST|PATH/" (prefix) and "HOST|" (default) to
     * "ADDRESS:PORT:NAMESPACE:REDIRECT". The keys "ADDRESS/32" and "ADDRESS/24" identify nodes and
     * their pods. */
    INGRESS_ROUTES,
    INGRESS_MAIN,
    INGRESS_FILE_COUNT
};
struct ingress_config {
    struct tt_buf files[INGRESS_FILE_COUNT];
    const struct services *services; /* borrowed */
    struct tt_map *domains;          /* owned; the declared hosts, by their parent domain */
};
/* What a public /24 subnet, or the cluster's pods and nodes together, may hold. 0: no limits. */
struct ingress_source_limits {
    unsigned connections;
    unsigned requests; /* to each namespace */
};
extern const char *const ingress_file_names[INGRESS_FILE_COUNT];

/* Initializes a configuration without hosts that listens on the IPv4 address `listen`. If
 * `is_shared` is set, a namespace can use 7/8 of the connections that the others leave free. */
void ingress_config_init(struct ingress_config *config, const struct services *services,
                         const char *listen, bool is_shared);
/* Applies the limits. Other private addresses are exempt, because load balancers use them. */
void ingress_config_limit_sources(struct ingress_config *config,
                                  struct ingress_source_limits limits);
/* Lets HAProxy recognize the connections of the cluster's pods and nodes. */
void ingress_config_add_peers(struct ingress_config *config, struct peers *peers);
/* Declares the VirtualHost with this `spec`, which must outlive `config`. Declare all hosts before
 * adding any, so that a wildcard's certificate is not presented for another namespace's host. */
void ingress_config_declare(struct ingress_config *config, yyjson_val *spec);
/* Adds the VirtualHost with this `spec`. Unless `is_served` is set, its requests receive 404, so
 * that they do not reach a wildcard. A route responds with 503 unless its backend is a port and a
 * cluster IP of the host's namespace. `certificate` is a file name or NULL, and is ignored for the
 * host "*". Returns false if the certificate is omitted because its wildcard covers too many hosts
 * of other namespaces. */
bool ingress_config_add(struct ingress_config *config, yyjson_val *spec, bool is_served,
                        const char *certificate);
void ingress_config_fini(struct ingress_config *config);

#endif
