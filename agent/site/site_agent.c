/* Wires up the site agent's components, which all run on one loop.
 *
 * Startup order: certificates, TLS contexts, a client for each cluster, then the heartbeat,
 * deliveries and proxy. Shutdown closes those three and then the clients, which cancels all
 * requests. */
#include "agent/site/site_agent.h"

#include "agent/site/deliver.h"
#include "agent/site/proxy.h"
#include "agent/site/report.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/loop.h"
#include "base/service.h"
#include "lib/tls/context.h"
#include "lib/tls/pki.h"

enum { MAILBOX_MAX = 64, CONNECTIONS_MAX = 1, TICK_MS = 1000, SIGNALS = 3, SIDES = 2 };

/* The connection to one of the two clusters. */
struct side {
    const struct link_side *options; /* borrowed */
    struct tt_tls_context *tls;      /* owned reference; reloads the files */
    struct tt_api_client *client;    /* owned; NULL = not open */
    struct identity identity;        /* same lifetime as the client */
};
struct link {
    const char *name;                     /* site name; borrowed */
    struct side home, here;
    struct tt_registry *registry;         /* owned */
    struct tt_loop *loop;                 /* owned; run by the main thread */
    struct report *report;                /* owned; NULL = not open */
    struct deliver *deliver;              /* owned; NULL = not open */
    struct proxy *proxy;                  /* owned; NULL = not open */
    char owner[256];                      /* identity URI in the site's certificate */
    char home_name[TT_CLUSTER_NAME_SIZE]; /* cluster name in that certificate */
    uv_signal_t signals[SIGNALS];         /* SIGTERM, SIGINT, SIGHUP; open while the loop runs */
    struct tt_timer tick;                 /* renews and reloads certificates */
    struct tt_err failure;                /* startup error raised on the loop */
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
    if (side->client != NULL) {
        identity_tick(&side->identity, tt_clock_wall_ms(clock), tt_clock_ms(clock));
        reload(side);
    }
}

static void tick_fired(struct tt_timer *timer)
{
    struct link *link = TT_CONTAINER_OF(timer, struct link, tick);
    tick_side(&link->home);
    tick_side(&link->here);
}

static void on_signal(uv_signal_t *handle, int signum)
{
    struct link *link = handle->data;
    if (signum == SIGHUP) {
        tick_fired(&link->tick);
        return;
    }
    TT_LOG(TT_LOG_INFO, "site", "stopping", TT_F_I64("signal", signum));
    tt_loop_stop(link->loop);
}

/* ---- start ---- */

static int open_tls(struct side *side, const struct link_side *options, struct tt_err *err)
{
    const struct tt_tls_config config = {.cert_path = options->cert_path,
                                         .key_path = options->key_path,
                                         .ca_path = options->ca_path,
                                         .alpn = "h2"};
    side->options = options;
    int r = tt_tls_context_new(&config, &side->tls, err);
    return r == TT_OK ? r : TT_WRAP(err, r, "load the certificate of %s", options->name);
}

static int open_client(struct link *link, struct side *side, struct tt_err *err)
{
    struct tt_kubeconfig servers = {.endpoint_count = side->options->endpoint_count};
    memcpy(servers.endpoint, side->options->endpoint, sizeof servers.endpoint);
    const struct tt_api_client_config config = {.loop = link->loop,
                                                .kubeconfig = &servers,
                                                .tls = side->tls,
                                                .user_agent = "tuttid-site",
                                                .connections_max = CONNECTIONS_MAX,
                                                .keepalive_ms = LINK_KEEPALIVE_MS};
    int r = tt_api_client_new(&config, &side->client, err);
    if (r == TT_OK) {
        identity_init(&side->identity, &side->options->files, side->client);
    }
    return r;
}

static int open_parts(struct link *link, struct tt_err *err)
{
    int r = open_client(link, &link->home, err);
    if (r == TT_OK) {
        r = open_client(link, &link->here, err);
    }
    if (r != TT_OK) {
        return r;
    }
    const struct report_config report = {.loop = link->loop,
                                         .home = link->home.client,
                                         .here = link->here.client,
                                         .clock = tt_clock_real(),
                                         .name = link->name};
    link->report = report_new(&report);
    const struct deliver_config deliver = {.loop = link->loop,
                                           .home = link->home.client,
                                           .here = link->here.client,
                                           .registry = link->registry,
                                           .clock = tt_clock_real(),
                                           .name = link->name,
                                           .owner = link->owner};
    r = deliver_new(&deliver, &link->deliver, err);
    const struct proxy_config proxy = {.loop = link->loop,
                                       .home = link->home.options,
                                       .home_tls = link->home.tls,
                                       .here = link->here.client,
                                       .here_side = link->here.options,
                                       .here_tls = link->here.tls,
                                       .home_name = link->home_name};
    return r == TT_OK ? proxy_new(&proxy, &link->proxy, err) : r;
}

