/* Each tick starts one job unless the previous one is still running. The job maintains the log,
 * fills gaps and, on the leader, plans a transaction, which the next tick proposes.
 * Failure modes: a gap that no member can fill is retried less and less often until it expires. */
#include "server/audit.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <sys/statvfs.h>

#include "api/client/api_client.h"
#include "base/cell.h"
#include "base/intmath.h"
#include "base/log.h"

enum {
    HOUR_MS = 3600 * 1000,
    DAY_MS = 24 * HOUR_MS,
    DISK_DIVISOR = 4,
    GAPS_MAX = 64,
    CHECKPOINT_SIZE_MAX = 512,
    FETCH_TIMEOUT_MS = 5000, /* shutdown waits for the request */
    FETCH_JOB_MS = 2000,
    FETCH_WAIT_MS_MIN = 1000,
    FETCH_WAIT_MS_MAX = 60000,
    WARN_MS = 60000
};
#define SIZE_DEFAULT_MAX (UINT64_C(16) << 30)

struct server_audit {
    struct server_audit_config config;
    struct tt_audit_log *log;
    uint64_t size_max;
    struct tt_pool *pool; /* one thread */
    struct tt_work work;
    struct tt_cell *stats;       /* struct tt_audit_stats, as of the last job */
    _Atomic uint64_t started_ms; /* monotonic; of the running job; 0: none */
    atomic_bool is_stopping;
    atomic_uint_fast64_t rejected_count; /* segments from peers that were not authentic */
    struct tt_propose_op op;
    bool is_proposing;
    /* Used by the job while it runs, and otherwise by the main loop. */
    struct tt_cluster_status status;
    struct tt_bytes *planned;
    uint64_t start_ms, start_wall_ms;
    uint64_t fetch_ms, fetch_wait_ms; /* the next attempt, and the wait before it */
    uint64_t warn_ms, checkpoint_ms;  /* earliest times of the next log lines */
    uint64_t checkpoint_id;           /* last record that a checkpoint covers */
};

static int fetch_from(struct server_audit *audit, const struct tt_member *peer,
                      const struct tt_audit_gap *gap, struct tt_err *err)
{
    TT_AUTO_FREE char *text = tt_xasprintf(
        "{\"apiVersion\": \"v1\", \"kind\": \"Config\", \"current-context\": \"a\", \"contexts\": "
        "[{\"name\": \"a\", \"context\": {\"cluster\": \"a\", \"user\": \"a\"}}], \"users\": "
        "[{\"name\": \"a\", \"user\": {\"client-certificate\": \"%s\", \"client-key\": \"%s\"}}], "
        "\"clusters\": [{\"name\": \"a\", \"cluster\": {\"certificate-authority\": \"%s\", "
        "\"server\": \"https://%s\"}}]}",
        audit->config.options->cert, audit->config.options->key, audit->config.options->ca,
        peer->api_address);
    TT_AUTO(tt_kubeconfig) kubeconfig = NULL;
    int r = tt_kubeconfig_parse(tt_str_c(text), NULL, NULL, &kubeconfig, err);
    if (r != TT_OK) {
        return r;
    }
    const struct tt_api_client_config config = {
        .kubeconfig = kubeconfig, .timeout_ms = FETCH_TIMEOUT_MS, .user_agent = "tuttid-audit"};
    TT_AUTO(tt_api_blocking) client = NULL;
    r = tt_api_blocking_new(&config, &client, err);
    if (r != TT_OK) {
        return r;
    }
    TT_AUTO_FREE char *path = tt_xasprintf("/tutti/v1/cluster/audit-segments/%s/%" PRIu64,
                                           tt_audit_chain_name(gap->chain), gap->end.count);
    struct tt_api_call call = {.method = "GET", .path = tt_str_c(path), .is_once = true};
    struct tt_api_result result = {.status = 0};
    r = tt_api_blocking_run(client, &call, &result, err);
    if (r == TT_OK) {
        r = tt_audit_log_import(audit->log, gap, tt_buf_view(&result.body), err);
        atomic_fetch_add(&audit->rejected_count, r == TT_ECORRUPT);
    }
    tt_buf_fini(&result.body);
    return r;
}

/* Fetches the newest segment of a gap from the first member that has it, starting with the leader,
 * which is known to run. Returns whether one had. */
static bool fetch_gap(struct server_audit *audit, const struct tt_audit_gap *gap)
{
    const struct tt_cluster_status *status = &audit->status;
    for (uint32_t i = 0; i < 2 * status->member_count && !atomic_load(&audit->is_stopping); i++) {
        const struct tt_member *peer = &status->members[i % status->member_count];
        if ((peer->id == status->leader_id) != (i < status->member_count) ||
            peer->id == status->self_id || peer->api_address[0] == 0) {
            continue;
        }
        struct tt_err err;
        tt_err_init(&err);
        int r = fetch_from(audit, peer, gap, &err);
        TT_LOG(r == TT_OK ? TT_LOG_INFO : TT_LOG_WARN, "audit",
               r == TT_OK ? "fetched missing audit records" : "cannot fetch missing audit records",
               TT_F_C("peer", peer->name), TT_F_C("chain", tt_audit_chain_name(gap->chain)),
               TT_F_U64("position", gap->end.count), r == TT_OK ? TT_F_END : TT_F_ERR(&err));
        if (r == TT_OK) {
            return true;
        }
    }
    return false;
}

