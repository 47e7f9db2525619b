/* Builds a snapshot of a CRI runtime. A round calls ListPodSandbox and ListContainers. For each
 * item whose state changed, it then calls ContainerStatus (exit code, times, reason) or
 * PodSandboxStatus (address), a few at a time.
 *
 * Statuses are cached until the state changes, so a typical round makes two calls. Any failed call
 * fails the round, except for an item that disappeared between the list and its status call.
 * Sandboxes without the owner label are ignored. */
#include <stdio.h>

#include "agent/pod/termination_message.h"
#include "agent/runtime/cri_bundle.h"
#include "agent/runtime/cri_unloaded.h"
#include "base/clock.h"
#include "base/intmath.h"
#include "base/log.h"

enum {
    CALL_MS = 10000,
    PARALLEL_MAX = 8,
    NS_PER_MS = 1000000,
    TEXT_MAX = 1024, /* limit for a stored reason or message */
    LOG_SETTLES_MS = 1000,
    STATE_READY = 0, /* PodSandboxState */
    STATE_REFETCH = -1,
};

struct detail {
    int32_t state;       /* state when the status was fetched */
    uint64_t round;      /* last round that listed the item */
    bool is_gone;        /* removed between the list and its status call */
    bool is_stopped;     /* a sandbox that has released `ip` */
    bool valid;          /* the fields below are set */
    int64_t started_ms;  /* Unix time; 0 if not started or a sandbox */
    int64_t finished_ms; /* Unix time; 0 if not exited or a sandbox */
    int32_t exit_code;
    char *reason;  /* owned; at most TEXT_MAX; NULL for a sandbox */
    char *message; /* owned; termination or runtime message, or NULL */
    char *ip;      /* owned; NULL unless a sandbox with a network */
    struct cri_execs execs;
    struct cri_charge charge;
};
struct recover;
struct status_call {
    struct tt_unary cri; /* ContainerStatus or PodSandboxStatus */
    struct recover *recover;
    const char *id;        /* borrowed from a list response */
    struct detail *detail; /* result; owned by driver->details */
};
struct recover {
    struct cri_driver *driver;  /* borrowed; caches details between rounds */
    struct rt_call *call;       /* the caller's RT_RECOVER call */
    struct tt_unary sandboxes;  /* ListPodSandbox; reply kept for the round */
    struct tt_unary containers; /* ListContainers; reply kept for the round */
    struct cri_task_search tasks;
    struct status_call status[PARALLEL_MAX];
    bool busy[PARALLEL_MAX]; /* the status slot is in use */
    size_t next_sandbox;     /* index of the next sandbox to check */
    size_t next_container;   /* index of the next container to check */
    uint64_t round;          /* marks the details listed in this round */
    struct tt_err err;       /* the first error */
};

static void fetch_statuses(struct recover *recover);

static void detail_clear(struct detail *detail)
{
    tt_free(detail->reason);
    tt_free(detail->message);
    tt_free(detail->ip);
    *detail = (struct detail){.round = detail->round,
                              .is_stopped = detail->is_stopped,
                              .execs = detail->execs,
                              .charge = detail->charge};
}

void cri_details_free(void *value)
{
    detail_clear(value);
    tt_free(value);
}

struct cri_execs *cri_details_execs(void *detail)
{
    return &((struct detail *)detail)->execs;
}

void cri_details_set_stopped(struct cri_driver *driver, const char *sandbox_id)
{
    struct detail *detail = tt_map_get(driver->details, tt_str_c(sandbox_id));
    if (detail != NULL) {
        detail->is_stopped = true;
    }
}

static struct detail *detail_of(struct cri_driver *driver, const char *id)
{
    struct detail *detail = tt_map_get(driver->details, tt_str_c(id));
    if (detail == NULL) {
        detail = TT_NEW(struct detail);
        detail->state = STATE_REFETCH;
        if (tt_map_set(driver->details, tt_str_c(id), detail, NULL) != TT_OK) {
            tt_free(detail);
            return NULL;
        }
    }
    return detail;
}

struct cri_charge *cri_details_charge(void *detail)
{
    return &((struct detail *)detail)->charge;
}

