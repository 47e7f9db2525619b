/* Each operation of the driver interface is a short chain of CRI calls:
 *   prepare  Status -> cri_sandbox_image.c -> RunPodSandbox
 *   start    device plugins -> ImageStatus -> CreateContainer -> StartContainer
 *   resize   UpdateContainerResources
 *   stop     StopContainer
 *   remove   see cri_remove.c
 *   exec     ExecSync
 * Recover is in cri_recover.c, pulls are in cri_image.c and sessions are in cri_session.c. Stop and
 * remove treat NOT_FOUND as success. A name that is still reserved yields TT_EEXISTS; the next
 * attempt uses another name. */
#include "agent/runtime/cri_bundle.h"
#include "agent/runtime/cri_driver_internal.h"
#include "agent/runtime/cri_unloaded.h"
#include "agent/runtime/kernel_limits.h"

#include <stdio.h>

#include "agent/pod/env.h"
#include "agent/runtime/pids_limit.h"
#include "base/log.h"

enum {
    STEP_MS = 120000,      /* timeout of create and remove calls */
    QUICK_MS = 20000,      /* timeout of status calls */
    STOP_SLACK_MS = 60000, /* added to the grace period */
    EXEC_SLACK_MS = 5000,
    EXEC_PING_MS = 1000,
    EXEC_OUTPUT_MAX = 256 << 10,
    ARENA_CHUNK = 16 << 10,
    ARENA_MAX = 256 << 20,
    CONNECTIONS = 2,
    EXECS_MAX = 1024, /* concurrent calls, divided among namespaces */
    STOPS_MAX = 1024,
    PULLS_MAX = 32,
    STREAMS_MAX = 100, /* per connection */
    LONG_CONNECTIONS = (EXECS_MAX + STOPS_MAX + PULLS_MAX) / STREAMS_MAX + 1,
    KEEPALIVE_MS = 600000, /* gRPC servers drop clients that ping more often */
};

void cri_op_end(struct cri_op *op, const struct tt_err *err)
{
    struct rt_call *call = op->call;
    if (call->verb == RT_IMAGE && err == NULL) {
        cri_image_resolved(op->driver, call->found.id);
    }
    if (op->pull != NULL) {
        cri_pull_end(op, err);
    }
    if (op->has_intent) {
        pull_records_end(op->driver->records, call->image, op->is_settled);
    }
    tt_unary_fini(&op->cri);
    tt_free(op->naming);
    tt_free(op->exec);
    tt_map_free(op->digests);
    tt_free(op->checked_layers);
    allocation_free(op->devices);
    tt_share_release(op->share);
    tt_free(op);
    call->done(call, err);
}

static void op_done(struct tt_unary *cri, const struct tt_err *err)
{
    struct cri_op *op = cri->ctx;
    if (op->pull == NULL && op->exec == NULL) {
        tt_share_release(TT_TAKE(op->share));
    }
    cri_op_continue(op, err);
}

int cri_op_take_share(struct cri_op *op, struct tt_share_pool *pool, const char *what,
                      struct tt_err *err)
{
    const char *ns = cri_op_namespace(op);
    op->share = tt_share_take(pool, tt_str_c(ns));
    return op->share != NULL
               ? TT_OK
               : TT_FAIL(err, TT_EBUSY,
                         "namespace %s has used its share of this node's concurrent %s", ns, what);
}

const struct tt_http_header *cri_namespace_header(void)
{
    static const char key[] = "containerd-namespace", value[] = "k8s.io";
    static const struct tt_http_header cri_namespace = {{key, sizeof key - 1},
                                                        {value, sizeof value - 1}};
    return &cri_namespace;
}

int cri_op_first(struct cri_op *op, const char *path, const ProtobufCMessage *request,
                 const ProtobufCMessageDescriptor *reply_type, uint64_t timeout_ms,
                 struct tt_err *err)
{
    tt_unary_fini(&op->cri);
    op->cri.metadata =
        tt_str_starts(tt_str_c(path), TT_STR(CONTAINERD_SERVICES)) ? cri_namespace_header() : NULL;
    if (op->pull != NULL && strcmp(path, CRI_IMAGES "PullImage") == 0) {
        op->cri.metadata = cri_pull_lease(op->pull);
    }
    op->cri.reply_type = reply_type;
    op->cri.done = op_done;
    op->cri.ctx = op;
    op->deadline_ms = tt_clock_ms(tt_clock_real()) + timeout_ms;
    struct tt_http_client *client =
        op->share != NULL ? op->driver->long_client : op->driver->client;
    return tt_unary_start(client, &op->cri, path, request, timeout_ms, err);
}

