/* Writes the phase, the conditions and each container's state. A terminated container that is in
 * restart backoff is "waiting", with its termination in lastState. */
#include "agent/pod/status.h"

#include <stdio.h>

#include "agent/pod/env.h"
#include "base/clock.h"
#include "base/json.h"

/* Sizes in JSON. The servers limit the size of a status, and store it even beyond the namespace's
 * share. */
enum {
    MESSAGES_SIZE_MAX = 12 << 10, /* divided among the containers, as in Kubernetes */
    IMAGE_SIZE_MAX = 528,         /* the longest valid reference */
};

struct writer {
    const struct status_input *in; /* borrowed */
    struct tt_json_writer json;    /* writes to the caller's buffer */
    const char *phase;             /* static string, e.g. "Running" */
};

static void write_time(struct tt_json_writer *json, const char *key, uint64_t wall_ms)
{
    char text[TT_TIME_TEXT_SIZE];
    if (wall_ms > 0) {
        (void)tt_time_format(wall_ms, text);
        tt_json_c(json, key, text);
    } else {
        tt_json_c(json, key, NULL);
    }
}

static const struct rt_container *instance(const struct writer *w, size_t index, size_t age)
{
    return rt_pod_container(&w->in->observed, tt_str_c(w->in->pod->containers[index].name), age);
}

/* ---- containers ---- */

/* Writes the longest prefix of `text` that takes at most `size_max` bytes after escaping. */
static void write_head(struct writer *w, const char *key, const char *text, size_t size_max)
{
    size_t count = 0;
    for (size_t size = 0; text[count] != '\0'; count++) {
        unsigned char c = (unsigned char)text[count];
        size += strchr("\"\\\n\r\t", c) != NULL ? 2 : c < 0x20 || c == 0x7f ? 6 : 1;
        if (size > size_max) {
            break;
        }
    }
    tt_json_str(&w->json, key, tt_utf8_head(tt_str_c(text), count));
}

static void write_message(struct writer *w, const char *text)
{
    write_head(w, "message", text, MESSAGES_SIZE_MAX / w->in->pod->container_count);
}

static void write_id(struct writer *w, const struct rt_container *container)
{
    const char *runtime =
        w->in->runtime != NULL && w->in->runtime[0] != '\0' ? w->in->runtime : "containerd";
    TT_AUTO_FREE char *id =
        container != NULL ? tt_xasprintf("%s://%s", runtime, container->id) : NULL;
    tt_json_c(&w->json, "containerID", id != NULL ? id : "");
}

static void write_terminated(struct writer *w, size_t index, const struct rt_container *container)
{
    struct tt_json_writer *json = &w->json;
    tt_json_object(json, "terminated");
    tt_json_i64(json, "exitCode", container->exit_code);
    tt_json_c(json, "reason",
              container->reason[0] != '\0' ? container->reason
              : container->exit_code == 0  ? "Completed"
                                           : "Error");
    if (container->message[0] != '\0') {
        yyjson_val *spec = w->in->pod->containers[index].spec;
        write_message(w, strcmp(container->reason, "StartError") == 0
                             ? env_redact_start_error(spec, container->message)
                             : container->message);
    }
    write_time(json, "startedAt", (uint64_t)container->started_ms);
    write_time(json, "finishedAt", (uint64_t)container->finished_ms);
    write_id(w, container);
    tt_json_object_end(json);
}

static void write_waiting(struct writer *w, const char *reason, const char *message)
{
    struct tt_json_writer *json = &w->json;
    tt_json_object(json, "waiting");
    tt_json_c(json, "reason", reason);
    if (message != NULL && message[0] != '\0') {
        write_message(w, message);
    }
    tt_json_object_end(json);
}

static bool is_ready(const struct writer *w, size_t index)
{
    const struct rt_container *newest = instance(w, index, 0);
    const struct status_container *known = &w->in->containers[index];
    const struct pod_container *container = &w->in->pod->containers[index];
    if (container->is_init && !container->is_sidecar) {
        return newest != NULL && newest->state == RT_EXITED && newest->exit_code == 0;
    }
    return newest != NULL && newest->state == RT_RUNNING && known->ready && known->started;
}

