/* Both halves live in one struct and communicate through its four messages. The worker that runs a
 * message owns the message's data until it posts it again.
 *
 *   down     link → client: a chunk from the site      client → link: consumed
 *   up       client → link: data from the client       link → client: consumed
 *   aborted  link → client: the link was lost
 *   closed   client → link: the client left            link → client: nothing follows
 *
 * Mailboxes preserve order, so `closed` is the last message in each direction, and the client's
 * worker frees the stream when it returns. Both loops are held until then. Failure: if the link is
 * lost, `aborted` ends the client's response, which triggers `closed`. */
#include "api/routes/sites/site_stream.h"

#include "api/client/site_request.h"

enum {
    PIECE_SIZE_MAX = 256 << 10,
    SAID_PIECE_MAX = 64 << 10,
    SAID_PAUSE = 64 << 10, /* reading from the client pauses above this */
    SAID_SIZE_MAX = 1 << 20,
};

struct piece {
    struct tt_msg msg;   /* travels in both directions */
    struct tt_buf bytes; /* owned by the holder of msg */
};
struct site_stream {
    struct site_stream_config config; /* constant, except for left */
    char *user;                       /* owned; constant */
    struct piece down, up;
    struct site_stream_piece kind;    /* travels with down */
    struct tt_msg cut, gone;
    /* The link's half. */
    struct api_request *giving; /* waits until down is consumed; may be NULL */
    struct api_request *asking; /* waits for up; may be NULL */
    bool is_down_away;          /* down is in flight; no new chunk is accepted */
    bool is_up_here;            /* up is waiting for `pull` */
    /* The client's half. */
    struct api_request *rq; /* NULL after the client leaves */
    struct tt_buf said;     /* from the client; not yet sent */
    bool is_down_here;      /* down is waiting for the client to read */
    bool is_up_away;        /* up is in flight; `input` must wait */
};

/* Posting cannot fail, because both loops are held while the stream exists. */
static void post(const struct tt_api_worker *worker, struct tt_msg *msg,
                 void (*run)(struct tt_msg *))
{
    *msg = (struct tt_msg){.run = run};
    int r = tt_mailbox_post_answer(tt_loop_mailbox(worker->loop), msg);
    TT_ASSERT(r == TT_OK);
}

static void stream_free(struct site_stream *stream)
{
    tt_buf_fini(&stream->down.bytes);
    tt_buf_fini(&stream->up.bytes);
    tt_buf_fini(&stream->said);
    tt_free(stream->user);
    tt_free(stream);
}

/* ---- the link's half ---- */

static void answer(struct api_request **waiting, struct tt_str bytes)
{
    struct api_request *rq = TT_TAKE(*waiting);
    if (rq != NULL) {
        rq->op = NULL;
        rq->cleanup = NULL;
        api_respond_typed(rq, 200, "application/octet-stream", bytes);
    }
}

static void refuse(struct api_request **waiting)
{
    struct api_request *rq = TT_TAKE(*waiting);
    struct tt_err err;
    if (rq != NULL) {
        tt_err_init(&err);
        rq->op = NULL;
        rq->cleanup = NULL;
        (void)TT_FAIL(&err, TT_ENOTFOUND, "the client has disconnected");
        api_fail(rq, &err);
    }
}

static void site_left(struct api_request *rq)
{
    struct site_stream *stream = rq->op;
    stream->giving = stream->giving == rq ? NULL : stream->giving;
    stream->asking = stream->asking == rq ? NULL : stream->asking;
}

static void down_arrived(struct tt_msg *msg);
static void up_taken(struct tt_msg *msg);

static void down_taken(struct tt_msg *msg)
{
    struct site_stream *stream = TT_CONTAINER_OF(msg, struct site_stream, down.msg);
    stream->is_down_away = false;
    answer(&stream->giving, TT_STR(""));
}

static void hand_up(struct site_stream *stream)
{
    if (stream->is_up_here && stream->asking != NULL) {
        stream->is_up_here = false;
        answer(&stream->asking, tt_buf_view(&stream->up.bytes));
        post(stream->config.at_client, &stream->up.msg, up_taken);
    }
}

static void up_arrived(struct tt_msg *msg)
{
    struct site_stream *stream = TT_CONTAINER_OF(msg, struct site_stream, up.msg);
    stream->is_up_here = true;
    hand_up(stream);
}

struct site_stream *site_stream_new(const struct site_stream_config *config)
{
    struct site_stream *stream = TT_NEW(struct site_stream);
    stream->config = *config;
    stream->user = tt_str_xdup(tt_str_c(config->user));
    stream->config.user = stream->user;
    tt_buf_init(&stream->down.bytes, PIECE_SIZE_MAX);
    tt_buf_init(&stream->up.bytes, SAID_PIECE_MAX);
    tt_buf_init(&stream->said, SAID_SIZE_MAX);
    api_worker_hold(config->at_link);
    return stream;
}

uint64_t site_stream_id(const struct site_stream *stream)
{
    return stream->config.id;
}

const char *site_stream_user(const struct site_stream *stream)
{
    return stream->user;
}

int site_stream_give(struct site_stream *stream, struct api_request *rq,
                     const struct site_stream_piece *piece, struct tt_err *err)
{
    if (stream->is_down_away) {
        return TT_FAIL(err, TT_ECONFLICT, "the previous chunk has not been consumed yet");
    }
    if (rq->http->body.len > PIECE_SIZE_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "a chunk must not exceed %d bytes", PIECE_SIZE_MAX);
    }
    tt_buf_reset(&stream->down.bytes);
    tt_buf_str(&stream->down.bytes, rq->http->body);
    stream->kind = *piece;
    stream->is_down_away = true;
    stream->giving = rq;
    rq->op = stream;
    rq->cleanup = site_left;
    post(stream->config.at_client, &stream->down.msg, down_arrived);
    return TT_OK;
}

