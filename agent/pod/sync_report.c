/* Writes a pod's status when it differs from the last one sent, and deletes the Pod object once the
 * pod has stopped. Each pod has one request at a time; a failed request is retried with the then
 * current state.
 *
 * Each status write makes the servers process and replicate the whole pod, and they do not charge
 * that to its namespace. The writes of a pod are therefore rate-limited by its size. */
#include <stdio.h>

#include "agent/pod/sync_node.h"
#include "agent/request.h"
#include "agent/runtime/recall.h"
#include "base/intmath.h"
#include "base/json.h"
#include "base/log.h"

enum {
    STATUS_MAX = 1 << 20,
    RETRY_MS = 1000,
    BACKOFF_MS_MAX = 120000,
    CONFLICT_MS = 200,
    BYTES_PER_MS = 32, /* of the pod and its status, per pod */
    BURST_MS = (4 << 20) / BYTES_PER_MS,
    ARENA_CHUNK = 1 << 10,
    ARENA_MAX = 16 << 20
};

/* Delays the pod's next request. Consecutive rejections double the delay, because a tenant can have
 * thousands of pods that an admission rule matches. */
static void retry_later(struct sync_pod *sp, int status)
{
    bool is_rejected = status >= 400 && status < 500 && status != 401 && status != 429;
    uint64_t backoff_ms = tt_u64_min(tt_u64_max(2 * sp->backoff_ms, RETRY_MS), BACKOFF_MS_MAX);
    sp->backoff_ms = is_rejected ? backoff_ms : 0;
    uint64_t delay_ms = tt_u64_max(sp->backoff_ms, RETRY_MS);
    sp->status_retry_ms = sync_mono_ms(sp->sync) + delay_ms;
    sync_requeue(sp, delay_ms);
}

static void report_done(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    struct sync_pod *sp = ctx;
    struct sync *sync = sp->sync;
    (void)response; /* the watch delivers the object */
    sp->sending = false;
    sync->requests--;
    if (sync->closing) {
        sync_free_when_done(sync);
        return;
    }
    sp->is_status_failing = err != NULL;
    if (status == 409 && sp->is_conditional) {
        tt_buf_reset(&sp->sent);
        sp->status_retry_ms = sync_mono_ms(sync) + CONFLICT_MS;
        sync_requeue(sp, CONFLICT_MS);
        return;
    }
    if (err != NULL && status != 404 && status != 409) {
        TT_LOG(TT_LOG_WARN, "sync", "failed to update a pod's status; will retry",
               TT_F_C("namespace", sp->pod ? sp->pod->namespace : ""),
               TT_F_C("name", sp->pod ? sp->pod->name : sp->uid), TT_F_ERR(err));
        tt_buf_reset(&sp->sent); /* forces a resend */
        retry_later(sp, status);
        return;
    }
    sp->backoff_ms = 0;
    sync_requeue(sp, 0);
}

static void remember(struct sync_pod *sp, struct tt_str status)
{
    yyjson_doc *doc = NULL;
    tt_buf_reset(&sp->sent);
    tt_buf_str(&sp->sent, status);
    tt_arena_free(sp->arena);
    sp->arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    sp->previous =
        tt_json_read(sp->arena, status, &doc, NULL) == TT_OK ? yyjson_doc_get_root(doc) : NULL;
}

/* Sends the status. Returns false if the request could not be started. */
static bool send_status(struct sync_pod *sp, struct tt_str status)
{
    TT_AUTO_BUF struct tt_buf body;
    struct tt_err err;
    tt_err_init(&err);
    tt_buf_init(&body, STATUS_MAX + 1024);
    /* The UID makes the patch fail on a different pod with the same name. */
    tt_buf_printf(&body, "{\"metadata\":{\"uid\":\"%s\"", sp->uid);
    bool releases = sync_may_release_sizes(sp);
    if (releases) {
        tt_buf_c(&body, ",\"annotations\":{\"" TT_HELD_SIZES_ANNOTATION "\":\"\"}");
    }
    /* The patch must not release the sizes of a newer resize. It also replaces all conditions, so
     * it must not overwrite a newer readiness gate. */
    sp->is_conditional =
        releases || yyjson_arr_size(yyjson_obj_get(sp->pod->spec, "readinessGates")) > 0;
    if (sp->is_conditional) {
        struct tt_str version = tt_json_get_str(sp->pod->root, "metadata.resourceVersion");
        tt_buf_printf(&body, ",\"resourceVersion\":\"%.*s\"", TT_STR_ARG(version));
    }
    tt_buf_printf(&body, "},\"status\":%.*s}", TT_STR_ARG(status));
    const struct request request = {.method = "PATCH",
                                    .resource = &request_pods,
                                    .namespace = tt_str_c(sp->pod->namespace),
                                    .name = tt_str_c(sp->pod->name),
                                    .subresource = TT_STR("status"),
                                    .body = tt_buf_view(&body),
                                    .content_type = REQUEST_MERGE_PATCH,
                                    .done = report_done,
                                    .ctx = sp};
    if (sp->sync->config.send(sp->sync->config.client, &request, &err) != TT_OK) {
        return false;
    }
    sp->sending = true;
    sp->sync->requests++;
    /* Writes that are exempt from the rate limit must not add up to a long delay of the next. */
    uint64_t now_ms = sync_mono_ms(sp->sync);
    sp->status_paid_ms = tt_u64_min(tt_u64_max(sp->status_paid_ms, now_ms), now_ms + BURST_MS) +
                         (sp->pod->size + status.len) / BYTES_PER_MS;
    remember(sp, status);
    return true;
}