/* Reports whether initialization is complete. If not, lists the pending init containers in
 * `text`. */
static bool init_done(const struct writer *w, struct tt_buf *text)
{
    const struct pod *pod = w->in->pod;
    bool done = true;
    for (size_t i = pod->init_count; i < pod->container_count; i++) {
        if (instance(w, i, 0) != NULL) {
            return true;
        }
    }
    for (size_t i = 0; i < pod->init_count; i++) {
        const struct rt_container *newest = instance(w, i, 0);
        bool serves = newest != NULL && newest->state == RT_RUNNING &&
                      pod->containers[i].is_sidecar && w->in->containers[i].started;
        if (!serves && !is_ready(w, i)) {
            tt_buf_printf(text, "%s%s", done ? "containers with incomplete status: [" : " ",
                          pod->containers[i].name);
            done = false;
        }
    }
    tt_buf_c(text, done ? "" : "]");
    return done;
}

static bool is_terminal(struct tt_str phase)
{
    return tt_str_eq_c(phase, "Succeeded") || tt_str_eq_c(phase, "Failed");
}

/* Reports whether the terminated instance `ended` waits for a restart, because of a backoff or a
 * failure. A container that will not be restarted remains terminated. */
static bool is_waiting(const struct writer *w, size_t index, const struct rt_container *ended)
{
    const struct pod *pod = w->in->pod;
    bool again = plan_restarts(pod, &pod->containers[index], ended) && !pod->is_deleting &&
                 !is_terminal(tt_str_c(w->phase));
    return again && (w->in->containers[index].reason != NULL || plan_restart_delay_ms(ended) > 0);
}

static void write_crash_loop(struct writer *w, size_t index, const struct rt_container *ended)
{
    char text[512];
    (void)snprintf(text, sizeof text, "back-off %us restarting failed container=%s pod=%s_%s(%s)",
                   (unsigned)(plan_restart_delay_ms(ended) / 1000),
                   w->in->pod->containers[index].name, w->in->pod->name, w->in->pod->namespace,
                   w->in->pod->uid);
    write_waiting(w, "CrashLoopBackOff", text);
}

static void write_state(struct writer *w, size_t index, const struct rt_container *newest)
{
    const struct status_container *known = &w->in->containers[index];
    tt_json_object(&w->json, "state");
    if (newest != NULL && newest->state == RT_RUNNING) {
        tt_json_object(&w->json, "running");
        write_time(&w->json, "startedAt", (uint64_t)newest->started_ms);
        tt_json_object_end(&w->json);
    } else if (newest != NULL && newest->state == RT_EXITED && !is_waiting(w, index, newest)) {
        write_terminated(w, index, newest);
    } else if (known->reason != NULL) {
        write_waiting(w, known->reason, known->message);
    } else if (newest != NULL && newest->state == RT_EXITED) {
        write_crash_loop(w, index, newest);
    } else {
        bool has_init = w->in->pod->init_count > 0; /* applies to all, as in Kubernetes */
        write_waiting(w, has_init ? "PodInitializing" : "ContainerCreating", NULL);
    }
    tt_json_object_end(&w->json);
}

/* Returns the instance for lastState: `newest` while it waits to restart, otherwise its
 * predecessor. Returns NULL unless that instance has exited. */
static const struct rt_container *last_terminated(const struct writer *w, size_t index,
                                                  const struct rt_container *newest)
{
    bool waits = newest != NULL && newest->state == RT_EXITED && is_waiting(w, index, newest);
    const struct rt_container *end = waits ? newest : instance(w, index, 1);
    return end != NULL && end->state == RT_EXITED ? end : NULL;
}

