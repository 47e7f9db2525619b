/* Runs a call as a series of attempts.
 *
 *   start → trying ⇄ sleeping (backoff) → done
 *
 * An attempt goes to the current endpoint, and the kind of failure determines the next step:
 *
 * - The server was not reached: try the next endpoint immediately, with exponential backoff after
 *   each full round.
 * - The outcome is unknown: retry the same way, but only reads and writes with a request key.
 * - TLS failed: try the other endpoints, but no second round.
 * - 429 or 503: wait for Retry-After or the backoff, whichever is longer, unless is_once is set.
 *   With is_429_final, only 503 is retried.
 *
 * Any other result, or the deadline, ends the call. One timer wakes all sleeping calls. */
#include "api/client/api_client.h"

#include "api/client/credentials.h"
#include "base/intmath.h"
#include "lib/http/uri.h"
#include "lib/json/json.h"
#include "lib/tls/context.h"

enum {
    WARNING_MAX = 4096, /* bytes per warning; longer ones are dropped */
    TIMEOUT_MS = 30000,
    BACKOFF_MS_MIN = 50,
    BACKOFF_MS_MAX = 2000,
    RETRY_AFTER_MS_MAX = 60000,
    ERROR_BODY_MAX = 4 << 20,
    STATUS_ARENA_MAX = 64 << 20
};

struct tt_api_client {
    struct tt_loop *loop;                          /* borrowed */
    struct tt_tls_context *tls;                    /* retained */
    struct tt_http_client *http[TT_ENDPOINTS_MAX]; /* owned; in kubeconfig order */
    /* Owned, or NULL: those of the previous client certificate, whose calls may be running. */
    struct tt_http_client *retired[TT_ENDPOINTS_MAX];
    struct tt_credentials *credentials; /* retained; NULL if the owner provided `tls` */
    struct tt_endpoint address[TT_ENDPOINTS_MAX];
    char *server_name;        /* owned; NULL: the endpoint's host */
    uint32_t connections_max; /* per endpoint */
    uint64_t keepalive_ms;
    uint32_t endpoint_count;
    uint32_t endpoint;         /* current: the last one that responded */
    char *user_agent;          /* owned */
    char *path;                /* owned; prefix of request paths; may be NULL */
    uint64_t timeout_ms;       /* default for calls */
    uint64_t backoff_ms_max;   /* upper limit of the backoff */
    struct tt_list trying;     /* calls with an attempt in progress */
    struct tt_list sleeping;   /* calls waiting for wake_ms */
    struct tt_timer timer;     /* wakes the next sleeping call */
    uint64_t timer_ms;         /* when it fires; UINT64_MAX if not set */
    uint32_t open_count;       /* HTTP clients and timer not yet closed */
    bool is_closing;           /* no new calls or attempts */
    bool is_shutting;          /* all calls have ended; closing the handles */
    void (*closed)(void *ctx); /* close callback; may be NULL */
    void *closed_ctx;
};

/* The credential of a call, and the headers that refer to it. */
struct tt_api_auth {
    struct tt_credential credential;
    struct tt_http_header headers[TT_API_HEADERS_MAX + 1 + TT_IMPERSONATION_HEADERS_MAX];
    bool was_rejected; /* the call has already been repeated with a new credential */
};

/* ---- errors ---- */

static int code_of_http(int status)
{
    static const int codes[] = {
#define CODE(name, value, http, reason, retryable, exit_code) (name),
        TT_ERR_CODES(CODE)
#undef CODE
    };
    for (size_t i = 0; i < sizeof codes / sizeof *codes; i++) {
        if (tt_err_http_status(codes[i]) == status) {
            return codes[i];
        }
    }
    return status >= 500 ? TT_EINTERNAL : TT_EBADREQUEST;
}

static int code_of_reason(struct tt_str reason, int http_status)
{
    static const int codes[] = {
#define CODE(name, value, http, reason, retryable, exit_code) (name),
        TT_ERR_CODES(CODE)
#undef CODE
    };
    for (size_t i = 0; i < sizeof codes / sizeof *codes; i++) {
        if (reason.len > 0 && tt_str_eq_c(reason, tt_err_reason(codes[i]))) {
            return codes[i];
        }
    }
    return code_of_http(http_status);
}

