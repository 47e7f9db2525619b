/* Execution operations, on Execution objects.
 * Step Functions identifies an execution by state machine and name, but object names are unique per
 * namespace. If another state machine's execution has the name, the new one is stored under a name
 * derived from both. Express executions with the same name have distinct ARNs. */
#include "api/stepfunctions/call.h"
#include "api/stepfunctions/request.h"

#include "base/rng.h"

#include <inttypes.h>

enum {
    SYNC_MS_MAX = 300 * 1000,
    BILLED_MS = 100, /* the units in which AWS reports the cost of an Express execution */
    BILLED_MB = 64,
};
#define TRACE_HEADER    "workflow.tutti.dev/trace-header" /* annotations */
#define REDRIVE_TOKEN   "workflow.tutti.dev/redrive-token"
#define MISSING         "ExecutionDoesNotExist"
#define MACHINE_MISSING "StateMachineDoesNotExist"

/* ---- lookup ---- */

static bool is_match(const struct states_call *call)
{
    return call->http_status == 200 &&
           tt_str_eq(tt_json_get_str(call->out, "spec.stateMachine"), call->machine) &&
           tt_str_eq(tt_workflow_title(call->out), call->title);
}

static void on_find(struct states_call *call);

static void get_execution(struct states_call *call)
{
    struct tt_str salt = call->is_retry ? call->machine : TT_STR("");
    call->name = tt_workflow_object_name(call->arena, call->title, salt);
    const struct states_subrequest request = {
        .plural = "executions", .name = call->name, .next = on_find};
    states_send(call, &request);
}

static void on_find(struct states_call *call)
{
    if (is_match(call)) {
        call->object = call->out;
        call->found(call);
    } else if (call->http_status != 200 && call->http_status != 404) {
        states_forward_error(call);
    } else if (!call->is_retry) {
        call->is_retry = true;
        get_execution(call);
    } else {
        states_fail_missing(call, MISSING);
    }
}