void cri_details_set_charge(const struct cri_op *op, const struct cri_charge *charge)
{
    struct detail *detail = detail_of(op->driver, op->call->new_id);
    if (detail != NULL) {
        detail->round = op->driver->round; /* a running round may not list it */
        detail->charge = *charge;
        (void)snprintf(detail->execs.namespace, sizeof detail->execs.namespace, "%s",
                       cri_op_namespace(op));
    }
}

static const char *lookup(Tutti__Cri__StringPair **pairs, size_t count, const char *key)
{
    for (size_t i = 0; i < count; i++) {
        if (strcmp(pairs[i]->key, key) == 0) {
            return pairs[i]->value;
        }
    }
    return NULL;
}

static const Tutti__Cri__ListPodSandboxResponse *sandbox_list(const struct recover *recover)
{
    return (const void *)recover->sandboxes.reply;
}

static const Tutti__Cri__ListContainersResponse *container_list(const struct recover *recover)
{
    return (const void *)recover->containers.reply;
}

/* ---- finishing a round ---- */

static void evict_details(struct recover *recover)
{
    size_t cursor = 0;
    struct tt_str id;
    void *value;
    while (tt_map_next(recover->driver->details, &cursor, &id, &value)) {
        if (((struct detail *)value)->round != recover->round) {
            (void)tt_map_remove(recover->driver->details, id);
        }
    }
}

static const char *copy_string(struct rt_snapshot *snapshot, const char *text)
{
    const char *copy = text ? tt_arena_strndup(snapshot->arena, text, strlen(text)) : "";
    return copy != NULL ? copy : "";
}

static uint64_t number(const char *text, uint64_t fallback)
{
    uint64_t value;
    return text != NULL && tt_str_to_u64(tt_str_c(text), &value) ? value : fallback;
}

static bool is_managed_sandbox(const Tutti__Cri__PodSandbox *item)
{
    return lookup(item->labels, item->n_labels, CRI_LABEL_OWNER) != NULL &&
           lookup(item->labels, item->n_labels, CRI_LABEL_UID) != NULL && item->metadata != NULL;
}

static bool is_managed_container(const Tutti__Cri__Container *item)
{
    return lookup(item->labels, item->n_labels, CRI_LABEL_OWNER) != NULL &&
           lookup(item->labels, item->n_labels, CRI_LABEL_UID) != NULL && item->metadata != NULL;
}

/* Logs the first running sandbox that has the labels of a kubelet. */
static void warn_of_kubelet(struct cri_driver *driver, const Tutti__Cri__PodSandbox *unmanaged)
{
    const char *pod = lookup(unmanaged->labels, unmanaged->n_labels, CRI_LABEL_POD);
    if (pod != NULL && unmanaged->state == STATE_READY && !driver->has_kubelet_warning) {
        driver->has_kubelet_warning = true;
        TT_LOG(TT_LOG_WARN, "agent",
               "the container runtime runs pods of a kubelet; the agent ignores them, but needs "
               "its own runtime",
               TT_F_C("name", pod));
    }
}

static void add_sandbox(struct recover *recover, struct rt_snapshot *snapshot,
                        const Tutti__Cri__PodSandbox *item)
{
    const struct detail *detail = tt_map_get(recover->driver->details, tt_str_c(item->id));
    if (!is_managed_sandbox(item)) {
        warn_of_kubelet(recover->driver, item);
        return;
    }
    snapshot->sandboxes[snapshot->sandbox_count++] = (struct rt_sandbox){
        .id = copy_string(snapshot, item->id),
        .pod_uid = copy_string(snapshot, lookup(item->labels, item->n_labels, CRI_LABEL_UID)),
        .attempt = item->metadata->attempt,
        .ready = item->state == STATE_READY,
        .grace_s = number(lookup(item->annotations, item->n_annotations, CRI_ANNOT_GRACE), 30),
        .ip = copy_string(snapshot, detail != NULL && !detail->is_stopped ? detail->ip : NULL),
    };
}

static void set_owner(struct cri_execs *execs, const Tutti__Cri__Container *item)
{
    const char *ns = lookup(item->labels, item->n_labels, CRI_LABEL_NAMESPACE);
    const char *pod = lookup(item->labels, item->n_labels, CRI_LABEL_POD);
    if (ns != NULL && pod != NULL) {
        (void)snprintf(execs->namespace, sizeof execs->namespace, "%s", ns);
        (void)snprintf(execs->pod, sizeof execs->pod, "%s", pod);
    }
}

