/* Wires up the agent's components, which all run on one loop.
 *
 * Startup order: certificates, TLS contexts, Lease, driver and client, refs and sync, pod informer,
 * Node and log server. Nothing is removed from the runtime until the informer has listed all pods
 * once, and the cluster is not paused (orphans.h).
 * Shutdown order: informer, node, sync (starts no new steps), driver (cancels running steps),
 * events and refs, client. */
#include "agent/agent.h"

#include <malloc.h>
#include <stdio.h>

#include "agent/devices/devices.h"
#include "agent/events.h"
#include "agent/eviction/eviction.h"
#include "agent/identity.h"
#include "agent/ingress/ingress.h"
#include "agent/memory/monitor.h"
#include "agent/metrics/sampler.h"
#include "agent/network/network.h"
#include "agent/node.h"
#include "agent/node_lease.h"
#include "agent/orphans.h"
#include "agent/pod/pod_cache.h"
#include "agent/pod/refs.h"
#include "agent/pod/sync.h"
#include "agent/pod/tokens.h"
#include "agent/request.h"
#include "agent/revoked.h"
#include "agent/runtime/cri_driver.h"
#include "agent/server/log_links.h"
#include "agent/server/log_server.h"
#include "agent/server/node_logs.h"
#include "agent/server/port.h"
#include "agent/server/sessions.h"
#include "agent/volumes/claims.h"
#include "agent/volumes/subpaths.h"
#include "api/client/informer.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/loop.h"
#include "base/rng.h"
#include "base/service.h"
#include "lib/tls/context.h"
#include "model/kinds/core/service_range.h"

enum {
    MAILBOX_MAX = 256,
    CONNECTIONS_MAX = 4,
    TICK_MS = 1000,
    TRIM_TICKS = 10,
    SIGNALS = 4,
    EXIT_MARGIN_MS = 3000
};

struct agent {
    struct agent_options options;      /* copy; components borrow its strings */
    struct tt_tls_context *client_tls; /* owned reference; for API requests */
    struct tt_tls_context *server_tls; /* owned reference; for the log server */
    struct tt_loop *loop;              /* owned; run by the main thread */
    struct tt_api_client *client;      /* owned; NULL if not open, as are those below */
    struct rt_driver *driver;          /* CRI driver; closing it cancels sync's steps */
    struct refs *refs;                 /* ConfigMaps and Secrets; closed after the driver */
    struct tokens *tokens;             /* owned; freed after the loop exits */
    struct claims *claims;             /* owned; freed after the loop exits */
    struct network *network;           /* freed after the loop; NULL = runtime's network */
    struct ingress *ingress;           /* freed after the loop; NULL = runtime's network */
    struct events *events;             /* closed after the driver */
    struct sync *sync;                 /* closed after the node, with the driver */
    struct node *node;                 /* closed after the log server */
    struct log_server *logs;           /* closed after the port */
    struct sessions *sessions;         /* closed after the port */
    struct sampler *sampler;           /* stopped first; freed after the loop exits */
    struct eviction *eviction;         /* stopped first; freed after the loop exits */
    struct memory_monitor *memory;     /* stopped first; freed after the loop exits */
    struct devices *devices;           /* stopped first; freed after the loop exits */
    struct port *port;                 /* closed after the pod informer */
    struct tt_informer *volumes;       /* PersistentVolumes; closed first */
    struct tt_informer *pods;          /* pods bound to this node; closed second */
    struct identity_files files;
    struct node_lease lease;
    struct identity identity;     /* same lifetime as the client */
    struct revoked revoked;       /* same lifetime as the client */
    struct orphans orphans;       /* stopped first */
    uv_signal_t signals[SIGNALS]; /* open while the loop runs */
    struct tt_timer tick;         /* renews and reloads certificates */
    unsigned ticks;
    struct sync_shutdown shutdown; /* the current stage */
    struct tt_err failure;         /* startup error raised on the loop */
};

/* ---- identity ---- */

