/* Finds causes in the workflow kinds. A running Execution points to the Approval, Task or child
 * Execution that it waits for; those say who must act. */
#include "model/view/why/finders.h"

#include "model/kinds/workflow/lookup.h"
#include "model/object/condition.h"
#include "model/object/selector.h"

#define API TT_WORKFLOW_GROUP "/v1"

/* ---- executions ---- */

/* Reports whether an Approval, Task or Execution has no result yet. */
static bool is_open(yyjson_val *item)
{
    struct tt_str phase = tt_json_get_str(item, "status.phase");
    return tt_json_get_str(item, "status.decision").len == 0 &&
           (phase.len == 0 || tt_str_eq_c(phase, "Running"));
}

/* Points to the first open object that the Execution owns. Returns false if there is none. */
static bool find_awaited(yyjson_val *execution, const struct cause_lookup *lookup,
                         struct tt_cause *cause)
{
    static const char *const kinds[][2] = {
        {"approvals", "Approval"}, {"tasks", "Task"}, {"executions", "Execution"}};
    TT_AUTO_FREE char *own = tt_xasprintf("spec.execution=%.*s",
                                          TT_STR_ARG(tt_json_get_str(execution, "metadata.name")));
    size_t i, n, count = 0;
    for (size_t k = 0; k < sizeof kinds / sizeof kinds[0] && count == 0; k++) {
        bool is_child = strcmp(kinds[k][1], "Execution") == 0;
        yyjson_val *item,
            *items = finder_list_related(lookup, execution, API, kinds[k][0],
                                         tt_str_c(is_child ? "status.phase=Running" : own));
        yyjson_arr_foreach(items, i, n, item)
        {
            if (finder_is_owned_by(item, execution) && is_open(item) && count++ == 0) {
                cause->next = finder_sibling(execution, API, kinds[k][1],
                                             tt_json_get_str(item, "metadata.name"));
            }
        }
    }
    cause->more = count > 0 ? count - 1 : 0;
    return count > 0;
}

/* Appends `before` and the field's value, unless the field is empty. */
static void write_field(struct tt_buf *text, const char *before, yyjson_val *object,
                        const char *field)
{
    struct tt_str value = tt_json_get_str(object, field);
    tt_buf_c(text, value.len > 0 ? before : "");
    tt_buf_str(text, value);
}

static void find_in_execution(yyjson_val *execution, const struct cause_lookup *lookup,
                              struct tt_cause *cause)
{
    struct tt_str phase = tt_json_get_str(execution, "status.phase");
    yyjson_val *condition = tt_condition_find(execution, "TaskUnserved");
    /* If only a worker is missing, the Task says more. */
    struct tt_str unserved = tt_str_eq_c(tt_json_get_str(condition, "reason"), "NoWorker")
                                 ? TT_STR("")
                                 : tt_json_get_str(condition, "message");
    struct tt_buf *text = &cause->text;
    if (tt_str_eq_c(phase, "Succeeded")) {
        cause->state = "has succeeded";
    } else if (phase.len == 0) {
        tt_buf_c(text, "has not started yet");
    } else if (!tt_str_eq_c(phase, "Running")) {
        tt_buf_c(text, tt_str_eq_c(phase, "Aborted")    ? "was stopped"
                       : tt_str_eq_c(phase, "TimedOut") ? "has timed out"
                                                        : "has failed");
        write_field(text, " in the state ", execution, "status.state");
        write_field(text, ": ", execution, "status.error");
        write_field(text, ": ", execution, "status.cause");
    } else if (unserved.len > 0) {
        tt_buf_c(text, "is blocked: ");
        tt_buf_str(text, unserved);
    } else {
        tt_buf_c(text, "is waiting");
        write_field(text, " in the state ", execution, "status.state");
        if (!find_awaited(execution, lookup, cause)) {
            write_field(text, "; its next timer fires at ", execution, "status.wakeTime");
            tt_buf_printf(text, "; run \"tuttictl workflow show %.*s -n %.*s\" for its events",
                          TT_STR_ARG(tt_json_get_str(execution, "metadata.name")),
                          TT_STR_ARG(tt_json_get_str(execution, "metadata.namespace")));
        }
    }
}

/* ---- approvals and tasks ---- */

static void find_in_approval(yyjson_val *approval, const struct cause_lookup *lookup,
                             struct tt_cause *cause)
{
    struct tt_str decision = tt_json_get_str(approval, "status.decision");
    struct tt_buf *text = &cause->text;
    yyjson_val *assignee;
    size_t i, n;
    (void)lookup;
    if (decision.len > 0) {
        cause->state = tt_str_eq_c(decision, "Approved") ? "was approved" : "was rejected";
        return;
    }
    tt_buf_c(text, "is waiting for a decision");
    write_field(text, " on ", approval, "spec.title");
    yyjson_arr_foreach(tt_json_get(approval, "spec.assignees"), i, n, assignee)
    {
        tt_buf_printf(text, "%s%.*s", i == 0 ? " by " : " or ",
                      TT_STR_ARG(tt_json_str_of(assignee)));
    }
    write_field(text, " until ", approval, "spec.deadline");
    write_field(text, "; to approve it, run: tuttictl workflow approve ", approval,
                "metadata.name");
    write_field(text, " -n ", approval, "metadata.namespace");
}