static void write_amounts(struct tt_json_writer *json, const char *key, const int64_t *amounts)
{
    char text[TT_QUANTITY_TEXT_SIZE];
    if (amounts[TT_CPU] == 0 && amounts[TT_MEMORY] == 0) {
        return;
    }
    tt_json_object(json, key);
    for (enum tt_resource i = 0; i < TT_RESOURCES; i++) {
        if (amounts[i] > 0) {
            tt_json_str(json, tt_resource_name(i), tt_amount_format(i, amounts[i], text));
        }
    }
    tt_json_object_end(json);
}

static void write_size(struct writer *w, size_t index)
{
    const struct tt_size none = {.requests = {0}};
    const struct tt_size *allocated = &w->in->pod->containers[index].allocated;
    const struct tt_size *actual = w->in->containers[index].actual;
    if (tt_size_equal(allocated, &none)) {
        return;
    }
    actual = actual != NULL ? actual : allocated;
    write_amounts(&w->json, "allocatedResources", allocated->requests);
    tt_json_object(&w->json, "resources");
    write_amounts(&w->json, "limits", actual->limits);
    write_amounts(&w->json, "requests", actual->requests);
    tt_json_object_end(&w->json);
}

/* Counts a restart only after its start, because the kubelet reports no status in between. */
static uint32_t restart_count(const struct rt_container *newest)
{
    if (newest == NULL || newest->attempt == 0) {
        return 0;
    }
    return newest->state == RT_CREATED ? newest->attempt - 1 : newest->attempt;
}

static void write_container(struct writer *w, size_t index)
{
    const struct pod_container *container = &w->in->pod->containers[index];
    const struct rt_container *newest = instance(w, index, 0);
    const struct rt_container *end = last_terminated(w, index, newest);
    tt_json_object(&w->json, NULL);
    tt_json_c(&w->json, "name", container->name);
    write_state(w, index, newest);
    tt_json_object(&w->json, "lastState");
    if (end != NULL) {
        write_terminated(w, index, end);
    }
    tt_json_object_end(&w->json);
    tt_json_bool(&w->json, "ready", is_ready(w, index));
    tt_json_u64(&w->json, "restartCount", restart_count(newest));
    write_head(w, "image", container->image, IMAGE_SIZE_MAX);
    tt_json_c(&w->json, "imageID", newest != NULL ? newest->image_ref : "");
    write_id(w, newest);
    tt_json_bool(&w->json, "started",
                 newest != NULL && newest->state == RT_RUNNING && w->in->containers[index].started);
    write_size(w, index);
    tt_json_object_end(&w->json);
}

static void write_containers(struct writer *w, const char *key, size_t first, size_t end)
{
    if (first == end || (w->in->rejected_reason != NULL && w->in->observed.container_count == 0)) {
        return; /* rejected at admission, so it has no containers */
    }
    tt_json_array(&w->json, key);
    for (size_t i = first; i < end; i++) {
        write_container(w, i);
    }
    tt_json_array_end(&w->json);
}

/* ---- phase and conditions ---- */

/* Returns the outcome of the pod. No container of a deleted pod restarts, so it ends with the last
 * one, and has succeeded only if all regular containers have. */
static enum plan_outcome outcome_of(const struct writer *w)
{
    const struct pod *pod = w->in->pod;
    enum plan_outcome outcome = plan_outcome_of(pod, &w->in->observed);
    if (outcome != PLAN_ACTIVE || !w->in->is_settled) {
        return outcome;
    }
    outcome = PLAN_SUCCEEDED;
    for (size_t i = 0; i < pod->main_end; i++) {
        const struct rt_container *newest = instance(w, i, 0);
        if (newest != NULL && (newest->state == RT_RUNNING || newest->state == RT_UNKNOWN)) {
            return PLAN_ACTIVE;
        }
        bool has_succeeded = newest != NULL && newest->state == RT_EXITED && newest->exit_code == 0;
        outcome = i < pod->init_count || has_succeeded ? outcome : PLAN_FAILED;
    }
    return outcome;
}

