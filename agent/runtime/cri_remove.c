/* Removes containers and sandboxes. With containerd, the agent first deletes the files that each
 * container has written, because containerd cannot delete a very deep tree and would leak it:
 *   container  StopContainer -> Snapshots.Mounts -> delete files -> RemoveContainer
 *   sandbox    (ListContainers -> the same for one of them)... -> RemovePodSandbox
 * An unloaded container (cri_unloaded.h) is stopped and deleted with the native services.
 * NOT_FOUND counts as success. See ADR 0571. */
#include <stdio.h>

#include "agent/runtime/cri_unloaded.h"
#include "base/file.h"
#include "base/log.h"
#include "proto/containerd.pb-c.h"

enum { CALL_MS = 120000 };

static bool has_failed(const struct cri_op *op, const struct tt_err *err)
{
    return err != NULL && op->cri.grpc.status != TT_GRPC_NOT_FOUND;
}

/* Sends a request whose only field is `id`. For StopContainer, that means no grace period. */
static int send_id(struct cri_op *op, const char *path, const char *id, struct tt_err *err)
{
    Tutti__Cri__ContainerId request = TUTTI__CRI__CONTAINER_ID__INIT;
    request.id = cri_text(id);
    return cri_op_first(op, path, &request.base, &tutti__cri__empty__descriptor, CALL_MS, err);
}

static void removed(struct cri_op *op, const struct tt_err *err)
{
    cri_op_end(op, has_failed(op, err) ? err : NULL);
}

static void task_deleted(struct cri_op *op, const struct tt_err *err)
{
    struct tt_err cause;
    tt_err_init(&cause);
    op->next = removed;
    if (has_failed(op, err)) {
        cri_op_end(op, err);
    } else if (send_id(op, CONTAINERD_CONTAINERS "Delete", op->id, &cause) != TT_OK) {
        cri_op_end(op, &cause);
    }
}

static void files_deleted(struct cri_op *op, const struct tt_err *err)
{
    struct tt_err cause;
    tt_err_init(&cause);
    op->next = op->call->verb == RT_REMOVE_SANDBOX ? cri_remove_stopped_sandbox : removed;
    const char *path = CRI_RUNTIME "RemoveContainer";
    if (op->call->verb == RT_REMOVE_CONTAINER && cri_unloaded_get(op->driver, op->id) != NULL) {
        op->next = task_deleted;
        path = CONTAINERD_TASKS "Delete";
    }
    if (err != NULL || send_id(op, path, op->id, &cause) != TT_OK) {
        cri_op_end(op, err != NULL ? err : &cause);
    }
}

/* Deletes a tree, except for the immutable files and mounts that a privileged container can leave,
 * which must not keep its pod forever. */
static int delete_tree(const char *path, struct tt_err *err)
{
    int r = tt_dir_remove_tree(path, err);
    if (r == TT_EFORBIDDEN || r == TT_EBUSY) {
        TT_LOG(TT_LOG_WARN, "agent",
               "cannot delete all files of a container; they remain on the disk",
               TT_F_C("path", path), TT_F_ERR(err));
        tt_err_init(err);
        return TT_OK;
    }
    return r;
}

/* Deletes the writable layer and the volumes that the image declares. */
static int delete_files(struct files_job *job, struct tt_err *err)
{
    const struct cri_op *op = job->ctx;
    const char *layer = cri_mounted_path(op, "upperdir=");
    const char *snapshots = strstr(layer, CONTAINERD_OVERLAY_DIR "/snapshots/");
    if (snapshots == NULL) {
        return TT_OK;
    }
    TT_AUTO_FREE char *volumes = tt_xasprintf("%.*s/" CONTAINERD_CRI_DIR "/containers/%s/volumes",
                                              (int)(snapshots - layer), layer, op->id);
    int r = delete_tree(layer, err);
    return r != TT_OK ? r : delete_tree(volumes, err);
}

static void mounts_read(struct cri_op *op, const struct tt_err *err)
{
    op->next = files_deleted;
    if (err == NULL) {
        cri_op_run(op, delete_files);
        return;
    }
    /* The node may not have this snapshotter. */
    bool is_absent = !has_failed(op, err) || op->cri.grpc.status == TT_GRPC_INVALID_ARGUMENT;
    files_deleted(op, is_absent ? NULL : err);
}

