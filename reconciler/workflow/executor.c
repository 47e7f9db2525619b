/* Selects the executor of a task by its resource. Except for object tasks, a backing object
 * represents the task and reports the result in its status.
 *
 *   approval                                        a person, through an Approval
 *   arn:aws:states:::states:startExecution[.sync]   another state machine, as an Execution
 *   object:create, object:apply, object:delete      this controller (object_task.c)
 *   anything else                                   a worker, through a Task
 *
 * A child Execution of a .sync task is owned by its parent and is stopped and deleted with it. Any
 * other child is independent. With .waitForTaskToken, a Task holds the token, and a second record
 * with the same number starts the child. */
#include "lib/json/build.h"
#include "model/kinds/workflow/lookup.h"
#include "model/kinds/workflow/resource.h"
#include "reconciler/workflow/step.h"

enum {
    NAME_KEPT = 40, /* of the parent's name; a name must be a DNS label */
};
#define NESTED      "arn:aws:states:::states:startExecution"
#define CALLBACK    ".waitForTaskToken"
#define MACHINE_ARN TT_ARN_PREFIX "stateMachine:"
#define ACTIVITY    TT_ARN_PREFIX "activity:"

static const struct {
    const char *kind, *plural; /* of the backing object */
} executors[] = {
    {"Task", "tasks"}, {"Approval", "approvals"}, {"Execution", "executions"}, {"Object", NULL}};
enum { WORKER, APPROVER, MACHINE, BUILTIN };

static size_t executor_of(struct tt_str resource)
{
    struct tt_str rest = tt_str_skip(resource, sizeof NESTED - 1);
    bool is_nested = tt_str_starts(resource, TT_STR(NESTED)) &&
                     (rest.len == 0 || tt_str_eq_c(rest, ".sync") || tt_str_eq_c(rest, ".sync:2"));
    if (tt_object_task_action(resource).len > 0) {
        return BUILTIN;
    }
    return is_nested ? MACHINE : tt_str_eq_c(resource, "approval") ? APPROVER : WORKER;
}

static bool is_sync_resource(struct tt_str resource)
{
    return tt_str_starts(resource, TT_STR(NESTED ".sync"));
}

bool executor_is_independent(yyjson_mut_val *task)
{
    return tt_str_eq_c(tt_json_mut_get_str(task, "kind"), "Execution") &&
           !tt_str_starts(tt_json_mut_get_str(task, "sync"), TT_STR(".sync"));
}

/* Returns the executor of a task record. */
static size_t recorded_executor(yyjson_mut_val *task)
{
    struct tt_str kind = tt_json_mut_get_str(task, "kind");
    size_t i = BUILTIN;
    while (i > WORKER && !tt_str_eq_c(kind, executors[i].kind)) {
        i--;
    }
    return i;
}

const char *executor_kind(yyjson_mut_val *task)
{
    return executors[recorded_executor(task)].kind;
}

bool executor_is_builtin(yyjson_mut_val *task)
{
    return recorded_executor(task) == BUILTIN;
}

struct tt_object_ref executor_ref(const struct execution_step *step, yyjson_mut_val *task)
{
    if (executor_is_builtin(task)) {
        return object_task_ref(step, task);
    }
    return (struct tt_object_ref){.group = TT_STR(WORKFLOW_GROUP),
                                  .resource = tt_str_c(executors[recorded_executor(task)].plural),
                                  .ns = step->view.ref.ns,
                                  .name = tt_json_mut_get_str(task, "name")};
}

/* Returns the object name of the state machine or activity `title`, by the same rule as the API. */
static struct tt_str stored_name(const struct execution_step *step, const char *plural,
                                 struct tt_str title)
{
    struct tt_str derived = tt_workflow_object_name(step->pass->arena, title, TT_STR(""));
    struct tt_object_ref ref = {TT_STR(WORKFLOW_GROUP), tt_str_c(plural), step->view.ref.ns,
                                derived};
    struct tt_view view;
    if (tt_str_eq(derived, title) || !tt_workflow_is_object_name(title) ||
        tt_pass_get(step->pass, &ref, &view, NULL) != TT_OK || view.item != NULL) {
        return derived;
    }
    ref.name = title;
    return tt_pass_get(step->pass, &ref, &view, NULL) == TT_OK && view.item != NULL ? title
                                                                                    : derived;
}

