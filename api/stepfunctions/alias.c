/* Alias operations, on StateMachineAlias objects. This file validates an alias with Step Functions'
 * errors; admission checks that its versions exist. */
#include "api/stepfunctions/call.h"

#include <inttypes.h>

enum { TRIES_MAX = 10, NAME_MAX_SIZE = 80, ROUTES_MAX = 2, WEIGHT_TOTAL = 100 };
#define MISSING "ResourceNotFound"
#define PATTERN "^(?=.*[a-zA-Z_\\-\\.])[a-zA-Z0-9_\\-\\.]+$"

static void request_alias(struct states_call *call, enum tt_http_method method,
                          yyjson_mut_val *body, void (*next)(struct states_call *call))
{
    const struct states_subrequest request = {
        .method = method,
        .plural = "statemachinealiases",
        .name = tt_workflow_alias_name(call->arena, call->machine, call->alias),
        .body = body,
        .next = next};
    states_send(call, &request);
}

static bool read_arn(struct states_call *call)
{
    bool ok = states_parse_target(call, "stateMachineAliasArn", MISSING);
    if (ok && call->alias.len == 0) {
        states_fail(call, "ValidationException", "'%.*s' is not a state machine alias",
                    TT_STR_ARG(call->arn));
    }
    return ok && call->alias.len > 0;
}

/* ---- routing configuration ---- */

static bool reject_routing(struct states_call *call, const char *what)
{
    states_fail(call, "ValidationException", "Invalid routing configuration: %s", what);
    return false;
}

/* Validates and appends one route. All routes must refer to the same state machine. */
static bool add_route(struct states_call *call, yyjson_val *item, yyjson_mut_val *routes)
{
    struct tt_str arn = tt_json_get_str(item, "stateMachineVersionArn");
    struct tt_str prefix = TT_STR(TT_ARN_PREFIX "stateMachine:");
    int64_t weight = tt_json_get_i64(item, "weight", -1);
    if (!tt_str_starts(arn, TT_STR("arn:"))) {
        states_fail(call, "InvalidArn", "Invalid Arn: 'Invalid ARN prefix: %.*s'", TT_STR_ARG(arn));
        return false;
    }
    const struct tt_workflow_target target =
        tt_workflow_target(tt_str_starts(arn, prefix) ? tt_str_skip(arn, prefix.len) : arn);
    if (target.version == 0 || target.title.len == 0) {
        states_fail(call, "ValidationException",
                    "Routing configuration must contain state machine version ARNs. Received: "
                    "[%.*s]",
                    TT_STR_ARG(arn));
        return false;
    }
    if (call->title.len > 0 && !tt_str_eq(call->title, target.title)) {
        return reject_routing(call, "all versions must belong to the same state machine");
    }
    if (weight < 0 || weight > WEIGHT_TOTAL) {
        return reject_routing(call, "weights must be between 0 and 100");
    }
    call->title = target.title;
    return yyjson_mut_arr_append(routes, TT_JSON_BUILD(call->doc, "{version: %, weight: %}",
                                                       TT_IN(target.version), TT_IN(weight))) ||
           reject_routing(call, "the request is too large");
}

/* Parses routingConfiguration. Returns NULL after responding with an error. */
static yyjson_mut_val *read_routes(struct states_call *call)
{
    yyjson_val *given = yyjson_obj_get(call->in, "routingConfiguration"), *item;
    yyjson_mut_val *routes = yyjson_mut_arr(call->doc);
    size_t i, count = yyjson_arr_size(given);
    int64_t sum = 0;
    if (count == 0 || count > ROUTES_MAX) {
        states_fail(call, "ValidationException",
                    "1 validation error detected: Value at 'routingConfiguration' failed to "
                    "satisfy constraint: Member must have length between 1 and %d",
                    ROUTES_MAX);
        return NULL;
    }
    yyjson_arr_foreach(given, i, count, item)
    {
        if (!add_route(call, item, routes)) {
            return NULL;
        }
        sum += tt_json_get_i64(item, "weight", 0);
    }
    if (sum != WEIGHT_TOTAL) {
        (void)reject_routing(call, "the weights must add up to 100");
        return NULL;
    }
    if (count > 1 && tt_json_mut_get_i64(yyjson_mut_arr_get(routes, 0), "version", 0) ==
                         tt_json_mut_get_i64(yyjson_mut_arr_get(routes, 1), "version", 0)) {
        (void)reject_routing(call, "the versions must be distinct");
        return NULL;
    }
    return routes;
}

/* ---- create ---- */

static void send_create(struct states_call *call);

static void respond_created(struct states_call *call)
{
    struct tt_str arn = tt_workflow_alias_arn(call->arena, call->title, call->alias);
    states_respond(
        call, TT_JSON_BUILD(call->doc, "{stateMachineAliasArn: %, creationDate: %}", TT_IN(arn),
                            TT_IN(states_time(call, call->out, "metadata.creationTimestamp"))));
}

