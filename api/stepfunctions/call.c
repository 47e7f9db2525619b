/* X-Amz-Target selects the operation. Its subrequests take the same path as any API request, and
 * each response is parsed once and passed to the waiting continuation. Errors that occur before the
 * operation is known also arrive here and are returned in the same format. */
#include "api/stepfunctions/call.h"
#include "api/auth/signature.h"
#include "api/serve/throttle.h"
#include "api/stepfunctions/request.h"
#include "api/stepfunctions/states.h"
#include "api/stepfunctions/work.h"
#include "base/elided.h"
#include "base/service_account.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>

enum { PATH_SIZE_MAX = 8 << 10, BODY_PADDING = 64, PAGE_MAX = 1000, PAGE_DEFAULT = 100 };
#define CONTENT_TYPE "application/x-amz-json-1.0"
#define TARGET       "AWSStepFunctions."

/* ---- responses ---- */

static void respond(struct states_call *call, int http_status, yyjson_mut_val *value)
{
    struct tt_buf *text = &call->rq->worker->text;
    tt_buf_reset(text);
    if (value != NULL) {
        tt_json_mut_write(text, value);
    }
    if (value == NULL || !tt_buf_ok(text)) {
        api_dialect_respond(
            call->rq, 500, CONTENT_TYPE,
            TT_STR("{\"__type\":\"InternalFailure\",\"message\":\"the answer is too large\"}"));
        return;
    }
    api_dialect_respond(call->rq, http_status, CONTENT_TYPE, tt_buf_view(text));
}

void states_respond(struct states_call *call, yyjson_mut_val *result)
{
    respond(call, 200, result);
}

static void fail(struct states_call *call, int http_status, const char *type, struct tt_str message)
{
    respond(call, http_status,
            TT_JSON_BUILD(call->doc, "{__type: %, message: %}", TT_IN(type), TT_IN(message)));
}

void states_fail(struct states_call *call, const char *type, const char *fmt, ...)
{
    TT_AUTO_BUF struct tt_buf message;
    va_list args;
    tt_buf_init(&message, 64 << 10);
    va_start(args, fmt);
    tt_buf_vprintf(&message, fmt, args);
    va_end(args);
    fail(call, 400, type, tt_buf_view(&message));
}

void states_forward_error(struct states_call *call)
{
    static const struct {
        int from;         /* HTTP status of the subrequest */
        int to;           /* HTTP status of the response */
        const char *type; /* Step Functions error type */
    } errors[] = {{401, 400, "UnrecognizedClientException"},
                  {403, 400, "AccessDeniedException"},
                  {404, 400, "ResourceNotFound"},
                  {409, 400, "ConflictException"},
                  {410, 400, "InvalidToken"},
                  {429, 400, "ThrottlingException"},
                  {500, 500, "InternalFailure"},
                  {503, 503, "ServiceUnavailable"},
                  {504, 503, "ServiceUnavailable"}};
    struct tt_str message = tt_json_get_str(call->out, "message");
    for (size_t i = 0; i < sizeof errors / sizeof errors[0]; i++) {
        if (errors[i].from == call->http_status) {
            fail(call, errors[i].to, errors[i].type, message);
            return;
        }
    }
    if (call->http_status == 400 && tt_str_find_str(message, TT_STR("continue")) >= 0 &&
        states_text(call, "nextToken").len > 0) {
        fail(call, 400, "InvalidToken", TT_STR("Invalid Token: 'Invalid token'"));
        return;
    }
    fail(call, 400, "ValidationException", message);
}

bool states_may_wait(struct states_call *call, const char *type)
{
    struct tt_err err;
    tt_err_init(&err);
    int r = api_throttle_poll(call->rq, &err);
    if (r != TT_OK) {
        fail(call, 400, type, tt_str_c(tt_err_cause(&err)));
    }
    return r == TT_OK;
}

void states_respond_deleted(struct states_call *call)
{
    if (call->http_status == 200 || call->http_status == 404) {
        states_respond(call, yyjson_mut_obj(call->doc));
    } else {
        states_forward_error(call);
    }
}

