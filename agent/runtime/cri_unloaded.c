/* Uses containerd's native services:
 *   search  for each task: Containers.Get (once) -> Tasks.Get (until it has exited)
 *   stop    Tasks.Kill -> Tasks.Wait, and again with SIGKILL after the grace period
 * Nothing but the agent deletes such a task, so it keeps its exit code. */
#include "agent/runtime/cri_unloaded.h"

#include <dirent.h>
#include <signal.h>
#include <stdio.h>

#include "agent/runtime/cri_bundle.h"
#include "base/log.h"
#include "proto/containerd.pb-c.h"

#define METADATA_EXTENSION "io.cri-containerd.container.metadata"

enum { CALL_MS = 10000, TASK_STOPPED = 3, METADATA_SIZE_MAX = 16 << 20, ARENA_MAX = 256 << 20 };

void cri_unloaded_free(void *value)
{
    tt_arena_free(((struct cri_unloaded *)value)->arena);
    tt_free(value);
}

struct tt_map *cri_list_tasks(const struct cri_driver *driver)
{
    struct tt_map *ids = tt_map_new((size_t)2 * RT_SNAPSHOT_COUNT_MAX, NULL);
    TT_AUTO_FREE char *path = cri_bundle_path(driver, "", "");
    DIR *dir = opendir(path);
    if (dir == NULL) {
        return ids;
    }
    for (const struct dirent *entry; (entry = readdir(dir)) != NULL;) {
        if (entry->d_name[0] != '.') {
            TT_IGNORE(tt_map_set(ids, tt_str_c(entry->d_name), ids, NULL)); /* omits the excess */
        }
    }
    (void)closedir(dir); /* read-only */
    return ids;
}

struct cri_unloaded *cri_unloaded_get(const struct cri_driver *driver, const char *id)
{
    struct cri_unloaded *record = tt_map_get(driver->unloaded, tt_str_c(id));
    return record != NULL && record->container.id != NULL ? record : NULL;
}

const char *cri_unloaded_running_in(const struct cri_driver *driver, const char *sandbox_id)
{
    struct tt_str id;
    void *value;
    for (size_t cursor = 0; tt_map_next(driver->unloaded, &cursor, &id, &value);) {
        const struct cri_unloaded *record = value;
        if (record->container.state == RT_RUNNING &&
            strcmp(record->container.sandbox_id, sandbox_id) == 0) {
            return record->container.id;
        }
    }
    return NULL;
}

/* ---- records ---- */

static int64_t time_ms(const Tutti__Containerd__Timestamp *time)
{
    return time != NULL && time->seconds > 0 ? time->seconds * 1000 + time->nanos / 1000000 : 0;
}

static void set_exited(struct cri_unloaded *record, uint32_t status,
                       const Tutti__Containerd__Timestamp *time)
{
    record->container.state = RT_EXITED;
    record->container.exit_code = (int32_t)status;
    record->container.finished_ms = time_ms(time);
    record->container.reason = status == 0 ? "Completed" : "Error";
}

/* Parses an image's stop signal, such as "SIGQUIT" or "3". Returns SIGTERM if it is unknown. */
static uint32_t parse_signal(struct tt_str text)
{
    uint64_t number;
    if (tt_str_to_u64(text, &number) && number < NSIG) {
        return (uint32_t)number;
    }
    text = tt_str_starts(text, TT_STR("SIG")) ? tt_str_skip(text, 3) : text;
    for (int i = 1; i < NSIG; i++) {
        if (sigabbrev_np(i) != NULL && tt_str_eq_c(text, sigabbrev_np(i))) {
            return (uint32_t)i;
        }
    }
    return SIGTERM;
}

static const char *copy_member(struct cri_unloaded *record, yyjson_val *object, const char *key)
{
    struct tt_str text = tt_json_str_of(yyjson_obj_get(object, key));
    const char *copy = text.len > 0 ? tt_arena_strndup(record->arena, text.ptr, text.len) : NULL;
    return copy != NULL ? copy : "";
}

/* Returns the metadata that the CRI plugin has stored with the container, or NULL. */
static yyjson_val *read_metadata(struct tt_arena *arena, const Tutti__Containerd__Container *stored)
{
    for (size_t i = 0; i < stored->n_extensions; i++) {
        const Tutti__Containerd__Any *any = stored->extensions[i]->value;
        yyjson_doc *doc = NULL;
        if (strcmp(stored->extensions[i]->key, METADATA_EXTENSION) == 0 && any != NULL &&
            tt_json_read_large(arena, tt_str((const char *)any->value.data, any->value.len),
                               METADATA_SIZE_MAX, &doc, NULL) == TT_OK) {
            return yyjson_obj_get(yyjson_doc_get_root(doc), "Metadata");
        }
    }
    return NULL;
}