static int open_tls(struct agent *agent, struct tt_err *err)
{
    const struct agent_options *o = &agent->options;
    struct tt_tls_config config = {
        .cert_path = o->cert_path, .key_path = o->key_path, .ca_path = o->ca_path, .alpn = "h2"};
    int r = tt_tls_context_new(&config, &agent->client_tls, err);
    if (r == TT_OK) {
        config.server = true;
        config.client_auth = TT_TLS_CLIENT_REQUIRED;
        config.needs_revocations = true;
        config.alpn = "h2,http/1.1";
        r = tt_tls_context_new(&config, &agent->server_tls, err);
    }
    return r;
}

/* Reloads the context's files. Returns true if they changed and are now in use. */
static bool reload_context(struct tt_tls_context *context)
{
    struct tt_err err;
    bool changed = false;
    tt_err_init(&err);
    if (tt_tls_context_reload(context, &changed, &err) != TT_OK) {
        TT_LOG(TT_LOG_WARN, "agent",
               "failed to load the new certificates; keeping the current ones", TT_F_ERR(&err));
        return false;
    }
    return changed;
}

static void reload(struct agent *agent)
{
    if (reload_context(agent->client_tls)) {
        TT_LOG(TT_LOG_INFO, "agent", "certificates were reloaded");
        if (agent->client != NULL) {
            identity_replaced(&agent->identity);
        }
    }
    (void)reload_context(agent->server_tls); /* same files; already logged */
}

/* ---- component callbacks ---- */

static void runtime_changed(void *ctx)
{
    struct agent *agent = ctx;
    if (agent->sync != NULL) {
        sync_runtime_changed(agent->sync);
    }
}

static void configure_network(struct agent *agent)
{
    const struct rt_network_dirs *dirs = agent->driver->ops->network_dirs(agent->driver);
    if (dirs->configuration[0] == '\0') {
        TT_LOG(TT_LOG_WARN, "agent",
               "the container runtime does not report its CNI configuration directory");
    } else if (agent->network != NULL) {
        network_set_cni_dirs(agent->network, dirs->plugins, dirs->configuration);
    } else {
        network_uninstall(dirs->configuration);
    }
}

static void runtime_condition(void *ctx, bool ready, const char *reason)
{
    struct agent *agent = ctx;
    if (ready) {
        TT_LOG(TT_LOG_INFO, "agent", "the container runtime is ready",
               TT_F_C("version", agent->driver->ops->version(agent->driver)));
        configure_network(agent);
        runtime_changed(agent);
    } else {
        TT_LOG(TT_LOG_WARN, "agent", "the container runtime is not responding",
               TT_F_C("err", reason));
    }
    if (agent->node != NULL) {
        node_runtime_condition(agent->node, ready, reason,
                               agent->driver->ops->version(agent->driver));
    }
}

static void refs_changed(void *ctx, const char *ns)
{
    struct agent *agent = ctx;
    if (agent->sync != NULL) {
        sync_refs_changed(agent->sync, ns);
    }
}

static void claims_changed(void *ctx)
{
    refs_changed(ctx, "");
}

static void token_changed(void *ctx, struct tt_str pod_uid)
{
    struct agent *agent = ctx;
    if (agent->sync != NULL) {
        sync_token_changed(agent->sync, pod_uid);
    }
}

static void pod_changed(void *ctx, enum tt_informer_change change,
                        const struct tt_informer_object *object)
{
    struct agent *agent = ctx;
    if (change == TT_INFORMER_DELETED && object->json.len == 0) { /* missing from a list */
        sync_pod_unlisted(agent->sync, object->uid);
    } else if (change == TT_INFORMER_DELETED) {
        pod_cache_drop(agent->options.root, object->uid);
        sync_pod_deleted(agent->sync, object->uid);
    } else {
        pod_cache_put(agent->options.root, object->uid, object->json);
        sync_pod_changed(agent->sync, object->json);
    }
}

static void pod_cached(void *ctx, struct tt_str uid, struct tt_str json)
{
    struct agent *agent = ctx;
    (void)uid; /* also in the JSON */
    sync_pod_cached(agent->sync, json);
}

