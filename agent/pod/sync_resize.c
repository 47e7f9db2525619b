/* Resizes containers in place. A size goes through three stages: desired (the spec), allocated (it
 * fits on the node; new instances start with it) and actual (the runtime enforces it). CPU and
 * memory are allocated independently, so that a deferred increase does not delay a decrease.
 *
 * The allocation changes only while no step of the pod is running or unobserved, so an instance
 * that appears has the allocated size. After a restart, the agent reads the sizes from the status.
 *
 * An update counts as a heavy step, because the runtime starts a process for it.
 *
 * Failure: an increase that does not fit is deferred, and a failed update is retried. */
#include <stdio.h>

#include "agent/pod/sync_node.h"
#include "model/kinds/workloads/node_reservation.h"

enum { RETRY_MS = 5000 };

struct resize {
    struct sync_pod *sp; /* pinned: counted in sp->steps */
    struct pod *pod;     /* referenced */
    struct rt_container_config config;
    struct rt_call call;
    struct sync_heavy heavy;
    struct tt_size size;
    char id[RT_ID_SIZE];
};

/* Returns the container's entry in `pod_status` if it has a size, otherwise NULL. */
static yyjson_val *find_size(const struct pod *pod, yyjson_val *pod_status, size_t index)
{
    const char *list = index < pod->init_count ? "initContainerStatuses" : "containerStatuses";
    yyjson_val *status;
    size_t i, n;
    yyjson_arr_foreach(yyjson_obj_get(pod_status, list), i, n, status)
    {
        if (tt_str_eq_c(tt_json_get_str(status, "name"), pod->containers[index].name)) {
            return yyjson_obj_get(status, "resources") != NULL ? status : NULL;
        }
    }
    return NULL;
}

void sync_keep_sizes(const struct sync_pod *sp, struct pod *pod)
{
    bool is_known = sp->is_admitted && sp->pod != NULL && sp->pod->main_end == pod->main_end;
    for (size_t i = 0; i < pod->main_end; i++) {
        yyjson_val *status = is_known ? NULL : find_size(pod, pod->status, i);
        if (is_known) {
            pod->containers[i].allocated = sp->pod->containers[i].allocated;
        } else if (status != NULL) {
            pod->containers[i].allocated = tt_size_of(status);
        }
    }
}

bool sync_exceeds_reported_size(const struct sync_pod *sp)
{
    for (size_t i = 0; i < sp->pod->main_end; i++) {
        const struct sync_slot *slot = &sp->containers[i];
        yyjson_val *status = slot->sized_id[0] != '\0' ? find_size(sp->pod, sp->previous, i) : NULL;
        const struct tt_size size = tt_size_of(status);
        if (status != NULL && tt_size_exceeds(&slot->actual, &size)) {
            return true;
        }
    }
    return false;
}

bool sync_may_release_sizes(const struct sync_pod *sp)
{
    const struct pod *pod = sp->pod;
    yyjson_val *annotations = tt_json_get(pod->root, "metadata.annotations");
    /* The sizes of a pod that is stopping are not tracked. */
    bool may_release = yyjson_obj_get(annotations, TT_HELD_SIZES_ANNOTATION) != NULL &&
                       !pod->is_deleting && !pod->is_finished && sp->rejected_reason[0] == '\0' &&
                       sp->eviction == PLAN_NOT_EVICTED;
    for (size_t i = 0; may_release && i < pod->main_end; i++) {
        const struct pod_container *container = &pod->containers[i];
        const struct sync_slot *slot = &sp->containers[i];
        may_release =
            !tt_size_exceeds(&container->allocated, &container->desired) &&
            (slot->sized_id[0] == '\0' || !tt_size_exceeds(&slot->actual, &container->desired));
    }
    return may_release;
}

static int64_t requested(const struct pod *pod, enum tt_resource resource)
{
    struct pod_resources requests = pod_requests(pod);
    return resource == TT_CPU ? requests.cpu_milli : requests.memory;
}

/* Returns the amount of a resource that the node has not allocated to other pods. */
static int64_t available(const struct sync_pod *sp, enum tt_resource resource)
{
    const struct sync_limits *limits = &sp->sync->config.limits;
    int64_t left = resource == TT_CPU ? limits->cpu_milli : limits->memory;
    size_t cursor = 0;
    struct tt_str uid;
    void *value;
    while (tt_map_next(sp->sync->pods, &cursor, &uid, &value)) {
        const struct sync_pod *other = value;
        if (other != sp && other->pod != NULL && other->rejected_reason[0] == '\0' &&
            !other->pod->is_finished &&
            (other->is_admitted || sync_observed(sp->sync, other).sandbox_count > 0)) {
            left -= requested(other->pod, resource);
        }
    }
    return left;
}

