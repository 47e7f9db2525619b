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
    CHUNK_SIZE_MAX = 256 << 10,
    INPUT_CHUNK_MAX = 64 << 10,
    INPUT_PAUSE_SIZE = 64 << 10, /* reading from the client pauses above this */
    INPUT_SIZE_MAX = 1 << 20,
};

struct chunk {
    struct tt_msg msg;   /* travels in both directions */
    struct tt_buf bytes; /* owned by the holder of msg */
};
struct site_stream {
    struct site_stream_config config; /* constant, except for left */
    char *user;                       /* owned; constant */
    struct chunk down, up;
    struct site_stream_chunk kind; /* travels with down */
    struct tt_msg aborted, closed;
    /* The link's half. */
    struct api_request *push; /* waits until down is consumed; may be NULL */
    struct api_request *pull; /* waits for up; may be NULL */
    bool is_down_in_flight;   /* down is in flight; no new chunk is accepted */
    bool is_up_ready;         /* up is waiting for `pull` */
    /* The client's half. */
    struct api_request *rq; /* NULL after the client leaves */
    struct tt_buf input;    /* from the client; not yet sent */
    bool is_down_ready;     /* down is waiting for the client to read */
    bool is_up_in_flight;   /* up is in flight; `input` must wait */
};

/* Posting cannot fail, because both loops are held while the stream exists. */
static void post(const struct tt_api_worker *worker, struct tt_msg *msg,
                 void (*run)(struct tt_msg *))
{
    *msg = (struct tt_msg){.run = run};
    int r = tt_mailbox_post_response(tt_loop_mailbox(worker->loop), msg);
    TT_ASSERT(r == TT_OK);
}

static void stream_free(struct site_stream *stream)
{
    tt_buf_fini(&stream->down.bytes);
    tt_buf_fini(&stream->up.bytes);
    tt_buf_fini(&stream->input);
    tt_free(stream->user);
    tt_free(stream);
}

/* ---- the link's half ---- */

static void respond(struct api_request **waiting, struct tt_str bytes)
{
    struct api_request *rq = TT_TAKE(*waiting);
    if (rq != NULL) {
        rq->op = NULL;
        rq->cleanup = NULL;
        api_respond_typed(rq, 200, "application/octet-stream", bytes);
    }
}

static void reject(struct api_request **waiting)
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
    stream->push = stream->push == rq ? NULL : stream->push;
    stream->pull = stream->pull == rq ? NULL : stream->pull;
}

static void down_arrived(struct tt_msg *msg);
static void up_consumed(struct tt_msg *msg);

static void down_consumed(struct tt_msg *msg)
{
    struct site_stream *stream = TT_CONTAINER_OF(msg, struct site_stream, down.msg);
    stream->is_down_in_flight = false;
    respond(&stream->push, TT_STR(""));
}

static void deliver_up(struct site_stream *stream)
{
    if (stream->is_up_ready && stream->pull != NULL) {
        stream->is_up_ready = false;
        respond(&stream->pull, tt_buf_view(&stream->up.bytes));
        post(stream->config.at_client, &stream->up.msg, up_consumed);
    }
}

static void up_arrived(struct tt_msg *msg)
{
    struct site_stream *stream = TT_CONTAINER_OF(msg, struct site_stream, up.msg);
    stream->is_up_ready = true;
    deliver_up(stream);
}

struct site_stream *site_stream_new(const struct site_stream_config *config)
{
    struct site_stream *stream = TT_NEW(struct site_stream);
    stream->config = *config;
    stream->user = tt_str_xdup(tt_str_c(config->user));
    stream->config.user = stream->user;
    tt_buf_init(&stream->down.bytes, CHUNK_SIZE_MAX);
    tt_buf_init(&stream->up.bytes, INPUT_CHUNK_MAX);
    tt_buf_init(&stream->input, INPUT_SIZE_MAX);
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

int site_stream_push(struct site_stream *stream, struct api_request *rq,
                     const struct site_stream_chunk *chunk, struct tt_err *err)
{
    if (stream->is_down_in_flight) {
        return TT_FAIL(err, TT_ECONFLICT, "the previous chunk has not been consumed yet");
    }
    if (rq->http->body.len > CHUNK_SIZE_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "a chunk must not exceed %d bytes", CHUNK_SIZE_MAX);
    }
    tt_buf_reset(&stream->down.bytes);
    tt_buf_str(&stream->down.bytes, rq->http->body);
    stream->kind = *chunk;
    stream->is_down_in_flight = true;
    stream->push = rq;
    rq->op = stream;
    rq->cleanup = site_left;
    post(stream->config.at_client, &stream->down.msg, down_arrived);
    return TT_OK;
}

