/* State machine operations, on StateMachine objects. Unsupported options (tracing, customer managed
 * keys) are rejected, never ignored. */
#include "api/stepfunctions/call.h"
#include "api/stepfunctions/request.h"

#include <openssl/evp.h>

#define MISSING "StateMachineDoesNotExist"

static bool should_publish(const struct states_call *call)
{
    return yyjson_is_true(yyjson_obj_get(call->in, "publish"));
}

/* Validates the request's optional settings. Returns false after responding with an error. */
static bool check_options(struct states_call *call)
{
    if (yyjson_is_true(tt_json_get(call->in, "tracingConfiguration.enabled"))) {
        states_fail(call, "InvalidTracingConfiguration", "tracing is not supported");
    } else if (states_text(call, "versionDescription").len > 0 && !should_publish(call)) {
        states_fail(call, "ValidationException",
                    "Version description can only be set when publish is true");
    } else {
        return states_check_description(call, states_text(call, "versionDescription"),
                                        "versionDescription") &&
               states_check_encryption(call) && states_check_logging(call);
    }
    return false;
}

/* ---- describe ---- */

static const char *type_of(yyjson_val *machine)
{
    return tt_str_eq_c(tt_json_get_str(machine, "spec.type"), "Express") ? "EXPRESS" : "STANDARD";
}

/* The revision ID is a UUID derived from the state machine's uid and generation. */
const char *states_revision(const struct states_call *call, yyjson_val *machine)
{
    uint8_t digest[EVP_MAX_MD_SIZE];
    char hex[33];
    unsigned size = 0;
    bool is_version = tt_json_get_i64(machine, "spec.version", 0) > 0;
    yyjson_val *owner = yyjson_arr_get_first(tt_json_get(machine, "metadata.ownerReferences"));
    struct tt_str uid =
        is_version ? tt_json_get_str(owner, "uid") : tt_json_get_str(machine, "metadata.uid");
    long long generation =
        tt_json_get_i64(machine, is_version ? "spec.generation" : "metadata.generation", 1);
    char *text = tt_arena_printf(call->arena, "%.*s/%lld", TT_STR_ARG(uid), generation);
    if (generation <= 1 || text == NULL ||
        EVP_Digest(text, strlen(text), digest, &size, EVP_sha256(), NULL) != 1) {
        return "";
    }
    (void)tt_hex_encode(digest, 16, hex);
    text = tt_arena_printf(call->arena, "%.8s-%.4s-%.4s-%.4s-%.12s", hex, hex + 8, hex + 12,
                           hex + 16, hex + 20);
    return text != NULL ? text : "";
}

static int64_t heaviest_version(yyjson_val *alias)
{
    size_t i, count;
    yyjson_val *route;
    int64_t max_weight = -1, version = 0;
    yyjson_arr_foreach(tt_json_get(alias, "spec.routes"), i, count, route)
    {
        int64_t weight = tt_json_get_i64(route, "weight", 0);
        if (weight > max_weight) {
            max_weight = weight;
            version = tt_json_get_i64(route, "version", 0);
        }
    }
    return version;
}

/* Responds with `result` and the members that both operations that describe `machine` return. */
static void respond_described(struct states_call *call, yyjson_val *machine, yyjson_mut_val *result)
{
    yyjson_mut_doc *doc = call->doc;
    struct tt_str definition =
        states_includes_data(call) ? tt_json_get_str(machine, "spec.definition") : TT_STR("{}");
    struct tt_str revision = tt_str_c(states_revision(call, machine));
    bool ok =
        tt_json_put_str(doc, result, TT_STR("definition"), definition) &&
        tt_json_put(doc, result, TT_STR("loggingConfiguration"), states_logging(call, machine)) &&
        tt_json_set(doc, result, "tracingConfiguration.enabled", yyjson_mut_false(doc)) &&
        tt_json_set_str(doc, result, "encryptionConfiguration.type", TT_STR("AWS_OWNED_KEY")) &&
        (revision.len == 0 || tt_json_put_str(doc, result, TT_STR("revisionId"), revision)) &&
        states_add_variable_references(call, result, definition);
    states_respond(call, ok ? result : NULL);
}

static void on_describe(struct states_call *call)
{
    yyjson_val *machine = call->out;
    if (call->http_status == 404) {
        states_fail_missing(call, MISSING);
        return;
    }
    if (call->http_status != 200) {
        states_forward_error(call);
        return;
    }
    if (call->alias.len > 0) { /* describe the version with the highest weight */
        call->version = heaviest_version(machine);
        call->alias = TT_STR("");
        states_get_target(call, NULL, on_describe);
        return;
    }
    respond_described(
        call, machine,
        TT_JSON_BUILD(call->doc,
                      "{stateMachineArn: %, name: %, status: %, roleArn: %, type: %, "
                      "description: %?, creationDate: %}",
                      TT_IN(call->arn), TT_IN(call->title),
                      TT_IN(tt_json_get(machine, "metadata.deletionTimestamp") != NULL ? "DELETING"
                                                                                       : "ACTIVE"),
                      TT_IN(tt_json_get_str(machine, "spec.roleArn")), TT_IN(type_of(machine)),
                      TT_IN(tt_json_get_str(machine, "spec.description")),
                      TT_IN(states_time(call, machine, "metadata.creationTimestamp"))));
}

