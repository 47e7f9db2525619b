/* The composition root of a server.
 *
 * Startup: nothing listens until the store has been loaded from disk. Raft starts last, after every
 * component has subscribed to leadership changes. The main loop handles signals, checks for new
 * certificate files every second, and proposes the bootstrap objects until they exist.
 *
 * Shutdown (SIGTERM): the API workers drain, the replica completes outstanding operations and
 * closes its log cleanly, and then the other loops end. Memory is freed after all threads have
 * exited. A deadline ends the process if one of them hangs. */
#include "server/server.h"

#include <inttypes.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <unistd.h>

#include "api/admission/low_space/meter.h"
#include "api/compliance/scanner.h"
#include "api/routes/features.h"
#include "api/stepfunctions/states.h"
#include "api/vault/vault.h"
#include "api/webhook/caller.h"
#include "base/file.h"
#include "base/intmath.h"
#include "base/log.h"
#include "base/metrics.h"
#include "base/os.h"
#include "base/rng.h"
#include "base/service.h"
#include "base/work.h"
#include "lib/tls/stream.h"
#include "model/metrics/store.h"
#include "raft/replica.h"
#include "server/audit.h"
#include "server/backup/schedule.h"
#include "server/ca.h"
#include "server/clock_skew.h"
#include "server/crash.h"
#include "server/introduce.h"
#include "server/join.h"
#include "server/keys.h"
#include "server/limits.h"
#include "server/offline.h"
#include "server/peers/reconnects.h"
#include "server/reclaim.h"
#include "server/reconcilers.h"
#include "server/recovery_probe.h"
#include "server/renew.h"
#include "server/share.h"
#include "server/state_metrics.h"
#include "server/store_clock.h"
#include "store/pause.h"

enum {
    MAIN_MAILBOX_MAX = 1024,
    API_MAILBOX_MAX = 1 << 15,
    POOL_THREADS = 4, /* log preallocation and the cold-value writer each sleep on one */
    POOL_QUEUE_MAX = 4096,
    SLOW_POOL_NICE = 19,
    TICK_MS = 1000,
    TICK_FIRST_MS = 50, /* until the bootstrap objects exist */
    DRAIN_MS = 2000,
    SHUTDOWN_TIMEOUT_S = 25, /* below TimeoutStopSec in tuttid-server.service */
    EXIT_FATAL = 70,         /* EX_SOFTWARE; the service manager should restart */
};

struct api_thread {
    struct tt_loop *loop;         /* owned */
    struct tt_api_worker *worker; /* owned; freed when its loop has ended */
    struct server *server;        /* the enclosing server */
    struct tt_msg stop_msg;       /* to the worker's loop: drain and close */
    struct tt_msg closed_msg;     /* to the main loop: the worker has closed */
};

struct server {
    struct server_options options; /* strings are borrowed from argv */
    struct server_keys *keys;      /* owned */
    /* Owned. There is one per use, because ALPN and client authentication differ. */
    struct tt_tls_context *api_tls, *peer_server_tls, *client_tls, *agent_tls, *console_tls;
    struct tt_pool *pool, *slow_pool;  /* owned; slow_pool is one niced thread for snapshots */
    struct server_reclaimer reclaimer; /* for the store; runs on `pool` */
    struct server_store_clock store_clock;
    struct server_limits limits;                   /* changed by the main loop only */
    struct server_renewal renewal;                 /* main loop only */
    struct server_introduction introduction;       /* main loop only; rediscovers the members */
    struct tt_registry *registry;                  /* owned; immutable registry of kinds */
    struct tt_replica *replica;                    /* owned; includes log, store and transport */
    struct tt_webhook_caller *webhooks;            /* owned; calls admission webhooks */
    struct tt_api *api;                            /* owned; shared by the workers */
    struct api_thread threads[TT_API_WORKERS_MAX]; /* [0, thread_count) */
    size_t thread_count;                           /* the last may be partially initialised */
    size_t threads_closed;                         /* main loop only; it ends at thread_count */
    struct tt_cell *ca_bundle; /* owned; contents of --ca, for every namespace */
    struct server_reconcilers reconcilers;
    struct server_crashes *crashes;             /* owned */
    struct server_state_metrics *state_metrics; /* owned */
    struct tt_metric_store *metric_store;       /* owned */
    struct server_audit *audit;                 /* owned */
    struct tt_scanner *scanner;                 /* owned; NULL if it is disabled */
    struct server_backups *backups;             /* owned */
    struct server_skew *skew;                   /* owned */
    struct server_recovery_probe *probe;        /* owned */
    char actor[256];           /* this server's SPIFFE URI; author of its own writes */
    char cluster[64];          /* SPIFFE trust domain, from the certificate */
    char cluster_id[40];       /* derived from the CA; used at the first start */
    struct tt_loop *loop;      /* the main loop */
    uv_signal_t signals[3];    /* SIGTERM, SIGINT, SIGHUP */
    struct tt_timer tick;      /* periodic checks; every second, faster at startup */
    _Atomic uint64_t tick_ms;  /* monotonic; start of the last tick */
    struct tt_propose_op seed; /* proposal of the bootstrap objects */
    bool is_seeding;           /* `seed` is in flight */
    struct server_reconnects reconnects;
};

