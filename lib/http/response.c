#include "lib/http/response.h"

#include <llhttp.h>

#include "base/mem.h"

enum { HEAD_MAX = 32 << 10 };

struct tt_http_response {
    llhttp_t parser; /* parser.data points to this struct */
    struct tt_http_response_events events;
    void *ctx;
    struct tt_arena *arena; /* owned; holds the header strings */
    struct tt_http_header headers[TT_HTTP_RESPONSE_HEADERS_MAX]; /* in the order received */
    size_t header_count;
    struct tt_buf name;  /* accumulates the current header name */
    struct tt_buf value; /* accumulates the current header value */
    bool is_head;        /* the response has no body */
    bool is_done;
    enum tt_http_response_state state; /* final unless it is TT_HTTP_RESPONSE_MORE */
};

static int on_name(llhttp_t *parser, const char *at, size_t size)
{
    struct tt_http_response *response = parser->data;
    tt_buf_append(&response->name, at, size);
    return tt_buf_ok(&response->name) ? HPE_OK : HPE_USER;
}

static int on_value(llhttp_t *parser, const char *at, size_t size)
{
    struct tt_http_response *response = parser->data;
    tt_buf_append(&response->value, at, size);
    return tt_buf_ok(&response->value) ? HPE_OK : HPE_USER;
}

static int on_value_complete(llhttp_t *parser)
{
    struct tt_http_response *response = parser->data;
    struct tt_buf *name = &response->name;
    const struct tt_buf *value = &response->value;
    for (size_t i = 0; i < name->len; i++) {
        char c = name->ptr[i];
        name->ptr[i] = c >= 'A' && c <= 'Z' ? (char)(c - 'A' + 'a') : c;
    }
    char *kept_name = tt_arena_strndup(response->arena, name->ptr ? name->ptr : "", name->len);
    char *kept = tt_arena_strndup(response->arena, value->ptr ? value->ptr : "", value->len);
    if (!kept_name || !kept || response->header_count == TT_HTTP_RESPONSE_HEADERS_MAX) {
        return HPE_USER;
    }
    response->headers[response->header_count++] =
        (struct tt_http_header){tt_str(kept_name, name->len), tt_str(kept, value->len)};
    tt_buf_reset(&response->name);
    tt_buf_reset(&response->value);
    return HPE_OK;
}

static int on_headers_complete(llhttp_t *parser)
{
    enum { SKIP_BODY = 1 };
    struct tt_http_response *response = parser->data;
    bool is_final = parser->status_code >= 200;
    if (!is_final && !parser->upgrade) {
        response->header_count = 0;                 /* 100 Continue: the final response follows */
    } else if (is_final && response->events.head) { /* an upgrade has no response to forward */
        response->events.head(response->ctx);
    }
    return response->is_head ? SKIP_BODY : HPE_OK;
}

static int on_body(llhttp_t *parser, const char *at, size_t size)
{
    struct tt_http_response *response = parser->data;
    /* llhttp reads a body after some of the statuses that have none (RFC 9112, section 6.3). A
     * proxy's client would parse those bytes as the response to its next request. */
    if (parser->status_code < 200 || parser->status_code == 204 || parser->status_code == 304) {
        return HPE_USER;
    }
    response->events.body(response->ctx, tt_str(at, size));
    return HPE_OK;
}

static int on_complete(llhttp_t *parser)
{
    struct tt_http_response *response = parser->data;
    response->is_done = parser->status_code >= 200;
    return response->is_done ? HPE_PAUSED : HPE_OK;
}

static const llhttp_settings_t parser_settings = {
    .on_header_field = on_name,
    .on_header_value = on_value,
    .on_header_value_complete = on_value_complete,
    .on_headers_complete = on_headers_complete,
    .on_body = on_body,
    .on_message_complete = on_complete,
};

struct tt_http_response *tt_http_response_new(const struct tt_http_response_events *events,
                                              void *ctx, bool is_head)
{
    struct tt_http_response *response = TT_NEW(struct tt_http_response);
    response->events = *events;
    response->ctx = ctx;
    response->is_head = is_head;
    response->arena = tt_arena_new(1024, 2 * HEAD_MAX);
    tt_buf_init(&response->name, HEAD_MAX);
    tt_buf_init(&response->value, HEAD_MAX);
    llhttp_init(&response->parser, HTTP_RESPONSE, &parser_settings);
    response->parser.data = response;
    return response;
}

void tt_http_response_free(struct tt_http_response *response)
{
    if (response) {
        tt_arena_free(response->arena);
        tt_buf_fini(&response->name);
        tt_buf_fini(&response->value);
        tt_free(response);
    }
}

static enum tt_http_response_state parse(struct tt_http_response *response, struct tt_str *input)
{
    llhttp_errno_t r = llhttp_execute(&response->parser, input->ptr, input->len);
    if (r == HPE_OK) {
        *input = TT_STR_NONE;
        return TT_HTTP_RESPONSE_MORE;
    }
    if (r != HPE_PAUSED_UPGRADE && r != HPE_PAUSED) {
        return TT_HTTP_RESPONSE_BROKEN;
    }
    const char *end = llhttp_get_error_pos(&response->parser);
    TT_ASSERT(end >= input->ptr && end <= input->ptr + input->len);
    *input = tt_str_skip(*input, (size_t)(end - input->ptr));
    return r == HPE_PAUSED ? TT_HTTP_RESPONSE_DONE : TT_HTTP_RESPONSE_UPGRADED;
}

enum tt_http_response_state tt_http_response_read(struct tt_http_response *response,
                                                  struct tt_str *input)
{
    /* A parser that has stopped keeps reporting a position in the earlier input. */
    if (response->state == TT_HTTP_RESPONSE_MORE) {
        response->state = parse(response, input);
    }
    return response->state;
}

enum tt_http_response_state tt_http_response_end(struct tt_http_response *response)
{
    if (!response->is_done) {
        (void)llhttp_finish(&response->parser); /* completes a body delimited by the close */
    }
    return response->is_done ? TT_HTTP_RESPONSE_DONE : TT_HTTP_RESPONSE_BROKEN;
}

int tt_http_response_status(const struct tt_http_response *response)
{
    return response->parser.status_code;
}

const struct tt_http_header *tt_http_response_headers(const struct tt_http_response *response,
                                                      size_t *ret_count)
{
    *ret_count = response->header_count;
    return response->headers;
}
