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
#include "base/log.h"
#include "lib/http/uri.h"

enum {
    ANSWER_SIZE_MAX = 2 << 20,
    ASKED_MAX = 32,   /* across all channels */
    CHANGES_MAX = 24, /* writes can be slow, so reserve slots for reads */
    CHANGES_USER_MAX = 8,
    STREAMS_LINE_MAX = 32,
    ASK_MS = 1000,
    SEND_MS = 1000,
    /* Limits for writes, which may wait for webhooks and are never retried: */
    BODIES_SIZE_MAX = 16 << 20, /* across all channels */
    FETCH_MS = 5000,
    CHANGE_MS = 30000,
    CHANGE_SEND_MS = 5000,
    WARNINGS_SIZE_MAX = 8 << 10,
    PATH_SIZE_MAX = 1024 + WARNINGS_SIZE_MAX,
    LOST_MS = 1000,
    REFUSED_MS = 30000,
};

/* The channel to one hub server. */
struct line {
    struct proxy *proxy;          /* borrowed */
    struct tt_api_client *client; /* owned; one connection; NULL = closed */
    struct tt_api_call call;      /* the stream of requests */
    struct tt_buf held;           /* incomplete request line */
    struct tt_timer again;        /* reopens the channel */
    struct stream *streams[STREAMS_LINE_MAX]; /* active streams; NULL = free slot */
    bool is_open;                             /* the hub has sent data */
};
struct proxy {
    struct proxy_config config;          /* copy; its pointers are borrowed */
    char *path;                          /* owned; path of the link subresource */
    char *open_path;                     /* owned; path plus the supported features */
    struct line lines[TT_ENDPOINTS_MAX]; /* one per hub server */
    uint32_t line_count;
    struct tt_list errands;              /* relays in progress */
    uint32_t asked_count;                /* length of relays */
    uint32_t change_count;               /* admitted writes */
    size_t body_size;                    /* total body size of those writes */
    uint32_t stream_count;               /* across all channels */
    uint32_t open_count;                 /* clients and timers not yet closed */
    void (*closed)(void *ctx);           /* NULL until proxy_close */
    void *closed_ctx;
};
/* One request in progress. */
struct errand {
    struct tt_list node;              /* in proxy.relays */
    struct line *line;                /* borrowed; outlives its relays */
    bool is_stale;                    /* its channel closed, so the hub abandoned it */
    struct question question;
    struct tt_api_call call;          /* the current call, local or to the hub */
    struct tt_http_header headers[2]; /* impersonation headers */
    struct tt_buf path;               /* path of the POST to the hub */
    struct tt_buf body;               /* request body of a write */
    bool has_room;                    /* counted in the proxy's write limits */
    bool is_heard;                    /* the write may have reached the local cluster */
    struct tt_buf warnings;           /* encoded as query parameters */
    struct tt_buf answer;             /* response body */
    char type[TT_API_TYPE_SIZE];      /* response content type */
    bool is_cut;                      /* sending timed out; now sending an error instead */
};

static void free_when_done(struct proxy *proxy)
{
    if (proxy->closed == NULL || proxy->open_count > 0 || proxy->asked_count > 0 ||
        proxy->stream_count > 0) {
        return;
    }
    void (*closed)(void *) = proxy->closed;
    void *closed_ctx = proxy->closed_ctx;
    for (uint32_t i = 0; i < proxy->line_count; i++) {
        tt_buf_fini(&proxy->lines[i].held);
    }
    tt_free(proxy->path);
    tt_free(proxy->open_path);
    tt_free(proxy);
    closed(closed_ctx);
}

/* ---- responses ---- */

static void errand_end(struct errand *errand)
{
    struct proxy *proxy = errand->line->proxy;
    proxy->asked_count--;
    tt_list_remove(&errand->node);
    if (errand->has_room) {
        proxy->change_count--;
        proxy->body_size -= errand->question.size;
    }
    tt_buf_fini(&errand->body);
    tt_buf_fini(&errand->warnings);
    question_fini(&errand->question);
    tt_buf_fini(&errand->path);
    tt_buf_fini(&errand->answer);
    tt_free(errand);
    free_when_done(proxy);
}

static void answer_failure(struct errand *errand, const struct tt_err *err);

/* Builds the error that replaces a response whose upload timed out. */
static int explain_cut(const struct errand *errand, struct tt_err *own)
{
    if (!errand->question.is_change) {
        return TT_FAIL(own, TT_ETIMEOUT, "the response is too large to send to the hub in time: request less data");
    }
    return errand->is_heard
               ? TT_FAIL(own, TT_ETIMEOUT,
                         "the site processed the write, but its response is too large to send to the hub in time: check the object's state")
               : TT_FAIL(own, TT_EUNAVAILABLE,
                         "the site did not start the write: it was not applied");
}

