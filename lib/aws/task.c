/* Interprets the resource of an AWS service task with the tables in integrations.c. Errors have the
 * names that Step Functions gives them, because Retry and Catch match on them. */
#include "lib/aws/task.h"

#include "lib/json/build.h"

enum { TEXT_SIZE_MAX = 32 << 10 }; /* of a cause, as in Step Functions */

/* Reports whether `word` is in the space-separated list. */
static bool is_one_of(struct tt_str word, const char *list)
{
    struct tt_str rest = tt_str_c(list), one;
    while (word.len > 0 && tt_str_cut(&rest, ' ', &one)) {
        if (tt_str_eq(word, one)) {
            return true;
        }
    }
    return false;
}

/* ---- resources ---- */

static bool cut_suffix(struct tt_str *text, const char *suffix)
{
    bool has_suffix = tt_str_ends(*text, tt_str_c(suffix));
    text->len -= has_suffix ? strlen(suffix) : 0;
    return has_suffix;
}

/* Parses "sqs:sendMessage". */
static bool parse_integration(struct tt_str text, struct tt_aws_task *task)
{
    const struct aws_integration *integration = aws_integrations;
    const struct aws_action *action = aws_actions;
    struct tt_str name = TT_STR(""), rest = text;
    (void)tt_str_cut(&rest, ':', &name); /* without a colon, no action matches */
    while (integration->name != NULL && !tt_str_eq_c(name, integration->name)) {
        integration++;
    }
    while (action->name != NULL && !tt_str_eq_c(text, action->name)) {
        action++;
    }
    task->integration = integration;
    task->action = action->name != NULL ? action : NULL;
    task->service = tt_str_c(action->service != NULL ? action->service : integration->service);
    task->operation = action->operation != NULL ? tt_str_c(action->operation) : rest;
    task->is_function = tt_str_eq_c(name, "lambda");
    return is_one_of(rest, integration->actions) && (!task->is_sync || action->poll != NULL);
}

bool tt_aws_task_parse(struct tt_str resource, struct tt_aws_task *ret_task)
{
    struct tt_str rest = resource, parts[5] = {0}; /* arn, partition, service, region, account */
    *ret_task = (struct tt_aws_task){.resource = resource};
    if (!tt_str_starts(resource, TT_STR("arn:aws"))) {
        return false;
    }
    for (size_t i = 0; i < 5; i++) {
        (void)tt_str_cut(&rest, ':', &parts[i]); /* missing parts stay empty */
    }
    if (tt_str_eq_c(parts[2], "lambda") && tt_str_starts(rest, TT_STR("function:"))) {
        ret_task->is_function_arn = true;
        return parse_integration(TT_STR("lambda:invoke"), ret_task);
    }
    if (!tt_str_eq_c(parts[2], "states")) {
        return false;
    }
    ret_task->is_callback = cut_suffix(&rest, ".waitForTaskToken");
    ret_task->is_sync = !ret_task->is_callback && cut_suffix(&rest, ".sync");
    if (!tt_str_starts(rest, TT_STR("aws-sdk:"))) {
        return parse_integration(rest, ret_task);
    }
    ret_task->operation = tt_str_skip(rest, sizeof "aws-sdk:" - 1);
    return tt_str_cut(&ret_task->operation, ':', &ret_task->service) &&
           ret_task->operation.len > 0 && !ret_task->is_sync;
}

static bool is_optimized(const struct tt_aws_task *task, const char *name)
{
    return task->integration != NULL && strcmp(task->integration->name, name) == 0;
}

bool tt_aws_task_is_known(const struct tt_aws_task *task)
{
    return task->is_function || is_optimized(task, "apigateway") ||
           tt_aws_has_operation(task->service, task->operation);
}

/* ---- templates ---- */

static yyjson_val *member_of(yyjson_val *object, struct tt_str name)
{
    yyjson_val *key, *value;
    size_t i, count;
    yyjson_obj_foreach(object, i, count, key, value)
    {
        if (tt_str_eq_nocase(tt_json_str_of(key), name)) {
            return value;
        }
    }
    return NULL;
}