static void fill_record(struct cri_unloaded *record, const Tutti__Containerd__Container *stored)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, ARENA_MAX);
    yyjson_val *metadata = read_metadata(arena, stored);
    yyjson_val *labels = tt_json_get(metadata, "Config.labels");
    if (yyjson_obj_get(labels, CRI_LABEL_OWNER) == NULL) {
        return;
    }
    record->arena = tt_arena_new(1 << 10, 64 << 10);
    record->stop_signal = parse_signal(tt_json_get_str(metadata, "StopSignal"));
    record->container = (struct rt_container){
        .id = copy_member(record, metadata, "ID"),
        .sandbox_id = copy_member(record, metadata, "SandboxID"),
        .pod_uid = copy_member(record, labels, CRI_LABEL_UID),
        .name = copy_member(record, labels, CRI_LABEL_CONTAINER),
        .attempt = (uint32_t)tt_json_get_i64(metadata, "Config.metadata.attempt", 0),
        .state = RT_RUNNING,
        .started_ms = time_ms(stored->created_at),
        .reason = "",
        .message = "",
        .image_ref = copy_member(record, metadata, "ImageRef")};
    TT_LOG(TT_LOG_WARN, "agent",
           "containerd has failed to load a container; restart containerd when its disk has space",
           TT_F_C("namespace", copy_member(record, labels, CRI_LABEL_NAMESPACE)),
           TT_F_C("name", copy_member(record, labels, CRI_LABEL_POD)),
           TT_F_C("container", record->container.name));
}

/* ---- search ---- */

static void search_next(struct cri_task_search *search);

static void end_search(struct cri_task_search *search, const struct tt_err *err)
{
    tt_unary_fini(&search->call);
    search->done(search, err);
}

static void send_get(struct cri_task_search *search, const char *path,
                     const ProtobufCMessageDescriptor *type,
                     void (*done)(struct tt_unary *call, const struct tt_err *err))
{
    Tutti__Cri__ContainerId request = TUTTI__CRI__CONTAINER_ID__INIT; /* has the same layout */
    struct tt_err err;
    tt_err_init(&err);
    request.id = search->id;
    tt_unary_fini(&search->call);
    search->call = (struct tt_unary){
        .reply_type = type, .metadata = cri_namespace_header(), .done = done, .ctx = search};
    if (tt_unary_start(search->driver->client, &search->call, path, &request.base, CALL_MS, &err) !=
        TT_OK) {
        end_search(search, &err);
    }
}

/* Records an exit. A task whose shim does not respond counts as running. */
static void task_read(struct tt_unary *call, const struct tt_err *err)
{
    struct cri_task_search *search = call->ctx;
    const Tutti__Containerd__GetTaskResponse *reply = (const void *)call->reply;
    struct cri_unloaded *record = cri_unloaded_get(search->driver, search->id);
    if (err != NULL && search->driver->closing) {
        end_search(search, err);
        return;
    }
    if (err != NULL && call->grpc.status == TT_GRPC_NOT_FOUND) {
        (void)tt_map_remove(search->driver->unloaded, tt_str_c(search->id));
    } else if (err == NULL && record != NULL && reply->process != NULL &&
               reply->process->status == TASK_STOPPED) {
        set_exited(record, reply->process->exit_status, reply->process->exited_at);
    }
    search_next(search);
}

/* Requests the state of the task unless it is final or irrelevant. Returns true if it does. */
static bool read_task(struct cri_task_search *search)
{
    const struct cri_unloaded *record = cri_unloaded_get(search->driver, search->id);
    if (record == NULL || record->container.state != RT_RUNNING) {
        return false;
    }
    send_get(search, CONTAINERD_TASKS "Get", &tutti__containerd__get_task_response__descriptor,
             task_read);
    return true;
}

