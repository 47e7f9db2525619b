/* Passes and snapshots. A pass does no I/O other than starting steps. It syncs the pods that are
 * due, and all pods after each new snapshot. Snapshots arrive every few seconds, which bounds the
 * delay caused by a missed requeue.
 *
 * A deleted pod keeps its entry until the runtime has no trace of it and its files are removed. An
 * orphaned sandbox or directory gets an entry without a pod and is removed the same way, but only
 * after the servers have listed all desired pods. A pod that a list omits keeps its desired state
 * but is not synced, until sync_pods_complete drops it or the servers send it again. */
#include "agent/pod/pod_cache.h"
#include "agent/pod/sync_node.h"

#include <dirent.h>
#include <stdio.h>

#include "base/cpu_share.h"
#include "base/file.h"
#include "base/log.h"
#include "base/share.h"

enum {
    SHARED_PODS_MAX = 6144,            /* in any phase; divided among namespaces */
    PODS_MAX = SHARED_PODS_MAX + 4096, /* adds orphans and pods that are already running */
    RESYNC_MS = 5000,
    LIST_RETRY_MS = 1000,
    LIST_IDLE_FACTOR = 4,    /* idle time between lists, as a multiple of the last one's duration */
    LIST_IDLE_MS_MAX = 2000, /* cap, so that one slow list does not stall syncing */
};

uint64_t sync_wall_ms(const struct sync *sync)
{
    return tt_clock_wall_ms(sync->config.clock);
}

uint64_t sync_mono_ms(const struct sync *sync)
{
    return tt_clock_ms(sync->config.clock);
}

static void schedule_pass(struct sync *sync, uint64_t delay_ms)
{
    uint64_t due_ms = sync_mono_ms(sync) + delay_ms;
    if (sync->closing || (sync->pass_due_ms != 0 && sync->pass_due_ms <= due_ms)) {
        return;
    }
    sync->pass_due_ms = due_ms;
    tt_timer_start(&sync->pass, delay_ms, 0);
}

void sync_requeue(struct sync_pod *sp, uint64_t delay_ms)
{
    uint64_t due_ms = sync_mono_ms(sp->sync) + delay_ms;
    sp->next_sync_ms =
        sp->next_sync_ms == 0 || due_ms < sp->next_sync_ms ? due_ms : sp->next_sync_ms;
    schedule_pass(sp->sync, delay_ms);
}

void sync_requeue_all(struct sync *sync)
{
    sync->syncs_all = true;
    schedule_pass(sync, 0);
}

struct rt_pod sync_observed(const struct sync *sync, const struct sync_pod *sp)
{
    return rt_snapshot_pod(sync->snapshot, tt_str_c(sp->uid));
}

struct env_context sync_env_context(const struct sync_pod *sp)
{
    const struct sync_config *config = &sp->sync->config;
    struct rt_pod observed = sync_observed(sp->sync, sp);
    return (struct env_context){
        .pod = sp->pod,
        .refs = sp->sync->config.refs != NULL ? refs_source(sp->sync->config.refs)
                                              : sp->sync->config.source,
        .node_name = sp->sync->node_name,
        .host_ip = sp->sync->host_ip,
        .pod_ip = observed.sandbox_count > 0 ? observed.sandboxes[0].ip : "",
        .node_size = {sp->sync->config.limits.cpu_milli, sp->sync->config.limits.memory},
        .node_storage = sp->sync->config.limits.storage,
        .tokens = config->tokens != NULL ? tokens_source(config->tokens) : (struct token_source){0},
        .claims = config->claims != NULL ? claims_source(config->claims) : (struct claim_source){0},
        .api = config->api != NULL && config->client != NULL
                   ? &config->api[tt_api_client_endpoint(config->client)]
                   : NULL,
        .has_services = config->driver != NULL && config->driver->name_server != NULL,
    };
}

/* ---- entries ---- */