static void pods_synced(void *ctx)
{
    struct agent *agent = ctx;
    orphans_listed(&agent->orphans, agent->pods);
}

static void pods_watch_failed(void *ctx, const struct tt_err *err)
{
    (void)ctx; /* the informer retries by itself */
    TT_LOG(TT_LOG_WARN, "agent", "failed to watch the pods of this node", TT_F_ERR(err));
}

static void volume_changed(void *ctx, enum tt_informer_change change,
                           const struct tt_informer_object *object)
{
    struct agent *agent = ctx;
    if (change == TT_INFORMER_DELETED) {
        claims_volume_deleted(agent->claims, object->name);
    } else {
        claims_volume_changed(agent->claims, object->name, object->json);
    }
}

static void volumes_watch_failed(void *ctx, const struct tt_err *err)
{
    (void)ctx; /* the informer retries by itself */
    TT_LOG(TT_LOG_WARN, "agent", "failed to watch persistent volumes", TT_F_ERR(err));
}

/* ---- node shutdown: first regular pods terminate, then critical ones (ADR 0445) ---- */

static void advance_shutdown(struct agent *agent)
{
    struct sync_shutdown *stage = &agent->shutdown;
    uint64_t now_ms = tt_clock_ms(tt_clock_real());
    if (!sync_shut_down(agent->sync, *stage) && now_ms < stage->end_ms + EXIT_MARGIN_MS) {
        return;
    }
    if (stage->includes_critical) {
        tt_loop_stop(agent->loop);
        return;
    }
    *stage = (struct sync_shutdown){now_ms + agent->options.shutdown_critical_s * 1000, true};
    (void)sync_shut_down(agent->sync, *stage);
}

static void begin_shutdown(struct agent *agent)
{
    const struct agent_options *o = &agent->options;
    if (agent->shutdown.end_ms != 0) {
        return;
    }
    TT_LOG(TT_LOG_INFO, "agent", "the node is shutting down; terminating its pods");
    TT_AUTO_FREE char *extension =
        tt_xasprintf("EXTEND_TIMEOUT_USEC=%llu", (o->shutdown_s + 15) * 1000000ULL);
    tt_service_notify(extension);
    agent->shutdown.end_ms =
        tt_clock_ms(tt_clock_real()) + (o->shutdown_s - o->shutdown_critical_s) * 1000;
    node_shut_down(agent->node);
    advance_shutdown(agent);
}

static void tick_fired(struct tt_timer *timer)
{
    struct agent *agent = TT_CONTAINER_OF(timer, struct agent, tick);
    const struct tt_clock *clock = tt_clock_real();
    if (agent->client != NULL) {
        identity_tick(&agent->identity, tt_clock_wall_ms(clock), tt_clock_ms(clock));
        revoked_tick(&agent->revoked, tt_clock_ms(clock));
    }
    if (agent->port != NULL) {
        port_recheck(agent->port);
    }
    if (agent->tokens != NULL && agent->client != NULL) {
        tokens_tick(agent->tokens);
    }
    if (agent->claims != NULL && agent->client != NULL) {
        claims_tick(agent->claims);
    }
    if (agent->devices != NULL) {
        devices_tick(agent->devices);
    }
    for (const char *text; agent->node != NULL && (text = network_take_drift(agent->network));) {
        node_warn(agent->node, "NetworkDrift", text);
    }
    if (agent->node != NULL) {
        node_warn(agent->node, "SystemdCgroup", cri_driver_take_cgroup_warning(agent->driver));
    }
    orphans_tick(&agent->orphans);
    if (agent->shutdown.end_ms != 0) {
        advance_shutdown(agent);
    }
    reload(agent);
    if (++agent->ticks % TRIM_TICKS == 0) {
        (void)malloc_trim(0); /* concurrent pod starts cause a brief memory spike */
    }
}