static void fatal(void *ctx, const struct tt_err *err)
{
    (void)ctx; /* no cleanup: durable data is safe, and nothing else may run */
    TT_LOG(TT_LOG_ERROR, "server", "fatal member error; exiting immediately", TT_F_ERR(err));
    _exit(err->code == TT_ECONFLICT ? tt_err_exit_code(err->code) : EXIT_FATAL);
}

/* ---- TLS ---- */

static int new_context(const struct server_options *o, const char *alpn, bool is_server,
                       enum tt_tls_client_auth auth, struct tt_tls_context **ret,
                       struct tt_err *err)
{
    const struct tt_tls_config config = {.cert_path = o->cert,
                                         .key_path = o->key,
                                         .ca_path = o->ca,
                                         .alpn = alpn,
                                         .client_auth = auth,
                                         .server = is_server};
    return tt_tls_context_new(&config, ret, err);
}

static int open_tls(struct server *server, struct tt_err *err)
{
    const struct server_options *o = &server->options;
    int r = new_context(o, "h2,http/1.1", true, TT_TLS_CLIENT_OPTIONAL, &server->api_tls, err);
    if (r == TT_OK) {
        r = new_context(o, TT_TRANSPORT_ALPN, true, TT_TLS_CLIENT_OWNER_CHECKS,
                        &server->peer_server_tls, err);
    }
    if (r == TT_OK) {
        r = new_context(o, TT_TRANSPORT_ALPN, false, TT_TLS_CLIENT_REQUIRED, &server->client_tls,
                        err);
    }
    if (r == TT_OK) {
        r = new_context(o, "h2", false, TT_TLS_CLIENT_REQUIRED, &server->agent_tls, err);
    }
    return r != TT_OK ? r : console_tls_new(&o->console, &server->console_tls, err);
}

/* Reads this server's identity from its certificate, and verifies that it matches --name and the
 * data directory. */
static int read_identity(struct server *server, struct tt_err *err)
{
    struct tt_buf pem;
    struct tt_pki_info info;
    int r = tt_file_read(server->options.cert, TT_PKI_PEM_SIZE_MAX, &pem, err);
    if (r == TT_OK) {
        r = tt_pki_cert_info(tt_buf_view(&pem), &info, err);
        tt_buf_fini(&pem);
    }
    if (r != TT_OK) {
        return TT_WRAP(err, r, "--cert %s (create one with \"tuttictl pki issue server %s\")",
                       server->options.cert, server->options.name);
    }
    if (info.identity.role != TT_IDENTITY_SERVER ||
        strcmp(info.identity.name, server->options.name) != 0) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "--cert %s is for %s, not for server %s: issue one with \"tuttictl pki "
                       "issue server %s\"",
                       server->options.cert, info.identity.uri, server->options.name,
                       server->options.name);
    }
    (void)snprintf(server->cluster, sizeof server->cluster, "%s", info.identity.cluster);
    (void)snprintf(server->actor, sizeof server->actor, "%s", info.identity.uri);
    return offline_check_name(server->options.data_dir, server->options.name, err);
}

/* Derives the cluster ID, in UUID format, from the CA's fingerprint, so that all initial members
 * agree on it without communicating. */
