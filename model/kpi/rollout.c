/* Reads the state of a rollout from an object, and advances its tracker.
 *
 *   SETTLED ──new spec──▶ ROLLING ──ready──▶ SETTLED
 *                          ▲   │ └──deadline──▶ BROKEN ──▶ ROLLED_BACK, or SETTLED when ready
 *                          └ HELD
 *
 * A new spec can arrive in any phase. A failure stays open until any spec is ready. */
#include "model/kpi/rollout.h"

#include "base/clock.h"
#include "base/hash.h"
#include "model/cost/scaling.h"
#include "model/object/condition.h"
#include "model/object/ready.h"
#include "model/patch/three_way.h"

enum {
    NEW_MS = 600000,       /* an older object without a tracker predates the recording */
    SUPERSEDED_MS = 60000, /* a rollout that is replaced sooner had no chance to become ready */
};
#define ROLLBACK_MS ((int64_t)TT_DAY_MS)
#define LEAD_MS_MAX ((int64_t)(365 * TT_DAY_MS))

const struct tt_kpi_source_info tt_kpi_sources[TT_KPI_SOURCE_COUNT] = {
    [TT_KPI_DEPLOYMENT] = {"apps", "deployments", "Deployment"},
    [TT_KPI_STATEFUL_SET] = {"apps", "statefulsets", "StatefulSet"},
    [TT_KPI_DAEMON_SET] = {"apps", "daemonsets", "DaemonSet"},
    [TT_KPI_STACK] = {"infra.tutti.dev", "stacks", "Stack"},
    [TT_KPI_PLACEMENT] = {"site.tutti.dev", "placements", "Placement"},
};
const char *const tt_kpi_tracker_names[TT_KPI_TRACKER_COUNT] = {
    "identity", "availability", "phase",        "current", "good",      "previous",
    "started",  "deployed",     "failingSince", "commit",  "commitTime"};

/* ---- Observing ---- */

static bool is_one_of(struct tt_str text, const char *const *words)
{
    while (*words != NULL && !tt_str_eq_c(text, *words)) {
        words++;
    }
    return *words != NULL;
}

/* Returns the sum of the hashes of all scalars and their paths, so that neither the order of
 * members nor an empty container matters. Omits what only scales, restarts, pauses or retries. */
static uint64_t hash_value(yyjson_val *val, uint64_t path)
{
    static const char *const ignored[] = {"replicas",
                                          "minReplicas",
                                          "maxReplicas",
                                          "suspend",
                                          "attempt",
                                          "kubectl.kubernetes.io/restartedAt",
                                          "secrets.tutti.dev/checksum",
                                          NULL};
    uint64_t sum = 0;
    size_t index, count;
    yyjson_val *key, *child;
    if (yyjson_is_obj(val)) {
        yyjson_obj_foreach(val, index, count, key, child)
        {
            struct tt_str name = tt_json_str_of(key);
            if (yyjson_is_ctn(child) || !is_one_of(name, ignored)) {
                sum += hash_value(child, tt_fnv1a(tt_fnv1a_str(path, name), "", 1));
            }
        }
        return sum;
    }
    if (yyjson_is_arr(val)) {
        yyjson_arr_foreach(val, index, count, child)
        {
            sum += hash_value(child, (path ^ (index + 1)) * TT_FNV_PRIME);
        }
        return sum;
    }
    struct tt_str text = yyjson_is_raw(val)   ? tt_str(yyjson_get_raw(val), yyjson_get_len(val))
                         : yyjson_is_str(val) ? tt_json_str_of(val)
                                              : tt_str_c(yyjson_get_type_desc(val));
    sum = tt_fnv1a_str(path, text);
    /* Without further mixing, opposite changes of two last characters would cancel out. */
    return (sum ^ sum >> 32) * UINT64_C(0x9e3779b97f4a7c15) ^ sum >> 29;
}

/* Returns a positive number that fits in a stored field. */
static int64_t to_field(uint64_t hash)
{
    return (int64_t)(hash >> 2) + 1;
}

