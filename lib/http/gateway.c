/* Merges a server's default headers into responses, and gives access to a request's headers. */
#include "lib/http/gateway.h"

#include "lib/http/server_internal.h"

void tt_http_server_set_default_headers(struct tt_http_server *server,
                                        const struct tt_http_header *headers, size_t count)
{
    TT_ASSERT(count <= TT_HTTP_DEFAULT_HEADERS_MAX);
    server->default_headers = headers;
    server->default_header_count = count;
}

void tt_http_server_allow_cookies(struct tt_http_server *server)
{
    server->unauth_share.header_bytes_max = server->auth_share.header_bytes_max;
}

void http_exchange_send_head(struct tt_http_exchange *ex, int status,
                             const struct tt_http_header *headers, size_t header_count)
{
    const struct tt_http_server *server = ex->server;
    if (server->default_header_count == 0) {
        ex->conn->protocol->respond(ex, status, headers, header_count);
        return;
    }
    struct tt_http_header all[HTTP_RESPONSE_HEADERS_MAX + TT_HTTP_DEFAULT_HEADERS_MAX];
    size_t count = 0;
    for (; count < header_count; count++) {
        all[count] = headers[count];
    }
    for (size_t i = 0; i < server->default_header_count; i++) {
        size_t at = 0;
        while (at < header_count && !tt_str_eq(headers[at].name, server->default_headers[i].name)) {
            at++;
        }
        if (at == header_count) {
            all[count++] = server->default_headers[i];
        }
    }
    ex->conn->protocol->respond(ex, status, all, count);
}

struct tt_http_request *tt_http_request_edit(struct tt_http_exchange *ex)
{
    return &ex->request;
}

struct tt_str tt_http_header_get(const struct tt_http_request *request, const char *name)
{
    for (const struct tt_http_repeated *at = request->headers; at != NULL; at = at->next) {
        if (tt_str_eq_c(at->header.name, name)) {
            return at->header.value;
        }
    }
    return TT_STR_NONE;
}
