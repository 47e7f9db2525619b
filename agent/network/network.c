/* Setup waits until the runtime is ready or pods are already attached, the informers have synced
 * and a controller has assigned this node a podCIDR. It then configures, in order: the gateway
 * address and IP forwarding, routes to other nodes and nftables rules, the CNI socket, and the
 * runtime's CNI configuration. For each pod, ADD sets up the address, the rules and then the
 * interface.
 *
 * An agent that starts while the servers are unreachable does not touch the kernel, so running pods
 * keep their connectivity, and serves DNS from a checkpoint. A failed step is retried on the next
 * tick; until then the runtime has no network, and pods wait with that reason. */
#include "agent/network/network.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/host/locks.h"
#include "agent/network/activators.h"
#include "agent/network/api_service.h"
#include "agent/network/cni_server.h"
#include "agent/network/conntrack.h"
#include "agent/network/dns/checkpoint.h"
#include "agent/network/dns/dns_server.h"
#include "agent/network/isolation.h"
#include "agent/network/network_internal.h"
#include "agent/network/node_link.h"
#include "agent/network/overlay.h"
#include "agent/network/peers.h"
#include "agent/network/plugin_files.h"
#include "agent/network/pod_link.h"
#include "agent/network/pod_rules.h"
#include "agent/network/proxy/owners.h"
#include "agent/network/proxy/proxy.h"
#include "agent/network/services.h"
#include "agent/network/throttle.h"
#include "api/client/informer.h"
#include "base/log.h"
#include "model/kinds/core/dedicated_node.h"
#include "model/kinds/core/service_range.h"

enum {
    MAILBOX_MAX = 4096, /* each container may send a request at the same time */
    TICK_MS = 2000,
    BATCH_MS = 5,
    CONNECTIONS_MAX = 2,
    SERVICE_INFORMER = 1,
    STALL_MS = 1000, /* this thread is expected to block */
    RANGE_BITS_MIN = 8,
    RANGE_BITS_MAX = 29,
    RULES_MAX = 64 << 10
};
_Static_assert(NETWORK_DRAIN_S * 1000 == 2 * TICK_MS,
               "a drain request times out at its second tick");

static void path_in(const struct network *network, const char *name, char out[PATH_SIZE])
{
    (void)snprintf(out, PATH_SIZE, "%s/network%s", network->config.root, name);
}

/* ---- CNI calls ---- */

static struct isolation_target target_of(const struct network *network, struct ruleset *rules)
{
    return (struct isolation_target){.pods = network->attachments,
                                     .rules = rules,
                                     .table = network->table,
                                     .pacer = network->pacer,
                                     .is_new = rules != network->rules};
}

/* Adds namespace limits and network policies to the rules, and commits them. Charges the CPU time
 * since `began_ns` to the namespaces that changed, and schedules the deferred changes. */
static int commit_rules(struct network *network, const struct isolation_target *target,
                        uint64_t began_ns, struct tt_err *err)
{
    uint64_t helper_began_ns = ruleset_helper_cpu_ns(target->rules);
    int r = throttle_apply(network->throttle, target->rules, target->is_new, err);
    if (r == TT_OK) {
        r = isolation_apply(network->isolation, target, err);
    }
    if (r == TT_OK) {
        r = ruleset_commit(target->rules, err);
    }
    uint64_t helper_ns = ruleset_helper_cpu_ns(target->rules) - helper_began_ns;
    uint64_t cpu_ms = target->is_new ? 0 : (tt_clock_thread_ns() - began_ns + helper_ns) / 1000000;
    uint64_t delay_ms = pacer_commit(network->pacer, cpu_ms);
    network->is_dirty |= r != TT_OK || delay_ms > 0;
    if (delay_ms > 0) {
        pacer_schedule(&network->batch, delay_ms);
    }
    return r;
}