static void pod_free(void *value)
{
    struct sync_pod *sp = value;
    TT_ASSERT(sp->steps == 0);
    pod_unref(sp->pod);
    tt_share_release(sp->share);
    tt_free(sp->containers);
    tt_free(sp->final_status);
    tt_buf_fini(&sp->sent);
    tt_arena_free(sp->arena);
    tt_free(sp);
}

static struct sync_pod *entry_of(struct sync *sync, struct tt_str uid)
{
    struct sync_pod *sp = tt_map_get(sync->pods, uid);
    if (sp != NULL) {
        return sp;
    }
    sp = TT_NEW(struct sync_pod);
    if (uid.len == 0 || uid.len >= sizeof sp->uid ||
        tt_map_set(sync->pods, uid, sp, NULL) != TT_OK) {
        TT_LOG(TT_LOG_ERROR, "sync", "cannot track a pod: invalid uid or too many pods",
               TT_F_STR("name", uid));
        tt_free(sp);
        return NULL;
    }
    sp->sync = sync;
    memcpy(sp->uid, uid.ptr, uid.len);
    tt_buf_init(&sp->sent, 1 << 20);
    sp->start_ms = sync_wall_ms(sync);
    /* After an agent restart, only a refresh of the volumes resumes the renewal of their tokens. */
    TT_AUTO_FREE char *volumes = tt_xasprintf("%s/pods/%s/volumes", sync->root, sp->uid);
    sp->volumes_stale = sp->has_files = tt_path_exists(volumes);
    return sp;
}

static void clear_backoff(struct sync_slot *slot, const char *reason)
{
    if (slot->is_waiting || (strcmp(slot->reason, reason) == 0 && !slot->is_permanent)) {
        slot->retry_ms = 0;
    }
}

/* Clears the backoff of failures caused by a missing object. Other failures keep their backoff. */
static void inputs_changed(struct sync_pod *sp)
{
    sp->volumes_stale = sp->has_files;
    sp->volumes_retry_ms = 0;
    sp->object_changes++;
    for (size_t i = 0; i < sp->container_count; i++) {
        clear_backoff(&sp->containers[i], SYNC_REASON_CONFIG);
    }
    clear_backoff(&sp->sandbox, SYNC_REASON_MOUNT);
}

static void drop_tokens(const struct sync_pod *sp)
{
    if (sp->sync->config.tokens != NULL) {
        tokens_drop(sp->sync->config.tokens, tt_str_c(sp->uid));
    }
}

/* Handles the pod's transition to finished, terminating or deleted. `pod` replaces sp->pod. */
static void handle_ending(struct sync_pod *sp, const struct pod *pod)
{
    if (!sp->pod->is_finished && (pod == NULL || pod->is_finished)) {
        drop_tokens(sp);
    }
    if (!sp->pod->is_deleting && pod != NULL && pod->is_deleting) {
        sp->status_retry_ms = 0; /* a rejected status must not delay the deletion */
        sp->backoff_ms = 0;
    }
}

static void set_pod(struct sync_pod *sp, struct pod *pod)
{
    if (sp->pod != NULL) {
        handle_ending(sp, pod);
    }
    /* The tokens of an unlisted pod were dropped. */
    if (pod != NULL && sp->pod != NULL &&
        (sp->is_unlisted || !pod_has_same_metadata(sp->pod, pod))) {
        inputs_changed(sp);
    }
    if (pod != NULL && sp->container_count < pod->container_count) {
        size_t size = sizeof *sp->containers;
        sp->containers = tt_xrealloc(sp->containers, pod->container_count * size);
        memset(sp->containers + sp->container_count, 0,
               (pod->container_count - sp->container_count) * size);
        sp->container_count = pod->container_count;
    }
    if (pod != NULL) {
        sync_keep_sizes(sp, pod);
        sync_close_gate(sp, pod);
        sync_observe_deletion(sp, pod);
        (void)snprintf(sp->namespace, sizeof sp->namespace, "%s", pod->namespace);
    }
    pod_unref(sp->pod);
    sp->pod = pod;
    sp->pod_changes++;
    sp->is_unparsed = false;
    sp->is_unlisted = false;
    sp->sync->refs_stale = true;
}