bool executor_has_activity(void *context, struct tt_str resource)
{
    const struct execution_step *step = context;
    if (!tt_str_starts(resource, TT_STR(ACTIVITY))) {
        return true;
    }
    const struct tt_object_ref ref = {
        .group = TT_STR(WORKFLOW_GROUP),
        .resource = TT_STR("activities"),
        .ns = step->view.ref.ns,
        .name = stored_name(step, "activities", tt_str_skip(resource, sizeof ACTIVITY - 1))};
    struct tt_view view;
    return tt_pass_get(step->pass, &ref, &view, NULL) != TT_OK || view.item != NULL;
}

/* ---- backing objects ---- */

/* Copies a Task's input. An HTTP task's InvocationConfig becomes Authentication, its older name, so
 * that one member selects the Secret that is authorized, audited and used. */
static yyjson_mut_val *task_input(yyjson_mut_doc *doc, const struct tt_asl_task *task)
{
    yyjson_mut_val *input = tt_json_copy(doc, task->input);
    yyjson_mut_val *config = tt_json_member(input, TT_STR("InvocationConfig"));
    if (config == NULL || !tt_str_eq_c(task->resource, "arn:aws:states:::http:invoke") ||
        tt_json_member(input, TT_STR("Authentication")) != NULL) {
        return input;
    }
    (void)tt_json_remove(input, TT_STR("InvocationConfig")); /* known to exist */
    return tt_json_put(doc, input, TT_STR("Authentication"), tt_json_copy(doc, config)) ? input
                                                                                        : NULL;
}

static yyjson_mut_val *task_spec(const struct execution_step *step, const struct tt_asl_task *task,
                                 struct tt_str deadline)
{
    yyjson_mut_doc *doc = step->object.doc;
    return TT_JSON_BUILD(
        doc,
        "{execution: %, state: %, resource: %, number: %, input: %, token: %, roleArn: %?, "
        "deadline: %?}",
        TT_IN(step->view.ref.name), TT_IN(task->state), TT_IN(task->resource),
        TT_IN((int64_t)task->number), TT_IN(task_input(doc, task)), TT_IN(task->token),
        TT_IN(task->role), TT_IN(deadline));
}

static struct tt_str serialize(const struct execution_step *step, yyjson_mut_val *val);

static bool add_assignee(const struct execution_step *step, yyjson_mut_val *list,
                         yyjson_mut_val *val)
{
    struct tt_str name = yyjson_mut_is_str(val) ? tt_json_mut_str_of(val) : serialize(step, val);
    return yyjson_mut_arr_add_strncpy(step->object.doc, list, name.ptr, name.len);
}

/* Returns the assignees as a list of names, or NULL if the arena is full. An empty list lets anyone
 * decide, so a value that is not a list becomes one name instead of being dropped. */
static yyjson_mut_val *assignees_of(const struct execution_step *step, yyjson_mut_val *input)
{
    yyjson_mut_val *given = tt_json_member(input, TT_STR("assignees")), *item;
    yyjson_mut_val *list = yyjson_mut_arr(step->object.doc);
    size_t i, count;
    bool ok = given == NULL || yyjson_mut_is_arr(given) || add_assignee(step, list, given);
    yyjson_mut_arr_foreach(given, i, count, item)
    {
        ok = ok && add_assignee(step, list, item);
    }
    return ok ? list : NULL;
}

