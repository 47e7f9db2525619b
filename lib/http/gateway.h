/* Server functions for a listener that inspects and rewrites requests before it serves or forwards
 * them. They require tt_http_server_config.keeps_headers.
 *
 * Ownership: results are borrowed from the exchange.
 * Thread: the loop's.
 * Errors: none. */
#ifndef LIB_HTTP_GATEWAY_H
#define LIB_HTTP_GATEWAY_H

#include "lib/http/server.h"

enum { TT_HTTP_DEFAULT_HEADERS_MAX = 8 };

/* Adds `headers`, which must outlive the server, to every response that has no header of the same
 * name. This includes the server's own rejections. Replaces earlier default headers, and asserts
 * that `count` is at most TT_HTTP_DEFAULT_HEADERS_MAX. */
void tt_http_server_set_default_headers(struct tt_http_server *server,
                                        const struct tt_http_header *headers, size_t count);
/* Raises the request header size limit of unauthenticated clients (8 KiB) to that of authenticated
 * ones (32 KiB), because a browser also sends the cookies of other applications on the same host or
 * domain. Does not otherwise affect cookies. */
void tt_http_server_allow_cookies(struct tt_http_server *server);
/* Returns the request for modification. New values must live as long as the exchange. */
struct tt_http_request *tt_http_request_edit(struct tt_http_exchange *ex);
/* Returns the first value of the lower-case header `name`, or TT_STR_NONE if it is absent. */
struct tt_str tt_http_header_get(const struct tt_http_request *request, const char *name);

/* Passes a response's status and headers, with the default headers, to the connection's protocol.
 * Only the server itself calls it. */
void http_exchange_send_head(struct tt_http_exchange *ex, int status,
                             const struct tt_http_header *headers, size_t header_count);

#endif