/* Returns the pod's entry, or NULL if it is new and its namespace has used its share. A pod that
 * has started is exempt, because its sandbox would otherwise be removed as an orphan. */
static struct sync_pod *entry_of_pod(struct sync *sync, yyjson_val *pod, bool is_finished)
{
    struct tt_str uid = tt_json_get_str(pod, "metadata.uid");
    struct tt_str ns = tt_json_get_str(pod, "metadata.namespace");
    bool has_started = !is_finished && tt_json_get_str(pod, "status.podIP").len > 0;
    if (!has_started && tt_map_get(sync->pods, uid) == NULL &&
        !tt_share_has_room(sync->shares, ns)) {
        TT_LOG(TT_LOG_WARN, "sync",
               "pod ignored: its namespace has too many pods on this node; delete finished pods",
               TT_F_STR("namespace", ns), TT_F_STR("name", tt_json_get_str(pod, "metadata.name")));
        return NULL;
    }
    struct sync_pod *sp = entry_of(sync, uid);
    if (sp != NULL && sp->share == NULL) {
        sp->share = tt_share_take(sync->shares, ns);
    }
    return sp;
}

/* Protects the containers of a pod that failed to parse from being removed as orphans. */
static void keep_unparsed(struct sync *sync, struct tt_str json)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(8 << 10, 64 << 20);
    yyjson_doc *doc = NULL;
    yyjson_val *pod =
        tt_json_read(arena, json, &doc, NULL) == TT_OK ? yyjson_doc_get_root(doc) : NULL;
    bool has_uid = tt_json_get_str(pod, "metadata.uid").len > 0;
    struct sync_pod *sp = has_uid ? entry_of_pod(sync, pod, false) : NULL;
    if (sp != NULL) {
        sp->is_unparsed = true;
        sp->is_unlisted = false;
        sp->is_cached = false;
    }
    sync->has_unparsed_pod |= !has_uid;
}

static void update_pod(struct sync *sync, struct tt_str json, bool is_cached)
{
    struct pod *pod = NULL;
    struct tt_err err;
    tt_err_init(&err);
    if (sync->closing) {
        return;
    }
    int r = pod_new(json, &pod, &err);
    struct sync_pod *sp = r == TT_OK ? entry_of_pod(sync, pod->root, pod->is_finished) : NULL;
    if (sp != NULL) {
        r = sync_limit_memory(sp, &pod, json, &err);
    }
    if (r != TT_OK) {
        TT_LOG(TT_LOG_ERROR, "sync", "failed to parse a pod; its containers are left unchanged",
               TT_F_ERR(&err));
        if (!is_cached) {
            keep_unparsed(sync, json);
        }
    }
    if (r != TT_OK || sp == NULL) {
        pod_unref(pod);
        return;
    }
    bool is_first = sp->pod == NULL;
    set_pod(sp, pod);
    if (is_first) {
        sync_load_checkpoint(sp);
    }
    sync_reject_reduced(sp);
    sp->is_cached = is_cached;
    sync_requeue(sp, 0);
}

void sync_pod_changed(struct sync *sync, struct tt_str json)
{
    update_pod(sync, json, false);
}

void sync_pod_cached(struct sync *sync, struct tt_str json)
{
    update_pod(sync, json, true);
}

static void drop_pod(struct sync_pod *sp, bool is_force_deleted)
{
    if (sp != NULL && !sp->sync->closing) {
        set_pod(sp, NULL);
        sp->is_deleted = true;
        sp->is_force_deleted = is_force_deleted;
        sync_requeue(sp, 0);
    }
}

void sync_pod_deleted(struct sync *sync, struct tt_str uid)
{
    drop_pod(tt_map_get(sync->pods, uid), true);
}