static yyjson_mut_val *approval_spec(const struct execution_step *step,
                                     const struct tt_asl_task *task, struct tt_str deadline)
{
    yyjson_mut_doc *doc = step->object.doc;
    yyjson_mut_val *list = assignees_of(step, task->input);
    return TT_JSON_BUILD(doc,
                         "{execution: %, state: %, title: %?, reason: %?, assignees: %, input: %,"
                         " deadline: %?}",
                         TT_IN(step->view.ref.name), TT_IN(task->state),
                         TT_IN(tt_json_mut_get_str(task->input, "title")),
                         TT_IN(tt_json_mut_get_str(task->input, "reason")), TT_IN(list),
                         TT_IN(tt_json_copy(doc, task->input)), TT_IN(deadline));
}

/* Parses the child's StateMachineArn. */
static struct tt_workflow_target choice_of(const struct tt_asl_task *task)
{
    struct tt_str arn = tt_json_mut_get_str(task->input, "StateMachineArn");
    return tt_workflow_target(
        tt_str_starts(arn, TT_STR(MACHINE_ARN)) ? tt_str_skip(arn, sizeof MACHINE_ARN - 1) : arn);
}

static struct tt_str machine_of(const struct execution_step *step, const struct tt_asl_task *task)
{
    return stored_name(step, "statemachines", choice_of(task).title);
}

/* Returns the child execution's title. Express executions may share a name, so a UUID is appended,
 * as clients expect. */
static struct tt_str title_of(const struct execution_step *step, const struct tt_asl_task *task)
{
    struct tt_arena *arena = step->pass->arena;
    struct tt_str name = tt_json_mut_get_str(task->input, "Name");
    const struct tt_object_ref ref =
        tt_workflow_machine(arena, step->view.ref.ns, machine_of(step, task), 0);
    struct tt_view machine;
    char uuid[TT_UUID_TEXT_SIZE];
    if (!tt_workflow_is_title(name)) {
        return TT_STR(""); /* absent, or the task fails (argument_error) */
    }
    if (tt_pass_get(step->pass, &ref, &machine, NULL) != TT_OK ||
        !tt_str_eq_c(tt_view_str(&machine, "spec.type"), "Express")) {
        return name;
    }
    tt_rng_uuid(&step->pass->rng, uuid);
    const char *title = tt_arena_printf(arena, "%.*s:%s", TT_STR_ARG(name), uuid);
    return title != NULL ? tt_str_c(title) : name;
}

/* Returns the child's input. As in the StartExecution API, a string is the JSON that it contains.
 * Returns NULL if that JSON is invalid. */
static yyjson_mut_val *child_input(const struct execution_step *step,
                                   const struct tt_asl_task *task)
{
    yyjson_mut_val *input = tt_json_member(task->input, TT_STR("Input"));
    yyjson_mut_doc *parsed = NULL;
    if (yyjson_mut_is_str(input)) {
        int r = tt_json_parse(step->pass->arena, tt_json_mut_str_of(input),
                              TT_JSON_DUPLICATES_REJECT, NULL, &parsed, NULL);
        return r == TT_OK ? tt_json_copy(step->object.doc, yyjson_mut_doc_get_root(parsed)) : NULL;
    }
    return input != NULL ? tt_json_copy(step->object.doc, input) : yyjson_mut_obj(step->object.doc);
}

/* Returns the error with which StartExecution would reject the task's arguments, or "". */
static const char *argument_error(const struct tt_asl_task *task, yyjson_mut_val *spec)
{
    struct tt_str name = tt_json_mut_get_str(task->input, "Name");
    if (name.len > 0 && !tt_workflow_is_title(name)) {
        return "StepFunctions.InvalidNameException";
    }
    return tt_json_member(spec, TT_STR("input")) == NULL
               ? "StepFunctions.InvalidExecutionInputException"
               : "";
}

/* Builds the spec of a child Execution. An independent one is not nested, and has the retention
 * period of its own state machine. */
