/* Maintains the `kubernetes` Service in `default`, which in-cluster clients and kubectl expect: the
 * Service with its reserved cluster IP, and Endpoints and an EndpointSlice that list the servers.
 *
 * Cluster membership is not a stored object, so the controller also polls it every few seconds. A
 * slice has one port, so servers whose API port differs from the leader's are omitted. Nodes route
 * connections to the servers in their own configuration (agent/network/api_service.h). */
#include "base/host_port.h"
#include "lib/json/build.h"
#include "model/kinds/core/service_range.h"
#include "reconciler/containers/containers.h"
#include "reconciler/containers/network/derived.h"
#include "store/proposer.h"

#define API_NS     "default"
#define API_NAME   "kubernetes"
#define API_KEY    API_NS "/" API_NAME
#define SLICE_NAME "kubernetes.io/service-name"
enum { PORT = 443, POLL_MS = 5000 };

struct api_service {
    struct tt_controller base;  /* first member */
    struct tt_cluster *cluster; /* kept; source of the member list */
};

/* Parses a member's API address. Returns false unless it is a non-loopback IPv4 address, as
 * endpoints require. */
static bool parse_api_address(const struct tt_member *member, char host[TT_ADDRESS_SIZE],
                              uint16_t *ret_port)
{
    uint32_t address;
    return tt_host_port(member->api_address, host, TT_ADDRESS_SIZE, ret_port, NULL) == TT_OK &&
           tt_ipv4_parse(tt_str_c(host), &address) && address >> 24 != 127;
}

static uint16_t port_of(const struct tt_cluster_status *status)
{
    char host[TT_ADDRESS_SIZE];
    uint16_t port = 0;
    for (uint32_t i = 0; i < status->member_count; i++) {
        if (status->members[i].id == status->self_id &&
            !parse_api_address(&status->members[i], host, &port)) {
            port = 0;
        }
    }
    return port;
}

static int ensure_service(struct tt_pass *pass, struct tt_err *err)
{
    const struct tt_object_ref ref = {
        .resource = TT_STR("services"), .ns = TT_STR(API_NS), .name = TT_STR(API_NAME)};
    char address[TT_IPV4_TEXT_SIZE];
    struct tt_view view;
    int r = tt_pass_get(pass, &ref, &view, err);
    if (r != TT_OK || view.item != NULL) {
        return r;
    }
    tt_ipv4_format(TT_SERVICE_API, address);
    yyjson_mut_doc *doc = tt_json_new(pass->arena);
    yyjson_mut_val *root =
        TT_JSON_BUILD(doc,
                      "{metadata: {name: %, labels: {component: %, provider: %}},"
                      " spec: {clusterIP: %, ports: [{name: %, port: %, protocol: %}]}}",
                      TT_IN(ref.name), TT_IN("apiserver"), TT_IN("kubernetes"), TT_IN(address),
                      TT_IN("https"), TT_IN((int)PORT), TT_IN("TCP"));
    if (root == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "create the API Service: memory limit exceeded");
    }
    yyjson_mut_doc_set_root(doc, root);
    return tt_pass_create(pass, tt_pass_kind(pass, &ref), ref.ns, doc, err);
}