void cri_op_send(struct cri_op *op, const char *path, const ProtobufCMessage *request,
                 const ProtobufCMessageDescriptor *reply_type, uint64_t timeout_ms)
{
    struct tt_err err;
    tt_err_init(&err);
    if (cri_op_first(op, path, request, reply_type, timeout_ms, &err) != TT_OK) {
        cri_op_end(op, &err);
    }
}

static void job_done(struct files_job *job, const struct tt_err *err)
{
    struct cri_op *op = job->ctx;
    struct cri_driver *driver = op->driver;
    struct tt_err cause = job->err; /* the continuation may free the job */
    if (driver->closing) {
        tt_err_init(&cause);
        (void)TT_FAIL(&cause, TT_ECANCELED, "the runtime driver is closing");
    }
    op->next(op, err != NULL || driver->closing ? &cause : NULL);
    cri_driver_part_closed(driver);
}

void cri_op_run(struct cri_op *op, int (*work)(struct files_job *job, struct tt_err *err))
{
    op->job = (struct files_job){.work = work, .done = job_done, .ctx = op};
    /* Checks are serialized by namespace, because an image can be in several namespaces. */
    bool is_check = op->call->verb == RT_IMAGE;
    (void)snprintf(op->job.pod, sizeof op->job.pod, "%.63s",
                   is_check ? cri_op_namespace(op) : op->id);
    (void)snprintf(op->job.namespace, sizeof op->job.namespace, "%s", cri_op_namespace(op));
    op->driver->parts_open++;
    files_run(is_check ? &op->driver->checks : &op->driver->deletions, &op->job);
}

static bool is_missing(const struct cri_op *op, const struct tt_err *err)
{
    return err != NULL && op->cri.grpc.status == TT_GRPC_NOT_FOUND;
}

static void copy_id(char out[RT_ID_SIZE], const char *id)
{
    (void)snprintf(out, RT_ID_SIZE, "%s", id);
}

/* ---- prepare and start ---- */

static void fail_creation(struct cri_op *op, const struct tt_err *err)
{
    if (strstr(op->cri.grpc.text, "reserved") == NULL) {
        cri_op_end(op, err);
        return;
    }
    struct tt_err taken;
    tt_err_init(&taken);
    (void)TT_FAIL(&taken, TT_EEXISTS, "%s", op->cri.grpc.text);
    cri_op_end(op, &taken);
}

static void prepared(struct cri_op *op, const struct tt_err *err)
{
    if (err != NULL) {
        fail_creation(op, err);
        return;
    }
    const Tutti__Cri__SandboxId *reply = (const void *)op->cri.reply;
    copy_id(op->call->new_id, reply->id);
    if (cri_is_containerd(op->driver)) {
        cri_protect_sandbox_image(op);
    } else {
        cri_op_end(op, NULL);
    }
}

static void raise_kernel_limits(const struct cri_driver *driver)
{
    struct tt_err cause;
    tt_err_init(&cause);
    if (kernel_limits_raise("/proc/sys", driver->is_unified, &cause) != TT_OK) {
        TT_LOG(TT_LOG_WARN, "agent", "cannot raise the limits that pods share; see --kernel-limits",
               TT_F_ERR(&cause));
    }
}

/* Raises the limits that a sandbox inherits. The runtime may have restarted since the last call. */
static void raise_runtime_limits(struct cri_driver *driver)
{
    struct tt_err cause;
    tt_err_init(&cause);
    bool has_failed = driver->limits_socket[0] != '\0' &&
                      kernel_limits_raise_runtime(driver->limits_socket, &cause) != TT_OK;
    if (has_failed && !driver->has_limits_warning) {
        TT_LOG(TT_LOG_WARN, "agent",
               "cannot raise the container runtime's limits; see --kernel-limits",
               TT_F_ERR(&cause));
    }
    driver->has_limits_warning = has_failed;
}