/* Finishes a relay. If the upload timed out, sends a short error, since the hub would otherwise
 * conclude that the site is unreachable. */
static void answered(struct tt_api_call *call, const struct tt_err *err)
{
    struct errand *errand = call->ctx;
    struct tt_err own;
    if (err != NULL && err->code != TT_ECANCELED) {
        TT_LOG(TT_LOG_DEBUG, "site", "failed to send a response to the hub", TT_F_ERR(err));
    }
    if (err != NULL && err->code == TT_ETIMEOUT && !errand->is_cut) {
        tt_err_init(&own);
        errand->is_cut = true;
        (void)explain_cut(errand, &own);
        answer_failure(errand, &own);
    } else {
        errand_end(errand);
    }
}

static void answer(struct errand *errand, int status, const char *type)
{
    struct line *line = errand->line;
    struct tt_err err;
    tt_err_init(&err);
    tt_buf_reset(&errand->path);
    tt_buf_printf(&errand->path, "%s?id=%" PRIu64 "&status=%d%.*s", line->proxy->path,
                  errand->question.id, status, TT_STR_ARG(tt_buf_view(&errand->warnings)));
    errand->call =
        (struct tt_api_call){.method = "POST",
                             .path = tt_buf_view(&errand->path),
                             .body = tt_buf_view(&errand->answer),
                             .content_type = type,
                             .timeout_ms = errand->question.is_change ? CHANGE_SEND_MS : SEND_MS,
                             .done = answered,
                             .ctx = errand};
    if (errand->is_stale || line->client == NULL ||
        tt_api_call_start(line->client, &errand->call, &err) != TT_OK) {
        errand_end(errand);
    }
}

static void answer_failure(struct errand *errand, const struct tt_err *err)
{
    answer(errand, question_refuse(&errand->answer, err), NULL);
}

/* Adds a warning to the response, unless the size limit is reached. */
static void add_warning(struct errand *errand, struct tt_str text)
{
    struct tt_buf *warnings = &errand->warnings;
    if (warnings->len + text.len * 3 + 16 <= WARNINGS_SIZE_MAX) {
        tt_buf_c(warnings, "&warning=");
        tt_uri_encode(warnings, text);
    }
}

static void answer_refusal(struct errand *errand, int status, struct tt_str words)
{
    TT_AUTO_BUF struct tt_buf advice;
    tt_buf_init(&advice, WARNINGS_SIZE_MAX);
    if (status == 403 && question_advise(&errand->question, words, &advice)) {
        add_warning(errand, tt_buf_view(&advice));
    }
    tt_buf_reset(&errand->answer);
    tt_buf_str(&errand->answer, words);
    answer(errand, status, NULL);
}

/* ---- requests ---- */

static void take_piece(struct tt_api_call *call, struct tt_str bytes)
{
    struct errand *errand = call->ctx;
    tt_buf_str(&errand->answer, bytes);
    if (!tt_buf_ok(&errand->answer)) {
        tt_api_call_cancel(call);
    }
}

static void take_warning(struct tt_api_call *call, struct tt_str text)
{
    add_warning(call->ctx, text);
}

/* Builds the error for a write without a usable result. A local 503 may occur in the middle of a
 * write and the hub's clients would retry it, so it is reported as an unknown outcome. */
static int explain_change(const struct errand *errand, const struct tt_err *err, struct tt_err *own)
{
    if (!tt_buf_ok(&errand->answer)) {
        return TT_FAIL(own, TT_ETOOLARGE, "the write was applied, but the response exceeds %d MiB",
                       ANSWER_SIZE_MAX >> 20);
    }
    if (!errand->is_heard) {
        *own = *err;
        return err->code;
    }
    return TT_FAIL(own, TT_ETIMEOUT,
                   "the outcome of the write at the site is unknown: it may or may not have been applied (%s)",
                   tt_err_cause(err));
}

static int explain(const struct errand *errand, const struct tt_err *err, struct tt_err *own)
{
    if (errand->question.is_change) {
        return explain_change(errand, err, own);
    }
    if (!tt_buf_ok(&errand->answer)) {
        return TT_FAIL(own, TT_ETOOLARGE, "the response exceeds %d MiB: request less data at a time",
                       ANSWER_SIZE_MAX >> 20);
    }
    if (err->code == TT_ETIMEOUT) {
        return TT_FAIL(own, TT_ETIMEOUT, "no complete response within one second: request less data at a time");
    }
    *own = *err;
    return err->code;
}