static int derive_cluster_id(struct server *server, struct tt_err *err)
{
    struct tt_buf pem;
    char fingerprint[TT_PKI_FINGERPRINT_SIZE];
    int r = tt_file_read(server->options.ca, TT_PKI_PEM_SIZE_MAX, &pem, err);
    if (r == TT_OK) {
        r = tt_pki_fingerprint(tt_buf_view(&pem), fingerprint, err);
        tt_buf_fini(&pem);
    }
    if (r != TT_OK) {
        return TT_WRAP(err, r, "--ca %s", server->options.ca);
    }
    (void)snprintf(server->cluster_id, sizeof server->cluster_id, "%.8s-%.4s-%.4s-%.4s-%.12s",
                   fingerprint, fingerprint + 8, fingerprint + 12, fingerprint + 16,
                   fingerprint + 20);
    return TT_OK;
}

/* ---- components ---- */

/* Reports whether the server must fetch its identity through --join. A data directory that holds a
 * member already has one. */
static bool is_new_joiner(const struct server_options *o)
{
    char member[4096];
    int size = snprintf(member, sizeof member, "%s/member", o->data_dir);
    return o->join != NULL && o->bootstrap == NULL && size > 0 && (size_t)size < sizeof member &&
           !tt_path_exists(member);
}

static int sync_audit_log(void *ctx, struct tt_err *err)
{
    return tt_audit_log_sync(server_audit_log(((struct server *)ctx)->audit), err);
}

static int open_replica(struct server *server, struct tt_err *err)
{
    const struct server_options *o = &server->options;
    struct join_response join = {.member_count = 0};
    int r = tt_dir_reject_private_tmp(o->data_dir, err);
    if (r == TT_OK && is_new_joiner(o)) {
        r = join_fetch(o, 0, &join, err);
    }
    if (r != TT_OK) {
        return r;
    }
    bool joins = join.member_count > 0;
    const struct tt_clock *clock = server_store_clock_init(&server->store_clock, tt_clock_real());
    const struct tt_replica_config config = {.data_dir = o->data_dir,
                                             .low_space_meter = tt_low_space_meter,
                                             .name = o->name,
                                             .cluster = server->cluster,
                                             .api_address = o->api_advertise,
                                             .peer_host = o->peer_host,
                                             .peer_port = o->peer_port,
                                             .server_tls = server->peer_server_tls,
                                             .client_tls = server->client_tls,
                                             .pool = server->pool,
                                             .slow_pool = server->slow_pool,
                                             .reclaimer = &server->reclaimer.base,
                                             .clock = clock,
                                             .cluster_id =
                                                 joins ? join.cluster_id : server->cluster_id,
                                             .member_id = joins ? join.member_id : o->member_id,
                                             .initial = o->initial,
                                             .initial_count = o->initial_count,
                                             .known = join.members,
                                             .known_count = join.member_count,
                                             .known_index = join.config_index,
                                             .fatal = fatal,
                                             .before_snapshot = sync_audit_log,
                                             .ctx = server};
    r = tt_replica_new(&config, &server->replica, err);
    const struct server_audit_config audit = {o, server->replica, fatal};
    return r != TT_OK ? r : server_audit_new(&audit, &server->audit, err);
}

/* Adds an API thread that listens on `ip`, or on the listen addresses if `ip` is NULL. */
static int open_thread(struct server *server, const char *ip, const struct server_share *share,
                       struct tt_err *err)
{
    struct api_thread *thread = &server->threads[server->thread_count++];
    char name[16];
    (void)snprintf(name, sizeof name, "api-%u", (unsigned)(server->thread_count % 100));
    const struct tt_loop_config loop = {
        .name = name, .mailbox_max = API_MAILBOX_MAX, .headroom = server->limits.headroom};
    const struct server_options *o = &server->options;
    bool has_signed = o->workflow_listen != NULL;
    const char *signed_host = ip != NULL ? ip : o->workflow_host;
    const char *console_host = ip == NULL && o->console.listen != NULL ? o->console.host : NULL;
    thread->server = server;
    thread->loop = tt_loop_new(&loop, err);
    if (thread->loop == NULL) {
        return TT_EINTERNAL;
    }
    const struct tt_api_worker_config worker = {.loop = thread->loop,
                                                .host = ip != NULL ? ip : o->api_host,
                                                .port = server->options.api_port,
                                                .signed_host = has_signed ? signed_host : NULL,
                                                .signed_port = o->workflow_port,
                                                .console_host = console_host,
                                                .console_port = o->console.port,
                                                .limits = share->http,
                                                .tunnels_max = share->tunnels_max};
    return tt_api_worker_new(server->api, &worker, &thread->worker, err);
}

