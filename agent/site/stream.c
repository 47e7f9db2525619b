/* A watch or log is a streamed local request; a session is a bidirectional tunnel. Data from either
 * is buffered and sent to the hub as a series of POSTs (&status=200&more), one at a time.
 *
 * The first POST announces the response and carries only a session's headers. The last one omits
 * `more`. An error before the response starts is sent as the whole response; a later error aborts
 * it with status 502. The hub cancels a stream by responding with 404. */
#include "agent/site/stream.h"

#include "api/client/credentials.h"
#include "api/client/site_request.h"
#include "lib/http/tunnel.h"

enum {
    CHUNK_SIZE_MAX = 128 << 10,
    BUFFER_SIZE_MAX = 4 << 20, /* fits the data in flight after a pause */
    PAUSE_SIZE = 256 << 10,
    PATH_SIZE_MAX = 1024,
    BROKEN = 502,
};

/* The request to the hub for one direction; at most one is in flight. */
struct transfer {
    struct tt_api_call call; /* a POST to the link subresource */
    struct tt_buf path;
    struct tt_http_header type; /* explicit Content-Type, for an empty body */
    bool is_running;            /* its done callback is pending */
};
struct stream {
    struct stream_config config;      /* copied */
    struct site_request request;      /* owned */
    struct tt_http_header headers[2]; /* impersonation headers */
    struct tt_api_call source;        /* the local request, unless this is a session */
    bool is_source_running;           /* its done callback is pending */
    struct tt_http_tunnel *tunnel;    /* sessions only; NULL once closed */
    struct tt_buf buffered;           /* response data not yet sent */
    struct tt_buf sent;               /* body of the current upload */
    struct transfer upload, download; /* response chunks; the client's input */
    int status;                       /* response status; 0 = not started */
    bool is_announced;                /* the status has been sent to the hub */
    bool is_eof;                      /* the local response has ended */
    bool is_broken;                   /* it ended with an error */
    bool is_last;                     /* the current upload is the last */
    bool is_stopped;                  /* all calls are being canceled */
};

static void end_when_done(struct stream *stream)
{
    if (!stream->is_stopped || stream->is_source_running || stream->tunnel != NULL ||
        stream->upload.is_running || stream->download.is_running) {
        return;
    }
    stream->config.ended(stream->config.ctx, stream);
    site_request_fini(&stream->request);
    tt_buf_fini(&stream->buffered);
    tt_buf_fini(&stream->sent);
    tt_buf_fini(&stream->upload.path);
    tt_buf_fini(&stream->download.path);
    tt_free(stream);
}

/* Cancels all calls. The caller must call end_when_done afterwards. */
static void stop(struct stream *stream)
{
    stream->is_stopped = true;
    tt_api_call_cancel(&stream->source);
    tt_api_call_cancel(&stream->upload.call);
    tt_api_call_cancel(&stream->download.call);
    if (stream->tunnel != NULL) {
        tt_http_tunnel_close(stream->tunnel);
    }
}

/* ---- sending to the hub ---- */

static void post(struct stream *stream, struct transfer *transfer, struct tt_str body,
                 void (*done)(struct tt_api_call *call, const struct tt_err *err))
{
    const char *type = stream->source.response_type;
    struct tt_err err;
    tt_err_init(&err);
    transfer->type = (struct tt_http_header){TT_STR("content-type"), tt_str_c(type)};
    transfer->call = (struct tt_api_call){.method = "POST",
                                          .path = tt_buf_view(&transfer->path),
                                          .body = body,
                                          .content_type = type[0] != '\0' ? type : NULL,
                                          .extra_headers = &transfer->type,
                                          .extra_header_count = body.len == 0 && type[0] != '\0',
                                          .timeout_ms = UINT64_MAX,
                                          .done = done,
                                          .ctx = stream};
    transfer->is_running = tt_api_call_start(stream->config.hub, &transfer->call, &err) == TT_OK;
    if (!transfer->is_running) {
        stop(stream); /* the connection is closing */
    }
}

static void download_next(struct stream *stream);
static void upload_next(struct stream *stream);

static void uploaded(struct tt_api_call *call, const struct tt_err *err)
{
    struct stream *stream = call->ctx;
    stream->upload.is_running = false;
    if (err != NULL || stream->is_last) {
        stop(stream);
    }
    if (!stream->is_stopped) {
        download_next(stream);
        upload_next(stream);
    }
    end_when_done(stream);
}

/* Moves the next chunk to `sent`, and resumes the source if the buffer has drained enough. */
static void fill(struct stream *stream)
{
    struct tt_str buffered = tt_buf_view(&stream->buffered);
    size_t size = buffered.len < CHUNK_SIZE_MAX ? buffered.len : CHUNK_SIZE_MAX;
    tt_buf_reset(&stream->sent);
    tt_buf_str(&stream->sent, tt_str_head(buffered, size));
    tt_buf_consume(&stream->buffered, size);
    if (stream->tunnel != NULL && stream->buffered.len < PAUSE_SIZE) {
        tt_http_tunnel_pause(stream->tunnel, false);
    } else if (stream->is_source_running && stream->buffered.len < PAUSE_SIZE) {
        tt_api_call_pause(&stream->source, false);
    }
}