/* Creates entries for the pod directories that a previous run of the agent left behind. */
static void adopt_files(struct sync *sync)
{
    char path[VOLUMES_PATH_SIZE + 8];
    (void)snprintf(path, sizeof path, "%s/pods", sync->root);
    DIR *dir = opendir(path);
    if (dir == NULL) {
        return;
    }
    for (struct dirent *entry = readdir(dir); entry != NULL; entry = readdir(dir)) {
        if (entry->d_name[0] != '.' && !volumes_is_runtime_file(entry)) {
            struct sync_pod *sp = entry_of(sync, tt_str_c(entry->d_name));
            if (sp != NULL) {
                sp->has_files = true;
            }
        }
    }
    (void)closedir(dir);
}

void sync_pod_unlisted(struct sync *sync, struct tt_str uid)
{
    struct sync_pod *sp = tt_map_get(sync->pods, uid);
    if (sp == NULL) {
        pod_cache_drop(sync->root, uid);
        return;
    }
    sp->is_cached = true;
    sp->is_unlisted = true;
    sync->refs_stale = true;
    drop_tokens(sp);
}

void sync_pods_listed(struct sync *sync, bool (*is_listed)(void *ctx, const struct pod *pod),
                      void *ctx)
{
    struct tt_str uid;
    void *value;
    for (size_t cursor = 0; tt_map_next(sync->pods, &cursor, &uid, &value);) {
        struct sync_pod *sp = value;
        if (sp->pod != NULL && !is_listed(ctx, sp->pod)) {
            sync_pod_unlisted(sync, uid);
        } else if (sync->has_listed) {
            tt_buf_reset(&sp->sent); /* restored servers have lost the later statuses */
        }
    }
    sync->has_listed = true;
    sync_requeue_all(sync);
}

void sync_pods_complete(struct sync *sync)
{
    struct tt_str uid;
    void *value;
    for (size_t cursor = 0; tt_map_next(sync->pods, &cursor, &uid, &value);) {
        struct sync_pod *sp = value;
        if (sp->is_unlisted) {
            sp->is_cached = false;
            pod_cache_drop(sync->root, uid);
            drop_pod(sp, false);
        }
    }
    /* An apparent orphan may be the unparsable pod. */
    if (!sync->is_complete && !sync->has_unparsed_pod) {
        sync->is_complete = true;
        adopt_files(sync);
    }
    sync_requeue_all(sync);
}

void sync_refs_changed(struct sync *sync, const char *ns)
{
    size_t cursor = 0;
    struct tt_str uid;
    void *value;
    while (tt_map_next(sync->pods, &cursor, &uid, &value)) {
        if (ns[0] == '\0' || strcmp(((const struct sync_pod *)value)->namespace, ns) == 0) {
            inputs_changed(value);
            sync_requeue(value, 0);
        }
    }
}

void sync_token_changed(struct sync *sync, struct tt_str pod_uid)
{
    struct sync_pod *sp = tt_map_get(sync->pods, pod_uid);
    if (sp != NULL) {
        inputs_changed(sp);
        sync_requeue(sp, 0);
    }
}

/* ---- snapshots ---- */

static void adopt_unknown(struct sync *sync)
{
    for (size_t i = 0; i < sync->snapshot->sandbox_count; i++) {
        (void)entry_of(sync, tt_str_c(sync->snapshot->sandboxes[i].pod_uid));
    }
}

static uint64_t list_idle_ms(uint64_t took_ms, bool has_failed)
{
    uint64_t idle_ms = LIST_IDLE_FACTOR * took_ms;
    if (has_failed) { /* usually a timeout, so the duration is meaningless */
        return LIST_RETRY_MS;
    }
    return idle_ms < LIST_IDLE_MS_MAX ? idle_ms : LIST_IDLE_MS_MAX;
}