int cri_run_sandbox(struct cri_op *op, struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    Tutti__Cri__RunPodSandboxRequest request;
    tutti__cri__run_pod_sandbox_request__init(&request);
    request.config = cri_sandbox_config(arena, op->call->pod, op->driver->base.name_server,
                                        op->call->attempt, op->call->log_directory);
    cri_set_cgroup_parent(op, op->call->pod, request.config);
    raise_runtime_limits(op->driver);
    request.runtime_handler = cri_text(op->call->handler);
    op->next = prepared;
    return cri_op_first(op, CRI_RUNTIME "RunPodSandbox", &request.base,
                        &tutti__cri__sandbox_id__descriptor, STEP_MS, err);
}

static const Tutti__Cri__RuntimeCondition *
network_not_ready(const Tutti__Cri__StatusResponse *reply)
{
    for (size_t i = 0; reply->status != NULL && i < reply->status->n_conditions; i++) {
        const Tutti__Cri__RuntimeCondition *condition = reply->status->conditions[i];
        if (strcmp(condition->type, "NetworkReady") == 0 && !condition->status) {
            return condition;
        }
    }
    return NULL;
}

static void status_done(struct cri_op *op, const struct tt_err *err)
{
    struct tt_err local_err;
    tt_err_init(&local_err);
    if (err != NULL) {
        cri_op_end(op, err);
        return;
    }
    const Tutti__Cri__RuntimeCondition *not_ready = network_not_ready((const void *)op->cri.reply);
    if (not_ready != NULL) {
        (void)TT_FAIL(&local_err, TT_EBUSY, /* brief at every start, so it causes no backoff */
                      "network is not ready: %s: %s (only hostNetwork pods can start)",
                      not_ready->reason, not_ready->message);
        cri_op_end(op, &local_err);
    } else if (cri_prepare_sandbox_image(op, &local_err) != TT_OK) {
        cri_op_end(op, &local_err);
    }
}

/* Creates a sandbox, after checking NetworkReady. containerd needs a working network even to tear
 * down a failed sandbox, so starting without one would block the removal of the pod. */
static int start_prepare(struct cri_op *op, struct tt_err *err)
{
    if (op->call->pod->host_network) {
        return cri_prepare_sandbox_image(op, err);
    }
    Tutti__Cri__StatusRequest request;
    tutti__cri__status_request__init(&request);
    op->next = status_done;
    return cri_op_first(op, CRI_RUNTIME "Status", &request.base,
                        &tutti__cri__status_response__descriptor, QUICK_MS, err);
}

static void started(struct cri_op *op, const struct tt_err *err)
{
    struct cri_driver *driver = op->driver;
    struct tt_err cause;
    tt_err_init(&cause);
    if (err != NULL) {
        const struct rt_container_config *config = op->call->container;
        const char *message = tt_err_cause(err);
        const char *shown =
            env_redact_start_error(config->pod->containers[config->index].spec, message);
        if (shown != message) {
            (void)TT_FAIL(&cause, err->code, "%s", shown);
            err = &cause;
        }
    } else if (driver->pids_limit[0] != '\0' && !driver->is_unified &&
               pids_limit_write_v1(op->pod_cgroup, op->call->new_id, driver->pids_limit, &cause) !=
                   TT_OK &&
               !driver->has_pids_warning) {
        driver->has_pids_warning = true;
        TT_LOG(TT_LOG_WARN, "agent",
               "cannot apply --container-pids-limit, unless the container has exited",
               TT_F_ERR(&cause));
    }
    cri_op_end(op, err);
}

void cri_start_created(struct cri_op *op)
{
    Tutti__Cri__ContainerId request;
    tutti__cri__container_id__init(&request);
    request.id = op->call->new_id;
    op->next = started;
    cri_op_send(op, CRI_RUNTIME "StartContainer", &request.base, &tutti__cri__empty__descriptor,
                STEP_MS);
}

static void created(struct cri_op *op, const struct tt_err *err)
{
    if (err != NULL) {
        fail_creation(op, err);
        return;
    }
    const Tutti__Cri__ContainerId *reply = (const void *)op->cri.reply;
    copy_id(op->call->new_id, reply->id);
    if (cri_is_containerd(op->driver)) {
        cri_confine(op);
    } else {
        cri_start_created(op);
    }
}

