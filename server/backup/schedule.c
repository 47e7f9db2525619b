/* A backup is due whenever the latest scheduled time differs from the one that was last served. A
 * restart or a clock jump in either direction therefore causes at most one backup. A linearizable
 * read precedes each backup, so that a partitioned server does not replace its backups with stale
 * ones. Delays are measured with the monotonic clock. */
#include "server/backup/schedule.h"

#include <inttypes.h>

#include "api/serve/revocations.h"
#include "base/cell.h"
#include "base/clock.h"
#include "base/intmath.h"
#include "base/work.h"
#include "server/backup/job.h"

enum { RETRY_MS_MIN = 2000, RETRY_MS_MAX = 600000, THREAD_NICE = 10 };
enum phase { IDLE, READING, READ, RUNNING, FINISHED };

struct report {
    uint64_t newest_s; /* Unix time of the newest backup; 0 if none is known */
    uint64_t due_ms;   /* monotonic; since when a backup has been due; 0 if none is */
    uint64_t failures; /* since the last success */
};

struct server_backups {
    const struct server_options *options;
    struct tt_replica *replica;
    struct tt_mailbox *reply;
    struct tt_pool *pool;      /* owned; NULL if backups are disabled or stopped */
    struct tt_cell *published; /* owned; a copy of `report` */
    struct report report;
    _Atomic enum phase phase; /* the pool thread owns `job`, `code` and `err` while RUNNING */
    atomic_bool is_stopping;
    struct tt_read_op read;
    struct tt_work work;
    struct backup_job job;
    int code;
    struct tt_err err;
    uint64_t served_s;    /* the last scheduled time that has a backup; UINT64_MAX: none */
    uint64_t next_try_ms; /* monotonic */
    uint64_t backoff_ms;
};

static uint64_t now_s(void)
{
    return tt_clock_wall_ms(tt_clock_real()) / 1000;
}

static uint64_t scheduled_s(const struct server_backups *backups, uint64_t wall_s)
{
    int64_t last = tt_cron_last(&backups->options->backup.cron, (int64_t)wall_s);
    return last > 0 ? (uint64_t)last : 0;
}

static void read_done(struct tt_read_op *op)
{
    TT_CONTAINER_OF(op, struct server_backups, read)->phase = READ;
}

static void run_job(struct tt_work *work)
{
    struct server_backups *backups = TT_CONTAINER_OF(work, struct server_backups, work);
    backups->code = backup_job_run(&backups->job, &backups->err);
    backups->phase = FINISHED;
}

static void start_read(struct server_backups *backups)
{
    struct tt_cluster *cluster = tt_replica_cluster(backups->replica);
    backups->read = (struct tt_read_op){.reply = backups->reply, .done = read_done};
    backups->phase = cluster->read_index(cluster, &backups->read) == TT_OK ? READING : IDLE;
}

static void start_job(struct server_backups *backups, const struct tt_api *api)
{
    struct tt_cluster *cluster = tt_replica_cluster(backups->replica);
    struct backup_job *job = &backups->job;
    TT_AUTO(tt_version) version = tt_store_version(tt_replica_store(backups->replica));
    *job = (struct backup_job){
        .options = backups->options, .is_stopping = &backups->is_stopping, .now_s = now_s()};
    tt_err_init(&backups->err);
    if (backups->read.code != TT_OK || tt_version_revision(version) < backups->read.revision) {
        backups->code =
            TT_FAIL(&backups->err, TT_EUNAVAILABLE,
                    "this server cannot confirm with a leader that its data is current");
        backups->phase = FINISHED;
        return;
    }
    if (!tt_pool_ensure_thread(backups->pool)) {
        backups->code = TT_FAIL(&backups->err, TT_EBUSY,
                                "the server cannot create a thread; raise its task limit");
        backups->phase = FINISHED;
        return;
    }
    job->scheduled_s = scheduled_s(backups, job->now_s);
    api_store_id(api, version, job->store_id);
    cluster->status(cluster, &job->status);
    job->version = TT_TAKE(version);
    backups->phase = RUNNING;
    int r = tt_pool_submit(backups->pool, &backups->work);
    TT_ASSERT(r == TT_OK); /* the pool has no other work */
}