static int apply_changes(struct network *network, struct ruleset *rules, bool is_new,
                         struct tt_err *err)
{
    const struct peers_local own = {.node = network->own,
                                    .gateway = attachments_gateway(network->attachments),
                                    .rules = rules,
                                    .table = network->table};
    peers_apply(network->peers, &own, is_new);
    services_set_node(network->services, network->config.node_name, own.node.address, own.gateway);
    uint64_t began_ns = tt_clock_thread_ns();
    int r = services_apply(network->services, rules, network->table, is_new, err);
    const struct isolation_target target = target_of(network, rules);
    network->is_dirty = r != TT_OK;
    if (r == TT_OK) {
        r = commit_rules(network, &target, began_ns, err);
    }
    if (r == TT_OK) {
        service_proxy_sync(network->proxy);
    }
    return r;
}

int network_detach(struct network *network, struct tt_str sandbox, struct tt_err *err)
{
    char name[IFNAMSIZ];
    pod_link_name(sandbox, name);
    int r = pod_link_remove(name, err);
    const struct attachment *pod = attachments_get(network->attachments, sandbox);
    if (r == TT_OK && pod != NULL) {
        pod_rules_drop(network->rules, sandbox);
        throttle_remove_pod(network->throttle, pod->address);
        struct isolation_target target = target_of(network, network->rules);
        target.removed = pod;
        isolation_remove_pod(network->isolation, &target);
        r = commit_rules(network, &target, tt_clock_thread_ns(), err);
        service_proxy_sync_pod(network->proxy, pod);
    }
    if (r == TT_OK && pod != NULL) { /* the address is now safe to reuse */
        (void)owners_set_pod(network->services, pod->address, NULL); /* the next sync applies it */
        attachments_remove(network->attachments, sandbox);
    }
    return r;
}

/* Installs the pod's rules before its interface, so that no packet bypasses them. */
static int connect_pod(struct network *network, const struct attachment *pod, struct pod_link *link,
                       struct tt_err *err)
{
    link->address = pod->address;
    throttle_add_pod(network->throttle, pod->address, tt_str_c(pod->name));
    const struct isolation_target target = target_of(network, network->rules);
    int r = pod_rules_put(network->rules, network->table, pod, err);
    if (r == TT_OK) {
        r = isolation_add_pod(network->isolation, pod, &target, err);
    }
    if (r != TT_OK) {
        return r;
    }
    r = owners_set_pod(network->services, pod->address, pod->name)
            ? apply_changes(network, network->rules, false, err)
            : commit_rules(network, &target, tt_clock_thread_ns(), err);
    if (r != TT_OK) {
        return r;
    }
    /* A packet that matches a tracked connection bypasses the Service and policy rules. */
    TT_IGNORE(conntrack_delete_endpoint(pod->address, NULL)); /* the pod must start regardless */
    r = pod_link_remove(link->name, err);                     /* left by an interrupted attempt */
    return r != TT_OK ? r : pod_link_add(link, err);
}

static int attach(struct network *network, const struct cni_request *request,
                  struct tt_buf *response, struct tt_err *err)
{
    const struct attachment *pod = NULL;
    char inside[IFNAMSIZ];
    char path[PATH_SIZE];
    struct pod_link link = {.pod_ifname = inside,
                            .gateway = attachments_gateway(network->attachments),
                            .mtu = network->mtu};
    (void)snprintf(inside, sizeof inside, "%.*s", TT_STR_ARG(request->interface));
    (void)snprintf(path, sizeof path, "%.*s", TT_STR_ARG(request->namespace));
    pod_link_name(request->sandbox, link.name);
    link.namespace_fd = open(path, O_RDONLY | O_CLOEXEC);
    if (link.namespace_fd < 0) {
        return TT_FAIL_ERRNO(err, errno, "open the pod's network namespace %s", path);
    }
    struct stat netns;
    const struct attachment_pod identity = {
        request->pod, request->uid, fstat(link.namespace_fd, &netns) == 0 ? netns.st_ino : 0};
    int r = attachments_add(network->attachments, request->sandbox, &identity, request->ports, &pod,
                            err);
    if (r == TT_OK) {
        r = connect_pod(network, pod, &link, err);
        if (r != TT_OK) {
            TT_IGNORE(network_detach(network, request->sandbox, NULL)); /* DEL retries */
        }
    }
    (void)close(link.namespace_fd); /* the interface is set up by now */
    if (r == TT_OK) {
        service_proxy_sync_pod(network->proxy, pod);
        cni_write_result(request, &link, response);
    }
    return r;
}

