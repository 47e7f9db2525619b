/* Execution operations, on Execution objects.
 * Step Functions identifies an execution by state machine and name, but object names are unique per
 * namespace. If another state machine's execution has the name, the new one is stored under a name
 * derived from both. Express executions with the same name have distinct ARNs. */
#include "api/stepfunctions/call.h"

#include "base/rng.h"
#include "lib/asl/asl.h"

#include <inttypes.h>

enum { SYNC_MS_MAX = 300 * 1000 };
#define MISSING         "ExecutionDoesNotExist"
#define MACHINE_MISSING "StateMachineDoesNotExist"

/* ---- lookup ---- */

static bool is_it(const struct states_call *call)
{
    return call->http_status == 200 &&
           tt_str_eq(tt_json_get_str(call->out, "spec.stateMachine"), call->machine) &&
           tt_str_eq(tt_workflow_title(call->out), call->title);
}

static void find_heard(struct states_call *call);

static void ask_for(struct states_call *call)
{
    struct tt_str salt = call->is_second ? call->machine : TT_STR("");
    call->name = states_object_name(call, call->title, salt);
    const struct states_question question = {
        .plural = "executions", .name = call->name, .next = find_heard};
    states_ask(call, &question);
}

static void find_heard(struct states_call *call)
{
    if (is_it(call)) {
        call->object = call->out;
        call->found(call);
    } else if (call->http_status != 200 && call->http_status != 404) {
        states_refuse(call);
    } else if (!call->is_second) {
        call->is_second = true;
        ask_for(call);
    } else {
        states_missing(call, MISSING);
    }
}

void states_find_execution(struct states_call *call, const char *member,
                           void (*found)(struct states_call *call))
{
    struct tt_str machine;
    bool is_express = tt_str_starts(states_text(call, member), TT_STR(TT_ARN_PREFIX "express:"));
    if (!states_title(call, member, is_express ? "express" : "execution", MISSING)) {
        return;
    }
    (void)tt_str_cut(&call->title, ':', &machine); /* never NULL here */
    call->machine = states_object_name(call, machine, TT_STR(""));
    call->found = found;
    ask_for(call);
}

/* ---- describe ---- */

static bool is_redrivable(yyjson_val *execution)
{
    const char *status = tt_workflow_status(execution);
    return strcmp(status, "RUNNING") != 0 && strcmp(status, "SUCCEEDED") != 0;
}

/* Returns the state machine's name from the execution ARN. */
static struct tt_str machine_title(const struct states_call *call)
{
    struct tt_str rest = tt_str_skip(call->arn, sizeof TT_ARN_PREFIX - 1), machine;
    (void)tt_str_cut(&rest, ':', &machine); /* "execution" or "express" */
    (void)tt_str_cut(&rest, ':', &machine); /* never NULL here */
    return machine;
}

/* Adds the ARNs of the version and alias that started the execution. machine is the state machine's
 * title. */
static bool add_choice(const struct states_call *call, yyjson_mut_val *to, struct tt_str machine,
                       yyjson_val *execution)
{
    struct tt_str version = tt_workflow_version_arn(call->arena, machine,
                                                    tt_json_get_i64(execution, "spec.version", 0));
    struct tt_str alias =
        tt_workflow_alias_arn(call->arena, machine, tt_json_get_str(execution, "spec.alias"));
    return (version.len == 0 ||
            tt_json_put_str(call->doc, to, TT_STR("stateMachineVersionArn"), version)) &&
           (alias.len == 0 ||
            tt_json_put_str(call->doc, to, TT_STR("stateMachineAliasArn"), alias));
}

/* Returns the start date. Executions created by older servers have only whole seconds until they
 * begin. */
static yyjson_mut_val *start_date(const struct states_call *call, yyjson_val *execution)
{
    yyjson_mut_val *date = states_time(call, execution, "status.startTime");
    return date != NULL ? date : states_time(call, execution, "metadata.creationTimestamp");
}

/* Adds a member unless value is NULL. */
static bool add(const struct states_call *call, yyjson_mut_val *to, const char *name,
                yyjson_mut_val *value)
{
    return value == NULL || tt_json_put(call->doc, to, tt_str_c(name), value);
}

static yyjson_mut_val *included(const struct states_call *call, yyjson_val *value)
{
    if (value == NULL) {
        return NULL;
    }
    return TT_JSON_BUILD(call->doc, "{included: %}", TT_IN((bool)true));
}