static yyjson_mut_val *execution_spec(const struct execution_step *step,
                                      const struct tt_asl_task *task, struct tt_str title)
{
    yyjson_mut_doc *doc = step->object.doc;
    yyjson_mut_val *input = child_input(step, task);
    const struct tt_workflow_target choice = choice_of(task);
    bool is_sync = is_sync_resource(task->resource);
    int64_t ttl_s = tt_view_i64(&step->view, "spec.ttlSecondsAfterFinished", -1);
    yyjson_mut_val *spec = TT_JSON_BUILD(
        doc, "{stateMachine: %, version: %?, alias: %?, title: %?, depth: %?, outermost: %}",
        TT_IN(machine_of(step, task)), TT_IN(choice.version), TT_IN(choice.alias), TT_IN(title),
        TT_IN((int64_t)(is_sync ? tt_view_i64(&step->view, "spec.depth", 0) + 1 : 0)),
        TT_IN(step_root_name(&step->view)));
    bool ok = (input == NULL || tt_json_put(doc, spec, TT_STR("input"), input)) &&
              (!is_sync || ttl_s < 0 ||
               tt_json_put_i64(doc, spec, TT_STR("ttlSecondsAfterFinished"), ttl_s));
    return ok ? spec : NULL;
}

/* Whether a name is unused, taken by another execution, or taken by the one with this title. */
enum name_use { FREE, OTHER_OWNER, SAME };
static enum name_use look_up(const struct execution_step *step, struct tt_str name,
                             struct tt_str machine, struct tt_str title)
{
    const struct tt_object_ref ref = {.group = TT_STR(WORKFLOW_GROUP),
                                      .resource = TT_STR("executions"),
                                      .ns = step->view.ref.ns,
                                      .name = name};
    struct tt_view view;
    if (tt_pass_get(step->pass, &ref, &view, NULL) != TT_OK || view.item == NULL) {
        return FREE;
    }
    return tt_str_eq(tt_view_str(&view, "spec.stateMachine"), machine) &&
                   tt_str_eq(tt_workflow_title(view.root), title)
               ? SAME
               : OTHER_OWNER;
}

/* Returns the object name for an execution title by the same rule as the API, so that an existing
 * execution is found. */
static struct tt_str name_for_title(const struct execution_step *step, struct tt_str machine,
                                    struct tt_str title)
{
    struct tt_arena *arena = step->pass->arena;
    struct tt_str name = tt_workflow_object_name(arena, title, TT_STR("")),
                  other = tt_workflow_object_name(arena, title, machine);
    enum name_use use = look_up(step, name, machine, title);
    return use == OTHER_OWNER || (use == FREE && look_up(step, other, machine, title) == SAME)
               ? other
               : name;
}

static const char *name_of(const struct execution_step *step, const struct tt_asl_task *task,
                           size_t executor, struct tt_str title)
{
    struct tt_str prefix = tt_journal_task_prefix(&step->object),
                  uid = tt_str_head(tt_view_uid(&step->view), 8);
    struct tt_arena *arena = step->pass->arena;
    if (executor == MACHINE && title.len > 0) {
        struct tt_str name = name_for_title(step, machine_of(step, task), title);
        return tt_arena_printf(arena, "%.*s", TT_STR_ARG(name));
    }
    if (executor == MACHINE) {
        struct tt_str head = tt_str_head(step->view.ref.name, NAME_KEPT);
        return tt_arena_printf(arena, "%.*s-%.*s-%llu", TT_STR_ARG(head), TT_STR_ARG(uid),
                               (unsigned long long)task->number);
    }
    return tt_arena_printf(arena, "%.*s-%llu", TT_STR_ARG(prefix),
                           (unsigned long long)task->number);
}

static yyjson_mut_val *record_of(const struct execution_step *step, const struct tt_asl_task *task,
                                 size_t executor)
{
    yyjson_mut_doc *doc = step->object.doc;
    char text[TT_TIME_TEXT_SIZE];
    size_t size = task->deadline_ms > 0 ? tt_time_format(task->deadline_ms, text) : 0;
    if (executor == BUILTIN) {
        return object_task_record(step, task);
    }
    struct tt_str title = executor == MACHINE ? title_of(step, task) : TT_STR("");
    yyjson_mut_val *spec = executor == WORKER     ? task_spec(step, task, tt_str(text, size))
                           : executor == APPROVER ? approval_spec(step, task, tt_str(text, size))
                                                  : execution_spec(step, task, title);
    const char *name = name_of(step, task, executor, title);
    struct tt_str sync =
        tt_str_skip(task->resource, executor == MACHINE ? sizeof NESTED - 1 : SIZE_MAX);
    struct tt_str machine = executor == MACHINE ? choice_of(task).title : TT_STR("");
    const char *invalid = executor == MACHINE ? argument_error(task, spec) : "";
    return TT_JSON_BUILD(
        doc, "{number: %, name: %, kind: %, sync: %?, machine: %?, invalid: %?, make: %}",
        TT_IN((int64_t)task->number), TT_IN(name), TT_IN(executors[executor].kind), TT_IN(sync),
        TT_IN(machine), TT_IN(invalid), TT_IN(spec));
}

