/* Forwards a browser's request to a server: a WebSocket through a tunnel of its own, and any other
 * request through the API client. Only the listed headers pass in either direction, so the server
 * never receives the session's credential.
 *
 * Failure: a request fails with 503 if no server is reachable. It is never repeated once a server
 * may have received it; the page decides that. */
#include <stdio.h>

#include "api/client/credentials.h"
#include "ctl/console/listener.h"
#include "lib/http/splice.h"

enum {
    ARENA_MAX = 64 << 20,
    HELD_MAX = 4 << 20, /* what is in flight when a call is paused */
    HEADERS_MAX = 24,
    UNREACHABLE_MS = 3000,
};

struct forward {
    struct tt_list link; /* in listener->forwards */
    struct console_listener *listener;
    struct console_secret *session; /* NULL for a file */
    struct tt_http_exchange *ex;    /* NULL once the browser's request has ended */
    struct tt_arena *arena;         /* owned; the call may outlive the exchange */
    struct tt_str path;             /* including the query */
    uint64_t started_ms;
    bool has_responded;
    /* An ordinary request. */
    struct tt_api_call call;
    struct tt_http_header request_headers[2], headers[HEADERS_MAX];
    size_t header_count;
    struct tt_buf held; /* what the browser has not accepted yet */
    bool is_complete;   /* only `held` remains to be sent */
    /* A WebSocket. */
    struct tt_http_splice *splice;
    struct tt_credential credential;
    uint32_t attempts;
};

static void forward_free(struct forward *forward)
{
    tt_list_remove(&forward->link);
    tt_credential_fini(&forward->credential);
    tt_buf_fini(&forward->held);
    tt_arena_free(forward->arena);
    tt_free(forward);
}

/* Ends the browser's request with `err`. A server's rejection of the certificate, as after a
 * revocation, also ends the session. */
static void fail(struct forward *forward, const struct tt_err *err)
{
    struct tt_http_exchange *ex = TT_TAKE(forward->ex);
    bool is_rejected = err->code == TT_ETLS || err->code == TT_EUNAUTHORIZED;
    if (is_rejected && forward->session != NULL && forward->session->digest[0] != '\0') {
        (void)fprintf(stderr, "The session has ended: %s\n", tt_err_cause(err));
        *forward->session = (struct console_secret){.expires_ms = 0};
    }
    if (forward->has_responded) {
        tt_http_stream_abort(ex);
        return;
    }
    struct tt_err shown = *err;
    shown.code = is_rejected ? TT_EUNAUTHORIZED : err->code;
    tt_browser_respond_error(ex, &shown);
}

/* Stops the request to the server, after the browser's has ended. */
static void drop(struct forward *forward)
{
    forward->ex = NULL;
    if (forward->splice != NULL) {
        tt_http_splice_drop(forward->splice, NULL, NULL);
        forward_free(forward);
    } else if (forward->is_complete) {
        forward_free(forward);
    } else {
        tt_api_call_cancel(&forward->call);
    }
}

/* ---- ordinary requests ---- */

static const char *copy_of(struct forward *forward, struct tt_str text)
{
    return text.len > 0 ? tt_arena_strndup(forward->arena, text.ptr, text.len) : NULL;
}

static struct forward *forward_of(struct tt_api_call *call)
{
    return TT_CONTAINER_OF(call, struct forward, call);
}

static void on_header(struct tt_api_call *call, struct tt_str name, struct tt_str value)
{
    static const char *const passed[] = {"content-type", "content-encoding",        "cache-control",
                                         "etag",         "content-security-policy", "retry-after",
                                         "warning"};
    struct forward *forward = forward_of(call);
    for (size_t i = 0; i < sizeof passed / sizeof passed[0]; i++) {
        if (tt_str_eq_c(name, passed[i]) && forward->header_count < HEADERS_MAX) {
            forward->headers[forward->header_count++] =
                (struct tt_http_header){tt_str_c(passed[i]), tt_str_c(copy_of(forward, value))};
        }
    }
}

/* Writes the held bytes, and returns false if the browser must read first. */
static bool write_held(struct forward *forward)
{
    const struct tt_http_part part = {.bytes = tt_buf_view(&forward->held)};
    if (part.bytes.len > 0 && tt_http_stream_write(forward->ex, &part, 1) != TT_OK) {
        return false;
    }
    tt_buf_reset(&forward->held);
    return true;
}

static void on_drain(void *ctx, struct tt_http_exchange *ex)
{
    (void)ctx;
    struct forward *forward = tt_http_user(ex);
    if (!write_held(forward)) {
        return;
    }
    if (forward->is_complete) {
        tt_http_stream_end(ex);
        forward_free(forward);
    } else {
        tt_api_call_pause(&forward->call, false);
    }
}