static int create_container(struct cri_op *op, struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    const struct rt_container_config *config = op->call->container;
    int r = cri_admit_spec(op, cri_process_size(config), err);
    if (r != TT_OK) {
        return r;
    }
    Tutti__Cri__CreateContainerRequest request;
    tutti__cri__create_container_request__init(&request);
    request.pod_sandbox_id = cri_text(config->sandbox_id);
    request.config = cri_container_config(arena, config, &op->call->found);
    if (op->devices != NULL) {
        allocation_apply(op->devices, arena, request.config);
    }
    Tutti__Cri__StringPair pids, *unified = &pids;
    tutti__cri__string_pair__init(&pids);
    pids.key = cri_text("pids.max");
    pids.value = op->driver->pids_limit;
    if (op->driver->is_unified && pids.value[0] != '\0') {
        request.config->linux_->resources->unified = &unified;
        request.config->linux_->resources->n_unified = 1;
    }
    request.sandbox_config = cri_sandbox_config(arena, config->pod, op->driver->base.name_server, 0,
                                                config->log_directory);
    cri_set_cgroup_parent(op, config->pod, request.sandbox_config);
    op->next = created;
    return cri_op_first(op, CRI_RUNTIME "CreateContainer", &request.base,
                        &tutti__cri__container_id__descriptor, STEP_MS, err);
}

static void image_confirmed(struct cri_op *op, const struct tt_err *err)
{
    const Tutti__Cri__ImageStatusResponse *reply = (const void *)op->cri.reply;
    struct tt_err cause;
    tt_err_init(&cause);
    if (err != NULL) {
        cri_op_end(op, err);
        return;
    }
    int r = cri_has_immutable_name(reply->image)
                ? create_container(op, &cause)
                : TT_FAIL(&cause, TT_EBUSY, "the image was removed after its check");
    if (r != TT_OK) {
        cri_op_end(op, &cause);
    }
}

/* Creates the container unless its image has been removed, and perhaps pulled again, since
 * RT_IMAGE. A pod's volumes determine how long ago that was. */
static int confirm_image(struct cri_op *op, struct tt_err *err)
{
    op->next = image_confirmed;
    return cri_is_containerd(op->driver) ? cri_send_image_status(op, op->call->found.id, err)
                                         : create_container(op, err);
}

static void devices_allocated(void *ctx, const struct tt_err *err)
{
    struct tt_err cause;
    tt_err_init(&cause);
    if (err != NULL || confirm_image(ctx, &cause) != TT_OK) {
        cri_op_end(ctx, err != NULL ? err : &cause);
    }
}

static int start_container(struct cri_op *op, struct tt_err *err)
{
    const struct rt_container_config *container = op->call->container;
    const struct allocation_config config = {container->pod, container->index, devices_allocated,
                                             op};
    struct devices *devices = op->driver->devices;
    int r = devices != NULL ? devices_allocate(devices, &config, &op->devices, err) : TT_OK;
    return r != TT_OK || op->devices != NULL ? r : confirm_image(op, err);
}

/* Applies the allocated sizes to the pod's cgroup. Succeeds on a node without such cgroups. */
static int resize_pod(const struct cri_op *op, struct tt_err *err)
{
    const struct pod *pod = op->call->container->pod;
    int r = pod_cgroup_apply(POD_CGROUP_MOUNT, op->driver->is_unified, pod, err);
    return op->driver->has_cgroup_warning ? TT_OK : r;
}

static void resized(struct cri_op *op, const struct tt_err *err)
{
    struct tt_err cause;
    tt_err_init(&cause);
    cri_op_end(op, err == NULL && resize_pod(op, &cause) != TT_OK ? &cause : err);
}

static int start_resize(struct cri_op *op, struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    const struct pod *pod = op->call->container->pod;
    Tutti__Cri__UpdateContainerResourcesRequest request;
    tutti__cri__update_container_resources_request__init(&request);
    request.container_id = op->id;
    request.linux_ = cri_resources(arena, pod, &pod->containers[op->call->container->index]);
    (void)resize_pod(op, NULL); /* an increase must precede the container's, a decrease follow it */
    op->next = resized;
    return cri_op_first(op, CRI_RUNTIME "UpdateContainerResources", &request.base,
                        &tutti__cri__empty__descriptor, QUICK_MS, err);
}

/* ---- stop and remove ---- */

static void done_ignore_missing(struct cri_op *op, const struct tt_err *err)
{
    cri_op_end(op, is_missing(op, err) ? NULL : err);
}