static void fill_gaps(struct server_audit *audit, uint64_t now_ms)
{
    if (now_ms < audit->fetch_ms || audit->status.leader_id == 0) {
        return;
    }
    bool has_progress = true;
    size_t count = 0;
    while (has_progress && tt_clock_ms(tt_clock_real()) < now_ms + FETCH_JOB_MS) {
        struct tt_audit_gap gaps[GAPS_MAX];
        count = tt_audit_log_gaps(audit->log, gaps, GAPS_MAX);
        has_progress = false;
        for (size_t i = 0; i < count; i++) {
            has_progress = fetch_gap(audit, &gaps[i]) || has_progress;
        }
    }
    uint64_t wait_ms = tt_u64_max(FETCH_WAIT_MS_MIN, 2 * audit->fetch_wait_ms);
    audit->fetch_wait_ms = has_progress || count == 0 ? 0 : tt_u64_min(wait_ms, FETCH_WAIT_MS_MAX);
    audit->fetch_ms = now_ms + audit->fetch_wait_ms;
}

/* Returns the Unix time by which records expire: the earliest that three clocks report, so that a
 * clock that jumps forward deletes nothing. */
static uint64_t expiry_time_ms(const struct server_audit *audit, uint64_t now_ms)
{
    TT_AUTO(tt_version) version = tt_store_version(tt_replica_store(audit->config.replica));
    if (now_ms - audit->start_ms < HOUR_MS) {
        return 0; /* a clock that was wrong at startup has time to be corrected */
    }
    uint64_t projected_ms = audit->start_wall_ms + (now_ms - audit->start_ms);
    return tt_u64_min(tt_u64_min(projected_ms, tt_clock_wall_ms(tt_clock_real())),
                      tt_version_time_ms(version));
}

/* Logs the chains' heads in the format that verification accepts, so that a log collector keeps
 * evidence outside the cluster. */
static void log_checkpoint(struct server_audit *audit, uint64_t now_ms)
{
    TT_AUTO(tt_version) version = tt_store_version(tt_replica_store(audit->config.replica));
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, CHECKPOINT_SIZE_MAX);
    uint64_t last_id = 0;
    for (enum tt_audit_chain id = 0; id < TT_AUDIT_CHAIN_COUNT; id++) {
        struct tt_audit_head head = tt_version_audit_head(version, id);
        char hex[2 * TT_AUDIT_HASH_SIZE + 1];
        int size = (int)tt_hex_encode(head.hash, sizeof head.hash, hex);
        tt_buf_printf(&text, "%s%" PRIu64 ":%.*s", id > 0 ? "," : "", head.count, size, hex);
        last_id += head.count;
    }
    if (last_id > audit->checkpoint_id) {
        TT_LOG(TT_LOG_INFO, "audit", "audit checkpoint",
               TT_F_STR("checkpoint", tt_buf_view(&text)));
    }
    audit->checkpoint_id = last_id;
    audit->checkpoint_ms = now_ms + HOUR_MS;
}

static void run(struct tt_work *work)
{
    struct server_audit *audit = TT_CONTAINER_OF(work, struct server_audit, work);
    uint64_t now_ms = tt_clock_ms(tt_clock_real());
    struct tt_err err;
    tt_err_init(&err);
    if (tt_audit_log_maintain(audit->log, tt_clock_wall_ms(tt_clock_real()), &err) != TT_OK &&
        now_ms >= audit->warn_ms) {
        audit->warn_ms = now_ms + WARN_MS;
        TT_LOG(TT_LOG_ERROR, "audit", "cannot write the audit log, so no snapshot can be taken",
               TT_F_ERR(&err));
    }
    fill_gaps(audit, now_ms);
    if (audit->status.state == TT_STATE_LEADER) {
        audit->planned = tt_audit_log_plan(audit->log, expiry_time_ms(audit, now_ms));
    }
    if (now_ms >= audit->checkpoint_ms) {
        log_checkpoint(audit, now_ms);
    }
    struct tt_audit_stats stats;
    tt_audit_log_stats(audit->log, &stats);
    tt_cell_write(audit->stats, &stats);
    atomic_store(&audit->started_ms, 0);
}

static void proposed(struct tt_propose_op *op)
{
    TT_CONTAINER_OF(op, struct server_audit, op)->is_proposing = false; /* a failure is replanned */
}

uint64_t server_audit_started_ms(struct server_audit *audit)
{
    return atomic_load(&audit->started_ms);
}

