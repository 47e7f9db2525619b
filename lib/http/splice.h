/* An upgraded request that is passed on as it is: client ↔ exchange ↔ tunnel ↔ who speaks the
 * protocol. Neither side reads faster than the other takes.
 *
 * start → `accepted` (begin the upgrade with these headers) → bytes → `ended`, or `ended` with an
 * error before anything was accepted: then the request still waits for an answer.
 * The user hands in what the exchange has (data, drained), since only he knows whose it is.
 * Ownership: the splice frees itself after `ended`, or after the user dropped it. Thread: that of
 * the loop. Errors: those of the tunnel. */
#ifndef LIB_HTTP_SPLICE_H
#define LIB_HTTP_SPLICE_H

#include "lib/http/tunnel.h"

struct tt_http_splice;
/* For a client that speaks another protocol than the tunnel. Each appends what is to be sent. */
struct tt_http_filter {
    /* The tunnel is open. Returns how many headers of the protocol the client's answer has. */
    size_t (*begin)(void *filter, struct tt_buf *to_tunnel, struct tt_http_header headers[4]);
    /* Below 0: the session is over, or what came is wrong. */
    int (*from_client)(void *filter, struct tt_str bytes, struct tt_buf *to_tunnel,
                       struct tt_buf *to_client);
    /* Likewise. */
    int (*from_tunnel)(void *filter, struct tt_str bytes, struct tt_buf *to_tunnel,
                       struct tt_buf *to_client);
    void (*end)(void *filter, struct tt_buf *to_client); /* the tunnel has ended: last words */
};
struct tt_http_splice_events {
    const struct tt_http_filter *filter; /* static; NULL: bytes go as they are */
    void *filter_ctx;                    /* the user's; lives until `ended` or the drop */
    /* headers: header_count of them, borrowed, for the answer. */
    void (*accepted)(void *ctx, const struct tt_http_header *headers, size_t header_count);
    void (*ended)(void *ctx, const struct tt_err *err); /* NULL: cleanly. Last call. */
};
/* tunnel: where to. Its events are filled in and, without a filter, the request's method, upgrade
 * and handshake. */
int tt_http_splice_start(struct tt_http_exchange *ex, const struct tt_http_tunnel_config *tunnel,
                         const struct tt_http_splice_events *events, void *ctx,
                         struct tt_http_splice **ret_splice, struct tt_err *err) TT_MUST_USE;
void tt_http_splice_data(struct tt_http_splice *splice, struct tt_str bytes);
void tt_http_splice_drained(struct tt_http_splice *splice);
/* The exchange goes away: no event comes any more. */
void tt_http_splice_drop(struct tt_http_splice *splice);

#endif