bool executor_record(const struct execution_step *step, const struct tt_asl_task *task)
{
    yyjson_mut_doc *doc = step->object.doc;
    yyjson_mut_val *record = record_of(step, task, executor_of(task->resource));
    if (!yyjson_mut_arr_append(step->tasks, record)) {
        return false;
    }
    /* The Task comes first, so that it exists before the child can use the token. */
    return !tt_str_eq_c(task->resource, NESTED CALLBACK) ||
           (tt_json_put(doc, record, TT_STR("started"), yyjson_mut_true(doc)) &&
            yyjson_mut_arr_append(step->tasks, record_of(step, task, MACHINE)));
}

/* ---- results ---- */

/* Reports whether the object has the recorded uid. Otherwise a user who may create such objects
 * could substitute one and forge the result. Records from older servers have no uid. */
static bool has_recorded_uid(yyjson_mut_val *task, const struct tt_view *view)
{
    struct tt_str uid = tt_json_mut_get_str(task, "uid");
    return uid.len == 0 || tt_str_eq(uid, tt_view_uid(view));
}

static struct tt_str serialize(const struct execution_step *step, yyjson_mut_val *val)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_OBJECT_SIZE_MAX);
    if (val == NULL) {
        return TT_STR("null");
    }
    tt_json_mut_write(&text, val);
    char *copy = tt_buf_ok(&text) ? tt_arena_strndup(step->pass->arena, text.ptr, text.len) : NULL;
    return copy != NULL ? tt_str(copy, text.len) : TT_STR("null");
}

struct tt_str step_json(const struct execution_step *step, yyjson_val *val)
{
    return serialize(step, val != NULL ? yyjson_val_mut_copy(step->object.doc, val) : NULL);
}

static bool fail(struct tt_asl_signal *signal, struct tt_str error, struct tt_str cause)
{
    signal->kind = TT_ASL_TASK_FAILED;
    signal->error = error;
    signal->cause = cause;
    return true;
}

static bool begin(const struct execution_step *step, yyjson_mut_val *task,
                  struct tt_asl_signal *signal)
{
    signal->kind = TT_ASL_TASK_STARTED;
    return tt_json_member(task, TT_STR("started")) == NULL &&
           tt_json_put(step->object.doc, task, TT_STR("started"),
                       yyjson_mut_true(step->object.doc));
}

static bool poll_worker(const struct execution_step *step, yyjson_mut_val *task,
                        const struct tt_view *view, struct tt_asl_signal *signal)
{
    yyjson_mut_doc *doc = step->object.doc;
    struct tt_str phase = tt_view_str(view, "status.phase");
    struct tt_str heartbeat = tt_view_str(view, "status.heartbeatTime");
    signal->worker = step_text(view, "status.worker");
    if ((tt_str_eq_c(phase, "Running") || signal->worker.ptr != NULL) &&
        begin(step, task, signal)) {
        return true; /* a result, if any, is read next */
    }
    yyjson_val *submission = tt_json_get(view->root, "status.submission");
    if (submission != NULL && tt_json_member(task, TT_STR("submitted")) == NULL) {
        signal->kind = TT_ASL_TASK_SUBMITTED;
        signal->output = step_json(step, submission);
        return tt_json_put(doc, task, TT_STR("submitted"), yyjson_mut_true(doc));
    }
    if (tt_str_eq_c(phase, "Succeeded")) {
        signal->kind = TT_ASL_TASK_SUCCEEDED;
        signal->output = step_json(step, tt_json_get(view->root, "status.output"));
        return true;
    }
    if (tt_str_eq_c(phase, "Failed")) {
        return fail(signal, step_text(view, "status.error"), step_text(view, "status.cause"));
    }
    signal->kind = TT_ASL_TASK_HEARTBEAT;
    return heartbeat.len > 0 && !tt_str_eq(heartbeat, tt_json_mut_get_str(task, "heartbeat")) &&
           tt_json_put_str(doc, task, TT_STR("heartbeat"), heartbeat);
}

