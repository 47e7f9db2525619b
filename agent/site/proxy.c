/* The proxy keeps a channel open to each hub server. Each request arrives as a line of JSON; the
 * body of a write is fetched separately. The request is sent to the local cluster, and the response
 * is POSTed on the same connection, so it reaches the hub thread that waits for it. Unbounded
 * responses become streams (stream.h).
 *
 * A request that cannot be executed gets a Status. A response that cannot be sent is dropped, since
 * the hub waits only briefly. A write is attempted once; if its outcome is unknown, the response
 * states that. When a channel closes, its requests are abandoned and it is reopened: quickly if it
 * was lost, later if it was rejected. */
#include "agent/site/proxy.h"

#include "agent/site/stream.h"
#include "api/client/site_request.h"
#include "base/log.h"
#include "lib/http/uri.h"

enum {
    RESPONSE_SIZE_MAX = 2 << 20,
    RELAYS_MAX = 32, /* across all channels */
    WRITES_MAX = 24, /* writes can be slow, so reserve slots for reads */
    WRITES_USER_MAX = 8,
    STREAMS_MAX = 32,
    READ_MS = 1000,
    SEND_MS = 1000,
    /* Limits for writes, which may wait for webhooks and are never retried: */
    BODIES_SIZE_MAX = 16 << 20, /* across all channels */
    BODIES_USER_SIZE_MAX = BODIES_SIZE_MAX / 2,
    FETCH_MS = 5000,
    WRITE_MS = 30000,
    WRITE_SEND_MS = 5000,
    WARNINGS_SIZE_MAX = 8 << 10,
    PATH_SIZE_MAX = 1024 + WARNINGS_SIZE_MAX,
    LOST_MS = 1000,
    REJECTED_MS = 30000,
};

/* The channel to one hub server. */
struct channel {
    struct proxy *proxy;                 /* borrowed */
    struct tt_api_client *client;        /* owned; one connection; NULL = closed */
    struct tt_api_call call;             /* the stream of requests */
    struct tt_buf partial;               /* incomplete request line */
    struct tt_timer reopen;              /* reopens the channel */
    struct stream *streams[STREAMS_MAX]; /* active streams; NULL = free slot */
    bool is_open;                        /* the hub has sent data */
};
struct proxy {
    struct proxy_config config;                /* copy; its pointers are borrowed */
    char *path;                                /* owned; path of the link subresource */
    char *open_path;                           /* owned; path plus the supported features */
    struct channel channels[TT_ENDPOINTS_MAX]; /* one per hub server */
    uint32_t channel_count;
    struct tt_list relays;     /* relays in progress */
    uint32_t relay_count;      /* length of relays */
    uint32_t write_count;      /* admitted writes */
    size_t body_size;          /* total body size of those writes */
    uint32_t stream_count;     /* across all channels */
    uint32_t open_count;       /* clients and timers not yet closed */
    void (*closed)(void *ctx); /* NULL until proxy_close */
    void *closed_ctx;
};
/* One request in progress. */
struct relay {
    struct tt_list node;     /* in proxy.relays */
    struct channel *channel; /* borrowed; outlives its relays */
    bool is_stale;           /* its channel closed, so the hub abandoned it */
    struct site_request request;
    struct tt_api_call call;          /* the current call, local or to the hub */
    struct tt_http_header headers[2]; /* impersonation headers */
    struct tt_buf path;               /* path of the POST to the hub */
    struct tt_buf body;               /* request body of a write */
    bool is_admitted;                 /* counted in the proxy's write limits */
    bool may_be_applied;              /* the write may have reached the local cluster */
    struct tt_buf warnings;           /* encoded as query parameters */
    struct tt_buf response;           /* response body */
    char type[TT_API_TYPE_SIZE];      /* response content type */
    bool is_timed_out;                /* sending timed out; now sending an error instead */
};