/* Allocates the desired amounts of a resource, or records in `state` that they do not fit. */
static void allocate(struct sync_pod *sp, enum tt_resource resource, struct status_resize *state)
{
    struct pod *pod = sp->pod;
    struct tt_size before[POD_CONTAINERS_MAX];
    int64_t held = requested(pod, resource);
    for (size_t i = 0; i < pod->main_end; i++) {
        struct pod_container *container = &pod->containers[i];
        before[i] = container->allocated;
        container->allocated.requests[resource] = container->desired.requests[resource];
        container->allocated.limits[resource] = container->desired.limits[resource];
    }
    int64_t needed = requested(pod, resource);
    int64_t left = needed > held ? available(sp, resource) : needed;
    bool is_gated = needed > held && sp->gate_expiry_ms != 0;
    if (needed <= left && !is_gated) {
        sp->volumes_stale = sp->has_files; /* for the downward API */
        sp->pod_changes++;
        sync_requeue_all(sp->sync); /* a deferred resize may fit now */
        return;
    }
    for (size_t i = 0; i < pod->main_end; i++) {
        pod->containers[i].allocated = before[i];
    }
    if (is_gated) {
        return;
    }
    state->is_deferred = true;
    (void)snprintf(state->shortage, sizeof state->shortage,
                   "Node didn't have enough resource: %s, requested: %lld, free: %lld",
                   tt_resource_name(resource), (long long)needed, (long long)left);
}

static void allocate_all(struct sync_pod *sp, struct status_resize *state)
{
    bool is_busy = false, differs[TT_RESOURCES] = {false};
    for (size_t i = 0; i < sp->pod->main_end; i++) {
        const struct pod_container *container = &sp->pod->containers[i];
        is_busy |= sync_slot_busy(sp->sync, &sp->containers[i]);
        for (enum tt_resource k = 0; k < TT_RESOURCES; k++) {
            differs[k] |= tt_size_differs(&container->desired, &container->allocated, k);
        }
    }
    state->is_deferred &= is_busy;
    for (enum tt_resource k = 0; k < TT_RESOURCES; k++) {
        if (differs[k] && !is_busy) {
            allocate(sp, k, state);
        }
    }
}

static void resized(struct rt_call *call, const struct tt_err *err)
{
    struct resize *resize = call->ctx;
    struct sync_pod *sp = resize->sp;
    struct sync *sync = sp->sync;
    struct sync_slot *slot = &sp->containers[resize->config.index];
    if (err != NULL) {
        (void)tt_err_format(err, sp->resize.error, sizeof sp->resize.error); /* may truncate */
        slot->resize_retry_ms = sync_mono_ms(sync) + RETRY_MS;
    } else if (strcmp(slot->sized_id, resize->id) == 0) {
        slot->actual = resize->size;
    }
    slot->running = false;
    sync_heavy_release(&resize->heavy);
    sp->pod_changes++;
    sp->steps--;
    sync->steps--;
    pod_unref(resize->pod);
    tt_free(resize);
    if (sync->closing) {
        sync_free_when_done(sync);
    } else {
        sync_requeue(sp, 0);
    }
}

/* Starts changing the actual size of a running container to the allocated size. */
static void actuate(struct sync_pod *sp, size_t index)
{
    const struct pod_container *container = &sp->pod->containers[index];
    struct sync_slot *slot = &sp->containers[index];
    if (sync_slot_busy(sp->sync, slot) || slot->unhealthy_id[0] != '\0' || sp->sync->closing ||
        sync_mono_ms(sp->sync) < slot->resize_retry_ms) {
        return;
    }
    if (tt_size_needs_restart(container->spec, &slot->actual, &container->allocated)) {
        memcpy(slot->unhealthy_id, slot->sized_id, sizeof slot->unhealthy_id);
        slot->unhealthy_grace_s = sp->pod->grace_s;
        slot->unhealthy_ms = sync_wall_ms(sp->sync);
        slot->restarts_to_resize = true;
        sync_save_checkpoint(sp);
        return;
    }
    if (!sync_heavy_has_room(sp)) {
        return; /* retried when a heavy step ends */
    }
    struct resize *resize = TT_NEW(struct resize);
    resize->sp = sp;
    resize->size = container->allocated;
    resize->config = (struct rt_container_config){.pod = sp->pod, .index = index};
    memcpy(resize->id, slot->sized_id, sizeof resize->id);
    resize->call = (struct rt_call){.verb = RT_RESIZE,
                                    .id = resize->id,
                                    .container = &resize->config,
                                    .done = resized,
                                    .ctx = resize};
    if (rt_start(sp->sync->config.driver, &resize->call, NULL) != TT_OK) {
        tt_free(resize); /* retried after the next snapshot */
        return;
    }
    resize->pod = pod_ref(sp->pod);
    tt_list_init(&resize->heavy.link);
    sync_heavy_take(sp, &resize->heavy);
    slot->running = true;
    sp->steps++;
    sp->sync->steps++;
}

