/* Runs the task of an unmocked TestState call as a real execution, with the caller's permissions.
 * It creates an Execution whose inline definition (spec.definition) contains only the task, and
 * waits for it to end. If the client disconnects, the execution runs until its timeout. It is
 * deleted soon after it ends. A task failure is a normal TestState result; only a rejected
 * Execution is an API error. */
#include "api/stepfunctions/test_state.h"

#include "base/rng.h"
#include "lib/http/uri.h"

enum {
    TIMEOUT_S = 290, /* slightly less than the 5 minute wait */
    TTL_S = 60,
    WIRE_SIZE_MAX = 64 << 10, /* for a URL, or for all headers */
};
#define NESTED     "arn:aws:states:::states:startExecution.sync"
#define HTTP       "arn:aws:states:::http:invoke"
#define HTTP_ERROR "States.Http.StatusCode." /* followed by the HTTP status */

/* Returns a definition that only runs the task. Result processing happens later, in
 * test_state.c. */
static struct tt_str definition_of(const struct test_state *test)
{
    static const char *const kept[] = {
        "Type",           "Resource",           "InputPath",        "Parameters",
        "TimeoutSeconds", "TimeoutSecondsPath", "HeartbeatSeconds", "HeartbeatSecondsPath",
        "Credentials",    "Arguments"};
    yyjson_mut_doc *doc = test->call->doc;
    yyjson_mut_val *state = yyjson_mut_obj(doc);
    yyjson_mut_val *states = yyjson_mut_obj(doc);
    bool ok = tt_json_put(doc, state, TT_STR("End"), yyjson_mut_true(doc));
    for (size_t i = 0; i < sizeof kept / sizeof kept[0]; i++) {
        yyjson_mut_val *value = tt_json_member(test->state, tt_str_c(kept[i]));
        ok = ok && (value == NULL ||
                    tt_json_put(doc, state, tt_str_c(kept[i]), tt_json_copy(doc, value)));
    }
    if (!ok || !tt_json_put(doc, states, test->name, state)) {
        return TT_STR("");
    }
    yyjson_mut_val *machine =
        TT_JSON_BUILD(doc, "{QueryLanguage: %?, StartAt: %, TimeoutSeconds: %, States: %}",
                      TT_IN(test->is_jsonata ? "JSONata" : ""), TT_IN(test->name),
                      TT_IN((int)TIMEOUT_S), TT_IN(states));
    return machine != NULL ? test_state_json(test->call, machine) : TT_STR("");
}

static void on_end(struct states_call *call)
{
    struct test_state *test = call->test_state;
    yyjson_val *execution = call->object;
    if (strcmp(tt_workflow_status(execution), "SUCCEEDED") == 0) {
        test->result =
            tt_json_mut_str_of(states_json_text(call, tt_json_get(execution, "status.output")));
    } else {
        struct tt_str error = tt_json_get_str(execution, "status.error");
        /* The execution was stopped. */
        test->error = error.len > 0 ? error : TT_STR("States.TaskFailed");
        test->cause = tt_json_get_str(execution, "status.cause");
    }
    test->done(test);
}

static void on_create(struct states_call *call)
{
    if (call->http_status == 201) {
        states_await_end(call, on_end);
    } else {
        states_forward_error(call);
    }
}

void test_state_run_task(struct test_state *test, void (*done)(struct test_state *test))
{
    struct states_call *call = test->call;
    if (!states_may_wait(call, "ThrottlingException")) {
        return;
    }
    yyjson_mut_val *variables = test_state_object_arg(call, "variables");
    struct tt_str resource = tt_json_mut_get_str(test->state, "Resource");
    yyjson_doc *input = NULL;
    char uuid[TT_UUID_TEXT_SIZE];
    tt_uuid_v4(uuid);
    const char *name = tt_arena_printf(call->arena, "test-%s", uuid);
    int r = tt_json_read(call->arena, test->input, &input, NULL);
    call->test_state = test;
    call->name = tt_str_c(name != NULL ? name : "");
    test->done = done;
    yyjson_mut_val *spec = TT_JSON_BUILD(
        call->doc, "{stateMachine: %, definition: %, roleArn: %, input: %}", TT_IN(call->name),
        TT_IN(definition_of(test)), TT_IN(states_text(call, "roleArn")),
        TT_IN(r == TT_OK ? yyjson_doc_get_root(input) : NULL));
    bool ok = r == TT_OK && spec != NULL &&
              (variables == NULL || tt_json_put(call->doc, spec, TT_STR("variables"),
                                                tt_json_copy(call->doc, variables)));
    /* A nested execution ends with its parent, so a parent keeps the normal retention. */
    ok = ok && (tt_str_starts(resource, TT_STR(NESTED)) ||
                tt_json_put_i64(call->doc, spec, TT_STR("ttlSecondsAfterFinished"), TTL_S));
    const struct states_subrequest request = {
        .method = TT_HTTP_POST,
        .plural = "executions",
        .body = TT_JSON_BUILD(call->doc, "{metadata: {name: %}, spec: %}", TT_IN(call->name),
                              TT_IN(ok ? spec : NULL)),
        .next = on_create};
    if (request.body != NULL) {
        states_send(call, &request);
    } else {
        states_fail(call, "InvalidExecutionInput", "the input is not valid JSON or is too large");
    }
}

