/* Connects the sync loop to node-wide features: log links, resources, memory and shutdown. */
#include "agent/pod/sync_node.h"

#include <stdio.h>
#include <stdlib.h>

#include "agent/devices/devices.h"
#include "agent/runtime/cri_config.h"
#include "agent/server/log_links.h"
#include "base/intmath.h"
#include "base/share.h"

enum {
    LINK_STEM_MAX = 251, /* a file name without ".log" */
    /* Runtimes convert a grace period to nanoseconds, which overflow after 292 years. */
    GRACE_S_MAX = 10 * 365 * 86400,
    CRITICAL_PRIORITY = 2000000000,
    /* Divided among namespaces. No pod can be synced once the runtime's containers exceed a
     * snapshot, or a CRI response of 16 MiB at up to 1.2 KiB each. */
    SHARED_CONTAINERS_MAX = RT_SNAPSHOT_COUNT_MAX / 2,
    NAMESPACE_CONTAINERS_MAX = SHARED_CONTAINERS_MAX / (TT_SHARE_FACTOR + 1) * TT_SHARE_FACTOR,
};

/* ---- log links ---- */

static void add_link(const char *dir, const struct pod *pod, const struct rt_container *container,
                     struct tt_map *links)
{
    char log[CRI_LOG_PATH_SIZE], logs[VOLUMES_PATH_SIZE];
    if (volumes_log_path("", pod->namespace, pod->name, pod->uid, logs, NULL) != TT_OK) {
        return;
    }
    cri_log_path(container->name, container->attempt, log);
    TT_AUTO_FREE char *stem =
        tt_xasprintf("%s_%s_%s-%s", pod->name, pod->namespace, container->name, container->id);
    TT_AUTO_FREE char *name = tt_xasprintf("%.*s.log", LINK_STEM_MAX, stem);
    char *target = tt_xasprintf("%s/pods%s/%s", dir, strrchr(logs, '/'), log);
    if (tt_map_set(links, tt_str_c(name), target, NULL) != TT_OK) {
        tt_free(target);
    }
}

void sync_link_logs(struct sync *sync)
{
    const struct rt_snapshot *snapshot = sync->snapshot;
    uint64_t hash = 1;
    if (sync->config.log_dir == NULL) {
        return;
    }
    for (size_t i = 0; i < snapshot->container_count; i++) {
        const struct sync_pod *sp =
            tt_map_get(sync->pods, tt_str_c(snapshot->containers[i].pod_uid));
        hash +=
            sp != NULL && sp->pod != NULL ? tt_str_hash(tt_str_c(snapshot->containers[i].id)) : 0;
    }
    if (hash == sync->links_hash) {
        return;
    }
    struct tt_map *links = tt_map_new(RT_SNAPSHOT_COUNT_MAX, tt_free);
    for (size_t i = 0; i < snapshot->container_count; i++) {
        const struct sync_pod *sp =
            tt_map_get(sync->pods, tt_str_c(snapshot->containers[i].pod_uid));
        if (sp != NULL && sp->pod != NULL) {
            add_link(sync->config.log_dir, sp->pod, &snapshot->containers[i], links);
        }
    }
    sync->links_hash = log_links_update(sync->config.log_dir, links) ? hash : 0;
    tt_map_free(links);
}

/* ---- extended resources ---- */

static bool has_ended(const struct sync_pod *sp)
{
    return sp->pod == NULL || sp->pod->is_finished || sp->rejected_reason[0] != '\0';
}

bool sync_may_run_containers(const struct sync_pod *sp)
{
    const struct rt_pod observed = sync_observed(sp->sync, sp);
    bool may_run = false;
    for (size_t i = 0; i < observed.container_count; i++) {
        may_run |= observed.containers[i].state == RT_RUNNING ||
                   observed.containers[i].state == RT_UNKNOWN;
    }
    for (size_t i = 0; i < sp->container_count; i++) {
        may_run |= sync_slot_busy(sp->sync, &sp->containers[i]);
    }
    return may_run;
}

void sync_release_resources(struct sync_pod *sp)
{
    struct devices *devices = sp->sync->config.devices;
    if (!(has_ended(sp) || sp->pod->is_deleting) || sync_may_run_containers(sp)) {
        return;
    }
    if (devices != NULL) {
        devices_release(devices, sp->uid);
    }
    if (sp->pod != NULL && sp->pod->is_finished && !sp->pod->is_deleting) {
        sync_unmount(sp);
    }
}