int tt_api_status_error(int http_status, struct tt_str body, struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, STATUS_ARENA_MAX);
    yyjson_doc *doc = NULL;
    struct tt_str reason = TT_STR_NONE;
    struct tt_str message = TT_STR_NONE;
    if (body.len > 0 && body.len <= ERROR_BODY_MAX && tt_json_read(arena, body, &doc, NULL) == 0) {
        yyjson_val *root = yyjson_doc_get_root(doc);
        reason = tt_json_get_str(root, "reason");
        message = tt_json_get_str(root, "message");
    }
    int code = code_of_reason(reason, http_status);
    if (message.len > 0) {
        return TT_FAIL(err, code, "%.*s", TT_STR_ARG(message));
    }
    return TT_FAIL(err, code, "the server responded with HTTP %d", http_status);
}

/* ---- paths ---- */

static void path_part(struct tt_buf *buf, struct tt_str part)
{
    tt_buf_char(buf, '/');
    tt_uri_encode(buf, part);
}

void tt_api_path(struct tt_buf *buf, const struct tt_api_resource *resource,
                 struct tt_str namespace, struct tt_str name, struct tt_str subresource,
                 struct tt_str query)
{
    if (resource->group[0] == '\0') {
        tt_buf_c(buf, "/api");
    } else {
        tt_buf_c(buf, "/apis");
        path_part(buf, tt_str_c(resource->group));
    }
    path_part(buf, tt_str_c(resource->version));
    if (namespace.len > 0) {
        tt_buf_c(buf, "/namespaces");
        path_part(buf, namespace);
    }
    path_part(buf, tt_str_c(resource->resource));
    if (name.len > 0) {
        path_part(buf, name);
    }
    if (subresource.len > 0) {
        path_part(buf, subresource);
    }
    if (query.len > 0) {
        tt_buf_char(buf, '?');
        tt_buf_str(buf, query);
    }
}

/* ---- calls ---- */

static uint64_t now_of(const struct tt_api_client *client)
{
    return tt_loop_now_ms(client->loop);
}

static void maybe_shut(struct tt_api_client *client);
static void use_tls(struct tt_api_client *client, struct tt_tls_context *tls);

static void finish(struct tt_api_call *call, const struct tt_err *err)
{
    struct tt_api_client *client = call->client;
    tt_list_remove(&call->link);
    call->client = NULL;
    struct tt_buf body = call->http.response; /* done may restart the call */
    struct tt_buf error_body = call->error_body;
    call->http.response = (struct tt_buf){0};
    call->error_body = (struct tt_buf){0};
    tt_free(TT_TAKE(call->full_path));
    if (call->auth) {
        tt_credential_fini(&call->auth->credential);
        tt_free(TT_TAKE(call->auth));
    }
    call->response = error_body.len > 0 ? tt_buf_view(&error_body) : tt_buf_view(&body);
    call->done(call, err);
    tt_buf_fini(&body);
    tt_buf_fini(&error_body);
    maybe_shut(client);
}

static void arm(struct tt_api_client *client, uint64_t at_ms)
{
    if (at_ms < client->timer_ms) {
        uint64_t now = now_of(client);
        client->timer_ms = at_ms;
        tt_timer_start(&client->timer, at_ms > now ? at_ms - now : 0, 0);
    }
}

/* Schedules the next attempt for at_ms. If the deadline comes first, the call ends with
 * call->err. */
static void sleep_until(struct tt_api_call *call, uint64_t at_ms)
{
    struct tt_api_client *client = call->client;
    tt_list_remove(&call->link);
    tt_list_push_back(&client->sleeping, &call->link);
    call->is_sleeping = true;
    call->wake_ms = tt_u64_min(at_ms, call->deadline_ms);
    arm(client, call->wake_ms);
}

static void next_endpoint(struct tt_api_call *call)
{
    struct tt_api_client *client = call->client;
    if (client->endpoint == call->endpoint) {
        client->endpoint = (call->endpoint + 1) % client->endpoint_count;
    }
}

/* Makes the endpoint of a successful call the current one. The end of a stream does not count,
 * because a server also ends its streams when it stops or lags. */
static void prefer_endpoint(struct tt_api_call *call)
{
    if (call->data == NULL) {
        call->client->endpoint = call->endpoint;
    }
}

/* Schedules a retry. call->err must hold the error of the failed attempt. */
static void retry(struct tt_api_call *call)
{
    struct tt_api_client *client = call->client;
    uint64_t now = now_of(client);
    call->tries_in_round++;
    uint64_t pause = 0;
    if (call->retry_after_ms > 0 || call->tries_in_round >= client->endpoint_count) {
        call->tries_in_round = 0;
        pause = tt_u64_max(call->backoff_ms, call->retry_after_ms);
        call->backoff_ms = tt_u64_min(call->backoff_ms * 2, client->backoff_ms_max);
    }
    call->retry_after_ms = 0;
    sleep_until(call, now + pause);
}