static void on_started(struct tt_api_call *call)
{
    struct forward *forward = forward_of(call);
    if (forward->ex != NULL) {
        forward->has_responded = true;
        tt_http_stream_begin(forward->ex, call->status, forward->headers, forward->header_count,
                             on_drain);
    }
}

static void on_data(struct tt_api_call *call, struct tt_str bytes)
{
    struct forward *forward = forward_of(call);
    if (forward->ex == NULL) {
        return;
    }
    tt_buf_str(&forward->held, bytes);
    if (!tt_buf_ok(&forward->held)) {
        tt_http_stream_abort(forward->ex);
        drop(forward);
    } else if (!write_held(forward)) {
        tt_api_call_pause(call, true);
    }
}

static bool is_for_site(const struct forward *forward)
{
    return tt_str_starts(forward->path, TT_STR("/apis/site.tutti.dev/v1/sites/"));
}

static void on_done(struct tt_api_call *call, const struct tt_err *err)
{
    struct forward *forward = forward_of(call);
    if (forward->ex != NULL && err == NULL) {
        forward->is_complete = true;
        on_drain(NULL, forward->ex);
        return;
    }
    bool is_rejected = call->status == 401 && !is_for_site(forward);
    if (forward->ex != NULL && call->status >= 300 && !is_rejected) {
        const struct tt_http_part part = {.bytes = call->response};
        tt_http_respond(forward->ex, call->status, forward->headers, forward->header_count, &part,
                        1);
    } else if (forward->ex != NULL) {
        fail(forward, err);
    }
    forward_free(forward);
}

static int start_call(struct forward *forward, struct tt_err *err)
{
    static const char *const methods[] = {
        [TT_HTTP_GET] = "GET", [TT_HTTP_HEAD] = "HEAD",   [TT_HTTP_POST] = "POST",
        [TT_HTTP_PUT] = "PUT", [TT_HTTP_PATCH] = "PATCH", [TT_HTTP_DELETE] = "DELETE"};
    static const char *const passed[] = {"accept-encoding", "if-none-match"};
    const struct tt_http_request *request = tt_http_request(forward->ex);
    size_t count = 0;
    for (size_t i = 0; i < sizeof passed / sizeof passed[0]; i++) {
        const char *value = copy_of(forward, tt_http_header_get(request, passed[i]));
        if (value != NULL) {
            forward->request_headers[count++] =
                (struct tt_http_header){tt_str_c(passed[i]), tt_str_c(value)};
        }
    }
    forward->call =
        (struct tt_api_call){.method = methods[request->method],
                             .path = forward->path,
                             .body = tt_str(copy_of(forward, request->body), request->body.len),
                             .content_type = copy_of(forward, request->content_type),
                             .accept = copy_of(forward, request->accept),
                             .request_key = copy_of(forward, request->request_key),
                             .extra_headers = forward->request_headers,
                             .extra_header_count = count,
                             .is_once = true,
                             .timeout_ms = UINT64_MAX,
                             .header = on_header,
                             .started = on_started,
                             .data = on_data,
                             .done = on_done};
    return tt_api_call_start(forward->listener->client, &forward->call, err);
}

/* ---- WebSockets ---- */

static void on_socket_data(void *ctx, struct tt_http_exchange *ex, struct tt_str bytes)
{
    (void)ctx;
    tt_http_splice_data(((struct forward *)tt_http_user(ex))->splice, bytes);
}

static void on_socket_drain(void *ctx, struct tt_http_exchange *ex)
{
    (void)ctx;
    tt_http_splice_drained(((struct forward *)tt_http_user(ex))->splice);
}

static void on_accepted(void *ctx, const struct tt_http_header *headers, size_t header_count)
{
    struct forward *forward = ctx;
    const struct tt_http_upgrade upgrade = {headers, header_count, on_socket_data, on_socket_drain};
    forward->has_responded = true;
    tt_http_upgrade(forward->ex, &upgrade);
}

static int connect_socket(struct forward *forward, struct tt_err *err);

static void on_ended(void *ctx, const struct tt_err *cause)
{
    struct forward *forward = ctx;
    struct tt_err err;
    tt_err_init(&err);
    forward->splice = NULL;
    if (forward->has_responded) {
        tt_http_stream_end(forward->ex);
        forward_free(forward);
        return;
    }
    if (cause == NULL) {
        (void)TT_FAIL(&err, TT_EUNAVAILABLE, "the server closed the connection");
    } else {
        err = *cause;
    }
    bool is_unreachable =
        err.code == TT_EUNAVAILABLE || err.code == TT_ETIMEOUT || err.code == TT_ECLOSED;
    if (!is_unreachable || forward->attempts >= forward->listener->kubeconfig->endpoint_count ||
        connect_socket(forward, &err) != TT_OK) {
        fail(forward, &err);
        forward_free(forward);
    }
}

