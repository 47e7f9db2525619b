/* Wires up the site agent's components, which all run on one loop.
 *
 * Startup order: the kubeconfig, certificates, TLS contexts, a client for each cluster, then the
 * heartbeat and, once the cluster is accepted, deliveries and proxy. Shutdown closes those three
 * and then the clients, which cancels all requests. */
#include "agent/site/site_agent.h"

#include "agent/site/deliver.h"
#include "agent/site/hub_secret.h"
#include "agent/site/local_config.h"
#include "agent/site/proxy.h"
#include "agent/site/report.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/loop.h"
#include "base/service.h"
#include "lib/tls/context.h"
#include "lib/tls/pki.h"

/* Further connections are opened only if the watches use all streams of the first. */
enum { MAILBOX_MAX = 64, CONNECTIONS_MAX = 4, TICK_MS = 1000, RELOAD_TICKS = 10, SIGNALS = 3 };

/* The connection to one of the two clusters. */
struct side {
    const struct site_side *options; /* borrowed */
    struct tt_kubeconfig *config;    /* owned; has credentials only if tls is NULL */
    struct tt_tls_context *tls;   /* owned reference; reloads the files; NULL with a kubeconfig */
    struct tt_api_client *client; /* owned; NULL = not open */
    struct identity identity;     /* same lifetime as the client; unused without tls */
};
struct site_agent {
    const struct site_options *options; /* borrowed */
    const char *name;                   /* site name; borrowed */
    struct side hub, local;
    struct tt_registry *registry;  /* owned */
    struct tt_loop *loop;          /* owned; run by the main thread */
    struct hub_secret *hub_secret; /* owned; NULL without --hub-secret */
    uint64_t tick_count;
    struct report *report;               /* owned; NULL = not open */
    struct deliver *deliver;             /* owned; NULL = not open */
    struct proxy *proxy;                 /* owned; NULL = not open */
    char owner[256];                     /* identity URI in the site's certificate */
    char hub_name[TT_CLUSTER_NAME_SIZE]; /* cluster name in that certificate */
    uv_signal_t signals[SIGNALS];        /* SIGTERM, SIGINT, SIGHUP; open while the loop runs */
    struct tt_timer tick;                /* renews and reloads certificates */
    struct tt_err failure;               /* startup error raised on the loop */
};

/* ---- certificates ---- */

static void reload(struct side *side)
{
    struct tt_err err;
    bool changed = false;
    tt_err_init(&err);
    if (tt_tls_context_reload(side->tls, &changed, &err) != TT_OK) {
        TT_LOG(TT_LOG_WARN, "site", "failed to load the new certificates; keeping the current ones",
               TT_F_ERR(&err));
    } else if (changed) {
        TT_LOG(TT_LOG_INFO, "site", "certificates were reloaded",
               TT_F_C("name", side->options->name));
        identity_replaced(&side->identity);
    }
}

static void tick_side(struct side *side)
{
    const struct tt_clock *clock = tt_clock_real();
    if (side->client != NULL && side->tls != NULL) {
        identity_tick(&side->identity, tt_clock_wall_ms(clock), tt_clock_ms(clock));
        reload(side);
    }
}

static void tick_fired(struct tt_timer *timer)
{
    struct site_agent *agent = TT_CONTAINER_OF(timer, struct site_agent, tick);
    tick_side(&agent->hub);
    tick_side(&agent->local);
    if (agent->tick_count++ % RELOAD_TICKS == 0 && agent->local.tls == NULL) {
        local_config_reload(agent->options, agent->local.config);
    }
    if (agent->hub_secret != NULL && agent->local.client != NULL &&
        hub_secret_tick(agent->hub_secret, agent->local.client, &agent->failure) != TT_OK) {
        tt_loop_stop(agent->loop);
    }
}

static void on_signal(uv_signal_t *handle, int signum)
{
    struct site_agent *agent = handle->data;
    if (signum == SIGHUP) {
        agent->tick_count = 0;
        tick_fired(&agent->tick);
        if (agent->report != NULL) {
            report_refresh(agent->report);
        }
        return;
    }
    TT_LOG(TT_LOG_INFO, "site", "stopping", TT_F_I64("signal", signum));
    tt_loop_stop(agent->loop);
}