static void write_maintenance(const struct server *server, struct tt_buf *buf)
{
    static const struct tt_metric stall = {"tutti_maintenance_stall_seconds", "gauge",
                                           "Time for which a maintenance task has not completed.",
                                           "task"};
    uint64_t now_ms = tt_clock_ms(tt_clock_real());
    uint64_t audit_ms = server_audit_started_ms(server->audit);
    uint64_t snapshot_ms = tt_replica_snapshot_overdue_ms(server->replica);
    tt_metric_begin(buf, &stall);
    tt_metric_write(buf, &stall, "audit", tt_metric_age_ms(audit_ms, now_ms));
    tt_metric_write(buf, &stall, "main", tt_metric_age_ms(atomic_load(&server->tick_ms), now_ms));
    tt_metric_write(buf, &stall, "snapshot", tt_metric_age_ms(snapshot_ms, now_ms));
}

/* Writes the metrics that belong to neither the API nor Raft. */
static void write_metrics(void *ctx, struct tt_buf *buf)
{
    const struct server *server = ctx;
    write_maintenance(server, buf);
    server_crashes_write_metrics(server->crashes, buf);
    server_reconcilers_write_metrics(&server->reconcilers, buf);
    server_state_metrics_write(server->state_metrics, buf);
    tt_webhook_caller_write_metrics(server->webhooks, buf);
    tt_scanner_write_metrics(server->scanner, buf);
    tt_replica_write_metrics(server->replica, buf);
    TT_AUTO(tt_version) version = tt_store_version(tt_replica_store(server->replica));
    tt_buf_printf(buf,
                  "# HELP tutti_cluster_paused Whether the cluster is paused after a restore.\n"
                  "# TYPE tutti_cluster_paused gauge\ntutti_cluster_paused %d\n",
                  tt_version_is_paused(version));
    server_limits_write_metrics(&server->limits, buf);
    server_audit_write_metrics(server->audit, buf);
    server_backups_write_metrics(server->backups, buf);
    server_reconnects_write_metrics(&server->reconnects, buf);
    server_skew_write_metrics(server->skew, buf);
    console_write_metrics(server->console_tls, buf);
    uint64_t end_s = 0;
    uint64_t ca_end_s = 0;
    tt_tls_context_expiry(server->api_tls, &end_s, &ca_end_s);
    tt_buf_printf(buf,
                  "# HELP tutti_certificate_expiration_timestamp_seconds Server cert expiry.\n"
                  "# TYPE tutti_certificate_expiration_timestamp_seconds gauge\n"
                  "tutti_certificate_expiration_timestamp_seconds %" PRIu64 "\n"
                  "# HELP tutti_ca_expiration_timestamp_seconds CA certificate expiry.\n"
                  "# TYPE tutti_ca_expiration_timestamp_seconds gauge\n"
                  "tutti_ca_expiration_timestamp_seconds %" PRIu64 "\n",
                  end_s, ca_end_s);
    server_keys_write_metrics(server->keys, buf);
}

static int open_webhooks(struct server *server, struct tt_err *err)
{
    const struct tt_webhooks_config config = {tt_replica_store(server->replica), server->agent_tls,
                                              server->cluster, server->options.egress};
    return tt_webhook_caller_new(&config, &server->webhooks, err);
}

static int check_ports(const struct server_options *o, struct tt_err *err)
{
    bool has_workflow = o->workflow_listen != NULL;
    const struct {
        const char *option;
        const char *value; /* NULL: no such listener */
        const char *host;
        uint16_t port;
    } listeners[] = {
        {"api-listen", o->api_listen, o->api_host, o->api_port},
        {"workflow-listen", o->workflow_listen, o->workflow_host, o->workflow_port},
        {"console-listen", o->console.listen, o->console.host, o->console.port},
        {"extra-listen-ip", o->extra_listen_ip, o->extra_listen_ip, o->api_port},
        {"extra-listen-ip", has_workflow ? o->extra_listen_ip : NULL, o->extra_listen_ip,
         o->workflow_port},
    };
    for (size_t i = 0; i < sizeof listeners / sizeof listeners[0]; i++) {
        int r = listeners[i].value != NULL
                    ? tt_tls_port_check(listeners[i].host, listeners[i].port, err)
                    : TT_OK;
        if (r != TT_OK) {
            return TT_WRAP(err, r, "--%s %s", listeners[i].option, listeners[i].value);
        }
    }
    return TT_OK;
}