void states_find_execution(struct states_call *call, const char *member,
                           void (*found)(struct states_call *call))
{
    struct tt_str machine;
    bool is_express = tt_str_starts(states_text(call, member), TT_STR(TT_ARN_PREFIX "express:"));
    if (!states_parse_arn(call, member, is_express ? "express" : "execution", MISSING)) {
        return;
    }
    (void)tt_str_cut(&call->title, ':', &machine); /* never NULL here */
    call->machine = states_object_name(call, machine, "statemachines");
    call->found = found;
    get_execution(call);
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
static bool add_target_arns(const struct states_call *call, yyjson_mut_val *to,
                            struct tt_str machine, yyjson_val *execution)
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

static struct tt_str annotation(yyjson_val *execution, const char *name)
{
    return tt_json_str_of(yyjson_obj_get(tt_json_get(execution, "metadata.annotations"), name));
}

/* Adds an input or output and its details. */
static bool add_payload(const struct states_call *call, yyjson_mut_val *to, const char *name,
                        const char *details, yyjson_mut_val *text)
{
    bool is_included = states_includes_data(call);
    return text == NULL ||
           (add(call, to, name, is_included ? text : NULL) &&
            add(call, to, details, TT_JSON_BUILD(call->doc, "{included: %}", TT_IN(is_included))));
}

static bool add_redrive_status(const struct states_call *call, yyjson_mut_val *to)
{
    yyjson_mut_doc *doc = call->doc;
    yyjson_val *execution = call->object;
    const char *reason = tt_arena_printf(call->arena, "Execution is %s and cannot be redriven",
                                         tt_workflow_status(execution));
    bool is_possible = is_redrivable(execution);
    return tt_json_put_i64(doc, to, TT_STR("redriveCount"),
                           tt_json_get_i64(execution, "status.redriveCount", 0)) &&
           add(call, to, "redriveDate", states_time(call, execution, "status.redriveTime")) &&
           add(call, to, "redriveStatus",
               yyjson_mut_str(doc, is_possible ? "REDRIVABLE" : "NOT_REDRIVABLE")) &&
           add(call, to, "redriveStatusReason", is_possible ? NULL : yyjson_mut_str(doc, reason));
}

/* Adds the duration, rounded up, and the smallest memory size. Nothing is billed. */
static bool add_billing_details(const struct states_call *call, yyjson_mut_val *to)
{
    uint64_t start_ms = 0, end_ms = 0;
    bool is_timed = tt_time_parse(tt_json_get_str(call->object, "status.startTime"), &start_ms) &&
                    tt_time_parse(tt_json_get_str(call->object, "status.completionTime"), &end_ms);
    uint64_t units = is_timed && end_ms > start_ms ? (end_ms - start_ms - 1) / BILLED_MS + 1 : 1;
    return add(call, to, "billingDetails",
               TT_JSON_BUILD(call->doc,
                             "{billedMemoryUsedInMB: %, billedDurationInMilliseconds: %}",
                             TT_IN((int64_t)BILLED_MB), TT_IN((int64_t)(units * BILLED_MS))));
}

static void respond_execution(struct states_call *call)
{
    yyjson_val *execution = call->object;
    yyjson_val *input = tt_json_get(execution, "spec.input");
    yyjson_val *output = tt_json_get(execution, "status.output");
    yyjson_val *status = states_includes_data(call) ? yyjson_obj_get(execution, "status") : NULL;
    yyjson_mut_val *result = TT_JSON_BUILD(
        call->doc,
        "{executionArn: %, stateMachineArn: %, name: %, status: %, startDate: %, error: %?, "
        "cause: %?, traceHeader: %?}",
        TT_IN(call->arn), TT_IN(tt_workflow_arn(call->arena, "stateMachine", machine_title(call))),
        TT_IN(tt_workflow_execution_name(call->title)), TT_IN(tt_workflow_status(execution)),
        TT_IN(start_date(call, execution)), TT_IN(tt_json_get_str(status, "error")),
        TT_IN(tt_json_get_str(status, "cause")), TT_IN(annotation(execution, TRACE_HEADER)));
    bool ok =
        add(call, result, "stopDate", states_time(call, execution, "status.completionTime")) &&
        add_payload(call, result, "input", "inputDetails",
                    input != NULL ? states_json_text(call, input)
                                  : yyjson_mut_str(call->doc, "{}")) &&
        add_payload(call, result, "output", "outputDetails",
                    output != NULL ? states_json_text(call, output) : NULL) &&
        (call->is_sync ? add_billing_details(call, result)
                       : add_target_arns(call, result, machine_title(call), execution) &&
                             add_redrive_status(call, result));
    states_respond(call, ok ? result : NULL);
}

static void describe(struct states_call *call)
{
    states_find_execution(call, "executionArn", respond_execution);
}

/* ---- start ---- */

static void respond_started(struct states_call *call, yyjson_val *execution)
{
    states_respond(call, TT_JSON_BUILD(call->doc, "{executionArn: %, startDate: %}",
                                       TT_IN(call->arn), TT_IN(start_date(call, execution))));
}

static bool has_same_input(const struct states_call *call)
{
    yyjson_mut_doc *parsed = NULL;
    struct tt_str input = states_text(call, "input");
    yyjson_val *existing = tt_json_get(call->object, "spec.input");
    int r = tt_json_parse(call->arena, input.len > 0 ? input : TT_STR("{}"),
                          TT_JSON_DUPLICATES_REJECT, NULL, &parsed, NULL);
    return r == TT_OK && existing != NULL &&
           tt_json_equal(yyjson_mut_doc_get_root(parsed), yyjson_val_mut_copy(call->doc, existing));
}

/* Reports whether the existing execution was started with the same version or alias. The version
 * that an alias selected does not matter. */
static bool has_same_target(const struct states_call *call)
{
    int64_t version = tt_json_get_i64(call->object, "spec.version", 0);
    return tt_str_eq(tt_json_get_str(call->object, "spec.alias"), call->alias) &&
           (call->alias.len > 0 || version == call->version);
}

/* Handles a duplicate name. StartExecution is idempotent for a running execution with the same
 * input. */
static void respond_existing(struct states_call *call)
{
    if (has_same_target(call) && has_same_input(call) &&
        strcmp(tt_workflow_status(call->object), "RUNNING") == 0) {
        respond_started(call, call->object);
    } else {
        states_fail(call, "ExecutionAlreadyExists", "Execution Already Exists: '%.*s'",
                    TT_STR_ARG(call->arn));
    }
}

static void send_create(struct states_call *call);

static void on_existing(struct states_call *call)
{
    if (is_match(call)) {
        call->object = call->out;
        respond_existing(call);
    } else if (call->http_status == 200 && !call->is_retry) {
        call->is_retry = true; /* the name is taken by another state machine */
        send_create(call);
    } else {
        states_forward_error(call);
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
    send_create(call);
}

static void on_create(struct states_call *call)
{
    bool is_express = tt_str_eq_c(tt_json_get_str(call->object, "spec.type"), "Express");
    if (call->http_status == 409 && is_express && tt_str_find(call->title, ':') < 0) {
        start_another(call);
    } else if (call->http_status == 409) {
        const struct states_subrequest request = {
            .plural = "executions", .name = call->name, .next = on_existing};
        states_send(call, &request);
    } else if (call->http_status != 201) {
        states_forward_error(call);
    } else if (call->is_sync && strcmp(tt_workflow_status(call->out), "RUNNING") != 0) {
        call->object = call->out;
        respond_execution(call);
    } else if (call->is_sync) {
        states_await_end(call, respond_execution);
    } else {
        respond_started(call, call->out);
    }
}

/* Sets the annotation `name` of `object` to the request's member `member`, if it has one. Returns
 * the object, or NULL if out of memory. */
static yyjson_mut_val *annotate(const struct states_call *call, yyjson_mut_val *object,
                                const char *name, const char *member)
{
    struct tt_str value = states_text(call, member);
    yyjson_mut_val *annotations = value.len > 0 ? yyjson_mut_obj(call->doc) : NULL;
    return value.len == 0 || (tt_json_put_str(call->doc, annotations, tt_str_c(name), value) &&
                              tt_json_set(call->doc, object, "metadata.annotations", annotations))
               ? object
               : NULL;
}

static void send_create(struct states_call *call)
{
    yyjson_val *given = yyjson_obj_get(call->in, "input");
    struct tt_str input = given != NULL ? states_text(call, "input") : TT_STR("{}");
    yyjson_doc *doc = NULL;
    if (tt_json_read(call->arena, input, &doc, NULL) != TT_OK) {
        states_fail(call, "InvalidExecutionInput",
                    "Invalid State Machine Execution Input: 'Invalid execution input.'");
        return;
    }
    call->name = tt_workflow_object_name(call->arena, call->title,
                                         call->is_retry ? call->machine : TT_STR(""));
    bool is_titled = !tt_str_eq(call->name, call->title);
    yyjson_mut_val *spec =
        TT_JSON_BUILD(call->doc, "{stateMachine: %, version: %?, alias: %?, title: %?, input: %}",
                      TT_IN(call->machine), TT_IN(call->version), TT_IN(call->alias),
                      TT_IN(is_titled ? call->title : TT_STR("")), TT_IN(yyjson_doc_get_root(doc)));
    const struct states_subrequest request = {
        .method = TT_HTTP_POST,
        .plural = "executions",
        .body = annotate(call,
                         TT_JSON_BUILD(call->doc, "{metadata: {name: %}, spec: %}",
                                       TT_IN(call->name), TT_IN(spec)),
                         TRACE_HEADER, "traceHeader"),
        .next = on_create};
    states_send(call, &request);
}

static void assign_name(struct states_call *call, struct tt_str machine_title)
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

static void on_target(struct states_call *call)
{
    bool exists = call->http_status == 200 && states_is_owned(call, call->out);
    if (call->http_status != 200 && call->http_status != 404) {
        states_forward_error(call);
    } else if (!exists && !call->is_retry) {
        call->is_retry = true;
        states_get_target(call, NULL, on_target);
    } else if (!exists) {
        states_fail_missing(call, MACHINE_MISSING);
    } else {
        call->is_retry = false;
        call->found(call);
    }
}

/* Handles the state machine lookup. The local read may be stale, so a 404 is confirmed with a
 * linearizable read. */
static void on_machine(struct states_call *call)
{
    bool is_express = tt_str_eq_c(tt_json_get_str(call->out, "spec.type"), "Express");
    if (call->http_status == 404 && !call->is_retry) {
        call->is_retry = true;
        const struct states_subrequest request = {
            .plural = "statemachines", .name = call->machine, .next = on_machine};
        states_send(call, &request);
    } else if (call->http_status == 404) {
        states_fail_missing(call, MACHINE_MISSING);
    } else if (call->http_status != 200) {
        states_forward_error(call);
    } else if (call->is_sync && !is_express) {
        states_fail(call, "StateMachineTypeNotSupported",
                    "This operation is not supported by this type of state machine");
    } else {
        call->object = call->out;
        call->is_retry = false;
        if (call->version > 0 || call->alias.len > 0) {
            states_get_target(call, STATES_LOCAL_READ, on_target);
        } else {
            call->found(call);
        }
    }
}

static void get_machine(struct states_call *call, void (*found)(struct states_call *call))
{
    if (!states_parse_target(call, "stateMachineArn", MACHINE_MISSING)) {
        return;
    }
    call->found = found;
    const struct states_subrequest request = {.plural = "statemachines",
                                              .name = call->machine,
                                              .suffix = STATES_LOCAL_READ,
                                              .next = on_machine};
    states_send(call, &request);
}

static void start_named(struct states_call *call)
{
    assign_name(call, call->title);
    if (states_check_name(call, call->title)) {
        if (call->is_sync) {
            start_another(call);
        } else {
            send_create(call);
        }
    }
}

static void start(struct states_call *call)
{
    get_machine(call, start_named);
}

/* ---- synchronous start ---- */

static void on_poll(struct states_call *call);

static void poll_execution(struct states_call *call)
{
    const struct states_subrequest request = {
        .plural = "executions", .name = call->name, .suffix = STATES_LOCAL_READ, .next = on_poll};
    states_send(call, &request);
}

/* Rereads the execution if it changed or the deadline passed, and otherwise keeps waiting. Most new
 * versions do not affect it. */
static int on_store_change(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct states_call *call = rq->dialect_op;
    const struct tt_item *item = tt_version_get(version, rq->key);
    uint64_t now_ms = api_now_ms(rq->worker);
    (void)err;
    if (item != NULL && item->mod_revision <= call->revision && now_ms < call->deadline_ms) {
        api_wait(rq, tt_version_revision(version), call->deadline_ms - now_ms, on_store_change);
    } else {
        poll_execution(call);
    }
    return TT_OK;
}

static void on_poll(struct states_call *call)
{
    struct api_request *rq = call->rq;
    uint64_t now_ms = api_now_ms(rq->worker);
    if (call->http_status != 200) {
        states_forward_error(call);
    } else if (strcmp(tt_workflow_status(call->out), "RUNNING") != 0) {
        call->object = call->out;
        call->found(call);
    } else if (now_ms >= call->deadline_ms) {
        states_fail(call, "ServiceUnavailable",
                    "the execution did not finish within 5 minutes and is still running");
    } else {
        struct tt_str revision = tt_json_get_str(call->out, "metadata.resourceVersion");
        (void)tt_str_to_u64(revision, &call->revision); /* set by the server, so always valid */
        api_wait(rq, call->revision, call->deadline_ms - now_ms, on_store_change);
    }
}

void states_await_end(struct states_call *call, void (*found)(struct states_call *call))
{
    call->found = found;
    call->deadline_ms = api_now_ms(call->rq->worker) + SYNC_MS_MAX;
    poll_execution(call);
}

static void start_sync(struct states_call *call)
{
    call->is_sync = true;
    if (states_may_wait(call, "ThrottlingException")) {
        start(call);
    }
}

/* ---- stop ---- */

static void on_stop(struct states_call *call)
{
    uint64_t now_ms = tt_clock_wall_ms(call->rq->worker->api->config.clock);
    if (call->http_status == 200) {
        states_respond(
            call, TT_JSON_BUILD(call->doc, "{stopDate: %}", TT_IN(states_time_ms(call, now_ms))));
    } else {
        states_forward_error(call);
    }
}

static void stop_found(struct states_call *call)
{
    const struct states_subrequest request = {
        .method = TT_HTTP_PATCH,
        .plural = "executions",
        .name = call->name,
        .body = TT_JSON_BUILD(call->doc, "{spec: {stop: true, stopError: %?, stopCause: %?}}",
                              TT_IN(states_text(call, "error")), TT_IN(states_text(call, "cause"))),
        .next = on_stop};
    yyjson_mut_val *end = states_time(call, call->object, "status.completionTime");
    if (end != NULL && tt_json_get_i64(call->object, "spec.redrive", 0) <=
                           tt_json_get_i64(call->object, "status.redriveCount", 0)) {
        states_respond(call, TT_JSON_BUILD(call->doc, "{stopDate: %}", TT_IN(end)));
    } else {
        states_send(call, &request);
    }
}

static void stop(struct states_call *call)
{
    states_find_execution(call, "executionArn", stop_found);
}

/* ---- redrive ---- */

static void on_redrive(struct states_call *call)
{
    uint64_t now_ms = tt_clock_wall_ms(call->rq->worker->api->config.clock);
    if (call->http_status == 200) {
        states_respond(call, TT_JSON_BUILD(call->doc, "{redriveDate: %}",
                                           TT_IN(states_time_ms(call, now_ms))));
    } else {
        states_forward_error(call);
    }
}

static void redrive_found(struct states_call *call)
{
    int64_t count = tt_json_get_i64(call->object, "status.redriveCount", 0);
    const struct states_subrequest request = {
        .method = TT_HTTP_PATCH,
        .plural = "executions",
        .name = call->name,
        .body = annotate(call, TT_JSON_BUILD(call->doc, "{spec: {redrive: %}}", TT_IN(count + 1)),
                         REDRIVE_TOKEN, "clientToken"),
        .next = on_redrive};
    struct tt_str token = states_text(call, "clientToken");
    yyjson_mut_val *date = states_time(call, call->object, "status.redriveTime");
    if (token.len > 0 && tt_str_eq(token, annotation(call->object, REDRIVE_TOKEN)) &&
        date != NULL && tt_json_get_i64(call->object, "spec.redrive", 0) <= count) {
        states_respond(call, TT_JSON_BUILD(call->doc, "{redriveDate: %}", TT_IN(date)));
    } else if (is_redrivable(call->object)) {
        states_send(call, &request);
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

static yyjson_mut_val *list_item(const struct states_call *call, yyjson_val *execution)
{
    struct tt_str title = tt_workflow_title(execution);
    yyjson_mut_val *item = TT_JSON_BUILD(
        call->doc,
        "{executionArn: %, stateMachineArn: %, name: %, status: %, startDate: %, redriveCount: %}",
        TT_IN(tt_execution_arn(call->arena, call->title, title)),
        TT_IN(tt_workflow_arn(call->arena, "stateMachine", call->title)),
        TT_IN(tt_workflow_execution_name(title)), TT_IN(tt_workflow_status(execution)),
        TT_IN(start_date(call, execution)),
        TT_IN(tt_json_get_i64(execution, "status.redriveCount", 0)));
    bool ok = add_target_arns(call, item, call->title, execution) &&
              add(call, item, "stopDate", states_time(call, execution, "status.completionTime")) &&
              add(call, item, "redriveDate", states_time(call, execution, "status.redriveTime"));
    return ok ? item : NULL;
}

/* Applies redriveFilter after paging, so a page may have fewer items than requested. */
static bool matches_redrive_filter(const struct states_call *call, yyjson_val *execution)
{
    struct tt_str filter = states_text(call, "redriveFilter");
    bool is_redriven = tt_json_get_i64(execution, "status.redriveCount", 0) > 0;
    return filter.len == 0 || is_redriven == tt_str_eq_c(filter, "REDRIVEN");
}

static bool add_listed(const struct states_call *call, yyjson_val *execution, yyjson_mut_val *list)
{
    return !matches_redrive_filter(call, execution) ||
           yyjson_mut_arr_append(list, list_item(call, execution));
}

static void on_list(struct states_call *call)
{
    states_respond_list(call, "executions", add_listed);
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
    bool ok = has_status && (redrive.len == 0 || tt_str_eq_c(redrive, "REDRIVEN") ||
                             tt_str_eq_c(redrive, "NOT_REDRIVEN"));
    if (!ok) {
        states_fail(call, "ValidationException",
                    "Value '%.*s' at '%s' is not valid for executions of a state machine",
                    TT_STR_ARG(has_status ? redrive : status),
                    has_status ? "redriveFilter" : "statusFilter");
    }
    return ok;
}

static void list_found(struct states_call *call)
{
    const char *phase = phase_of(states_text(call, "statusFilter"));
    TT_AUTO_BUF struct tt_buf query;
    tt_buf_init(&query, 4096);
    if (!check_filters(call) || !states_page(call, &query)) {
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
    const struct states_subrequest request = {
        .plural = "executions", .suffix = query.ptr, .next = on_list};
    states_send(call, &request);
}

static void list(struct states_call *call)
{
    get_machine(call, list_found);
}

const struct states_operation states_execution_operations[] = {
    {"StartExecution", start},
    {"StartSyncExecution", start_sync},
    {"DescribeExecution", describe},
    {"StopExecution", stop},
    {"RedriveExecution", redrive},
    {"ListExecutions", list},
    {"GetExecutionHistory", states_get_history},
    {NULL, NULL},
};