static void free_when_done(struct proxy *proxy)
{
    if (proxy->closed == NULL || proxy->open_count > 0 || proxy->relay_count > 0 ||
        proxy->stream_count > 0) {
        return;
    }
    void (*closed)(void *) = proxy->closed;
    void *closed_ctx = proxy->closed_ctx;
    for (uint32_t i = 0; i < proxy->channel_count; i++) {
        tt_buf_fini(&proxy->channels[i].partial);
    }
    tt_free(proxy->path);
    tt_free(proxy->open_path);
    tt_free(proxy);
    closed(closed_ctx);
}

/* ---- responses ---- */

static void relay_end(struct relay *relay)
{
    struct proxy *proxy = relay->channel->proxy;
    proxy->relay_count--;
    tt_list_remove(&relay->node);
    if (relay->is_admitted) {
        proxy->write_count--;
        proxy->body_size -= relay->request.size;
    }
    tt_buf_fini(&relay->body);
    tt_buf_fini(&relay->warnings);
    site_request_fini(&relay->request);
    tt_buf_fini(&relay->path);
    tt_buf_fini(&relay->response);
    tt_free(relay);
    free_when_done(proxy);
}

static void send_failure(struct relay *relay, const struct tt_err *err);

/* Builds the error that replaces a response whose upload timed out. */
static int explain_timeout(const struct relay *relay, struct tt_err *local_err)
{
    if (!relay->request.is_write) {
        return TT_FAIL(local_err, TT_ETIMEOUT,
                       "the response is too large to send to the hub in time: request less data");
    }
    return relay->may_be_applied
               ? TT_FAIL(local_err, TT_ETIMEOUT,
                         "the site processed the write, but its response is too large to send to "
                         "the hub in time: check the object's state")
               : TT_FAIL(local_err, TT_EUNAVAILABLE,
                         "the site did not start the write: it was not applied");
}

/* Finishes a relay. If the upload timed out, sends a short error, since the hub would otherwise
 * conclude that the site is unreachable. */
static void response_sent(struct tt_api_call *call, const struct tt_err *err)
{
    struct relay *relay = call->ctx;
    struct tt_err local_err;
    if (err != NULL && err->code != TT_ECANCELED) {
        TT_LOG(TT_LOG_DEBUG, "site", "failed to send a response to the hub", TT_F_ERR(err));
    }
    if (err != NULL && err->code == TT_ETIMEOUT && !relay->is_timed_out) {
        tt_err_init(&local_err);
        relay->is_timed_out = true;
        (void)explain_timeout(relay, &local_err);
        send_failure(relay, &local_err);
    } else {
        relay_end(relay);
    }
}

static void send_response(struct relay *relay, int status, const char *type)
{
    struct channel *channel = relay->channel;
    struct tt_err err;
    tt_err_init(&err);
    tt_buf_reset(&relay->path);
    tt_buf_printf(&relay->path, "%s?id=%" PRIu64 "&status=%d%.*s", channel->proxy->path,
                  relay->request.id, status, TT_STR_ARG(tt_buf_view(&relay->warnings)));
    relay->call =
        (struct tt_api_call){.method = "POST",
                             .path = tt_buf_view(&relay->path),
                             .body = tt_buf_view(&relay->response),
                             .content_type = type,
                             .timeout_ms = relay->request.is_write ? WRITE_SEND_MS : SEND_MS,
                             .done = response_sent,
                             .ctx = relay};
    if (relay->is_stale || channel->client == NULL ||
        tt_api_call_start(channel->client, &relay->call, &err) != TT_OK) {
        relay_end(relay);
    }
}

static void send_failure(struct relay *relay, const struct tt_err *err)
{
    send_response(relay, site_request_error(&relay->response, err), NULL);
}

/* Adds a warning to the response, unless the size limit is reached. */
static void add_warning(struct relay *relay, struct tt_str text)
{
    struct tt_buf *warnings = &relay->warnings;
    if (warnings->len + text.len * 3 + 16 <= WARNINGS_SIZE_MAX) {
        tt_buf_c(warnings, "&warning=");
        tt_uri_encode(warnings, text);
    }
}

static void send_rejection(struct relay *relay, int status, struct tt_str status_json)
{
    TT_AUTO_BUF struct tt_buf hint;
    tt_buf_init(&hint, WARNINGS_SIZE_MAX);
    if (status == 403 && site_request_hint(&relay->request, status_json, &hint)) {
        add_warning(relay, tt_buf_view(&hint));
    }
    tt_buf_reset(&relay->response);
    tt_buf_str(&relay->response, status_json);
    send_response(relay, status, NULL);
}