static void find_in_task(yyjson_val *task, const struct cause_lookup *lookup,
                         struct tt_cause *cause)
{
    struct tt_str phase = tt_json_get_str(task, "status.phase");
    struct tt_buf *text = &cause->text;
    (void)lookup;
    if (tt_str_eq_c(phase, "Succeeded")) {
        cause->state = "has succeeded";
    } else if (tt_str_eq_c(phase, "Failed")) {
        tt_buf_c(text, "has failed");
        write_field(text, ": ", task, "status.error");
        write_field(text, ": ", task, "status.cause");
    } else if (phase.len == 0) {
        write_field(text, "no worker has claimed it: start a worker for the resource ", task,
                    "spec.resource");
        tt_buf_c(text, " (see \"tuttictl workflow worker --help\")");
    } else if (tt_json_get_str(task, "status.worker").len == 0) {
        tt_buf_c(text, "was started and is waiting for its result");
    } else {
        write_field(text, "is running on the worker ", task, "status.worker");
        write_field(text, ", whose last heartbeat was at ", task, "status.heartbeatTime");
    }
}

/* ---- definitions ---- */

static void find_in_machine(yyjson_val *machine, const struct cause_lookup *lookup,
                            struct tt_cause *cause)
{
    struct tt_str account = tt_json_get_str(machine, "spec.serviceAccountName");
    if (finder_is_missing(lookup, finder_sibling(machine, "v1", "ServiceAccount", account),
                          cause)) {
        tt_buf_c(&cause->text, "runs as a service account that does not exist");
    } else {
        tt_cause_readiness(machine, &cause->text);
    }
}

static void find_in_activity(yyjson_val *activity, const struct cause_lookup *lookup,
                             struct tt_cause *cause)
{
    TT_AUTO_FREE char *title = tt_field_selector_escape(tt_workflow_title(activity));
    TT_AUTO_FREE char *selector = tt_xasprintf("spec.resource=" TT_ARN_PREFIX "activity:%s", title);
    const struct finder_list list = {API, "tasks", "fieldSelector", tt_str_c(selector)};
    yyjson_val *tasks = NULL, *task;
    size_t i, n, count = 0;
    cause->state = "exists; its tasks run only while a worker polls it";
    (void)finder_list(lookup, activity, &list, &tasks);
    yyjson_arr_foreach(tasks, i, n, task)
    {
        if (tt_json_get_str(task, "status.phase").len == 0 && count++ == 0) {
            tt_buf_c(&cause->text, "has tasks that are waiting for a worker");
            cause->next = finder_sibling(task, API, "Task", tt_json_get_str(task, "metadata.name"));
        }
    }
    cause->more = count > 0 ? count - 1 : 0;
}

static void find_in_function(yyjson_val *function, const struct cause_lookup *lookup,
                             struct tt_cause *cause)
{
    struct tt_str secret = tt_json_get_str(function, "spec.secret");
    cause->state = "exists; whether its endpoint is reachable is unknown";
    if (finder_blocked_by(lookup, finder_sibling(function, "v1", "Secret", secret), cause)) {
        tt_buf_c(&cause->text, "cannot be called without its credentials");
    }
}

static void find_in_account(yyjson_val *account, const struct cause_lookup *lookup,
                            struct tt_cause *cause)
{
    struct tt_str secret = tt_json_get_str(account, "spec.credentialsSecretRef.name");
    cause->state = "exists; whether AWS accepts its credentials is unknown";
    if (finder_blocked_by(lookup, finder_sibling(account, "v1", "Secret", secret), cause)) {
        tt_buf_c(&cause->text, "cannot be used without its credentials");
    }
}

const struct finder finders_workflow[] = {
    {TT_WORKFLOW_GROUP, "Execution", find_in_execution, NULL},
    {TT_WORKFLOW_GROUP, "Approval", find_in_approval, NULL},
    {TT_WORKFLOW_GROUP, "Task", find_in_task, NULL},
    {TT_WORKFLOW_GROUP, "StateMachine", find_in_machine, NULL},
    {TT_WORKFLOW_GROUP, "Activity", find_in_activity, NULL},
    {TT_WORKFLOW_GROUP, "Function", find_in_function, NULL},
    {TT_WORKFLOW_GROUP, "AWSAccount", find_in_account, NULL},
    {.kind = NULL},
};
