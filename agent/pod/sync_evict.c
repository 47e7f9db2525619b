/* An eviction has two stages. First the sandbox is stopped, which kills the containers whatever
 * their hooks and grace periods. Then the final status is kept in memory, and the containers,
 * volumes and logs are purged, even if the servers are unreachable.
 *
 * The sandbox of an overdue pod is stopped in the same way, but nothing is purged (ADR 0511). */
#include <stdio.h>

#include "agent/eviction/usage.h"
#include "agent/pod/pod_cache.h"
#include "agent/pod/sync_node.h"
#include "base/intmath.h"
#include "base/json.h"
#include "model/kinds/core/pod_slots.h"

#define EVICTED "Evicted"
#define WAITING "WaitingForOrphanedPod"
#define BACKOFF TT_NODE_NAMESPACE_BACKOFF

enum {
    KILL_DELAY_MS = 5000,
    ORPHAN_KILL_DELAY_MS = 300000, /* no user has asked to skip an orphan's grace period */
};

static bool is_present(const struct sync_pod *sp, const struct rt_pod *observed)
{
    return sp->has_files || observed->sandbox_count > 0 || observed->container_count > 0;
}

bool sync_is_present(const struct sync *sync, const char *uid)
{
    const struct sync_pod *sp = tt_map_get(sync->pods, tt_str_c(uid));
    const struct rt_pod observed = rt_snapshot_pod(sync->snapshot, tt_str_c(uid));
    return sp != NULL && is_present(sp, &observed);
}

bool sync_is_evicted(const struct sync *sync, const char *uid)
{
    const struct sync_pod *sp = tt_map_get(sync->pods, tt_str_c(uid));
    return sp != NULL && sp->eviction != PLAN_NOT_EVICTED;
}

void sync_each_present(const struct sync *sync,
                       void (*each)(void *ctx, struct pod *pod, const struct rt_pod *observed),
                       void *ctx)
{
    struct tt_str uid;
    void *value;
    for (size_t cursor = 0; tt_map_next(sync->pods, &cursor, &uid, &value);) {
        const struct sync_pod *sp = value;
        const struct rt_pod observed = sync_observed(sync, sp);
        if (sp->pod != NULL && is_present(sp, &observed)) {
            each(ctx, sp->pod, &observed);
        }
    }
}

void sync_evict(struct sync *sync, const char *uid, const char *message, bool is_disruption)
{
    struct sync_pod *sp = tt_map_get(sync->pods, tt_str_c(uid));
    if (sp == NULL || sp->eviction != PLAN_NOT_EVICTED) {
        return;
    }
    const struct rt_pod observed = sync_observed(sync, sp);
    sp->eviction = PLAN_EVICTING;
    if (sp->pod != NULL && !sp->pod->is_finished && sp->rejected_reason[0] == '\0' &&
        plan_outcome_of(sp->pod, &observed) == PLAN_ACTIVE) {
        sp->is_disrupted = is_disruption;
        (void)snprintf(sp->rejected_message, sizeof sp->rejected_message, "%s", message);
        sync_reject(sp, EVICTED);
    }
    sync_requeue(sp, 0);
}

bool sync_evict_orphans(struct sync *sync)
{
    struct tt_str uid;
    void *value;
    bool any = false;
    for (size_t cursor = 0; tt_map_next(sync->pods, &cursor, &uid, &value);) {
        struct sync_pod *sp = value;
        const struct rt_pod observed = sync_observed(sync, sp);
        if (sp->pod == NULL && (sp->is_deleted || sync->is_complete) &&
            sp->eviction == PLAN_NOT_EVICTED && plan_is_running(&observed)) {
            sync_evict(sync, sp->uid, "", false);
            any = true;
        }
    }
    return any;
}