static bool is_same(struct states_call *call)
{
    yyjson_val *existing = tt_json_get(call->out, "spec.routes");
    return tt_str_eq(tt_json_get_str(call->out, "spec.description"),
                     states_text(call, "description")) &&
           tt_json_equal(call->routes, yyjson_val_mut_copy(call->doc, existing));
}

/* Handles an existing alias with the same name. Creation succeeds if the alias is identical. */
static void on_existing(struct states_call *call)
{
    if (call->http_status == 404 && ++call->tries < TRIES_MAX) {
        send_create(call);
    } else if (call->http_status != 200) {
        states_forward_error(call);
    } else if (states_await_removal(call, send_create)) {
        return;
    } else if (is_same(call)) {
        respond_created(call);
    } else {
        states_fail(call, "ConflictException",
                    "Failed to create alias because an alias with the same name and a different "
                    "routing configuration already exists.");
    }
}

static void on_create(struct states_call *call)
{
    if (call->http_status == 201) {
        respond_created(call);
    } else if (call->http_status == 409) {
        request_alias(call, TT_HTTP_GET, NULL, on_existing);
    } else if (call->http_status == 413) {
        states_fail(call, "ServiceQuotaExceededException", "%.*s",
                    TT_STR_ARG(tt_json_get_str(call->out, "message")));
    } else {
        states_forward_error(call);
    }
}

static void send_create(struct states_call *call)
{
    yyjson_mut_val *spec = TT_JSON_BUILD(
        call->doc, "{stateMachine: %, title: %, description: %?, routes: %}", TT_IN(call->machine),
        TT_IN(call->alias), TT_IN(states_text(call, "description")),
        TT_IN(tt_json_copy(call->doc, call->routes)));
    struct tt_str name = tt_workflow_alias_name(call->arena, call->machine, call->alias);
    const struct states_subrequest request = {
        .method = TT_HTTP_POST,
        .plural = "statemachinealiases",
        .body =
            TT_JSON_BUILD(call->doc, "{metadata: {name: %}, spec: %}", TT_IN(name), TT_IN(spec)),
        .next = on_create};
    states_send(call, &request);
}

static void on_machine(struct states_call *call)
{
    if (call->http_status == 200) {
        call->object = call->out;
        send_create(call);
    } else if (call->http_status == 404) {
        call->arn = tt_workflow_arn(call->arena, "stateMachine", call->title);
        states_fail_missing(call, MISSING);
    } else {
        states_forward_error(call);
    }
}

static bool check_name(struct states_call *call, struct tt_str name)
{
    if (name.len > NAME_MAX_SIZE) {
        states_fail(call, "ValidationException",
                    "1 validation error detected: Value '%.*s' at 'name' failed to satisfy "
                    "constraint: Member must have length less than or equal to %d",
                    TT_STR_ARG(name), NAME_MAX_SIZE);
        return false;
    }
    if (!tt_workflow_is_alias(name)) {
        states_fail(call, "ValidationException",
                    "1 validation error detected: Value '%.*s' at 'name' failed to satisfy "
                    "constraint: Member must satisfy regular expression pattern: " PATTERN,
                    TT_STR_ARG(name));
        return false;
    }
    return true;
}

static void create(struct states_call *call)
{
    call->alias = states_text(call, "name");
    if (!check_name(call, call->alias) ||
        !states_check_description(call, states_text(call, "description"), "description") ||
        (call->routes = read_routes(call)) == NULL) {
        return;
    }
    call->machine = states_object_name(call, call->title, "statemachines");
    const struct states_subrequest request = {
        .plural = "statemachines", .name = call->machine, .next = on_machine};
    states_send(call, &request);
}

/* ---- describe, update, delete ---- */

static void on_describe(struct states_call *call)
{
    size_t i, count;
    yyjson_val *route;
    yyjson_mut_val *routes = yyjson_mut_arr(call->doc);
    if (call->http_status == 404) {
        states_fail_missing(call, MISSING);
        return;
    }
    if (call->http_status != 200) {
        states_forward_error(call);
        return;
    }
    yyjson_arr_foreach(tt_json_get(call->out, "spec.routes"), i, count, route)
    {
        struct tt_str arn =
            tt_workflow_version_arn(call->arena, call->title, tt_json_get_i64(route, "version", 0));
        yyjson_mut_val *item =
            TT_JSON_BUILD(call->doc, "{stateMachineVersionArn: %, weight: %}", TT_IN(arn),
                          TT_IN(tt_json_get_i64(route, "weight", 0)));
        if (!yyjson_mut_arr_append(routes, item)) {
            states_respond(call, NULL);
            return;
        }
    }
    states_respond(
        call, TT_JSON_BUILD(call->doc,
                            "{stateMachineAliasArn: %, name: %, description: %?, "
                            "routingConfiguration: %, creationDate: %, updateDate: %}",
                            TT_IN(call->arn), TT_IN(call->alias),
                            TT_IN(tt_json_get_str(call->out, "spec.description")), TT_IN(routes),
                            TT_IN(states_time(call, call->out, "metadata.creationTimestamp")),
                            TT_IN(states_time(call, call->out, "status.updateTime"))));
}