/* Rejects the pod if the node has too little of a resource that was patched into its capacity. */
static bool reject_out_of(struct sync_pod *sp, const char *resource)
{
    int64_t left = devices_patched_capacity(sp->sync->config.devices, resource);
    struct tt_str uid;
    void *value;
    if (left < 0) {
        return false;
    }
    for (size_t cursor = 0; tt_map_next(sp->sync->pods, &cursor, &uid, &value);) {
        const struct sync_pod *other = value;
        if (other != sp && other->is_admitted && !has_ended(other)) {
            left -= devices_requested(other->pod, resource);
        }
    }
    int64_t requested = devices_requested(sp->pod, resource);
    if (requested == 0 || requested <= left) {
        return false;
    }
    TT_AUTO_FREE char *reason = tt_xasprintf("OutOf%s", resource);
    (void)snprintf(sp->rejected_message, sizeof sp->rejected_message,
                   "Node didn't have enough resource: %s, requested: %lld, free: %lld", resource,
                   (long long)requested, (long long)left);
    sync_reject(sp, reason);
    return true;
}

bool sync_reject_out_of_extended(struct sync_pod *sp)
{
    for (size_t i = 0; sp->sync->config.devices != NULL && i < sp->pod->main_end; i++) {
        yyjson_val *limits = tt_json_get(sp->pod->containers[i].spec, "resources.limits");
        yyjson_obj_iter iter = yyjson_obj_iter_with(limits);
        for (yyjson_val *key; (key = yyjson_obj_iter_next(&iter)) != NULL;) {
            if (reject_out_of(sp, yyjson_get_str(key))) {
                return true;
            }
        }
    }
    return false;
}

/* ---- containers in the runtime ---- */

/* Returns how many of the pod's containers count against the share. Ephemeral containers come last
 * and are only appended, so the last one that exists restores the number after a restart. */
static size_t reserved_count_of(struct sync_pod *sp)
{
    if (sp->reserved_count == 0) {
        const struct rt_pod observed = sync_observed(sp->sync, sp);
        size_t count = sp->pod->container_count;
        while (count > sp->pod->main_end &&
               rt_pod_container(&observed, tt_str_c(sp->pod->containers[count - 1].name), 0) ==
                   NULL) {
            count--;
        }
        sp->reserved_count = count;
    }
    return sp->reserved_count;
}

/* Returns the number of containers that the runtime has for the pod, or will have if it is
 * admitted and they restart. */
static size_t containers_of(struct sync_pod *sp)
{
    size_t present = sync_observed(sp->sync, sp).container_count;
    size_t reserved =
        sp->is_admitted && !has_ended(sp) ? PLAN_KEEP_INSTANCES * reserved_count_of(sp) : 0;
    return present > reserved ? present : reserved;
}

/* Reports whether the containers of the pod's namespace are within its share. */
static bool fits_share(const struct sync_pod *sp)
{
    struct tt_map *counts = tt_map_new(tt_map_count(sp->sync->pods), tt_free); /* by namespace */
    size_t own = 0, total = 0;
    struct tt_str key;
    void *value;
    for (size_t cursor = 0; tt_map_next(sp->sync->pods, &cursor, &key, &value);) {
        struct sync_pod *other = value;
        size_t *count = tt_map_get(counts, tt_str_c(other->namespace));
        if (count == NULL) {
            count = TT_NEW(size_t);
            if (tt_map_set(counts, tt_str_c(other->namespace), count, NULL) != TT_OK) {
                tt_free(count);
                continue; /* unreachable: the map has room for every pod */
            }
        }
        *count += containers_of(other);
    }
    /* A restarted agent adopts all running pods, so a namespace can exceed its share. The excess
     * must not cause the rejection of other namespaces' pods. */
    for (size_t cursor = 0; tt_map_next(counts, &cursor, &key, &value);) {
        size_t count = *(const size_t *)value;
        total += count < NAMESPACE_CONTAINERS_MAX ? count : NAMESPACE_CONTAINERS_MAX;
        own += tt_str_eq_c(key, sp->namespace) ? count : 0;
    }
    tt_map_free(counts);
    return tt_share_fits(own, total, SHARED_CONTAINERS_MAX);
}