void sync_advance_eviction(struct sync_pod *sp)
{
    const struct pod *pod = sp->pod;
    const struct rt_pod observed = sync_observed(sp->sync, sp);
    if (sp->eviction == PLAN_NOT_EVICTED && pod != NULL && pod->is_finished &&
        tt_str_eq_c(tt_json_get_str(pod->status, "reason"), EVICTED)) {
        sp->eviction = PLAN_EVICTING; /* a previous agent began it */
    }
    if (sp->eviction == PLAN_EVICTING && !plan_is_running(&observed)) {
        if (pod != NULL && (observed.container_count > 0 || !pod->is_finished)) {
            sync_freeze_status(sp);
        }
        sp->eviction = PLAN_PURGING;
    }
}

bool sync_check_overdue(struct sync_pod *sp)
{
    const struct pod *pod = sp->pod;
    uint64_t now_ms = sync_mono_ms(sp->sync);
    if (now_ms < sp->grace_end_ms) {
        sync_requeue(sp, sp->grace_end_ms - now_ms);
    }
    bool has_ended =
        pod == NULL || pod->is_finished || (pod->is_deleting && sp->grace_end_ms <= now_ms);
    if (!has_ended || sp->sync->shutdown.end_ms != 0) { /* a shutdown has its own deadline */
        sp->kill_ms = 0;
        return false;
    }
    uint64_t kill_ms =
        now_ms + (pod == NULL && !sp->is_force_deleted ? ORPHAN_KILL_DELAY_MS : KILL_DELAY_MS);
    sp->kill_ms = sp->kill_ms == 0 ? kill_ms : tt_u64_min(sp->kill_ms, kill_ms);
    if (now_ms < sp->kill_ms) {
        sync_requeue(sp, sp->kill_ms - now_ms);
        return false;
    }
    sync_cancel_pod_hooks(sp);
    sync_cancel_pod_checks(sp);
    return true;
}

/* ---- checkpoints ---- */

/* Reports whether the pod has a failure that must outlive the agent. A pod that always restarts
 * cannot appear to have succeeded, so it may run again after an unreported node shutdown. */
static bool has_lasting_failure(const struct sync_pod *sp)
{
    return sp->rejected_reason[0] != '\0' &&
           (sp->pod->restart != POD_RESTART_ALWAYS || sp->eviction != PLAN_NOT_EVICTED);
}

void sync_save_checkpoint(const struct sync_pod *sp)
{
    const struct rt_pod observed = sync_observed(sp->sync, sp);
    if (!is_present(sp, &observed)) {
        return; /* the next agent repeats the admission */
    }
    TT_AUTO_BUF struct tt_buf text;
    struct tt_json_writer json;
    tt_buf_init(&text, POD_CHECKPOINT_MAX);
    tt_json_begin(&json, &text);
    tt_json_object(&json, NULL);
    if (has_lasting_failure(sp)) {
        tt_json_c(&json, "reason", sp->rejected_reason);
        tt_json_c(&json, "message", sp->rejected_message);
        tt_json_bool(&json, "disrupted", sp->is_disrupted);
        tt_json_bool(&json, "evicted", sp->eviction != PLAN_NOT_EVICTED);
    }
    tt_json_object(&json, "restarts");
    for (size_t i = 0; i < sp->pod->container_count; i++) {
        const struct sync_slot *slot = &sp->containers[i];
        if (slot->unhealthy_id[0] != '\0') {
            tt_json_object(&json, sp->pod->containers[i].name);
            tt_json_c(&json, "id", slot->unhealthy_id);
            tt_json_u64(&json, "timeMs", slot->unhealthy_ms);
            tt_json_u64(&json, "graceSeconds", slot->unhealthy_grace_s);
            tt_json_bool(&json, "resize", slot->restarts_to_resize);
            tt_json_object_end(&json);
        }
    }
    tt_json_object_end(&json);
    tt_json_object_end(&json);
    if (tt_buf_ok(&text)) {
        pod_cache_put_checkpoint(sp->sync->root, tt_str_c(sp->uid), tt_buf_view(&text));
    }
}

static void load_text(yyjson_val *object, const char *key, char *out, size_t size)
{
    const char *text = yyjson_get_str(yyjson_obj_get(object, key));
    (void)snprintf(out, size, "%s", text != NULL ? text : "");
}