static int64_t time_of(struct tt_str text)
{
    uint64_t wall_ms = 0;
    return tt_time_parse(text, &wall_ms) ? (int64_t)wall_ms : 0;
}

static enum tt_kpi_phase stack_phase(yyjson_val *stack)
{
    static const char *const held[] = {"Suspended",      "Paused",  "AwaitingApproval",
                                       "PlanDenied",     "Invalid", "AwaitingStart",
                                       "AwaitingResume", NULL};
    static const char *const unsettled[] = {"Waiting",     "Creating", "Updating", "Replacing",
                                            "Progressing", "Failed",   NULL};
    int64_t generation = tt_json_get_i64(stack, "metadata.generation", 0);
    struct tt_str reason = tt_json_get_str(tt_condition_find(stack, "Ready"), "reason");
    if (tt_json_get_i64(stack, "status.failedGeneration", 0) == generation) {
        return tt_str_eq_c(reason, "RolledBack") ? TT_KPI_ROLLED_BACK : TT_KPI_BROKEN;
    }
    if (is_one_of(reason, held) || tt_scaling_is_stopped(stack)) {
        return TT_KPI_HELD;
    }
    /* lastReadyGeneration does not wait for the resources in other namespaces. */
    bool is_ready = tt_json_get_i64(stack, "status.lastReadyGeneration", 0) == generation &&
                    !is_one_of(reason, unsettled);
    return is_ready ? TT_KPI_SETTLED : TT_KPI_ROLLING;
}

static int64_t desired_replicas(enum tt_kpi_source source, yyjson_val *object)
{
    if (source == TT_KPI_DAEMON_SET) {
        return tt_json_get_i64(object, "status.desiredNumberScheduled", 0);
    }
    return source == TT_KPI_PLACEMENT ? tt_json_get_i64(object, "status.replicas", 0)
                                      : tt_scaling_replicas(object);
}

static void read_phase(enum tt_kpi_source source, yyjson_val *object,
                       struct tt_kpi_observation *seen)
{
    const struct tt_kpi_source_info *info = &tt_kpi_sources[source];
    yyjson_val *progressing = tt_condition_find(object, "Progressing");
    char missing[TT_MISSING_SIZE];
    seen->phase = TT_KPI_ROLLING;
    if (!ready_is_observed(object, missing)) {
        return;
    }
    if (source == TT_KPI_STACK) {
        seen->phase = stack_phase(object);
    } else if (desired_replicas(source, object) == 0 ||
               yyjson_is_true(tt_json_get(object, "spec.paused"))) {
        seen->phase = TT_KPI_HELD;
    } else if (tt_object_is_ready(tt_str_c(info->group), tt_str_c(info->kind), object, missing)) {
        seen->phase = TT_KPI_SETTLED;
    } else if (tt_str_eq_c(tt_json_get_str(progressing, "reason"), "ProgressDeadlineExceeded")) {
        seen->phase = TT_KPI_BROKEN;
        seen->failed_ms = time_of(tt_json_get_str(progressing, "lastUpdateTime"));
    }
}

static enum tt_kpi_availability availability_of(enum tt_kpi_source source, yyjson_val *object)
{
    if (source == TT_KPI_STACK || desired_replicas(source, object) == 0 ||
        yyjson_arr_size(tt_json_get(object, "status.unreachableSites")) > 0) {
        return TT_KPI_UNMEASURED;
    }
    const char *ready = source == TT_KPI_DAEMON_SET ? "status.numberReady" : "status.readyReplicas";
    return tt_json_get_i64(object, ready, 0) > 0 ? TT_KPI_UP : TT_KPI_DOWN;
}

struct tt_kpi_observation tt_kpi_observe(enum tt_kpi_source source, yyjson_val *object)
{
    struct tt_kpi_observation seen = {.availability = availability_of(source, object)};
    yyjson_val *annotations = tt_json_get(object, "metadata.annotations");
    if (source == TT_KPI_PLACEMENT || yyjson_obj_get(annotations, TT_STACK_ANNOTATION) != NULL) {
        return seen;
    }
    yyjson_val *spec = tt_json_get(object, source == TT_KPI_STACK ? "spec" : "spec.template");
    seen.fingerprint = to_field(hash_value(spec, TT_FNV_OFFSET_BASIS));
    seen.created_ms = time_of(tt_json_get_str(object, "metadata.creationTimestamp"));
    seen.commit_ms = time_of(tt_json_str_of(yyjson_obj_get(annotations, "tutti.dev/commit-time")));
    seen.commit = to_field(tt_fnv1a_str(
        (uint64_t)seen.commit_ms, tt_json_str_of(yyjson_obj_get(annotations, "tutti.dev/commit"))));
    read_phase(source, object, &seen);
    return seen;
}

