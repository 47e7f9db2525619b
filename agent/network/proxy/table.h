/* The entries of the node's Service table (services.h), for the files that implement it. Addresses
 * are IPv4, in host byte order.
 *
 * Ownership: the table owns its entries.
 * Thread: the network thread. It holds `lock` while it changes `all`, `cluster_ips`, a Service's
 * slices, or the key, ports, address, external_name or existence of a Service, because the DNS and
 * ingress threads read those.
 * Errors: none. */
#ifndef AGENT_NETWORK_PROXY_TABLE_H
#define AGENT_NETWORK_PROXY_TABLE_H

#include <pthread.h>

#include "agent/network/proxy/reverse.h"
#include "agent/network/services.h"
#include "base/cidr.h"
#include "base/map.h"
#include "base/queue.h"

enum {
    SERVICE_ENDPOINTS_MAX = 1000,
    SERVICE_PORT_NAME_SIZE = 64,
    SERVICE_KEY_SIZE = 520,
};

struct port {
    char name[SERVICE_PORT_NAME_SIZE]; /* matches Service ports to slice ports */
    char protocol[5];                  /* "tcp", "udp", "sctp" */
    uint16_t number;                   /* Service port or endpoint port */
    /* Services only. */
    uint16_t node_port; /* 0 = none */
    bool is_on_nodes;   /* the load balancer serves it on the nodes' addresses */
    bool is_taken;      /* a process of this node listens on it, and keeps its traffic */
};
struct ports {
    struct port *all; /* owned */
    size_t count;     /* at most TT_SERVICE_PORTS_MAX */
};
struct endpoint {
    struct reverse_link reverse;   /* in `group` */
    struct reverse_group *group;   /* in services->by_endpoint; NULL unless it is ready */
    const struct service *service; /* borrowed; of its slice */
    char *host;                    /* owned; hostname or NULL */
    uint64_t node;                 /* tt_str_hash of nodeName */
    uint32_t address;
    bool is_ready;   /* false: terminating, but still serving */
    bool is_own_pod; /* its targetRef is a pod in the Service's namespace */
};
struct slice {
    struct tt_list link;     /* in the Service's slice list */
    struct service *service; /* borrowed; lives while it has slices */
    struct ports ports;
    struct endpoint *endpoints; /* owned */
    size_t endpoint_count;      /* at most SERVICE_ENDPOINTS_MAX */
};
/* How a Service is reached from outside the cluster. */
struct external {
    uint32_t *addresses;     /* owned; those of the load balancer, then the external IPs */
    size_t count;            /* of addresses */
    size_t balancer_count;   /* of addresses that belong to the load balancer */
    struct tt_cidr *sources; /* owned; loadBalancerSourceRanges; NULL = any source */
    size_t source_count;
    uint16_t health_port; /* healthCheckNodePort; 0 = none */
    bool is_from_pool;    /* a node announces addresses[0] */
    bool is_local;        /* externalTrafficPolicy is Local */
};
struct service {
    char *key; /* owned; namespace/name */
    struct tt_list slices;
    struct tt_list changed;      /* in services->changed until it is applied to the ruleset */
    struct reverse_link reverse; /* in services->by_cluster_ip if it has an address */
    struct ports ports;
    struct external external;
    uint32_t address;    /* cluster IP; 0 = none */
    uint32_t affinity_s; /* timeout of session affinity; 0 = none */
    char *external_name; /* owned; NULL unless type is ExternalName */
    size_t rules_size;   /* bytes of its section in the ruleset */
    size_t refused_size; /* bytes of the section that exceeded the share; 0 = none */
    uint64_t frontends;  /* hash of the addresses and ports of its section */
    /* Owned; the addresses of the endpoints with is_own_pod when its section was generated. */
    uint32_t *pod_addresses;
    size_t pod_address_count;
    bool has_stale_rules; /* a pod of another namespace has since received one of those */
    enum services_mode mode;
    bool exists;     /* false if known only from its slices */
    bool is_ignored; /* a label leaves its routing to another proxy */
    bool is_local;   /* internalTrafficPolicy is Local */
};
struct services {
    struct tt_map *all;    /* owned; key -> struct service */
    struct tt_map *slices; /* owned; namespace/name -> struct slice */
    struct tt_map *usage;  /* owned; namespace -> size_t, the sum of its rules_size */
    struct tt_map *pods;   /* owned; address of a local pod -> its namespace */
    /* Owned; cluster IP and namespace -> size_t, the number of their Services. */
    struct tt_map *cluster_ips;
    struct reverse_index *by_endpoint;   /* owned */
    struct reverse_index *by_cluster_ip; /* owned */
    _Atomic uint64_t version;            /* see owners_version */
    /* Owned; struct udp_frontend -> key of its Service. Their flows may be stale (flows.h). */
    struct tt_map *udp_frontends;
    struct tt_list changed; /* of Services, oldest change first */
    struct pacer *pacer;    /* borrowed; may be NULL */
    uint64_t node;          /* tt_str_hash of this node's name */
    uint32_t address;       /* of this node; 0 = unknown */
    uint32_t gateway;       /* of this node's pods */
    size_t rules_size;      /* of all Services */
    bool is_dirty;          /* at least one Service has changed */
    bool lacks_endpoints;   /* and ports; the table is from a DNS checkpoint */
    bool lacks_names;       /* that checkpoint is missing or invalid */
    pthread_rwlock_t *lock; /* owned */
};

/* Marks the Service for the next services_apply. */
void services_mark_changed(struct services *services, struct service *service);

/* Iterates over a Service's endpoints. Initialize `service` and, optionally, `port`. */
struct endpoint_cursor {
    const struct service *service;
    const struct port *port;    /* a port of the Service; NULL = endpoints of any port */
    const struct tt_list *link; /* of the current slice; NULL before the first */
    size_t next;                /* index in that slice */
    uint16_t number;            /* the current endpoint's number for `port` */
};
/* Returns the next ready or terminating endpoint, or NULL after the last. */
const struct endpoint *endpoint_next(struct endpoint_cursor *cursor);

/* Replaces service->external and sets the ports' is_on_nodes from the Service `object`, which may
 * be NULL. Read service->ports first. Keeps only the external IPs that admission has listed in the
 * TT_CLAIMS_ANNOTATION annotation. Skips loopback addresses, those in the Service CIDR and load
 * balancer addresses with ipMode: Proxy. */
void external_read(struct service *service, yyjson_val *object);
void external_fini(struct external *external);
/* Updates is_taken for the Service's ports with is_on_nodes, by trying to bind each on the node's
 * `address`. Returns true if any is_taken has changed. */
bool external_probe(struct service *service, uint32_t address);

#endif