static void fill_containers(const struct sync_pod *sp, struct status_container *containers)
{
    for (size_t i = 0; i < sp->pod->container_count; i++) {
        const struct sync_slot *slot = &sp->containers[i];
        bool of_sandbox = slot->reason[0] == '\0' && sp->sandbox.reason[0] != '\0';
        const struct sync_slot *why = of_sandbox ? &sp->sandbox : slot;
        containers[i] =
            (struct status_container){.ready = slot->ready,
                                      .started = slot->started,
                                      .reason = why->reason[0] ? why->reason : NULL,
                                      .message = why->message,
                                      .actual = slot->sized_id[0] ? &slot->actual : NULL};
    }
}

static uint64_t mix(uint64_t hash, uint64_t value)
{
    hash = (hash ^ value) * UINT64_C(0x9e3779b97f4a7c15);
    return hash ^ hash >> 32;
}

static uint64_t mix_text(uint64_t hash, const char *text)
{
    return mix(hash, tt_str_hash(tt_str_c(text)));
}

static uint64_t mix_slot(uint64_t hash, const struct sync_slot *slot)
{
    hash = mix(hash, (uint64_t)slot->ready << 1 | (uint64_t)slot->started);
    return slot->reason[0] != '\0' ? mix_text(mix_text(hash, slot->reason), slot->message) : hash;
}

/* Hashes all inputs of the status. Generating a status takes thirty times as long, and most passes
 * find no change. */
static uint64_t hash_inputs(const struct sync_pod *sp, const struct rt_pod *observed)
{
    uint64_t hash = mix_slot(mix(1, sp->pod_changes), &sp->sandbox);
    hash = mix_text(hash, sp->rejected_reason);
    for (size_t i = 0; i < sp->pod->container_count; i++) {
        hash = mix_slot(hash, &sp->containers[i]);
    }
    for (size_t i = 0; i < observed->sandbox_count; i++) {
        const struct rt_sandbox *sandbox = &observed->sandboxes[i];
        hash = mix(mix_text(mix_text(hash, sandbox->id), sandbox->ip), sandbox->ready);
    }
    for (size_t i = 0; i < observed->container_count; i++) {
        const struct rt_container *container = &observed->containers[i];
        hash = mix(mix_text(hash, container->id), (uint64_t)container->state);
        hash = mix(mix(hash, (uint64_t)container->started_ms), (uint64_t)container->finished_ms);
        hash = mix(mix_text(hash, container->reason), (uint64_t)container->exit_code);
        hash = mix_text(hash, container->message);
    }
    return hash != 0 ? hash : 1;
}

/* Reports whether the pod has a status to report and may send it now. */
static bool may_report(const struct sync_pod *sp, const struct rt_pod *observed)
{
    const struct sync *sync = sp->sync;
    bool nothing = observed->sandbox_count == 0 && observed->container_count == 0;
    bool is_over = sp->pod->is_finished && sp->final_status == NULL;
    return sync->config.client != NULL && !sp->sending && !sp->deleting &&
           sync_mono_ms(sync) >= sp->status_retry_ms && !(nothing && is_over);
}

/* Requeues the pod and returns true if it has exceeded its rate limit. The final status of a
 * deleted or rejected pod is exempt, because the removal of its sandbox, which discards the exit
 * codes, or the node's shutdown follows as soon as its containers have stopped. So is a
 * container's growth, because a restarted agent reads the actual size from the status. */
static bool defer_status(struct sync_pod *sp)
{
    uint64_t allowed_ms = sync_mono_ms(sp->sync) + BURST_MS;
    bool is_final =
        (sp->pod->is_deleting || sp->rejected_reason[0] != '\0') && !sync_may_run_containers(sp);
    if (sp->status_paid_ms <= allowed_ms ||
        (!sp->is_status_failing && (is_final || sync_exceeds_reported_size(sp)))) {
        return false;
    }
    sync_requeue(sp, sp->status_paid_ms - allowed_ms);
    return true;
}

struct rt_pod sync_recalled(const struct sync_pod *sp, struct rt_container **ret_storage)
{
    return recall_containers(sp->pod, sp->previous != NULL ? sp->previous : sp->pod->status,
                             sync_observed(sp->sync, sp), sync_wall_ms(sp->sync), ret_storage);
}