/* ---- Advancing ---- */

static void open_failure(int64_t *tracker, int64_t since_ms)
{
    if (tracker[TT_KPI_FAILING_MS] == 0) {
        tracker[TT_KPI_FAILING_MS] = since_ms;
    }
}

static void fail(int64_t *tracker, struct tt_kpi_outcome *outcome)
{
    outcome->changes++;
    outcome->failed++;
    open_failure(tracker, tracker[TT_KPI_STARTED_MS]);
    tracker[TT_KPI_PHASE] = TT_KPI_BROKEN;
}

/* Ends the open failure, if any. Yields no sample if the clock has been set back past its start. */
static void restore(int64_t *tracker, int64_t at_ms, struct tt_kpi_outcome *outcome)
{
    if (tracker[TT_KPI_FAILING_MS] != 0) {
        outcome->restore_ms = at_ms - tracker[TT_KPI_FAILING_MS];
        tracker[TT_KPI_FAILING_MS] = 0;
    }
}

/* Evaluates the spec that a new one replaces, and starts the new rollout. */
static void replace(int64_t *tracker, const struct tt_kpi_observation *seen,
                    struct tt_kpi_outcome *outcome)
{
    int64_t phase = tracker[TT_KPI_PHASE];
    bool is_revert = seen->fingerprint == tracker[TT_KPI_GOOD];
    if (phase == TT_KPI_ROLLING &&
        (is_revert || seen->since_ms - tracker[TT_KPI_STARTED_MS] >= SUPERSEDED_MS)) {
        fail(tracker, outcome);
    }
    if (seen->fingerprint == tracker[TT_KPI_PREVIOUS] &&
        seen->since_ms - tracker[TT_KPI_DEPLOYED_MS] <= ROLLBACK_MS) {
        outcome->reverted_ms = tracker[TT_KPI_DEPLOYED_MS];
        open_failure(tracker, tracker[TT_KPI_DEPLOYED_MS]);
        tracker[TT_KPI_PREVIOUS] = 0;
    }
    /* Withdrawing a spec that is not running deploys nothing. */
    bool is_running = is_revert && tracker[TT_KPI_FAILING_MS] == 0;
    tracker[TT_KPI_PHASE] = is_running ? TT_KPI_SETTLED : TT_KPI_ROLLING;
    tracker[TT_KPI_CURRENT] = seen->fingerprint;
    tracker[TT_KPI_STARTED_MS] = seen->since_ms;
}

/* Takes a lead time once for each commit. An older commit is a rollback and not a new change. */
static void measure_lead_time(int64_t *tracker, const struct tt_kpi_observation *seen,
                              struct tt_kpi_outcome *outcome)
{
    int64_t lead_ms = seen->at_ms - seen->commit_ms;
    bool is_older =
        seen->commit_ms < tracker[TT_KPI_COMMIT_MS] && tracker[TT_KPI_COMMIT_MS] <= seen->at_ms;
    if (seen->commit_ms > 0 && lead_ms >= 0 && lead_ms <= LEAD_MS_MAX && !is_older &&
        seen->commit != tracker[TT_KPI_COMMIT]) {
        outcome->lead_ms = lead_ms;
        tracker[TT_KPI_COMMIT] = seen->commit;
        tracker[TT_KPI_COMMIT_MS] = seen->commit_ms;
    }
}

