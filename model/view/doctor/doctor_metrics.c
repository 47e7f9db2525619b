/* Each check is a threshold on the series of one family. The thresholds are those of the alerts or
 * lower, because a user who runs doctor already suspects a problem. */
#include "model/view/doctor/doctor_metrics.h"

#include <inttypes.h>

#include "base/mem.h"

#define STALL_METRIC "tutti_raft_stall_seconds"
enum { TEXT_SIZE_MAX = 4096, STALL_S = 10 /* TT_STALL_MS */ };

struct check {
    const char *metric; /* has at most one label */
    uint64_t min;       /* a value of at least this is a finding */
    const char *only;   /* checks only this label value; NULL: all but `except` */
    const char *except; /* comma-separated label values; may be NULL */
    /* In both texts, $l is the label's value, $v the sample's and $s the server's name. */
    const char *finding, *hint;
};

static const struct check checks[] = {
    {STALL_METRIC, STALL_S,
     .finding = "the $l thread of $s has made no progress for $v seconds, so $s does not count "
                "toward the quorum",
     .hint = "check the disk of $s, then restart $s; do not restart any other server"},
    {"tutti_maintenance_stall_seconds", 60,
     .finding = "the $l task of $s has not completed for $v seconds",
     .hint = "check the file systems of $s: docs/ops/monitoring.md, \"TuttiMaintenanceStalled\""},
    {"tutti_reconcile_lag_seconds", 30,
     .finding = "the $l thread of $s has not observed changes for $v seconds",
     .hint = "restart $s, so that another server leads: docs/ops/controllers.md"},
    {"tutti_workqueue_longest_running_seconds", 90,
     .finding = "a pass of the $l controller has been running for $v seconds",
     .hint = "restart $s, so that another server leads: docs/ops/controllers.md"},
    {"tutti_workqueue_oldest_wait_seconds", 30,
     .finding = "the $l controller is behind: an object has waited for $v seconds",
     .hint = "check the CPU and disk load of $s: docs/ops/controllers.md"},
    {"tutti_workqueue_throttled_wait_seconds", 30,
     .finding =
         "a namespace has exceeded its CPU time or write rate: one of its objects has waited "
         "$v seconds for the $l controller",
     .hint = "other namespaces do not wait for it: docs/ops/controllers.md"},
    {"tutti_webhook_consecutive_failures", 5,
     .finding = "an admission or conversion webhook fails: $v calls in a row on $s",
     .hint = "on the host of $s: journalctl -u tuttid-server | grep \"failed to call webhook\""},
    {"tutti_workqueue_failing_keys", 1,
     .finding = "the $l controller fails repeatedly on $v of its objects",
     .hint = "on the host of $s: journalctl -u tuttid-server | grep \"reconcile failed\""},
    {"tutti_reconcile_contested", 1,
     .finding = "another writer keeps reverting the writes of the $l controller",
     .hint = "kubectl get events -A --field-selector reason=Contested"},
    {"tutti_effect_slow_calls", 1,
     .finding = "external calls of class $l are slow or hang: $v in progress",
     .hint = "check the external system; docs/ops/controllers.md lists the kinds of each class"},
    {"tutti_effect_oldest_wait_seconds", 30,
     .finding = "external calls of class $l are queued: one has waited for $v seconds",
     .hint = "earlier calls occupy the slots of the class: docs/ops/controllers.md"},
    {"tutti_effect_consecutive_failures", 5,
     .finding = "external calls of class $l fail: $v in a row on $s",
     .hint = "check the external system; docs/ops/controllers.md lists the kinds of each class"},
    {"tutti_git_fetch_oldest_wait_seconds", 60,
     .finding = "fetches of GitRepositories are queued: one has waited for $v seconds",
     .hint = "look for slow or large repositories: tuttictl get gitrepositories -A"},
    {"tutti_subscription_oldest_event_seconds", 900,
     .finding = "an event has awaited delivery for $v seconds",
     .hint = "find the Subscription with a lag: tuttictl get subscriptions -A"},
    {"tutti_compliance_scan_running_seconds", 300,
     .finding = "the compliance scan of $s has been running for $v seconds",
     .hint = "check the CPU load of $s, and restart it if it is idle"},
    {"tutti_compliance_scan_failing", 1, .finding = "the latest compliance scan of $s failed",
     .hint = "on the host of $s: journalctl -u tuttid-server | grep \"scan failed\""},
    {"tutti_objects_longest_not_ready_seconds", 900, .except = "CustomResource,Node,Pod,Site",
     .finding = "an object of kind $l has not been ready for $v seconds",
     .hint = "find it with \"tuttictl get KIND -A\", then: tuttictl why KIND/NAME -n NAMESPACE"},
    {"tutti_sites", 1, .only = "Unreachable",
     .finding = "sites that have stopped sending heartbeats: $v", .hint = "tuttictl get sites"},
    {"tutti_credential_sources_failing", 1,
     .finding = "CredentialSources whose check or leases fail: $v",
     .hint = "tuttictl get credentialsources; tuttictl get credentialleases -A"},
    {"tutti_horizontalpodautoscalers", 1, .only = "Failing",
     .finding = "HorizontalPodAutoscalers that cannot read their metrics or scale: $v",
     .hint = "tuttictl get hpa -A, then: tuttictl describe hpa NAME -n NAMESPACE"},
    {"tutti_audit_missing_records", 1, .finding = "the audit log of $s lacks $v records",
     .hint = "unless $s is still catching up: tuttictl audit verify"},
};