static void container_read(struct tt_unary *call, const struct tt_err *err)
{
    struct cri_task_search *search = call->ctx;
    const Tutti__Containerd__ContainerResponse *reply = (const void *)call->reply;
    /* A permanent error for one container must not block the snapshots of the node. */
    if (err != NULL && call->grpc.status != TT_GRPC_NOT_FOUND && err->code != TT_ETOOLARGE &&
        call->grpc.status != TT_GRPC_RESOURCE_EXHAUSTED && call->grpc.status != TT_GRPC_UNKNOWN) {
        end_search(search, err);
        return;
    }
    struct cri_unloaded *record = TT_NEW(struct cri_unloaded);
    if (err == NULL && reply->container != NULL) {
        fill_record(record, reply->container);
    }
    int r = tt_map_set(search->driver->unloaded, tt_str_c(search->id), record, NULL);
    TT_ASSERT(r == TT_OK); /* it has the capacity of search->ids */
    if (!read_task(search)) {
        search_next(search);
    }
}

static void search_next(struct cri_task_search *search)
{
    struct tt_str id;
    void *value;
    while (tt_map_next(search->ids, &search->cursor, &id, &value)) {
        (void)snprintf(search->id, sizeof search->id, "%.*s", TT_STR_ARG(id));
        if (tt_map_get(search->driver->unloaded, id) == NULL) {
            send_get(search, CONTAINERD_CONTAINERS "Get",
                     &tutti__containerd__container_response__descriptor, container_read);
            return;
        }
        if (read_task(search)) {
            return;
        }
    }
    end_search(search, NULL);
}

void cri_unloaded_search(struct cri_task_search *search)
{
    struct tt_str id;
    void *value;
    for (size_t cursor = 0; tt_map_next(search->driver->unloaded, &cursor, &id, &value);) {
        if (tt_map_get(search->ids, id) == NULL) {
            (void)tt_map_remove(search->driver->unloaded, id); /* safe during iteration */
        }
    }
    search_next(search);
}

/* ---- stop ---- */

static int send_kill(struct cri_op *op, uint32_t signal, struct tt_err *err);

static void task_exited(struct cri_op *op, const struct tt_err *err)
{
    const Tutti__Containerd__WaitResponse *reply = (const void *)op->cri.reply;
    struct cri_unloaded *record = cri_unloaded_get(op->driver, op->id);
    struct tt_err cause;
    tt_err_init(&cause);
    if (err == NULL && record != NULL) {
        set_exited(record, reply->exit_status, reply->exited_at);
    }
    bool escalates = err != NULL && err->code == TT_ETIMEOUT && op->signal != SIGKILL;
    if (!escalates && (err != NULL || op->resume == NULL)) {
        cri_op_end(op, err);
    } else if ((escalates ? send_kill(op, SIGKILL, &cause) : op->resume(op, &cause)) != TT_OK) {
        cri_op_end(op, &cause);
    }
}

static void task_signaled(struct cri_op *op, const struct tt_err *err)
{
    Tutti__Cri__ContainerId request = TUTTI__CRI__CONTAINER_ID__INIT; /* has the same layout */
    struct tt_err cause;
    tt_err_init(&cause);
    if (err != NULL && op->cri.grpc.status != TT_GRPC_NOT_FOUND) { /* NOT_FOUND: it has exited */
        cri_op_end(op, err);
    } else if (cri_op_take_share(op, op->driver->stops, "container stops", &cause) != TT_OK) {
        cri_op_end(op, &cause);
    } else {
        request.id = op->id;
        op->next = task_exited;
        cri_op_send(op, CONTAINERD_TASKS "Wait", &request.base,
                    &tutti__containerd__wait_response__descriptor,
                    op->signal == SIGKILL ? CALL_MS : op->call->grace_s * 1000);
    }
}

static int send_kill(struct cri_op *op, uint32_t signal, struct tt_err *err)
{
    Tutti__Containerd__KillRequest request = TUTTI__CONTAINERD__KILL_REQUEST__INIT;
    request.container_id = op->id;
    request.signal = op->signal = signal;
    op->next = task_signaled;
    return cri_op_first(op, CONTAINERD_TASKS "Kill", &request.base, &tutti__cri__empty__descriptor,
                        CALL_MS, err);
}

int cri_unloaded_stop(struct cri_op *op, int (*resume)(struct cri_op *op, struct tt_err *err),
                      struct tt_err *err)
{
    const struct cri_unloaded *record = cri_unloaded_get(op->driver, op->id);
    bool is_graceful = record != NULL && op->call->verb == RT_STOP && op->call->grace_s > 0;
    op->resume = resume;
    return send_kill(op, is_graceful ? record->stop_signal : SIGKILL, err);
}