static bool poll_approval(const struct execution_step *step, const struct tt_view *view,
                          struct tt_asl_signal *signal)
{
    struct tt_str decision = tt_view_str(view, "status.decision");
    struct tt_str by = tt_view_str(view, "status.by"),
                  comment = tt_view_str(view, "status.comment");
    if (tt_str_eq_c(decision, "Rejected")) {
        const char *cause =
            tt_arena_printf(step->pass->arena, "rejected by %.*s%s%.*s", TT_STR_ARG(by),
                            comment.len > 0 ? ": " : "", TT_STR_ARG(comment));
        return fail(signal, TT_STR("Rejected"), tt_str_c(cause != NULL ? cause : ""));
    }
    signal->kind = TT_ASL_TASK_SUCCEEDED;
    signal->output =
        serialize(step, TT_JSON_BUILD(step->object.doc, "{decision: %, by: %, comment: %}",
                                      TT_IN(decision), TT_IN(by), TT_IN(comment)));
    return decision.len > 0;
}

static int64_t time_of(const struct tt_view *view, const char *field)
{
    uint64_t ms = 0;
    (void)tt_time_parse(tt_view_str(view, field), &ms); /* written by this controller */
    return (int64_t)ms;
}

/* Returns the start time, or the creation time for a not yet started Execution of an older
 * server. */
static int64_t start_of(const struct tt_view *view)
{
    int64_t start_ms = time_of(view, "status.startTime");
    return start_ms > 0 ? start_ms : time_of(view, "metadata.creationTimestamp");
}

/* Returns a payload as a JSON string for .sync and as a value for .sync:2. */
static struct tt_json_in payload(const struct execution_step *step, yyjson_mut_val *task,
                                 yyjson_val *value)
{
    return value != NULL && tt_str_eq_c(tt_json_mut_get_str(task, "sync"), ".sync")
               ? tt_json_in_text(step_json(step, value))
               : tt_json_in_copy(value);
}

/* Returns the title of the child's state machine. */
static struct tt_str machine_title(yyjson_mut_val *task, const struct tt_view *view)
{
    struct tt_str machine = tt_json_mut_get_str(task, "machine");
    return machine.len > 0 ? machine : tt_view_str(view, "spec.stateMachine");
}

/* Builds the StartExecution response. */
static struct tt_str start_response(const struct execution_step *step, yyjson_mut_val *task,
                                    const struct tt_view *view)
{
    return serialize(
        step, TT_JSON_BUILD(step->object.doc, "{ExecutionArn: %, StartDate: %}",
                            TT_IN(tt_execution_arn(step->pass->arena, machine_title(task, view),
                                                   tt_workflow_title(view->root))),
                            TT_IN(start_of(view))));
}