static void upload_next(struct stream *stream)
{
    bool has_data = !stream->is_announced || stream->buffered.len > 0 || stream->is_eof;
    if (stream->is_stopped || stream->upload.is_running || stream->status == 0 || !has_data) {
        return;
    }
    if (stream->is_announced) {
        fill(stream);
    } /* otherwise `sent` already holds the first body */
    stream->is_last = stream->is_eof && stream->buffered.len == 0 &&
                      (stream->is_announced || stream->status >= 300);
    int status = !stream->is_announced                  ? stream->status
                 : stream->is_last && stream->is_broken ? BROKEN
                                                        : 200;
    stream->is_announced = true;
    tt_buf_reset(&stream->upload.path);
    tt_buf_printf(&stream->upload.path, "%s?id=%" PRIu64 "&status=%d%s", stream->config.path,
                  stream->request.id, status, stream->is_last ? "" : "&more");
    post(stream, &stream->upload, tt_buf_view(&stream->sent), uploaded);
}

/* Sends the error in `sent` as the whole response. */
static void reject(struct stream *stream, int status)
{
    site_request_log(&stream->request, status);
    stream->status = status;
    stream->is_eof = true;
    upload_next(stream);
}

/* ---- watches and logs ---- */

static void source_started(struct tt_api_call *call)
{
    struct stream *stream = call->ctx;
    stream->status = call->status;
    upload_next(stream);
}

static void source_data(struct tt_api_call *call, struct tt_str bytes)
{
    struct stream *stream = call->ctx;
    if (tt_buf_ok(&stream->buffered)) {
        tt_buf_str(&stream->buffered, bytes);
    }
    if (!tt_buf_ok(&stream->buffered)) { /* unreachable: the source is paused long before */
        tt_api_call_cancel(call);
    } else if (stream->buffered.len >= PAUSE_SIZE) {
        tt_api_call_pause(call, true);
    }
    upload_next(stream);
}

static void source_done(struct tt_api_call *call, const struct tt_err *err)
{
    struct stream *stream = call->ctx;
    stream->is_source_running = false;
    if (stream->status != 0 || err == NULL) {
        stream->status = call->status;
        stream->is_eof = true;
        stream->is_broken = err != NULL;
        upload_next(stream);
    } else if (call->status >= 300) { /* pass the local error through */
        tt_buf_str(&stream->sent, tt_str_head(call->response, CHUNK_SIZE_MAX));
        reject(stream, call->status);
    } else {
        reject(stream, site_request_error(&stream->sent, err));
    }
    end_when_done(stream);
}

static int open_source(struct stream *stream, struct tt_err *err)
{
    stream->source = (struct tt_api_call){.method = "GET",
                                          .path = tt_str_c(stream->request.path),
                                          .accept = stream->request.accept,
                                          .extra_headers = stream->headers,
                                          .extra_header_count = 2,
                                          .timeout_ms = UINT64_MAX,
                                          .started = source_started,
                                          .data = source_data,
                                          .done = source_done,
                                          .ctx = stream};
    int r = tt_api_call_start(stream->config.local, &stream->source, err);
    stream->is_source_running = r == TT_OK;
    return r;
}

/* ---- sessions ---- */

static void downloaded(struct tt_api_call *call, const struct tt_err *err)
{
    struct stream *stream = call->ctx;
    stream->download.is_running = false;
    if (err != NULL) {
        stop(stream);
    } else if (stream->tunnel != NULL && !stream->is_stopped) {
        if (tt_http_tunnel_write(stream->tunnel, call->response) != TT_OK) {
            stop(stream);
        }
        download_next(stream);
    }
    end_when_done(stream);
}

/* Fetches the client's next input from the hub, once the tunnel can accept it. */
static void download_next(struct stream *stream)
{
    if (stream->is_stopped || stream->download.is_running || !stream->is_announced ||
        stream->tunnel == NULL || tt_http_tunnel_is_full(stream->tunnel)) {
        return;
    }
    tt_buf_reset(&stream->download.path);
    tt_buf_printf(&stream->download.path, "%s?id=%" PRIu64 "&ask", stream->config.path,
                  stream->request.id);
    post(stream, &stream->download, TT_STR(""), downloaded);
}

static void tunnel_opened(void *ctx, const struct tt_http_header *headers, size_t header_count)
{
    struct stream *stream = ctx;
    for (size_t i = 0; i < header_count; i++) {
        tt_site_handshake_write(&stream->sent, &headers[i]);
    }
    site_request_log(&stream->request, 101);
    stream->status = 101;
    upload_next(stream);
}