/* `min` and $v count all samples of the histogram, and $l the slow ones. */
static const struct check latency_checks[] = {
    {"tutti_wal_fsync_duration_seconds_bucket", 100, .only = "0.25",
     .finding = "the disk of $s is slow: $l of $v log syncs took more than 250 ms",
     .hint = "on its host: iostat -x 1"},
    {"tutti_raft_commit_duration_seconds_bucket", 100, .only = "0.5",
     .finding = "the commits of $s are slow: $l of $v took more than 500 ms",
     .hint = "check the disks of all servers and the network latency between them"},
};

struct series {
    struct tt_str label; /* the value of its only label, or "" */
    uint64_t value;      /* rounded down */
};

/* Consumes *lines up to the next sample of `metric`. Returns false at the end. */
static bool next_series(struct tt_str *lines, const char *metric, struct series *ret_series)
{
    struct tt_str line, name, skipped, whole;
    while (tt_str_cut(lines, '\n', &line)) {
        bool has_label = tt_str_find(line, '{') >= 0;
        ret_series->label = TT_STR("");
        if (tt_str_cut(&line, has_label ? '{' : ' ', &name) && tt_str_eq_c(name, metric) &&
            (!has_label ||
             (tt_str_cut(&line, '"', &skipped) && tt_str_cut(&line, '"', &ret_series->label) &&
              tt_str_cut(&line, ' ', &skipped))) &&
            tt_str_cut(&line, '.', &whole) && tt_str_to_u64(whole, &ret_series->value)) {
            return true;
        }
    }
    return false;
}

static bool applies_to(const struct check *check, struct tt_str label)
{
    struct tt_str rest = tt_str_c(check->except != NULL ? check->except : ""), item;
    while (tt_str_cut(&rest, ',', &item)) {
        if (item.len > 0 && tt_str_eq(item, label)) {
            return false;
        }
    }
    return check->only == NULL || tt_str_eq_c(label, check->only);
}

static void write_pattern(struct tt_json_writer *w, const char *key, const char *pattern,
                          struct tt_str server, const struct series *series)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    for (const char *at = pattern; *at != '\0'; at++) {
        if (*at != '$') {
            tt_buf_char(&text, *at);
        } else if (*++at == 'v') {
            tt_buf_printf(&text, "%" PRIu64, series->value);
        } else {
            tt_buf_str(&text, *at == 'l' ? series->label : server);
        }
    }
    tt_json_str(w, key, tt_buf_view(&text));
}

static void write_finding(struct tt_json_writer *w, const struct check *check, struct tt_str server,
                          const struct series *series)
{
    tt_json_object(w, NULL);
    tt_json_c(w, "state", "warning");
    write_pattern(w, "message", check->finding, server, series);
    write_pattern(w, "next", check->hint, server, series);
    tt_json_object_end(w);
}

/* Reports a histogram in which over a tenth of the samples exceed the bucket check->only. */
static void check_latency(const struct check *check, struct tt_str server, struct tt_str metrics,
                          struct tt_json_writer *w)
{
    struct series bucket;
    uint64_t fast = 0, all = 0;
    while (next_series(&metrics, check->metric, &bucket)) {
        fast = tt_str_eq_c(bucket.label, check->only) ? bucket.value : fast;
        all = bucket.value; /* the last bucket is +Inf */
    }
    if (all >= check->min && fast < all - all / 10) {
        TT_AUTO_FREE char *count = tt_xasprintf("%" PRIu64, all - fast);
        write_finding(w, check, server, &(struct series){tt_str_c(count), all});
    }
}

bool doctor_is_stalled(struct tt_str metrics)
{
    struct series series;
    while (next_series(&metrics, STALL_METRIC, &series)) {
        if (series.value >= STALL_S) {
            return true;
        }
    }
    return false;
}

void doctor_check_metrics(struct tt_str server, struct tt_str metrics, struct tt_json_writer *w)
{
    for (size_t i = 0; i < sizeof latency_checks / sizeof latency_checks[0]; i++) {
        check_latency(&latency_checks[i], server, metrics, w);
    }
    for (size_t i = 0; i < sizeof checks / sizeof checks[0]; i++) {
        struct tt_str lines = metrics;
        struct series series;
        while (next_series(&lines, checks[i].metric, &series)) {
            if (series.value >= checks[i].min && applies_to(&checks[i], series.label)) {
                write_finding(w, &checks[i], server, &series);
            }
        }
    }
}