static int handle(void *ctx, const struct cni_request *request, struct tt_buf *response,
                  struct tt_err *err)
{
    struct network *network = ctx;
    int r = TT_OK;
    tt_loop_mark(network->loop, "CNI request");
    if (tt_str_eq_c(request->command, "ADD")) {
        r = attach(network, request, response, err);
    } else if (tt_str_eq_c(request->command, "DEL")) {
        r = network_detach(network, request->sandbox, err);
    }
    if (r != TT_OK) {
        TT_LOG(TT_LOG_WARN, "network", "failed to set up or tear down a pod's network",
               TT_F_STR("name", request->pod), TT_F_ERR(err));
    }
    return r;
}

/* ---- the node ---- */

static int rebuild_rules(struct network *network, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf base;
    size_t cursor = 0;
    const struct attachment *pod;
    tt_buf_init(&base, RULES_MAX);
    pod_rules_base(network->table, network->own.range, attachments_gateway(network->attachments),
                   &base);
    TT_ASSERT(tt_buf_ok(&base));
    struct ruleset *rules = ruleset_new(network->table, tt_buf_view(&base));
    int r = TT_OK;
    while (r == TT_OK && (pod = attachments_next(network->attachments, &cursor)) != NULL) {
        throttle_add_pod(network->throttle, pod->address, tt_str_c(pod->name));
        (void)owners_set_pod(network->services, pod->address, pod->name); /* all are applied */
        r = pod_rules_put(rules, network->table, pod, err);
    }
    if (r == TT_OK) {
        r = apply_changes(network, rules, true, err);
    }
    if (r != TT_OK) {
        ruleset_free(rules);
        return r;
    }
    ruleset_free(network->rules);
    network->rules = rules;
    /* Another table may enforce the policies of unknown pods. */
    if (!attachments_has_unknown(network->attachments)) {
        pod_rules_delete_stale_tables(rules);
    }
    return TT_OK;
}

static int set_up(struct network *network, struct tt_err *err)
{
    struct netlink netlink;
    int r = locks_acquire_network(&network->lock_fd, err);
    if (r == TT_OK) {
        r = netlink_open(&netlink, err);
    }
    if (r == TT_OK) {
        r = node_link_set_up(&netlink, attachments_gateway(network->attachments), TT_SERVICE_DNS,
                             err);
        netlink_close(&netlink);
    }
    if (r == TT_OK && network->own.address != 0) {
        r = overlay_set_up(network->own.address, network->mtu, err);
    }
    if (r == TT_OK) {
        r = rebuild_rules(network, err);
    }
    network->is_set_up = r == TT_OK;
    return r;
}

static int start_cni_server(struct network *network, struct tt_err *err)
{
    char path[PATH_SIZE];
    path_in(network, "/cni.sock", path);
    network->server.handle = handle;
    network->server.ctx = network;
    int r = cni_server_start(&network->server, network->loop, path, err);
    network->is_listening = r == TT_OK;
    return r;
}

static int install(struct network *network, struct tt_err *err)
{
    int r =
        plugin_files_install(network->plugin_dir, network->config_dir, network->server.path, err);
    if (r == TT_OK) {
        network->is_installed = true;
        TT_LOG(TT_LOG_INFO, "network", "installed the CNI configuration",
               TT_F_C("name", network->config_dir));
    }
    return r;
}

static bool has_pods(const struct network *network)
{
    size_t cursor = 0;
    return attachments_next(network->attachments, &cursor) != NULL;
}