void sync_load_checkpoint(struct sync_pod *sp)
{
    TT_AUTO_BUF struct tt_buf text;
    if (!pod_cache_get_checkpoint(sp->sync->root, tt_str_c(sp->uid), &text) ||
        sp->pod->is_finished) {
        return;
    }
    TT_AUTO(tt_arena) arena = tt_arena_new(8 << 10, 4 << 20);
    yyjson_doc *doc = NULL;
    if (tt_json_read(arena, tt_buf_view(&text), &doc, NULL) != TT_OK) {
        return; /* truncated by a power loss */
    }
    yyjson_val *root = yyjson_doc_get_root(doc);
    if (tt_json_get_str(root, "reason").len > 0) {
        load_text(root, "reason", sp->rejected_reason, sizeof sp->rejected_reason);
        load_text(root, "message", sp->rejected_message, sizeof sp->rejected_message);
        sp->is_disrupted = yyjson_is_true(yyjson_obj_get(root, "disrupted"));
        sp->eviction =
            yyjson_is_true(yyjson_obj_get(root, "evicted")) ? PLAN_EVICTING : sp->eviction;
        sp->is_admitted = true;
    }
    for (size_t i = 0; i < sp->pod->container_count; i++) {
        struct sync_slot *slot = &sp->containers[i];
        yyjson_val *restart =
            yyjson_obj_get(yyjson_obj_get(root, "restarts"), sp->pod->containers[i].name);
        load_text(restart, "id", slot->unhealthy_id, sizeof slot->unhealthy_id);
        slot->unhealthy_ms = (uint64_t)tt_json_get_i64(restart, "timeMs", 0);
        slot->unhealthy_grace_s = (uint64_t)tt_json_get_i64(restart, "graceSeconds", 0);
        slot->restarts_to_resize = yyjson_is_true(yyjson_obj_get(restart, "resize"));
    }
    if (sp->sync->snapshot != NULL) {
        sync_mark_restarting(sp->sync);
    }
}

/* ---- admission ---- */

void sync_set_pressure(struct sync *sync, enum tt_pressure pressure, bool is_true)
{
    sync->has_pressure[pressure] = is_true;
}

void sync_set_backoff(struct sync *sync, struct tt_str namespaces)
{
    if (!tt_str_eq_c(namespaces, sync->backoff)) {
        (void)snprintf(sync->backoff, sizeof sync->backoff, "%.*s", TT_STR_ARG(namespaces));
        sync_requeue_all(sync);
    }
}

static bool tolerates(const struct pod *pod, const char *taint)
{
    size_t index, count;
    yyjson_val *toleration;
    yyjson_arr_foreach(yyjson_obj_get(pod->spec, "tolerations"), index, count, toleration)
    {
        struct tt_str key = tt_json_get_str(toleration, "key");
        struct tt_str effect = tt_json_get_str(toleration, "effect");
        if ((key.len == 0 || tt_str_eq_c(key, taint)) &&
            (effect.len == 0 || tt_str_eq_c(effect, "NoSchedule")) &&
            tt_json_get_str(toleration, "value").len == 0) {
            return true;
        }
    }
    return false;
}

/* Rejects a new pod if a pressure condition excludes it. Returns true if it did. */
static bool reject_under_pressure(struct sync_pod *sp)
{
    for (enum tt_pressure i = 0; i < TT_PRESSURES; i++) {
        if (!sp->sync->has_pressure[i] || usage_is_critical(sp->pod) ||
            tolerates(sp->pod, tt_pressure_taint(i)) ||
            (i == TT_PRESSURE_MEMORY && strcmp(pod_qos(sp->pod), "BestEffort") != 0)) {
            continue;
        }
        (void)snprintf(sp->rejected_message, sizeof sp->rejected_message,
                       "Pod was rejected: The node had condition: [%s]. ",
                       tt_pressure_condition(i));
        sync_reject(sp, EVICTED);
        return true;
    }
    return false;
}

/* What a new pod lacks. */
struct shortage {
    const char *reason; /* NULL if the pod fits */
    const char *what;   /* NULL for a host port */
    int64_t requested, left;
};