/* Records the running instance of a container, if any, and the size that it has. */
static void note_instance(struct sync_pod *sp, const struct rt_pod *observed, size_t index)
{
    const struct pod_container *container = &sp->pod->containers[index];
    const struct rt_container *newest = rt_pod_container(observed, tt_str_c(container->name), 0);
    struct sync_slot *slot = &sp->containers[index];
    if (newest == NULL || newest->state == RT_EXITED) {
        slot->sized_id[0] = '\0';
    } else if (strcmp(slot->sized_id, newest->id) != 0) {
        yyjson_val *status = find_size(sp->pod, sp->pod->status, index);
        bool is_reported =
            tt_str_ends(tt_json_get_str(status, "containerID"), tt_str_c(newest->id));
        (void)snprintf(slot->sized_id, sizeof slot->sized_id, "%s", newest->id);
        slot->actual = is_reported ? tt_size_of(status) : container->allocated;
    }
}

void sync_resize_pod(struct sync_pod *sp)
{
    const struct pod *pod = sp->pod;
    const struct rt_pod observed = sync_observed(sp->sync, sp);
    struct status_resize *state = &sp->resize;
    bool was_deferred = state->is_deferred;
    if (pod->is_deleting || pod->is_finished || sp->rejected_reason[0] != '\0') {
        return;
    }
    for (size_t i = 0; i < pod->main_end; i++) {
        note_instance(sp, &observed, i);
    }
    allocate_all(sp, state);
    state->is_in_progress = false;
    for (size_t i = 0; i < pod->main_end; i++) {
        const struct sync_slot *slot = &sp->containers[i];
        if (slot->sized_id[0] != '\0' &&
            !tt_size_equal(&slot->actual, &pod->containers[i].allocated)) {
            state->is_in_progress = true;
            actuate(sp, i);
        }
    }
    if (!state->is_in_progress) {
        state->error[0] = '\0';
    }
    sp->pod_changes += state->is_deferred != was_deferred;
}

/* ---- the allocation gate (ADR 0618) ---- */

enum { GATE_TIMEOUT_MS = 5000 }; /* a leader of an earlier release never removes the gate */

static struct tt_str gate_of(const struct pod *pod)
{
    yyjson_val *annotations = pod != NULL ? tt_json_get(pod->root, "metadata.annotations") : NULL;
    return tt_json_str_of(yyjson_obj_get(annotations, TT_ALLOCATION_GATE_ANNOTATION));
}

static bool has_gate(const struct pod *pod)
{
    return gate_of(pod).len > 0;
}

static bool is_resized(const struct pod *pod, const struct pod *old)
{
    bool differs = pod->main_end != old->main_end;
    for (size_t i = 0; !differs && i < pod->main_end; i++) {
        differs = !tt_size_equal(&pod->containers[i].desired, &old->containers[i].desired);
    }
    return differs;
}

void sync_close_gate(struct sync_pod *sp, const struct pod *pod)
{
    if (has_gate(pod) && (!has_gate(sp->pod) || is_resized(pod, sp->pod))) {
        sp->gate_expiry_ms = sync_mono_ms(sp->sync) + GATE_TIMEOUT_MS;
    }
}

bool sync_awaits_gate(const struct sync_pod *sp)
{
    return sp->gate_expiry_ms != 0 && sp->pod != NULL && !sp->is_admitted &&
           sync_observed(sp->sync, sp).sandbox_count == 0;
}

/* Lets a gated pod end without allocating its requests, which the scheduler does not count. */
static void end_gated_pod(struct sync_pod *sp)
{
    sp->is_admitted = true;
    if (!sp->pod->is_finished) {
        (void)snprintf(sp->rejected_message, sizeof sp->rejected_message,
                       "Pod was deleted before the scheduler approved its requests");
        sync_reject(sp, "AllocationGated");
    }
    sync_requeue(sp, 0);
}

void sync_open_gate(struct sync_pod *sp)
{
    if (sp->gate_expiry_ms == 0) {
        return;
    }
    if (has_gate(sp->pod) && !tt_str_eq_c(gate_of(sp->pod), TT_GATE_EXPIRING)) {
        if (sync_awaits_gate(sp) && (sp->pod->is_deleting || sp->pod->is_finished)) {
            end_gated_pod(sp);
        }
        return;
    }
    uint64_t now_ms = sync_mono_ms(sp->sync);
    if (has_gate(sp->pod) && now_ms < sp->gate_expiry_ms) {
        sync_requeue(sp, sp->gate_expiry_ms - now_ms);
    } else {
        sp->gate_expiry_ms = 0;
        sync_requeue(sp, 0);
    }
}