static void finish(struct server_backups *backups, uint64_t now_ms)
{
    const struct backup_job *job = &backups->job;
    struct report *report = &backups->report;
    report->newest_s = job->newest_s > 0 ? job->newest_s : report->newest_s;
    report->failures = backups->code == TT_OK ? 0 : report->failures + 1;
    if (job->is_stored) {
        backups->served_s = job->scheduled_s;
        backups->backoff_ms = 0;
        report->due_ms = 0;
    } else {
        backups->backoff_ms = tt_u64_min(2 * backups->backoff_ms + RETRY_MS_MIN, RETRY_MS_MAX);
        backups->next_try_ms = now_ms + backups->backoff_ms;
    }
    if (backups->code != TT_OK) {
        TT_LOG(TT_LOG_ERROR, "backup",
               job->is_stored ? "cannot delete old backups" : "the backup failed; will retry",
               TT_F_ERR(&backups->err));
    }
    backups->phase = IDLE;
}

void server_backups_tick(struct server_backups *backups, const struct tt_api *api)
{
    uint64_t now_ms = tt_clock_ms(tt_clock_real());
    if (backups->pool == NULL) {
        return;
    }
    if (backups->phase == READ) {
        start_job(backups, api);
    }
    if (backups->phase == FINISHED) {
        finish(backups, now_ms);
    }
    if (backups->report.due_ms == 0 && scheduled_s(backups, now_s()) != backups->served_s) {
        backups->report.due_ms = now_ms;
    }
    if (backups->phase == IDLE && backups->report.due_ms != 0 && now_ms >= backups->next_try_ms) {
        start_read(backups);
    }
    tt_cell_write(backups->published, &backups->report);
}

void server_backups_write_metrics(struct server_backups *backups, struct tt_buf *buf)
{
    struct report report;
    tt_cell_read(backups->published, &report);
    uint64_t wall_s = tt_u64_max(now_s(), report.newest_s);
    uint64_t overdue_ms = report.due_ms > 0 ? tt_clock_ms(tt_clock_real()) - report.due_ms : 0;
    tt_buf_printf(buf,
                  "# HELP tutti_backup_overdue_seconds How long a scheduled backup has been due.\n"
                  "# TYPE tutti_backup_overdue_seconds gauge\n"
                  "tutti_backup_overdue_seconds %" PRIu64 "\n"
                  "# HELP tutti_backup_consecutive_failures Failed attempts since a success.\n"
                  "# TYPE tutti_backup_consecutive_failures gauge\n"
                  "tutti_backup_consecutive_failures %" PRIu64 "\n"
                  "# HELP tutti_backup_age_seconds Age of the newest scheduled backup; -1: none.\n"
                  "# TYPE tutti_backup_age_seconds gauge\n"
                  "tutti_backup_age_seconds %" PRId64 "\n",
                  overdue_ms / 1000, report.failures,
                  report.newest_s > 0 ? (int64_t)(wall_s - report.newest_s) : -1);
}

struct server_backups *server_backups_new(const struct server_options *options,
                                          struct tt_replica *replica, struct tt_mailbox *reply)
{
    struct server_backups *backups = TT_NEW(struct server_backups);
    backups->options = options;
    backups->replica = replica;
    backups->reply = reply;
    backups->published = tt_cell_new(sizeof(struct report));
    backups->served_s = UINT64_MAX;
    backups->work = (struct tt_work){.work = run_job};
    if (options->backup.dir != NULL || options->backup.s3 != NULL) {
        backups->pool = tt_pool_new(1, THREAD_NICE, 2);
    }
    return backups;
}

void server_backups_stop(struct server_backups *backups)
{
    if (backups != NULL) {
        backups->is_stopping = true;
        tt_pool_free(TT_TAKE(backups->pool));
    }
}

void server_backups_free(struct server_backups *backups)
{
    if (backups != NULL) {
        tt_cell_free(backups->published);
        tt_free(backups);
    }
}