/* Schedules one more attempt if the rejected credential can be refreshed. Returns false if not. */
static bool retry_with_new_credential(struct tt_api_call *call)
{
    struct tt_api_auth *auth = call->auth;
    if (!auth || auth->was_rejected || call->is_cancelled || call->client->is_closing ||
        !tt_credentials_reject(call->client->credentials, &auth->credential)) {
        return false;
    }
    auth->was_rejected = true;
    call->tries_in_round = 0;
    tt_err_init(&call->tls_error);
    sleep_until(call, now_of(call->client));
    return true;
}

static bool is_repeatable(const struct tt_api_call *call)
{
    return !call->is_once && (call->request_key || strcmp(call->method, "GET") == 0 ||
                              strcmp(call->method, "HEAD") == 0);
}

/* Reports whether a failed attempt may be retried: it did not reach the server, or repeating it is
 * harmless. */
static bool can_retry(const struct tt_api_call *call, const struct tt_err *err)
{
    switch (err->code) {
    case TT_EUNAVAILABLE:
    case TT_EBUSY:
        return true;
    case TT_ETLS:
        return !call->http.is_sent || is_repeatable(call);
    case TT_ECLOSED:
    case TT_ETIMEOUT:
        return is_repeatable(call);
    default:
        return false;
    }
}

/* Reports whether the server may have rejected the call's client certificate in the handshake. */
static bool is_certificate_failure(const struct tt_api_call *call, const struct tt_err *err)
{
    return err->code == TT_ETLS && call->auth && call->auth->credential.cert_pem;
}

static void on_transport_error(struct tt_api_call *call, const struct tt_err *err)
{
    struct tt_api_client *client = call->client;
    bool is_over = now_of(client) >= call->deadline_ms || call->has_data || call->is_cancelled ||
                   client->is_closing;
    bool again = !is_over && can_retry(call, err);
    call->err = *err;
    if (again && is_certificate_failure(call, err) && retry_with_new_credential(call)) {
        return;
    }
    if (err->code == TT_ETLS && call->tls_error.code == TT_OK) {
        call->tls_error = *err;
    }
    if (call->tls_error.code != TT_OK && call->tries_in_round + 1 >= client->endpoint_count) {
        call->err = call->tls_error; /* every endpoint was tried; another round would fail too */
        again = false;
    }
    next_endpoint(call);
    if (again) {
        retry(call);
    } else {
        finish(call, &call->err);
    }
}

static void on_http_done(struct tt_http_call *http, const struct tt_err *err)
{
    struct tt_api_call *call = http->ctx;
    struct tt_api_client *client = call->client;
    if (err) {
        on_transport_error(call, err);
        return;
    }
    call->status = http->status;
    if (http->status >= 200 && http->status < 300) {
        prefer_endpoint(call);
        finish(call, NULL);
        return;
    }
    struct tt_str body =
        call->data ? tt_buf_view(&call->error_body) : tt_buf_view(&call->http.response);
    tt_err_init(&call->err);
    (void)tt_api_status_error(http->status, body, &call->err);
    if (http->status == 401 && retry_with_new_credential(call)) {
        return;
    }
    bool is_busy =
        !call->is_once && ((http->status == 429 && !call->is_429_final) || http->status == 503);
    bool has_time = now_of(client) + call->retry_after_ms < call->deadline_ms;
    if (is_busy && has_time && !call->is_cancelled && !client->is_closing) {
        if (http->status == 503) {
            next_endpoint(call);
        }
        call->retry_after_ms = tt_u64_max(call->retry_after_ms, 1); /* never retry immediately */
        retry(call);
        return;
    }
    finish(call, &call->err);
}

/* Parses `299 - "text"` with \" and \\ escapes (RFC 7234, section 5.5). */
static void report_warning(struct tt_api_call *call, struct tt_str value)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, WARNING_MAX);
    struct tt_str rest = value;
    struct tt_str code_and_agent;
    if (!tt_str_cut(&rest, '"', &code_and_agent) || rest.ptr == NULL) {
        return;
    }
    for (size_t i = 0; i < rest.len && rest.ptr[i] != '"'; i++) {
        i += rest.ptr[i] == '\\' && i + 1 < rest.len ? 1 : 0;
        /* Strip control characters. */
        tt_buf_char(&text, (unsigned char)rest.ptr[i] < ' ' ? ' ' : rest.ptr[i]);
    }
    if (tt_buf_ok(&text) && text.len > 0) {
        call->warning(call, tt_buf_view(&text));
    }
}

