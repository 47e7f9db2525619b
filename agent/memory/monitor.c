/* Each sample lists the pods on the loop, and then measures them and updates their OOM scores on
 * the pool. Samples become more frequent as the available memory decreases. */
#include "agent/memory/monitor.h"

#include "agent/eviction/usage.h"
#include "agent/memory/oom_score.h"
#include "agent/runtime/pids_limit.h"
#include "agent/runtime/pod_cgroup.h"
#include "base/intmath.h"
#include "base/log.h"
#include "base/map.h"

enum {
    INTERVAL_MS_MIN = 20,
    INTERVAL_MS_MAX = 1000,
    GROWTH_PER_MS = 16 << 20, /* bytes; the assumed rate of allocation */
    PENALTY_MS = 30000,       /* a raised score outlasts the pauses between bursts */
    RESCORE_MS = 1000,        /* new containers and exec sessions start with the initial score */
    WEIGHTS_MS = 500,         /* between updates of the CPU weights, at least */
    WARNING_MS = 60000,       /* between warnings about failed writes */
    SOFT_LIMIT_MIN = 64 << 20,
    NODE_AVAILABLE_MIN = 100 << 20, /* more than HAProxy allocates between two samples */
    ENTRIES_MAX = 1 << 20,
};

struct namespace_state {
    char cgroup[PIDS_CGROUP_SIZE];
    uint64_t requests, used;
    int64_t cpu_milli; /* requested by the pods that have a sandbox */
    bool is_borrowing; /* beyond its soft limit */
};
struct pod_state {
    char cgroup[POD_CGROUP_SIZE];
    struct namespace_state *ns; /* borrowed */
    uint64_t requests;
    bool is_critical;
    bool has_failed; /* some processes may lack applied_score */
    int initial_score, applied_score;
    uint64_t penalty_end_ms, rescore_ms; /* monotonic */
};
struct memory_monitor {
    struct tt_loop *loop;
    struct sync *sync;
    struct overload *overload;
    struct counters_host host;
    struct tt_timer timer;
    uv_work_t work;
    bool is_busy, is_stopped;
    struct tt_map *previous_pods; /* only while the pods are listed */
    /* The pool thread's while is_busy is set: */
    struct tt_map *namespaces, *pods; /* owned; by name and by UID */
    uint64_t available;               /* bytes */
    uint64_t now_ms;                  /* monotonic; when the sample began */
    uint64_t weights_due_ms;          /* monotonic */
    uint64_t weights_warning_due_ms;  /* monotonic */
    uint64_t warning_due_ms;          /* monotonic */
};

static void *next_value(const struct tt_map *map, size_t *cursor)
{
    struct tt_str key;
    void *value = NULL;
    return map != NULL && tt_map_next(map, cursor, &key, &value) ? value : NULL;
}

/* ---- on the pool ---- */

static void find_borrowers(struct memory_monitor *monitor, uint64_t node_available)
{
    struct namespace_state *ns;
    monitor->available =
        tt_u64_min(node_available, counters_memory_headroom(&monitor->host, "/k8s.io"));
    uint64_t total = monitor->available, requests = 0;
    for (size_t cursor = 0; (ns = next_value(monitor->namespaces, &cursor)) != NULL;) {
        ns->used = counters_unreclaimable(&monitor->host, ns->cgroup);
        total += ns->used;
        requests += ns->requests;
    }
    uint64_t unrequested = total - tt_u64_min(total, requests);
    for (size_t cursor = 0; (ns = next_value(monitor->namespaces, &cursor)) != NULL;) {
        /* The scores must change before the namespace has used its whole share. */
        uint64_t share = unrequested / tt_map_count(monitor->namespaces) / 4 * 3;
        ns->is_borrowing = ns->used > tt_u64_max(ns->requests + share, SOFT_LIMIT_MIN);
    }
}

static void apply_score(struct memory_monitor *monitor, struct pod_state *pod, int score)
{
    struct tt_err err;
    tt_err_init(&err);
    pod->has_failed = oom_score_apply(&monitor->host, pod->cgroup, score, &err) != TT_OK;
    pod->applied_score = score;
    pod->rescore_ms = monitor->now_ms + RESCORE_MS;
    if (pod->has_failed && monitor->now_ms >= monitor->warning_due_ms) {
        monitor->warning_due_ms = monitor->now_ms + WARNING_MS;
        TT_LOG(TT_LOG_WARN, "agent", "failed to update a pod's OOM score; will retry",
               TT_F_ERR(&err));
    }
}

/* Updates the pod's score. Even a Guaranteed pod can exceed its requests, after a resize. */
static void update_score(struct memory_monitor *monitor, struct pod_state *pod)
{
    if (pod->ns->is_borrowing && !pod->is_critical &&
        counters_unreclaimable(&monitor->host, pod->cgroup) > pod->requests) {
        pod->penalty_end_ms = monitor->now_ms + PENALTY_MS;
    }
    bool is_penalized = monitor->now_ms < pod->penalty_end_ms;
    int score = is_penalized ? OOM_SCORE_MAX : pod->initial_score;
    if (score != pod->applied_score ||
        ((is_penalized || pod->has_failed) && monitor->now_ms >= pod->rescore_ms)) {
        apply_score(monitor, pod, score);
    }
}