static void asked(struct tt_api_call *call, const struct tt_err *err)
{
    struct errand *errand = call->ctx;
    struct tt_err own;
    tt_err_init(&own);
    question_log(&errand->question, errand->call.status);
    errand->is_heard =
        err == NULL || call->status != 0 || (err->code != TT_EUNAVAILABLE && err->code != TT_EBUSY);
    bool is_unclear = errand->question.is_change && call->status == 503;
    if (err == NULL && tt_buf_ok(&errand->answer)) {
        memcpy(errand->type, call->answer_type, sizeof errand->type);
        answer(errand, call->status, errand->type);
    } else if (tt_buf_ok(&errand->answer) && call->status >= 300 && !is_unclear) {
        answer_refusal(errand, call->status, call->answer); /* pass the local error through */
    } else {
        (void)explain(errand, err, &own);
        answer_failure(errand, &own);
    }
}

/* Sends the request to the local cluster, impersonating the requester. */
static int ask_here(struct errand *errand, struct tt_err *err)
{
    const struct question *question = &errand->question;
    errand->headers[0] =
        (struct tt_http_header){TT_STR("impersonate-user"), tt_str_c(question->user)};
    errand->headers[1] =
        (struct tt_http_header){TT_STR("impersonate-group"), tt_str_c(question->group)};
    errand->call = (struct tt_api_call){.method = question->is_change ? question->method : "GET",
                                        .path = tt_str_c(question->path),
                                        .body = tt_buf_view(&errand->body),
                                        .content_type = question->type,
                                        .request_key = question->key,
                                        .is_once = question->is_change,
                                        .accept = question->accept,
                                        .more_headers = errand->headers,
                                        .more_header_count = 2,
                                        .timeout_ms = question->is_change ? CHANGE_MS : ASK_MS,
                                        .data = take_piece,
                                        .warning = take_warning,
                                        .done = asked,
                                        .ctx = errand};
    return tt_api_call_start(errand->line->proxy->config.here, &errand->call, err);
}

static void take_body(struct tt_api_call *call, struct tt_str bytes)
{
    struct errand *errand = call->ctx;
    tt_buf_str(&errand->body, bytes);
    if (!tt_buf_ok(&errand->body)) {
        tt_api_call_cancel(call);
    }
}

static void fetched(struct tt_api_call *call, const struct tt_err *err)
{
    struct errand *errand = call->ctx;
    struct tt_err own;
    tt_err_init(&own);
    if (err != NULL || errand->is_stale || errand->body.len != errand->question.size) {
        (void)TT_FAIL(&own, TT_EUNAVAILABLE, "the write did not reach the site: it was not applied");
    } else if (ask_here(errand, &own) == TT_OK) {
        return;
    }
    answer_failure(errand, &own);
}

/* Counts the admitted writes of `user` across all channels. */
static uint32_t changes_of(const struct proxy *proxy, const char *user)
{
    uint32_t count = 0;
    for (struct tt_list *node = proxy->errands.next; node != &proxy->errands; node = node->next) {
        const struct errand *errand = TT_CONTAINER_OF(node, struct errand, node);
        count += errand->has_room && strcmp(errand->question.user, user) == 0;
    }
    return count;
}

/* Admits a write and fetches its body. The hub serves the body only once, and from then on assumes
 * that the write may have been applied. */
static int fetch_body(struct errand *errand, struct tt_err *err)
{
    struct line *line = errand->line;
    struct proxy *proxy = line->proxy;
    size_t size = errand->question.size;
    if (proxy->change_count == CHANGES_MAX || size > BODIES_SIZE_MAX - proxy->body_size) {
        return TT_FAIL(err, TT_EBUSY, "too many concurrent writes from the hub at this site");
    }
    if (changes_of(proxy, errand->question.user) >= CHANGES_USER_MAX) {
        return TT_FAIL(err, TT_EBUSY, "you already have %d writes in progress at this site",
                       CHANGES_USER_MAX);
    }
    proxy->change_count++;
    proxy->body_size += size;
    errand->has_room = true;
    tt_buf_init(&errand->body, size);
    tt_buf_printf(&errand->path, "%s?id=%" PRIu64 "&ask", proxy->path, errand->question.id);
    errand->call = (struct tt_api_call){.method = "POST",
                                        .path = tt_buf_view(&errand->path),
                                        .timeout_ms = FETCH_MS,
                                        .data = take_body,
                                        .done = fetched,
                                        .ctx = errand};
    return tt_api_call_start(line->client, &errand->call, err);
}

