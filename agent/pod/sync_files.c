/* File operations outside of steps: refreshing volume contents, removing subPath mounts and
 * cleaning up after a pod. */
#include "agent/pod/sync_node.h"

#include <stdio.h>

#include "agent/runtime/pod_cgroup.h"
#include "agent/volumes/mounts.h"
#include "agent/volumes/unmount.h"
#include "base/intmath.h"
#include "base/log.h"

enum {
    CLEAN_RETRY_MS = 10000,
    SUBPATH_CHECK_MS = 50,
    PROJECT_RETRY_MS = 10000,
    SUBPATHS_MAX = 1024,   /* per namespace; each can hold a descriptor */
    PASS_NS_MAX = 5000000, /* per namespace, for planning volumes */
    REFRESHES_MAX = 4,     /* per namespace; each holds the content of a pod's volumes */
    CLAIM_JOBS_MAX = 8,    /* per namespace; the same applies to a job that waits for the lane */
};

struct work {
    struct files_job job;    /* applies the volumes, or removes all files */
    struct sync_pod *sp;     /* pinned: counted in sp->steps */
    struct volumes *volumes; /* owned; NULL for removal */
    struct tt_list link;     /* in sync->refreshes if it is a refresh */
};

static struct work *work_new(struct sync_pod *sp)
{
    struct work *work = TT_NEW(struct work);
    work->sp = sp;
    work->job.ctx = work;
    (void)snprintf(work->job.pod, sizeof work->job.pod, "%s", sp->uid);
    (void)snprintf(work->job.namespace, sizeof work->job.namespace, "%s", sp->namespace);
    sp->steps++;
    sp->sync->requests++;
    return work;
}

static void work_free(struct work *work)
{
    struct sync_pod *sp = work->sp;
    struct sync *sync = sp->sync;
    sp->steps--;
    sync->requests--;
    volumes_free(work->volumes);
    tt_free(work);
    if (sync->closing) {
        sync_free_when_done(sync);
    } else {
        sync_requeue(sp, 0);
    }
}

/* ---- propagating ConfigMap and Secret changes to running containers ---- */

static int apply(struct files_job *job, struct tt_err *err)
{
    struct work *work = job->ctx;
    return volumes_refresh(work->volumes, err);
}

static void log_refresh_failed(const struct sync_pod *sp, const struct tt_err *err)
{
    if (err->code != TT_EBUSY && err->code != TT_ENOTFOUND) {
        TT_LOG(TT_LOG_WARN, "sync", "failed to update a pod's volumes",
               TT_F_C("namespace", sp->pod ? sp->pod->namespace : ""),
               TT_F_C("name", sp->pod ? sp->pod->name : sp->uid), TT_F_ERR(err));
    }
}

void sync_report_volumes(struct sync_pod *sp, const struct volumes *volumes)
{
    sp->secret_size = volumes_secret_size(volumes);
    const struct tt_err *cause = volumes_unenforced(volumes);
    if (cause != NULL) {
        TT_LOG(TT_LOG_WARN, "sync", "created a volume without a size limit", TT_F_C("uid", sp->uid),
               TT_F_ERR(cause));
        events_pod(sp->sync->config.events, (struct events_subject){sp->pod, SIZE_MAX},
                   EVENTS_WARNING, "VolumeCapacityNotEnforced",
                   "The node created a volume without a size limit: %s", tt_err_cause(cause));
    }
}

static size_t count_refreshes(const struct sync_pod *sp)
{
    size_t count = 0;
    const struct tt_list *head = &sp->sync->refreshes;
    for (const struct tt_list *node = head->next; node != head; node = node->next) {
        const struct work *work = TT_CONTAINER_OF(node, const struct work, link);
        count += strcmp(work->sp->namespace, sp->namespace) == 0;
    }
    return count;
}

static void applied(struct files_job *job, const struct tt_err *err)
{
    struct work *work = job->ctx;
    struct sync_pod *sp = work->sp;
    sp->secret_size = volumes_secret_size(work->volumes);
    if (err != NULL) { /* e.g. a full disk: retry even if no object changes */
        log_refresh_failed(sp, err);
        sp->volumes_stale = true;
        sp->volumes_retry_ms = sync_mono_ms(sp->sync) + PROJECT_RETRY_MS;
    }
    if (count_refreshes(sp) >= REFRESHES_MAX) {
        sync_requeue_all(sp->sync); /* another pod may be waiting */
    }
    tt_list_remove(&work->link);
    sp->is_refreshing = false;
    work_free(work);
}