/* Builds the DescribeExecution response, which Step Functions uses as the task result. */
static struct tt_str describe(const struct execution_step *step, yyjson_mut_val *task,
                              const struct tt_view *view)
{
    yyjson_mut_doc *doc = step->object.doc;
    struct tt_arena *arena = step->pass->arena;
    struct tt_str title = tt_workflow_title(view->root), machine = machine_title(task, view);
    struct tt_str arn = tt_execution_arn(arena, machine, title);
    yyjson_val *output = tt_json_get(view->root, "status.output");
    yyjson_mut_val *out = TT_JSON_BUILD(
        doc,
        "{ExecutionArn: %, StartDate: %, Name: %, StateMachineArn: %, StateMachineVersionArn: %?, "
        "StateMachineAliasArn: %?, Status: %, StopDate: %, "
        "Input: %?, InputDetails: {Included: true}, Output: %?, Error: %?, Cause: %?}",
        TT_IN(arn), TT_IN(start_of(view)), TT_IN(tt_workflow_execution_name(title)),
        TT_IN(tt_workflow_arn(arena, "stateMachine", machine)),
        TT_IN(tt_workflow_version_arn(arena, machine, tt_view_i64(view, "spec.version", 0))),
        TT_IN(tt_workflow_alias_arn(arena, machine, tt_view_str(view, "spec.alias"))),
        TT_IN(tt_workflow_status(view->root)), TT_IN(time_of(view, "status.completionTime")),
        payload(step, task, tt_json_get(view->root, "spec.input")), payload(step, task, output),
        TT_IN(tt_view_str(view, "status.error")), TT_IN(tt_view_str(view, "status.cause")));
    bool ok = output == NULL || tt_json_put(doc, out, TT_STR("OutputDetails"),
                                            TT_JSON_BUILD(doc, "{Included: %}", TT_IN((bool)true)));
    return serialize(step, ok ? out : NULL);
}

static bool submit(const struct execution_step *step, yyjson_mut_val *task,
                   const struct tt_view *view, struct tt_asl_signal *signal)
{
    signal->kind = TT_ASL_TASK_SUBMITTED;
    signal->output = start_response(step, task, view);
    return tt_json_member(task, TT_STR("submitted")) == NULL &&
           tt_json_put(step->object.doc, task, TT_STR("submitted"),
                       yyjson_mut_true(step->object.doc));
}

bool executor_keep_response(const struct execution_step *step, yyjson_mut_val *task,
                            yyjson_mut_val *child)
{
    struct tt_str title = tt_json_mut_get_str(child, "spec.title");
    struct tt_str arn = tt_execution_arn(step->pass->arena, tt_json_mut_get_str(task, "machine"),
                                         title.len > 0 ? title : tt_json_mut_get_str(task, "name"));
    uint64_t start_ms = step->pass->now_ms;
    (void)tt_time_parse(tt_json_mut_get_str(child, "status.startTime"), &start_ms); /* optional */
    return tt_json_put(step->object.doc, task, TT_STR("response"),
                       TT_JSON_BUILD(step->object.doc, "{ExecutionArn: %, StartDate: %}",
                                     TT_IN(arn), TT_IN((int64_t)start_ms)));
}

/* Reports the start of an independent child from its record, because the child may be gone. */
static bool poll_independent(const struct execution_step *step, yyjson_mut_val *task,
                             struct tt_asl_signal *signal)
{
    yyjson_mut_doc *doc = step->object.doc;
    bool by_token = tt_json_mut_get_str(task, "sync").len > 0;
    if (begin(step, task, signal)) {
        return true;
    }
    signal->kind = by_token ? TT_ASL_TASK_SUBMITTED : TT_ASL_TASK_SUCCEEDED;
    signal->output = serialize(step, tt_json_member(task, TT_STR("response")));
    return tt_json_member(task, TT_STR("drop")) == NULL &&
           tt_json_put(doc, task, TT_STR("drop"), yyjson_mut_true(doc));
}

static bool poll_child(const struct execution_step *step, yyjson_mut_val *task,
                       const struct tt_view *view, struct tt_asl_signal *signal)
{
    struct tt_str kind, name, uid, phase = tt_view_str(view, "status.phase");
    if (!has_recorded_uid(task, view) || !tt_view_controller(view, &kind, &name, &uid) ||
        !tt_str_eq(uid, tt_view_uid(&step->view))) {
        return fail(signal, TT_STR("StepFunctions.ExecutionAlreadyExistsException"),
                    TT_STR("an execution with this name already exists"));
    }
    bool is_sync = !executor_is_independent(task); /* older servers own independent children too */
    if (begin(step, task, signal) || (is_sync && submit(step, task, view, signal))) {
        return true; /* a result, if any, is read next */
    }
    if (is_sync && (phase.len == 0 || tt_str_eq_c(phase, "Running"))) {
        return false;
    }
    if (is_sync && !tt_str_eq_c(phase, "Succeeded")) {
        return fail(signal, TT_STR("States.TaskFailed"), describe(step, task, view));
    }
    signal->kind = TT_ASL_TASK_SUCCEEDED;
    signal->output = is_sync ? describe(step, task, view) : start_response(step, task, view);
    return true;
}

