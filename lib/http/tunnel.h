/* A connection that is taken over from HTTP/1.1 by another protocol (`upgrade`), as a client: exec
 * sessions and forwarded ports. Also one without any HTTP, to have it in the same hands.
 *
 * connect → request → 101: opened, then bytes in both directions → closed. Any other answer is a
 * refusal, told through `closed`; nothing is ever sent behind it, so that no further request can
 * travel under our identity.
 * Ownership: frees itself after `closed`. Thread: that of the loop. Errors: the refusal's text
 * under the code nearest to its status; TT_EUNAVAILABLE when nobody answers. Source: RFC 9110, 7.8.
 */
#ifndef LIB_HTTP_TUNNEL_H
#define LIB_HTTP_TUNNEL_H

#include "lib/http/server.h"

struct tt_http_tunnel;
struct tt_http_tunnel_events {
    /* headers: the protocol's own, as of tt_http_request.handshake; borrowed. */
    void (*opened)(void *ctx, const struct tt_http_header *headers, size_t header_count);
    void (*data)(void *ctx, struct tt_str bytes);        /* borrowed until return */
    void (*writable)(void *ctx);                         /* the queue went down */
    void (*closed)(void *ctx, const struct tt_err *err); /* NULL: clean end. Last call. */
};
struct tt_http_tunnel_config {
    struct tt_loop *loop;       /* keeps */
    struct tt_tls_context *tls; /* refs; NULL: in the clear */
    const char *host;           /* numeric address or, with TLS, name; all strings copied */
    uint16_t port;              /* of TCP */
    const char *server_name;    /* TLS: expected SPIFFE URI or name */
    bool is_plain;              /* no HTTP: bytes go at once; the next four do not count */
    const char *method;         /* "GET" or "POST" */
    struct tt_str path;         /* with the query, encoded */
    struct tt_str upgrade;      /* the protocol that is asked for */
    const struct tt_http_repeated *handshake; /* its headers; NULL: none */
    struct tt_http_tunnel_events events;      /* copied; all are set */
    void *ctx;                                /* of events; kept */
};
int tt_http_tunnel_open(const struct tt_http_tunnel_config *config,
                        struct tt_http_tunnel **ret_tunnel, struct tt_err *err) TT_MUST_USE;
/* In `closed`: how the request was refused. The status is 0 when nothing was answered; the body is
 * cut after some KiB. */
int tt_http_tunnel_refusal(const struct tt_http_tunnel *tunnel, struct tt_str *ret_body);
/* Queues a copy, which leaves at once; TT_EBUSY: nothing was taken. Not before opened. */
int tt_http_tunnel_write(struct tt_http_tunnel *tunnel, struct tt_str bytes) TT_MUST_USE;
/* More than a write should be added to: wait for `writable`. */
bool tt_http_tunnel_is_full(const struct tt_http_tunnel *tunnel);
void tt_http_tunnel_pause(struct tt_http_tunnel *tunnel, bool paused); /* back-pressure */
void tt_http_tunnel_close(
    struct tt_http_tunnel *tunnel); /* what is queued still goes; idempotent */

#endif