static const struct shortage no_namespace_slot = {"OutOfpods", "pods of one namespace", 1, 0};

/* Reports whether the pod has a sandbox although the servers have not listed it. */
static bool is_unconfirmed(const struct sync_pod *sp)
{
    return sp->is_cached && sp->pod != NULL && !sp->pod->is_finished &&
           sync_observed(sp->sync, sp).sandbox_count > 0;
}

static bool holds_resources(const struct sync_pod *sp)
{
    bool may_run = sp->rejected_reason[0] == '\0' ||
                   strcmp(sp->rejected_reason, STATUS_DEADLINE_EXCEEDED) == 0;
    return is_unconfirmed(sp) || (sp->pod != NULL && sp->is_admitted && !sp->is_unlisted &&
                                  may_run && !sp->pod->is_finished);
}

static struct shortage find_shortage(const struct sync_pod *sp)
{
    const struct sync_limits *limits = &sp->sync->config.limits;
    struct sync_limits left = *limits;
    struct pod_resources requested = pod_requests(sp->pod);
    int64_t storage = limits->storage > 0 ? usage_request(sp->pod, EVICTION_NODEFS) : 0;
    struct tt_str uid;
    void *value;
    bool has_port_conflict = false;
    int64_t slots = tt_pod_slots_per_namespace(limits->pods);
    for (size_t cursor = 0; tt_map_next(sp->sync->pods, &cursor, &uid, &value);) {
        const struct sync_pod *other = value;
        if (other == sp || !holds_resources(other)) {
            continue;
        }
        struct pod_resources requests = pod_requests(other->pod);
        left.cpu_milli -= requests.cpu_milli;
        left.memory -= requests.memory;
        if (storage > 0 && left.storage > 0) {
            left.storage -= usage_request(other->pod, EVICTION_NODEFS);
        }
        left.pods--;
        slots -= strcmp(other->pod->namespace, sp->pod->namespace) == 0;
        has_port_conflict |= pod_ports_conflict(sp->pod, other->pod);
    }
    if (left.pods < 1) {
        return (struct shortage){"OutOfpods", "pods", 1, left.pods};
    }
    if (slots <= 0) {
        return no_namespace_slot;
    }
    /* The running pods can exceed the limits after a reservation has grown. */
    if (requested.cpu_milli > 0 && requested.cpu_milli > left.cpu_milli) {
        return (struct shortage){"OutOfcpu", "cpu", requested.cpu_milli, left.cpu_milli};
    }
    if (requested.memory > 0 && requested.memory > left.memory) {
        return (struct shortage){"OutOfmemory", "memory", requested.memory, left.memory};
    }
    if (storage > left.storage) {
        return (struct shortage){"OutOfephemeral-storage", "ephemeral-storage", storage,
                                 left.storage};
    }
    return (struct shortage){.reason = has_port_conflict ? "NodePorts" : NULL};
}

static bool shares_claim(const struct pod *a, const struct pod *b)
{
    yyjson_val *volumes = yyjson_obj_get(a->spec, "volumes"), *volume;
    struct tt_map *claims = tt_map_new(yyjson_arr_size(volumes) + 1, NULL);
    bool is_shared = false;
    size_t index, count;
    yyjson_arr_foreach(volumes, index, count, volume)
    {
        struct tt_str claim = tt_json_get_str(volume, "persistentVolumeClaim.claimName");
        if (claim.len > 0) {
            TT_IGNORE(tt_map_set(claims, claim, volume, NULL)); /* it has room for all */
        }
    }
    yyjson_arr_foreach(yyjson_obj_get(b->spec, "volumes"), index, count, volume)
    {
        struct tt_str claim = tt_json_get_str(volume, "persistentVolumeClaim.claimName");
        is_shared |= claim.len > 0 && tt_map_get(claims, claim) != NULL;
    }
    tt_map_free(claims);
    return is_shared;
}

