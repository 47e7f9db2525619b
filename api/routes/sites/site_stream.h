/* Relays a stream between a client and a site: an open-ended response (a watch or a followed log),
 * or a bidirectional session (exec).
 *
 *   site → POST → the link's worker → message → the client's worker → client
 *   client → its worker → message → the link's worker → response to another POST → site
 *
 * At most one chunk is in flight in each direction, and the next waits until it is consumed. This
 * provides backpressure without buffering.
 *
 * Ownership: a stream frees itself once the client has left and both workers have seen that.
 * Thread: two, each with its own half. site_stream_attach runs on the client's worker, everything
 * else on the link's.
 * Errors: an out-of-order chunk is rejected. If the site ends the stream with an error, the
 * client's stream is aborted. */
#ifndef API_ROUTES_SITES_SITE_STREAM_H
#define API_ROUTES_SITES_SITE_STREAM_H

#include "api/serve/worker.h"

struct site_stream;
struct site_stream_config {
    struct tt_api_worker *at_link, *at_client;           /* borrowed */
    uint64_t id;                                         /* the ID that the site uses */
    const char *user;                                    /* the client's user; copied */
    void (*left)(void *ctx, struct site_stream *stream); /* final callback: the client has left */
    void *ctx;                                           /* for left */
};
/* Creates a stream that relays a watch, log or session between a client and a site. The caller must
 * keep the worker config->at_client from stopping (api_worker_hold) until it has called
 * site_stream_attach there. */
struct site_stream *site_stream_new(const struct site_stream_config *config);
uint64_t site_stream_id(const struct site_stream *stream);
/* Returns the user name of the stream's client, borrowed from the stream. */
const char *site_stream_user(const struct site_stream *stream);
/* The start of the site's response. */
struct site_stream_start {
    const char *type;     /* content type */
    struct tt_str header; /* a session's headers; see tt_site_handshake_read */
    bool is_session;      /* the connection is upgraded */
};
/* Starts the streaming response to the client's request `rq`, with the content type or upgrade
 * headers that the site sent in `start`. Call it exactly once, with a NULL `rq` if the client has
 * already disconnected. Invalid headers fail `rq` and close the stream. */
void site_stream_attach(struct site_stream *stream, struct api_request *rq,
                        const struct site_stream_start *start);
/* Describes a chunk from the site. */
struct site_stream_chunk {
    bool is_last;   /* no chunk follows */
    bool is_broken; /* the stream is incomplete */
};
/* Starts forwarding the body of the site's request `rq` to the client as the next chunk. Responds
 * to `rq` later, once the client has accepted the chunk, or with a 404 if it has disconnected.
 * Returns TT_ECONFLICT if the previous chunk is still in flight, or TT_ETOOLARGE above 256 KiB. */
int site_stream_push(struct site_stream *stream, struct api_request *rq,
                     const struct site_stream_chunk *chunk, struct tt_err *err) TT_MUST_USE;
/* Responds to the site's request `rq` with the client's next data: at once if some is ready,
 * otherwise when it arrives, or with a 404 if the client disconnects. Returns TT_ECONFLICT if
 * another such request is pending. */
int site_stream_pull(struct site_stream *stream, struct api_request *rq,
                     struct tt_err *err) TT_MUST_USE;
/* Aborts the response to the client, asynchronously, because the connection to the site was lost.
 * The config's `left` callback is no longer called, and the stream frees itself, so the caller must
 * not use it again. */
void site_stream_abort(struct site_stream *stream);

#endif