void sync_reset_volume_time(struct sync *sync)
{
    struct tt_str ns;
    void *value;
    for (size_t cursor = 0; tt_map_next(sync->pass_ns, &cursor, &ns, &value);) {
        (void)tt_map_remove(sync->pass_ns, ns); /* safe during iteration */
    }
}

bool sync_defer_volumes(struct sync_pod *sp)
{
    const uint64_t *spent_ns = tt_map_get(sp->sync->pass_ns, tt_str_c(sp->namespace));
    if (spent_ns == NULL || *spent_ns < PASS_NS_MAX) {
        return false;
    }
    sync_requeue(sp, 1);
    return true;
}

static bool has_claim(const struct pod *pod)
{
    yyjson_arr_iter volumes = yyjson_arr_iter_with(yyjson_obj_get(pod->spec, "volumes"));
    for (yyjson_val *volume; (volume = yyjson_arr_iter_next(&volumes)) != NULL;) {
        if (yyjson_obj_get(volume, "persistentVolumeClaim") != NULL ||
            yyjson_obj_get(volume, "ephemeral") != NULL) {
            return true;
        }
    }
    return false;
}

bool sync_defer_claims(const struct sync_pod *sp)
{
    size_t count = 0;
    const struct tt_list *head = &sp->sync->files.running;
    for (const struct tt_list *node = head->next; node != head; node = node->next) {
        const struct files_job *job = TT_CONTAINER_OF(node, const struct files_job, link);
        count += strcmp(job->namespace, sp->namespace) == 0;
    }
    return count >= CLAIM_JOBS_MAX && has_claim(sp->pod);
}

/* Restricts the plan if the namespace's volumes with secrets would exceed their limit. Otherwise
 * charges the plan now, because other pods are planned before it is applied. */
static void limit_secrets(struct sync_pod *sp, struct volumes *volumes)
{
    uint64_t own = tt_u64_max(sp->secret_size, volumes_secret_size(volumes)), total = own;
    struct tt_str uid;
    void *value;
    for (size_t cursor = 0; own > 0 && tt_map_next(sp->sync->pods, &cursor, &uid, &value);) {
        const struct sync_pod *other = value;
        if (other != sp && other->has_files && !other->is_unmounted &&
            strcmp(other->namespace, sp->namespace) == 0) {
            total += other->secret_size;
        }
    }
    if (total > VOLUMES_NAMESPACE_SECRETS_MAX) {
        volumes_restrict(volumes);
    } else {
        sp->secret_size = own;
    }
}

int sync_plan_volumes(struct sync_pod *sp, const struct env_context *context,
                      struct volumes **ret_volumes, struct tt_err *err)
{
    struct sync *sync = sp->sync;
    uint64_t *spent_ns = tt_map_get(sync->pass_ns, tt_str_c(sp->namespace));
    if (spent_ns == NULL) {
        spent_ns = TT_NEW(uint64_t);
        int r = tt_map_set(sync->pass_ns, tt_str_c(sp->namespace), spent_ns, NULL);
        TT_ASSERT(r == TT_OK); /* it holds as many entries as sync->pods */
    }
    uint64_t began_ns = tt_clock_ns(sync->config.clock);
    int r = volumes_plan(sync->root, context, ret_volumes, err);
    if (r == TT_OK) {
        limit_secrets(sp, *ret_volumes);
    }
    if (r == TT_OK && sp->subpath_count > 0) { /* see sync_refresh_volumes */
        volumes_keep_content(*ret_volumes);
    }
    *spent_ns += tt_clock_ns(sync->config.clock) - began_ns;
    return r;
}

/* Reports whether the pod ends before any of its tokens can expire. */
static bool is_ending(const struct sync_pod *sp, uint64_t now_ms)
{
    enum { RENEWAL_LEAD_MS_MIN = 120000 }; /* 20% of the shortest lifetime of a token */
    return sp->pod->is_finished ||
           (sp->pod->is_deleting &&
            (sp->is_cleaning || !sp->has_files || sp->grace_end_ms < now_ms + RENEWAL_LEAD_MS_MIN));
}

