/* An HTTP/1.1 answer out of bytes, wherever they come from: status and headers, then the body.
 *
 * Ownership: headers lie in the response until it is freed; pieces of the body are borrowed.
 * Thread: one. Errors: BROKEN for what is no HTTP, or has more or larger headers than there is room
 * for. */
#ifndef LIB_HTTP_RESPONSE_H
#define LIB_HTTP_RESPONSE_H

#include "lib/http/server.h"

enum { TT_HTTP_RESPONSE_HEADERS_MAX = 64 };
enum tt_http_response_state {
    TT_HTTP_RESPONSE_MORE,     /* goes on with further bytes */
    TT_HTTP_RESPONSE_DONE,     /* complete */
    TT_HTTP_RESPONSE_UPGRADED, /* 101: what is left of the bytes is another protocol's */
    TT_HTTP_RESPONSE_BROKEN,
};
struct tt_http_response;
struct tt_http_response_events {
    void (*head)(void *ctx);                      /* status and headers are there; may be NULL */
    void (*body)(void *ctx, struct tt_str bytes); /* a piece of it; borrowed */
};
/* is_head: the answer to a HEAD request, which has no body whatever its headers say. */
struct tt_http_response *tt_http_response_new(const struct tt_http_response_events *events,
                                              void *ctx, bool is_head);
void tt_http_response_free(struct tt_http_response *response); /* NULL is fine */
/* Takes bytes off *input. */
enum tt_http_response_state tt_http_response_read(struct tt_http_response *response,
                                                  struct tt_str *input);
/* The connection has ended: that may be how the body ends. */
enum tt_http_response_state tt_http_response_end(struct tt_http_response *response);
int tt_http_response_status(const struct tt_http_response *response); /* 0 until it is known */
const struct tt_http_header *tt_http_response_headers(const struct tt_http_response *response,
                                                      size_t *ret_count);

#endif