static void listed(struct rt_call *call, const struct tt_err *err)
{
    struct sync *sync = call->ctx;
    uint64_t now_ms = sync_mono_ms(sync);
    sync->list_running = false;
    sync->list_due_ms = now_ms + list_idle_ms(now_ms - sync->list_began_ms, err != NULL);
    if (err == NULL) {
        rt_snapshot_free(sync->snapshot);
        sync->snapshot = call->snapshot;
        sync->snapshot_seq = sync->list_seq;
        if (!sync->closing) {
            sync_mark_restarting(sync);
            adopt_unknown(sync);
            sync_link_logs(sync);
            sync_collect_attachments(sync);
        }
    } else {
        TT_LOG(TT_LOG_DEBUG, "sync", "failed to list the runtime's sandboxes and containers",
               TT_F_ERR(err));
    }
    if (sync->closing) {
        sync_free_when_done(sync);
        return;
    }
    if (err != NULL) {
        tt_timer_start(&sync->resync, LIST_RETRY_MS, RESYNC_MS);
    }
    if (sync->list_pending && err == NULL) {
        sync_request_list(sync);
    }
    sync_requeue_all(sync);
}

void sync_request_list(struct sync *sync)
{
    struct tt_err err;
    uint64_t now_ms = sync_mono_ms(sync);
    tt_err_init(&err);
    sync->list_pending = true;
    if (sync->list_running || sync->closing) {
        return;
    }
    if (now_ms < sync->list_due_ms) {
        schedule_pass(sync, sync->list_due_ms - now_ms); /* the pass retries the list */
        return;
    }
    sync->list = (struct rt_call){.verb = RT_RECOVER, .done = listed, .ctx = sync};
    if (rt_start(sync->config.driver, &sync->list, &err) == TT_OK) {
        sync->list_running = true;
        sync->list_pending = false;
        sync->list_began_ms = now_ms;
        sync->list_seq++;
    }
}

/* Relist delays after a runtime event. A runtime emits an event before its lists reflect it
 * (containerd's CRI plugin learns of an exit from the same event), so the snapshot is taken
 * immediately and several times afterwards. */
static const uint64_t settle_ms[] = {50, 100, 250, 600, 1500};

void sync_runtime_changed(struct sync *sync)
{
    sync_request_list(sync);
    sync->settle_step = 0;
    if (!sync->closing) {
        tt_timer_start(&sync->settle, settle_ms[0], 0);
    }
}

static void settle_fired(struct tt_timer *timer)
{
    struct sync *sync = TT_CONTAINER_OF(timer, struct sync, settle);
    sync_request_list(sync);
    if (++sync->settle_step < sizeof settle_ms / sizeof settle_ms[0]) {
        tt_timer_start(&sync->settle, settle_ms[sync->settle_step], 0);
    }
}

static void resync_fired(struct tt_timer *timer)
{
    struct sync *sync = TT_CONTAINER_OF(timer, struct sync, resync);
    sync_rotate_logs(sync);
    sync_request_list(sync);
}

/* ---- passes ---- */

static void mark_refs(struct sync *sync)
{
    refs_begin(sync->config.refs);
    size_t cursor = 0;
    struct tt_str uid;
    void *value;
    while (tt_map_next(sync->pods, &cursor, &uid, &value)) {
        const struct sync_pod *sp = value;
        if (sp->pod != NULL && !sp->pod->is_finished && !sp->is_unlisted) {
            refs_mark(sync->config.refs, sp->pod);
        }
    }
    sync->refs_stale = refs_end(sync->config.refs);
}

void sync_reject(struct sync_pod *sp, const char *reason)
{
    (void)snprintf(sp->rejected_reason, sizeof sp->rejected_reason, "%s", reason);
    sync_save_checkpoint(sp);
    TT_LOG(TT_LOG_WARN, "sync", "pod rejected", TT_F_C("namespace", sp->pod->namespace),
           TT_F_C("name", sp->pod->name), TT_F_C("err", sp->rejected_message));
    events_pod(sp->sync->config.events, (struct events_subject){sp->pod, SIZE_MAX}, EVENTS_WARNING,
               reason, "%s", sp->rejected_message);
}