static int start_stop(struct cri_op *op, struct tt_err *err)
{
    int r = cri_op_take_share(op, op->driver->stops, "container stops", err);
    if (r != TT_OK) {
        return r;
    }
    if (cri_unloaded_get(op->driver, op->id) != NULL) {
        return cri_unloaded_stop(op, NULL, err);
    }
    Tutti__Cri__StopContainerRequest request;
    tutti__cri__stop_container_request__init(&request);
    request.container_id = op->id;
    request.timeout = (int64_t)op->call->grace_s;
    op->next = done_ignore_missing;
    return cri_op_first(op, CRI_RUNTIME "StopContainer", &request.base,
                        &tutti__cri__empty__descriptor, op->call->grace_s * 1000u + STOP_SLACK_MS,
                        err);
}

static int start_by_id(struct cri_op *op, const char *path, struct tt_err *err)
{
    Tutti__Cri__ContainerId request;
    tutti__cri__container_id__init(&request);
    request.id = op->id;
    op->next = done_ignore_missing;
    return cri_op_first(op, path, &request.base, &tutti__cri__empty__descriptor, STEP_MS, err);
}

/* ---- exec ---- */

/* Completes an exec that received no response. That is a timeout of the command only if the runtime
 * responds to another call: containerd waits for child processes that keep the output open. */
static void exec_pinged(struct cri_op *op, const struct tt_err *err)
{
    struct tt_err cause;
    tt_err_init(&cause);
    if (err == NULL) {
        (void)TT_FAIL(&cause, TT_ETIMEOUT, "the command timed out");
    } else {
        (void)TT_FAIL(&cause, TT_EUNAVAILABLE, "the container runtime is not responding");
    }
    cri_op_end(op, &cause);
}

void cri_confirm_exec_timeout(struct cri_op *op)
{
    tt_share_release(TT_TAKE(op->share));
    Tutti__Cri__Empty request = TUTTI__CRI__EMPTY__INIT;
    op->next = exec_pinged;
    cri_op_send(op, CRI_RUNTIME "Version", &request.base, &tutti__cri__empty__descriptor,
                EXEC_PING_MS);
}

/* Copies `err` without containerd's random exec ID, which prevents the aggregation of Events. */
static void omit_exec_id(const struct tt_err *err, struct tt_err *ret_err)
{
    enum { ID_DIGITS = 64 };
    char text[TT_ERR_FRAME_MAX * TT_ERR_MSG_SIZE];
    (void)tt_err_format(err, text, sizeof text);
    for (char *at = text; *at != '\0'; at++) {
        if (strspn(at, "0123456789abcdef") == ID_DIGITS) {
            memmove(at + 3, at + ID_DIGITS, strlen(at + ID_DIGITS) + 1);
            memset(at, '.', 3);
        }
    }
    (void)TT_FAIL(ret_err, err->code, "%s", text);
}

/* Completes an exec probe or hook. Only the tail of the output is kept, since it is just for
 * diagnostics and thousands may run at once. */
static void executed(struct cri_op *op, const struct tt_err *err)
{
    struct tt_err local_err;
    tt_err_init(&local_err);
    if (err != NULL && err->code == TT_ETIMEOUT &&
        op->cri.grpc.status != TT_GRPC_DEADLINE_EXCEEDED) {
        cri_confirm_exec_timeout(op);
        return;
    }
    if (err != NULL && err->code == TT_ETOOLARGE) {
        (void)TT_FAIL(&local_err, TT_ETOOLARGE, "the command's output exceeds %d KiB",
                      EXEC_OUTPUT_MAX >> 10);
        err = &local_err;
    } else if (err != NULL) {
        cri_truncate_runtime_log(op);
        omit_exec_id(err, &local_err);
        err = &local_err;
    } else {
        const Tutti__Cri__ExecSyncResponse *reply = (const void *)op->cri.reply;
        const ProtobufCBinaryData *text =
            reply->stderr_.len > 0 ? &reply->stderr_ : &reply->stdout_;
        size_t capacity = sizeof op->call->output - 1;
        size_t skip = text->len > capacity ? text->len - capacity : 0;
        op->call->exit_code = reply->exit_code;
        if (text->len > 0) {
            memcpy(op->call->output, text->data + skip, text->len - skip);
        }
        op->call->output[text->len - skip] = '\0';
    }
    cri_op_end(op, err);
}