/* Returns the terminal phase that has been reported, which never changes, or NULL. */
static const char *final_phase(const struct writer *w)
{
    const struct pod *pod = w->in->pod;
    struct tt_str phase =
        tt_json_get_str(pod->is_finished ? pod->status : w->in->previous, "phase");
    return !is_terminal(phase) ? NULL : tt_str_eq_c(phase, "Failed") ? "Failed" : "Succeeded";
}

/* Reports whether a terminal phase must wait for running containers. That phase releases the pod's
 * quota and resources, and the pod's author chooses the grace period. An eviction or a shutdown of
 * the node overrides the grace period, so it does not wait. */
static bool awaits_containers(const struct writer *w)
{
    const char *reason = w->in->rejected_reason;
    bool is_running = false;
    for (size_t i = 0; i < w->in->observed.container_count; i++) {
        is_running |= w->in->observed.containers[i].state == RT_RUNNING;
    }
    return is_running && final_phase(w) == NULL &&
           (reason == NULL || strcmp(reason, STATUS_DEADLINE_EXCEEDED) == 0);
}

/* Reports whether an active pod has the phase Running. As in Kubernetes, it enters that phase only
 * once every container has started, because clients then request their logs. */
static bool has_started(const struct writer *w)
{
    const struct pod *pod = w->in->pod;
    bool has_any = false, has_all = true;
    for (size_t i = pod->init_count; i < pod->main_end; i++) {
        const struct rt_container *newest = instance(w, i, 0);
        bool is_started = newest != NULL && (newest->state != RT_CREATED || newest->attempt > 0);
        has_any |= is_started;
        has_all &= is_started;
    }
    return has_any &&
           (has_all || tt_str_eq_c(tt_json_get_str(w->in->previous, "phase"), "Running"));
}

static const char *phase_of(const struct writer *w)
{
    bool is_active = awaits_containers(w);
    if (w->in->rejected_reason != NULL && !is_active) {
        return "Failed";
    }
    if (final_phase(w) != NULL) {
        return final_phase(w);
    }
    switch (is_active ? PLAN_ACTIVE : outcome_of(w)) {
    case PLAN_SUCCEEDED:
        return "Succeeded";
    case PLAN_FAILED:
        return "Failed";
    case PLAN_ACTIVE:
        break;
    }
    return has_started(w) ? "Running" : "Pending";
}

static yyjson_val *previous_condition(const struct writer *w, const char *type)
{
    size_t index;
    size_t count;
    yyjson_val *condition;
    yyjson_arr_foreach(yyjson_obj_get(w->in->previous, "conditions"), index, count, condition)
    {
        if (tt_str_eq_c(tt_json_get_str(condition, "type"), type)) {
            return condition;
        }
    }
    return NULL;
}

static void write_condition(struct writer *w, const char *type, bool is_true, const char *reason,
                            const char *message)
{
    yyjson_val *previous = previous_condition(w, type);
    const char *status = is_true ? "True" : "False";
    struct tt_str since = tt_json_get_str(previous, "lastTransitionTime");
    tt_json_object(&w->json, NULL);
    tt_json_c(&w->json, "type", type);
    tt_json_c(&w->json, "status", status);
    tt_json_c(&w->json, "lastProbeTime", NULL);
    if (since.len > 0 && tt_str_eq_c(tt_json_get_str(previous, "status"), status)) {
        tt_json_str(&w->json, "lastTransitionTime", since);
    } else {
        write_time(&w->json, "lastTransitionTime", w->in->now_ms);
    }
    if (reason != NULL) {
        tt_json_c(&w->json, "reason", reason);
    }
    if (message != NULL && message[0] != '\0') {
        tt_json_c(&w->json, "message", message);
    }
    tt_json_object_end(&w->json);
}