int sync_reserve_container(struct sync_pod *sp, size_t index, struct tt_err *err)
{
    size_t previous = reserved_count_of(sp);
    if (index < previous) {
        return TT_OK;
    }
    sp->reserved_count = index + 1;
    if (fits_share(sp)) {
        return TT_OK;
    }
    sp->reserved_count = previous;
    return TT_FAIL(err, TT_EUNAVAILABLE,
                   "namespace %s has too many containers on this node; delete finished pods or "
                   "pods with ephemeral containers",
                   sp->namespace);
}

bool sync_reject_out_of_containers(struct sync_pod *sp)
{
    if (fits_share(sp)) {
        return false;
    }
    (void)snprintf(sp->rejected_message, sizeof sp->rejected_message,
                   "Pod was rejected: its namespace has too many containers on this node; "
                   "delete finished pods");
    sync_reject(sp, "OutOfcontainers");
    return true;
}

/* ---- shutdown ---- */

static bool is_critical(const struct sync_pod *sp)
{
    return sp->pod != NULL && tt_json_get_i64(sp->pod->spec, "priority", 0) >= CRITICAL_PRIORITY;
}

void sync_apply_shutdown(struct sync_pod *sp)
{
    const struct sync_shutdown *shutdown = &sp->sync->shutdown;
    const struct rt_pod observed = sync_observed(sp->sync, sp);
    if (shutdown->end_ms == 0 || has_ended(sp) || sp->pod->is_deleting ||
        plan_outcome_of(sp->pod, &observed) != PLAN_ACTIVE) {
        return;
    }
    bool is_new = !sp->is_admitted && observed.sandbox_count == 0;
    if (is_new || !is_critical(sp) || shutdown->includes_critical) {
        (void)snprintf(sp->rejected_message, sizeof sp->rejected_message, "%s",
                       is_new ? "Pod was rejected as the node is shutting down."
                              : "Pod was terminated in response to imminent node shutdown.");
        sp->is_admitted = true;
        sp->is_disrupted = true;
        sync_reject(sp, is_new ? "NodeShutdown" : "Terminated");
    }
}

static uint64_t limit_until(const struct sync *sync, uint64_t end_ms, uint64_t grace_s)
{
    uint64_t now_ms = sync_mono_ms(sync);
    uint64_t left_s = end_ms > now_ms ? (end_ms - now_ms + 500) / 1000 : 0;
    return end_ms != 0 && left_s < grace_s ? left_s : grace_s;
}

void sync_observe_deletion(struct sync_pod *sp, const struct pod *pod)
{
    uint64_t end_ms =
        sync_mono_ms(sp->sync) + tt_u64_min(pod->deletion_grace_s, GRACE_S_MAX) * 1000;
    if (!pod->is_deleting) {
        sp->grace_end_ms = 0; /* a restore can revert a deletion */
    } else if (sp->grace_end_ms == 0 || end_ms < sp->grace_end_ms) {
        sp->grace_end_ms = end_ms;
    }
}

uint64_t sync_limit_grace_s(const struct sync_pod *sp, uint64_t grace_s)
{
    grace_s = grace_s < GRACE_S_MAX ? grace_s : GRACE_S_MAX;
    /* The stops of a pod without an object use the sandbox's slot, which the kill needs. */
    grace_s = limit_until(sp->sync, sp->pod == NULL ? sp->kill_ms : 0, grace_s);
    return limit_until(sp->sync, sp->sync->shutdown.end_ms, grace_s);
}

bool sync_shut_down(struct sync *sync, struct sync_shutdown stage)
{
    struct tt_str uid;
    void *value;
    if (sync->shutdown.end_ms != stage.end_ms ||
        sync->shutdown.includes_critical != stage.includes_critical) {
        sync->shutdown = stage;
        sync_requeue_all(sync);
        return false;
    }
    for (size_t cursor = 0; tt_map_next(sync->pods, &cursor, &uid, &value);) {
        const struct sync_pod *sp = value;
        bool is_reporting = sp->sending && !sp->is_status_failing;
        if ((stage.includes_critical || !is_critical(sp)) &&
            (sync_may_run_containers(sp) || is_reporting)) {
            return false;
        }
    }
    return true;
}