static void request_machine(struct states_call *call, enum tt_http_method method,
                            yyjson_mut_val *body, void (*next)(struct states_call *call))
{
    if (states_parse_arn(call, "stateMachineArn", "stateMachine", MISSING)) {
        const struct states_subrequest request = {
            .method = method,
            .plural = "statemachines",
            .name = states_object_name(call, call->title, "statemachines"),
            .body = body,
            .next = next};
        states_send(call, &request);
    }
}

static void describe(struct states_call *call)
{
    if (!states_parse_target(call, "stateMachineArn", MISSING)) {
        return;
    }
    if (call->version > 0 || call->alias.len > 0) {
        states_get_target(call, NULL, on_describe);
    } else {
        const struct states_subrequest request = {
            .plural = "statemachines", .name = call->machine, .next = on_describe};
        states_send(call, &request);
    }
}

/* ---- create ---- */

static void respond_created(struct states_call *call)
{
    states_respond(
        call, TT_JSON_BUILD(call->doc,
                            "{stateMachineArn: %, creationDate: %, stateMachineVersionArn: %?}",
                            TT_IN(call->arn),
                            TT_IN(states_time(call, call->object, "metadata.creationTimestamp")),
                            TT_IN(states_published_arn(call))));
}

/* Publishes a version of the created state machine if requested, then responds. If this is
 * interrupted, retrying the request completes it. */
static void finish_create(struct states_call *call)
{
    call->object = call->out;
    if (should_publish(call)) {
        call->machine = call->name;
        call->generation = tt_json_get_i64(call->out, "metadata.generation", 1);
        states_publish(call, states_text(call, "versionDescription"), respond_created);
    } else {
        respond_created(call);
    }
}

/* Handles an existing state machine with the same name. Creation succeeds if it is identical. */
static void on_existing(struct states_call *call)
{
    struct tt_str type = states_text(call, "type");
    if (call->http_status != 200) {
        states_forward_error(call);
    } else if (tt_str_eq(tt_json_get_str(call->out, "spec.definition"),
                         states_text(call, "definition")) &&
               tt_str_eq_c(type.len > 0 ? type : TT_STR("STANDARD"), type_of(call->out)) &&
               states_has_logging(call, call->out)) {
        finish_create(call);
    } else {
        states_fail(call, "StateMachineAlreadyExists", "State Machine Already Exists: '%.*s'",
                    TT_STR_ARG(call->arn));
    }
}

static void on_create(struct states_call *call)
{
    if (call->http_status == 201) {
        finish_create(call);
    } else if (call->http_status == 409) {
        const struct states_subrequest request = {
            .plural = "statemachines", .name = call->name, .next = on_existing};
        states_send(call, &request);
    } else {
        states_forward_error(call);
    }
}

static void create(struct states_call *call)
{
    struct tt_str definition = states_text(call, "definition"), type = states_text(call, "type");
    call->title = states_text(call, "name");
    if (!states_check_name(call, call->title) || !check_options(call) ||
        !states_check_definition(call, definition, type)) {
        return;
    }
    call->name = states_object_name(call, call->title, "statemachines");
    call->arn = tt_workflow_arn(call->arena, "stateMachine", call->title);
    bool is_titled = !tt_str_eq(call->name, call->title);
    yyjson_mut_val *spec = TT_JSON_BUILD(
        call->doc, "{definition: %, type: %, roleArn: %?, title: %?, tags: %}", TT_IN(definition),
        TT_IN(tt_str_eq_c(type, "EXPRESS") ? "Express" : "Standard"),
        TT_IN(states_text(call, "roleArn")), TT_IN(is_titled ? call->title : TT_STR("")),
        TT_IN(states_tags(call)));
    const struct states_subrequest request = {
        .method = TT_HTTP_POST,
        .plural = "statemachines",
        .body = TT_JSON_BUILD(call->doc, "{metadata: {name: %}, spec: %}", TT_IN(call->name),
                              TT_IN(states_put_logging(call, spec))),
        .next = on_create};
    states_send(call, &request);
}

/* ---- update and delete ---- */

static void respond_updated(struct states_call *call)
{
    uint64_t now_ms = tt_clock_wall_ms(call->rq->worker->api->config.clock);
    states_respond(
        call, TT_JSON_BUILD(
                  call->doc, "{updateDate: %, revisionId: %?, stateMachineVersionArn: %?}",
                  TT_IN(states_time_ms(call, now_ms)), TT_IN(states_revision(call, call->object)),
                  TT_IN(states_published_arn(call))));
}

static void on_update(struct states_call *call)
{
    if (call->http_status != 200) {
        if (call->http_status == 404) {
            states_fail_missing(call, MISSING);
        } else {
            states_forward_error(call);
        }
        return;
    }
    call->object = call->out;
    if (should_publish(call)) {
        call->machine = states_object_name(call, call->title, "statemachines");
        call->generation = tt_json_get_i64(call->out, "metadata.generation", 1);
        states_publish(call, states_text(call, "versionDescription"), respond_updated);
    } else {
        respond_updated(call);
    }
}

