/* File operations outside of steps: refreshing volume contents and cleaning up after a pod. */
#include "agent/pod/sync_internal.h"

#include <stdio.h>

#include "agent/runtime/pod_cgroup.h"
#include "agent/volumes/mounts.h"
#include "agent/volumes/unmount.h"
#include "base/log.h"

enum { CLEAN_RETRY_MS = 10000, PROJECT_RETRY_MS = 10000, PASS_WORK_MAX = BUDGET_WORK / 4 };

struct work {
    struct files_job job;    /* applies the volumes, or removes all files */
    struct sync_pod *sp;     /* pinned: counted in sp->steps */
    struct volumes *volumes; /* owned; NULL for removal */
};

static struct work *work_new(struct sync_pod *sp)
{
    struct work *work = TT_NEW(struct work);
    work->sp = sp;
    work->job.ctx = work;
    (void)snprintf(work->job.pod, sizeof work->job.pod, "%s", sp->uid);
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

void sync_report_volumes(const struct sync_pod *sp, const struct volumes *volumes)
{
    const struct tt_err *cause = volumes_unenforced(volumes);
    if (cause != NULL) {
        TT_LOG(TT_LOG_WARN, "sync", "created a volume without a size limit", TT_F_C("uid", sp->uid),
               TT_F_ERR(cause));
        events_pod(sp->sync->config.events, (struct events_subject){sp->pod, SIZE_MAX},
                   EVENTS_WARNING, "VolumeCapacityNotEnforced",
                   "The node created a volume without a size limit: %s", tt_err_cause(cause));
    }
}

static void applied(struct files_job *job, const struct tt_err *err)
{
    struct work *work = job->ctx;
    struct sync_pod *sp = work->sp;
    if (err != NULL) { /* e.g. a full disk: retry even if no object changes */
        log_refresh_failed(sp, err);
        sp->volumes_stale = true;
        sp->volumes_retry_ms = sync_mono_ms(sp->sync) + PROJECT_RETRY_MS;
    }
    work_free(work);
}

bool sync_is_over_budget(const struct sync *sync)
{
    return sync->pass_work > PASS_WORK_MAX;
}

int sync_plan_volumes(struct sync_pod *sp, const struct env_context *context,
                      struct volumes **ret_volumes, struct tt_err *err)
{
    struct budget budget;
    struct env_context budgeted = *context;
    budget_init(&budget);
    budgeted.budget = &budget;
    int r = volumes_plan(sp->sync->root, &budgeted, ret_volumes, err);
    sp->sync->pass_work += BUDGET_WORK - budget.left;
    budget_fini(&budget);
    return r;
}

void sync_refresh_volumes(struct sync_pod *sp)
{
    struct tt_err err;
    struct volumes *volumes = NULL;
    struct env_context context = sync_env_context(sp);
    uint64_t now_ms = sync_mono_ms(sp->sync);
    tt_err_init(&err);
    if (sp->is_unmounted) {
        return;
    }
    if (now_ms < sp->volumes_retry_ms) {
        sync_requeue(sp, sp->volumes_retry_ms - now_ms);
        return;
    }
    /* One object may be mounted by every pod, so yield to the loop when over budget. */
    if (sync_is_over_budget(sp->sync)) {
        return;
    }
    /* A failed plan is not retried, since it depends only on the pod and its objects. */
    sp->volumes_stale = false;
    if (sync_plan_volumes(sp, &context, &volumes, &err) != TT_OK) {
        log_refresh_failed(sp, &err);
        return;
    }
    struct work *work = work_new(sp);
    work->volumes = volumes;
    work->job.work = apply;
    work->job.done = applied;
    files_run(&sp->sync->files, &work->job);
}

/* ---- cleanup ---- */

static int unmount_volumes(struct files_job *job, struct tt_err *err)
{
    const struct work *work = job->ctx;
    char path[VOLUMES_PATH_SIZE];
    int r = volumes_pod_path(work->sp->sync->root, job->pod, path, err);
    if (r == TT_OK) {
        r = unmount_all_below(path, err);
    }
    return r == TT_OK ? mounts_remove(work->sp->sync->root, job->pod, err) : r;
}

static void unmounted(struct files_job *job, const struct tt_err *err)
{
    if (err != NULL) { /* the pod's deletion tries again */
        TT_LOG(TT_LOG_WARN, "sync", "failed to unmount a finished pod's volumes",
               TT_F_C("name", job->pod), TT_F_ERR(err));
    }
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