static void on_signal(uv_signal_t *handle, int signum)
{
    struct agent *agent = handle->data;
    if (signum == SIGHUP) {
        reload(agent);
        return;
    }
    if (signum == SIGUSR1 && agent->options.shutdown_s > 0 && agent->node != NULL) {
        begin_shutdown(agent);
        return;
    }
    TT_LOG(TT_LOG_INFO, "agent", "stopping", TT_F_I64("signal", signum));
    tt_loop_stop(agent->loop);
}

/* ---- start ---- */

static int open_client(struct agent *agent, struct tt_err *err)
{
    struct tt_kubeconfig servers = {.endpoint_count = agent->options.endpoint_count};
    memcpy(servers.endpoint, agent->options.endpoint, sizeof servers.endpoint);
    const struct tt_api_client_config config = {.loop = agent->loop,
                                                .kubeconfig = &servers,
                                                .tls = agent->client_tls,
                                                .user_agent = "tuttid-agent",
                                                .connections_max = CONNECTIONS_MAX};
    return tt_api_client_new(&config, &agent->client, err);
}

static int open_pods(struct agent *agent, struct tt_err *err)
{
    /* Any tenant can bind pods to this node, and a full informer reports no new pod of any
     * namespace. It keeps only metadata; the sync loop divides its table among namespaces. */
    enum { BOUND_PODS_MAX = 1 << 22 };
    char selector[320];
    int size = snprintf(selector, sizeof selector, "spec.nodeName=%s", agent->options.name);
    const struct tt_informer_config config = {.loop = agent->loop,
                                              .client = agent->client,
                                              .resource = request_pods,
                                              .field_selector = tt_str(selector, (size_t)size),
                                              .object_count_max = BOUND_PODS_MAX,
                                              .changed = pod_changed,
                                              .synced = pods_synced,
                                              .on_error = pods_watch_failed,
                                              .ctx = agent};
    return tt_informer_new(&config, &agent->pods, err);
}

static int open_volumes(struct agent *agent, struct tt_err *err)
{
    const struct tt_informer_config config = {.loop = agent->loop,
                                              .client = agent->client,
                                              .resource = {"", "v1", "persistentvolumes"},
                                              .changed = volume_changed,
                                              .on_error = volumes_watch_failed,
                                              .ctx = agent};
    return tt_informer_new(&config, &agent->volumes, err);
}

static int open_port(struct agent *agent, struct tt_err *err)
{
    const struct agent_options *o = &agent->options;
    const struct log_server_config logs = {
        .loop = agent->loop, .sync = agent->sync, .clock = tt_clock_real(), .root = o->root};
    const struct sessions_config sessions = {
        .loop = agent->loop, .sync = agent->sync, .driver = agent->driver};
    struct port_config config = {.loop = agent->loop,
                                 .tls = agent->server_tls,
                                 .clock = tt_clock_real(),
                                 .host = o->listen_host,
                                 .port = o->listen_port};
    const struct sampler_config sampler = {agent->loop,     agent->sync, agent->client,
                                           tt_clock_real(), o->name,     agent->network};
    agent->sampler = sampler_new(&sampler);
    agent->logs = log_server_new(&logs);
    agent->sessions = sessions_new(&sessions);
    size_t count = sessions_services(agent->sessions, config.services);
    TT_ASSERT(count + 5 <= PORT_SERVICES_MAX);
    config.services[count++] = sampler_service(agent->sampler, false);
    config.services[count++] = sampler_service(agent->sampler, true);
    config.services[count++] = node_logs_service(agent->loop);
    config.services[count++] = node_health_service();
    config.services[count] = log_server_service(agent->logs);
    return port_new(&config, &agent->port, err);
}

static int open_network(struct agent *agent, struct tt_err *err)
{
    const struct agent_options *o = &agent->options;
    const struct network_config config = {.root = o->root,
                                          .node_name = o->name,
                                          .node_address = o->address,
                                          .servers = o->endpoint,
                                          .server_count = o->endpoint_count,
                                          .tls = agent->client_tls};
    if (strcmp(o->pod_network, "tutti") != 0) {
        return TT_OK;
    }
    agent->driver->name_server = TT_SERVICE_DNS_TEXT;
    int r = network_new(&config, &agent->network, err);
    return r == TT_OK ? ingress_new(o, agent->client_tls, network_tables(agent->network),
                                    &agent->ingress, err)
                      : r;
}

