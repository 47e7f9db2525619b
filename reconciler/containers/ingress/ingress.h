/* What the files of the ingress controller share.
 *
 * Ownership: results live in the pass's arena or borrow from the arguments.
 * Thread: the engine's loop.
 * Errors: those of a pass (pass.h). */
#ifndef RECONCILER_CONTAINERS_INGRESS_INGRESS_H
#define RECONCILER_CONTAINERS_INGRESS_INGRESS_H

#include "base/map.h"
#include "model/kinds/network/virtual_host.h"
#include "reconciler/engine/pass.h"

#define INGRESS_GROUP      "networking.k8s.io"
#define VIRTUAL_HOST_GROUP "network.tutti.dev"

enum {
    INGRESS_HOSTS_MAX = 100,
    INGRESS_NAMESPACE_HOSTS_MAX = 1000,
    INGRESS_LIMIT_RETRY_MS = 60000
};

/* An IngressClass that tutti implements. */
struct ingress_class {
    const struct ingress_class *next;
    struct tt_str name;
    struct tt_str node_selector;
    bool is_default;
};
/* Lists the IngressClasses whose spec.controller is TT_INGRESS_CONTROLLER; *ret_first is NULL if
 * there is none. */
int ingress_read_classes(struct tt_pass *pass, const struct ingress_class **ret_first,
                         struct tt_err *err) TT_MUST_USE;
/* Returns the class in the list that the Ingress names in spec.ingressClassName or the legacy
 * annotation, or the default class if it names none. Returns NULL if there is no such class. */
const struct ingress_class *ingress_class_of(const struct ingress_class *first,
                                             const struct tt_item *ingress);
/* Returns the host of a rule, which is "*" if the rule has none or is NULL. */
struct tt_str ingress_rule_host(yyjson_val *rule);
/* Stores the distinct hosts of an Ingress, up to the limit, and returns their count. An Ingress
 * without rules has the one host "*". */
size_t ingress_hosts(yyjson_val *ingress, struct tt_str out[INGRESS_HOSTS_MAX]);
/* Writes the wildcard that covers `host` ("*.b.c" for "a.b.c") to `out` and returns it. Returns ""
 * if `host` is a wildcard or a single label. */
struct tt_str ingress_wildcard_of(struct tt_str host, char out[TT_VIRTUAL_HOST_NAME_SIZE]);
/* Reads the VirtualHost of `host`; ret_view->item is NULL if it is absent or `host` is invalid. */
int ingress_get_virtual_host(struct tt_pass *pass, struct tt_str host, struct tt_view *ret_view,
                             struct tt_err *err) TT_MUST_USE;

/* The routes of a host or a namespace. Each node loads them into an HAProxy that tenants share. */
struct ingress_usage {
    uint64_t count;
    uint64_t size; /* approximate bytes, in a VirtualHost and in the route map of a node */
};
/* Returns the usage of the routes in the spec of a VirtualHost. */
struct ingress_usage ingress_usage_of(yyjson_val *spec);

/* The spec of a VirtualHost while it is being resolved. */
struct ingress_routes {
    struct tt_pass *pass;
    struct tt_str host;
    yyjson_mut_doc *doc;
    yyjson_mut_val *routes;       /* an array in `doc` */
    struct ingress_usage used;    /* by the namespace, including the routes that are new */
    uint64_t size_max;            /* of the namespace's routes */
    size_t refused_count;         /* new routes of the current Ingress that exceed those limits */
    struct tt_str first_refused;  /* the path of the first of them; borrowed from the Ingress */
    struct tt_str secret_name;    /* "": no TLS */
    int64_t secret_revision;      /* 0: the Secret is missing or invalid */
    size_t secret_memory;         /* see tt_pem_chain_memory */
    bool is_full;                 /* a route was omitted at the limit of the host */
    struct tt_map *added;         /* owned; the match type and path of each route */
    struct tt_map *served;        /* owned; the same for the stored VirtualHost */
    struct tt_arena *scratch;     /* owned; holds the last Service or Secret that was read */
    size_t services_size;         /* of the Services that were read, once for each route */
    size_t secret_count;          /* of the Secrets that were validated */
    struct tt_err secret_problem; /* why the Secret `secret_name` is not used */
};
/* Initializes the spec of a host of the namespace `ns`, whose stored VirtualHosts take `used`.
 * `stored` is the spec of the host's VirtualHost, or NULL. Its routes are exempt from the limits of
 * the namespace, so that new routes never displace them. */
void ingress_routes_init(struct ingress_routes *routes, struct tt_pass *pass, struct tt_str ns,
                         struct tt_str host, yyjson_val *stored, struct ingress_usage used);
void ingress_routes_fini(struct ingress_routes *routes);
/* Adds to `routes` the default backend of an Ingress, and its paths and TLS Secret for
 * routes->host. An identical path or a valid Secret that was added earlier takes precedence. A path
 * whose backend cannot be resolved is added without an address. Ignored paths, unresolved backends
 * and an invalid Secret yield TT_OK and a warning Event. `ingress` may be a peeked view. */
int ingress_add_routes(struct ingress_routes *routes, const struct tt_view *ingress,
                       struct tt_err *err) TT_MUST_USE;

/* Sets status.loadBalancer.ingress of the Ingress with the key "NAMESPACE/NAME" to the addresses of
 * up to 32 ready nodes that serve it, or removes the field if there are none. Also records Events
 * about ignored hosts and annotations. Skips a missing Ingress and one whose class tutti does not
 * implement. */
int ingress_reconcile_status(struct tt_pass *pass, struct tt_str key,
                             struct tt_err *err) TT_MUST_USE;
/* Returns a Node's ExternalIP, or else its InternalIP. Returns "" unless the Node is Ready and its
 * annotation TT_INGRESS_STATE_ANNOTATION is TT_INGRESS_SERVING. */
struct tt_str ingress_node_address(yyjson_val *node);

#endif
