/* A definition can invoke a Lambda function in these forms:
 *
 *   arn:aws:lambda:...:function:NAME[:QUALIFIER]   payload and result are not wrapped
 *   arn:aws:states:::lambda:invoke                 Parameters name the function; both wrapped
 *   ... .waitForTaskToken                          the response only confirms the start
 *
 * Errors use the Step Functions names, because Retry and Catch match on them. */
#include "reconciler/workflow/function.h"

#include <stdio.h>

#include "base/elide.h"
#include "lib/json/build.h"
#include "model/kinds/workflow/lookup.h"

enum {
    URL_SIZE_MAX = 2048,
    ERROR_SIZE_MAX = 256, /* as in Step Functions */
};
#define FUNCTION_ARN "arn:aws:lambda:"
#define INVOKE       "arn:aws:states:::lambda:invoke"
#define CALLBACK     ".waitForTaskToken"
#define MARK         ":function:"

/* ---- the function name ---- */

/* Parses "NAME", "ACCOUNT:function:NAME" or a full ARN, with an optional qualifier. */
static void parse_name(struct function_task *ret, struct tt_str text)
{
    ptrdiff_t at = text.len > 0 ? tt_str_find_str(text, TT_STR(MARK)) : -1;
    ret->qualifier = tt_str_skip(text, at >= 0 ? (size_t)at + sizeof MARK - 1 : 0);
    /* The name becomes part of a URL. */
    if (!tt_str_cut(&ret->qualifier, ':', &ret->name) ||
        !tt_workflow_function(ret->name, ret->object)) {
        ret->name = TT_STR("");
    }
}

struct function_task function_task_parse(struct tt_str resource, struct tt_str function_name)
{
    struct function_task found = {.name = TT_STR("")};
    struct tt_str rest = tt_str_skip(resource, sizeof INVOKE - 1);
    if (tt_str_starts(resource, TT_STR(FUNCTION_ARN))) {
        parse_name(&found, resource);
    } else if (tt_str_starts(resource, TT_STR(INVOKE)) &&
               (rest.len == 0 || tt_str_eq_c(rest, CALLBACK))) {
        parse_name(&found, function_name);
        found.is_service = true;
        found.by_token = rest.len > 0;
    }
    return found;
}

struct function_task function_task_of(const struct tt_view *task)
{
    struct function_task found = function_task_parse(tt_view_str(task, "spec.resource"),
                                                     tt_view_str(task, "spec.input.FunctionName"));
    if (found.is_service && found.qualifier.len == 0) {
        found.qualifier = tt_view_str(task, "spec.input.Qualifier");
    }
    return found;
}

int function_find_endpoint(struct tt_pass *pass, struct tt_str ns,
                           const struct function_task *function, struct tt_view *ret_endpoint,
                           struct tt_err *err)
{
    const char *const names[] = {function->object, "default"};
    int r = TT_OK;
    ret_endpoint->item = NULL;
    for (size_t i = 0; function->name.len > 0 && i < 2 && r == TT_OK && ret_endpoint->item == NULL;
         i++) {
        const struct tt_object_ref ref = {TT_STR(TT_WORKFLOW_GROUP), TT_STR("functions"), ns,
                                          tt_str_c(names[i])};
        r = tt_pass_get(pass, &ref, ret_endpoint, err);
    }
    return r;
}

/* ---- the request ---- */

/* Returns the endpoint's URL, adding the Lambda API path if it has no path. */
static yyjson_mut_val *url_of(yyjson_mut_doc *doc, struct tt_str endpoint, struct tt_str name)
{
    TT_AUTO_BUF struct tt_buf url;
    struct tt_str rest = tt_str_skip(endpoint, sizeof "https://" - 1);
    ptrdiff_t slash = tt_str_find(rest, '/');
    bool has_path = slash >= 0 && (size_t)slash + 1 < rest.len;
    tt_buf_init(&url, URL_SIZE_MAX);
    tt_buf_str(&url, endpoint);
    if (!has_path) {
        tt_buf_printf(&url, "%s2015-03-31/functions/%.*s/invocations", slash >= 0 ? "" : "/",
                      TT_STR_ARG(name));
    }
    return tt_buf_ok(&url) ? yyjson_mut_strncpy(doc, url.ptr, url.len) : NULL;
}