/* Creates the sources of what pods reference: ConfigMaps, Secrets, tokens and claims. */
static void open_sources(struct agent *agent)
{
    const struct tokens_config tokens = {.send = request_send,
                                         .client = agent->client,
                                         .clock = tt_clock_real(),
                                         .changed = token_changed,
                                         .ctx = agent};
    const struct claims_config claims = {.send = request_send,
                                         .client = agent->client,
                                         .loop = agent->loop,
                                         .clock = tt_clock_real(),
                                         .root = agent->options.root,
                                         .node_name = agent->options.name,
                                         .options = &agent->options.eviction,
                                         .changed = claims_changed,
                                         .ctx = agent};
    agent->refs = refs_new(agent->loop, agent->client, refs_changed, agent);
    agent->tokens = tokens_new(&tokens);
    agent->claims = claims_new(&claims);
}

/* Creates the components that report the node's state and protect it. */
static void open_node(struct agent *agent, struct sync_limits capacity)
{
    const struct agent_options *o = &agent->options;
    const struct node_config node = {.loop = agent->loop,
                                     .client = agent->client,
                                     .events = agent->events,
                                     .clock = tt_clock_real(),
                                     .name = o->name,
                                     .address = o->address,
                                     .port = o->listen_port,
                                     .labels = o->node_labels,
                                     .root = o->root,
                                     .devices = agent->devices,
                                     .capacity = capacity,
                                     .limits = eviction_allocatable(&o->eviction, capacity)};
    agent->node = node_new(&node);
    agent->orphans =
        (struct orphans){.client = agent->client, .sync = agent->sync, .node = agent->node};
    const struct eviction_config eviction = {.loop = agent->loop,
                                             .clock = tt_clock_real(),
                                             .sync = agent->sync,
                                             .node = agent->node,
                                             .driver = agent->driver,
                                             .sampler = agent->sampler,
                                             .claims = agent->claims,
                                             .root = o->root,
                                             .overload = ingress_overload(agent->ingress),
                                             .options = &o->eviction};
    agent->eviction = eviction_new(&eviction);
    agent->memory = memory_monitor_new(agent->loop, agent->sync, eviction.overload);
}

/* Returns the directory in which container logs are published, or NULL. */
static const char *open_log_dir(const struct agent_options *o)
{
    struct tt_err err;
    tt_err_init(&err);
    if (o->log_dir[0] != '\0' && log_links_open(o->root, o->log_dir, &err) != TT_OK) {
        TT_LOG(TT_LOG_WARN, "agent", "cannot publish container logs; see --log-dir",
               TT_F_ERR(&err));
        return NULL;
    }
    return o->log_dir[0] != '\0' ? o->log_dir : NULL;
}