static void on_header(struct tt_http_call *http, struct tt_str name, struct tt_str value,
                      bool trailer)
{
    struct tt_api_call *call = http->ctx;
    uint64_t seconds;
    if (!trailer && tt_str_eq_c(name, "retry-after") && tt_str_to_u64(value, &seconds)) {
        call->retry_after_ms = tt_u64_min(seconds, RETRY_AFTER_MS_MAX / 1000) * 1000;
    }
    if (!trailer && tt_str_eq_c(name, "content-type") && value.len < sizeof call->response_type) {
        memcpy(call->response_type, value.ptr, value.len);
        call->response_type[value.len] = '\0';
    }
    if (!trailer && call->header != NULL) {
        call->header(call, name, value);
    }
    if (!trailer && call->warning != NULL && tt_str_eq_c(name, "warning")) {
        report_warning(call, value);
    }
}

static void on_data(struct tt_http_call *http, struct tt_str bytes)
{
    struct tt_api_call *call = http->ctx;
    if (http->status >= 200 && http->status < 300) {
        call->has_data = true;
        call->status = http->status;
        call->data(call, bytes);
    } else {
        tt_buf_str(&call->error_body, tt_str_head(bytes, ERROR_BODY_MAX - call->error_body.len));
    }
}

static void on_started(struct tt_http_call *http)
{
    struct tt_api_call *call = http->ctx;
    if (call->started != NULL && http->status >= 200 && http->status < 300) {
        call->has_data = true;
        call->status = http->status;
        call->started(call);
    }
}

static size_t fill_headers(struct tt_api_call *call)
{
    const char *accept = call->accept ? call->accept : "application/json";
    const char *type = call->content_type ? call->content_type : "application/json";
    struct tt_http_header *headers = call->headers;
    size_t count = 0;
    headers[count++] = (struct tt_http_header){TT_STR("accept"), tt_str_c(accept)};
    headers[count++] =
        (struct tt_http_header){TT_STR("user-agent"), tt_str_c(call->client->user_agent)};
    if (call->body.len > 0) {
        headers[count++] = (struct tt_http_header){TT_STR("content-type"), tt_str_c(type)};
    }
    if (call->request_key) {
        headers[count++] =
            (struct tt_http_header){TT_STR("tutti-request-id"), tt_str_c(call->request_key)};
    }
    for (size_t i = 0; i < call->extra_header_count; i++) {
        TT_ASSERT(count < TT_API_HEADERS_MAX);
        headers[count++] = call->extra_headers[i];
    }
    return count;
}

/* Adds the current credential to call->http. The time that a plugin takes, which may include a
 * login in a browser, does not count against the deadline. */
static int authenticate(struct tt_api_call *call, struct tt_err *err)
{
    struct tt_api_client *client = call->client;
    uint64_t began_ms = now_of(client);
    struct tt_api_auth *auth = call->auth = call->auth ? call->auth : TT_NEW(struct tt_api_auth);
    int r = tt_credentials_get(client->credentials, &auth->credential, err);
    if (r != TT_OK) {
        return r;
    }
    uv_update_time(tt_loop_uv(client->loop));
    if (call->deadline_ms != UINT64_MAX) {
        call->deadline_ms += now_of(client) - began_ms;
    }
    if (auth->credential.tls != client->tls) {
        use_tls(client, auth->credential.tls);
    }
    size_t count = call->http.header_count;
    memcpy(auth->headers, call->headers, count * sizeof *auth->headers);
    call->http.headers = auth->headers;
    call->http.header_count +=
        tt_credentials_headers(client->credentials, &auth->credential, auth->headers + count);
    return TT_OK;
}