/* ---- requests ---- */

static void on_response_data(struct tt_api_call *call, struct tt_str bytes)
{
    struct relay *relay = call->ctx;
    tt_buf_str(&relay->response, bytes);
    if (!tt_buf_ok(&relay->response)) {
        tt_api_call_cancel(call);
    }
}

static void on_warning(struct tt_api_call *call, struct tt_str text)
{
    add_warning(call->ctx, text);
}

/* Builds the error for a write without a usable result. A local 503 may occur in the middle of a
 * write and the hub's clients would retry it, so it is reported as an unknown outcome. */
static int explain_write(const struct relay *relay, const struct tt_err *err,
                         struct tt_err *local_err)
{
    if (!tt_buf_ok(&relay->response)) {
        return TT_FAIL(local_err, TT_ETOOLARGE,
                       "the write was applied, but the response exceeds %d MiB",
                       RESPONSE_SIZE_MAX >> 20);
    }
    if (!relay->may_be_applied) {
        *local_err = *err;
        return err->code;
    }
    return TT_FAIL(
        local_err, TT_ETIMEOUT,
        "the outcome of the write at the site is unknown: it may or may not have been applied (%s)",
        tt_err_cause(err));
}

static int explain(const struct relay *relay, const struct tt_err *err, struct tt_err *local_err)
{
    if (relay->request.is_write) {
        return explain_write(relay, err, local_err);
    }
    if (!tt_buf_ok(&relay->response)) {
        return TT_FAIL(local_err, TT_ETOOLARGE,
                       "the response exceeds %d MiB: request less data at a time",
                       RESPONSE_SIZE_MAX >> 20);
    }
    if (err->code == TT_ETIMEOUT) {
        return TT_FAIL(local_err, TT_ETIMEOUT,
                       "no complete response within one second: request less data at a time");
    }
    *local_err = *err;
    return err->code;
}

static void local_done(struct tt_api_call *call, const struct tt_err *err)
{
    struct relay *relay = call->ctx;
    struct tt_err local_err;
    tt_err_init(&local_err);
    site_request_log(&relay->request, relay->call.status);
    relay->may_be_applied =
        err == NULL || call->status != 0 || (err->code != TT_EUNAVAILABLE && err->code != TT_EBUSY);
    bool is_unclear = relay->request.is_write && call->status == 503;
    if (err == NULL && tt_buf_ok(&relay->response)) {
        memcpy(relay->type, call->response_type, sizeof relay->type);
        send_response(relay, call->status, relay->type);
    } else if (tt_buf_ok(&relay->response) && call->status >= 300 && !is_unclear) {
        send_rejection(relay, call->status, call->response); /* pass the local error through */
    } else {
        (void)explain(relay, err, &local_err);
        send_failure(relay, &local_err);
    }
}

/* Sends the request to the local cluster, impersonating the requester. */
static int send_local(struct relay *relay, struct tt_err *err)
{
    const struct site_request *request = &relay->request;
    relay->headers[0] =
        (struct tt_http_header){TT_STR("impersonate-user"), tt_str_c(request->user)};
    relay->headers[1] =
        (struct tt_http_header){TT_STR("impersonate-group"), tt_str_c(request->group)};
    relay->call = (struct tt_api_call){.method = request->is_write ? request->method : "GET",
                                       .path = tt_str_c(request->path),
                                       .body = tt_buf_view(&relay->body),
                                       .content_type = request->type,
                                       .request_key = request->key,
                                       .is_once = request->is_write,
                                       .accept = request->accept,
                                       .extra_headers = relay->headers,
                                       .extra_header_count = 2,
                                       .timeout_ms = request->is_write ? WRITE_MS : READ_MS,
                                       .data = on_response_data,
                                       .warning = on_warning,
                                       .done = local_done,
                                       .ctx = relay};
    return tt_api_call_start(relay->channel->proxy->config.local, &relay->call, err);
}