bool executor_poll(const struct execution_step *step, yyjson_mut_val *task,
                   const struct tt_view *view, struct tt_asl_signal *signal)
{
    if (executor_is_builtin(task)) {
        return object_task_poll(step, task, view, signal);
    }
    if (tt_json_member(task, TT_STR("response")) != NULL) {
        return poll_independent(step, task, signal);
    }
    if (tt_json_member(task, TT_STR("invalid")) != NULL) {
        return fail(signal, tt_json_mut_get_str(task, "invalid"),
                    TT_STR("Name must have 1 to 80 characters without spaces or reserved "
                           "punctuation, and an Input that is a string must contain JSON"));
    }
    if (tt_json_member(task, TT_STR("refused")) != NULL) {
        return fail(signal, TT_STR("StepFunctions.ExecutionLimitExceeded"),
                    TT_STR("too many executions that descend from one execution are running"));
    }
    if (tt_json_member(task, TT_STR("machineMissing")) != NULL) {
        struct tt_arena *arena = step->pass->arena;
        struct tt_str arn =
            tt_workflow_arn(arena, "stateMachine", tt_json_mut_get_str(task, "machine"));
        const char *cause =
            tt_arena_printf(arena, "State Machine Does Not Exist: '%.*s'", TT_STR_ARG(arn));
        return fail(signal, TT_STR("StepFunctions.StateMachineDoesNotExistException"),
                    tt_str_c(cause != NULL ? cause : ""));
    }
    if (view->item == NULL) {
        return fail(signal, TT_STR("States.TaskFailed"),
                    TT_STR("the task's backing object was deleted before the task finished"));
    }
    if (recorded_executor(task) != MACHINE && !has_recorded_uid(task, view)) {
        return fail(signal, TT_STR("States.TaskFailed"),
                    TT_STR("another object has the name of the task's backing object"));
    }
    switch (recorded_executor(task)) {
    case APPROVER:
        return poll_approval(step, view, signal);
    case MACHINE:
        return poll_child(step, task, view, signal);
    default:
        return poll_worker(step, task, view, signal);
    }
}

/* ---- cancellation ---- */

int executor_cancel(const struct execution_step *step, yyjson_mut_val *task,
                    const struct tt_view *view, struct tt_err *err)
{
    struct tt_object object;
    struct tt_str uid, name, kind;
    if (executor_is_builtin(task)) {
        return object_task_end(step, task, view, err);
    }
    if (!has_recorded_uid(task, view)) {
        return TT_OK; /* leave the object unchanged */
    }
    if (recorded_executor(task) != MACHINE) {
        return tt_pass_delete(step->pass, view, -1, err);
    }
    bool is_child =
        tt_view_controller(view, &kind, &name, &uid) && tt_str_eq(uid, tt_view_uid(&step->view));
    bool has_ended = tt_view_str(view, "status.completionTime").len > 0;
    if (!is_child || has_ended || executor_is_independent(task)) {
        return TT_OK; /* kept as a record, or runs independently */
    }
    int r = tt_pass_edit(step->pass, view, &object, err);
    if (r == TT_OK &&
        !tt_json_set(object.doc, object.root, "spec.stop", yyjson_mut_true(object.doc))) {
        r = TT_FAIL(err, TT_ETOOLARGE, "stop execution: memory limit exceeded");
    }
    return r == TT_OK ? tt_pass_update(step->pass, view, &object, TT_PART_MAIN, err) : r;
}