static void tell_execution(struct states_call *call)
{
    yyjson_val *execution = call->object;
    yyjson_val *input = tt_json_get(execution, "spec.input");
    yyjson_val *output = tt_json_get(execution, "status.output");
    yyjson_mut_val *result = TT_JSON_BUILD(
        call->doc,
        "{executionArn: %, stateMachineArn: %, name: %, status: %, startDate: %, input: %, "
        "inputDetails: {included: true}, error: %?, cause: %?, redriveCount: %, redriveStatus: %}",
        TT_IN(call->arn), TT_IN(tt_workflow_arn(call->arena, "stateMachine", machine_title(call))),
        TT_IN(tt_workflow_execution_name(call->title)), TT_IN(tt_workflow_status(execution)),
        TT_IN(start_date(call, execution)),
        TT_IN(input != NULL ? states_json_text(call, input) : yyjson_mut_str(call->doc, "{}")),
        TT_IN(tt_json_get_str(execution, "status.error")),
        TT_IN(tt_json_get_str(execution, "status.cause")),
        TT_IN(tt_json_get_i64(execution, "status.redriveCount", 0)),
        TT_IN(is_redrivable(execution) ? "REDRIVABLE" : "NOT_REDRIVABLE"));
    bool is_good =
        add_choice(call, result, machine_title(call), execution) &&
        add(call, result, "stopDate", states_time(call, execution, "status.completionTime")) &&
        add(call, result, "redriveDate", states_time(call, execution, "status.redriveTime")) &&
        add(call, result, "output", output != NULL ? states_json_text(call, output) : NULL) &&
        add(call, result, "outputDetails", included(call, output));
    states_tell(call, is_good ? result : NULL);
}

static void describe(struct states_call *call)
{
    states_find_execution(call, "executionArn", tell_execution);
}

/* ---- start ---- */

static void tell_started(struct states_call *call, yyjson_val *execution)
{
    states_tell(call, TT_JSON_BUILD(call->doc, "{executionArn: %, startDate: %}", TT_IN(call->arn),
                                    TT_IN(start_date(call, execution))));
}

static bool has_same_input(const struct states_call *call)
{
    yyjson_mut_doc *own = NULL;
    struct tt_str input = states_text(call, "input");
    yyjson_val *there = tt_json_get(call->object, "spec.input");
    int r = tt_json_parse(call->arena, input.len > 0 ? input : TT_STR("{}"),
                          TT_JSON_DUPLICATES_REFUSE, NULL, &own, NULL);
    return r == TT_OK && there != NULL &&
           tt_json_equal(yyjson_mut_doc_get_root(own), yyjson_val_mut_copy(call->doc, there));
}

/* Reports whether the existing execution was started with the same version or alias. The version
 * that an alias selected does not matter. */
static bool has_same_choice(const struct states_call *call)
{
    int64_t version = tt_json_get_i64(call->object, "spec.version", 0);
    return tt_str_eq(tt_json_get_str(call->object, "spec.alias"), call->alias) &&
           (call->alias.len > 0 || version == call->version);
}

/* Handles a duplicate name. StartExecution is idempotent for a running execution with the same
 * input. */
static void already_there(struct states_call *call)
{
    if (has_same_choice(call) && has_same_input(call) &&
        strcmp(tt_workflow_status(call->object), "RUNNING") == 0) {
        tell_started(call, call->object);
    } else {
        states_fail(call, "ExecutionAlreadyExists", "Execution Already Exists: '%.*s'",
                    TT_STR_ARG(call->arn));
    }
}

static void ask_to_create(struct states_call *call);

static void taken_heard(struct states_call *call)
{
    if (is_it(call)) {
        call->object = call->out;
        already_there(call);
    } else if (call->http_status == 200 && !call->is_second) {
        call->is_second = true; /* the name is taken by another state machine */
        ask_to_create(call);
    } else {
        states_refuse(call);
    }
}

/* Starts an Express execution under a unique title, because Express names may be reused. */
static void start_another(struct states_call *call)
{
    char uuid[TT_UUID_TEXT_SIZE];
    struct tt_str machine = machine_title(call);
    tt_uuid_v4(uuid);
    char *title = tt_arena_printf(call->arena, "%.*s:%s", TT_STR_ARG(call->title), uuid);
    call->title = tt_str_c(title != NULL ? title : "");
    call->arn = tt_execution_arn(call->arena, machine, call->title);
    ask_to_create(call);
}