int site_stream_ask(struct site_stream *stream, struct api_request *rq, struct tt_err *err)
{
    if (stream->asking != NULL) {
        return TT_FAIL(err, TT_ECONFLICT, "the site already has a pending read on this stream");
    }
    stream->asking = rq;
    rq->op = stream;
    rq->cleanup = site_left;
    hand_up(stream);
    return TT_OK;
}

static void link_is_lost(struct tt_msg *msg)
{
    const struct site_stream *stream = TT_CONTAINER_OF(msg, struct site_stream, cut);
    if (stream->rq != NULL) {
        api_stream_abort(stream->rq);
    }
}

void site_stream_cut(struct site_stream *stream)
{
    TT_ASSERT(stream->config.left != NULL);
    stream->config.left = NULL;
    post(stream->config.at_client, &stream->cut, link_is_lost);
}

static void all_is_over(struct tt_msg *msg)
{
    struct site_stream *stream = TT_CONTAINER_OF(msg, struct site_stream, gone);
    struct tt_api_worker *at_client = stream->config.at_client;
    TT_ASSERT(stream->rq == NULL);
    stream_free(stream);
    api_worker_release(at_client);
}

static void client_is_gone(struct tt_msg *msg)
{
    struct site_stream *stream = TT_CONTAINER_OF(msg, struct site_stream, gone);
    struct tt_api_worker *at_link = stream->config.at_link;
    refuse(&stream->giving);
    refuse(&stream->asking);
    if (stream->config.left != NULL) {
        stream->config.left(stream->config.ctx, stream);
    }
    post(stream->config.at_client, &stream->gone, all_is_over);
    api_worker_release(at_link);
}

/* ---- the client's half ---- */

static void client_left(struct api_request *rq)
{
    struct site_stream *stream = rq->op;
    stream->rq = NULL;
    post(stream->config.at_link, &stream->gone, client_is_gone);
}

/* Writes the pending chunk to the client, unless the client must drain first. */
static void hand_down(struct site_stream *stream)
{
    const struct tt_http_part part = {.bytes = tt_buf_view(&stream->down.bytes)};
    const struct site_stream_piece kind = stream->kind;
    bool is_taken = part.bytes.len == 0 || tt_http_stream_write(stream->rq->ex, &part, 1) == TT_OK;
    struct api_request *rq = stream->rq;
    if (!is_taken || rq == NULL) {
        return;
    }
    stream->is_down_here = false;
    post(stream->config.at_link, &stream->down.msg, down_taken);
    if (kind.is_broken) {
        api_stream_abort(rq);
    } else if (kind.is_last) {
        api_stream_end(rq);
    }
}

static void down_arrived(struct tt_msg *msg)
{
    struct site_stream *stream = TT_CONTAINER_OF(msg, struct site_stream, down.msg);
    if (stream->rq != NULL) {
        stream->is_down_here = true;
        hand_down(stream);
    }
}

static void client_drained(void *ctx, struct tt_http_exchange *ex)
{
    (void)ctx;
    const struct api_request *rq = tt_http_user(ex);
    struct site_stream *stream = rq->op;
    if (stream->is_down_here) {
        hand_down(stream);
    }
}

static void send_up(struct site_stream *stream)
{
    if (stream->said.len > 0 && !stream->is_up_away) {
        struct tt_str piece = tt_str_head(tt_buf_view(&stream->said), SAID_PIECE_MAX);
        tt_buf_reset(&stream->up.bytes);
        tt_buf_str(&stream->up.bytes, piece);
        tt_buf_consume(&stream->said, piece.len);
        stream->is_up_away = true;
        post(stream->config.at_link, &stream->up.msg, up_arrived);
    }
}

static void up_taken(struct tt_msg *msg)
{
    struct site_stream *stream = TT_CONTAINER_OF(msg, struct site_stream, up.msg);
    stream->is_up_away = false;
    if (stream->rq != NULL) {
        send_up(stream);
        tt_http_upgrade_pause(stream->rq->ex, stream->said.len > SAID_PAUSE);
    }
}

static void client_data(void *ctx, struct tt_http_exchange *ex, struct tt_str bytes)
{
    (void)ctx;
    struct api_request *rq = tt_http_user(ex);
    struct site_stream *stream = rq->op;
    tt_buf_str(&stream->said, bytes);
    if (!tt_buf_ok(&stream->said)) { /* unreachable: reading was paused much earlier */
        api_stream_abort(rq);
        return;
    }
    send_up(stream);
    if (stream->said.len > SAID_PAUSE) {
        tt_http_upgrade_pause(ex, true);
    }
}

void site_stream_attach(struct site_stream *stream, struct api_request *rq,
                        const struct site_stream_start *start)
{
    struct tt_http_header headers[TT_SITE_HANDSHAKE_MAX];
    size_t count = 0;
    struct tt_err err;
    tt_err_init(&err);
    api_worker_hold(stream->config.at_client);
    int r = tt_site_handshake_read(start->header, headers, &count, &err);
    if (r != TT_OK && rq != NULL) {
        api_fail(rq, &err);
    }
    if (r != TT_OK || rq == NULL) {
        post(stream->config.at_link, &stream->gone, client_is_gone);
        return;
    }
    stream->rq = rq;
    rq->op = stream;
    rq->cleanup = client_left;
    if (start->is_session) {
        const struct tt_http_upgrade upgrade = {headers, count, client_data, client_drained};
        api_stream_upgrade(rq, &upgrade);
    } else {
        api_stream_begin(rq, start->type, client_drained);
    }
}