/* Updates the DNS checkpoint or, before the setup, serves it to the pods of the previous agent. */
static void sync_checkpoint(struct network *network)
{
    char path[PATH_SIZE];
    path_in(network, "/dns", path);
    if (network->is_set_up && !network->is_checkpointed) {
        network->is_checkpointed =
            dns_checkpoint_save(network->services, path, &network->checkpoint_hash);
    }
    if (network->rules != NULL || network->dns != NULL || !has_pods(network)) {
        return;
    }
    if (network->checkpoint == NULL) {
        const struct attachment *pod;
        for (size_t cursor = 0; (pod = attachments_next(network->attachments, &cursor)) != NULL;) {
            throttle_add_pod(network->throttle, pod->address, tt_str_c(pod->name));
        }
        network->checkpoint = dns_checkpoint_load(path);
    }
    struct tt_err err;
    tt_err_init(&err);
    if (dns_server_new(network->checkpoint, network->throttle, &network->dns, &err) == TT_OK) {
        TT_LOG(TT_LOG_WARN, "network",
               "serving DNS from the checkpoint until the network is set up");
    } else {
        TT_LOG(TT_LOG_WARN, "network", "failed to serve DNS; will retry", TT_F_ERR(&err));
    }
}

/* Starts the DNS and CNI servers and installs the plugin, once the kernel is configured. */
static int serve(struct network *network, struct tt_err *err)
{
    int r = TT_OK;
    if (network->checkpoint != NULL) {
        dns_server_free(TT_TAKE(network->dns));
        services_free(TT_TAKE(network->checkpoint));
    }
    if (network->dns == NULL) {
        r = dns_server_new(network->services, network->throttle, &network->dns, err);
    }
    if (r == TT_OK && !network->is_listening && network->server.closing_count == 0) {
        r = start_cni_server(network, err);
    }
    if (r == TT_OK && network->is_listening && !network->is_installed &&
        network->plugin_dir[0] != '\0') {
        r = install(network, err);
    }
    return r;
}

static bool is_needed(const struct network *network)
{
    return network->plugin_dir[0] != '\0' || network->rules != NULL || has_pods(network);
}

static bool is_setup_due(const struct network *network)
{
    return network->synced_count == INFORMERS && network->has_range && !network->is_set_up;
}

/* Performs every setup step and update that is pending and whose preconditions are met. */
static void sync_network(struct network *network)
{
    struct tt_err err;
    tt_err_init(&err);
    int r = TT_OK;
    if (!is_needed(network)) {
        return; /* no runtime yet: leave the machine unchanged */
    }
    if (is_setup_due(network)) {
        r = set_up(network, &err);
    } else if (network->is_set_up && (network->is_dirty || services_are_dirty(network->services) ||
                                      isolation_is_dirty(network->isolation))) {
        r = apply_changes(network, network->rules, false, &err);
    }
    if (r == TT_OK) {
        network_complete_drained(network, false);
    }
    if (r == TT_OK && network->is_set_up) {
        activators_settle(network->activators);
        r = serve(network, &err);
    }
    if (r != TT_OK) {
        TT_LOG(TT_LOG_WARN, "network", "failed to set up the pod network; will retry",
               TT_F_ERR(&err));
    }
}

/* ---- Node events ---- */

static void set_pod_cidr(struct network *network, struct tt_cidr range)
{
    char text[TT_CIDR_TEXT_SIZE];
    if (network->has_range && range.first == network->own.range.first &&
        range.bits == network->own.range.bits) {
        return;
    }
    tt_cidr_format(range, text);
    TT_LOG(TT_LOG_INFO, "network", "the node was assigned a pod CIDR", TT_F_C("name", text));
    network->own.range = range;
    network->has_range = true;
    network->is_set_up = false; /* the old rules stay until they are replaced */
    attachments_set_range(network->attachments, range);
    sync_network(network);
}

static void node_changed(void *ctx, enum tt_informer_change change,
                         const struct tt_informer_object *object)
{
    struct network *network = ctx;
    yyjson_doc *doc = NULL;
    struct overlay_node node = {.address = 0};
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, 16 << 20);
    bool is_own = tt_str_eq_c(object->name, network->config.node_name);
    bool exists =
        change != TT_INFORMER_DELETED && tt_json_read(arena, object->json, &doc, NULL) == TT_OK;
    yyjson_val *root = exists ? yyjson_doc_get_root(doc) : NULL;
    bool has_range = tt_cidr_parse(tt_json_get_str(root, "spec.podCIDR"), &node.range) &&
                     node.range.bits <= RANGE_BITS_MAX && node.range.bits >= RANGE_BITS_MIN;
    service_proxy_set_node(network->proxy, object->name, root);
    if (is_own && has_range) { /* this Node is recreated if it is deleted */
        set_pod_cidr(network, node.range);
    }
    if (!is_own) {
        bool is_routable = has_range && peers_read_address(root, &node.address);
        network->is_dirty |= peers_set(network->peers, object->name, is_routable ? &node : NULL,
                                       tt_node_dedicated_to(root).len > 0);
        sync_network(network);
    }
}

