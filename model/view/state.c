/* Derives the state from the first rule that applies: deletion, a permanent failure, a rule of the
 * kind, and finally readiness (model/object/ready.h) with the reason of the Ready condition. */
#include "model/view/state.h"

#include <stdio.h>

#include "model/cost/scaling.h"
#include "model/kinds/infra/power.h"
#include "model/object/condition.h"

/* The result of a kind's rule that leaves the decision to readiness. */
#define UNDECIDED TT_VIEW_STATE_COUNT

const char *tt_view_state_name(enum tt_view_state state)
{
    static const char *const names[] = {"ready", "waiting", "progressing", "warning", "failed"};
    TT_ASSERT(state < TT_VIEW_STATE_COUNT);
    return names[state];
}

/* Sets `message` to the start of `text`, cut between two characters, and returns `state`. */
static enum tt_view_state report(enum tt_view_state state, struct tt_str text, char *message)
{
    size_t size = text.len < TT_MISSING_SIZE ? text.len : TT_MISSING_SIZE - 1;
    while (size > 0 && size < text.len && ((uint8_t)text.ptr[size] & 0xc0) == 0x80) {
        size--;
    }
    (void)snprintf(message, TT_MISSING_SIZE, "%.*s", TT_STR_ARG(tt_str_head(text, size)));
    return state;
}

/* Like report, with the message or else the reason of a condition or a container's state. */
static enum tt_view_state report_cause(enum tt_view_state state, yyjson_val *cause, char *message)
{
    struct tt_str text = tt_json_get_str(cause, "message");
    return report(state, text.len > 0 ? text : tt_json_get_str(cause, "reason"), message);
}

static bool has(yyjson_val *root, const char *path, const char *value)
{
    return tt_str_eq_c(tt_json_get_str(root, path), value);
}

/* Reports whether `word` is one of the space-separated `words`. */
static bool is_among(struct tt_str word, const char *words)
{
    struct tt_str rest = tt_str_c(words), next;
    while (rest.len > 0 && tt_str_cut(&rest, ' ', &next)) {
        if (tt_str_eq(word, next)) {
            return true;
        }
    }
    return false;
}

/* Returns the state of a container that cannot start or keeps exiting, or NULL. */
static yyjson_val *find_stuck(yyjson_val *statuses)
{
    yyjson_val *status;
    size_t i, n;
    yyjson_arr_foreach(statuses, i, n, status)
    {
        yyjson_val *waiting = tt_json_get(status, "state.waiting");
        struct tt_str reason = tt_json_get_str(waiting, "reason");
        if (reason.len > 0 && !is_among(reason, "ContainerCreating PodInitializing")) {
            return waiting;
        }
    }
    return NULL;
}

static enum tt_view_state pod_state(yyjson_val *pod, char *message)
{
    if (has(pod, "status.phase", "Succeeded") || tt_condition_is_true(pod, "Ready")) {
        return TT_VIEW_READY;
    }
    if (has(pod, "status.phase", "Failed")) {
        struct tt_str text = tt_json_get_str(pod, "status.message");
        return report(TT_VIEW_FAILED, text.len > 0 ? text : TT_STR("has failed"), message);
    }
    yyjson_val *stuck = find_stuck(tt_json_get(pod, "status.initContainerStatuses"));
    stuck = stuck ? stuck : find_stuck(tt_json_get(pod, "status.containerStatuses"));
    stuck = stuck ? stuck : tt_condition_with_status(pod, "PodScheduled", "False");
    if (stuck) {
        bool is_gated = has(stuck, "reason", "SchedulingGated");
        return report_cause(is_gated ? TT_VIEW_WAITING : TT_VIEW_WARNING, stuck, message);
    }
    bool is_running = has(pod, "status.phase", "Running");
    return report(TT_VIEW_PROGRESSING, tt_str_c(is_running ? "not ready" : "starting"), message);
}