/* Starts a relay, taking ownership of `request`. */
static void ask(struct line *line, struct question *question)
{
    struct proxy *proxy = line->proxy;
    struct errand *errand = TT_NEW(struct errand);
    struct tt_err err;
    tt_err_init(&err);
    errand->line = line;
    errand->question = *question;
    *question = (struct question){.id = 0};
    tt_list_push_back(&proxy->errands, &errand->node);
    tt_buf_init(&errand->path, PATH_SIZE_MAX);
    tt_buf_init(&errand->answer, ANSWER_SIZE_MAX);
    tt_buf_init(&errand->warnings, WARNINGS_SIZE_MAX);
    int r = ++proxy->asked_count > ASKED_MAX
                ? TT_FAIL(&err, TT_EBUSY, "this site's limit of %d concurrent requests is reached", ASKED_MAX)
                : TT_OK;
    if (r == TT_OK && errand->question.is_stream) { /* start_stream had no free slot */
        r = TT_FAIL(&err, TT_EBUSY, "this site's limit of %d streams from the hub is reached", STREAMS_LINE_MAX);
    }
    if (r == TT_OK) {
        r = errand->question.is_change ? fetch_body(errand, &err) : ask_here(errand, &err);
    }
    if (r != TT_OK) {
        answer_failure(errand, &err);
    }
}

/* ---- streams ---- */

static void stream_ended(void *ctx, struct stream *stream)
{
    struct line *line = ctx;
    for (size_t i = 0; i < STREAMS_LINE_MAX; i++) {
        if (line->streams[i] == stream) {
            line->streams[i] = NULL;
            line->proxy->stream_count--;
            free_when_done(line->proxy);
            return;
        }
    }
    TT_ASSERT(false);
}

/* Starts a stream, taking ownership of `request`. Returns false if there is no free slot. */
static bool follow(struct line *line, struct question *question)
{
    const struct proxy_config *config = &line->proxy->config;
    const struct stream_config stream = {.loop = config->loop,
                                         .home = line->client,
                                         .path = line->proxy->path,
                                         .here = config->here,
                                         .here_side = config->here_side,
                                         .here_tls = config->here_tls,
                                         .ended = stream_ended,
                                         .ctx = line};
    for (size_t i = 0; i < STREAMS_LINE_MAX; i++) {
        if (line->streams[i] == NULL) {
            line->streams[i] = stream_start(&stream, question);
            line->proxy->stream_count++;
            return true;
        }
    }
    return false;
}

/* Stops the stream `id`, or all streams if `id` is UINT64_MAX. */
static void unfollow(struct line *line, uint64_t id)
{
    for (size_t i = 0; i < STREAMS_LINE_MAX; i++) {
        struct stream *stream = line->streams[i];
        if (stream != NULL && (id == UINT64_MAX || stream_id(stream) == id)) {
            stream_stop(stream);
        }
    }
}

/* ---- channels ---- */

static void take_line(struct line *line, struct tt_str text)
{
    struct question question;
    struct tt_err err;
    tt_err_init(&err);
    if (text.len == 0) {
        return; /* keepalive */
    }
    if (question_parse(text, line->proxy->config.home_name, &question, &err) != TT_OK) {
        TT_LOG(TT_LOG_WARN, "site", "received an invalid request from the hub", TT_F_ERR(&err));
        return;
    }
    if (question.is_gone) {
        unfollow(line, question.id);
    } else if (line->client != NULL && (!question.is_stream || !follow(line, &question))) {
        ask(line, &question);
    }
    question_fini(&question);
}

static void take_questions(struct tt_api_call *call, struct tt_str bytes)
{
    struct line *line = call->ctx;
    struct tt_str rest = bytes;
    line->is_open = true;
    for (ptrdiff_t end = tt_str_find(rest, '\n'); end >= 0; end = tt_str_find(rest, '\n')) {
        tt_buf_str(&line->held, tt_str_head(rest, (size_t)end));
        rest = tt_str_skip(rest, (size_t)end + 1);
        if (tt_buf_ok(&line->held)) {
            take_line(line, tt_buf_view(&line->held));
        }
        tt_buf_reset(&line->held);
    }
    tt_buf_str(&line->held, rest); /* an oversized line is dropped at its end */
}

/* Abandons the relays of a closed channel. Their responses must not use the next channel, where an
 * older hub may have reused their IDs. Local requests continue. */