/* Enforces activeDeadlineSeconds, measured from status.startTime regardless of who set it. */
static void check_deadline(struct sync_pod *sp, uint64_t now_ms)
{
    const struct pod *pod = sp->pod;
    int64_t allowed_s = tt_json_get_i64(pod->spec, "activeDeadlineSeconds", 0);
    uint64_t start_ms;
    const struct rt_pod observed = sync_observed(sp->sync, sp);
    /* The containers may have exited since a previous agent began to stop them. */
    bool is_reported =
        tt_str_eq_c(tt_json_get_str(pod->status, "reason"), STATUS_DEADLINE_EXCEEDED);
    if (allowed_s <= 0 || pod->is_finished || sp->rejected_reason[0] != '\0' ||
        (!is_reported && (pod->is_deleting || plan_outcome_of(pod, &observed) != PLAN_ACTIVE))) {
        return;
    }
    yyjson_val *status = sp->previous != NULL ? sp->previous : pod->status;
    if (!tt_time_parse(tt_json_get_str(status, "startTime"), &start_ms)) {
        start_ms = sp->start_ms;
    }
    uint64_t end_ms = start_ms + (uint64_t)allowed_s * 1000;
    if (now_ms < end_ms && !is_reported) {
        sync_requeue(sp, end_ms - now_ms);
        return;
    }
    (void)snprintf(sp->rejected_message, sizeof sp->rejected_message,
                   "Pod was active on the node longer than the specified deadline");
    sync_reject(sp, STATUS_DEADLINE_EXCEEDED);
}

static bool is_cleaned_up(const struct sync *sync, const struct sync_pod *sp)
{
    struct rt_pod observed = sync_observed(sync, sp);
    return sp->pod == NULL && sp->steps == 0 && !sp->has_files && !sp->sending && !sp->deleting &&
           observed.sandbox_count == 0 && observed.container_count == 0 &&
           !sync_slot_busy(sync, &sp->sandbox);
}

static void fill_records(const struct sync_pod *sp, struct plan_record *records)
{
    for (size_t i = 0; i < sp->pod->container_count; i++) {
        const struct sync_slot *slot = &sp->containers[i];
        records[i] = (struct plan_record){
            .busy = sync_slot_busy(sp->sync, slot),
            .started = slot->started,
            .retry_ms = slot->retry_ms,
            .backoff_id = slot->backoff_id,
            .backoff_end_ms = slot->backoff_end_ms,
            .unhealthy = slot->unhealthy_id[0] != '\0' ? slot->unhealthy_id : NULL,
            .unhealthy_grace_s = slot->unhealthy_grace_s};
    }
}

/* Does the work of a pass that precedes the plan. */
static void before_plan(struct sync_pod *sp, struct plan_record *records)
{
    sync_advance_eviction(sp);
    sync_apply_shutdown(sp);
    sync_release_resources(sp);
    if (sp->pod == NULL || sp->pod->is_deleting || sp->eviction != PLAN_NOT_EVICTED ||
        sp->rejected_reason[0] != '\0') {
        sync_detach_hooks(sp);
    }
    if (sp->pod != NULL && sp->eviction == PLAN_NOT_EVICTED) {
        if (!sp->is_admitted) {
            sync_admit(sp);
        }
        check_deadline(sp, sync_wall_ms(sp->sync));
        if (sp->volumes_stale) {
            sync_refresh_volumes(sp);
        }
        sync_check_pod(sp);
        sync_resize_pod(sp);
        fill_records(sp, records);
    }
}

/* Reports whether the sandbox's slot is busy or the pod still waits for admission. */
static bool is_sandbox_blocked(const struct sync_pod *sp)
{
    return sync_slot_busy(sp->sync, &sp->sandbox) ||
           (sp->pod != NULL && sp->eviction == PLAN_NOT_EVICTED && !sp->is_admitted);
}