/* ---- start ---- */

static int open_tls(struct side *side, const struct site_side *options, struct tt_err *err)
{
    const struct tt_tls_config config = {.cert_path = options->cert_path,
                                         .key_path = options->key_path,
                                         .ca_path = options->ca_path,
                                         .alpn = "h2"};
    side->options = options;
    side->config = TT_NEW(struct tt_kubeconfig);
    side->config->endpoint_count = options->endpoint_count;
    memcpy(side->config->endpoint, options->endpoint, sizeof options->endpoint);
    int r = tt_tls_context_new(&config, &side->tls, err);
    return r == TT_OK ? r : TT_WRAP(err, r, "load the certificate of %s", options->name);
}

static int open_client(struct site_agent *agent, struct side *side, struct tt_err *err)
{
    const struct tt_api_client_config config = {.loop = agent->loop,
                                                .kubeconfig = side->config,
                                                .tls = side->tls,
                                                .user_agent = "tuttid-site",
                                                .connections_max =
                                                    side == &agent->local ? CONNECTIONS_MAX : 1,
                                                .keepalive_ms = SITE_KEEPALIVE_MS};
    int r = tt_api_client_new(&config, &side->client, err);
    if (r == TT_OK && side->tls != NULL) {
        identity_init(&side->identity, &side->options->files, side->client);
    }
    return r;
}

static void cluster_accepted(void *ctx)
{
    struct site_agent *agent = ctx;
    const struct proxy_config proxy = {.loop = agent->loop,
                                       .hub = agent->hub.options,
                                       .hub_tls = agent->hub.tls,
                                       .local = agent->local.client,
                                       .local_config = agent->local.config,
                                       .local_tls = agent->local.tls,
                                       .hub_name = agent->hub_name};
    if (deliver_start(agent->deliver, &agent->failure) != TT_OK ||
        proxy_new(&proxy, &agent->proxy, &agent->failure) != TT_OK) {
        tt_loop_stop(agent->loop);
    }
}

static int open_components(struct site_agent *agent, struct tt_err *err)
{
    int r = open_client(agent, &agent->hub, err);
    if (r == TT_OK) {
        r = open_client(agent, &agent->local, err);
    }
    if (r != TT_OK) {
        return r;
    }
    const struct deliver_config deliver = {.loop = agent->loop,
                                           .hub = agent->hub.client,
                                           .local = agent->local.client,
                                           .registry = agent->registry,
                                           .clock = tt_clock_real(),
                                           .name = agent->name,
                                           .owner = agent->owner};
    agent->deliver = deliver_new(&deliver);
    const struct report_config report = {.loop = agent->loop,
                                         .hub = agent->hub.client,
                                         .local = agent->local.client,
                                         .clock = tt_clock_real(),
                                         .deliver = agent->deliver,
                                         .name = agent->name,
                                         .accepted = cluster_accepted,
                                         .ctx = agent};
    agent->report = report_new(&report);
    return TT_OK;
}

static void loop_started(void *ctx)
{
    static const int numbers[SIGNALS] = {SIGTERM, SIGINT, SIGHUP};
    struct site_agent *agent = ctx;
    for (size_t i = 0; i < SIGNALS; i++) {
        int r = uv_signal_init(tt_loop_uv(agent->loop), &agent->signals[i]);
        TT_ASSERT(r == 0);
        agent->signals[i].data = agent;
        r = uv_signal_start(&agent->signals[i], on_signal, numbers[i]);
        TT_ASSERT(r == 0);
    }
    tt_timer_init(&agent->tick, agent->loop, tick_fired);
    tt_timer_start(&agent->tick, TICK_MS, TICK_MS);
    if (open_components(agent, &agent->failure) != TT_OK) {
        tt_loop_stop(agent->loop);
        return;
    }
    TT_LOG(TT_LOG_INFO, "site", "site agent started", TT_F_C("name", agent->name));
    tt_service_notify("READY=1");
}

/* ---- stop ---- */

static void client_closed(void *ctx)
{
    struct side *side = ctx;
    identity_fini(&side->identity);
    side->client = NULL;
}

static void report_closed(void *ctx)
{
    struct site_agent *agent = ctx;
    agent->report = NULL;
}

