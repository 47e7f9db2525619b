/* Sends the subrequests and the responses of a call, and reads the values of its request. */
#include "api/vault/call.h"

#include <stdio.h>

#include "base/service_account.h"
#include "lib/http/uri.h"
#include "model/schema/quantity.h"

enum { BODY_PADDING = 64, MESSAGE_SIZE_MAX = 2048, NS_PER_S = 1000000000 };

/* ---- responses ---- */

/* Sends the response and ends the request, which frees the call. */
static void respond_text(struct vault_call *call, int http_status, struct tt_str text)
{
    const struct tt_http_header headers[] = {{TT_STR("content-type"), TT_STR("application/json")},
                                             {TT_STR("cache-control"), TT_STR("no-store")}};
    const struct tt_http_part part = {.bytes = text};
    if (!api_dialect_may_continue(call->rq)) {
        return;
    }
    struct tt_http_exchange *ex = call->rq->ex;
    api_request_end(call->rq, http_status);
    tt_http_respond(ex, http_status, headers, 2, &part, text.len > 0 ? 1 : 0);
}

static void erase(struct tt_buf *text)
{
    if (text->len > 0) {
        explicit_bzero(text->ptr, text->len);
    }
    tt_buf_reset(text);
}

/* Returns `value` as padded JSON in the arena, or TT_STR_NONE if it is NULL or does not fit. */
static struct tt_str serialize(const struct vault_call *call, yyjson_mut_val *value)
{
    struct tt_buf *text = &call->rq->worker->text;
    if (value == NULL) {
        return TT_STR_NONE;
    }
    tt_buf_reset(text);
    tt_json_mut_write(text, value);
    size_t size = text->len;
    char *copy = tt_buf_ok(text) ? tt_arena_alloc(call->arena, size + BODY_PADDING) : NULL;
    if (copy != NULL) {
        memcpy(copy, text->ptr, size);
        memset(copy + size, 0, BODY_PADDING);
    }
    erase(text); /* unlike the arena, the buffer is not erased after a request */
    return copy != NULL ? tt_str(copy, size) : TT_STR_NONE;
}

void vault_respond_json(struct vault_call *call, int http_status, yyjson_mut_val *body)
{
    struct tt_str text = serialize(call, body);
    if (text.ptr == NULL) {
        respond_text(call, 413, TT_STR("{\"errors\":[\"the request or response is too large\"]}"));
        return;
    }
    respond_text(call, http_status, text);
}

static yyjson_mut_val *request_id(const struct vault_call *call)
{
    static const size_t group_sizes[] = {4, 2, 2, 2, 6};
    uint8_t bytes[16];
    char text[40];
    size_t size = 0, used = 0;
    api_worker_random(call->rq->worker, bytes, sizeof bytes);
    for (size_t i = 0; i < sizeof group_sizes / sizeof group_sizes[0]; i++) {
        size += tt_hex_encode(bytes + used, group_sizes[i], text + size);
        used += group_sizes[i];
        text[size++] = '-';
    }
    return yyjson_mut_strncpy(call->doc, text, size - 1);
}

void vault_respond(struct vault_call *call, int http_status, yyjson_mut_val *members)
{
    static const char *const nullable[] = {"data", "wrap_info", "warnings", "auth"};
    yyjson_mut_doc *doc = call->doc;
    bool ok = yyjson_mut_obj_add_val(doc, members, "request_id", request_id(call));
    if (yyjson_mut_obj_get(members, "lease_id") == NULL) {
        ok = ok && yyjson_mut_obj_add_str(doc, members, "lease_id", "") &&
             yyjson_mut_obj_add_false(doc, members, "renewable") &&
             yyjson_mut_obj_add_int(doc, members, "lease_duration", 0);
    }
    for (size_t i = 0; ok && i < sizeof nullable / sizeof nullable[0]; i++) {
        ok = yyjson_mut_obj_get(members, nullable[i]) != NULL ||
             yyjson_mut_obj_add_null(doc, members, nullable[i]);
    }
    vault_respond_json(call, http_status, ok ? members : NULL);
}

void vault_respond_data(struct vault_call *call, int http_status, yyjson_mut_val *data)
{
    vault_respond(call, http_status, TT_JSON_BUILD(call->doc, "{data: %}", TT_IN(data)));
}

void vault_respond_empty(struct vault_call *call)
{
    respond_text(call, 204, TT_STR(""));
}

void vault_not_found(struct vault_call *call)
{
    respond_text(call, 404, TT_STR("{\"errors\":[]}"));
}

void vault_fail(struct vault_call *call, int http_status, const char *fmt, ...)
{
    char message[MESSAGE_SIZE_MAX];
    va_list args;
    va_start(args, fmt);
    (void)vsnprintf(message, sizeof message, fmt, args); /* may be truncated */
    va_end(args);
    vault_respond_json(call, http_status,
                       TT_JSON_BUILD(call->doc, "{errors: [%]}", TT_IN(tt_str_c(message))));
}