void server_audit_tick(struct server_audit *audit, struct tt_mailbox *reply)
{
    if (server_audit_started_ms(audit) != 0 || audit->is_proposing) {
        return;
    }
    if (audit->planned != NULL) {
        struct tt_proposer *proposer = tt_replica_proposer(audit->config.replica);
        audit->op = (struct tt_propose_op){.command = TT_TAKE(audit->planned),
                                           .term = audit->status.term,
                                           .reply = reply,
                                           .done = proposed};
        audit->is_proposing = proposer->propose(proposer, &audit->op) == TT_OK;
        return;
    }
    struct tt_cluster *cluster = tt_replica_cluster(audit->config.replica);
    cluster->status(cluster, &audit->status);
    atomic_store(&audit->started_ms, tt_clock_ms(tt_clock_real()));
    if (tt_pool_submit(audit->pool, &audit->work) != TT_OK) {
        atomic_store(&audit->started_ms, 0);
    }
}

static uint64_t default_size(const char *data_dir)
{
    struct statvfs disk;
    return statvfs(data_dir, &disk) == 0 && disk.f_blocks > 0
               ? tt_u64_min((uint64_t)disk.f_blocks * disk.f_frsize / DISK_DIVISOR,
                            SIZE_DEFAULT_MAX)
               : SIZE_DEFAULT_MAX;
}

int server_audit_new(const struct server_audit_config *config, struct server_audit **ret_audit,
                     struct tt_err *err)
{
    const struct server_options *o = config->options;
    TT_AUTO_FREE char *dir = tt_xasprintf("%s/" SERVER_AUDIT_DIR, o->data_dir);
    uint64_t users_ms = o->audit_retention_days * DAY_MS;
    const struct tt_audit_config log_config = {
        .dir = dir,
        .store = tt_replica_store(config->replica),
        .size_max = o->audit_size_max != 0 ? o->audit_size_max : default_size(o->data_dir),
        .retention_ms = {users_ms, o->audit_system_retention_days * DAY_MS, users_ms},
        .fatal = config->fatal};
    struct tt_audit_log *log = NULL;
    int r = tt_audit_log_new(&log_config, &log, err);
    if (r != TT_OK) {
        return r;
    }
    struct server_audit *audit = TT_NEW(struct server_audit);
    audit->config = *config;
    audit->log = log;
    audit->size_max = log_config.size_max;
    audit->pool = tt_pool_new(1, 0, 1);
    audit->work.work = run;
    audit->stats = tt_cell_new(sizeof(struct tt_audit_stats));
    audit->start_ms = tt_clock_ms(tt_clock_real());
    audit->start_wall_ms = tt_clock_wall_ms(tt_clock_real());
    audit->checkpoint_ms = audit->start_ms + HOUR_MS;
    *ret_audit = audit;
    return TT_OK;
}

void server_audit_free(struct server_audit *audit)
{
    if (audit == NULL) {
        return;
    }
    atomic_store(&audit->is_stopping, true);
    tt_pool_free(audit->pool);
    tt_audit_log_free(audit->log);
    tt_bytes_unref(audit->planned);
    tt_cell_free(audit->stats);
    tt_free(audit);
}

struct tt_audit_log *server_audit_log(struct server_audit *audit)
{
    return audit->log;
}

static void write_head(struct tt_buf *buf, const char *name, const char *type, const char *help)
{
    tt_buf_printf(buf, "# HELP tutti_audit_%s %s\n# TYPE tutti_audit_%s %s\n", name, help, name,
                  type);
}

void server_audit_write_metrics(struct server_audit *audit, struct tt_buf *buf)
{
    TT_AUTO(tt_version) version = tt_store_version(tt_replica_store(audit->config.replica));
    struct tt_audit_stats stats;
    tt_cell_read(audit->stats, &stats);
    write_head(buf, "records_total", "counter", "Audit records since the cluster was created.");
    for (enum tt_audit_chain id = 0; id < TT_AUDIT_CHAIN_COUNT; id++) {
        tt_buf_printf(buf, "tutti_audit_records_total{chain=\"%s\"} %" PRIu64 "\n",
                      tt_audit_chain_name(id), tt_version_audit_head(version, id).count);
    }
    write_head(buf, "size_bytes", "gauge", "Size of this server's audit segments.");
    for (enum tt_audit_chain id = 0; id < TT_AUDIT_CHAIN_COUNT; id++) {
        tt_buf_printf(buf, "tutti_audit_size_bytes{chain=\"%s\"} %" PRIu64 "\n",
                      tt_audit_chain_name(id), stats.size[id]);
    }
    const struct {
        const char *name, *type, *help;
        uint64_t value;
    } metrics[] = {
        {"enabled", "gauge", "Whether the feature level allows the audit log.",
         tt_audit_is_enabled(version)},
        {"limit_bytes", "gauge", "Maximum size of the audit log.", audit->size_max},
        {"missing_records", "gauge", "Retained records that this server lacks.",
         stats.missing_count},
        {"rejected_segments_total", "counter", "Segments from peers that failed verification.",
         atomic_load(&audit->rejected_count)},
    };
    for (size_t i = 0; i < sizeof metrics / sizeof metrics[0]; i++) {
        write_head(buf, metrics[i].name, metrics[i].type, metrics[i].help);
        tt_buf_printf(buf, "tutti_audit_%s %" PRIu64 "\n", metrics[i].name, metrics[i].value);
    }
}