int site_stream_pull(struct site_stream *stream, struct api_request *rq, struct tt_err *err)
{
    if (stream->pull != NULL) {
        return TT_FAIL(err, TT_ECONFLICT, "the site already has a pending read on this stream");
    }
    stream->pull = rq;
    rq->op = stream;
    rq->cleanup = site_left;
    deliver_up(stream);
    return TT_OK;
}

static void on_link_lost(struct tt_msg *msg)
{
    const struct site_stream *stream = TT_CONTAINER_OF(msg, struct site_stream, aborted);
    if (stream->rq != NULL) {
        api_stream_abort(stream->rq);
    }
}

void site_stream_abort(struct site_stream *stream)
{
    TT_ASSERT(stream->config.left != NULL);
    stream->config.left = NULL;
    post(stream->config.at_client, &stream->aborted, on_link_lost);
}

static void on_close_acked(struct tt_msg *msg)
{
    struct site_stream *stream = TT_CONTAINER_OF(msg, struct site_stream, closed);
    struct tt_api_worker *at_client = stream->config.at_client;
    TT_ASSERT(stream->rq == NULL);
    stream_free(stream);
    api_worker_release(at_client);
}

static void on_client_closed(struct tt_msg *msg)
{
    struct site_stream *stream = TT_CONTAINER_OF(msg, struct site_stream, closed);
    struct tt_api_worker *at_link = stream->config.at_link;
    reject(&stream->push);
    reject(&stream->pull);
    if (stream->config.left != NULL) {
        stream->config.left(stream->config.ctx, stream);
    }
    post(stream->config.at_client, &stream->closed, on_close_acked);
    api_worker_release(at_link);
}

/* ---- the client's half ---- */

static void client_left(struct api_request *rq)
{
    struct site_stream *stream = rq->op;
    stream->rq = NULL;
    post(stream->config.at_link, &stream->closed, on_client_closed);
}

/* Writes the pending chunk to the client, unless the client must drain first. */
static void deliver_down(struct site_stream *stream)
{
    const struct tt_http_part part = {.bytes = tt_buf_view(&stream->down.bytes)};
    const struct site_stream_chunk kind = stream->kind;
    bool is_written =
        part.bytes.len == 0 || tt_http_stream_write(stream->rq->ex, &part, 1) == TT_OK;
    struct api_request *rq = stream->rq;
    if (!is_written || rq == NULL) {
        return;
    }
    stream->is_down_ready = false;
    post(stream->config.at_link, &stream->down.msg, down_consumed);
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
        stream->is_down_ready = true;
        deliver_down(stream);
    }
}

static void client_drained(void *ctx, struct tt_http_exchange *ex)
{
    (void)ctx;
    const struct api_request *rq = tt_http_user(ex);
    struct site_stream *stream = rq->op;
    if (stream->is_down_ready) {
        deliver_down(stream);
    }
}

static void send_up(struct site_stream *stream)
{
    if (stream->input.len > 0 && !stream->is_up_in_flight) {
        struct tt_str chunk = tt_str_head(tt_buf_view(&stream->input), INPUT_CHUNK_MAX);
        tt_buf_reset(&stream->up.bytes);
        tt_buf_str(&stream->up.bytes, chunk);
        tt_buf_consume(&stream->input, chunk.len);
        stream->is_up_in_flight = true;
        post(stream->config.at_link, &stream->up.msg, up_arrived);
    }
}

static void up_consumed(struct tt_msg *msg)
{
    struct site_stream *stream = TT_CONTAINER_OF(msg, struct site_stream, up.msg);
    stream->is_up_in_flight = false;
    if (stream->rq != NULL) {
        send_up(stream);
        tt_http_upgrade_pause(stream->rq->ex, stream->input.len > INPUT_PAUSE_SIZE);
    }
}

static void client_data(void *ctx, struct tt_http_exchange *ex, struct tt_str bytes)
{
    (void)ctx;
    struct api_request *rq = tt_http_user(ex);
    struct site_stream *stream = rq->op;
    tt_buf_str(&stream->input, bytes);
    if (!tt_buf_ok(&stream->input)) { /* unreachable: reading was paused much earlier */
        api_stream_abort(rq);
        return;
    }
    send_up(stream);
    if (stream->input.len > INPUT_PAUSE_SIZE) {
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
        post(stream->config.at_link, &stream->closed, on_client_closed);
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
