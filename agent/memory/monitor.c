/* Each sample lists the pods on the loop, and then applies each namespace's budget on the pool:
 *
 *   limit             a burst causes an OOM kill in its own namespace, before the node runs out
 *   soft limit        if other namespaces need their memory back, the kernel kills the borrower
 *   persistent limit  a kill frees no shared memory, so the pod that holds it is evicted in advance
 *
 * The kernel enforces the first two without the agent. Samples become more frequent as the
 * available memory decreases. */
#include "agent/memory/monitor.h"

#include <inttypes.h>
#include <stdio.h>

#include "agent/eviction/usage.h"
#include "agent/memory/budget.h"
#include "agent/memory/cgroup.h"
#include "agent/memory/oom_score.h"
#include "agent/runtime/pids_limit.h"
#include "agent/runtime/pod_cgroup.h"
#include "base/intmath.h"
#include "base/map.h"

enum {
    WAKE_MS = 20,
    INTERVAL_MS_MIN = 50,
    INTERVAL_MS_MAX = 1000,
    GROWTH_PER_MS = 4 << 20, /* bytes; the assumed rate of allocation */
    MARGIN_MAX = 256 << 20,
    PENALTY_MS = 30000,    /* a raised score outlasts the pauses between bursts */
    RESCORE_MS = 1000,     /* new containers and exec sessions start with the initial score */
    EVICTION_MS = 3000,    /* between evictions */
    EVICTED_MIN = 4 << 20, /* bytes that an eviction must recover */
    BACKOFF_MS = 900000,   /* after an eviction, the namespace cannot borrow */
    BACKOFFS_MAX = 32,
    ENTRIES_MAX = 1 << 20,
};

struct namespace_state {
    char cgroup[PIDS_CGROUP_SIZE];
    uint64_t requests, used;
    bool is_known;
    bool is_backed_off;
    bool is_exempt; /* it has a critical pod, or the monitor is disabled */
    struct memory_budget budget;
    uint64_t killable; /* anonymous memory of the pods that exceed their requests */
};
struct pod_state {
    char cgroup[POD_CGROUP_SIZE];
    struct namespace_state *ns; /* borrowed */
    uint64_t requests;
    uint64_t persistent_excess; /* beyond the requests; 0 within the namespace's soft limit */
    int initial_score, applied_score;
    uint64_t penalty_end_ms, rescore_ms; /* monotonic */
};
struct memory_monitor {
    struct tt_loop *loop;
    struct sync *sync;
    struct counters_host host;
    uint64_t margin; /* bytes that no namespace can borrow; 0 = disabled */
    struct tt_timer timer;
    uv_work_t work;
    bool is_busy, is_woken, is_stopped;
    uint64_t eviction_due_ms; /* monotonic */
    struct {
        char cgroup[PIDS_CGROUP_SIZE];
        uint64_t end_ms;      /* monotonic */
    } backoffs[BACKOFFS_MAX]; /* a ring; an entry outlives the namespace's pods */
    size_t eviction_count;
    struct tt_map *previous_pods; /* only while the pods are listed */
    /* The pool thread's while is_busy is set: */
    struct tt_map *namespaces, *pods; /* owned; by name and by UID */
    struct memory_supply supply;
    uint64_t now_ms; /* monotonic; when the sample began */
};

static void *next_value(const struct tt_map *map, size_t *cursor)
{
    struct tt_str key;
    void *value = NULL;
    return map != NULL && tt_map_next(map, cursor, &key, &value) ? value : NULL;
}

static uint64_t excess(uint64_t amount, uint64_t bound)
{
    return amount > bound ? amount - bound : 0;
}

/* ---- on the pool ---- */

static void read_namespaces(struct memory_monitor *monitor)
{
    struct namespace_state *ns;
    for (size_t cursor = 0; (ns = next_value(monitor->namespaces, &cursor)) != NULL;) {
        struct counters_memory memory;
        ns->is_known &= counters_read_memory(&monitor->host, ns->cgroup, &memory);
        ns->used = tt_u64_min(ns->used, memory.unreclaimable);
    }
}