static int start_exec(struct cri_op *op, struct tt_err *err)
{
    /* A rejected preStop hook would prevent the stop that releases the execs. */
    int r = op->call->is_hook ? TT_OK : cri_check_execs(op, true, err);
    if (r == TT_OK) {
        r = cri_op_take_share(op, op->driver->execs, "exec probes and hooks", err);
    }
    if (r != TT_OK) {
        return r;
    }
    if ((!cri_may_buffer_output(op) || cri_unloaded_get(op->driver, op->id) != NULL) &&
        cri_task_exec_is_supported(op)) {
        return cri_task_exec_start(op, err);
    }
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    const struct rt_call *call = op->call;
    Tutti__Cri__ExecSyncRequest request;
    tutti__cri__exec_sync_request__init(&request);
    request.container_id = op->id;
    request.cmd = tt_arena_alloc(arena, (call->command_count + 1) * sizeof *request.cmd);
    TT_ASSERT(request.cmd != NULL);
    for (size_t i = 0; i < call->command_count; i++) {
        request.cmd[request.n_cmd++] = cri_text(call->command[i]);
    }
    request.timeout = (int64_t)((call->timeout_ms + 999) / 1000);
    op->cri.reply_size_max = EXEC_OUTPUT_MAX;
    op->next = executed;
    return cri_op_first(op, CRI_RUNTIME "ExecSync", &request.base,
                        &tutti__cri__exec_sync_response__descriptor,
                        call->timeout_ms + EXEC_SLACK_MS, err);
}

/* ---- driver ---- */

static int start_op(struct cri_op *op, struct tt_err *err)
{
    switch (op->call->verb) {
    case RT_PREPARE:
        return start_prepare(op, err);
    case RT_START:
        return start_container(op, err);
    case RT_RESIZE:
        return start_resize(op, err);
    case RT_STOP:
        return start_stop(op, err);
    case RT_REMOVE_CONTAINER:
        return cri_remove_container_start(op, err);
    case RT_STOP_SANDBOX:
    case RT_REMOVE_SANDBOX:
        return cri_stop_sandbox_start(op, err);
    case RT_EXEC:
        return start_exec(op, err);
    case RT_IMAGE:
        return cri_image_start(op, err);
    case RT_REOPEN_LOG:
        return start_by_id(op, CRI_RUNTIME "ReopenContainerLog", err);
    case RT_SESSION:
        return cri_session_start(op, err);
    case RT_STORAGE:
        return cri_storage_start(op, err);
    case RT_COLLECT_IMAGE:
        return cri_collect_image_start(op, err);
    case RT_RECOVER:
        break;
    }
    TT_ASSERT(false);
    return TT_EINTERNAL;
}

static int driver_start(struct rt_driver *base, struct rt_call *call, struct tt_err *err)
{
    struct cri_driver *driver = TT_CONTAINER_OF(base, struct cri_driver, base);
    if (driver->closing) {
        return TT_FAIL(err, TT_ECANCELED, "the runtime driver is closing");
    }
    if (call->verb == RT_RECOVER) {
        return cri_recover_start(driver, call, err);
    }
    struct cri_op *op = TT_NEW(struct cri_op);
    op->driver = driver;
    op->call = call;
    if (call->id != NULL) {
        copy_id(op->id, call->id);
    }
    int r = start_op(op, err);
    if (r != TT_OK) {
        tt_share_release(op->share);
        tt_free(op);
    }
    return r;
}

static const char *driver_version(const struct rt_driver *base)
{
    return TT_CONTAINER_OF(base, const struct cri_driver, base)->version;
}

static const struct rt_network_dirs *driver_network_dirs(const struct rt_driver *base)
{
    return &TT_CONTAINER_OF(base, const struct cri_driver, base)->network_dirs;
}

static void driver_free(struct cri_driver *driver)
{
    cri_pruner_free(driver->pruner);
    pull_records_free(driver->records);
    tt_map_free(driver->systemd_handlers);
    tt_map_free(driver->details);
    tt_map_free(driver->unloaded);
    tt_map_free(driver->image_uses);
    tt_map_free(driver->inspected);
    tt_map_free(driver->pull_pauses);
    tt_share_pool_free(driver->execs);
    tt_share_pool_free(driver->stops);
    tt_share_pool_free(driver->pulls);
    tt_free(driver);
}

void cri_driver_part_closed(struct cri_driver *driver)
{
    if (--driver->parts_open == 0 && driver->closing) {
        void (*closed)(void *) = driver->closed;
        void *closed_ctx = driver->closed_ctx;
        driver_free(driver);
        closed(closed_ctx);
    }
}