static void create_heard(struct states_call *call)
{
    bool is_express = tt_str_eq_c(tt_json_get_str(call->object, "spec.type"), "Express");
    if (call->http_status == 409 && is_express && tt_str_find(call->title, ':') < 0) {
        start_another(call);
    } else if (call->http_status == 409) {
        const struct states_question question = {
            .plural = "executions", .name = call->name, .next = taken_heard};
        states_ask(call, &question);
    } else if (call->http_status != 201) {
        states_refuse(call);
    } else if (call->is_sync && strcmp(tt_workflow_status(call->out), "RUNNING") != 0) {
        call->object = call->out;
        tell_execution(call);
    } else if (call->is_sync) {
        states_await_end(call, tell_execution);
    } else {
        tell_started(call, call->out);
    }
}

static void ask_to_create(struct states_call *call)
{
    yyjson_val *given = yyjson_obj_get(call->in, "input");
    struct tt_str input = given != NULL ? states_text(call, "input") : TT_STR("{}");
    yyjson_doc *doc = NULL;
    if (input.len > tt_asl_limits_default.payload_size_max) {
        states_fail(call, "ValidationException",
                    "1 validation error detected: Value at 'input' failed to satisfy constraint: "
                    "Member must have length less than or equal to %zu",
                    tt_asl_limits_default.payload_size_max);
        return;
    }
    if (tt_json_read(call->arena, input, &doc, NULL) != TT_OK) {
        states_fail(call, "InvalidExecutionInput",
                    "Invalid State Machine Execution Input: 'Invalid execution input.'");
        return;
    }
    call->name =
        states_object_name(call, call->title, call->is_second ? call->machine : TT_STR(""));
    bool is_titled = !tt_str_eq(call->name, call->title);
    yyjson_mut_val *spec =
        TT_JSON_BUILD(call->doc, "{stateMachine: %, version: %?, alias: %?, title: %?, input: %}",
                      TT_IN(call->machine), TT_IN(call->version), TT_IN(call->alias),
                      TT_IN(is_titled ? call->title : TT_STR("")), TT_IN(yyjson_doc_get_root(doc)));
    const struct states_question question = {.method = TT_HTTP_POST,
                                             .plural = "executions",
                                             .body = TT_JSON_BUILD(call->doc,
                                                                   "{metadata: {name: %}, spec: %}",
                                                                   TT_IN(call->name), TT_IN(spec)),
                                             .next = create_heard};
    states_ask(call, &question);
}

static void name_it(struct states_call *call, struct tt_str machine_title)
{
    struct tt_str name = states_text(call, "name");
    if (name.len == 0) {
        char *uuid = tt_arena_alloc(call->arena, TT_UUID_TEXT_SIZE);
        if (uuid != NULL) {
            tt_uuid_v4(uuid);
        }
        name = tt_str_c(uuid != NULL ? uuid : "");
    }
    call->title = name;
    call->arn = tt_execution_arn(call->arena, machine_title, name);
}

static void chosen_heard(struct states_call *call)
{
    bool is_there = call->http_status == 200 && states_is_of_machine(call, call->out);
    if (call->http_status != 200 && call->http_status != 404) {
        states_refuse(call);
    } else if (!is_there && !call->is_second) {
        call->is_second = true;
        states_ask_chosen(call, NULL, chosen_heard);
    } else if (!is_there) {
        states_missing(call, MACHINE_MISSING);
    } else {
        call->is_second = false;
        call->found(call);
    }
}

/* Handles the state machine lookup. The local read may be stale, so a 404 is confirmed with a
 * linearizable read. */
static void machine_heard(struct states_call *call)
{
    bool is_express = tt_str_eq_c(tt_json_get_str(call->out, "spec.type"), "Express");
    if (call->http_status == 404 && !call->is_second) {
        call->is_second = true;
        const struct states_question question = {
            .plural = "statemachines", .name = call->machine, .next = machine_heard};
        states_ask(call, &question);
    } else if (call->http_status == 404) {
        states_missing(call, MACHINE_MISSING);
    } else if (call->http_status != 200) {
        states_refuse(call);
    } else if (call->is_sync && !is_express) {
        states_fail(call, "StateMachineTypeNotSupported",
                    "This operation is not supported by this type of state machine");
    } else {
        call->object = call->out;
        call->is_second = false;
        if (call->version > 0 || call->alias.len > 0) {
            states_ask_chosen(call, STATES_NEAR, chosen_heard);
        } else {
            call->found(call);
        }
    }
}

static void ask_machine(struct states_call *call, void (*found)(struct states_call *call))
{
    if (!states_choice(call, "stateMachineArn", MACHINE_MISSING)) {
        return;
    }
    call->found = found;
    const struct states_question question = {.plural = "statemachines",
                                             .name = call->machine,
                                             .part = STATES_NEAR,
                                             .next = machine_heard};
    states_ask(call, &question);
}