static void plan_one(struct sync *sync, struct sync_pod *sp)
{
    struct plan_record records[POD_CONTAINERS_MAX];
    TT_AUTO_FREE struct plan *plan = tt_xcalloc(1, sizeof *plan);
    before_plan(sp, records);
    bool is_overdue = sync_check_overdue(sp);
    TT_AUTO_FREE struct rt_container *recalled = NULL;
    bool is_removed = sp->pod == NULL || sp->pod->is_deleting || sp->eviction != PLAN_NOT_EVICTED;
    if (sp->pod != NULL && sp->pod->is_deleting && !sp->is_status_failing) {
        sync_report(sp); /* the final status precedes the deletion */
    }
    const struct plan_input input = {.pod = sp->pod,
                                     .observed = is_removed ? sync_observed(sync, sp)
                                                            : sync_recalled(sp, &recalled),
                                     .records = records,
                                     .sandbox_busy = is_sandbox_blocked(sp),
                                     .sandbox_retry_ms = sp->sandbox.retry_ms,
                                     .rejected = sp->rejected_reason[0] != '\0',
                                     .eviction = sp->eviction,
                                     .has_files = sp->has_files,
                                     .now_ms = sync_wall_ms(sync),
                                     .mono_ms = sync_mono_ms(sync),
                                     .grace_end_ms = sp->grace_end_ms,
                                     .is_overdue = is_overdue};
    plan_pod(&input, plan);
    for (size_t i = 0; i < plan->count; i++) {
        plan->actions[i].grace_s = sync_limit_grace_s(sp, plan->actions[i].grace_s);
        if (plan->actions[i].verb != PLAN_REMOVE_SANDBOX || !sp->sending ||
            sp->eviction != PLAN_NOT_EVICTED) {
            sync_step(sp, &plan->actions[i]); /* exit codes are reported before they are removed */
        }
    }
    if (plan->wake_ms > 0) {
        sync_requeue(sp, plan->wake_ms - input.mono_ms);
    }
    if (sp->pod != NULL) {
        sync_record_backoff(sp, input.now_ms);
        sync_report(sp);
    }
}

/* Reports whether the pod is due. If it is due later, lowers *next_ms to that time. */
static bool is_due(struct sync_pod *sp, uint64_t now_ms, uint64_t *next_ms)
{
    if (sp->next_sync_ms != 0 && sp->next_sync_ms <= now_ms) {
        sp->next_sync_ms = 0;
        return true;
    }
    if (sp->next_sync_ms != 0 && (*next_ms == 0 || sp->next_sync_ms < *next_ms)) {
        *next_ms = sp->next_sync_ms;
    }
    return false;
}

/* Reports whether the pod must be left as it is, because its desired state is unknown. */
static bool is_frozen(const struct sync_pod *sp)
{
    if (sp->pod == NULL) {
        return sp->is_unparsed;
    }
    return sp->is_unlisted && !sp->pod->is_deleting && sp->eviction == PLAN_NOT_EVICTED &&
           sp->sync->shutdown.end_ms == 0;
}

static void sync_due_pods(struct sync *sync, bool all)
{
    size_t cursor = 0;
    struct tt_str uid;
    void *value;
    uint64_t now_ms = sync_mono_ms(sync);
    uint64_t next_ms = 0;
    while (tt_map_next(sync->pods, &cursor, &uid, &value)) {
        struct sync_pod *sp = value;
        if ((!is_due(sp, now_ms, &next_ms) && !all) || is_frozen(sp)) {
            continue;
        }
        if (is_cleaned_up(sync, sp)) {
            drop_tokens(sp); /* a step may have requested one after the pod ended */
            (void)tt_map_remove(sync->pods, uid);
        } else if (sp->pod != NULL || sp->is_deleted || sync->is_complete) {
            if (!sync_awaits_gate(sp)) {
                plan_one(sync, sp);
            }
            sync_open_gate(sp);
        }
    }
    if (next_ms != 0) {
        schedule_pass(sync, next_ms - now_ms);
    }
}