static yyjson_val *select_path(yyjson_val *value, struct tt_str path)
{
    struct tt_str part;
    uint64_t index;
    while (tt_str_cut(&path, '.', &part)) {
        value = tt_str_to_u64(part, &index) ? yyjson_arr_get(value, index) : member_of(value, part);
    }
    return value;
}

/* Adds the members of `template` (task.h) to `object`, and returns it. */
static yyjson_mut_val *fill(yyjson_mut_doc *doc, yyjson_mut_val *object, const char *template,
                            yyjson_val *in, yyjson_val *out)
{
    struct tt_str rest = tt_str_c(template), path, name, source;
    while (tt_str_cut(&rest, ' ', &path) && tt_str_cut(&path, '=', &name) &&
           tt_str_cut(&path, '.', &source)) {
        bool is_list = cut_suffix(&name, "[]"), is_literal = source.ptr[0] == '\'';
        yyjson_val *found = select_path(tt_str_eq_c(source, "in") ? in : out, path);
        if (found == NULL && !is_literal) {
            continue;
        }
        yyjson_mut_val *value = is_literal ? yyjson_mut_strn(doc, source.ptr + 1, source.len - 1)
                                           : yyjson_val_mut_copy(doc, found);
        if (!tt_json_put(doc, object, name,
                         is_list ? TT_JSON_BUILD(doc, "[%]", TT_IN(value)) : value)) {
            return NULL;
        }
    }
    return object;
}

/* ---- calls ---- */

static yyjson_mut_val *start_parameters(yyjson_mut_doc *doc, const struct tt_aws_task *task,
                                        yyjson_val *input)
{
    yyjson_mut_val *copy = input != NULL ? yyjson_val_mut_copy(doc, input) : yyjson_mut_obj(doc);
    if (task->is_function_arn) {
        return TT_JSON_BUILD(doc, "{FunctionName: %, Payload: %}", TT_IN(task->resource),
                             TT_IN(copy));
    }
    return task->action != NULL && task->action->parameters != NULL
               ? fill(doc, yyjson_mut_obj(doc), task->action->parameters, input, NULL)
               : copy;
}

static const char *style_of(const struct tt_aws_task *task)
{
    if (task->integration == NULL) {
        return "sdk";
    }
    if (is_optimized(task, "apigateway")) {
        return "gateway";
    }
    return task->is_function || tt_str_eq_c(task->service, "bedrockruntime") ? "jsonBody"
                                                                             : "optimized";
}

yyjson_mut_val *tt_aws_task_call(yyjson_mut_doc *doc, const struct tt_aws_task *task,
                                 enum tt_aws_step step, yyjson_val *input, yyjson_val *started)
{
    const struct aws_action *action = task->action;
    struct tt_str operation = task->operation;
    yyjson_mut_val *parameters;
    if (step == TT_AWS_START) {
        parameters = start_parameters(doc, task, input);
    } else {
        bool has_own = step == TT_AWS_STOP && action->stop_parameters != NULL;
        operation = tt_str_c(step == TT_AWS_STOP ? action->stop : action->poll);
        parameters = fill(doc, yyjson_mut_obj(doc),
                          has_own ? action->stop_parameters : action->poll_parameters, input,
                          yyjson_obj_get(started, "output"));
    }
    return TT_JSON_BUILD(doc, "{service: %, operation: %, style: %, parameters: %}",
                         TT_IN(task->service), TT_IN(operation), TT_IN(style_of(task)),
                         TT_IN(parameters));
}

/* ---- outcomes ---- */

static yyjson_mut_val *succeed(yyjson_mut_doc *doc, yyjson_mut_val *output)
{
    return TT_JSON_BUILD(doc, "{output: %}", TT_IN(output));
}

/* Returns a failure whose cause is `details` as text. */
static yyjson_mut_val *fail(yyjson_mut_doc *doc, struct tt_str error, yyjson_val *details)
{
    TT_AUTO_BUF struct tt_buf cause;
    tt_buf_init(&cause, TT_JSON_SIZE_MAX);
    if (yyjson_is_str(details)) {
        tt_buf_str(&cause, tt_json_str_of(details));
    } else {
        tt_json_write(&cause, details);
    }
    return TT_JSON_BUILD(doc, "{error: %, cause: %}", TT_IN(tt_utf8_head(error, 256)),
                         TT_IN(tt_utf8_head(tt_buf_view(&cause), TEXT_SIZE_MAX)));
}

