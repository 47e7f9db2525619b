/* Runs one scan at a time on a pool of one thread, and publishes its report under a mutex. After a
 * scan, the next one waits for a multiple of its CPU time, which bounds the scanner's share of a
 * core however often objects change or reports are requested. Changes are scanned only for a
 * reader of reports or metrics, so several writes of an object or a policy cost one evaluation. */
#include "api/compliance/scanner.h"

#include <inttypes.h>
#include <pthread.h>

#include "base/elide.h"
#include "base/intmath.h"
#include "base/log.h"
#include "base/metrics.h"
#include "base/work.h"
#include "store/store.h"

enum {
    NICE = 10,
    PAUSE_FACTOR = 20, /* for metrics; a request for a report waits for the CPU time itself */
    PAUSE_MS_MAX = 10000,
};

struct tt_scanner {
    struct tt_store *store;
    struct tt_registry *registry;
    const struct tt_clock *clock;
    struct tt_compliance_guard *guard;
    struct tt_pool *pool; /* owned */
    struct tt_work work;
    struct tt_webhooks policies; /* the pool's thread only */
    atomic_bool is_cancelled;
    pthread_mutex_t mutex; /* guards the rest */
    bool is_running;
    struct tt_compliance_report *report; /* owned; NULL before the first scan */
    char *failure;                       /* owned; NULL if the latest scan succeeded */
    uint64_t failed_revision;
    uint64_t started_ms, ended_ms; /* monotonic */
    uint64_t cpu_ms;               /* of the latest scan */
    uint64_t evaluated_total, failures_total;
    struct tt_histogram durations;
};

static void run(struct tt_work *work)
{
    struct tt_scanner *scanner = TT_CONTAINER_OF(work, struct tt_scanner, work);
    uint64_t start_ns = tt_clock_ns(scanner->clock), start_cpu_ns = tt_clock_thread_ns();
    /* First, so that an object that a change has released is read with that change. */
    scanner->guard->load(scanner->guard);
    TT_AUTO(tt_version) version = tt_store_version(scanner->store);
    TT_AUTO(tt_kinds) kinds = tt_registry_get(scanner->registry);
    TT_AUTO(tt_compliance_report) report = NULL;
    struct tt_err err;
    tt_err_init(&err);
    const struct tt_compliance_input input = {.version = version,
                                              .kinds = kinds,
                                              .policies = &scanner->policies,
                                              .previous =
                                                  scanner->report, /* only this thread changes it */
                                              .now_ms = tt_clock_wall_ms(scanner->clock),
                                              .is_cancelled = &scanner->is_cancelled,
                                              .guard = scanner->guard};
    tt_crash_thread_start(scanner->guard->handler);
    int r = tt_compliance_scan(&input, &report, &err);
    tt_crash_thread_stop();
    if (r != TT_OK && r != TT_ECLOSED && scanner->failure == NULL) {
        TT_LOG(TT_LOG_WARN, "compliance", "the compliance scan failed", TT_F_ERR(&err));
    }
    tt_histogram_observe(&scanner->durations, tt_clock_ns(scanner->clock) - start_ns);
    pthread_mutex_lock(&scanner->mutex);
    tt_free(scanner->failure);
    scanner->failure = r != TT_OK ? tt_err_text(&err) : NULL;
    scanner->failed_revision = tt_version_revision(version);
    scanner->failures_total += r != TT_OK;
    if (r == TT_OK) {
        struct tt_compliance_report *old = scanner->report;
        scanner->evaluated_total += report->evaluated_count;
        scanner->report = report;
        report = old; /* freed outside the mutex */
    }
    scanner->ended_ms = tt_clock_ms(scanner->clock);
    scanner->cpu_ms = (tt_clock_thread_ns() - start_cpu_ns) / 1000000;
    scanner->is_running = false;
    pthread_mutex_unlock(&scanner->mutex);
}

struct tt_scanner *tt_scanner_new(struct tt_store *store, struct tt_registry *registry,
                                  const struct tt_clock *clock, struct tt_compliance_guard *guard)
{
    struct tt_scanner *scanner = TT_NEW(struct tt_scanner);
    scanner->store = store;
    scanner->registry = registry;
    scanner->clock = clock;
    scanner->guard = guard;
    scanner->pool = tt_pool_new(1, NICE, 2);
    int r = pthread_mutex_init(&scanner->mutex, NULL);
    TT_ASSERT(r == 0);
    return scanner;
}

void tt_scanner_free(struct tt_scanner *scanner)
{
    if (scanner == NULL) {
        return;
    }
    atomic_store(&scanner->is_cancelled, true);
    tt_pool_free(scanner->pool);
    tt_compliance_report_free(scanner->report);
    tt_webhooks_fini(&scanner->policies);
    pthread_mutex_destroy(&scanner->mutex);
    tt_free(scanner->failure);
    tt_free(scanner);
}

/* Reports whether the report includes `revision`. If not, or if it has deferred objects, starts a
 * scan once the pause is over. The caller holds the mutex. */
