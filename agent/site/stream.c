/* A watch or log is a streamed local request; a session is a bidirectional tunnel. Data from either
 * is buffered and sent to the hub as a series of POSTs (&status=200&more), one at a time.
 *
 * The first POST announces the response and carries only a session's headers. The last one omits
 * `more`. An error before the response starts is sent as the whole response; a later error aborts
 * it with status 502. The hub cancels a stream by responding with 404. */
#include "agent/site/stream.h"

#include "api/client/site_request.h"
#include "lib/http/tunnel.h"

enum {
    PIECE_SIZE_MAX = 128 << 10,
    HELD_SIZE_MAX = 4 << 20, /* fits the data in flight after a pause */
    PAUSE_SIZE = 256 << 10,
    PATH_SIZE_MAX = 1024,
    BROKEN = 502,
};

/* The request to the hub for one direction; at most one is in flight. */
struct errand {
    struct tt_api_call call;    /* a POST to the link subresource */
    struct tt_buf path;
    struct tt_http_header type; /* explicit Content-Type, for an empty body */
    bool is_running;            /* its done callback is pending */
};
struct stream {
    struct stream_config config;      /* copied */
    struct question question;         /* owned */
    struct tt_http_header headers[2]; /* impersonation headers */
    struct tt_api_call source;        /* the local request, unless this is a session */
    bool is_source_running;           /* its done callback is pending */
    struct tt_http_tunnel *tunnel;    /* sessions only; NULL once closed */
    struct tt_buf held;               /* response data not yet sent */
    struct tt_buf sent;               /* body of the current upload */
    struct errand give, take;         /* response chunks; the client's input */
    int status;                       /* response status; 0 = not started */
    bool is_told;                     /* the status has been sent to the hub */
    bool is_over;                     /* the local response has ended */
    bool is_broken;                   /* it ended with an error */
    bool is_last;                     /* the current upload is the last */
    bool is_stopped;                  /* all calls are being canceled */
};

static void end_when_done(struct stream *stream)
{
    if (!stream->is_stopped || stream->is_source_running || stream->tunnel != NULL ||
        stream->give.is_running || stream->take.is_running) {
        return;
    }
    stream->config.ended(stream->config.ctx, stream);
    question_fini(&stream->question);
    tt_buf_fini(&stream->held);
    tt_buf_fini(&stream->sent);
    tt_buf_fini(&stream->give.path);
    tt_buf_fini(&stream->take.path);
    tt_free(stream);
}

/* Cancels all calls. The caller must call end_when_done afterwards. */
static void stop(struct stream *stream)
{
    stream->is_stopped = true;
    tt_api_call_cancel(&stream->source);
    tt_api_call_cancel(&stream->give.call);
    tt_api_call_cancel(&stream->take.call);
    if (stream->tunnel != NULL) {
        tt_http_tunnel_close(stream->tunnel);
    }
}

/* ---- sending to the hub ---- */

static void post(struct stream *stream, struct errand *errand, struct tt_str body,
                 void (*done)(struct tt_api_call *call, const struct tt_err *err))
{
    const char *type = stream->source.answer_type;
    struct tt_err err;
    tt_err_init(&err);
    errand->type = (struct tt_http_header){TT_STR("content-type"), tt_str_c(type)};
    errand->call = (struct tt_api_call){.method = "POST",
                                        .path = tt_buf_view(&errand->path),
                                        .body = body,
                                        .content_type = type[0] != '\0' ? type : NULL,
                                        .more_headers = &errand->type,
                                        .more_header_count = body.len == 0 && type[0] != '\0',
                                        .timeout_ms = UINT64_MAX,
                                        .done = done,
                                        .ctx = stream};
    errand->is_running = tt_api_call_start(stream->config.home, &errand->call, &err) == TT_OK;
    if (!errand->is_running) {
        stop(stream); /* the connection is closing */
    }
}

static void take_next(struct stream *stream);
static void give_next(struct stream *stream);

static void given(struct tt_api_call *call, const struct tt_err *err)
{
    struct stream *stream = call->ctx;
    stream->give.is_running = false;
    if (err != NULL || stream->is_last) {
        stop(stream);
    }
    if (!stream->is_stopped) {
        take_next(stream);
        give_next(stream);
    }
    end_when_done(stream);
}