static void tunnel_data(void *ctx, struct tt_str bytes)
{
    struct stream *stream = ctx;
    tt_buf_str(&stream->buffered, bytes);
    if (stream->buffered.len >= PAUSE_SIZE) {
        tt_http_tunnel_pause(stream->tunnel, true);
    }
    upload_next(stream);
}

static void tunnel_writable(void *ctx)
{
    download_next(ctx);
}

static void tunnel_closed(void *ctx, const struct tt_err *err)
{
    struct stream *stream = ctx;
    struct tt_str body;
    int status = tt_http_tunnel_rejection(stream->tunnel, &body);
    stream->tunnel = NULL;
    if (stream->status != 0) {
        stream->is_eof = true;
        stream->is_broken = err != NULL;
        upload_next(stream);
    } else if (status >= 300) {
        tt_buf_str(&stream->sent, body);
        reject(stream, status);
    } else if (err != NULL) {
        reject(stream, site_request_error(&stream->sent, err));
    } /* otherwise it was closed by stop() */
    end_when_done(stream);
}

static int open_tunnel_as(struct stream *stream, const struct tt_credential *credential,
                          struct tt_err *err)
{
    const struct site_request *request = &stream->request;
    const struct tt_kubeconfig *local = stream->config.local_config;
    const struct tt_endpoint *server =
        &local->endpoint[tt_api_client_endpoint(stream->config.local)];
    struct tt_http_header all[TT_SITE_HANDSHAKE_MAX + 3];
    struct tt_http_repeated headers[TT_SITE_HANDSHAKE_MAX + 3];
    size_t count;
    int r = tt_site_handshake_read(tt_str_c(request->header), all, &count, err);
    if (r != TT_OK) {
        return r;
    }
    all[count++] = stream->headers[0];
    all[count++] = stream->headers[1];
    if (credential->authorization != NULL) {
        all[count++] =
            (struct tt_http_header){TT_STR("authorization"), tt_str_c(credential->authorization)};
    }
    for (size_t i = 0; i < count; i++) {
        headers[i] = (struct tt_http_repeated){all[i], i + 1 < count ? &headers[i + 1] : NULL};
    }
    TT_AUTO_FREE char *path =
        tt_xasprintf("%s%s", local->path != NULL ? local->path : "", request->path);
    const struct tt_http_tunnel_config config = {
        .loop = stream->config.loop,
        .tls = credential->tls,
        .host = server->host,
        .port = server->port,
        .server_name = local->server_name != NULL ? local->server_name : server->host,
        .method = request->is_post ? "POST" : "GET",
        .path = tt_str_c(path),
        .upgrade = tt_str_c(request->upgrade),
        .handshake = headers,
        .events = {tunnel_opened, tunnel_data, tunnel_writable, tunnel_closed},
        .ctx = stream};
    return tt_http_tunnel_open(&config, &stream->tunnel, err);
}

static int open_tunnel(struct stream *stream, struct tt_err *err)
{
    struct tt_credential credential = {.tls = stream->config.local_tls};
    if (credential.tls != NULL) {
        return open_tunnel_as(stream, &credential, err);
    }
    int r = tt_credentials_get(stream->config.local_config->credentials, &credential, err);
    if (r == TT_OK) {
        r = open_tunnel_as(stream, &credential, err);
    }
    tt_credential_fini(&credential);
    return r;
}

/* ---- lifecycle ---- */

struct stream *stream_start(const struct stream_config *config, struct site_request *request)
{
    struct stream *stream = TT_NEW(struct stream);
    struct tt_err err;
    tt_err_init(&err);
    stream->config = *config;
    stream->request = *request;
    *request = (struct site_request){.id = 0};
    stream->headers[0] =
        (struct tt_http_header){TT_STR("impersonate-user"), tt_str_c(stream->request.user)};
    stream->headers[1] =
        (struct tt_http_header){TT_STR("impersonate-group"), tt_str_c(stream->request.group)};
    tt_buf_init(&stream->buffered, BUFFER_SIZE_MAX);
    tt_buf_init(&stream->sent, CHUNK_SIZE_MAX);
    tt_buf_init(&stream->upload.path, PATH_SIZE_MAX);
    tt_buf_init(&stream->download.path, PATH_SIZE_MAX);
    int r = stream->request.upgrade != NULL ? open_tunnel(stream, &err) : open_source(stream, &err);
    if (r != TT_OK) {
        reject(stream, site_request_error(&stream->sent, &err));
    }
    return stream;
}

uint64_t stream_id(const struct stream *stream)
{
    return stream->request.id;
}

void stream_stop(struct stream *stream)
{
    if (!stream->is_stopped) {
        stop(stream);
        end_when_done(stream);
    }
}