static bool refresh(struct tt_scanner *scanner, uint64_t revision, uint64_t pause_factor)
{
    const struct tt_compliance_report *report = scanner->report;
    bool is_current = report != NULL && report->revision >= revision &&
                      report->kinds_generation == tt_registry_generation(scanner->registry) &&
                      tt_clock_wall_ms(scanner->clock) < report->valid_until_ms;
    if (is_current && report->deferred_count == 0) {
        return true;
    }
    uint64_t pause_ms = tt_u64_min(scanner->cpu_ms * pause_factor, PAUSE_MS_MAX);
    if (!scanner->is_running && tt_clock_ms(scanner->clock) >= scanner->ended_ms + pause_ms) {
        scanner->started_ms = tt_clock_ms(scanner->clock);
        scanner->work = (struct tt_work){.work = run};
        scanner->is_running = tt_pool_submit(scanner->pool, &scanner->work) == TT_OK;
    }
    return is_current;
}

void tt_scanner_tick(struct tt_scanner *scanner)
{
    if (scanner == NULL) {
        return;
    }
    TT_AUTO(tt_version) version = tt_store_version(scanner->store);
    pthread_mutex_lock(&scanner->mutex);
    if (scanner->report == NULL) {
        (void)refresh(scanner, tt_version_revision(version),
                      scanner->failure == NULL ? 1 : PAUSE_FACTOR);
    }
    pthread_mutex_unlock(&scanner->mutex);
}

int tt_scanner_report(struct tt_scanner *scanner, uint64_t revision,
                      struct tt_compliance_report **ret_report, struct tt_err *err)
{
    int r = TT_OK;
    pthread_mutex_lock(&scanner->mutex);
    *ret_report = refresh(scanner, revision, 1) ? tt_compliance_report_ref(scanner->report) : NULL;
    if (*ret_report == NULL && scanner->failure != NULL && scanner->failed_revision >= revision) {
        r = TT_FAIL(err, TT_EUNAVAILABLE, "the compliance scan failed: %s", scanner->failure);
    }
    pthread_mutex_unlock(&scanner->mutex);
    return r;
}

static void write_violations(const struct tt_compliance_report *report, struct tt_buf *buf)
{
    static const struct tt_metric metric = {"tutti_compliance_violations", "gauge",
                                            "Policy violations of stored objects.", NULL};
    tt_metric_begin(buf, &metric);
    for (size_t i = 0; report != NULL && i < report->binding_count; i++) {
        const struct tt_compliance_binding *binding = &report->bindings[i];
        for (enum tt_compliance_result k = 0;
             binding->skip_reason.len == 0 && k < TT_COMPLIANCE_RESULTS; k++) {
            /* Both names are DNS subdomains, which need no escaping. */
            tt_buf_printf(buf, "%s{policy=\"%.*s\",binding=\"%.*s\",result=\"%s\"} %" PRIu64 "\n",
                          metric.name, TT_STR_ARG(binding->policy), TT_STR_ARG(binding->name),
                          tt_compliance_result_name(k), binding->counts[k]);
        }
    }
}

void tt_scanner_write_metrics(struct tt_scanner *scanner, struct tt_buf *buf)
{
    static const struct tt_metric durations = {"tutti_compliance_scan_duration_seconds",
                                               "histogram", "Duration of compliance scans.", NULL};
    static const struct tt_metric metrics[] = {
        {"tutti_compliance_objects", "gauge", "Objects of the kinds that policies name.", NULL},
        {"tutti_compliance_evaluations_total", "counter", "Objects that scans evaluated.", NULL},
        {"tutti_compliance_scan_failures_total", "counter", "Compliance scans that failed.", NULL},
        {"tutti_compliance_scan_failing", "gauge", "1 if the latest scan failed.", NULL},
        {"tutti_compliance_scan_running_seconds", "gauge", "Age of the scan in progress.", NULL},
    };
    if (scanner == NULL) {
        return;
    }
    TT_AUTO(tt_version) version = tt_store_version(scanner->store);
    pthread_mutex_lock(&scanner->mutex);
    (void)refresh(scanner, tt_version_revision(version), PAUSE_FACTOR); /* for the next scrape */
    TT_AUTO(tt_compliance_report)
    report = scanner->report != NULL ? tt_compliance_report_ref(scanner->report) : NULL;
    uint64_t since_ms = scanner->is_running ? scanner->started_ms : 0;
    const uint64_t values[] = {report != NULL ? report->object_count : 0, scanner->evaluated_total,
                               scanner->failures_total, scanner->failure != NULL,
                               tt_metric_age_ms(since_ms, tt_clock_ms(scanner->clock))};
    pthread_mutex_unlock(&scanner->mutex);
    for (size_t i = 0; i < sizeof metrics / sizeof metrics[0]; i++) {
        tt_metric_begin(buf, &metrics[i]);
        tt_metric_write(buf, &metrics[i], NULL, values[i]);
    }
    tt_metric_begin(buf, &durations);
    tt_metric_write_histogram(buf, &durations, NULL, &scanner->durations);
    write_violations(report, buf);
}