static void add_container(struct recover *recover, struct rt_snapshot *snapshot,
                          const Tutti__Cri__Container *item)
{
    struct detail *detail = tt_map_get(recover->driver->details, tt_str_c(item->id));
    if (!is_managed_container(item) || (detail != NULL && detail->is_gone)) {
        return; /* without its status, an exited container would appear to have succeeded */
    }
    struct rt_container *out = &snapshot->containers[snapshot->container_count++];
    *out = (struct rt_container){
        .id = copy_string(snapshot, item->id),
        .sandbox_id = copy_string(snapshot, item->pod_sandbox_id),
        .pod_uid = copy_string(snapshot, lookup(item->labels, item->n_labels, CRI_LABEL_UID)),
        .name = copy_string(snapshot, item->metadata->name),
        .attempt = item->metadata->attempt,
        .state = item->state >= RT_CREATED && item->state <= RT_EXITED ? (enum rt_state)item->state
                                                                       : RT_UNKNOWN,
        .backoff_ms = number(lookup(item->annotations, item->n_annotations, CRI_ANNOT_BACKOFF), 0),
        .reason = "",
        .message = "",
        .image_ref = copy_string(snapshot, item->image_ref),
    };
    if (detail != NULL && detail->valid) {
        set_owner(&detail->execs, item);
        detail->charge.has_exited = out->state == RT_EXITED;
        if (detail->charge.size == 0) { /* a previous agent created it */
            (void)snprintf(detail->charge.key, sizeof detail->charge.key, "%s/%s", out->pod_uid,
                           out->name);
            detail->charge.size = tt_u64_max(
                number(lookup(item->annotations, item->n_annotations, CRI_ANNOT_SIZE), 1),
                cri_bundle_file_size(recover->driver, item->id, "config.json"));
        }
        out->started_ms = detail->started_ms;
        out->finished_ms = detail->finished_ms;
        out->exit_code = detail->exit_code;
        out->reason = copy_string(snapshot, detail->reason);
        out->message = copy_string(snapshot, detail->message);
    }
}

static void add_unloaded(const struct cri_driver *driver, struct rt_snapshot *snapshot)
{
    struct tt_str id;
    void *value;
    for (size_t cursor = 0; tt_map_next(driver->unloaded, &cursor, &id, &value);) {
        struct rt_container out = ((const struct cri_unloaded *)value)->container;
        if (out.id != NULL) {
            out.id = copy_string(snapshot, out.id);
            out.sandbox_id = copy_string(snapshot, out.sandbox_id);
            out.pod_uid = copy_string(snapshot, out.pod_uid);
            out.name = copy_string(snapshot, out.name);
            out.image_ref = copy_string(snapshot, out.image_ref);
            snapshot->containers[snapshot->container_count++] = out;
        }
    }
}

static void finish(struct recover *recover)
{
    struct rt_call *call = recover->call;
    struct rt_snapshot *snapshot = NULL;
    struct tt_err err = recover->err;
    if (err.code == TT_OK) {
        const Tutti__Cri__ListPodSandboxResponse *sandboxes = sandbox_list(recover);
        const Tutti__Cri__ListContainersResponse *containers = container_list(recover);
        snapshot = rt_snapshot_new(
            sandboxes->n_items, containers->n_containers + tt_map_count(recover->driver->unloaded),
            &err);
        for (size_t i = 0; snapshot != NULL && i < sandboxes->n_items; i++) {
            add_sandbox(recover, snapshot, sandboxes->items[i]);
        }
        for (size_t i = 0; snapshot != NULL && i < containers->n_containers; i++) {
            add_container(recover, snapshot, containers->containers[i]);
        }
        if (snapshot != NULL) {
            add_unloaded(recover->driver, snapshot);
            rt_snapshot_sort(snapshot);
            evict_details(recover);
        }
    }
    tt_map_free(recover->tasks.ids);
    tt_unary_fini(&recover->sandboxes);
    tt_unary_fini(&recover->containers);
    tt_free(recover);
    call->snapshot = snapshot;
    call->done(call, snapshot != NULL ? NULL : &err);
}