static void deliver_closed(void *ctx)
{
    struct site_agent *agent = ctx;
    agent->deliver = NULL;
}

static void proxy_closed(void *ctx)
{
    struct site_agent *agent = ctx;
    agent->proxy = NULL;
}

static void close_side(struct side *side)
{
    if (side->client != NULL) {
        tt_api_client_close(side->client, client_closed, side);
    }
}

static void loop_stopping(void *ctx)
{
    struct site_agent *agent = ctx;
    for (size_t i = 0; i < SIGNALS; i++) {
        uv_close((uv_handle_t *)&agent->signals[i], NULL);
    }
    tt_timer_close(&agent->tick, NULL);
    if (agent->report != NULL) {
        report_close(agent->report, report_closed, agent);
    }
    if (agent->deliver != NULL) {
        deliver_close(agent->deliver, deliver_closed, agent);
    }
    if (agent->proxy != NULL) {
        proxy_close(agent->proxy, proxy_closed, agent);
    }
    close_side(&agent->hub);
    close_side(&agent->local);
}

/* ---- lifecycle ---- */

static int read_owner(struct site_agent *agent, const struct site_side *hub, struct tt_err *err)
{
    struct tt_pki_info info;
    int r = identity_read_certificate(hub->cert_path, &info, err);
    if (r == TT_OK && info.identity.role != TT_IDENTITY_SITE) {
        r = TT_FAIL(err, TT_EBADREQUEST,
                    "%s is for %s, not for a site: obtain one with tuttictl site join",
                    hub->cert_path, info.identity.uri);
    }
    if (r == TT_OK) {
        _Static_assert(sizeof agent->owner == sizeof info.identity.uri, "it is copied whole");
        memcpy(agent->owner, info.identity.uri, sizeof agent->owner);
        memcpy(agent->hub_name, info.identity.cluster, sizeof agent->hub_name);
    }
    return r;
}

/* Loads the credentials for the local cluster first, because the hub's may be stored there. */
static int load_credentials(struct site_agent *agent, struct tt_err *err)
{
    const struct site_options *options = agent->options;
    int r = options->local.servers != NULL ? open_tls(&agent->local, &options->local, err)
                                           : local_config_load(options, &agent->local.config, err);
    if (r == TT_OK && options->hub_secret != NULL) {
        r = hub_secret_load(options, agent->local.config, &agent->hub_secret, err);
    }
    if (r == TT_OK) {
        r = read_owner(agent, &options->hub, err);
    }
    return r != TT_OK ? r : open_tls(&agent->hub, &options->hub, err);
}

int site_agent_new(const struct site_options *options, struct site_agent **ret_agent,
                   struct tt_err *err)
{
    struct site_agent *agent = TT_NEW(struct site_agent);
    const struct tt_loop_config config = {.name = "site",
                                          .mailbox_max = MAILBOX_MAX,
                                          .on_start = loop_started,
                                          .on_stop = loop_stopping,
                                          .ctx = agent};
    tt_err_init(&agent->failure);
    agent->name = options->hub.name;
    agent->options = options;
    int r = load_credentials(agent, err);
    if (r == TT_OK) {
        r = tt_registry_new(&agent->registry, err);
    }
    if (r == TT_OK) {
        agent->loop = tt_loop_new(&config, err);
        r = agent->loop != NULL ? TT_OK : TT_EINTERNAL;
    }
    if (r != TT_OK) {
        site_agent_free(agent);
        return r;
    }
    *ret_agent = agent;
    return TT_OK;
}

int site_agent_run(struct site_agent *agent, struct tt_err *err)
{
    tt_loop_run_here(agent->loop);
    if (agent->failure.code != TT_OK && err != NULL) {
        *err = agent->failure;
    }
    return agent->failure.code;
}

void site_agent_free(struct site_agent *agent)
{
    if (agent == NULL) {
        return;
    }
    tt_loop_free(agent->loop);
    tt_registry_free(agent->registry);
    tt_tls_context_unref(agent->hub.tls);
    tt_tls_context_unref(agent->local.tls);
    tt_kubeconfig_free(agent->hub.config);
    tt_kubeconfig_free(agent->local.config);
    hub_secret_free(agent->hub_secret);
    tt_free(agent);
}