/* ---- HTTP task request and response ---- */

/* Returns a string as it is, and any other value as JSON. */
static struct tt_str plain(const struct test_state *test, yyjson_mut_val *value)
{
    return yyjson_mut_is_str(value) ? tt_json_mut_str_of(value)
                                    : test_state_json(test->call, value);
}

static yyjson_mut_val *url_of(const struct test_state *test, yyjson_mut_val *parameters)
{
    size_t i, count;
    yyjson_mut_val *key, *value;
    struct tt_str endpoint = tt_json_mut_get_str(parameters, "ApiEndpoint");
    char separator = tt_str_find(endpoint, '?') >= 0 ? '&' : '?';
    TT_AUTO_BUF struct tt_buf url;
    tt_buf_init(&url, WIRE_SIZE_MAX);
    tt_buf_str(&url, endpoint);
    yyjson_mut_obj_foreach(tt_json_member(parameters, TT_STR("QueryParameters")), i, count, key,
                           value)
    {
        tt_buf_char(&url, separator);
        tt_uri_encode(&url, tt_json_mut_str_of(key));
        tt_buf_char(&url, '=');
        tt_uri_encode(&url, plain(test, value));
        separator = '&';
    }
    return tt_buf_ok(&url) ? yyjson_mut_strncpy(test->call->doc, url.ptr, url.len) : NULL;
}

/* Formats headers as "[name: value, other: value]". */
static yyjson_mut_val *headers_of(const struct test_state *test, yyjson_mut_val *headers)
{
    size_t i, count;
    yyjson_mut_val *key, *value;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, WIRE_SIZE_MAX);
    tt_buf_char(&text, '[');
    yyjson_mut_obj_foreach(headers, i, count, key, value)
    {
        value = yyjson_mut_is_arr(value) ? yyjson_mut_arr_get_first(value) : value;
        tt_buf_printf(&text, "%s%.*s: ", i > 0 ? ", " : "", TT_STR_ARG(tt_json_mut_str_of(key)));
        tt_buf_str(&text, plain(test, value));
    }
    tt_buf_char(&text, ']');
    return tt_buf_ok(&text) ? yyjson_mut_strncpy(test->call->doc, text.ptr, text.len) : NULL;
}

static struct tt_str body_of(const struct test_state *test, yyjson_mut_val *value)
{
    return value != NULL ? plain(test, value) : TT_STR("");
}

/* Builds the response data. For an HTTP error, the status comes from the error name and the body
 * from the cause. */
static yyjson_mut_val *response_of(const struct test_state *test, const char *protocol)
{
    yyjson_mut_val *result = test_state_result(test);
    yyjson_mut_val *headers = headers_of(test, tt_json_member(result, TT_STR("Headers")));
    char digits[TT_U64_DIGITS_MAX];
    int64_t code = tt_json_mut_get_i64(result, "StatusCode", 0);
    struct tt_str status = tt_str(digits, tt_u64_digits((uint64_t)code, digits));
    struct tt_str body = body_of(test, tt_json_member(result, TT_STR("ResponseBody")));
    if (result == NULL) {
        status = tt_str_skip(test->error, sizeof HTTP_ERROR - 1);
        body = test->cause;
    }
    return TT_JSON_BUILD(test->call->doc, "{protocol: %, statusCode: %, headers: %, body: %?}",
                         TT_IN(protocol), TT_IN(status), TT_IN(headers), TT_IN(body));
}

bool test_state_add_http(const struct test_state *test, yyjson_mut_val *data,
                         yyjson_mut_val *parameters)
{
    yyjson_mut_doc *doc = test->call->doc;
    struct tt_str url = tt_json_mut_get_str(parameters, "ApiEndpoint");
    const char *protocol = tt_str_starts(url, TT_STR("http://")) ? "http" : "https";
    bool is_http_error = tt_str_starts(test->error, TT_STR(HTTP_ERROR));
    if (test->mock != NULL || !tt_str_eq_c(states_text(test->call, "inspectionLevel"), "TRACE") ||
        !tt_str_eq_c(tt_json_mut_get_str(test->state, "Resource"), HTTP)) {
        return true;
    }
    yyjson_mut_val *request = TT_JSON_BUILD(
        doc, "{protocol: %, method: %, url: %, headers: %, body: %?}", TT_IN(protocol),
        TT_IN(tt_json_mut_get_str(parameters, "Method")), TT_IN(url_of(test, parameters)),
        TT_IN(headers_of(test, tt_json_member(parameters, TT_STR("Headers")))),
        TT_IN(body_of(test, tt_json_member(parameters, TT_STR("RequestBody")))));
    return tt_json_put(doc, data, TT_STR("request"), request) &&
           ((test->result.len == 0 && !is_http_error) ||
            tt_json_put(doc, data, TT_STR("response"), response_of(test, protocol)));
}