static int open_api(struct server *server, struct tt_err *err)
{
    const struct tt_api_config config = {
        .store = tt_replica_store(server->replica),
        .registry = server->registry,
        .proposer = tt_replica_proposer(server->replica),
        .cluster = tt_replica_cluster(server->replica),
        .previewer = tt_effects_previewer(server->reconcilers.effects),
        .clock = tt_clock_real(),
        .sealer = server_keys_sealer(server->keys),
        .key_ring = server_keys_ring(server->keys),
        .key_path = server->options.encryption_key,
        .pool = server->pool,
        .server_tls = server->api_tls,
        .peer_tls = server->peer_server_tls,
        .peer_client_tls = server->client_tls,
        .ca_cert_path = server->options.ca_key ? server->options.ca : NULL,
        .ca_key_path = server->options.ca_key,
        .client_tls = server->agent_tls,
        .webhooks = server->webhooks,
        .egress = server->options.egress,
        .version = TT_VERSION_TEXT,
        .cluster_name = server->cluster,
        .initial_level = (uint32_t)server->options.initial_level,
        .features = tt_api_features,
        .dialect = &tt_states_dialect,
        .path_dialect = &tt_vault_dialect,
        .metric_store = server->metric_store,
        .audit_log = server_audit_log(server->audit),
        .scanner = server->scanner,
        .console_tls = server->console_tls,
        .console_origin = server->console_tls != NULL ? &server->options.console.origin : NULL,
        .write_metrics = write_metrics,
        .metrics_ctx = server};
    int r = check_ports(&server->options, err);
    if (r != TT_OK) {
        return r;
    }
    server->api = tt_api_new(&config);
    const char *extra_ip = server->options.extra_listen_ip;
    uint64_t extra = extra_ip != NULL ? 1 : 0; /* that address has one thread of its own */
    uint64_t count = server->options.api_threads, memory = server_memory("");
    if (count == 0) {
        long cores = sysconf(_SC_NPROCESSORS_ONLN);
        count = server_default_threads(cores > 0 ? (uint64_t)cores : 1, memory);
    }
    count = tt_u64_min(count, TT_API_WORKERS_MAX - extra) + extra;
    uint64_t listeners =
        count * (1u + (server->options.workflow_listen != NULL) + (server->console_tls != NULL));
    struct server_share share = server_share(server_descriptors(), memory, listeners);
    share.http.headroom = server->limits.headroom;
    while (r == TT_OK && server->thread_count < count) {
        r = open_thread(server, server->thread_count < count - extra ? NULL : extra_ip, &share,
                        err);
    }
    return r;
}

static int open_reconcilers(struct server *server, struct tt_err *err)
{
    server->metric_store = tt_metric_store_new(tt_clock_real());
    server->ca_bundle = server_ca_new();
    server_ca_read(server->ca_bundle, server->options.ca);
    struct tt_engine_config common = {.store = tt_replica_store(server->replica),
                                      .proposer = tt_replica_proposer(server->replica),
                                      .cluster = tt_replica_cluster(server->replica),
                                      .registry = server->registry,
                                      .clock = tt_clock_real(),
                                      .actor = tt_str_c(server->actor),
                                      .seal = server_keys_pass_seal(server->keys),
                                      .headroom = server->limits.headroom,
                                      .webhooks = server->webhooks};
    const struct tt_domain_env env = {.cluster = common.cluster,
                                      .ca_bundle = server->ca_bundle,
                                      .metrics = server->metric_store,
                                      .webhooks = server->webhooks,
                                      .pod_cidr = server->options.pods,
                                      .memory = server_memory(""),
                                      .data_dir = server->options.data_dir,
                                      .providers_dir = server->options.providers,
                                      .sandbox = &server->options.sandbox,
                                      .install = &server->options.install,
                                      .egress_hosts = server->options.egress};
    const struct server_crashes_config crashes = {server->options.name, server->options.data_dir,
                                                  common, &server->reconcilers};
    server->reconcilers.selection = server->options.controllers;
    server->crashes = server_crashes_new(&crashes);
    common.crash_guard = server_crashes_guard(server->crashes);
    server->state_metrics = server_state_metrics_new(
        &common, server_reconcilers_enables(&server->reconcilers, SERVER_STATE_METRICS_CONTROLLER));
    if (server_reconcilers_enables(&server->reconcilers, TT_COMPLIANCE_CONTROLLER)) {
        server->scanner = server_crashes_new_scanner(server->crashes);
    }
    return server_reconcilers_start(&server->reconcilers, &common, server_keys_sealer(server->keys),
                                    &env, err);
}