static void try_now(struct tt_api_call *call)
{
    struct tt_api_client *client = call->client;
    tt_list_remove(&call->link);
    tt_list_push_back(&client->trying, &call->link);
    call->is_sleeping = false;
    call->endpoint = client->endpoint;
    call->status = 0;
    call->response_type[0] = '\0';
    tt_http_call_fini(&call->http);
    tt_buf_reset(&call->error_body);
    call->http =
        (struct tt_http_call){.method = call->method,
                              .path = call->full_path ? tt_str_c(call->full_path) : call->path,
                              .headers = call->headers,
                              .header_count = fill_headers(call),
                              .body = call->body,
                              .header = on_header,
                              .started = on_started,
                              .data = call->data ? on_data : NULL,
                              .done = on_http_done,
                              .ctx = call};
    struct tt_err err;
    tt_err_init(&err);
    if (client->credentials && authenticate(call, &err) != TT_OK) {
        call->err = err;
        call->deadline_ms = 0;
        sleep_until(call, 0); /* deferred, so done never runs inside start */
        return;
    }
    uint64_t now = now_of(client);
    if (call->deadline_ms != UINT64_MAX) {
        call->http.timeout_ms = call->deadline_ms > now ? call->deadline_ms - now : 1;
    }
    if (tt_http_call_start(client->http[call->endpoint], &call->http, &err) < 0) {
        call->err = err;
        next_endpoint(call);
        retry(call); /* deferred, so done never runs inside start */
    }
}

static void on_timer(struct tt_timer *timer)
{
    struct tt_api_client *client = TT_CONTAINER_OF(timer, struct tt_api_client, timer);
    uint64_t now = now_of(client);
    uint64_t next = UINT64_MAX;
    struct tt_list due;
    tt_list_init(&due);
    client->timer_ms = UINT64_MAX;
    struct tt_list *node = client->sleeping.next;
    while (node != &client->sleeping) {
        struct tt_api_call *call = TT_CONTAINER_OF(node, struct tt_api_call, link);
        node = node->next;
        if (call->wake_ms > now) {
            next = tt_u64_min(next, call->wake_ms);
            continue;
        }
        tt_list_remove(&call->link);
        tt_list_push_back(&due, &call->link);
    }
    arm(client, next);
    while (!tt_list_empty(&due)) {
        struct tt_api_call *call = TT_CONTAINER_OF(due.next, struct tt_api_call, link);
        if (call->is_cancelled || client->is_closing) {
            tt_err_init(&call->err);
            (void)TT_FAIL(&call->err, TT_ECANCELED, "cancelled");
            finish(call, &call->err);
        } else if (now >= call->deadline_ms) {
            finish(call, &call->err);
        } else {
            try_now(call);
        }
    }
}

uint32_t tt_api_client_endpoint(const struct tt_api_client *client)
{
    return client->endpoint;
}

int tt_api_call_start(struct tt_api_client *client, struct tt_api_call *call, struct tt_err *err)
{
    TT_ASSERT(!call->client && call->done && call->method && call->path.len > 0);
    if (client->is_closing) {
        return TT_FAIL(err, TT_ECANCELED, "the client was closed");
    }
    uint64_t timeout_ms = call->timeout_ms ? call->timeout_ms : client->timeout_ms;
    call->client = client;
    call->deadline_ms = timeout_ms == UINT64_MAX ? UINT64_MAX : now_of(client) + timeout_ms;
    call->backoff_ms = BACKOFF_MS_MIN;
    call->retry_after_ms = 0;
    call->tries_in_round = 0;
    call->is_cancelled = false;
    call->has_data = false;
    call->response = TT_STR_NONE;
    call->full_path =
        client->path ? tt_xasprintf("%s%.*s", client->path, TT_STR_ARG(call->path)) : NULL;
    call->http = (struct tt_http_call){0};
    call->auth = NULL;
    tt_buf_init(&call->error_body, ERROR_BODY_MAX);
    tt_err_init(&call->err);
    tt_err_init(&call->tls_error);
    tt_list_init(&call->link);
    try_now(call);
    return 0;
}

void tt_api_call_cancel(struct tt_api_call *call)
{
    if (!call->client || call->is_cancelled) {
        return;
    }
    call->is_cancelled = true;
    if (call->is_sleeping) {
        call->wake_ms = 0;
        arm(call->client, 0);
    } else {
        tt_http_call_cancel(&call->http);
    }
}

void tt_api_call_pause(struct tt_api_call *call, bool paused)
{
    tt_http_call_pause(&call->http, paused);
}

/* ---- lifecycle ---- */

static void part_closed(struct tt_api_client *client)
{
    TT_ASSERT(client->open_count > 0);
    if (--client->open_count > 0) {
        return;
    }
    if (client->closed) {
        client->closed(client->closed_ctx);
    }
    tt_tls_context_unref(client->tls);
    tt_credentials_unref(client->credentials);
    tt_free(client->server_name);
    tt_free(client->user_agent);
    tt_free(client->path);
    tt_free(client);
}

static void http_closed(void *ctx)
{
    part_closed(ctx);
}