yyjson_mut_val *function_request(yyjson_mut_doc *doc, const struct function_task *function,
                                 const struct tt_view *task, const struct tt_view *endpoint)
{
    yyjson_val *input = tt_json_get(task->root, "spec.input");
    yyjson_val *payload = function->is_service ? yyjson_obj_get(input, "Payload") : input;
    yyjson_mut_val *body = payload != NULL        ? yyjson_val_mut_copy(doc, payload)
                           : function->is_service ? yyjson_mut_obj(doc)
                                                  : yyjson_mut_null(doc);
    struct tt_str type = TT_STR(""), context = TT_STR("");
    if (function->is_service) {
        type = tt_json_get_str(input, "InvocationType");
        context = tt_json_get_str(input, "ClientContext");
    }
    return TT_JSON_BUILD(
        doc,
        "{ApiEndpoint: %, Method: %, RequestBody: %, QueryParameters: {Qualifier: %?}, "
        "Headers: {X-Amz-Invocation-Type: %?, X-Amz-Client-Context: %?}, "
        "Authentication: {ConnectionArn: %?}}",
        TT_IN(url_of(doc, tt_view_str(endpoint, "spec.endpoint"), function->name)), TT_IN("POST"),
        TT_IN(body), TT_IN(function->qualifier), TT_IN(type), TT_IN(context),
        TT_IN(tt_view_str(endpoint, "spec.secret")));
}

/* ---- the response ---- */

static struct tt_str header(yyjson_val *result, const char *name)
{
    return tt_json_str_of(
        yyjson_arr_get_first(yyjson_obj_get(yyjson_obj_get(result, "Headers"), name)));
}

static yyjson_mut_val *fail(yyjson_mut_doc *doc, struct tt_str error, yyjson_val *body)
{
    TT_AUTO_BUF struct tt_buf cause;
    tt_buf_init(&cause, TT_EFFECT_RESULT_SIZE_MAX);
    if (yyjson_is_str(body)) {
        tt_buf_str(&cause, tt_json_str_of(body));
    } else {
        tt_json_write(&cause, body);
    }
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, (size_t)4 * TT_MESSAGE_SIZE);
    struct tt_str text = tt_elide_copy(arena, tt_buf_view(&cause), TT_MESSAGE_SIZE + 1);
    return TT_JSON_BUILD(doc, "{phase: %, error: %, cause: %}", TT_IN("Failed"), TT_IN(error),
                         TT_IN(text));
}

/* Builds the status for a Lambda service error. The name comes from a header such as
 * "ResourceNotFoundException:http://..." or else from the status code. */
static yyjson_mut_val *service_error(yyjson_mut_doc *doc, int64_t code, yyjson_val *result)
{
    struct tt_str type = header(result, "x-amzn-errortype"), name = TT_STR("");
    char error[sizeof "Lambda." + TT_FUNCTION_NAME_SIZE];
    (void)tt_str_cut(&type, ':', &name); /* may be absent */
    if (name.len == 0) {
        name = code == 404   ? TT_STR("ResourceNotFoundException")
               : code == 429 ? TT_STR("TooManyRequestsException")
               : code >= 500 ? TT_STR("ServiceException")
                             : TT_STR("AWSLambdaException");
    }
    int size = snprintf(error, sizeof error, "Lambda.%.*s",
                        TT_STR_ARG(tt_utf8_head(name, TT_FUNCTION_NAME_SIZE)));
    TT_ASSERT(size > 0 && (size_t)size < sizeof error);
    return fail(doc, tt_str(error, (size_t)size), yyjson_obj_get(result, "ResponseBody"));
}

/* Reports whether the function raised an error. AWS's runtime emulator, which sends none of the
 * Invoke API's headers, reports it only in the body. */
static bool has_raised(yyjson_val *result)
{
    yyjson_val *body = yyjson_obj_get(result, "ResponseBody");
    return header(result, "x-amz-function-error").len > 0 ||
           (header(result, "x-amz-executed-version").len == 0 &&
            yyjson_is_str(yyjson_obj_get(body, "errorType")) &&
            yyjson_is_str(yyjson_obj_get(body, "errorMessage")));
}

yyjson_mut_val *function_status(yyjson_mut_doc *doc, const struct function_task *function,
                                yyjson_val *result)
{
    yyjson_val *body = yyjson_obj_get(result, "ResponseBody");
    int64_t code = tt_json_get_i64(result, "StatusCode", 0);
    struct tt_str error = tt_utf8_head(tt_json_get_str(body, "errorType"), ERROR_SIZE_MAX),
                  version = header(result, "x-amz-executed-version");
    if (code >= 300) { /* redirects are not followed */
        return service_error(doc, code, result);
    }
    if (has_raised(result)) {
        return fail(doc, error.len > 0 ? error : TT_STR("Lambda.Unknown"), body);
    }
    if (function->by_token) {
        return TT_JSON_BUILD(doc, "{phase: %}", TT_IN("Running"));
    }
    if (!function->is_service) {
        return TT_JSON_BUILD(doc, "{phase: %, output: %?}", TT_IN("Succeeded"), TT_IN(body));
    }
    return TT_JSON_BUILD(doc,
                         "{phase: %, output: {ExecutedVersion: %, Payload: %?, "
                         "SdkHttpMetadata: {HttpStatusCode: %}, StatusCode: %}}",
                         TT_IN("Succeeded"), TT_IN(version.len > 0 ? version : TT_STR("$LATEST")),
                         TT_IN(body), TT_IN(code), TT_IN(code));
}