static int open_components(struct agent *agent, struct tt_err *err)
{
    const struct agent_options *o = &agent->options;
    struct sync_limits capacity;
    agent->devices = devices_new(agent->loop, o->root, o->device_plugin_dir);
    int r = open_client(agent, err);
    if (r == TT_OK) {
        const struct cri_driver_config runtime = {.endpoint = o->runtime_endpoint,
                                                  .root = o->root,
                                                  .pids_limit = o->pids_limit,
                                                  .raises_limits = o->raises_limits,
                                                  .devices = agent->devices};
        r = cri_driver_new(agent->loop, &runtime, &agent->driver, err);
    }
    if (r == TT_OK) {
        r = open_network(agent, err);
    }
    if (r != TT_OK) {
        return r;
    }
    agent->files = identity_files_of(o);
    identity_init(&agent->identity, &agent->files, agent->client);
    identity_start_reissue(&agent->identity, agent->loop, o);
    revoked_init(&agent->revoked, agent->client, agent->server_tls, agent->client_tls, o->root);
    revoked_tick(&agent->revoked, tt_clock_ms(tt_clock_real())); /* the port needs the list */
    node_read_limits(o->root, &capacity);
    const struct sync_limits limits = eviction_allocatable(&o->eviction, capacity);
    open_sources(agent);
    const struct events_config recorder = {.loop = agent->loop,
                                           .client = agent->client,
                                           .clock = tt_clock_real(),
                                           .node_name = o->name,
                                           .seed = tt_random_u64()};
    agent->events = events_new(&recorder);
    const struct sync_config sync = {.loop = agent->loop,
                                     .driver = agent->driver,
                                     .client = agent->client,
                                     .send = request_send,
                                     .events = agent->events,
                                     .refs = agent->refs,
                                     .tokens = agent->tokens,
                                     .claims = agent->claims,
                                     .network = agent->network,
                                     .api = agent->options.endpoint,
                                     .clock = tt_clock_real(),
                                     .root = o->root,
                                     .node_name = o->name,
                                     .host_ip = o->address,
                                     .limits = limits,
                                     .unsafe_sysctls = o->unsafe_sysctls,
                                     .has_seccomp_default = o->has_seccomp_default,
                                     .devices = agent->devices,
                                     .log_dir = open_log_dir(o)};
    agent->sync = sync_new(&sync);
    r = open_port(agent, err);
    if (r != TT_OK) {
        return r;
    }
    subpaths_remove_all(o->root);
    open_node(agent, capacity);
    const struct rt_events events = {
        .changed = runtime_changed, .condition = runtime_condition, .ctx = agent};
    agent->driver->ops->watch(agent->driver, &events);
    pod_cache_load(o->root, pod_cached, agent);
    r = open_volumes(agent, err);
    return r == TT_OK ? open_pods(agent, err) : r;
}

static void open_signals(struct agent *agent)
{
    static const int numbers[SIGNALS] = {SIGTERM, SIGINT, SIGHUP, SIGUSR1};
    for (size_t i = 0; i < SIGNALS; i++) {
        int r = uv_signal_init(tt_loop_uv(agent->loop), &agent->signals[i]);
        TT_ASSERT(r == 0);
        agent->signals[i].data = agent;
        r = uv_signal_start(&agent->signals[i], on_signal, numbers[i]);
        TT_ASSERT(r == 0);
    }
    tt_timer_init(&agent->tick, agent->loop, tick_fired);
    tt_timer_start(&agent->tick, TICK_MS, TICK_MS);
}

static void loop_started(void *ctx)
{
    struct agent *agent = ctx;
    open_signals(agent);
    if (open_components(agent, &agent->failure) != TT_OK) {
        tt_loop_stop(agent->loop);
    } else {
        TT_LOG(TT_LOG_INFO, "agent", "agent started", TT_F_C("name", agent->options.name));
        tt_service_notify("READY=1");
    }
}

/* ---- stop: each component closes after the previous one ---- */

static void client_closed(void *ctx)
{
    struct agent *agent = ctx;
    identity_fini(&agent->identity);
    agent->client = NULL;
}

static void refs_closed(void *ctx)
{
    struct agent *agent = ctx;
    agent->refs = NULL;
    claims_stop(agent->claims);
    identity_stop_reissue(&agent->identity);
    if (agent->client != NULL) {
        tt_api_client_close(agent->client, client_closed, agent);
    }
}

static void events_closed(void *ctx)
{
    struct agent *agent = ctx;
    agent->events = NULL;
}

/* Closes the recorder and refs, which a closing sync loop does not use. */
static void driver_closed(void *ctx)
{
    struct agent *agent = ctx;
    agent->driver = NULL;
    if (agent->events != NULL) {
        /* Closing the client cancels its requests. */
        events_close(agent->events, events_closed, agent);
    }
    if (agent->refs != NULL) {
        refs_close(agent->refs, refs_closed, agent);
    } else {
        refs_closed(agent);
    }
}

static void sync_closed(void *ctx)
{
    struct agent *agent = ctx;
    agent->sync = NULL;
}

static void node_closed(void *ctx)
{
    struct agent *agent = ctx;
    agent->node = NULL;
    if (agent->sync != NULL) {
        sync_close(agent->sync, sync_closed, agent);
    }
    if (agent->driver != NULL) {
        agent->driver->ops->close(agent->driver, driver_closed, agent);
    } else {
        driver_closed(agent);
    }
}