static void succeed(int64_t *tracker, const struct tt_kpi_observation *seen,
                    struct tt_kpi_outcome *outcome)
{
    bool has_failed = tracker[TT_KPI_PHASE] >= TT_KPI_BROKEN;
    outcome->deployed++;
    outcome->changes += !has_failed;
    /* A return to the spec before a failure must not count that failure, or its fix, again. */
    bool is_clean = !has_failed && tracker[TT_KPI_FAILING_MS] == 0;
    tracker[TT_KPI_PREVIOUS] = is_clean ? tracker[TT_KPI_GOOD] : 0;
    tracker[TT_KPI_GOOD] = tracker[TT_KPI_CURRENT];
    tracker[TT_KPI_DEPLOYED_MS] = seen->at_ms;
    tracker[TT_KPI_PHASE] = TT_KPI_SETTLED;
    restore(tracker, seen->at_ms, outcome);
    measure_lead_time(tracker, seen, outcome);
}

/* Advances a rollout that has neither become ready nor failed so far. */
static void progress(int64_t *tracker, const struct tt_kpi_observation *seen,
                     struct tt_kpi_outcome *outcome)
{
    if (seen->phase == TT_KPI_HELD) {
        tracker[TT_KPI_PHASE] = TT_KPI_HELD;
        return;
    }
    if (tracker[TT_KPI_PHASE] == TT_KPI_HELD) {
        tracker[TT_KPI_PHASE] = TT_KPI_ROLLING;
        tracker[TT_KPI_STARTED_MS] = seen->at_ms;
    }
    /* A Deployment keeps the condition of an earlier rollout until the next one makes progress. */
    bool is_reported = seen->phase >= TT_KPI_BROKEN &&
                       (seen->failed_ms == 0 || seen->failed_ms > tracker[TT_KPI_STARTED_MS]);
    if (is_reported || seen->at_ms - tracker[TT_KPI_STARTED_MS] >= (int64_t)TT_KPI_STALLED_MS) {
        fail(tracker, outcome);
    }
}

static void advance_rollout(int64_t *tracker, const struct tt_kpi_observation *seen,
                            struct tt_kpi_outcome *outcome)
{
    if (seen->fingerprint != tracker[TT_KPI_CURRENT]) {
        replace(tracker, seen, outcome);
    }
    if (tracker[TT_KPI_PHASE] == TT_KPI_SETTLED) {
        return;
    }
    if (seen->phase == TT_KPI_SETTLED) {
        succeed(tracker, seen, outcome);
        return;
    }
    if (tracker[TT_KPI_PHASE] < TT_KPI_BROKEN) {
        progress(tracker, seen, outcome);
    }
    if (seen->phase == TT_KPI_ROLLED_BACK) {
        tracker[TT_KPI_PHASE] = TT_KPI_ROLLED_BACK;
        restore(tracker, seen->at_ms, outcome);
    }
}

struct tt_kpi_outcome tt_kpi_advance(int64_t tracker[TT_KPI_TRACKER_COUNT],
                                     const struct tt_kpi_observation *seen)
{
    struct tt_kpi_outcome outcome = {.lead_ms = -1, .restore_ms = -1};
    bool is_first = tracker[TT_KPI_IDENTITY] != seen->identity;
    int64_t uptime = is_first ? TT_KPI_STARTING : tracker[TT_KPI_UPTIME];
    if (is_first || seen->fingerprint == 0) {
        memset(tracker, 0, TT_KPI_TRACKER_COUNT * sizeof tracker[0]);
    }
    tracker[TT_KPI_IDENTITY] = seen->identity;
    tracker[TT_KPI_UPTIME] = uptime == TT_KPI_STARTING && seen->availability != TT_KPI_UP
                                 ? TT_KPI_STARTING
                                 : seen->availability;
    if (tracker[TT_KPI_CURRENT] == 0 && (!is_first || seen->at_ms - seen->created_ms > NEW_MS)) {
        /* The object predates the recording, or a Stack has released it. */
        tracker[TT_KPI_CURRENT] = seen->fingerprint;
        tracker[TT_KPI_GOOD] = seen->phase == TT_KPI_SETTLED ? seen->fingerprint : 0;
        tracker[TT_KPI_COMMIT] = seen->commit;
    }
    advance_rollout(tracker, seen, &outcome);
    return outcome;
}