/* ---- memory of parsed pods ---- */

/* The limit is fixed rather than a share of a pool, so that no namespace can make another one's pod
 * fail. Finished pods are counted separately, so that they do not cause new pods to be rejected.
 * Accepted pods may grow by HEADROOM, so that their statuses do not make any of them fail. */
enum { ALLOWANCE = 32 << 10, EXCESS_MAX = 64 << 20, HEADROOM = 8 << 20, POD_JSON_MAX = 4 << 20 };

/* Determines which pod is reduced first: the one with the higher stage, or else the newer one. */
struct rank {
    struct sync_pod *sp;
    enum { STARTED, NOT_STARTED, ENDING } stage;
    uint64_t created_ms;
};

static size_t excess_of(const struct pod *pod)
{
    return pod->memory > ALLOWANCE ? pod->memory - ALLOWANCE : 0;
}

/* Reports whether `pod`, a version of sp->pod, may have a sandbox. A restarted agent receives pods
 * before its first snapshot, so it depends on their status. */
static bool has_started(const struct sync_pod *sp, const struct pod *pod)
{
    return sp->has_files || sync_observed(sp->sync, sp).sandbox_count > 0 ||
           tt_json_get_str(pod->status, "podIP").len > 0 ||
           tt_str_eq_c(tt_json_get_str(pod->status, "phase"), "Running");
}

static struct rank rank_of(struct sync_pod *sp, const struct pod *pod)
{
    bool is_ending = pod->is_deleting || sp->rejected_reason[0] != '\0';
    struct rank rank = {sp, is_ending ? ENDING : has_started(sp, pod) ? STARTED : NOT_STARTED, 0};
    (void)tt_time_parse(tt_json_get_str(pod->root, "metadata.creationTimestamp"), &rank.created_ms);
    return rank;
}

static int compare_ranks(const void *left, const void *right)
{
    const struct rank *a = left, *b = right;
    if (a->stage != b->stage) {
        return a->stage < b->stage ? -1 : 1;
    }
    return (a->created_ms > b->created_ms) - (a->created_ms < b->created_ms);
}

/* Parses `json`, the text of `pod`, into the smallest form that suffices. The limits of a pod that
 * may be running must be enforced until it has stopped. */
static int reduce(const struct sync_pod *sp, const struct pod *pod, struct tt_str json,
                  struct pod **ret_pod, struct tt_err *err)
{
    bool may_run = !pod->is_finished && has_started(sp, pod) &&
                   (sp->pod == NULL || sp->pod->form != POD_SUMMARY);
    return pod_new_as(json, may_run ? POD_TRIMMED : POD_SUMMARY, ret_pod, err);
}

/* Reduces and rejects a pod to make room for another one. */
static int displace(struct sync_pod *sp, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf json;
    struct pod *reduced = NULL;
    tt_buf_init(&json, POD_JSON_MAX);
    tt_json_write(&json, sp->pod->root);
    int r = tt_buf_ok(&json) ? reduce(sp, sp->pod, tt_buf_view(&json), &reduced, err)
                             : TT_TOO_LARGE(err, "the pod");
    if (r != TT_OK) {
        return TT_WRAP(err, r, "reduce pod %s/%s", sp->namespace, sp->pod->name);
    }
    reduced->size = sp->pod->size;
    sync_keep_sizes(sp, reduced);
    pod_unref(sp->pod);
    sp->pod = reduced;
    sp->pod_changes++;
    sync_reject_reduced(sp);
    sync_requeue(sp, 0);
    return TT_OK;
}

static bool shares_limit(const struct sync_pod *sp, const struct pod *pod,
                         const struct sync_pod *other)
{
    return other != sp && other->pod != NULL && excess_of(other->pod) > 0 &&
           other->pod->is_finished == pod->is_finished &&
           strcmp(other->namespace, pod->namespace) == 0;
}