/* ---- details ---- */

static char *short_text(const char *text)
{
    return tt_xstrndup(text, strnlen(text, TEXT_MAX));
}

static void store_container(struct detail *detail, const Tutti__Cri__ContainerStatus *status)
{
    int32_t state = status->state;
    detail_clear(detail);
    detail->state = state;
    detail->valid = true;
    detail->started_ms = status->started_at / NS_PER_MS;
    detail->finished_ms = status->finished_at / NS_PER_MS;
    detail->exit_code = status->exit_code;
    detail->reason = short_text(status->reason);
    if (state == RT_EXITED) {
        const char *file = lookup(status->annotations, status->n_annotations, CRI_ANNOT_MESSAGE);
        bool log = status->exit_code != 0 && lookup(status->annotations, status->n_annotations,
                                                    CRI_ANNOT_MESSAGE_LOG) != NULL;
        detail->message = termination_message_read(file, log ? status->log_path : NULL);
        /* Just after the exit, the runtime may still write the log or learn of an OOM kill. */
        bool is_fresh =
            tt_clock_wall_ms(tt_clock_real()) < (uint64_t)detail->finished_ms + LOG_SETTLES_MS;
        detail->state = status->exit_code != 0 && is_fresh ? STATE_REFETCH : state;
    }
    if (detail->message == NULL) {
        detail->message = short_text(status->message);
    }
}

static void store_sandbox(struct detail *detail, const Tutti__Cri__PodSandboxStatus *status)
{
    detail_clear(detail);
    detail->state = status->state;
    detail->valid = true;
    detail->ip = status->network != NULL ? short_text(status->network->ip) : NULL;
}

static void status_done(struct tt_unary *cri, const struct tt_err *err)
{
    struct status_call *status = cri->ctx;
    struct recover *recover = status->recover;
    if (err == NULL && cri->reply_type == &tutti__cri__container_status_response__descriptor) {
        const Tutti__Cri__ContainerStatusResponse *reply = (const void *)cri->reply;
        if (reply->status != NULL) {
            store_container(status->detail, reply->status);
        }
    } else if (err == NULL) {
        const Tutti__Cri__PodSandboxStatusResponse *reply = (const void *)cri->reply;
        if (reply->status != NULL) {
            store_sandbox(status->detail, reply->status);
        }
    } else if (cri->grpc.status == TT_GRPC_NOT_FOUND) {
        status->detail->is_gone = true;
    } else if (recover->err.code == TT_OK) {
        recover->err = *err;
    }
    tt_unary_fini(cri);
    recover->busy[status - recover->status] = false;
    fetch_statuses(recover);
}

static void fetch_status(struct recover *recover, size_t slot, const char *id, bool sandbox)
{
    struct status_call *status = &recover->status[slot];
    Tutti__Cri__SandboxId request; /* both requests have the same layout */
    tutti__cri__sandbox_id__init(&request);
    request.id = cri_text(id);
    *status = (struct status_call){
        .recover = recover, .id = id, .detail = detail_of(recover->driver, id)};
    status->cri.done = status_done;
    status->cri.ctx = status;
    status->cri.reply_type = sandbox ? &tutti__cri__pod_sandbox_status_response__descriptor
                                     : &tutti__cri__container_status_response__descriptor;
    const char *path = sandbox ? CRI_RUNTIME "PodSandboxStatus" : CRI_RUNTIME "ContainerStatus";
    struct tt_err err;
    tt_err_init(&err);
    if (tt_unary_start(recover->driver->client, &status->cri, path, &request.base, CALL_MS, &err) ==
        TT_OK) {
        recover->busy[slot] = true;
    } else if (recover->err.code == TT_OK) {
        recover->err = err;
    }
}

/* Marks `id` as listed in this round. Returns true if its status must be fetched. */
static bool needs_status(struct recover *recover, const char *id, int32_t state)
{
    struct detail *detail = detail_of(recover->driver, id);
    if (detail == NULL) {
        return false; /* cache full: the item gets no details */
    }
    detail->round = recover->round;
    return !detail->valid || detail->state != state;
}