/* ---- Service and policy events ---- */

typedef void set_object(struct services *services, struct tt_str ns, struct tt_str name,
                        yyjson_val *object);

static void update_services(struct network *network, enum tt_informer_change change,
                            const struct tt_informer_object *object, set_object *set)
{
    if (tt_str_eq_c(object->namespace, "default") && tt_str_eq_c(object->name, "kubernetes")) {
        return; /* defined locally; see api_service.h */
    }
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, 32 << 20);
    yyjson_doc *doc = NULL;
    bool exists =
        change != TT_INFORMER_DELETED && tt_json_read(arena, object->json, &doc, NULL) == TT_OK;
    yyjson_val *root = exists ? yyjson_doc_get_root(doc) : NULL;
    /* A user who adds a selector to the API's Service must not receive its connections. */
    yyjson_val *owner =
        yyjson_obj_get(tt_json_get(root, "metadata.labels"), "kubernetes.io/service-name");
    bool is_api_slice = set == services_set_slice && tt_str_eq_c(object->namespace, "default") &&
                        yyjson_equals_str(owner, "kubernetes");
    set(network->services, object->namespace, object->name, is_api_slice ? NULL : root);
    pacer_schedule(&network->batch, BATCH_MS);
}

static void service_changed(void *ctx, enum tt_informer_change change,
                            const struct tt_informer_object *object)
{
    struct network *network = ctx;
    network->is_checkpointed = false;
    update_services(network, change, object, services_set);
}

static void slice_changed(void *ctx, enum tt_informer_change change,
                          const struct tt_informer_object *object)
{
    update_services(ctx, change, object, services_set_slice);
}

static void isolation_changed(void *ctx, enum tt_informer_change change,
                              const struct tt_informer_object *object)
{
    struct network *network = ctx;
    if (tt_str_eq_c(object->name, "policies")) { /* the object that the leader writes */
        isolation_set(network->isolation, object->namespace,
                      change != TT_INFORMER_DELETED ? object->json : TT_STR(""));
        pacer_schedule(&network->batch, BATCH_MS);
    }
}

static void activator_changed(void *ctx, enum tt_informer_change change,
                              const struct tt_informer_object *object)
{
    struct network *network = ctx;
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, 32 << 20);
    yyjson_doc *doc = NULL;
    bool exists =
        change != TT_INFORMER_DELETED && tt_json_read(arena, object->json, &doc, NULL) == TT_OK;
    activators_set(network->activators, object->namespace, object->name,
                   exists ? yyjson_doc_get_root(doc) : NULL);
    pacer_schedule(&network->batch, BATCH_MS);
}

static void synced(void *ctx)
{
    struct network *network = ctx;
    size_t count = 0;
    for (size_t i = 0; i < network->informer_count; i++) {
        bool is_waived = i == INFORMERS - 1 && network->lacks_activators;
        count += is_waived || tt_informer_is_synced(network->informers[i]) ? 1 : 0;
    }
    network->synced_count = count;
    if (network->informer_count > SERVICE_INFORMER &&
        tt_informer_is_synced(network->informers[SERVICE_INFORMER])) {
        owners_set_synced(network->services);
    }
    sync_network(network);
}

static void watch_failed(void *ctx, const struct tt_err *err)
{
    (void)ctx; /* the informer retries by itself */
    TT_LOG(TT_LOG_WARN, "network", "failed to watch nodes or services", TT_F_ERR(err));
}

static void activator_watch_failed(void *ctx, const struct tt_err *err)
{
    struct network *network = ctx;
    if (!network->lacks_activators) {
        TT_LOG(TT_LOG_WARN, "network", "failed to watch Activators", TT_F_ERR(err));
        network->lacks_activators = true;
        synced(network);
    }
}