static void describe(struct states_call *call)
{
    if (read_arn(call)) {
        request_alias(call, TT_HTTP_GET, NULL, on_describe);
    }
}

static void on_update(struct states_call *call)
{
    if (call->http_status == 200) {
        states_respond(call,
                       TT_JSON_BUILD(call->doc, "{updateDate: %}",
                                     TT_IN(states_time(call, call->out, "status.updateTime"))));
    } else if (call->http_status == 404) {
        states_fail(call, MISSING, "Request references a resource that does not exist.");
    } else {
        states_forward_error(call);
    }
}

static void update(struct states_call *call)
{
    yyjson_val *description = yyjson_obj_get(call->in, "description");
    yyjson_mut_val *routes = NULL, *spec = yyjson_mut_obj(call->doc);
    if (!read_arn(call) ||
        !states_check_description(call, states_text(call, "description"), "description")) {
        return;
    }
    if (yyjson_obj_get(call->in, "routingConfiguration") != NULL) {
        routes = read_routes(call);
        if (routes == NULL) {
            return;
        }
    } else if (description == NULL) {
        states_fail(call, "ValidationException",
                    "Either the description or the routingConfiguration must be specified");
        return;
    }
    bool ok = (description == NULL || tt_json_put_str(call->doc, spec, TT_STR("description"),
                                                      states_text(call, "description"))) &&
              (routes == NULL || tt_json_put(call->doc, spec, TT_STR("routes"), routes));
    request_alias(call, TT_HTTP_PATCH,
                  TT_JSON_BUILD(call->doc, "{spec: %}", TT_IN(ok ? spec : NULL)), on_update);
}

static void delete (struct states_call *call)
{
    if (read_arn(call)) {
        request_alias(call, TT_HTTP_DELETE, NULL, states_respond_deleted);
    }
}

/* ---- list ---- */

/* Reports whether an alias belongs to the state machine and, if call->version is set, routes to
 * that version. */
static bool is_listed(const struct states_call *call, yyjson_val *alias)
{
    size_t i, count;
    yyjson_val *route;
    bool is_routed = call->version == 0;
    yyjson_arr_foreach(tt_json_get(alias, "spec.routes"), i, count, route)
    {
        is_routed = is_routed || tt_json_get_i64(route, "version", 0) == call->version;
    }
    return is_routed && states_is_owned(call, alias);
}

static bool add_listed(const struct states_call *call, yyjson_val *alias, yyjson_mut_val *list)
{
    struct tt_str arn =
        tt_workflow_alias_arn(call->arena, call->title, tt_json_get_str(alias, "spec.title"));
    return !is_listed(call, alias) ||
           yyjson_mut_arr_append(
               list,
               TT_JSON_BUILD(call->doc, "{stateMachineAliasArn: %, creationDate: %}", TT_IN(arn),
                             TT_IN(states_time(call, alias, "metadata.creationTimestamp"))));
}

static void on_list(struct states_call *call)
{
    states_respond_list(call, "stateMachineAliases", add_listed);
}

static void list_found(struct states_call *call)
{
    TT_AUTO_BUF struct tt_buf query;
    tt_buf_init(&query, 4096);
    if (call->http_status == 404) {
        states_fail_missing(call, "StateMachineDoesNotExist");
    } else if (call->http_status != 200) {
        states_forward_error(call);
    } else if (states_page(call, &query)) {
        call->object = call->out;
        tt_buf_printf(&query, "&fieldSelector=spec.stateMachine%%3D%.*s",
                      TT_STR_ARG(call->machine));
        const struct states_subrequest request = {
            .plural = "statemachinealiases", .suffix = query.ptr, .next = on_list};
        states_send(call, &request);
    }
}

static void list(struct states_call *call)
{
    if (!states_parse_target(call, "stateMachineArn", "StateMachineDoesNotExist")) {
        return;
    }
    if (call->alias.len > 0) {
        states_fail_missing(call, "StateMachineDoesNotExist");
    } else {
        const struct states_subrequest request = {
            .plural = "statemachines", .name = call->machine, .next = list_found};
        states_send(call, &request);
    }
}

const struct states_operation states_alias_operations[] = {
    {"CreateStateMachineAlias", create}, {"DescribeStateMachineAlias", describe},
    {"UpdateStateMachineAlias", update}, {"DeleteStateMachineAlias", delete},
    {"ListStateMachineAliases", list},   {NULL, NULL},
};