static void give_up_errands(struct line *line)
{
    struct tt_list *errands = &line->proxy->errands;
    for (struct tt_list *node = errands->next; node != errands; node = node->next) {
        struct errand *errand = TT_CONTAINER_OF(node, struct errand, node);
        if (errand->line == line) {
            errand->is_stale = true;
        }
        if (errand->line == line && errand->call.client == line->client) {
            tt_api_call_cancel(&errand->call);
        }
    }
}

static void line_ended(struct tt_api_call *call, const struct tt_err *err)
{
    struct line *line = call->ctx;
    unfollow(line, UINT64_MAX);
    give_up_errands(line);
    bool was_open = line->is_open;
    line->is_open = false;
    if (line->proxy->closed != NULL) {
        return;
    }
    if (!was_open && err != NULL) {
        TT_LOG(TT_LOG_WARN, "site", "failed to open the proxy channel to a hub server",
               TT_F_ERR(err));
    }
    tt_timer_start(&line->again, was_open ? LOST_MS : REFUSED_MS, 0);
}

static void open_line(struct tt_timer *timer)
{
    struct line *line = TT_CONTAINER_OF(timer, struct line, again);
    struct tt_err err;
    tt_err_init(&err);
    tt_buf_reset(&line->held);
    line->call = (struct tt_api_call){.method = "GET",
                                      .path = tt_str_c(line->proxy->open_path),
                                      .timeout_ms = UINT64_MAX,
                                      .data = take_questions,
                                      .done = line_ended,
                                      .ctx = line};
    if (tt_api_call_start(line->client, &line->call, &err) != TT_OK) {
        TT_LOG(TT_LOG_WARN, "site", "failed to open a proxy channel", TT_F_ERR(&err));
        tt_timer_start(&line->again, REFUSED_MS, 0);
    }
}

static int line_init(struct line *line, struct proxy *proxy, const struct tt_endpoint *server,
                     struct tt_err *err)
{
    const struct tt_kubeconfig servers = {.endpoint = {*server}, .endpoint_count = 1};
    const struct tt_api_client_config config = {.loop = proxy->config.loop,
                                                .kubeconfig = &servers,
                                                .tls = proxy->config.home_tls,
                                                .user_agent = "tuttid-site",
                                                .connections_max = 1,
                                                .keepalive_ms = LINK_KEEPALIVE_MS};
    line->proxy = proxy;
    int r = tt_api_client_new(&config, &line->client, err);
    if (r != TT_OK) {
        return r;
    }
    tt_buf_init(&line->held, QUESTION_SIZE_MAX);
    tt_timer_init(&line->again, proxy->config.loop, open_line);
    tt_timer_start(&line->again, 1, 0);
    proxy->open_count += 2;
    proxy->line_count++;
    return TT_OK;
}

/* ---- lifecycle ---- */

static void closed_half_made(void *ctx)
{
    (void)ctx; /* nothing waits for it */
}

int proxy_new(const struct proxy_config *config, struct proxy **ret_proxy, struct tt_err *err)
{
    struct proxy *proxy = TT_NEW(struct proxy);
    int r = TT_OK;
    proxy->config = *config;
    tt_list_init(&proxy->errands);
    proxy->path = tt_xasprintf("/apis/site.tutti.dev/v1/sites/%s/link", config->home->name);
    proxy->open_path = tt_xasprintf("%s?changes", proxy->path);
    for (uint32_t i = 0; i < config->home->endpoint_count && r == TT_OK; i++) {
        r = line_init(&proxy->lines[i], proxy, &config->home->endpoint[i], err);
    }
    if (r != TT_OK) {
        proxy_close(proxy, closed_half_made, NULL);
        return r;
    }
    *ret_proxy = proxy;
    return TT_OK;
}

static void client_closed(void *ctx)
{
    struct line *line = ctx;
    line->proxy->open_count--;
    free_when_done(line->proxy);
}

static void timer_closed(struct tt_timer *timer)
{
    client_closed(TT_CONTAINER_OF(timer, struct line, again));
}

void proxy_close(struct proxy *proxy, void (*closed)(void *ctx), void *ctx)
{
    TT_ASSERT(proxy->closed == NULL);
    proxy->closed = closed;
    proxy->closed_ctx = ctx;
    proxy->open_count++; /* keeps the proxy alive during the loop */
    for (uint32_t i = 0; i < proxy->line_count; i++) {
        struct line *line = &proxy->lines[i];
        tt_api_client_close(TT_TAKE(line->client), client_closed, line);
        tt_timer_close(&line->again, timer_closed);
    }
    proxy->open_count--;
    free_when_done(proxy);
}