void states_respond_list(struct states_call *call, const char *name,
                         bool (*add)(const struct states_call *call, yyjson_val *object,
                                     yyjson_mut_val *list))
{
    size_t i, count;
    yyjson_val *object;
    yyjson_mut_val *list = yyjson_mut_arr(call->doc);
    bool ok = list != NULL;
    if (call->http_status != 200) {
        states_forward_error(call);
        return;
    }
    yyjson_arr_foreach(yyjson_obj_get(call->out, "items"), i, count, object)
    {
        ok = ok && add(call, object, list);
    }
    yyjson_mut_val *result = TT_JSON_BUILD(call->doc, "{nextToken: %?}",
                                           TT_IN(tt_json_get_str(call->out, "metadata.continue")));
    ok = ok && tt_json_put(call->doc, result, tt_str_c(name), list);
    states_respond(call, ok ? result : NULL);
}

/* ---- subrequests ---- */

static struct tt_str body_of(const struct states_call *call, yyjson_mut_val *body)
{
    struct tt_buf *text = &call->rq->worker->text;
    tt_buf_reset(text);
    if (body != NULL) {
        tt_json_mut_write(text, body);
    }
    char *copy = tt_buf_ok(text) ? tt_arena_alloc(call->arena, text->len + BODY_PADDING) : NULL;
    if (copy == NULL) {
        return TT_STR_NONE;
    }
    memset(copy + text->len, 0, BODY_PADDING);
    if (text->len > 0) {
        memcpy(copy, text->ptr, text->len);
    }
    return tt_str(copy, text->len);
}

void states_send(struct states_call *call, const struct states_subrequest *request)
{
    struct tt_http_request *http = tt_arena_alloc(call->arena, sizeof *http);
    struct tt_str suffix = tt_str_c(request->suffix != NULL ? request->suffix : "");
    struct tt_str body = body_of(call, request->body);
    char *path = tt_arena_printf(
        call->arena, "/apis/%s.tutti.dev/v1/namespaces/%.*s/%s%s%.*s%.*s",
        request->is_event_batch ? "events" : "workflow", TT_STR_ARG(call->ns), request->plural,
        request->name.len > 0 ? "/" : "", TT_STR_ARG(request->name), TT_STR_ARG(suffix));
    /* After any failed allocation, the name or the body may be incomplete. */
    if (http == NULL || path == NULL || body.ptr == NULL ||
        tt_arena_failure_count(call->arena) != call->failure_count) {
        states_fail(call, "ValidationException", "the request is too large");
        return;
    }
    struct tt_str rest = tt_str_c(path), target;
    (void)tt_str_cut(&rest, '?', &target); /* never NULL here */
    bool is_patch = request->method == TT_HTTP_PATCH;
    *http =
        (struct tt_http_request){.method = request->method,
                                 .path = target,
                                 .query = rest,
                                 .content_type = is_patch ? TT_STR("application/merge-patch+json")
                                                          : TT_STR("application/json"),
                                 .body = body};
    if (request->is_event_batch) {
        http->content_type = TT_STR("application/cloudevents-batch+json");
    }
    if (request->is_metadata_only) {
        http->accept = TT_STR("application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1");
    }
    call->next = request->next;
    api_subrequest(call->rq, http);
}

static void on_response(struct api_request *rq, int http_status, struct tt_str body)
{
    struct states_call *call = rq->dialect_op;
    yyjson_doc *doc = NULL;
    if (call == NULL) { /* failed before any subrequest */
        call = tt_arena_alloc(rq->arena, sizeof *call);
        yyjson_mut_doc *response_doc = tt_json_new(rq->arena);
        if (call == NULL || response_doc == NULL) {
            api_dialect_respond(rq, 503, CONTENT_TYPE,
                                TT_STR("{\"__type\":\"ServiceUnavailable\"}"));
            return;
        }
        *call = (struct states_call){
            .rq = rq, .arena = rq->arena, .doc = response_doc, .next = states_forward_error};
    }
    int r = tt_json_read_large(rq->arena, body, body.len, &doc, NULL);
    if (r == TT_ETOOLARGE && http_status < 300) {
        states_respond(call, NULL); /* a missing body would appear as an empty object or list */
        return;
    }
    call->http_status = http_status;
    call->out = r == TT_OK ? yyjson_doc_get_root(doc) : NULL;
    call->next(call);
}

/* ---- dispatch ---- */

static const struct states_operation *find(struct tt_str target)
{
    static const struct states_operation *const lists[] = {
        states_machine_operations,   states_version_operations,    states_alias_operations,
        states_execution_operations, states_activity_operations,   states_task_operations,
        states_tag_operations,       states_test_state_operations, states_map_run_operations};
    if (!tt_str_starts(target, TT_STR(TARGET))) {
        return states_find_events_operation(target);
    }
    struct tt_str name = tt_str_skip(target, sizeof TARGET - 1);
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        for (const struct states_operation *at = lists[i]; at->name != NULL; at++) {
            if (tt_str_eq_c(name, at->name)) {
                return at;
            }
        }
    }
    return NULL;
}