static enum tt_view_state workload_state(yyjson_val *root, char *message)
{
    yyjson_val *stalled = tt_condition_with_status(root, "Progressing", "False");
    yyjson_val *refused = tt_condition_with_status(root, "ReplicaFailure", "True");
    if (stalled || refused) {
        return stalled ? report_cause(TT_VIEW_FAILED, stalled, message)
                       : report_cause(TT_VIEW_WARNING, refused, message);
    }
    if (yyjson_is_true(tt_json_get(root, "spec.paused"))) {
        return report(TT_VIEW_WAITING, TT_STR("paused"), message);
    }
    bool is_asleep =
        tt_scaling_replicas(root) == 0 && tt_json_get_i64(root, "status.replicas", 0) == 0;
    return is_asleep ? report(TT_VIEW_WAITING, TT_STR("scaled to zero"), message) : UNDECIDED;
}

static enum tt_view_state suspendable_state(yyjson_val *root, char *message)
{
    return yyjson_is_true(tt_json_get(root, "spec.suspend"))
               ? report(TT_VIEW_WAITING, TT_STR("suspended"), message)
               : UNDECIDED;
}

static enum tt_view_state server_state(yyjson_val *root, char *message)
{
    return tt_server_is_stopped_on_request(root)
               ? report(TT_VIEW_WAITING, TT_STR("stopped"), message)
               : UNDECIDED;
}

static enum tt_view_state pausable_state(yyjson_val *root, char *message)
{
    yyjson_val *paused = tt_condition_with_status(root, "Paused", "True");
    return paused ? report_cause(TT_VIEW_WARNING, paused, message) : UNDECIDED;
}

static enum tt_view_state node_state(yyjson_val *root, char *message)
{
    yyjson_val *ready = tt_condition_find(root, "Ready");
    if (!ready_is_true(ready)) {
        return ready ? report_cause(TT_VIEW_FAILED, ready, message)
                     : report(TT_VIEW_PROGRESSING, TT_STR("has not reported yet"), message);
    }
    return yyjson_is_true(tt_json_get(root, "spec.unschedulable"))
               ? report(TT_VIEW_WAITING, TT_STR("cordoned"), message)
               : TT_VIEW_READY;
}

/* Applies the rules that only compare one field. An absent field has the value "". */
static enum tt_view_state field_state(struct tt_str group, struct tt_str kind, yyjson_val *root,
                                      char *message)
{
    static const char workflow[] = "workflow.tutti.dev", cost[] = "cost.tutti.dev";
    static const struct {
        const char *group, *kind, *path, *value;
        enum tt_view_state state;
        const char *message;
    } rules[] = {
        {"", "Event", "type", "Warning", TT_VIEW_WARNING, ""},
        {"events.k8s.io", "Event", "type", "Warning", TT_VIEW_WARNING, ""},
        {"", "PersistentVolume", "status.phase", "Failed", TT_VIEW_FAILED, "cannot be reclaimed"},
        {"", "PersistentVolumeClaim", "status.phase", "Pending", TT_VIEW_WAITING, "not bound"},
        {"", "PersistentVolumeClaim", "status.phase", "Lost", TT_VIEW_FAILED, "lost its volume"},
        {workflow, "Approval", "status.decision", "", TT_VIEW_WAITING, "waits for a decision"},
        {workflow, "Task", "status.phase", "", TT_VIEW_WAITING, "waits for a worker"},
        {workflow, "Task", "status.phase", "Running", TT_VIEW_PROGRESSING, "running"},
        {workflow, "Task", "status.phase", "Failed", TT_VIEW_FAILED, "has failed"},
        {cost, "Budget", "status.state", "AtRisk", TT_VIEW_WARNING, "may be exceeded"},
        {cost, "Budget", "status.state", "Exceeded", TT_VIEW_FAILED, "exceeded"},
        {"site.tutti.dev", "Delivery", "status.state", "Refused", TT_VIEW_FAILED, "refused"},
        {"site.tutti.dev", "Delivery", "status.state", "Held", TT_VIEW_WAITING,
         "waits for a confirmation"},
    };
    for (size_t i = 0; i < sizeof rules / sizeof *rules; i++) {
        if (tt_str_eq_c(kind, rules[i].kind) && tt_str_eq_c(group, rules[i].group) &&
            has(root, rules[i].path, rules[i].value)) {
            return report(rules[i].state, tt_str_c(rules[i].message), message);
        }
    }
    return UNDECIDED;
}