static yyjson_mut_val *service_error(yyjson_mut_doc *doc, const struct tt_aws_task *task,
                                     yyjson_val *result)
{
    const struct aws_integration *integration = task->integration;
    struct tt_str title = tt_json_get_str(result, "service");
    struct tt_str exception = tt_json_get_str(result, "exception");
    struct tt_str id = tt_json_get_str(result, "requestId");
    int status = (int)tt_json_get_i64(result, "status", 0);
    TT_AUTO_BUF struct tt_buf error;
    TT_AUTO_BUF struct tt_buf cause;
    tt_buf_init(&error, TEXT_SIZE_MAX);
    tt_buf_init(&cause, TEXT_SIZE_MAX);
    tt_buf_str(&error, integration != NULL ? tt_str_c(integration->prefix) : title);
    tt_buf_char(&error, '.');
    if (exception.len > 0 || integration != NULL) {
        tt_buf_str(&error, exception.len > 0 ? exception : tt_str_c(integration->other));
    } else {
        tt_buf_printf(&error, "%.*sException", TT_STR_ARG(title));
    }
    tt_buf_str(&cause, tt_json_get_str(result, "message"));
    if (status > 0 && integration != NULL) {
        tt_buf_printf(&cause,
                      " (Service: %s; Status Code: %d; Error Code: %.*s; Request ID: %.*s; "
                      "Proxy: null)",
                      integration->client, status, TT_STR_ARG(tt_json_get_str(result, "code")),
                      TT_STR_ARG(id));
    } else if (status > 0) {
        tt_buf_printf(&cause, " (Service: %.*s, Status Code: %d, Request ID: %.*s)",
                      TT_STR_ARG(title), status, TT_STR_ARG(id));
    }
    return TT_JSON_BUILD(doc, "{error: %, cause: %}", TT_IN(tt_buf_view(&error)),
                         TT_IN(tt_buf_view(&cause)));
}

/* Returns the response's headers with an array of values for each. */
static yyjson_mut_val *header_lists(yyjson_mut_doc *doc, yyjson_val *result)
{
    yyjson_mut_val *lists = yyjson_mut_obj(doc);
    yyjson_val *name, *value;
    size_t i, count;
    yyjson_obj_foreach(yyjson_obj_get(result, "headers"), i, count, name, value)
    {
        if (!tt_json_put(doc, lists, tt_json_str_of(name),
                         TT_JSON_BUILD(doc, "[%]", TT_IN(value)))) {
            return NULL;
        }
    }
    return lists;
}

/* Adds the description of the HTTP response that optimized integrations return. */
static yyjson_mut_val *add_metadata(yyjson_mut_doc *doc, yyjson_mut_val *output, yyjson_val *result)
{
    yyjson_mut_val *http =
        TT_JSON_BUILD(doc, "{AllHttpHeaders: %, HttpHeaders: %?, HttpStatusCode: %}",
                      TT_IN(header_lists(doc, result)), TT_IN(yyjson_obj_get(result, "headers")),
                      TT_IN(tt_json_get_i64(result, "status", 0)));
    return tt_json_put(doc, output, TT_STR("SdkHttpMetadata"), http) &&
                   tt_json_set_str(doc, output, "SdkResponseMetadata.RequestId",
                                   tt_json_get_str(result, "requestId"))
               ? output
               : NULL;
}

static yyjson_mut_val *gateway_outcome(yyjson_mut_doc *doc, yyjson_val *result)
{
    int64_t status = tt_json_get_i64(result, "status", 0);
    yyjson_val *body = yyjson_obj_get(result, "output");
    if (status >= 400) {
        TT_AUTO_FREE char *error = tt_xasprintf("ApiGateway.%d", (int)status);
        return fail(doc, tt_str_c(error), body);
    }
    return succeed(doc,
                   TT_JSON_BUILD(doc, "{Headers: %, ResponseBody: %, StatusCode: %, StatusText: %}",
                                 TT_IN(header_lists(doc, result)), TT_IN(body), TT_IN(status),
                                 TT_IN(status == 200   ? "OK"
                                       : status == 201 ? "Created"
                                       : status == 202 ? "Accepted"
                                       : status == 204 ? "No Content"
                                                       : "")));
}