static int begin(struct api_request *rq, struct tt_err *err)
{
    struct states_call *call = tt_arena_alloc(rq->arena, sizeof *call);
    struct tt_str target = tt_signature_header(rq->http, TT_STR("x-amz-target"));
    struct tt_str body = rq->http->body, ns, name;
    yyjson_mut_doc *response_doc = tt_json_new(rq->arena);
    yyjson_doc *doc = NULL;
    if (call == NULL || response_doc == NULL) {
        return api_no_memory(err);
    }
    bool is_account = tt_service_account_parse(rq->subject.user, &ns, &name);
    TT_ASSERT(is_account); /* only service accounts sign requests */
    *call = (struct states_call){.rq = rq, .arena = rq->arena, .doc = response_doc, .ns = ns};
    call->failure_count = tt_arena_failure_count(rq->arena);
    rq->dialect_op = call;
    const struct states_operation *operation = find(target);
    if (operation == NULL) {
        states_fail(call, "UnknownOperationException", "unknown operation %.*s",
                    TT_STR_ARG(TT_ELIDED(target, 100)));
        return TT_OK;
    }
    int r = tt_json_read(rq->arena, body.len > 0 ? body : TT_STR("{}"), &doc, err);
    call->in = yyjson_doc_get_root(doc);
    if (r != TT_OK || !yyjson_is_obj(call->in)) {
        states_reject_body(call, body);
        return TT_OK;
    }
    if (states_check_request(call, operation->name)) {
        operation->begin(call);
    }
    return TT_OK;
}

static void free_state(void *state)
{
    states_work_free(state);
}

const struct api_dialect tt_states_dialect = {
    .name = "stepfunctions", .begin = begin, .on_response = on_response, .free = free_state};

/* ---- request and response fields ---- */

struct tt_str states_text(const struct states_call *call, const char *member)
{
    struct tt_str text = tt_json_str_of(yyjson_obj_get(call->in, member));
    return text.ptr != NULL ? text : TT_STR("");
}

bool states_page_size(struct states_call *call, size_t *ret_size)
{
    int64_t limit = tt_json_get_i64(call->in, "maxResults", 0);
    if (limit < 0 || limit > PAGE_MAX) {
        states_fail(call, "ValidationException",
                    "1 validation error detected: Value '%" PRId64
                    "' at 'maxResults' failed to satisfy constraint: Member must have value less "
                    "than or equal to %d",
                    limit, PAGE_MAX);
        return false;
    }
    *ret_size = limit > 0 ? (size_t)limit : PAGE_DEFAULT;
    return true;
}

bool states_page(struct states_call *call, struct tt_buf *query)
{
    size_t limit = 0;
    struct tt_str token = states_text(call, "nextToken");
    if (!states_page_size(call, &limit)) {
        return false;
    }
    for (size_t i = 0; i < token.len; i++) { /* only base64url, because it goes into a query */
        char c = token.ptr[i];
        if (c != '-' && c != '_' && c != '=' && !isalnum((unsigned char)c)) {
            states_fail(call, "InvalidToken", "Invalid Token: 'Invalid token'");
            return false;
        }
    }
    tt_buf_printf(query, "?limit=%zu", limit);
    if (token.len > 0) {
        tt_buf_printf(query, "&continue=%.*s", TT_STR_ARG(token));
    }
    return true;
}

yyjson_mut_val *states_time_ms(const struct states_call *call, uint64_t wall_ms)
{
    char text[32];
    int size =
        snprintf(text, sizeof text, "%" PRIu64 ".%03u", wall_ms / 1000, (unsigned)(wall_ms % 1000));
    return yyjson_mut_rawncpy(call->doc, text, (size_t)size);
}

yyjson_mut_val *states_time(const struct states_call *call, yyjson_val *object, const char *dotted)
{
    uint64_t wall_ms = 0;
    return tt_time_parse(tt_json_get_str(object, dotted), &wall_ms) ? states_time_ms(call, wall_ms)
                                                                    : NULL;
}

yyjson_mut_val *states_json_text(const struct states_call *call, yyjson_val *value)
{
    struct tt_buf *text = &call->rq->worker->text;
    tt_buf_reset(text);
    tt_json_write(text, value);
    return tt_buf_ok(text) ? yyjson_mut_strncpy(call->doc, text->ptr, text->len) : NULL;
}