static void measure(struct memory_monitor *monitor)
{
    struct namespace_state *ns;
    /* The lower of two readings keeps memory from counting as both used and available. */
    read_namespaces(monitor);
    const struct counters_supply node = counters_memory_supply(monitor->host.root);
    uint64_t available =
        tt_u64_min(node.available, counters_memory_headroom(&monitor->host, "/k8s.io"));
    read_namespaces(monitor);
    monitor->supply = (struct memory_supply){.available = excess(available, monitor->margin),
                                             .namespace_count = tt_map_count(monitor->namespaces)};
    for (size_t cursor = 0; (ns = next_value(monitor->namespaces, &cursor)) != NULL;) {
        ns->is_known &= node.capacity > 0;
        monitor->supply.used += ns->used;
        monitor->supply.requests += ns->requests;
    }
}

static void update_score(const struct memory_monitor *monitor, struct pod_state *pod)
{
    struct counters_memory memory;
    if (pod->ns->used > pod->ns->budget.soft_limit &&
        counters_read_memory(&monitor->host, pod->cgroup, &memory) &&
        memory.unreclaimable > pod->requests) {
        pod->penalty_end_ms = monitor->now_ms + PENALTY_MS;
        pod->persistent_excess = excess(memory.unreclaimable, memory.anonymous + pod->requests);
        pod->ns->killable += memory.anonymous;
    }
    bool is_penalized = monitor->now_ms < pod->penalty_end_ms;
    int score = is_penalized ? OOM_SCORE_MAX : pod->initial_score;
    if (score != pod->applied_score || (is_penalized && monitor->now_ms >= pod->rescore_ms)) {
        memory_cgroup_set_score(&monitor->host, pod->cgroup, score);
        pod->applied_score = score;
        pod->rescore_ms = monitor->now_ms + RESCORE_MS;
    }
}

static void sample(uv_work_t *work)
{
    struct memory_monitor *monitor = TT_CONTAINER_OF(work, struct memory_monitor, work);
    struct namespace_state *ns;
    struct pod_state *pod;
    measure(monitor);
    for (size_t cursor = 0; (ns = next_value(monitor->namespaces, &cursor)) != NULL;) {
        ns->budget =
            (struct memory_budget){.limit = MEMORY_UNLIMITED, .soft_limit = MEMORY_UNLIMITED};
        if (ns->is_known && !ns->is_exempt) {
            ns->budget = memory_budget_of(monitor->supply, ns->used, ns->requests);
            if (ns->is_backed_off) {
                ns->budget.limit = tt_u64_max(ns->budget.entitlement, ns->used);
            }
        }
        if (ns->is_known) {
            memory_cgroup_set_limit(&monitor->host, ns->cgroup, ns->budget.limit);
        }
    }
    for (size_t cursor = 0; (pod = next_value(monitor->pods, &cursor)) != NULL;) {
        if (pod->initial_score > 0) { /* a Guaranteed pod cannot exceed its requests */
            update_score(monitor, pod);
        }
    }
}

/* ---- on the loop ---- */

static void enforce_persistent_limits(struct memory_monitor *monitor)
{
    uint64_t largest = EVICTED_MIN;
    struct tt_str uid, chosen = TT_STR("");
    void *value;
    for (size_t cursor = 0; tt_map_next(monitor->pods, &cursor, &uid, &value);) {
        const struct pod_state *pod = value;
        if (pod->persistent_excess > largest &&
            excess(pod->ns->used, pod->ns->killable) > pod->ns->budget.persistent_limit) {
            largest = pod->persistent_excess;
            chosen = uid;
        }
    }
    if (chosen.len > 0 && monitor->now_ms >= monitor->eviction_due_ms) {
        TT_AUTO_FREE char *id = tt_xasprintf("%.*s", TT_STR_ARG(chosen));
        TT_AUTO_FREE char *message =
            tt_xasprintf("The node was low on resource: memory. The pod's shared and kernel memory "
                         "exceeded its request by %" PRIu64 "Ki, and other namespaces have "
                         "requested that memory. ",
                         largest / 1024);
        sync_evict(monitor->sync, id, message, true);
        monitor->eviction_due_ms = monitor->now_ms + EVICTION_MS;
        const struct pod_state *pod = tt_map_get(monitor->pods, chosen);
        size_t slot = monitor->eviction_count++ % BACKOFFS_MAX;
        memcpy(monitor->backoffs[slot].cgroup, pod->ns->cgroup, PIDS_CGROUP_SIZE);
        monitor->backoffs[slot].end_ms = monitor->now_ms + BACKOFF_MS;
    }
}