/* Writes the namespaces' CPU weights even if unchanged, because a cgroup can be recreated. */
static void update_weights(struct memory_monitor *monitor)
{
    const struct namespace_state *ns;
    if (monitor->now_ms < monitor->weights_due_ms) {
        return;
    }
    monitor->weights_due_ms = monitor->now_ms + WEIGHTS_MS;
    for (size_t cursor = 0; (ns = next_value(monitor->namespaces, &cursor)) != NULL;) {
        struct tt_err err;
        tt_err_init(&err);
        int r = pod_cgroup_set_namespace_weight(POD_CGROUP_MOUNT, monitor->host.is_unified,
                                                ns->cgroup, ns->cpu_milli, &err);
        if (r != TT_OK && monitor->now_ms >= monitor->weights_warning_due_ms) {
            monitor->weights_warning_due_ms = monitor->now_ms + WARNING_MS;
            TT_LOG(TT_LOG_WARN, "agent", "failed to update a namespace's CPU weight; will retry",
                   TT_F_ERR(&err));
        }
    }
}

static void sample(uv_work_t *work)
{
    struct memory_monitor *monitor = TT_CONTAINER_OF(work, struct memory_monitor, work);
    struct pod_state *pod;
    const struct counters_supply node = counters_memory_supply(monitor->host.root);
    /* Even at the highest OOM score, HAProxy can rank below a larger pod. */
    overload_sample(monitor->overload, node.capacity > 0 && node.available < NODE_AVAILABLE_MIN,
                    monitor->now_ms);
    find_borrowers(monitor, node.available);
    for (size_t cursor = 0; (pod = next_value(monitor->pods, &cursor)) != NULL;) {
        update_score(monitor, pod);
    }
    update_weights(monitor);
}

/* ---- on the loop ---- */

static void sampled(uv_work_t *work, int status)
{
    struct memory_monitor *monitor = TT_CONTAINER_OF(work, struct memory_monitor, work);
    TT_ASSERT(status == 0); /* the work is never canceled */
    monitor->is_busy = false;
    if (monitor->is_stopped) {
        return;
    }
    uint64_t delay_ms = tt_u64_max(monitor->available / GROWTH_PER_MS, INTERVAL_MS_MIN);
    tt_timer_start(&monitor->timer, tt_u64_min(delay_ms, INTERVAL_MS_MAX), 0);
}

static void *add_entry(struct tt_map *map, const char *key, void *value)
{
    int r = tt_map_set(map, tt_str_c(key), value, NULL);
    TT_ASSERT(r == TT_OK); /* the sync loop holds fewer pods than ENTRIES_MAX */
    return value;
}

static void list_pod(void *ctx, struct pod *pod, const struct rt_pod *observed)
{
    struct memory_monitor *monitor = ctx;
    if (pod->is_finished && (observed->sandbox_count == 0 || !observed->sandboxes[0].ready)) {
        return;
    }
    struct namespace_state *ns = tt_map_get(monitor->namespaces, tt_str_c(pod->namespace));
    if (ns == NULL) {
        ns = add_entry(monitor->namespaces, pod->namespace, TT_NEW(struct namespace_state));
        pids_limit_cgroup(pod->namespace, ns->cgroup);
    }
    const struct pod_state *previous = tt_map_get(monitor->previous_pods, tt_str_c(pod->uid));
    struct pod_state *state = add_entry(monitor->pods, pod->uid, TT_NEW(struct pod_state));
    if (previous != NULL) {
        *state = *previous;
    }
    pod_cgroup_path(pod, state->cgroup);
    state->ns = ns;
    state->requests = (uint64_t)pod_requests(pod).memory;
    state->initial_score = oom_score_of(pod);
    ns->requests += state->requests;
    if (observed->sandbox_count > 0) {
        ns->cpu_milli += (int64_t)tt_u64_min((uint64_t)pod_requests(pod).cpu_milli, INT32_MAX);
    }
    state->is_critical = usage_is_critical(pod);
}

static void timer_fired(struct tt_timer *timer)
{
    struct memory_monitor *monitor = TT_CONTAINER_OF(timer, struct memory_monitor, timer);
    TT_ASSERT(!monitor->is_busy);
    tt_map_free(monitor->namespaces);
    monitor->namespaces = tt_map_new(ENTRIES_MAX, tt_free);
    monitor->previous_pods = monitor->pods;
    monitor->pods = tt_map_new(ENTRIES_MAX, tt_free);
    monitor->now_ms = tt_clock_ms(tt_clock_real());
    sync_each_present(monitor->sync, list_pod, monitor);
    tt_map_free(TT_TAKE(monitor->previous_pods));
    monitor->is_busy = true;
    int r = uv_queue_work(tt_loop_uv(monitor->loop), &monitor->work, sample, sampled);
    TT_ASSERT(r == 0); /* fails only without a callback */
}

struct memory_monitor *memory_monitor_new(struct tt_loop *loop, struct sync *sync,
                                          struct overload *overload)
{
    struct memory_monitor *monitor = TT_NEW(struct memory_monitor);
    monitor->loop = loop;
    monitor->sync = sync;
    monitor->overload = overload;
    monitor->host = counters_host("");
    monitor->pods = tt_map_new(ENTRIES_MAX, tt_free);
    tt_timer_init(&monitor->timer, loop, timer_fired);
    tt_timer_start(&monitor->timer, INTERVAL_MS_MIN, 0);
    return monitor;
}

void memory_monitor_stop(struct memory_monitor *monitor)
{
    if (monitor != NULL) {
        monitor->is_stopped = true;
        tt_timer_close(&monitor->timer, NULL);
    }
}

void memory_monitor_free(struct memory_monitor *monitor)
{
    if (monitor == NULL) {
        return;
    }
    tt_map_free(monitor->namespaces);
    tt_map_free(monitor->pods);
    tt_free(monitor);
}