/* ---- main loop ---- */

static void seed_done(struct tt_propose_op *op)
{
    TT_CONTAINER_OF(op, struct server, seed)->is_seeding = false; /* the next tick checks again */
}

static void propose_seed(struct server *server, struct tt_bytes *command)
{
    struct tt_proposer *proposer = tt_replica_proposer(server->replica);
    server->seed = (struct tt_propose_op){
        .command = command, .reply = tt_loop_mailbox(server->loop), .done = seed_done};
    server->is_seeding = proposer->propose(proposer, &server->seed) == TT_OK;
}

/* Proposes the bootstrap objects if they are missing and this server is the leader. Once they
 * exist, slows the tick to once a second. */
static void seed_when_missing(struct server *server)
{
    struct tt_err err;
    tt_err_init(&err);
    if (server->is_seeding) {
        return;
    }
    struct tt_bytes *command = NULL;
    TT_AUTO(tt_version) version = tt_store_version(tt_replica_store(server->replica));
    int r = tt_api_bootstrap_command(server->api, version, &command, &err);
    if (r != TT_OK) {
        TT_LOG(TT_LOG_WARN, "server", "cannot create the bootstrap objects", TT_F_ERR(&err));
        return;
    }
    if (command == NULL) {
        server_reclaimer_settle(&server->reclaimer);
        server_backups_tick(server->backups, server->api);
        tt_timer_start(&server->tick, TICK_MS, TICK_MS);
        return;
    }
    struct tt_cluster *cluster = tt_replica_cluster(server->replica);
    struct tt_cluster_status status;
    cluster->status(cluster, &status);
    if (status.state == TT_STATE_LEADER) {
        propose_seed(server, command);
    } else {
        tt_bytes_unref(command);
    }
}

/* Reloads a TLS context. Returns true if new certificates are now in use. */
static bool reload_context(struct tt_tls_context *context)
{
    struct tt_err err;
    bool changed = false;
    tt_err_init(&err);
    if (tt_tls_context_reload(context, &changed, &err) != TT_OK) {
        TT_LOG(TT_LOG_WARN, "server", "cannot load the new certificates; keeping the old ones",
               TT_F_ERR(&err));
        return false;
    }
    return changed;
}

static void reload(struct server *server)
{
    struct tt_tls_context *others[] = {server->peer_server_tls, server->client_tls,
                                       server->agent_tls};
    if (reload_context(server->api_tls)) {
        TT_LOG(TT_LOG_INFO, "server", "reloaded the certificates");
        server_ca_read(server->ca_bundle, server->options.ca);
        server_renewal_check_soon(&server->renewal);
    }
    if (server->console_tls != NULL && reload_context(server->console_tls)) {
        TT_LOG(TT_LOG_INFO, "server", "reloaded the console's certificate");
    }
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
        (void)reload_context(others[i]); /* same files; logged above */
    }
}

static void rediscover_members(struct server *server)
{
    struct tt_cluster *cluster = tt_replica_cluster(server->replica);
    struct tt_cluster_status status;
    cluster->status(cluster, &status);
    server_introduction_tick(&server->introduction, &status, tt_clock_ms(tt_clock_real()));
}

static void renew_when_due(struct server *server)
{
    uint64_t now_ms = tt_clock_ms(tt_clock_real());
    if (!server_renewal_is_due(&server->renewal, now_ms)) {
        return;
    }
    const struct server_renew_input input = {.tls = server->api_tls,
                                             .wall_ms = tt_clock_wall_ms(tt_clock_real())};
    server_renewal_check(&server->renewal, &input, now_ms);
}