/* Returns the next ID whose status must be fetched, or NULL if there is none. */
static const char *next_unknown(struct recover *recover, bool *ret_sandbox)
{
    const Tutti__Cri__ListPodSandboxResponse *sandboxes = sandbox_list(recover);
    const Tutti__Cri__ListContainersResponse *containers = container_list(recover);
    while (recover->next_sandbox < sandboxes->n_items) {
        const Tutti__Cri__PodSandbox *item = sandboxes->items[recover->next_sandbox++];
        if (is_managed_sandbox(item) && needs_status(recover, item->id, item->state)) {
            *ret_sandbox = true;
            return item->id;
        }
    }
    while (recover->next_container < containers->n_containers) {
        const Tutti__Cri__Container *item = containers->containers[recover->next_container++];
        if (is_managed_container(item) && needs_status(recover, item->id, item->state)) {
            *ret_sandbox = false;
            return item->id;
        }
    }
    return NULL;
}

static void fetch_statuses(struct recover *recover)
{
    bool any = false;
    for (size_t slot = 0; slot < PARALLEL_MAX; slot++) {
        bool sandbox = false;
        const char *id = recover->busy[slot] || recover->err.code != TT_OK
                             ? NULL
                             : next_unknown(recover, &sandbox);
        if (id != NULL) {
            fetch_status(recover, slot, id, sandbox);
        }
        any = any || recover->busy[slot];
    }
    if (!any) {
        finish(recover);
    }
}

/* ---- lists ---- */

static void tasks_searched(struct cri_task_search *search, const struct tt_err *err)
{
    struct recover *recover = TT_CONTAINER_OF(search, struct recover, tasks);
    if (err != NULL) {
        recover->err = *err;
        finish(recover);
        return;
    }
    fetch_statuses(recover);
}

static void containers_listed(struct tt_unary *cri, const struct tt_err *err)
{
    struct recover *recover = cri->ctx;
    if (err != NULL) {
        tasks_searched(&recover->tasks, err);
        return;
    }
    for (size_t i = 0; i < sandbox_list(recover)->n_items; i++) {
        (void)tt_map_remove(recover->tasks.ids, tt_str_c(sandbox_list(recover)->items[i]->id));
    }
    for (size_t i = 0; i < container_list(recover)->n_containers; i++) {
        (void)tt_map_remove(recover->tasks.ids,
                            tt_str_c(container_list(recover)->containers[i]->id));
    }
    cri_unloaded_search(&recover->tasks);
}

static void sandboxes_listed(struct tt_unary *cri, const struct tt_err *err)
{
    struct recover *recover = cri->ctx;
    Tutti__Cri__Empty request;
    tutti__cri__empty__init(&request);
    if (err != NULL) {
        recover->err = *err;
        finish(recover);
        return;
    }
    recover->containers.reply_type = &tutti__cri__list_containers_response__descriptor;
    recover->containers.done = containers_listed;
    recover->containers.ctx = recover;
    if (tt_unary_start(recover->driver->client, &recover->containers, CRI_RUNTIME "ListContainers",
                       &request.base, CALL_MS, &recover->err) != TT_OK) {
        finish(recover);
    }
}

int cri_recover_start(struct cri_driver *driver, struct rt_call *call, struct tt_err *err)
{
    if (driver->poll_open && !driver->has_dirs) { /* unloaded containers would appear to be lost */
        return TT_FAIL(err, TT_EUNAVAILABLE, "the container runtime has not reported its status");
    }
    struct recover *recover = TT_NEW(struct recover);
    Tutti__Cri__Empty request;
    tutti__cri__empty__init(&request);
    recover->driver = driver;
    recover->call = call;
    recover->tasks = (struct cri_task_search){
        .driver = driver, .ids = cri_list_tasks(driver), .done = tasks_searched};
    recover->round = ++driver->round;
    recover->sandboxes.reply_type = &tutti__cri__list_pod_sandbox_response__descriptor;
    recover->sandboxes.done = sandboxes_listed;
    recover->sandboxes.ctx = recover;
    int r = tt_unary_start(driver->client, &recover->sandboxes, CRI_RUNTIME "ListPodSandbox",
                           &request.base, CALL_MS, err);
    if (r != TT_OK) {
        tt_map_free(recover->tasks.ids);
        tt_free(recover);
    }
    return r;
}
