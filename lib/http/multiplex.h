/* Carries many GET requests as numbered channels of one WebSocket, because a browser opens only six
 * HTTP/1.1 connections to a server. docs/reference/stream.md specifies the protocol.
 *
 * Each channel is an ordinary exchange, which reaches the server's handler with the credentials and
 * the other headers of the upgrade request, except for Accept.
 *
 * Ownership: the upgraded exchange remains a streamed response to which nothing may be written.
 * Ending or aborting it closes the connection, and `cancelled` reports that the client has left.
 * Thread: the loop's.
 * Errors: a malformed command or a flood aborts the connection. */
#ifndef LIB_HTTP_MULTIPLEX_H
#define LIB_HTTP_MULTIPLEX_H

#include "lib/http/server.h"

#define TT_HTTP_MULTIPLEX_PROTOCOL "v1.stream.tutti.dev"

/* Checks that `ex` is a WebSocket handshake that offers TT_HTTP_MULTIPLEX_PROTOCOL, and returns
 * TT_EBADREQUEST otherwise. Sends nothing: it fills *ret_upgrade, which borrows from the exchange,
 * for the caller to pass to tt_http_upgrade. */
int tt_http_multiplex_accept(struct tt_http_exchange *ex, struct tt_http_upgrade *ret_upgrade,
                             struct tt_err *err) TT_MUST_USE;
/* Starts serving channels, right after tt_http_upgrade. A channel for whose percent-encoded path
 * `is_allowed` returns false gets a 403. */
void tt_http_multiplex_begin(struct tt_http_exchange *ex, bool (*is_allowed)(struct tt_str path));

#endif