/* ---- runtime events ---- */

struct found {
    struct tt_msg msg;       /* freed on the network loop */
    struct network *network; /* borrowed */
    char plugin_dir[PATH_SIZE];
    char config_dir[PATH_SIZE];
};

static void handle_cni_dirs(struct tt_msg *msg)
{
    struct found *found = TT_CONTAINER_OF(msg, struct found, msg);
    struct network *network = found->network;
    memcpy(network->plugin_dir, found->plugin_dir, PATH_SIZE);
    memcpy(network->config_dir, found->config_dir, PATH_SIZE);
    tt_free(found);
    network->is_installed = false; /* a restarted runtime may have lost the files */
    sync_network(network);
}

void network_set_cni_dirs(struct network *network, const char *plugin_dir, const char *config_dir)
{
    struct found *found = TT_NEW(struct found);
    found->msg.run = handle_cni_dirs;
    found->network = network;
    (void)snprintf(found->plugin_dir, PATH_SIZE, "%s", plugin_dir);
    (void)snprintf(found->config_dir, PATH_SIZE, "%s", config_dir);
    if (tt_loop_post(network->loop, &found->msg) != TT_OK) {
        tt_free(found); /* the loop is stopping */
    }
}

void network_uninstall(const char *config_dir)
{
    plugin_files_uninstall(config_dir);
}

/* ---- lifecycle ---- */

static void tick_fired(struct tt_timer *timer)
{
    struct network *network = TT_CONTAINER_OF(timer, struct network, tick);
    service_proxy_tick(network->proxy);
    if (network->is_set_up) {
        network_check_drift(network);
    }
    sync_network(network);
    network_check_setup(network, is_needed(network) && is_setup_due(network));
    network_complete_drained(network, true);
    sync_checkpoint(network);
}

static void batch_fired(struct tt_timer *timer)
{
    sync_network(TT_CONTAINER_OF(timer, struct network, batch));
}

static void limits_changed(void *ctx)
{
    struct network *network = ctx;
    network->is_dirty = true;
    sync_network(network);
}

struct network_tables network_tables(const struct network *network)
{
    return (struct network_tables){network->services, network->peers};
}

void network_write_metrics(struct network *network, struct tt_buf *out)
{
    throttle_write_metrics(network->throttle, out);
}

static int open_client(struct network *network, struct tt_err *err)
{
    const struct network_config *c = &network->config;
    struct tt_kubeconfig servers = {.endpoint_count = c->server_count};
    memcpy(servers.endpoint, c->servers, c->server_count * sizeof servers.endpoint[0]);
    const struct tt_api_client_config config = {.loop = network->loop,
                                                .kubeconfig = &servers,
                                                .tls = c->tls,
                                                .user_agent = "tuttid-agent",
                                                .connections_max = CONNECTIONS_MAX};
    return tt_api_client_new(&config, &network->client, err);
}

static int open_informers(struct network *network, struct tt_err *err)
{
    static const struct {
        struct tt_api_resource resource;
        void (*changed)(void *ctx, enum tt_informer_change change,
                        const struct tt_informer_object *object);
    } watched[INFORMERS] = {{{"", "v1", "nodes"}, node_changed},
                            {{"", "v1", "services"}, service_changed},
                            {{"discovery.k8s.io", "v1", "endpointslices"}, slice_changed},
                            {{"network.tutti.dev", "v1", "networkisolations"}, isolation_changed},
                            {{"network.tutti.dev", "v1", "activators"}, activator_changed}};
    const struct activators_config activators = {network->loop, network->client, network->services,
                                                 &network->batch};
    network->activators = activators_new(&activators);
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < INFORMERS; i++) {
        const struct tt_informer_config config = {
            .loop = network->loop,
            .client = network->client,
            .resource = watched[i].resource,
            .changed = watched[i].changed,
            .synced = synced,
            .on_error = i == INFORMERS - 1 ? activator_watch_failed : watch_failed,
            .ctx = network};
        r = tt_informer_new(&config, &network->informers[i], err);
        network->informer_count += r == TT_OK ? 1 : 0;
    }
    return r;
}

