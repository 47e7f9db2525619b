/* What goes on between a client and a site: an answer without an end (a watch, a log that is
 * followed), or a session in both directions (exec).
 *
 *   site → POST → the link's worker → message → the client's worker → client
 *   client → its worker → message → the link's worker → answer to another POST → site
 * In each direction one piece is on its way, and the next waits until that one was taken: nobody is
 * sent more than he reads, and nothing piles up here.
 * Ownership: frees itself once the client is gone and both workers know it. Thread: two, each with
 * a half of its own; `attach` is the client's worker's, all else the link's. Errors: a site that
 * breaks the order of pieces is refused, a stream that it ends badly is cut. */
#ifndef API_ROUTES_SITES_SITE_STREAM_H
#define API_ROUTES_SITES_SITE_STREAM_H

#include "api/serve/worker.h"

struct site_stream;
struct site_stream_config {
    struct tt_api_worker *at_link, *at_client;           /* keep */
    uint64_t id;                                         /* by which the site calls it */
    const char *user;                                    /* the client's; copied */
    void (*left)(void *ctx, struct site_stream *stream); /* the client is gone; last call */
    void *ctx;                                           /* of left */
};
/* To be attached next: at_client is held by whoever brings it there. */
struct site_stream *site_stream_new(const struct site_stream_config *config);
uint64_t site_stream_id(const struct site_stream *stream);
const char *site_stream_user(const struct site_stream *stream); /* borrowed from it */
/* How the site's answer begins. */
struct site_stream_start {
    const char *type;     /* its content type */
    struct tt_str header; /* of a session: its protocol's, see tt_site_handshake_read */
    bool is_session;      /* the connection leaves HTTP */
};
/* rq NULL: the client has left meanwhile. */
void site_stream_attach(struct site_stream *stream, struct api_request *rq,
                        const struct site_stream_start *start);
/* A request of the site with the next piece; it is answered when the client has taken that. */
struct site_stream_piece {
    bool is_last;   /* nothing comes behind it */
    bool is_broken; /* and what came is not all */
};
int site_stream_give(struct site_stream *stream, struct api_request *rq,
                     const struct site_stream_piece *piece, struct tt_err *err) TT_MUST_USE;
/* A request of the site that is answered with what the client says next. */
int site_stream_ask(struct site_stream *stream, struct api_request *rq,
                    struct tt_err *err) TT_MUST_USE;
/* The link is lost: so is the client's answer. `left` is not called any more. */
void site_stream_cut(struct site_stream *stream);

#endif