static void on_body_data(struct tt_api_call *call, struct tt_str bytes)
{
    struct relay *relay = call->ctx;
    tt_buf_str(&relay->body, bytes);
    if (!tt_buf_ok(&relay->body)) {
        tt_api_call_cancel(call);
    }
}

static void fetched(struct tt_api_call *call, const struct tt_err *err)
{
    struct relay *relay = call->ctx;
    struct tt_err local_err;
    tt_err_init(&local_err);
    if (err != NULL || relay->is_stale || relay->body.len != relay->request.size) {
        (void)TT_FAIL(&local_err, TT_EUNAVAILABLE,
                      "the write did not reach the site: it was not applied");
    } else if (send_local(relay, &local_err) == TT_OK) {
        return;
    }
    send_failure(relay, &local_err);
}

/* Checks that the request fits in its user's share of the admitted writes of all channels. */
static int check_user(const struct proxy *proxy, const struct site_request *request,
                      struct tt_err *err)
{
    size_t prefix_len = strlen(request->group) + 1; /* of "site:HUB/" */
    size_t size = request->size;
    uint32_t count = 0;
    for (struct tt_list *node = proxy->relays.next; node != &proxy->relays; node = node->next) {
        const struct relay *relay = TT_CONTAINER_OF(node, struct relay, node);
        if (relay->is_admitted &&
            tt_site_is_same_tenant(relay->request.user + prefix_len, request->user + prefix_len)) {
            count++;
            size += relay->request.size;
        }
    }
    return count < WRITES_USER_MAX && size <= BODIES_USER_SIZE_MAX
               ? TT_OK
               : TT_FAIL(err, TT_EBUSY, "you already have %u writes in progress at this site",
                         count);
}

/* Admits a write and fetches its body. The hub serves the body only once, and from then on assumes
 * that the write may have been applied. */
static int fetch_body(struct relay *relay, struct tt_err *err)
{
    struct channel *channel = relay->channel;
    struct proxy *proxy = channel->proxy;
    size_t size = relay->request.size;
    if (proxy->write_count == WRITES_MAX || size > BODIES_SIZE_MAX - proxy->body_size) {
        return TT_FAIL(err, TT_EBUSY, "too many concurrent writes from the hub at this site");
    }
    int r = check_user(proxy, &relay->request, err);
    if (r != TT_OK) {
        return r;
    }
    proxy->write_count++;
    proxy->body_size += size;
    relay->is_admitted = true;
    tt_buf_init(&relay->body, size);
    tt_buf_printf(&relay->path, "%s?id=%" PRIu64 "&ask", proxy->path, relay->request.id);
    relay->call = (struct tt_api_call){.method = "POST",
                                       .path = tt_buf_view(&relay->path),
                                       .timeout_ms = FETCH_MS,
                                       .data = on_body_data,
                                       .done = fetched,
                                       .ctx = relay};
    return tt_api_call_start(channel->client, &relay->call, err);
}

/* Starts a relay, taking ownership of `request`. */
static void start_relay(struct channel *channel, struct site_request *request)
{
    struct proxy *proxy = channel->proxy;
    struct relay *relay = TT_NEW(struct relay);
    struct tt_err err;
    tt_err_init(&err);
    relay->channel = channel;
    relay->request = *request;
    *request = (struct site_request){.id = 0};
    tt_list_push_back(&proxy->relays, &relay->node);
    tt_buf_init(&relay->path, PATH_SIZE_MAX);
    tt_buf_init(&relay->response, RESPONSE_SIZE_MAX);
    tt_buf_init(&relay->warnings, WARNINGS_SIZE_MAX);
    int r = ++proxy->relay_count > RELAYS_MAX
                ? TT_FAIL(&err, TT_EBUSY, "this site's limit of %d concurrent requests is reached",
                          RELAYS_MAX)
                : TT_OK;
    if (r == TT_OK && relay->request.is_stream) { /* start_stream had no free slot */
        r = TT_FAIL(&err, TT_EBUSY, "this site's limit of %d streams from the hub is reached",
                    STREAMS_MAX);
    }
    if (r == TT_OK) {
        r = relay->request.is_write ? fetch_body(relay, &err) : send_local(relay, &err);
    }
    if (r != TT_OK) {
        send_failure(relay, &err);
    }
}