static yyjson_mut_val *start_outcome(yyjson_mut_doc *doc, const struct tt_aws_task *task,
                                     yyjson_val *input, yyjson_val *result)
{
    yyjson_val *output = yyjson_obj_get(result, "output");
    yyjson_val *payload = yyjson_obj_get(output, "Payload");
    yyjson_val *failures = yyjson_obj_get(output, "Failures");
    if (is_optimized(task, "apigateway")) {
        return gateway_outcome(doc, result);
    }
    if (task->is_function && yyjson_obj_get(output, "FunctionError") != NULL) {
        struct tt_str error = tt_json_get_str(payload, "errorType");
        return fail(doc, error.len > 0 ? error : TT_STR("Lambda.Unknown"), payload);
    }
    if (is_optimized(task, "ecs") && (task->is_sync || task->is_callback) &&
        yyjson_arr_size(failures) > 0) {
        return fail(doc, TT_STR("AmazonECS.Unknown"), failures);
    }
    yyjson_mut_val *copy = yyjson_val_mut_copy(doc, task->is_function_arn ? payload : output);
    if (task->integration == NULL || task->is_function_arn) {
        return succeed(doc, copy);
    }
    copy = fill(doc, copy, task->action != NULL ? task->action->result : NULL, input, output);
    return succeed(doc, add_metadata(doc, copy, result));
}

/* Reports whether a stopped ECS task has failed, which its state does not tell. */
static bool has_failed_container(yyjson_val *job)
{
    yyjson_val *container;
    size_t i, count;
    bool has_failed = tt_str_eq_c(tt_json_get_str(job, "StopCode"), "TaskFailedToStart");
    yyjson_arr_foreach(yyjson_obj_get(job, "Containers"), i, count, container)
    {
        has_failed |= tt_json_get_i64(container, "ExitCode", 0) != 0;
    }
    return has_failed;
}

static yyjson_mut_val *poll_outcome(yyjson_mut_doc *doc, const struct tt_aws_task *task,
                                    yyjson_val *result)
{
    const struct aws_action *action = task->action;
    yyjson_val *job = select_path(yyjson_obj_get(result, "output"), tt_str_c(action->job));
    struct tt_str state = tt_json_str_of(select_path(job, tt_str_c(action->state)));
    bool has_succeeded = is_one_of(state, action->succeeded);
    if (is_one_of(state, action->failed) ||
        (has_succeeded && is_optimized(task, "ecs") && has_failed_container(job))) {
        return fail(doc, TT_STR("States.TaskFailed"), job);
    }
    if (!has_succeeded) {
        return yyjson_mut_obj(doc);
    }
    yyjson_mut_val *output = yyjson_val_mut_copy(doc, job), *wrapper = yyjson_mut_obj(doc);
    if (action->wrapper != NULL) {
        output = tt_json_put(doc, wrapper, tt_str_c(action->wrapper), output) ? wrapper : NULL;
    }
    if (is_optimized(task, "elasticmapreduce")) { /* as the call that created the cluster */
        output = fill(doc, output, "ClusterId=out.Cluster.Id", NULL, job);
    }
    return succeed(doc, output);
}

/* Reports whether an error says nothing about the job, so that the poll should be repeated. */
static bool is_transient(yyjson_val *result)
{
    struct tt_str code = tt_json_get_str(result, "code");
    int64_t status = tt_json_get_i64(result, "status", 0);
    return status == 0 || status == 429 || status >= 500 ||
           is_one_of(code, "Throttling ThrottlingException TooManyRequestsException "
                           "RequestLimitExceeded ExpiredToken ExpiredTokenException");
}

yyjson_mut_val *tt_aws_task_outcome(yyjson_mut_doc *doc, const struct tt_aws_task *task,
                                    enum tt_aws_step step, yyjson_val *input, yyjson_val *result)
{
    if (yyjson_obj_get(result, "output") == NULL) {
        return step == TT_AWS_POLL && is_transient(result) ? yyjson_mut_obj(doc)
                                                           : service_error(doc, task, result);
    }
    return step == TT_AWS_START ? start_outcome(doc, task, input, result)
                                : poll_outcome(doc, task, result);
}