static void loop_started(void *ctx)
{
    struct network *network = ctx;
    struct tt_err *err = &network->failure;
    tt_timer_init(&network->tick, network->loop, tick_fired);
    tt_timer_start(&network->tick, TICK_MS, TICK_MS);
    tt_timer_init(&network->batch, network->loop, batch_fired);
    throttle_start(network->throttle, network->loop, network->table, limits_changed, network);
    network->proxy = service_proxy_new(network->loop, network->services);
    if (open_client(network, err) != TT_OK || open_informers(network, err) != TT_OK) {
        TT_LOG(TT_LOG_ERROR, "network", "failed to start the pod network", TT_F_ERR(err));
    }
}

static void client_closed(void *ctx)
{
    (void)ctx; /* the loop exits once all handles are closed */
}

static void informer_closed(void *ctx)
{
    struct network *network = ctx;
    if (--network->informer_count == 0) {
        tt_api_client_close(network->client, client_closed, network);
    }
}

static void loop_stopping(void *ctx)
{
    struct network *network = ctx;
    tt_timer_close(&network->tick, NULL);
    tt_timer_close(&network->batch, NULL);
    throttle_close(network->throttle);
    service_proxy_close(network->proxy);
    activators_close(network->activators);
    if (network->is_listening) {
        cni_server_close(&network->server);
        network->is_listening = false;
    }
    size_t count = network->informer_count;
    for (size_t i = 0; i < count; i++) {
        tt_informer_close(network->informers[i], informer_closed, network);
    }
    if (count == 0 && network->client != NULL) {
        tt_api_client_close(network->client, client_closed, network);
    }
}

int network_new(const struct network_config *config, struct network **ret_network,
                struct tt_err *err)
{
    struct network *network = TT_NEW(struct network);
    char path[PATH_SIZE];
    network->config = *config;
    network->notifications.fd = -1;
    network->lock_fd = -1;
    tt_err_init(&network->failure);
    pod_rules_table(config->node_name, network->table);
    if (!tt_ipv4_parse(tt_str_c(config->node_address), &network->own.address)) {
        TT_LOG(TT_LOG_WARN, "network",
               "--advertise is not an IPv4 address: pods on other nodes are unreachable",
               TT_F_C("name", config->node_address));
    }
    network->mtu = node_link_mtu(network->own.address);
    network->peers = peers_new();
    tt_list_init(&network->draining);
    network->pacer = pacer_new(tt_clock_real());
    network->services = services_new(network->pacer);
    services_set_node(network->services, config->node_name, network->own.address, 0);
    network->isolation = isolation_new();
    network->throttle = throttle_new(network->peers);
    api_service_set(network->services, config->servers, config->server_count);
    path_in(network, "/pods", path);
    int r = attachments_new(path, &network->attachments, err);
    if (r == TT_OK) {
        const struct tt_loop_config loop = {.name = "network",
                                            .mailbox_max = MAILBOX_MAX,
                                            .on_start = loop_started,
                                            .on_stop = loop_stopping,
                                            .stall_ms_max = STALL_MS,
                                            .ctx = network};
        network->loop = tt_loop_new(&loop, err);
        r = network->loop != NULL ? tt_loop_start(network->loop, err) : TT_EINTERNAL;
    }
    if (r != TT_OK) {
        network_free(network);
        return r;
    }
    *ret_network = network;
    return TT_OK;
}

void network_free(struct network *network)
{
    if (network == NULL) {
        return;
    }
    tt_loop_free(network->loop);
    netlink_close(&network->notifications);
    dns_server_free(network->dns);
    services_free(network->checkpoint);
    ruleset_free(network->rules);
    attachments_free(network->attachments);
    service_proxy_free(network->proxy);
    peers_free(network->peers);
    services_free(network->services);
    isolation_free(network->isolation);
    throttle_free(network->throttle);
    pacer_free(network->pacer);
    if (network->lock_fd >= 0) {
        (void)close(network->lock_fd); /* the file is empty */
    }
    tt_free(network);
}