/* Reports whether all readiness gates are True. If not, `text` names the first that is not. */
static bool gates_pass(const struct writer *w, struct tt_buf *text)
{
    size_t i;
    size_t j;
    size_t gates;
    size_t count;
    yyjson_val *gate;
    yyjson_val *condition;
    yyjson_arr_foreach(yyjson_obj_get(w->in->pod->spec, "readinessGates"), i, gates, gate)
    {
        struct tt_str type = tt_json_get_str(gate, "conditionType");
        bool is_true = false;
        yyjson_arr_foreach(tt_json_get(w->in->pod->status, "conditions"), j, count, condition)
        {
            is_true = is_true || (tt_str_eq(tt_json_get_str(condition, "type"), type) &&
                                  tt_str_eq_c(tt_json_get_str(condition, "status"), "True"));
        }
        if (!is_true) {
            tt_buf_printf(text, "the pod's readiness gate \"%.*s\" is not True", TT_STR_ARG(type));
            return false;
        }
    }
    return true;
}

/* Reports whether any long-running container is unready, and lists those containers in `text`. */
static bool unready(const struct writer *w, struct tt_buf *text)
{
    const struct pod *pod = w->in->pod;
    bool any = false;
    for (size_t i = 0; i < pod->main_end; i++) {
        bool is_long_running = !pod->containers[i].is_init || pod->containers[i].is_sidecar;
        if (is_long_running && !is_ready(w, i)) {
            tt_buf_printf(text, "%s%s", any ? " " : "containers with unready status: [",
                          w->in->pod->containers[i].name);
            any = true;
        }
    }
    if (any) {
        tt_buf_char(text, ']');
    }
    return any;
}

/* Copies the conditions that others own (the scheduler's, readiness gates) unchanged. */
static void write_other_conditions(struct writer *w)
{
    static const char *const own[] = {"PodReadyToStartContainers", "Initialized",
                                      "ContainersReady",           "Ready",
                                      "PodResizePending",          "PodResizeInProgress"};
    size_t index;
    size_t count;
    yyjson_val *condition;
    yyjson_arr_foreach(tt_json_get(w->in->pod->status, "conditions"), index, count, condition)
    {
        bool is_own = w->in->is_disrupted &&
                      tt_str_eq_c(tt_json_get_str(condition, "type"), "DisruptionTarget");
        for (size_t i = 0; i < sizeof own / sizeof own[0]; i++) {
            is_own = is_own || tt_str_eq_c(tt_json_get_str(condition, "type"), own[i]);
        }
        if (!is_own) {
            TT_AUTO_BUF struct tt_buf raw;
            tt_buf_init(&raw, 64 << 10);
            tt_json_write(&raw, condition);
            tt_json_raw(&w->json, NULL, tt_buf_view(&raw));
        }
    }
}

/* Writes Ready: the same as ContainersReady, unless a gate fails. A terminating pod stays ready for
 * as long as it serves, so that Services can fall back to it. */
static void write_ready(struct writer *w, bool ready, const char *reason, const char *message)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 1 << 10);
    if (ready && !gates_pass(w, &text)) {
        write_condition(w, "Ready", false, "ReadinessGatesNotReady",
                        tt_buf_ok(&text) ? text.ptr : NULL);
        return;
    }
    write_condition(w, "Ready", ready, reason, message);
}

static void write_resize_conditions(struct writer *w)
{
    const struct status_resize *resize = w->in->resize;
    if (resize != NULL && resize->is_deferred) {
        write_condition(w, "PodResizePending", true, "Deferred", resize->shortage);
    }
    if (resize != NULL && resize->is_in_progress) {
        write_condition(w, "PodResizeInProgress", true, resize->error[0] != '\0' ? "Error" : NULL,
                        resize->error);
    }
}

/* Writes status.resize, which clients older than the resize conditions read. */
static void write_resize(struct writer *w)
{
    const struct status_resize *resize = w->in->resize;
    if (resize != NULL && (resize->is_deferred || resize->is_in_progress)) {
        tt_json_c(&w->json, "resize", resize->is_deferred ? "Deferred" : "InProgress");
    } else if (tt_json_get_str(w->in->pod->status, "resize").len > 0) {
        tt_json_c(&w->json, "resize", NULL); /* the status is a merge patch */
    }
}