/* Connects to the next server, beginning with the one that responded last. */
static int connect_socket(struct forward *forward, struct tt_err *err)
{
    static const struct tt_http_splice_events events = {.accepted = on_accepted, .ended = on_ended};
    const struct tt_kubeconfig *kubeconfig = forward->listener->kubeconfig;
    uint32_t index = tt_api_client_endpoint(forward->listener->client) + forward->attempts++;
    const struct tt_endpoint *endpoint = &kubeconfig->endpoint[index % kubeconfig->endpoint_count];
    TT_AUTO_FREE char *path =
        tt_xasprintf("%s%s", kubeconfig->path != NULL ? kubeconfig->path : "", forward->path.ptr);
    const struct tt_http_tunnel_config config = {
        .loop = forward->listener->loop,
        .tls = forward->credential.tls,
        .host = endpoint->host,
        .port = endpoint->port,
        .server_name = kubeconfig->server_name != NULL ? kubeconfig->server_name : endpoint->host,
        .path = tt_str_c(path)};
    return tt_http_splice_start(forward->ex, &config, &events, forward, &forward->splice, err);
}

static int start_socket(struct forward *forward, struct tt_err *err)
{
    struct tt_credentials *credentials = forward->listener->kubeconfig->credentials;
    struct tt_http_request *request = tt_http_request_edit(forward->ex);
    struct tt_http_header headers[1 + TT_IMPERSONATION_HEADERS_MAX];
    int r = tt_credentials_get(credentials, &forward->credential, err);
    if (r != TT_OK) {
        return r;
    }
    size_t count = tt_credentials_headers(credentials, &forward->credential, headers);
    struct tt_http_repeated *list = tt_arena_alloc(forward->arena, (count + 1) * sizeof *list);
    TT_ASSERT(list != NULL); /* the arena holds only the path */
    for (size_t i = 0; i < count; i++) {
        list[i] = (struct tt_http_repeated){headers[i], &list[i + 1]};
    }
    /* The splice sends the request's handshake, so the credentials are prepended to it. */
    list[count] = request->handshake != NULL
                      ? *request->handshake
                      : (struct tt_http_repeated){{TT_STR("accept"), TT_STR("*/*")}, NULL};
    request->handshake = list;
    return connect_socket(forward, err);
}

/* ---- the listener's functions ---- */

void console_forward_start(struct console_listener *listener, struct tt_http_exchange *ex,
                           struct console_secret *session)
{
    const struct tt_http_request *request = tt_http_request(ex);
    struct forward *forward = TT_NEW(struct forward);
    struct tt_err err;
    tt_err_init(&err);
    forward->listener = listener;
    forward->session = session;
    forward->ex = ex;
    forward->arena = tt_arena_new(4096, ARENA_MAX);
    forward->started_ms = tt_loop_now_ms(listener->loop);
    forward->path = tt_str_c(tt_arena_printf(
        forward->arena, "%.*s%s%.*s", TT_STR_ARG(request->path), request->query.len > 0 ? "?" : "",
        (int)request->query.len, request->query.len > 0 ? request->query.ptr : ""));
    tt_buf_init(&forward->held, HELD_MAX);
    tt_list_push_back(&listener->forwards, &forward->link);
    tt_http_set_user(ex, forward);
    if ((request->upgrade.len > 0 ? start_socket : start_call)(forward, &err) != TT_OK) {
        fail(forward, &err);
        forward_free(forward);
    }
}

void console_forward_cancel(void *ctx, struct tt_http_exchange *ex)
{
    (void)ctx;
    drop(tt_http_user(ex));
}

void console_forwards_sweep(struct console_listener *listener)
{
    struct tt_list *next;
    for (struct tt_list *node = listener->forwards.next; node != &listener->forwards; node = next) {
        struct forward *forward = TT_CONTAINER_OF(node, struct forward, link);
        struct tt_err err;
        tt_err_init(&err);
        next = node->next;
        if (forward->session != NULL && forward->session->digest[0] == '\0') {
            (void)TT_FAIL(&err, TT_EUNAUTHORIZED, "the session has ended");
        } else if (forward->call.is_sleeping &&
                   tt_loop_now_ms(listener->loop) - forward->started_ms > UNREACHABLE_MS) {
            (void)TT_FAIL(&err, TT_EUNAVAILABLE, "tuttictl cannot reach the cluster: %s",
                          tt_err_cause(&forward->call.err));
        }
        if (err.code != TT_OK && forward->ex != NULL) {
            fail(forward, &err);
            drop(forward);
        }
    }
}