/* Moves the next chunk to `sent`, and resumes the source if the buffer has drained enough. */
static void fill(struct stream *stream)
{
    struct tt_str held = tt_buf_view(&stream->held);
    size_t size = held.len < PIECE_SIZE_MAX ? held.len : PIECE_SIZE_MAX;
    tt_buf_reset(&stream->sent);
    tt_buf_str(&stream->sent, tt_str_head(held, size));
    tt_buf_consume(&stream->held, size);
    if (stream->tunnel != NULL && stream->held.len < PAUSE_SIZE) {
        tt_http_tunnel_pause(stream->tunnel, false);
    } else if (stream->is_source_running && stream->held.len < PAUSE_SIZE) {
        tt_api_call_pause(&stream->source, false);
    }
}

static void give_next(struct stream *stream)
{
    bool has_news = !stream->is_told || stream->held.len > 0 || stream->is_over;
    if (stream->is_stopped || stream->give.is_running || stream->status == 0 || !has_news) {
        return;
    }
    if (stream->is_told) {
        fill(stream);
    } /* otherwise `sent` already holds the first body */
    stream->is_last =
        stream->is_over && stream->held.len == 0 && (stream->is_told || stream->status >= 300);
    int status = !stream->is_told                       ? stream->status
                 : stream->is_last && stream->is_broken ? BROKEN
                                                        : 200;
    stream->is_told = true;
    tt_buf_reset(&stream->give.path);
    tt_buf_printf(&stream->give.path, "%s?id=%" PRIu64 "&status=%d%s", stream->config.path,
                  stream->question.id, status, stream->is_last ? "" : "&more");
    post(stream, &stream->give, tt_buf_view(&stream->sent), given);
}

/* Sends the error in `sent` as the whole response. */
static void refuse(struct stream *stream, int status)
{
    question_log(&stream->question, status);
    stream->status = status;
    stream->is_over = true;
    give_next(stream);
}

/* ---- watches and logs ---- */

static void source_started(struct tt_api_call *call)
{
    struct stream *stream = call->ctx;
    stream->status = call->status;
    give_next(stream);
}

static void source_data(struct tt_api_call *call, struct tt_str bytes)
{
    struct stream *stream = call->ctx;
    if (tt_buf_ok(&stream->held)) {
        tt_buf_str(&stream->held, bytes);
    }
    if (!tt_buf_ok(&stream->held)) { /* unreachable: the source is paused long before */
        tt_api_call_cancel(call);
    } else if (stream->held.len >= PAUSE_SIZE) {
        tt_api_call_pause(call, true);
    }
    give_next(stream);
}

static void source_done(struct tt_api_call *call, const struct tt_err *err)
{
    struct stream *stream = call->ctx;
    stream->is_source_running = false;
    if (stream->status != 0 || err == NULL) {
        stream->status = call->status;
        stream->is_over = true;
        stream->is_broken = err != NULL;
        give_next(stream);
    } else if (call->status >= 300) { /* pass the local error through */
        tt_buf_str(&stream->sent, tt_str_head(call->answer, PIECE_SIZE_MAX));
        refuse(stream, call->status);
    } else {
        refuse(stream, question_refuse(&stream->sent, err));
    }
    end_when_done(stream);
}

static int open_source(struct stream *stream, struct tt_err *err)
{
    stream->source = (struct tt_api_call){.method = "GET",
                                          .path = tt_str_c(stream->question.path),
                                          .accept = stream->question.accept,
                                          .more_headers = stream->headers,
                                          .more_header_count = 2,
                                          .timeout_ms = UINT64_MAX,
                                          .started = source_started,
                                          .data = source_data,
                                          .done = source_done,
                                          .ctx = stream};
    int r = tt_api_call_start(stream->config.here, &stream->source, err);
    stream->is_source_running = r == TT_OK;
    return r;
}

/* ---- sessions ---- */

static void taken(struct tt_api_call *call, const struct tt_err *err)
{
    struct stream *stream = call->ctx;
    stream->take.is_running = false;
    if (err != NULL) {
        stop(stream);
    } else if (stream->tunnel != NULL && !stream->is_stopped) {
        if (tt_http_tunnel_write(stream->tunnel, call->answer) != TT_OK) {
            stop(stream);
        }
        take_next(stream);
    }
    end_when_done(stream);
}