static void timer_closed(struct tt_timer *timer)
{
    part_closed(TT_CONTAINER_OF(timer, struct tt_api_client, timer));
}

static void maybe_shut(struct tt_api_client *client)
{
    bool is_idle = tt_list_empty(&client->trying) && tt_list_empty(&client->sleeping);
    if (!client->is_closing || client->is_shutting || !is_idle) {
        return;
    }
    client->is_shutting = true;
    for (uint32_t i = 0; i < client->endpoint_count; i++) {
        tt_http_client_close(client->http[i], http_closed, client);
        if (client->retired[i]) {
            tt_http_client_close(client->retired[i], http_closed, client);
        }
    }
    tt_timer_close(&client->timer, timer_closed);
}

void tt_api_client_close(struct tt_api_client *client, void (*closed)(void *ctx), void *ctx)
{
    TT_ASSERT(!client->is_closing);
    client->is_closing = true;
    client->closed = closed;
    client->closed_ctx = ctx;
    for (struct tt_list *n = client->trying.next; n != &client->trying; n = n->next) {
        tt_api_call_cancel(TT_CONTAINER_OF(n, struct tt_api_call, link));
    }
    for (struct tt_list *n = client->sleeping.next; n != &client->sleeping; n = n->next) {
        tt_api_call_cancel(TT_CONTAINER_OF(n, struct tt_api_call, link));
    }
    maybe_shut(client);
}

/* Makes later attempts use new connections with `tls`. Calls on the current connections continue
 * until the certificate is replaced once more. */
static void use_tls(struct tt_api_client *client, struct tt_tls_context *tls)
{
    tt_tls_context_unref(client->tls);
    client->tls = tt_tls_context_ref(tls);
    for (uint32_t i = 0; i < client->endpoint_count; i++) {
        const struct tt_endpoint *endpoint = &client->address[i];
        const char *name = client->server_name;
        struct tt_http_client_config http = {.loop = client->loop,
                                             .tls = tls,
                                             .host = endpoint->host,
                                             .port = endpoint->port,
                                             .server_name = name ? name : endpoint->host,
                                             .connections_max = client->connections_max,
                                             .keepalive_ms = client->keepalive_ms,
                                             .streams_max = 250};
        if (client->retired[i]) {
            tt_http_client_close(client->retired[i], http_closed, client);
        }
        client->retired[i] = client->http[i];
        int r = tt_http_client_new(&http, &client->http[i], NULL);
        TT_ASSERT(r == TT_OK); /* fails only without a host */
        client->open_count++;
    }
}

int tt_api_client_new(const struct tt_api_client_config *config, struct tt_api_client **ret_client,
                      struct tt_err *err)
{
    const struct tt_kubeconfig *kubeconfig = config->kubeconfig;
    struct tt_credential first = {.tls = NULL};
    if (!config->tls && !kubeconfig->credentials) {
        return TT_FAIL(err, TT_EBADREQUEST, "an API client requires a TLS context or credentials");
    }
    int r = config->tls ? TT_OK : tt_credentials_get(kubeconfig->credentials, &first, err);
    if (r != TT_OK) {
        return r;
    }
    struct tt_api_client *client = TT_NEW(struct tt_api_client);
    client->loop = config->loop;
    client->credentials = config->tls ? NULL : tt_credentials_ref(kubeconfig->credentials);
    client->user_agent = tt_xstrdup(config->user_agent ? config->user_agent : "tutti");
    client->path = kubeconfig->path ? tt_xstrdup(kubeconfig->path) : NULL;
    client->server_name = kubeconfig->server_name ? tt_xstrdup(kubeconfig->server_name) : NULL;
    client->timeout_ms = config->timeout_ms ? config->timeout_ms : TIMEOUT_MS;
    client->backoff_ms_max = config->backoff_ms_max ? config->backoff_ms_max : BACKOFF_MS_MAX;
    client->connections_max = config->connections_max;
    client->keepalive_ms = config->keepalive_ms;
    client->endpoint_count = kubeconfig->endpoint_count;
    memcpy(client->address, kubeconfig->endpoint, sizeof client->address);
    tt_list_init(&client->trying);
    tt_list_init(&client->sleeping);
    tt_timer_init(&client->timer, config->loop, on_timer);
    client->timer_ms = UINT64_MAX;
    client->open_count = 1;
    use_tls(client, config->tls ? config->tls : first.tls);
    tt_credential_fini(&first);
    *ret_client = client;
    return 0;
}