static void write_conditions(struct writer *w)
{
    TT_AUTO_BUF struct tt_buf text;
    TT_AUTO_BUF struct tt_buf waiting;
    tt_buf_init(&text, 8 << 10);
    tt_buf_init(&waiting, 8 << 10);
    bool completed = strcmp(w->phase, "Succeeded") == 0;
    bool ended = is_terminal(tt_str_c(w->phase)) || w->in->rejected_reason != NULL;
    bool sandbox = w->in->observed.sandbox_count > 0 && w->in->observed.sandboxes[0].ready;
    tt_json_array(&w->json, "conditions");
    write_other_conditions(w);
    if (w->in->is_disrupted) {
        write_condition(w, "DisruptionTarget", true, "TerminationByKubelet",
                        w->in->rejected_message);
    }
    write_condition(w, "PodReadyToStartContainers", sandbox, NULL, NULL);
    bool done = init_done(w, &waiting) || completed;
    write_condition(w, "Initialized", done, done ? NULL : "ContainersNotInitialized",
                    done || !tt_buf_ok(&waiting) ? NULL : waiting.ptr);
    bool missing = unready(w, &text);
    bool ready = !ended && !missing;
    const char *reason = ready       ? NULL
                         : completed ? "PodCompleted"
                         : ended     ? "PodFailed"
                                     : "ContainersNotReady";
    const char *message = ready || ended || !tt_buf_ok(&text) ? NULL : text.ptr;
    write_condition(w, "ContainersReady", ready, reason, message);
    write_ready(w, ready, reason, message);
    write_resize_conditions(w);
    tt_json_array_end(&w->json);
}

static void write_addresses(struct writer *w)
{
    const struct pod *pod = w->in->pod;
    const char *ip = "";
    if (w->in->observed.sandbox_count > 0 && w->in->observed.sandboxes[0].ready) {
        ip = pod->host_network ? w->in->host_ip : w->in->observed.sandboxes[0].ip;
    }
    tt_json_c(&w->json, "hostIP", w->in->host_ip);
    tt_json_array(&w->json, "hostIPs");
    tt_json_object(&w->json, NULL);
    tt_json_c(&w->json, "ip", w->in->host_ip);
    tt_json_object_end(&w->json);
    tt_json_array_end(&w->json);
    if (ip[0] != '\0') {
        tt_json_c(&w->json, "podIP", ip);
        tt_json_array(&w->json, "podIPs");
        tt_json_object(&w->json, NULL);
        tt_json_c(&w->json, "ip", ip);
        tt_json_object_end(&w->json);
        tt_json_array_end(&w->json);
    }
}

void status_write(const struct status_input *input, struct tt_buf *buf)
{
    struct writer w = {.in = input};
    struct tt_str since = tt_json_get_str(input->previous, "startTime");
    if (since.len == 0) {
        since = tt_json_get_str(input->pod->status, "startTime");
    }
    w.phase = phase_of(&w);
    tt_json_begin(&w.json, buf);
    tt_json_object(&w.json, NULL);
    tt_json_c(&w.json, "phase", w.phase);
    if (input->rejected_reason != NULL) {
        tt_json_c(&w.json, "reason", input->rejected_reason);
        tt_json_c(&w.json, "message", input->rejected_message);
    }
    tt_json_c(&w.json, "qosClass", pod_qos(input->pod));
    if (since.len > 0) {
        tt_json_str(&w.json, "startTime", since);
    } else {
        write_time(&w.json, "startTime", input->start_ms);
    }
    write_addresses(&w);
    write_conditions(&w);
    write_resize(&w);
    write_containers(&w, "initContainerStatuses", 0, input->pod->init_count);
    write_containers(&w, "containerStatuses", input->pod->init_count, input->pod->main_end);
    write_containers(&w, "ephemeralContainerStatuses", input->pod->main_end,
                     input->pod->container_count);
    tt_json_object_end(&w.json);
}