static void tick_fired(struct tt_timer *timer)
{
    struct server *server = TT_CONTAINER_OF(timer, struct server, tick);
    TT_AUTO(tt_version) version = tt_store_version(tt_replica_store(server->replica));
    atomic_store(&server->tick_ms, tt_clock_ms(tt_clock_real()));
    reload(server);
    server_keys_tick(server->keys, tt_replica_cluster(server->replica));
    server_store_clock_tick(&server->store_clock, tt_version_time_ms(version));
    renew_when_due(server);
    rediscover_members(server);
    server_recovery_probe_tick(server->probe);
    server_reconnects_tick(&server->reconnects, server->replica);
    server_skew_tick(server->skew);
    server_limits_tick(&server->limits, tt_loop_mailbox(server->loop));
    server_audit_tick(server->audit, tt_loop_mailbox(server->loop));
    seed_when_missing(server);
    server_state_metrics_tick(server->state_metrics);
    tt_metric_store_tick(server->metric_store);
    tt_scanner_tick(server->scanner);
    server_reclaimer_tick(&server->reclaimer);
}

static void on_signal(uv_signal_t *handle, int signum)
{
    struct server *server = handle->data;
    if (signum == SIGHUP) {
        reload(server);
        return;
    }
    TT_LOG(TT_LOG_INFO, "server", "stopping", TT_F_I64("signal", signum));
    tt_service_notify("STOPPING=1");
    server_stop(server);
}

static void main_started(void *ctx)
{
    static const int numbers[] = {SIGTERM, SIGINT, SIGHUP};
    struct server *server = ctx;
    for (size_t i = 0; i < 3; i++) {
        int r = uv_signal_init(tt_loop_uv(server->loop), &server->signals[i]);
        TT_ASSERT(r == 0);
        server->signals[i].data = server;
        r = uv_signal_start(&server->signals[i], on_signal, numbers[i]);
        TT_ASSERT(r == 0);
    }
    server_renewal_init(&server->renewal, &server->options, server->pool,
                        tt_loop_mailbox(server->loop));
    server_introduction_init(&server->introduction, &server->options, server->pool, server->replica,
                             tt_loop_mailbox(server->loop));
    server_crashes_start(server->crashes, server->loop);
    tt_timer_init(&server->tick, server->loop, tick_fired);
    tt_timer_start(&server->tick, TICK_FIRST_MS, TICK_FIRST_MS);
}

static void close_main(struct server *server)
{
    for (size_t i = 0; i < 3; i++) {
        uv_close((uv_handle_t *)&server->signals[i], NULL);
    }
    tt_timer_close(&server->tick, NULL);
    server_crashes_stop(server->crashes);
}

static void thread_closed_on_main(struct tt_msg *msg)
{
    struct api_thread *thread = TT_CONTAINER_OF(msg, struct api_thread, closed_msg);
    struct server *server = thread->server;
    if (++server->threads_closed == server->thread_count) {
        close_main(server);
    }
}

static void worker_closed(void *ctx)
{
    struct api_thread *thread = ctx;
    thread->closed_msg.run = thread_closed_on_main;
    TT_IGNORE(tt_mailbox_post_response(tt_loop_mailbox(thread->server->loop), &thread->closed_msg));
}

static void stop_worker(struct tt_msg *msg)
{
    struct api_thread *thread = TT_CONTAINER_OF(msg, struct api_thread, stop_msg);
    tt_api_worker_stop(thread->worker, DRAIN_MS, worker_closed, thread);
}

/* Starts the shutdown by draining the API workers. close_main runs when the last one has closed. */
static void main_stopping(void *ctx)
{
    struct server *server = ctx;
    tt_service_start_shutdown_deadline(SHUTDOWN_TIMEOUT_S);
    tt_timer_stop(&server->tick);
    server_recovery_probe_stop(server->probe);
    server_skew_stop(server->skew);
    for (size_t i = 0; i < server->thread_count; i++) {
        server->threads[i].stop_msg.run = stop_worker;
        int r = tt_mailbox_post_response(tt_loop_mailbox(server->threads[i].loop),
                                         &server->threads[i].stop_msg);
        TT_ASSERT(r == TT_OK);
    }
}

/* ---- lifecycle ---- */