static void loop_started(void *ctx)
{
    static const int numbers[SIGNALS] = {SIGTERM, SIGINT, SIGHUP};
    struct link *link = ctx;
    for (size_t i = 0; i < SIGNALS; i++) {
        int r = uv_signal_init(tt_loop_uv(link->loop), &link->signals[i]);
        TT_ASSERT(r == 0);
        link->signals[i].data = link;
        r = uv_signal_start(&link->signals[i], on_signal, numbers[i]);
        TT_ASSERT(r == 0);
    }
    tt_timer_init(&link->tick, link->loop, tick_fired);
    tt_timer_start(&link->tick, TICK_MS, TICK_MS);
    if (open_parts(link, &link->failure) != TT_OK) {
        tt_loop_stop(link->loop);
        return;
    }
    TT_LOG(TT_LOG_INFO, "site", "site agent started", TT_F_C("name", link->name));
    tt_service_tell("READY=1");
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
    struct link *link = ctx;
    link->report = NULL;
}

static void deliver_closed(void *ctx)
{
    struct link *link = ctx;
    link->deliver = NULL;
}

static void proxy_closed(void *ctx)
{
    struct link *link = ctx;
    link->proxy = NULL;
}

static void close_side(struct side *side)
{
    if (side->client != NULL) {
        tt_api_client_close(side->client, client_closed, side);
    }
}

static void loop_stopping(void *ctx)
{
    struct link *link = ctx;
    for (size_t i = 0; i < SIGNALS; i++) {
        uv_close((uv_handle_t *)&link->signals[i], NULL);
    }
    tt_timer_close(&link->tick, NULL);
    if (link->report != NULL) {
        report_close(link->report, report_closed, link);
    }
    if (link->deliver != NULL) {
        deliver_close(link->deliver, deliver_closed, link);
    }
    if (link->proxy != NULL) {
        proxy_close(link->proxy, proxy_closed, link);
    }
    close_side(&link->home);
    close_side(&link->here);
}

/* ---- lifecycle ---- */

static int read_owner(struct link *link, const struct link_side *home, struct tt_err *err)
{
    struct tt_buf pem;
    struct tt_pki_info info;
    int r = tt_file_read(home->cert_path, TT_PKI_PEM_SIZE_MAX, &pem, err);
    if (r == TT_OK) {
        r = tt_pki_cert_info(tt_buf_view(&pem), &info, err);
        tt_buf_fini(&pem);
    }
    if (r == TT_OK && info.identity.role != TT_IDENTITY_SITE) {
        r = TT_FAIL(err, TT_EBADREQUEST,
                    "%s is for %s, not for a site: obtain one with tuttictl site join", home->cert_path,
                    info.identity.uri);
    }
    if (r == TT_OK) {
        _Static_assert(sizeof link->owner == sizeof info.identity.uri, "it is copied whole");
        memcpy(link->owner, info.identity.uri, sizeof link->owner);
        memcpy(link->home_name, info.identity.cluster, sizeof link->home_name);
    }
    return r;
}

int link_new(const struct link_options *options, struct link **ret_link, struct tt_err *err)
{
    struct link *link = TT_NEW(struct link);
    const struct tt_loop_config config = {.name = "site",
                                          .mailbox_max = MAILBOX_MAX,
                                          .on_start = loop_started,
                                          .on_stop = loop_stopping,
                                          .ctx = link};
    tt_err_init(&link->failure);
    link->name = options->home.name;
    int r = read_owner(link, &options->home, err);
    if (r == TT_OK) {
        r = open_tls(&link->home, &options->home, err);
    }
    if (r == TT_OK) {
        r = open_tls(&link->here, &options->here, err);
    }
    if (r == TT_OK) {
        r = tt_registry_new(&link->registry, err);
    }
    if (r == TT_OK) {
        link->loop = tt_loop_new(&config, err);
        r = link->loop != NULL ? TT_OK : TT_EINTERNAL;
    }
    if (r != TT_OK) {
        link_free(link);
        return r;
    }
    *ret_link = link;
    return TT_OK;
}

int link_run(struct link *link, struct tt_err *err)
{
    tt_loop_run_here(link->loop);
    if (link->failure.code != TT_OK && err != NULL) {
        *err = link->failure;
    }
    return link->failure.code;
}

void link_free(struct link *link)
{
    if (link == NULL) {
        return;
    }
    tt_loop_free(link->loop);
    tt_registry_free(link->registry);
    tt_tls_context_unref(link->home.tls);
    tt_tls_context_unref(link->here.tls);
    tt_free(link);
}