static void start_named(struct states_call *call)
{
    name_it(call, call->title);
    if (states_check_name(call, call->title)) {
        ask_to_create(call);
    }
}

static void start(struct states_call *call)
{
    ask_machine(call, start_named);
}

/* ---- synchronous start ---- */

static void ended_heard(struct states_call *call);

static void look_again(struct states_call *call)
{
    const struct states_question question = {
        .plural = "executions", .name = call->name, .part = STATES_NEAR, .next = ended_heard};
    states_ask(call, &question);
}

/* Rereads the execution if it changed or the deadline passed, and otherwise keeps waiting. Most new
 * versions do not affect it. */
static int look(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct states_call *call = rq->told;
    const struct tt_item *item = tt_version_get(version, rq->key);
    uint64_t now_ms = api_now_ms(rq->worker);
    (void)err;
    if (item != NULL && item->mod_revision <= call->revision && now_ms < call->deadline_ms) {
        api_wait(rq, tt_version_revision(version), call->deadline_ms - now_ms, look);
    } else {
        look_again(call);
    }
    return TT_OK;
}

static void ended_heard(struct states_call *call)
{
    struct api_request *rq = call->rq;
    uint64_t now_ms = api_now_ms(rq->worker);
    if (call->http_status != 200) {
        states_refuse(call);
    } else if (strcmp(tt_workflow_status(call->out), "RUNNING") != 0) {
        call->object = call->out;
        call->found(call);
    } else if (now_ms >= call->deadline_ms) {
        states_fail(call, "ServiceUnavailable",
                    "the execution did not finish within 5 minutes and is still running");
    } else {
        struct tt_str revision = tt_json_get_str(call->out, "metadata.resourceVersion");
        (void)tt_str_to_u64(revision, &call->revision); /* set by the server, so always valid */
        api_wait(rq, call->revision, call->deadline_ms - now_ms, look);
    }
}

void states_await_end(struct states_call *call, void (*found)(struct states_call *call))
{
    call->found = found;
    call->deadline_ms = api_now_ms(call->rq->worker) + SYNC_MS_MAX;
    look_again(call);
}

static void start_sync(struct states_call *call)
{
    call->is_sync = true;
    start(call);
}

/* ---- stop ---- */

static void stop_heard(struct states_call *call)
{
    uint64_t now_ms = tt_clock_wall_ms(call->rq->worker->api->config.clock);
    if (call->http_status == 200) {
        states_tell(call,
                    TT_JSON_BUILD(call->doc, "{stopDate: %}", TT_IN(states_time_ms(call, now_ms))));
    } else {
        states_refuse(call);
    }
}

static void stop_found(struct states_call *call)
{
    const struct states_question question = {
        .method = TT_HTTP_PATCH,
        .plural = "executions",
        .name = call->name,
        .body = TT_JSON_BUILD(call->doc, "{spec: {stop: true, stopError: %?, stopCause: %?}}",
                              TT_IN(states_text(call, "error")), TT_IN(states_text(call, "cause"))),
        .next = stop_heard};
    states_ask(call, &question);
}

static void stop(struct states_call *call)
{
    states_find_execution(call, "executionArn", stop_found);
}

/* ---- redrive ---- */

static void redrive_heard(struct states_call *call)
{
    uint64_t now_ms = tt_clock_wall_ms(call->rq->worker->api->config.clock);
    if (call->http_status == 200) {
        states_tell(call, TT_JSON_BUILD(call->doc, "{redriveDate: %}",
                                        TT_IN(states_time_ms(call, now_ms))));
    } else {
        states_refuse(call);
    }
}

static void redrive_found(struct states_call *call)
{
    int64_t count = tt_json_get_i64(call->object, "status.redriveCount", 0);
    const struct states_question question = {
        .method = TT_HTTP_PATCH,
        .plural = "executions",
        .name = call->name,
        .body = TT_JSON_BUILD(call->doc, "{spec: {redrive: %}}", TT_IN(count + 1)),
        .next = redrive_heard};
    if (is_redrivable(call->object)) {
        states_ask(call, &question);
    } else {
        states_fail(call, "ExecutionNotRedrivable", "Execution is %s and cannot be redriven",
                    tt_workflow_status(call->object));
    }
}

static void redrive(struct states_call *call)
{
    states_find_execution(call, "executionArn", redrive_found);
}

/* ---- list ---- */