int server_new(const struct server_options *options, struct server **ret_server, struct tt_err *err)
{
    struct server *server = TT_NEW(struct server);
    server->options = *options;
    int r = read_identity(server, err);
    if (r == TT_OK) {
        r = derive_cluster_id(server, err);
    }
    if (r == TT_OK) {
        r = open_tls(server, err);
    }
    if (r == TT_OK) {
        r = server_keys_new(options, &server->keys, err);
    }
    if (r == TT_OK) {
        r = tt_registry_new(&server->registry, err);
    }
    if (r == TT_OK) {
        server->pool = tt_pool_new(POOL_THREADS, 0, POOL_QUEUE_MAX);
        server->slow_pool = tt_pool_new(1, SLOW_POOL_NICE, POOL_QUEUE_MAX);
        server_reclaimer_init(&server->reclaimer, server->pool, options->data_dir);
        r = open_replica(server, err);
    }
    if (r == TT_OK) {
        server_keys_set_store(server->keys, tt_replica_store(server->replica));
        server_limits_init(&server->limits, &server->options, server->replica);
        const struct tt_loop_config loop = {.name = "main",
                                            .mailbox_max = MAIN_MAILBOX_MAX,
                                            .on_start = main_started,
                                            .on_stop = main_stopping,
                                            .ctx = server};
        server->loop = tt_loop_new(&loop, err);
        r = server->loop != NULL ? open_webhooks(server, err) : TT_EINTERNAL;
    }
    if (r == TT_OK) {
        r = open_reconcilers(server, err);
    }
    if (r == TT_OK) {
        struct tt_cluster *cluster = tt_replica_cluster(server->replica);
        const struct server_recovery_probe_config probe = {
            &server->options, server->cluster, cluster, server->agent_tls, server->loop, fatal};
        server->probe = server_recovery_probe_new(&probe);
        server->skew = server_skew_new(cluster, server->agent_tls, server->loop);
        server->backups =
            server_backups_new(&server->options, server->replica, tt_loop_mailbox(server->loop));
        r = open_api(server, err); /* needs the effect dispatcher */
    }
    if (r != TT_OK) {
        return r;
    }
    *ret_server = server;
    return TT_OK;
}

int server_run(struct server *server, struct tt_err *err)
{
    int r = tt_replica_start(server->replica, err);
    for (size_t i = 0; r == TT_OK && i < server->thread_count; i++) {
        r = tt_loop_start(server->threads[i].loop, err);
    }
    if (r != TT_OK) {
        return TT_WRAP(err, r, "start server %s", server->options.name);
    }
    TT_LOG(TT_LOG_INFO, "server", "started", TT_F_C("api", server->options.api_advertise),
           TT_F_U64("member", tt_replica_member_id(server->replica)));
    tt_service_notify("READY=1"); /* listening; does not imply a leader */
    tt_loop_run_here(server->loop);
    tt_replica_stop(server->replica); /* completes all operations while their mailboxes exist */
    for (size_t i = 0; i < server->thread_count; i++) {
        tt_loop_join(server->threads[i].loop);
    }
    return TT_OK;
}

void server_stop(struct server *server)
{
    tt_loop_stop(server->loop);
}

void server_free(struct server *server)
{
    server_backups_stop(server->backups);
    tt_webhook_caller_stop(server->webhooks); /* before the recipients of its responses are freed */
    server_reconcilers_fini(&server->reconcilers);
    for (size_t i = 0; i < server->thread_count; i++) {
        tt_loop_join(server->threads[i].loop);
        tt_api_worker_free(server->threads[i].worker);
        tt_loop_free(server->threads[i].loop);
    }
    tt_api_free(server->api);
    tt_scanner_free(server->scanner);
    server_state_metrics_free(server->state_metrics);
    tt_webhook_caller_free(server->webhooks);
    server_audit_free(server->audit);
    tt_replica_free(server->replica);
    tt_cell_free(server->ca_bundle);
    tt_metric_store_free(server->metric_store);
    tt_loop_free(server->loop);
    server_crashes_free(server->crashes);
    server_backups_free(server->backups);
    server_recovery_probe_free(server->probe);
    server_skew_free(server->skew);
    server_reclaimer_unthrottle(&server->reclaimer);
    tt_pool_free(server->pool);
    tt_pool_free(server->slow_pool);
    server_reclaimer_fini(&server->reclaimer);
    server_limits_fini(&server->limits);
    tt_registry_free(server->registry);
    server_keys_free(server->keys);
    tt_tls_context_unref(server->api_tls);
    tt_tls_context_unref(server->console_tls);
    tt_tls_context_unref(server->peer_server_tls);
    tt_tls_context_unref(server->client_tls);
    tt_tls_context_unref(server->agent_tls);
    tt_free(server);
}