static void logs_closed(void *ctx)
{
    struct agent *agent = ctx;
    agent->logs = NULL;
    if (agent->node != NULL) {
        node_close(agent->node, node_closed, agent);
    } else {
        node_closed(agent);
    }
}

static void port_closed(void *ctx)
{
    struct agent *agent = ctx;
    agent->port = NULL;
    if (agent->sessions != NULL) {
        sessions_close(TT_TAKE(agent->sessions));
    }
    if (agent->logs != NULL) {
        log_server_close(agent->logs, logs_closed, agent);
    } else {
        logs_closed(agent);
    }
}

static void pods_closed(void *ctx)
{
    struct agent *agent = ctx;
    agent->pods = NULL;
    if (agent->port != NULL) {
        port_close(agent->port, port_closed, agent);
    } else {
        port_closed(agent);
    }
}

static void volumes_closed(void *ctx)
{
    struct agent *agent = ctx;
    agent->volumes = NULL;
    if (agent->pods != NULL) {
        tt_informer_close(agent->pods, pods_closed, agent);
    } else {
        pods_closed(agent);
    }
}

static void loop_stopping(void *ctx)
{
    enum { TIMEOUT_S = 15 }; /* file operations cannot be canceled (ADR 0797) */
    struct agent *agent = ctx;
    tt_service_start_shutdown_deadline(TIMEOUT_S);
    for (size_t i = 0; i < SIGNALS; i++) {
        uv_close((uv_handle_t *)&agent->signals[i], NULL);
    }
    tt_timer_close(&agent->tick, NULL);
    orphans_stop(&agent->orphans);
    eviction_stop(agent->eviction);
    memory_monitor_stop(agent->memory);
    devices_stop(agent->devices);
    sampler_stop(agent->sampler);
    if (agent->volumes != NULL) {
        tt_informer_close(agent->volumes, volumes_closed, agent);
    } else {
        volumes_closed(agent);
    }
}

/* ---- lifecycle ---- */

int agent_new(const struct agent_options *options, struct agent **ret_agent, struct tt_err *err)
{
    struct agent *agent = TT_NEW(struct agent);
    agent->options = *options;
    tt_err_init(&agent->failure);
    int r = identity_join(&agent->options, err);
    if (r == TT_OK) {
        r = identity_check(&agent->options, err);
    }
    if (r == TT_OK) {
        r = open_tls(agent, err);
    }
    if (r == TT_OK) {
        node_lease_acquire(&agent->lease, &agent->options, agent->client_tls);
        const struct tt_loop_config config = {.name = "agent",
                                              .mailbox_max = MAILBOX_MAX,
                                              .on_start = loop_started,
                                              .on_stop = loop_stopping,
                                              .ctx = agent};
        agent->loop = tt_loop_new(&config, err);
        r = agent->loop != NULL ? TT_OK : TT_EINTERNAL;
    }
    if (r != TT_OK) {
        agent_free(agent);
        return r;
    }
    *ret_agent = agent;
    return TT_OK;
}

int agent_run(struct agent *agent, struct tt_err *err)
{
    tt_loop_run_here(agent->loop);
    if (agent->failure.code != TT_OK) {
        if (err != NULL) {
            *err = agent->failure;
        }
        return agent->failure.code;
    }
    return TT_OK;
}

void agent_free(struct agent *agent)
{
    if (agent == NULL) {
        return;
    }
    eviction_free(agent->eviction);
    memory_monitor_free(agent->memory);
    devices_free(agent->devices);
    sampler_free(agent->sampler);
    tokens_free(agent->tokens);
    claims_free(agent->claims);
    ingress_free(agent->ingress);
    network_free(agent->network);
    tt_loop_free(agent->loop);
    node_lease_fini(&agent->lease);
    tt_tls_context_unref(agent->client_tls);
    tt_tls_context_unref(agent->server_tls);
    tt_free(agent);
}