static void sampled(uv_work_t *work, int status)
{
    struct memory_monitor *monitor = TT_CONTAINER_OF(work, struct memory_monitor, work);
    TT_ASSERT(status == 0); /* the work is never canceled */
    monitor->is_busy = false;
    if (monitor->is_stopped) {
        return;
    }
    enforce_persistent_limits(monitor);
    uint64_t delay_ms = tt_u64_max(monitor->supply.available / GROWTH_PER_MS, INTERVAL_MS_MIN);
    tt_timer_start(&monitor->timer,
                   tt_u64_min(delay_ms, monitor->is_woken ? WAKE_MS : INTERVAL_MS_MAX), 0);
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
        *ns = (struct namespace_state){.used = UINT64_MAX, .is_known = true};
        pids_limit_cgroup(pod->namespace, ns->cgroup);
        for (size_t i = 0; i < BACKOFFS_MAX; i++) {
            ns->is_backed_off |= monitor->now_ms < monitor->backoffs[i].end_ms &&
                                 strcmp(monitor->backoffs[i].cgroup, ns->cgroup) == 0;
        }
    }
    const struct pod_state *previous = tt_map_get(monitor->previous_pods, tt_str_c(pod->uid));
    struct pod_state *state = add_entry(monitor->pods, pod->uid, TT_NEW(struct pod_state));
    if (previous != NULL) {
        *state = *previous;
    }
    pod_cgroup_path(pod, state->cgroup);
    state->ns = ns;
    state->requests = (uint64_t)pod_requests(pod).memory;
    state->persistent_excess = 0;
    state->initial_score = oom_score_of(pod);
    ns->requests += state->requests;
    ns->is_exempt |= usage_is_critical(pod) || monitor->margin == 0;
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
    monitor->is_woken = false;
    monitor->is_busy = true;
    int r = uv_queue_work(tt_loop_uv(monitor->loop), &monitor->work, sample, sampled);
    TT_ASSERT(r == 0); /* fails only without a callback */
}

struct memory_monitor *memory_monitor_new(struct tt_loop *loop, struct sync *sync,
                                          int64_t threshold)
{
    struct memory_monitor *monitor = TT_NEW(struct memory_monitor);
    monitor->loop = loop;
    monitor->sync = sync;
    monitor->host = counters_host("");
    /* Slow growth must reach the eviction threshold before it reaches a limit. */
    monitor->margin = tt_u64_min((uint64_t)threshold / 2, MARGIN_MAX);
    monitor->pods = tt_map_new(ENTRIES_MAX, tt_free);
    tt_timer_init(&monitor->timer, loop, timer_fired);
    memory_monitor_wake(monitor);
    return monitor;
}

void memory_monitor_wake(struct memory_monitor *monitor)
{
    if (monitor == NULL || monitor->is_stopped || monitor->is_woken) {
        return;
    }
    monitor->is_woken = true;
    if (!monitor->is_busy) {
        tt_timer_start(&monitor->timer, WAKE_MS, 0);
    }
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
    const struct namespace_state *ns;
    if (monitor == NULL) {
        return;
    }
    for (size_t cursor = 0; (ns = next_value(monitor->namespaces, &cursor)) != NULL;) {
        memory_cgroup_set_limit(&monitor->host, ns->cgroup, MEMORY_UNLIMITED);
    }
    tt_map_free(monitor->namespaces);
    tt_map_free(monitor->pods);
    tt_free(monitor);
}