static void pass_fired(struct tt_timer *timer)
{
    struct sync *sync = TT_CONTAINER_OF(timer, struct sync, pass);
    bool all = sync->syncs_all;
    sync->pass_due_ms = 0;
    sync_reset_volume_time(sync);
    if (sync->list_pending) {
        sync_request_list(sync);
    }
    while (sync->config.refs != NULL && sync->refs_stale) { /* at most twice */
        mark_refs(sync);
    }
    if (sync->snapshot == NULL) {
        return; /* never act without a snapshot */
    }
    sync->syncs_all = false;
    sync_due_pods(sync, all);
}

size_t sync_pod_count(const struct sync *sync)
{
    return tt_map_count(sync->pods);
}

/* ---- lifecycle ---- */

struct sync *sync_new(const struct sync_config *config)
{
    struct sync *sync = TT_NEW(struct sync);
    sync->config = *config;
    (void)snprintf(sync->root, sizeof sync->root, "%s", config->root);
    (void)snprintf(sync->node_name, sizeof sync->node_name, "%s", config->node_name);
    sync->host_ip = tt_xstrndup(config->host_ip, strlen(config->host_ip));
    files_init(&sync->files, config->loop, claims_lane(config->claims));
    files_init(&sync->subpaths, config->loop, NULL);
    sync->pods = tt_map_new(PODS_MAX, pod_free);
    sync->shares = tt_share_pool_new(SHARED_PODS_MAX);
    sync->cpu = tt_cpu_share_new(config->clock, TT_CPU_ALWAYS_CONTENDED);
    tt_list_init(&sync->checks);
    tt_list_init(&sync->hooks);
    tt_list_init(&sync->heavy);
    tt_list_init(&sync->refreshes);
    sync->pass_ns = tt_map_new(PODS_MAX, tt_free);
    tt_timer_init(&sync->pass, config->loop, pass_fired);
    tt_timer_init(&sync->resync, config->loop, resync_fired);
    tt_timer_init(&sync->settle, config->loop, settle_fired);
    tt_timer_start(&sync->resync, 1, RESYNC_MS);
    sync->timers_open = 3;
    return sync;
}

void sync_free_when_done(struct sync *sync)
{
    if (!sync->closing || sync->timers_open > 0 || sync->steps > 0 || sync->requests > 0 ||
        sync->list_running || !files_idle(&sync->files)) {
        return;
    }
    void (*closed)(void *) = sync->closed;
    void *closed_ctx = sync->closed_ctx;
    tt_map_free(sync->pods);
    tt_map_free(sync->pass_ns);
    tt_share_pool_free(sync->shares);
    tt_cpu_share_free(sync->cpu);
    rt_snapshot_free(sync->snapshot);
    tt_free(sync->host_ip);
    tt_free(sync);
    closed(closed_ctx);
}

static void pass_closed(struct tt_timer *timer)
{
    struct sync *sync = TT_CONTAINER_OF(timer, struct sync, pass);
    sync->timers_open--;
    sync_free_when_done(sync);
}

static void resync_closed(struct tt_timer *timer)
{
    struct sync *sync = TT_CONTAINER_OF(timer, struct sync, resync);
    sync->timers_open--;
    sync_free_when_done(sync);
}

static void settle_closed(struct tt_timer *timer)
{
    struct sync *sync = TT_CONTAINER_OF(timer, struct sync, settle);
    sync->timers_open--;
    sync_free_when_done(sync);
}

void sync_close(struct sync *sync, void (*closed)(void *ctx), void *ctx)
{
    sync->closing = true;
    sync->config.events = NULL; /* file jobs can outlive the recorder and the driver */
    sync->closed = closed;
    sync->closed_ctx = ctx;
    sync_checks_cancel(sync);
    sync_hooks_cancel(sync);
    tt_timer_close(&sync->pass, pass_closed);
    tt_timer_close(&sync->resync, resync_closed);
    tt_timer_close(&sync->settle, settle_closed);
}