void sync_refresh_volumes(struct sync_pod *sp)
{
    struct tt_err err;
    struct volumes *volumes = NULL;
    struct env_context context = sync_env_context(sp);
    uint64_t now_ms = sync_mono_ms(sp->sync);
    tt_err_init(&err);
    if (is_ending(sp, now_ms)) {
        return;
    }
    if (sp->pod->form != POD_COMPLETE) {
        return; /* the downward API files would lose the labels and annotations */
    }
    if (sp->subpath_count > 0) {
        return; /* the runtime cannot mount a subPath that an update has deleted */
    }
    /* An object can change faster than its files are written, so the updates must not queue up. */
    if (sp->is_unmounted || sp->is_refreshing || count_refreshes(sp) >= REFRESHES_MAX) {
        return;
    }
    if (now_ms < sp->volumes_retry_ms) {
        sync_requeue(sp, sp->volumes_retry_ms - now_ms);
        return;
    }
    /* One object may be mounted by every pod, so yield to the loop when over budget. */
    if (sync_defer_volumes(sp)) {
        return;
    }
    /* A failed plan is not retried, since it depends only on the pod and its objects. */
    sp->volumes_stale = false;
    if (sync_plan_volumes(sp, &context, &volumes, &err) != TT_OK) {
        log_refresh_failed(sp, &err);
        return;
    }
    struct work *work = work_new(sp);
    sp->is_refreshing = true;
    tt_list_push_back(&sp->sync->refreshes, &work->link);
    work->volumes = volumes;
    work->job.work = apply;
    work->job.done = applied;
    files_run(&sp->sync->files, &work->job);
}

/* ---- subPath mounts during a container's start ---- */

struct subpath_reservation {
    struct work *work;      /* owned; its job checks or removes the mounts */
    struct subpaths mounts; /* owns its sources */
    char *directory;        /* owned; mounts.directory */
    struct tt_timer timer;  /* starts the next job; stopped while is_busy */
    bool is_busy;
    bool is_released; /* the start attempt has ended */
};

static int check_subpaths(struct files_job *job, struct tt_err *err)
{
    struct subpaths *mounts = &((struct subpath_reservation *)job->ctx)->mounts;
    for (size_t i = 0; i < mounts->source_count; i++) {
        if (subpaths_is_too_long(mounts->sources[i])) {
            int r = subpaths_detach(mounts, err);
            return r != TT_OK ? r
                              : TT_FAIL(err, TT_EBADREQUEST,
                                        "a subPath was moved to a path that is too long");
        }
    }
    return TT_OK;
}

static int remove_subpaths(struct files_job *job, struct tt_err *err)
{
    return subpaths_remove(&((struct subpath_reservation *)job->ctx)->mounts, err);
}

static void run_subpaths_job(struct tt_timer *timer)
{
    struct subpath_reservation *reservation =
        TT_CONTAINER_OF(timer, struct subpath_reservation, timer);
    tt_timer_stop(timer);
    reservation->is_busy = true;
    reservation->work->job.work = reservation->is_released ? remove_subpaths : check_subpaths;
    files_run(&reservation->work->sp->sync->subpaths, &reservation->work->job);
}

static void subpaths_closed(struct tt_timer *timer)
{
    struct subpath_reservation *reservation =
        TT_CONTAINER_OF(timer, struct subpath_reservation, timer);
    reservation->work->sp->subpath_count -= reservation->mounts.mount_count;
    work_free(reservation->work);
    tt_free(reservation->mounts.sources);
    tt_free(reservation->directory);
    tt_free(reservation);
}

static void subpaths_job_done(struct files_job *job, const struct tt_err *err)
{
    struct subpath_reservation *reservation = job->ctx;
    reservation->is_busy = false;
    if (err != NULL) { /* the pod's cleanup and the next agent remove any remaining mount */
        TT_LOG(TT_LOG_WARN, "sync", "error in a pod's subPath mounts",
               TT_F_C("namespace", job->namespace), TT_F_C("uid", job->pod), TT_F_ERR(err));
    }
    if (job->work == remove_subpaths) {
        tt_timer_close(&reservation->timer, subpaths_closed);
    } else if (reservation->is_released) {
        run_subpaths_job(&reservation->timer);
    } else if (reservation->mounts.source_count > 0) {
        tt_timer_start(&reservation->timer, SUBPATH_CHECK_MS, 0);
    }
}