/* Writes the EndpointSlice and Endpoints for the servers that listen on `port`. */
static int write_servers(struct tt_pass *pass, const struct tt_cluster_status *status,
                         uint16_t port, struct tt_err *err)
{
    static const char *const of_slice[2] = {"endpoints", "ports"};
    static const char *const of_endpoints[2] = {"subsets", NULL};
    const struct tt_object_ref endpoints = {
        .resource = TT_STR("endpoints"), .ns = TT_STR(API_NS), .name = TT_STR(API_NAME)};
    const struct tt_object_ref slice = {TT_STR("discovery.k8s.io"), TT_STR("endpointslices"),
                                        TT_STR(API_NS), TT_STR(API_NAME)};
    yyjson_mut_doc *doc = tt_json_new(pass->arena);
    yyjson_mut_val *in_slice = yyjson_mut_arr(doc), *addresses = yyjson_mut_arr(doc);
    for (uint32_t i = 0; i < status->member_count; i++) {
        char host[TT_ADDRESS_SIZE];
        uint16_t own = 0;
        if (!parse_api_address(&status->members[i], host, &own) || own != port) {
            continue;
        }
        const char *ip = tt_arena_strndup(pass->arena, host, strlen(host));
        yyjson_mut_val *endpoint =
            TT_JSON_BUILD(doc, "{addresses: [%], conditions: {ready: true}}", TT_IN(ip));
        yyjson_mut_val *address = TT_JSON_BUILD(doc, "{ip: %}", TT_IN(ip));
        if (!yyjson_mut_arr_append(in_slice, endpoint) ||
            !yyjson_mut_arr_append(addresses, address)) {
            return TT_FAIL(err, TT_ETOOLARGE, "list the server addresses: memory limit exceeded");
        }
    }
    yyjson_mut_val *ports = TT_JSON_BUILD(doc, "[{name: %, port: %, protocol: %}]", TT_IN("https"),
                                          TT_IN((int)port), TT_IN("TCP"));
    yyjson_mut_val *labels = yyjson_mut_obj(doc);
    if (!tt_json_put_str(doc, labels, TT_STR(SLICE_NAME), TT_STR(API_NAME))) {
        return TT_FAIL(err, TT_ETOOLARGE, "list the server addresses: memory limit exceeded");
    }
    yyjson_mut_val *root = TT_JSON_BUILD(
        doc, "{metadata: {name: %, labels: %}, addressType: %, endpoints: %, ports: %}",
        TT_IN(slice.name), TT_IN(labels), TT_IN("IPv4"), TT_IN(in_slice),
        TT_IN(tt_json_copy(doc, ports)));
    int r = write_derived(pass, &slice, root, of_slice, err);
    root = TT_JSON_BUILD(doc, "{metadata: {name: %}, subsets: [{addresses: %, ports: %}]}",
                         TT_IN(endpoints.name), TT_IN(addresses), TT_IN(ports));
    return r != TT_OK ? r : write_derived(pass, &endpoints, root, of_endpoints, err);
}

static int reconcile_api_service(struct tt_controller *base, struct tt_pass *pass,
                                 struct tt_str key, struct tt_err *err)
{
    struct api_service *self = TT_CONTAINER_OF(base, struct api_service, base);
    const struct tt_object_ref ref = {.resource = TT_STR("namespaces"), .name = TT_STR(API_NS)};
    struct tt_cluster_status *status = tt_arena_alloc(pass->arena, sizeof *status);
    struct tt_view ns;
    TT_ASSERT(tt_str_eq_c(key, API_KEY));
    if (status == NULL) {
        return TT_TOO_LARGE(err, "the cluster status");
    }
    pass->requeue_after_ms = POLL_MS;
    int r = tt_pass_get(pass, &ref, &ns, err);
    if (r != TT_OK || ns.item == NULL) {
        return r; /* the cluster is bootstrapping */
    }
    self->cluster->status(self->cluster, status);
    uint16_t port = port_of(status);
    r = ensure_service(pass, err);
    return r == TT_OK && port != 0 ? write_servers(pass, status, port, err) : r;
}

static void observe_api_service(struct tt_controller *self, const struct tt_change *change,
                                const struct tt_object_ref *ref, struct tt_observer *observer)
{
    (void)self, (void)change; /* every change enqueues the key */
    if (tt_str_eq_c(ref->ns, API_NS) && tt_str_eq_c(ref->name, API_NAME) &&
        (tt_str_eq_c(ref->resource, "services") || tt_str_eq_c(ref->resource, "endpoints") ||
         tt_str_eq_c(ref->resource, "endpointslices"))) {
        tt_observe_object(observer, ref->ns, ref->name);
    }
}

static const struct tt_controller declaration = {
    .name = "api-service",
    .always_key = API_KEY,
    .observe = observe_api_service,
    .reconcile = reconcile_api_service,
    .skips_webhooks = true,
};

struct tt_controller *tt_api_service_controller_new(struct tt_cluster *cluster)
{
    struct api_service *self = TT_NEW(struct api_service);
    tt_controller_init(&self->base, &declaration);
    self->cluster = cluster;
    return &self->base;
}