/* Reports whether `other` may be another instance of the new pod, with which it must not run. */
static bool is_predecessor(const struct sync_pod *other, const struct sync_pod *sp)
{
    if (strcmp(other->namespace, sp->namespace) != 0) {
        return false;
    }
    if (other->pod == NULL) { /* the pod that `sp` waits for may still be terminating */
        const struct rt_pod observed = sync_observed(other->sync, other);
        return strcmp(sp->sandbox.reason, WAITING) == 0 && plan_is_running(&observed);
    }
    return is_unconfirmed(other) &&
           (strcmp(other->pod->name, sp->pod->name) == 0 || shares_claim(sp->pod, other->pod));
}

/* Reports whether a new pod must wait for an unlisted one. The scheduler does not know that pod, so
 * it would bind the replacement of a rejected pod to this node again. */
static bool must_wait(const struct sync_pod *sp, bool fits)
{
    struct tt_str uid;
    void *value;
    for (size_t cursor = 0; tt_map_next(sp->sync->pods, &cursor, &uid, &value);) {
        if ((!fits && is_unconfirmed(value)) || is_predecessor(value, sp)) {
            return true;
        }
    }
    return false;
}

/* Reports whether the pod's namespace may have another waiting pod. Every pass repeats the
 * admission of these pods, and a user who sets spec.nodeName can create thousands. */
static bool may_wait(const struct sync_pod *sp)
{
    int64_t slots = tt_pod_slots_per_namespace(sp->sync->config.limits.pods);
    struct tt_str uid;
    void *value;
    for (size_t cursor = 0; tt_map_next(sp->sync->pods, &cursor, &uid, &value);) {
        const struct sync_pod *other = value;
        slots -= other != sp && other->pod != NULL && !other->is_admitted &&
                 other->sandbox.reason[0] != '\0' && strcmp(other->namespace, sp->namespace) == 0;
    }
    return slots > 0;
}

static void reject_for(struct sync_pod *sp, struct shortage shortage)
{
    if (shortage.what != NULL) {
        (void)snprintf(sp->rejected_message, sizeof sp->rejected_message,
                       "Node didn't have enough resource: %s, requested: %lld, free: %lld",
                       shortage.what, (long long)shortage.requested, (long long)shortage.left);
    } else {
        (void)snprintf(
            sp->rejected_message, sizeof sp->rejected_message,
            "Predicate NodePorts failed: another pod on the node uses a requested host port");
    }
    sync_reject(sp, shortage.reason);
}

/* Shows in the pod's status why it waits for admission, if it does. */
static void set_waiting(struct sync_pod *sp, bool backs_off)
{
    struct sync_slot *slot = &sp->sandbox;
    const char *message =
        backs_off ? "the pod's namespace has recently caused pressure on the node"
                  : "a pod that the cluster does not list holds this pod's name, claim or "
                    "resources on the node; after a restore, see \"tuttictl cluster plan\"";
    const char *reason = backs_off ? BACKOFF : WAITING;
    (void)snprintf(slot->reason, sizeof slot->reason, "%s", sp->is_admitted ? "" : reason);
    (void)snprintf(slot->message, sizeof slot->message, "%s", sp->is_admitted ? "" : message);
}

void sync_admit(struct sync_pod *sp)
{
    bool is_new = sync_observed(sp->sync, sp).sandbox_count == 0 && !sp->pod->is_finished &&
                  !sp->pod->is_deleting;
    bool backs_off = !usage_is_critical(sp->pod) &&
                     tt_node_backs_off(tt_str_c(sp->sync->backoff), tt_str_c(sp->namespace));
    struct shortage shortage = is_new ? find_shortage(sp) : (struct shortage){0};
    sp->is_admitted = !is_new || !(backs_off || must_wait(sp, shortage.reason == NULL));
    if (!sp->is_admitted && !may_wait(sp)) {
        sp->is_admitted = true;
        shortage = no_namespace_slot;
    }
    set_waiting(sp, backs_off);
    if (!is_new || !sp->is_admitted || reject_under_pressure(sp) ||
        sync_reject_out_of_extended(sp) || sync_reject_out_of_containers(sp)) {
        return;
    }
    if (shortage.reason != NULL) {
        reject_for(sp, shortage);
    }
}