static void client_closed(void *ctx)
{
    cri_driver_part_closed(ctx);
}

static void driver_close(struct rt_driver *base, void (*closed)(void *ctx), void *ctx)
{
    struct cri_driver *driver = TT_CONTAINER_OF(base, struct cri_driver, base);
    driver->closing = true;
    driver->closed = closed;
    driver->closed_ctx = ctx;
    driver->parts_open += 3;
    cri_watch_close(driver);
    tt_http_client_close(driver->event_client, client_closed, driver);
    tt_http_client_close(driver->long_client, client_closed, driver);
    tt_http_client_close(driver->client, client_closed, driver);
}

static const struct rt_driver_ops ops = {.start = driver_start,
                                         .watch = cri_watch,
                                         .version = driver_version,
                                         .network_dirs = driver_network_dirs,
                                         .oldest_pull = cri_oldest_pull,
                                         .cancel_pulls = cri_cancel_pulls,
                                         .close = driver_close};

static void ignore_closed(void *ctx)
{
    (void)ctx;
}

/* Creates the driver's HTTP clients. On failure, closes those that it has created. */
static int create_clients(struct cri_driver *driver, const char *path, struct tt_err *err)
{
    struct tt_http_client **clients[] = {&driver->client, &driver->long_client,
                                         &driver->event_client};
    static const uint32_t connections[] = {CONNECTIONS, LONG_CONNECTIONS, 1};
    for (size_t i = 0; i < sizeof clients / sizeof clients[0]; i++) {
        const struct tt_http_client_config config = {.loop = driver->loop,
                                                     .unix_path = path,
                                                     .connections_max = connections[i],
                                                     .streams_max = STREAMS_MAX,
                                                     .keepalive_ms = KEEPALIVE_MS};
        int r = tt_http_client_new(&config, clients[i], err);
        if (r != TT_OK) {
            while (i-- > 0) {
                tt_http_client_close(*clients[i], ignore_closed, NULL);
            }
            return r;
        }
    }
    return TT_OK;
}

int cri_driver_new(struct tt_loop *loop, const struct cri_driver_config *config,
                   struct rt_driver **ret_driver, struct tt_err *err)
{
    struct tt_str path = tt_str_c(config->endpoint);
    if (tt_str_starts(path, TT_STR("unix://"))) {
        path = tt_str_skip(path, 7);
    }
    if (path.len == 0 || path.ptr[0] != '/') {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "--runtime-endpoint %s: expected unix:///path/to/runtime.sock",
                       config->endpoint);
    }
    struct cri_driver *driver = TT_NEW(struct cri_driver);
    driver->base.ops = &ops;
    driver->loop = loop;
    files_init(&driver->checks, loop, NULL);
    files_init(&driver->deletions, loop, NULL);
    driver->devices = config->devices;
    driver->is_unified = pids_limit_is_unified();
    if (config->raises_limits) {
        raise_kernel_limits(driver);
        (void)snprintf(driver->limits_socket, sizeof driver->limits_socket, "%s", path.ptr);
    }
    if (config->pids_limit > 0) {
        (void)tt_u64_digits(config->pids_limit, driver->pids_limit);
    }
    int r = pull_records_new(config->root, &driver->records, err);
    if (r == TT_OK) {
        r = cri_pruner_new(driver, config->root, &driver->pruner, err);
    }
    if (r == TT_OK) {
        r = create_clients(driver, path.ptr, err);
    }
    if (r != TT_OK) {
        cri_pruner_free(driver->pruner);
        pull_records_free(driver->records);
        tt_free(driver);
        return r;
    }
    driver->execs = tt_share_pool_new(EXECS_MAX);
    driver->stops = tt_share_pool_new(STOPS_MAX);
    driver->pulls = tt_share_pool_new(PULLS_MAX);
    driver->details = tt_map_new((size_t)2 * RT_SNAPSHOT_COUNT_MAX, cri_details_free);
    driver->unloaded = tt_map_new((size_t)2 * RT_SNAPSHOT_COUNT_MAX, cri_unloaded_free);
    driver->image_uses = tt_map_new((size_t)4 * RT_SNAPSHOT_COUNT_MAX, tt_free);
    driver->pull_pauses = tt_map_new(RT_SNAPSHOT_COUNT_MAX, tt_free);
    *ret_driver = &driver->base;
    return TT_OK;
}