static void stopped(struct cri_op *op, const struct tt_err *err)
{
    Tutti__Containerd__SnapshotKey request = TUTTI__CONTAINERD__SNAPSHOT_KEY__INIT;
    if (err != NULL) {
        removed(op, err);
        return;
    }
    request.snapshotter = cri_text(CONTAINERD_OVERLAY);
    request.key = op->id;
    op->next = mounts_read;
    cri_op_send(op, CONTAINERD_SNAPSHOTS "Mounts", &request.base,
                &tutti__containerd__mounts_response__descriptor, CALL_MS);
}

static int remove_unloaded(struct cri_op *op, struct tt_err *err)
{
    (void)err; /* `stopped` ends the operation if it fails */
    stopped(op, NULL);
    return TT_OK;
}

int cri_remove_container_start(struct cri_op *op, struct tt_err *err)
{
    if (cri_unloaded_get(op->driver, op->id) != NULL) {
        return cri_unloaded_stop(op, remove_unloaded, err);
    }
    bool deletes_files = cri_is_containerd(op->driver);
    op->next = deletes_files ? stopped : removed;
    return send_id(op, deletes_files ? CRI_RUNTIME "StopContainer" : CRI_RUNTIME "RemoveContainer",
                   op->id, err);
}

static void remove_sandbox(struct cri_op *op)
{
    struct tt_err cause;
    tt_err_init(&cause);
    op->next = removed;
    if (send_id(op, CRI_RUNTIME "RemovePodSandbox", op->call->id, &cause) != TT_OK) {
        cri_op_end(op, &cause);
    }
}

static void containers_listed(struct cri_op *op, const struct tt_err *err)
{
    const Tutti__Cri__ListContainersResponse *reply = (const void *)op->cri.reply;
    if (err != NULL) {
        cri_op_end(op, err);
    } else if (reply->n_containers > 0 && op->cursor++ < RT_SNAPSHOT_COUNT_MAX &&
               strcmp(reply->containers[0]->pod_sandbox_id, op->call->id) == 0) {
        (void)snprintf(op->id, sizeof op->id, "%s", reply->containers[0]->id);
        stopped(op, NULL);
    } else {
        remove_sandbox(op);
    }
}

void cri_remove_stopped_sandbox(struct cri_op *op, const struct tt_err *err)
{
    Tutti__Cri__ContainerFilter filter = TUTTI__CRI__CONTAINER_FILTER__INIT;
    Tutti__Cri__ListContainersRequest request = TUTTI__CRI__LIST_CONTAINERS_REQUEST__INIT;
    if (has_failed(op, err)) {
        cri_op_end(op, err);
    } else if (cri_is_containerd(op->driver)) {
        filter.pod_sandbox_id = cri_text(op->call->id);
        request.filter = &filter;
        op->next = containers_listed;
        cri_op_send(op, CRI_RUNTIME "ListContainers", &request.base,
                    &tutti__cri__list_containers_response__descriptor, CALL_MS);
    } else {
        remove_sandbox(op);
    }
}

static void sandbox_stopped(struct cri_op *op, const struct tt_err *err)
{
    if (!has_failed(op, err)) {
        cri_details_set_stopped(op->driver, op->id);
    }
    if (op->call->pod_uid != NULL) {
        pod_cgroup_remove(POD_CGROUP_MOUNT, op->call->pod_uid);
    }
    removed(op, err);
}

int cri_stop_sandbox_start(struct cri_op *op, struct tt_err *err)
{
    const char *unloaded = cri_unloaded_running_in(op->driver, op->call->id);
    (void)snprintf(op->id, sizeof op->id, "%s", unloaded != NULL ? unloaded : op->call->id);
    if (unloaded != NULL) {
        return cri_unloaded_stop(op, cri_stop_sandbox_start, err);
    }
    op->next = op->call->verb == RT_STOP_SANDBOX ? sandbox_stopped : cri_remove_stopped_sandbox;
    return send_id(op, CRI_RUNTIME "StopPodSandbox", op->id, err);
}
