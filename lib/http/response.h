/* An incremental parser for an HTTP/1.1 response, independent of the transport.
 *
 * Ownership: headers are valid until the parser is freed; body chunks are borrowed.
 * Thread: one.
 * Errors: TT_HTTP_RESPONSE_BROKEN for malformed HTTP and for too many or oversized headers. */
#ifndef LIB_HTTP_RESPONSE_H
#define LIB_HTTP_RESPONSE_H

#include "lib/http/server.h"

enum { TT_HTTP_RESPONSE_HEADERS_MAX = 64 };
enum tt_http_response_state {
    TT_HTTP_RESPONSE_MORE,     /* more input is needed */
    TT_HTTP_RESPONSE_DONE,     /* complete */
    TT_HTTP_RESPONSE_UPGRADED, /* 101: the remaining input belongs to another protocol */
    TT_HTTP_RESPONSE_BROKEN,
};
struct tt_http_response;
struct tt_http_response_events {
    void (*head)(void *ctx); /* final headers are available; not for 1xx; may be NULL */
    void (*body)(void *ctx, struct tt_str bytes); /* receives a borrowed chunk */
};
/* Creates an incremental parser for an HTTP/1.1 response, which reports to `events`. Set `is_head`
 * for the response to a HEAD request, which has no body regardless of its headers. */
struct tt_http_response *tt_http_response_new(const struct tt_http_response_events *events,
                                              void *ctx, bool is_head);
void tt_http_response_free(struct tt_http_response *response); /* accepts NULL */
/* Parses the next bytes of an HTTP/1.1 response and advances *input past them. Returns whether the
 * response needs more input, is complete, has switched protocols or is malformed. Bytes after the
 * end of the response stay in *input, and malformed input leaves it unchanged. Any result
 * other than TT_HTTP_RESPONSE_MORE is permanent. */
enum tt_http_response_state tt_http_response_read(struct tt_http_response *response,
                                                  struct tt_str *input);
/* Signals that the connection has closed, which may delimit the body. Returns TT_HTTP_RESPONSE_DONE
 * if the response is complete, and TT_HTTP_RESPONSE_BROKEN otherwise. */
enum tt_http_response_state tt_http_response_end(struct tt_http_response *response);
/* Returns the HTTP status, or 0 if it is not known yet. */
int tt_http_response_status(const struct tt_http_response *response);
const struct tt_http_header *tt_http_response_headers(const struct tt_http_response *response,
                                                      size_t *ret_count);

#endif