int sync_reserve_subpaths(struct sync_pod *sp, const struct subpaths *subpaths,
                          struct subpath_reservation **ret_reservation, struct tt_err *err)
{
    size_t count = subpaths->mount_count, total = count;
    struct tt_str uid;
    void *value;
    if (count == 0) {
        return TT_OK;
    }
    for (size_t cursor = 0; tt_map_next(sp->sync->pods, &cursor, &uid, &value);) {
        const struct sync_pod *other = value;
        total += strcmp(other->namespace, sp->namespace) == 0 ? other->subpath_count : 0;
    }
    if (total > SUBPATHS_MAX) {
        return TT_FAIL(err, TT_EBUSY, "waiting for other containers with subPath mounts to start");
    }
    sp->subpath_count += count;
    struct subpath_reservation *reservation = TT_NEW(struct subpath_reservation);
    reservation->directory = tt_xstrdup(subpaths->directory);
    reservation->mounts = (struct subpaths){.directory = reservation->directory,
                                            .sources = tt_xcalloc(count, sizeof(int)),
                                            .mount_count = count};
    reservation->work = work_new(sp);
    reservation->work->job.ctx = reservation;
    reservation->work->job.done = subpaths_job_done;
    tt_timer_init(&reservation->timer, sp->sync->config.loop, run_subpaths_job);
    *ret_reservation = reservation;
    return TT_OK;
}

void sync_monitor_subpaths(struct subpath_reservation *reservation, const struct subpaths *subpaths)
{
    if (reservation != NULL) {
        reservation->mounts.source_count = subpaths->source_count;
        memcpy(reservation->mounts.sources, subpaths->sources,
               subpaths->source_count * sizeof(int));
        run_subpaths_job(&reservation->timer);
    }
}

void sync_release_subpaths(struct subpath_reservation *reservation)
{
    if (reservation != NULL) {
        reservation->is_released = true;
        if (!reservation->is_busy) {
            run_subpaths_job(&reservation->timer);
        }
    }
}

/* ---- cleanup ---- */

static int unmount_volumes(struct files_job *job, struct tt_err *err)
{
    const struct work *work = job->ctx;
    char path[VOLUMES_PATH_SIZE];
    int r = volumes_pod_path(work->sp->sync->root, job->pod, path, err);
    if (r == TT_OK) {
        r = mounts_remove(work->sp->sync->root, job->pod, err);
    }
    return r == TT_OK ? unmount_all_below(path, err) : r;
}

static void unmounted(struct files_job *job, const struct tt_err *err)
{
    if (err != NULL) { /* the pod's deletion tries again */
        TT_LOG(TT_LOG_WARN, "sync", "failed to unmount a finished pod's volumes",
               TT_F_C("name", job->pod), TT_F_ERR(err));
    }
    /* A pod that finishes during the replacement of its sandbox still has its cgroup. */
    pod_cgroup_remove(POD_CGROUP_MOUNT, job->pod);
    work_free(job->ctx);
}

void sync_unmount(struct sync_pod *sp)
{
    if (sp->is_unmounted || !sp->has_files || sp->sync->closing) {
        return;
    }
    struct work *work = work_new(sp);
    sp->is_unmounted = true;
    work->job.work = unmount_volumes;
    work->job.done = unmounted;
    files_run(&sp->sync->files, &work->job);
}

static int remove_files(struct files_job *job, struct tt_err *err)
{
    struct work *work = job->ctx;
    return volumes_remove(work->sp->sync->root, job->pod, err); /* root is immutable */
}

static void removed(struct files_job *job, const struct tt_err *err)
{
    struct work *work = job->ctx;
    struct sync_pod *sp = work->sp;
    sp->is_cleaning = false;
    if (err != NULL) {
        TT_LOG(TT_LOG_WARN, "sync", "failed to remove a pod's files; will retry",
               TT_F_C("name", sp->uid), TT_F_ERR(err));
        sp->clean_retry_ms = sync_mono_ms(sp->sync) + CLEAN_RETRY_MS;
    } else {
        sp->has_files = false;
        pod_cgroup_remove(POD_CGROUP_MOUNT, sp->uid);
    }
    work_free(work);
}

void sync_clean(struct sync_pod *sp)
{
    uint64_t now_ms = sync_mono_ms(sp->sync);
    if (sp->is_cleaning || sp->sync->closing) {
        return;
    }
    if (now_ms < sp->clean_retry_ms) {
        sync_requeue(sp, sp->clean_retry_ms - now_ms);
        return;
    }
    struct work *work = work_new(sp);
    sp->is_cleaning = true;
    work->job.work = remove_files;
    work->job.done = removed;
    files_run(&sp->sync->files, &work->job);
}