static enum tt_view_state kind_state(struct tt_str group, struct tt_str kind, yyjson_val *root,
                                     char *message)
{
    static const struct {
        const char *group, *kind; /* a NULL kind matches all */
        enum tt_view_state (*decide)(yyjson_val *root, char *message);
    } rules[] = {
        {"", "Pod", pod_state},
        {"", "Node", node_state},
        {"apps", "Deployment", workload_state},
        {"apps", "ReplicaSet", workload_state},
        {"apps", "StatefulSet", workload_state},
        {"batch", "CronJob", suspendable_state},
        {"batch", "Job", suspendable_state},
        {"delivery.tutti.dev", "GitRepository", suspendable_state},
        {"infra.tutti.dev", "Server", server_state},
        {"infra.tutti.dev", "Stack", suspendable_state},
        {"terraform.tutti.dev", NULL, pausable_state},
        {"workflow.tutti.dev", "Execution", pausable_state},
        {"workflow.tutti.dev", "StateMachine", pausable_state},
    };
    for (size_t i = 0; i < sizeof rules / sizeof *rules; i++) {
        if ((rules[i].kind == NULL || tt_str_eq_c(kind, rules[i].kind)) &&
            tt_str_eq_c(group, rules[i].group)) {
            return rules[i].decide(root, message);
        }
    }
    return field_state(group, kind, root, message);
}

/* Classifies the reason of a Ready condition that is not True. An unknown reason is a warning. */
static enum tt_view_state reason_state(struct tt_str reason)
{
    if (is_among(
            reason,
            "AwaitingApproval AwaitingResume AwaitingStart Held NoConsumer NotJoined "
            "OutOfService Paused ServerStopped Stopped Suspended Waiting WaitingForConsumers")) {
        return TT_VIEW_WAITING;
    }
    if (tt_str_ends(reason, TT_STR("Failed")) || tt_str_starts(reason, TT_STR("Invalid")) ||
        is_among(reason, "Down Error Failing Forbidden NotAllowed PlanDenied Refused Rejected "
                         "RolledBack SiteLost")) {
        return TT_VIEW_FAILED;
    }
    bool is_underway = reason.len == 0 || tt_str_ends(reason, TT_STR("ing")) ||
                       is_among(reason, "RollingBack ServerNotReady");
    return is_underway && !tt_str_ends(reason, TT_STR("Missing")) ? TT_VIEW_PROGRESSING
                                                                  : TT_VIEW_WARNING;
}

enum tt_view_state tt_view_state_of(struct tt_str group, struct tt_str kind, yyjson_val *root,
                                    char ret_message[TT_MISSING_SIZE])
{
    char missing[TT_MISSING_SIZE];
    yyjson_val *ready = tt_condition_find(root, "Ready");
    struct tt_str reason = tt_json_get_str(ready, "reason");
    ret_message[0] = '\0';
    if (tt_json_get(root, "metadata.deletionTimestamp") != NULL) {
        return tt_str_eq_c(reason, "DeleteFailed")
                   ? report_cause(TT_VIEW_FAILED, ready, ret_message)
                   : report(TT_VIEW_PROGRESSING, TT_STR("being deleted"), ret_message);
    }
    enum tt_view_state state = kind_state(group, kind, root, ret_message);
    if (state != UNDECIDED) {
        return state;
    }
    if (tt_object_is_ready(group, kind, root, missing)) {
        return TT_VIEW_READY;
    }
    state = tt_object_has_failed(group, kind, root) ? TT_VIEW_FAILED
            : ready_is_true(ready)                  ? TT_VIEW_PROGRESSING
                                                    : reason_state(reason);
    /* A description that fills its buffer may end within a character. */
    size_t size = strlen(missing);
    while (size == TT_MISSING_SIZE - 1 || (size > 0 && ((uint8_t)missing[size] & 0xc0) == 0x80)) {
        size--;
    }
    return report(state, tt_str(missing, size), ret_message);
}