void vault_forward_error(struct vault_call *call)
{
    struct tt_str message = tt_json_mut_get_text(call->out, "message");
    int status = call->http_status;
    if (status == 401 || status == 403) {
        /* Clients log in again when they find "invalid token" in the message. */
        vault_fail(call, 403, "permission denied: %s%.*s", status == 401 ? "invalid token: " : "",
                   TT_STR_ARG(message));
        return;
    }
    if (status == 409 || status > 500) {
        status = 503; /* clients retry it */
    } else if (status != 429 && status != 500) {
        status = 400;
    }
    vault_fail(call, status, "%.*s", TT_STR_ARG(message));
}

void vault_respond_deleted(struct vault_call *call)
{
    if (call->http_status < 300 || call->http_status == 404) {
        vault_respond_empty(call);
    } else {
        vault_forward_error(call);
    }
}

/* ---- subrequests ---- */

/* Returns the path of a subrequest. Encoding keeps the client's text within its segment. */
static struct tt_str path_of(const struct vault_call *call, const struct vault_subrequest *request)
{
    struct tt_buf *text = &call->rq->worker->text;
    tt_buf_reset(text);
    tt_buf_c(text, request->group);
    tt_buf_c(text, "/namespaces/");
    tt_uri_encode(text, call->ns);
    tt_buf_char(text, '/');
    tt_buf_c(text, request->plural);
    if (request->name.len > 0) {
        tt_buf_char(text, '/');
        tt_uri_encode(text, request->name);
    }
    return tt_str(tt_buf_ok(text) ? tt_arena_strndup(call->arena, text->ptr, text->len) : NULL,
                  text->len);
}

void vault_send(struct vault_call *call, const struct vault_subrequest *request)
{
    struct tt_http_request *http = tt_arena_alloc(call->arena, sizeof *http);
    bool has_body = request->method != TT_HTTP_GET && request->method != TT_HTTP_DELETE;
    struct tt_str body = has_body ? serialize(call, request->body) : TT_STR("");
    struct tt_str path = path_of(call, request);
    if (http == NULL || body.ptr == NULL || path.ptr == NULL ||
        tt_arena_failure_count(call->arena) != call->failure_count) {
        vault_respond_json(call, 413, NULL);
        return;
    }
    *http = (struct tt_http_request){.method = request->method,
                                     .path = path,
                                     .query = has_body ? TT_STR("fieldManager=vault") : TT_STR(""),
                                     .content_type = request->method == TT_HTTP_PATCH
                                                         ? TT_STR("application/merge-patch+json")
                                                         : TT_STR("application/json"),
                                     .body = body};
    if (request->method == TT_HTTP_GET && request->name.len == 0) {
        http->accept = TT_STR("application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1");
    }
    call->next = request->next;
    api_subrequest(call->rq, http);
}

/* ---- values ---- */

uint64_t vault_now_ms(const struct vault_call *call)
{
    return tt_clock_wall_ms(call->rq->worker->api->config.clock);
}

struct tt_str vault_time(const struct vault_call *call, uint64_t wall_ms)
{
    char *text = tt_arena_alloc(call->arena, TT_TIME_TEXT_SIZE);
    return text != NULL ? tt_str(text, tt_time_format_ms(wall_ms, text)) : TT_STR("");
}

bool vault_integer(yyjson_mut_val *value, int64_t *ret_number)
{
    return tt_json_mut_to_i64(value, ret_number) ||
           tt_str_to_i64(tt_json_mut_str_of(value), ret_number);
}

bool vault_duration(yyjson_mut_val *value, int64_t *ret_s)
{
    int64_t ns = 0;
    *ret_s = 0;
    if (value == NULL || yyjson_mut_is_null(value) || yyjson_mut_equals_str(value, "")) {
        return true;
    }
    if (!vault_integer(value, ret_s)) {
        if (!tt_duration_parse(tt_json_mut_str_of(value), &ns)) {
            return false;
        }
        *ret_s = ns / NS_PER_S;
    }
    return *ret_s >= 0 && *ret_s <= INT32_MAX;
}

struct tt_str vault_caller_extra(const struct vault_call *call, const char *key)
{
    const struct tt_subject *subject = &call->rq->subject;
    for (uint32_t i = 0; i < subject->extra_count; i++) {
        if (tt_str_eq_c(subject->extra[i].key, key)) {
            return subject->extra[i].values[0];
        }
    }
    return TT_STR("");
}

struct tt_str vault_account_namespace(const struct tt_subject *subject)
{
    struct tt_str ns, name;
    return tt_service_account_parse(subject->user, &ns, &name) ? ns : TT_STR("");
}