/* Returns the memory that counts against the limit if `pod` replaces sp->pod. */
static size_t total_with(const struct sync_pod *sp, const struct pod *pod, bool counts_reduced)
{
    size_t total = excess_of(pod);
    struct tt_str uid;
    void *value;
    for (size_t cursor = 0; tt_map_next(sp->sync->pods, &cursor, &uid, &value);) {
        const struct sync_pod *other = value;
        if (shares_limit(sp, pod, other) && (counts_reduced || other->pod->form == POD_COMPLETE)) {
            total += excess_of(other->pod);
        }
    }
    return total;
}

/* Frees `needed` bytes by displacing pods that rank after `pod`. Displaces none, and sets *ret_fits
 * to false, if they do not suffice. */
static int make_room(struct sync_pod *sp, const struct pod *pod, size_t needed, bool *ret_fits,
                     struct tt_err *err)
{
    TT_AUTO_FREE struct rank *ranks = tt_xcalloc(tt_map_count(sp->sync->pods), sizeof *ranks);
    const struct rank own = rank_of(sp, pod);
    size_t count = 0, available = 0;
    struct tt_str uid;
    void *value;
    for (size_t cursor = 0; tt_map_next(sp->sync->pods, &cursor, &uid, &value);) {
        struct sync_pod *other = value;
        if (!shares_limit(sp, pod, other) || other->pod->form != POD_COMPLETE) {
            continue;
        }
        const struct rank rank = rank_of(other, other->pod);
        if (compare_ranks(&rank, &own) > 0) {
            ranks[count++] = rank;
            available += excess_of(other->pod);
        }
    }
    qsort(ranks, count, sizeof *ranks, compare_ranks);
    for (size_t freed = 0; available >= needed && freed < needed;) {
        struct sync_pod *last = ranks[--count].sp;
        freed += excess_of(last->pod);
        int r = displace(last, err);
        if (r != TT_OK) {
            return r;
        }
    }
    *ret_fits = available >= needed;
    return TT_OK;
}

/* Determines whether `pod` may replace sp->pod, and displaces other pods if that is necessary. */
static int admit(struct sync_pod *sp, const struct pod *pod, bool *ret_fits, struct tt_err *err)
{
    bool is_complete = sp->pod != NULL && sp->pod->form == POD_COMPLETE &&
                       sp->pod->is_finished == pod->is_finished;
    if (excess_of(pod) <= (is_complete ? excess_of(sp->pod) : 0)) {
        *ret_fits = true;
        return TT_OK;
    }
    if (pod->is_finished || !(is_complete || has_started(sp, pod))) {
        *ret_fits = total_with(sp, pod, true) <= EXCESS_MAX;
        return TT_OK;
    }
    /* A trimmed pod keeps most of its memory until it has stopped. If it counted here, each
     * displaced pod would cause the displacement of the next. It does count against new pods. */
    size_t total = total_with(sp, pod, false);
    if (total > EXCESS_MAX + HEADROOM) {
        return make_room(sp, pod, total - EXCESS_MAX - HEADROOM, ret_fits, err);
    }
    *ret_fits = true;
    return TT_OK;
}

int sync_limit_memory(struct sync_pod *sp, struct pod **pod, struct tt_str json, struct tt_err *err)
{
    bool fits = false;
    int r = admit(sp, *pod, &fits, err);
    if (r != TT_OK || fits) {
        return r;
    }
    struct pod *reduced = NULL;
    r = reduce(sp, *pod, json, &reduced, err);
    if (r != TT_OK) {
        return TT_WRAP(err, r, "reduce pod %s/%s", (*pod)->namespace, (*pod)->name);
    }
    pod_unref(*pod);
    *pod = reduced;
    return TT_OK;
}

void sync_reject_reduced(struct sync_pod *sp)
{
    if (sp->pod->form == POD_COMPLETE || sp->pod->is_finished || sp->pod->is_deleting ||
        sp->rejected_reason[0] != '\0') {
        return;
    }
    (void)snprintf(sp->rejected_message, sizeof sp->rejected_message,
                   "Pod was rejected: the Pod objects of its namespace on this node exceed %d MiB "
                   "of the agent's memory",
                   EXCESS_MAX >> 20);
    sp->is_admitted = true;
    sync_reject(sp, "PodTooLarge");
}

struct guards sync_guards(const struct sync *sync)
{
    const struct sync_config *config = &sync->config;
    return (struct guards){sync->root, config->unsafe_sysctls, config->has_seccomp_default};
}