/* Reports whether the pod is being deleted and no step can start a container. */
static bool is_settled(const struct sync_pod *sp)
{
    bool is_busy = sync_slot_busy(sp->sync, &sp->sandbox);
    for (size_t i = 0; i < sp->container_count; i++) {
        is_busy |= sync_slot_busy(sp->sync, &sp->containers[i]);
    }
    return sp->pod->is_deleting && !is_busy;
}

static void write_status(const struct sync_pod *sp, struct tt_buf *status)
{
    const struct sync *sync = sp->sync;
    struct status_container containers[POD_CONTAINERS_MAX];
    fill_containers(sp, containers);
    TT_AUTO_FREE struct rt_container *recalled = NULL;
    const struct status_input input = {
        .pod = sp->pod,
        .observed = sync_recalled(sp, &recalled),
        .is_settled = is_settled(sp),
        .containers = containers,
        .runtime = sync->config.driver->name,
        .host_ip = sync->host_ip,
        .rejected_reason = sp->rejected_reason[0] != '\0' ? sp->rejected_reason : NULL,
        .rejected_message = sp->rejected_message,
        .is_disrupted = sp->is_disrupted,
        .resize = &sp->resize,
        .previous = sp->previous != NULL ? sp->previous : sp->pod->status,
        .start_ms = sp->start_ms,
        .now_ms = sync_wall_ms(sync)};
    status_write(&input, status);
}

void sync_freeze_status(struct sync_pod *sp)
{
    TT_AUTO_BUF struct tt_buf status;
    tt_buf_init(&status, STATUS_MAX);
    write_status(sp, &status);
    sp->final_status = tt_buf_ok(&status) ? tt_str_xdup(tt_buf_view(&status)) : NULL;
}

void sync_report(struct sync_pod *sp)
{
    const struct rt_pod observed = sync_observed(sp->sync, sp);
    if (!may_report(sp, &observed) || defer_status(sp)) {
        return;
    }
    if (sp->eviction == PLAN_PURGING) {
        if (sp->final_status != NULL && !tt_str_eq_c(tt_buf_view(&sp->sent), sp->final_status)) {
            (void)send_status(sp, tt_str_c(sp->final_status)); /* the next pass retries */
        }
        return;
    }
    uint64_t hash = hash_inputs(sp, &observed) ^ (uint64_t)is_settled(sp) << 1;
    bool releases = sync_may_release_sizes(sp); /* needs a write even if the status is unchanged */
    if (releases) {
        hash = mix(hash, tt_str_hash(tt_json_get_str(sp->pod->root, "metadata.resourceVersion")));
    }
    if (hash == sp->sent_hash && sp->sent.len > 0) {
        return;
    }
    TT_AUTO_BUF struct tt_buf status;
    tt_buf_init(&status, STATUS_MAX);
    write_status(sp, &status);
    bool is_sent = !releases && tt_str_eq(tt_buf_view(&status), tt_buf_view(&sp->sent));
    if (tt_buf_ok(&status) && !is_sent) {
        is_sent = send_status(sp, tt_buf_view(&status));
    }
    sp->sent_hash = is_sent ? hash : 0;
}

static void delete_done(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    struct sync_pod *sp = ctx;
    struct sync *sync = sp->sync;
    (void)response; /* the watch reports the deletion */
    sp->deleting = false;
    sync->requests--;
    if (sync->closing) {
        sync_free_when_done(sync);
        return;
    }
    bool failed = err != NULL && status != 404 && status != 409;
    if (failed) {
        TT_LOG(TT_LOG_WARN, "sync", "failed to delete a stopped pod; will retry",
               TT_F_C("namespace", sp->pod ? sp->pod->namespace : ""),
               TT_F_C("name", sp->pod ? sp->pod->name : sp->uid), TT_F_ERR(err));
    }
    retry_later(sp, status);
}

/* Reports whether only finalizers keep the pod's object, so that deleting it has no effect. */
static bool waits_for_finalizers(const struct pod *pod)
{
    return tt_json_get_i64(pod->root, "metadata.deletionGracePeriodSeconds", -1) == 0 &&
           yyjson_arr_size(tt_json_get(pod->root, "metadata.finalizers")) > 0;
}

void sync_delete_object(struct sync_pod *sp)
{
    char body[256];
    struct tt_err err;
    tt_err_init(&err);
    if (sp->sync->config.client == NULL || sp->deleting || sp->sending ||
        sync_mono_ms(sp->sync) < sp->status_retry_ms || waits_for_finalizers(sp->pod)) {
        return;
    }
    int size = snprintf(body, sizeof body,
                        "{\"gracePeriodSeconds\":0,\"preconditions\":{\"uid\":\"%s\"}}", sp->uid);
    const struct request request = {.method = "DELETE",
                                    .resource = &request_pods,
                                    .namespace = tt_str_c(sp->pod->namespace),
                                    .name = tt_str_c(sp->pod->name),
                                    .body = tt_str(body, (size_t)size),
                                    .done = delete_done,
                                    .ctx = sp};
    if (sp->sync->config.send(sp->sync->config.client, &request, &err) == TT_OK) {
        sp->deleting = true;
        sp->sync->requests++;
    }
}