static void send_update(struct states_call *call)
{
    yyjson_mut_val *spec =
        TT_JSON_BUILD(call->doc, "{definition: %?, roleArn: %?}",
                      TT_IN(states_text(call, "definition")), TT_IN(states_text(call, "roleArn")));
    spec = states_put_logging(call, spec);
    spec = states_replace_logging(call, spec) ? spec : NULL;
    request_machine(call, TT_HTTP_PATCH, TT_JSON_BUILD(call->doc, "{spec: %}", TT_IN(spec)),
                    on_update);
}

static void on_type(struct states_call *call)
{
    struct tt_str type = call->http_status == 200 ? tt_str_c(type_of(call->out)) : TT_STR("");
    if (states_check_definition(call, states_text(call, "definition"), type)) {
        send_update(call); /* the patch reports a missing state machine */
    }
}

static void update(struct states_call *call)
{
    struct tt_str definition = states_text(call, "definition");
    if (!check_options(call) ||
        (definition.len > 0 && !states_check_definition(call, definition, TT_STR("")))) {
        return;
    }
    if (definition.len == 0 && states_text(call, "roleArn").len == 0 &&
        yyjson_obj_get(call->in, "loggingConfiguration") == NULL &&
        yyjson_obj_get(call->in, "tracingConfiguration") == NULL &&
        yyjson_obj_get(call->in, "encryptionConfiguration") == NULL) {
        states_fail(call, "MissingRequiredParameter",
                    "Either the definition, the role ARN, the LoggingConfiguration, or the "
                    "TracingConfiguration must be specified");
    } else if (definition.len > 0) { /* the type restricts the definition */
        request_machine(call, TT_HTTP_GET, NULL, on_type);
    } else {
        send_update(call);
    }
}

static void delete (struct states_call *call)
{
    if (!states_parse_target(call, "stateMachineArn", MISSING)) {
        return;
    }
    if (call->version > 0 || call->alias.len > 0) { /* would delete the whole state machine */
        states_fail(call, "ValidationException",
                    "'%.*s' is a version or an alias: use DeleteStateMachineVersion or "
                    "DeleteStateMachineAlias",
                    TT_STR_ARG(call->arn));
        return;
    }
    const struct states_subrequest request = {.method = TT_HTTP_DELETE,
                                              .plural = "statemachines",
                                              .name = call->machine,
                                              .next = states_respond_deleted};
    states_send(call, &request);
}

/* ---- list ---- */

static bool add_listed(const struct states_call *call, yyjson_val *machine, yyjson_mut_val *list)
{
    struct tt_str title = tt_workflow_title(machine);
    return yyjson_mut_arr_append(
        list, TT_JSON_BUILD(call->doc, "{stateMachineArn: %, name: %, type: %, creationDate: %}",
                            TT_IN(tt_workflow_arn(call->arena, "stateMachine", title)),
                            TT_IN(title), TT_IN(type_of(machine)),
                            TT_IN(states_time(call, machine, "metadata.creationTimestamp"))));
}

static void on_list(struct states_call *call)
{
    states_respond_list(call, "stateMachines", add_listed);
}

static void list(struct states_call *call)
{
    TT_AUTO_BUF struct tt_buf query;
    tt_buf_init(&query, 4096);
    if (states_page(call, &query)) {
        const struct states_subrequest request = {
            .plural = "statemachines", .suffix = query.ptr, .next = on_list};
        states_send(call, &request);
    }
}

/* ---- DescribeStateMachineForExecution ---- */

static void on_snapshot(struct states_call *call)
{
    yyjson_val *machine = call->out;
    if (call->http_status == 404) {
        states_fail_missing(call, "ExecutionDoesNotExist");
        return;
    }
    if (call->http_status != 200) {
        states_forward_error(call);
        return;
    }
    struct tt_str title = tt_workflow_title(machine);
    respond_described(
        call, machine,
        TT_JSON_BUILD(call->doc, "{stateMachineArn: %, name: %, roleArn: %, updateDate: %}",
                      TT_IN(tt_workflow_arn(call->arena, "stateMachine", title)), TT_IN(title),
                      TT_IN(tt_json_get_str(machine, "spec.roleArn")),
                      TT_IN(states_time(call, machine, "metadata.creationTimestamp"))));
}

static void execution_found(struct states_call *call)
{
    const struct states_subrequest request = {
        .plural = "executions", .name = call->name, .suffix = "/machine", .next = on_snapshot};
    states_send(call, &request);
}

static void describe_for_execution(struct states_call *call)
{
    states_find_execution(call, "executionArn", execution_found);
}

const struct states_operation states_machine_operations[] = {
    {"CreateStateMachine", create},
    {"DescribeStateMachine", describe},
    {"DescribeStateMachineForExecution", describe_for_execution},
    {"UpdateStateMachine", update},
    {"DeleteStateMachine", delete},
    {"ListStateMachines", list},
    {"ValidateStateMachineDefinition", states_validate},
    {NULL, NULL},
};