/* ---- streams ---- */

static void stream_ended(void *ctx, struct stream *stream)
{
    struct channel *channel = ctx;
    for (size_t i = 0; i < STREAMS_MAX; i++) {
        if (channel->streams[i] == stream) {
            channel->streams[i] = NULL;
            channel->proxy->stream_count--;
            free_when_done(channel->proxy);
            return;
        }
    }
    TT_ASSERT(false);
}

/* Starts a stream, taking ownership of `request`. Returns false if there is no free slot. */
static bool start_stream(struct channel *channel, struct site_request *request)
{
    const struct proxy_config *config = &channel->proxy->config;
    const struct stream_config stream = {.loop = config->loop,
                                         .hub = channel->client,
                                         .path = channel->proxy->path,
                                         .local = config->local,
                                         .local_config = config->local_config,
                                         .local_tls = config->local_tls,
                                         .ended = stream_ended,
                                         .ctx = channel};
    for (size_t i = 0; i < STREAMS_MAX; i++) {
        if (channel->streams[i] == NULL) {
            channel->streams[i] = stream_start(&stream, request);
            channel->proxy->stream_count++;
            return true;
        }
    }
    return false;
}

/* Stops the stream `id`, or all streams if `id` is UINT64_MAX. */
static void stop_streams(struct channel *channel, uint64_t id)
{
    for (size_t i = 0; i < STREAMS_MAX; i++) {
        struct stream *stream = channel->streams[i];
        if (stream != NULL && (id == UINT64_MAX || stream_id(stream) == id)) {
            stream_stop(stream);
        }
    }
}

/* ---- channels ---- */

static void handle_line(struct channel *channel, struct tt_str text)
{
    struct site_request request;
    struct tt_err err;
    tt_err_init(&err);
    if (text.len == 0) {
        return; /* keepalive */
    }
    if (site_request_parse(text, channel->proxy->config.hub_name, &request, &err) != TT_OK) {
        TT_LOG(TT_LOG_WARN, "site", "received an invalid request from the hub", TT_F_ERR(&err));
        return;
    }
    if (request.is_canceled) {
        stop_streams(channel, request.id);
    } else if (channel->client != NULL &&
               (!request.is_stream || !start_stream(channel, &request))) {
        start_relay(channel, &request);
    }
    site_request_fini(&request);
}

static void on_channel_data(struct tt_api_call *call, struct tt_str bytes)
{
    struct channel *channel = call->ctx;
    struct tt_str rest = bytes;
    channel->is_open = true;
    for (ptrdiff_t end = tt_str_find(rest, '\n'); end >= 0; end = tt_str_find(rest, '\n')) {
        tt_buf_str(&channel->partial, tt_str_head(rest, (size_t)end));
        rest = tt_str_skip(rest, (size_t)end + 1);
        if (tt_buf_ok(&channel->partial)) {
            handle_line(channel, tt_buf_view(&channel->partial));
        }
        tt_buf_reset(&channel->partial);
    }
    tt_buf_str(&channel->partial, rest); /* an oversized line is dropped at its end */
}

/* Abandons the relays of a closed channel. Their responses must not use the next channel, where an
 * older hub may have reused their IDs. Local requests continue. */
static void abandon_relays(struct channel *channel)
{
    struct tt_list *relays = &channel->proxy->relays;
    for (struct tt_list *node = relays->next; node != relays; node = node->next) {
        struct relay *relay = TT_CONTAINER_OF(node, struct relay, node);
        if (relay->channel == channel) {
            relay->is_stale = true;
        }
        if (relay->channel == channel && relay->call.client == channel->client) {
            tt_api_call_cancel(&relay->call);
        }
    }
}