/* Fetches the client's next input from the hub, once the tunnel can accept it. */
static void take_next(struct stream *stream)
{
    if (stream->is_stopped || stream->take.is_running || !stream->is_told ||
        stream->tunnel == NULL || tt_http_tunnel_is_full(stream->tunnel)) {
        return;
    }
    tt_buf_reset(&stream->take.path);
    tt_buf_printf(&stream->take.path, "%s?id=%" PRIu64 "&ask", stream->config.path,
                  stream->question.id);
    post(stream, &stream->take, TT_STR(""), taken);
}

static void tunnel_opened(void *ctx, const struct tt_http_header *headers, size_t header_count)
{
    struct stream *stream = ctx;
    for (size_t i = 0; i < header_count; i++) {
        tt_site_handshake_write(&stream->sent, &headers[i]);
    }
    question_log(&stream->question, 101);
    stream->status = 101;
    give_next(stream);
}

static void tunnel_data(void *ctx, struct tt_str bytes)
{
    struct stream *stream = ctx;
    tt_buf_str(&stream->held, bytes);
    if (stream->held.len >= PAUSE_SIZE) {
        tt_http_tunnel_pause(stream->tunnel, true);
    }
    give_next(stream);
}

static void tunnel_writable(void *ctx)
{
    take_next(ctx);
}

static void tunnel_closed(void *ctx, const struct tt_err *err)
{
    struct stream *stream = ctx;
    struct tt_str body;
    int status = tt_http_tunnel_refusal(stream->tunnel, &body);
    stream->tunnel = NULL;
    if (stream->status != 0) {
        stream->is_over = true;
        stream->is_broken = err != NULL;
        give_next(stream);
    } else if (status >= 300) {
        tt_buf_str(&stream->sent, body);
        refuse(stream, status);
    } else if (err != NULL) {
        refuse(stream, question_refuse(&stream->sent, err));
    } /* otherwise it was closed by stop() */
    end_when_done(stream);
}

static int open_tunnel(struct stream *stream, struct tt_err *err)
{
    const struct question *question = &stream->question;
    const struct tt_endpoint *server =
        &stream->config.here_side->endpoint[tt_api_client_endpoint(stream->config.here)];
    struct tt_http_header own[TT_SITE_HANDSHAKE_MAX];
    struct tt_http_repeated headers[TT_SITE_HANDSHAKE_MAX + 2];
    size_t count;
    int r = tt_site_handshake_read(tt_str_c(question->header), own, &count, err);
    if (r != TT_OK) {
        return r;
    }
    for (size_t i = 0; i < count + 2; i++) {
        headers[i].header = i < 2 ? stream->headers[i] : own[i - 2];
        headers[i].next = i + 1 < count + 2 ? &headers[i + 1] : NULL;
    }
    const struct tt_http_tunnel_config config = {
        .loop = stream->config.loop,
        .tls = stream->config.here_tls,
        .host = server->host,
        .port = server->port,
        .server_name = server->host,
        .method = question->is_post ? "POST" : "GET",
        .path = tt_str_c(question->path),
        .upgrade = tt_str_c(question->upgrade),
        .handshake = headers,
        .events = {tunnel_opened, tunnel_data, tunnel_writable, tunnel_closed},
        .ctx = stream};
    return tt_http_tunnel_open(&config, &stream->tunnel, err);
}

/* ---- lifecycle ---- */

struct stream *stream_start(const struct stream_config *config, struct question *question)
{
    struct stream *stream = TT_NEW(struct stream);
    struct tt_err err;
    tt_err_init(&err);
    stream->config = *config;
    stream->question = *question;
    *question = (struct question){.id = 0};
    stream->headers[0] =
        (struct tt_http_header){TT_STR("impersonate-user"), tt_str_c(stream->question.user)};
    stream->headers[1] =
        (struct tt_http_header){TT_STR("impersonate-group"), tt_str_c(stream->question.group)};
    tt_buf_init(&stream->held, HELD_SIZE_MAX);
    tt_buf_init(&stream->sent, PIECE_SIZE_MAX);
    tt_buf_init(&stream->give.path, PATH_SIZE_MAX);
    tt_buf_init(&stream->take.path, PATH_SIZE_MAX);
    int r =
        stream->question.upgrade != NULL ? open_tunnel(stream, &err) : open_source(stream, &err);
    if (r != TT_OK) {
        refuse(stream, question_refuse(&stream->sent, &err));
    }
    return stream;
}

uint64_t stream_id(const struct stream *stream)
{
    return stream->question.id;
}

void stream_stop(struct stream *stream)
{
    if (!stream->is_stopped) {
        stop(stream);
        end_when_done(stream);
    }
}