static yyjson_mut_val *listed(const struct states_call *call, yyjson_val *execution)
{
    struct tt_str title = tt_workflow_title(execution);
    yyjson_mut_val *one = TT_JSON_BUILD(
        call->doc,
        "{executionArn: %, stateMachineArn: %, name: %, status: %, startDate: %, redriveCount: %}",
        TT_IN(tt_execution_arn(call->arena, call->title, title)),
        TT_IN(tt_workflow_arn(call->arena, "stateMachine", call->title)),
        TT_IN(tt_workflow_execution_name(title)), TT_IN(tt_workflow_status(execution)),
        TT_IN(start_date(call, execution)),
        TT_IN(tt_json_get_i64(execution, "status.redriveCount", 0)));
    bool is_good =
        add_choice(call, one, call->title, execution) &&
        add(call, one, "stopDate", states_time(call, execution, "status.completionTime")) &&
        add(call, one, "redriveDate", states_time(call, execution, "status.redriveTime"));
    return is_good ? one : NULL;
}

/* Applies redriveFilter after paging, so a page may have fewer items than requested. */
static bool is_wanted(const struct states_call *call, yyjson_val *execution)
{
    struct tt_str filter = states_text(call, "redriveFilter");
    bool is_redriven = tt_json_get_i64(execution, "status.redriveCount", 0) > 0;
    return filter.len == 0 || is_redriven == tt_str_eq_c(filter, "REDRIVEN");
}

static bool add_listed(const struct states_call *call, yyjson_val *execution, yyjson_mut_val *list)
{
    return !is_wanted(call, execution) || yyjson_mut_arr_append(list, listed(call, execution));
}

static void list_heard(struct states_call *call)
{
    states_tell_list(call, "executions", add_listed);
}

/* Returns the phase for a status filter, or NULL. PENDING_REDRIVE applies only to the child
 * executions of map runs, which tutti does not create. */
static const char *phase_of(struct tt_str status)
{
    static const char *const phases[][2] = {{"RUNNING", "Running"},
                                            {"SUCCEEDED", "Succeeded"},
                                            {"FAILED", "Failed"},
                                            {"TIMED_OUT", "TimedOut"},
                                            {"ABORTED", "Aborted"}};
    for (size_t i = 0; i < sizeof phases / sizeof phases[0]; i++) {
        if (tt_str_eq_c(status, phases[i][0])) {
            return phases[i][1];
        }
    }
    return NULL;
}

/* Validates the list filters. Returns false after responding with an error. */
static bool check_filters(struct states_call *call)
{
    struct tt_str status = states_text(call, "statusFilter"),
                  redrive = states_text(call, "redriveFilter");
    bool has_status = status.len == 0 || phase_of(status) != NULL;
    bool is_good = has_status && (redrive.len == 0 || tt_str_eq_c(redrive, "REDRIVEN") ||
                                  tt_str_eq_c(redrive, "NOT_REDRIVEN"));
    if (!is_good) {
        states_fail(call, "ValidationException",
                    "Value '%.*s' at '%s' is not valid for executions of a state machine",
                    TT_STR_ARG(has_status ? redrive : status),
                    has_status ? "redriveFilter" : "statusFilter");
    }
    return is_good;
}

static void list_found(struct states_call *call)
{
    const char *phase = phase_of(states_text(call, "statusFilter"));
    TT_AUTO_BUF struct tt_buf query;
    tt_buf_init(&query, 4096);
    if (!check_filters(call) || !states_page(call, STATES_EXECUTIONS_TOKEN_MAX, &query)) {
        return;
    }
    tt_buf_printf(&query, "&newestFirst=true&fieldSelector=spec.stateMachine%%3D%.*s",
                  TT_STR_ARG(call->machine));
    if (call->version > 0) {
        tt_buf_printf(&query, "%%2Cspec.version%%3D%" PRId64, call->version);
    }
    if (call->alias.len > 0) { /* the alias exists, so it needs no escaping */
        tt_buf_printf(&query, "%%2Cspec.alias%%3D%.*s", TT_STR_ARG(call->alias));
    }
    if (phase != NULL) {
        tt_buf_printf(&query, "%%2Cstatus.phase%%3D%s", phase);
    }
    const struct states_question question = {
        .plural = "executions", .part = query.ptr, .next = list_heard};
    states_ask(call, &question);
}

static void list(struct states_call *call)
{
    ask_machine(call, list_found);
}

const struct states_operation states_execution_operations[] = {
    {"StartExecution", start},
    {"StartSyncExecution", start_sync},
    {"DescribeExecution", describe},
    {"StopExecution", stop},
    {"RedriveExecution", redrive},
    {"ListExecutions", list},
    {"GetExecutionHistory", states_tell_history},
    {NULL, NULL},
};