static void channel_ended(struct tt_api_call *call, const struct tt_err *err)
{
    struct channel *channel = call->ctx;
    stop_streams(channel, UINT64_MAX);
    abandon_relays(channel);
    bool was_open = channel->is_open;
    channel->is_open = false;
    if (channel->proxy->closed != NULL) {
        return;
    }
    if (!was_open && err != NULL) {
        TT_LOG(TT_LOG_WARN, "site", "failed to open the proxy channel to a hub server",
               TT_F_ERR(err));
    }
    tt_timer_start(&channel->reopen, was_open ? LOST_MS : REJECTED_MS, 0);
}

static void open_channel(struct tt_timer *timer)
{
    struct channel *channel = TT_CONTAINER_OF(timer, struct channel, reopen);
    struct tt_err err;
    tt_err_init(&err);
    tt_buf_reset(&channel->partial);
    channel->call = (struct tt_api_call){.method = "GET",
                                         .path = tt_str_c(channel->proxy->open_path),
                                         .timeout_ms = UINT64_MAX,
                                         .data = on_channel_data,
                                         .done = channel_ended,
                                         .ctx = channel};
    if (tt_api_call_start(channel->client, &channel->call, &err) != TT_OK) {
        TT_LOG(TT_LOG_WARN, "site", "failed to open a proxy channel", TT_F_ERR(&err));
        tt_timer_start(&channel->reopen, REJECTED_MS, 0);
    }
}

static int channel_init(struct channel *channel, struct proxy *proxy,
                        const struct tt_endpoint *server, struct tt_err *err)
{
    const struct tt_kubeconfig servers = {.endpoint = {*server}, .endpoint_count = 1};
    const struct tt_api_client_config config = {.loop = proxy->config.loop,
                                                .kubeconfig = &servers,
                                                .tls = proxy->config.hub_tls,
                                                .user_agent = "tuttid-site",
                                                .connections_max = 1,
                                                .keepalive_ms = SITE_KEEPALIVE_MS};
    channel->proxy = proxy;
    int r = tt_api_client_new(&config, &channel->client, err);
    if (r != TT_OK) {
        return r;
    }
    tt_buf_init(&channel->partial, SITE_REQUEST_SIZE_MAX);
    tt_timer_init(&channel->reopen, proxy->config.loop, open_channel);
    tt_timer_start(&channel->reopen, 1, 0);
    proxy->open_count += 2;
    proxy->channel_count++;
    return TT_OK;
}

/* ---- lifecycle ---- */

static void ignore_closed(void *ctx)
{
    (void)ctx; /* nothing waits for it */
}

int proxy_new(const struct proxy_config *config, struct proxy **ret_proxy, struct tt_err *err)
{
    struct proxy *proxy = TT_NEW(struct proxy);
    int r = TT_OK;
    proxy->config = *config;
    tt_list_init(&proxy->relays);
    proxy->path = tt_xasprintf("/apis/site.tutti.dev/v1/sites/%s/link", config->hub->name);
    proxy->open_path = tt_xasprintf("%s?changes", proxy->path);
    for (uint32_t i = 0; i < config->hub->endpoint_count && r == TT_OK; i++) {
        r = channel_init(&proxy->channels[i], proxy, &config->hub->endpoint[i], err);
    }
    if (r != TT_OK) {
        proxy_close(proxy, ignore_closed, NULL);
        return r;
    }
    *ret_proxy = proxy;
    return TT_OK;
}

static void client_closed(void *ctx)
{
    struct channel *channel = ctx;
    channel->proxy->open_count--;
    free_when_done(channel->proxy);
}

static void timer_closed(struct tt_timer *timer)
{
    client_closed(TT_CONTAINER_OF(timer, struct channel, reopen));
}

void proxy_close(struct proxy *proxy, void (*closed)(void *ctx), void *ctx)
{
    TT_ASSERT(proxy->closed == NULL);
    proxy->closed = closed;
    proxy->closed_ctx = ctx;
    proxy->open_count++; /* keeps the proxy alive during the loop */
    for (uint32_t i = 0; i < proxy->channel_count; i++) {
        struct channel *channel = &proxy->channels[i];
        tt_api_client_close(TT_TAKE(channel->client), client_closed, channel);
        tt_timer_close(&channel->reopen, timer_closed);
    }
    proxy->open_count--;
    free_when_done(proxy);
}
