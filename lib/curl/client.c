/* Runs libcurl's multi interface on a libuv loop.
 *   curl reports the sockets to watch and its next timeout → uv_poll handles, one timer
 *   either fires → curl_multi_socket_action → finished transfers → done
 * A call moves from RUNNING to ENDED when it finishes with no redirect to follow. A cancelled call
 * is removed from curl immediately and completes in a later turn, through a message to the loop.
 * curl's last callback before sending (PREREQ) marks a request as possibly executed. curl resends a
 * request if a reused connection turns out to be closed, which could duplicate a POST, so only GET
 * and HEAD reuse connections. Only HTTP/1.1 is used, so a lost connection affects one call.
 * A call is RUNNING, but outside curl, while it waits for CPU time: to parse a long CA bundle
 * before the transfer, or to report the result after it.
 * A call reserves its maximum response size when the body begins. A call that is reading therefore
 * never waits for another, which prevents deadlock.
 * DNS lookups run on a curl thread that cannot be stopped. A call that ends earlier does not wait
 * for it (QUICK_EXIT). */
#include "lib/curl/client.h"

#include <stdio.h>

#include "base/mem.h"
#include "base/networks.h"
#include "lib/curl/call.h"
#include "lib/curl/sockets.h"
#include "lib/curl/syntax.h"
#include "lib/tls/address.h"

enum {
    CONNECT_MS_MAX = 10000,
    HEADERS_SIZE_MAX = 64 << 10, /* per response */
    HEADER_SIZE_MIN = 64,        /* charged per line, because curl allocates an entry for each */
    METHOD_SIZE_MAX = 16,
    URL_SIZE_MAX = 8 << 10,
    CACHED_CONNECTIONS_MAX = 64,
    RESPONSE_SIZE_LIMIT = 64 << 20, /* upper bound for response_size_max */
};
enum state { RUNNING, CANCELLED, ENDED };

static bool invariant(const struct tt_sm *sm, uint32_t state)
{
    const struct tt_web_call *call = TT_CONTAINER_OF(sm, const struct tt_web_call, sm);
    return state == ENDED || (call->easy != NULL && call->client->call_count > 0);
}
static const struct tt_sm_state states[] = {
    [RUNNING] = {"running", TT_SM_BIT(CANCELLED) | TT_SM_BIT(ENDED), false},
    [CANCELLED] = {"cancelled", TT_SM_BIT(ENDED), false},
    [ENDED] = {"ended", 0, true},
};
static const struct tt_sm_def machine = {"web", states, 3, invariant};

/* ---- completion ---- */

static void call_free(struct tt_web_call *call)
{
    const struct curl *curl = &call->client->curl;
    curl->easy_cleanup(call->easy);
    curl->slist_free_all(call->headers);
    tt_buf_fini(&call->body);
    tt_buf_fini(&call->ca_pem);
    bundle_unref(call->bundle);
    tt_free(call->tenant);
    tt_free(call->networks);
    tt_crash_context_unref(call->crash_context);
    tt_free(call);
}

/* Reserves the call's maximum response size. Returns false if the call must wait. */
static bool reserve_response(struct tt_web_call *call)
{
    struct tt_web_client *client = call->client;
    return client->shares == NULL ||
           tt_share_claim(client->shares, tt_str_c(call->tenant), call->size_max, &call->claim);
}

/* Releases the call's reservation and resumes the waiting calls that now fit their tenant's share.
 * They process their buffered bytes before this function returns. */
static void release_response(struct tt_web_call *call)
{
    struct tt_web_client *client = call->client;
    tt_list_remove(&call->wait_link);
    tt_share_unclaim(&call->claim);
    for (struct tt_list *at = client->waiting.next; at != &client->waiting;) {
        struct tt_web_call *next = TT_CONTAINER_OF(at, struct tt_web_call, wait_link);
        at = at->next;
        if (reserve_response(next)) {
            TT_CRASH_SCOPE(next->crash_context);
            tt_list_remove(&next->wait_link);
            /* finished() reports any rejection by on_body. */
            (void)client->curl.easy_pause(next->easy, CURLPAUSE_CONT);
        }
    }
}

static void complete(struct tt_web_call *call, struct tt_web_result *end)
{
    end->is_too_large = call->rejection_code == TT_ETOOLARGE;
    if (end->code != TT_OK && call->is_sent && !call->is_safe) {
        end->code = TT_ETIMEOUT;
    }
    lookups_abandon(&call->client->lookups, TT_TAKE(call->lookup),
                    tt_loop_now_ms(call->client->loop));
    end->call = call;
    tt_sm_move(&call->sm, ENDED);
    call->client->call_count--;
    struct tt_cpu_queue *cpu = call->client->limits.cpu;
    if (cpu == NULL) {
        call->done(call->ctx, end);
    } else {
        struct tt_cpu_step step = tt_cpu_share_begin(cpu->share, call->deferred.account);
        call->done(call->ctx, end);
        tt_cpu_share_end(cpu->share, step);
    }
    release_response(call);
    tt_sm_fini(&call->sm);
    call_free(call);
}

struct tt_str tt_web_header(const struct tt_web_result *end, const char *name)
{
    struct curl_header *header = NULL;
    CURLHcode r =
        end->call->client->curl.easy_header(end->call->easy, name, 0, CURLH_HEADER, -1, &header);
    return r == CURLHE_OK ? tt_str_c(header->value) : TT_STR("");
}

size_t tt_web_headers(const struct tt_web_result *end, struct tt_web_header *ret_headers,
                      size_t count_max)
{
    const struct curl *curl = &end->call->client->curl;
    struct curl_header *header = NULL;
    size_t count = 0;
    while (count < count_max &&
           (header = curl->easy_nextheader(end->call->easy, CURLH_HEADER, -1, header)) != NULL) {
        ret_headers[count++] =
            (struct tt_web_header){tt_str_c(header->name), tt_str_c(header->value)};
    }
    return count;
}

/* ---- redirects ---- */

/* Restarts the call at the redirect target if that is allowed, and returns whether it did. */
static bool follow_redirect(struct tt_web_call *call)
{
    const char *from = NULL, *to = NULL;
    const struct curl *curl = &call->client->curl;
    uint64_t now = tt_loop_now_ms(call->client->loop);
    CURLcode r = curl->easy_getinfo(call->easy, CURLINFO_REDIRECT_URL, &to);
    TT_ASSERT(r == CURLE_OK);
    r = curl->easy_getinfo(call->easy, CURLINFO_EFFECTIVE_URL, &from);
    TT_ASSERT(r == CURLE_OK);
    if (to == NULL || call->redirects_left == 0 || !curl_is_same_origin(curl, from, to) ||
        (call->deadline_ms != 0 && now >= call->deadline_ms)) {
        return false; /* the redirect is the final response */
    }
    call->redirects_left--;
    call->headers_size = 0;
    release_response(call);
    tt_buf_reset(&call->body);
    char *copy = tt_xstrdup(to); /* `to` is owned by the handle */
    SET(call, CURLOPT_URL, copy);
    tt_free(copy);
    if (call->deadline_ms != 0) {
        SET(call, CURLOPT_TIMEOUT_MS, (long)(call->deadline_ms - now));
    }
    return curl->multi_add_handle(call->client->multi, call->easy) == CURLM_OK;
}

static void report(struct tt_cpu_deferred *deferred)
{
    struct tt_web_call *call = TT_CONTAINER_OF(deferred, struct tt_web_call, deferred);
    TT_CRASH_SCOPE(call->crash_context);
    const struct curl *curl = &call->client->curl;
    const CURLcode result = call->result;
    bool ok = result == CURLE_OK && call->rejection == NULL;
    long status = 0;
    struct tt_web_result end = {.code = ok ? TT_OK : curl_error_code(result)};
    if (ok || call->rejection_code == TT_ETOOLARGE) {
        CURLcode r = curl->easy_getinfo(call->easy, CURLINFO_RESPONSE_CODE, &status);
        TT_ASSERT(r == CURLE_OK);
        end.status = (uint32_t)status; /* also of a response that is too large */
    }
    if (ok) {
        end.body = tt_buf_view(&call->body);
    } else if (call->rejection != NULL) {
        end.code = call->rejection_code;
        end.message = call->rejection;
    } else if (call->tls_problem != NULL) {
        (void)snprintf(call->message, sizeof call->message,
                       "rejected the server's certificates: %s", call->tls_problem); /* it fits */
        end.message = call->message;
    } else {
        end.message = call->message[0] != '\0' ? call->message : curl->easy_strerror(result);
    }
    complete(call, &end);
}

static void finished(struct tt_web_call *call, CURLcode result)
{
    TT_CRASH_SCOPE(call->crash_context);
    struct tt_web_client *client = call->client;
    CURLMcode removed = client->curl.multi_remove_handle(client->multi, call->easy);
    TT_ASSERT(removed == CURLM_OK);
    if (result != CURLE_OPERATION_TIMEDOUT) {
        tt_share_release(TT_TAKE(call->lookup));
    }
    if (result == CURLE_OK && call->rejection == NULL && follow_redirect(call)) {
        return;
    }
    tt_list_remove(&call->wait_link); /* a call can time out while it is paused */
    call->result = result;
    call->deferred.run = report;
    if (client->limits.cpu == NULL || !tt_cpu_queue_defer(client->limits.cpu, &call->deferred)) {
        report(&call->deferred);
    }
}

static void collect(struct tt_web_client *client)
{
    const CURLMsg *msg;
    int left;
    while ((msg = client->curl.multi_info_read(client->multi, &left)) != NULL) {
        struct tt_web_call *call = NULL;
        CURLcode result = msg->data.result;
        CURLcode r = client->curl.easy_getinfo(msg->easy_handle, CURLINFO_PRIVATE, &call);
        TT_ASSERT(r == CURLE_OK && msg->msg == CURLMSG_DONE);
        finished(call, result);
    }
}

/* ---- loop integration ---- */

static void drive_curl(struct tt_web_client *client, curl_socket_t fd, int events)
{
    int running;
    tt_loop_mark(client->loop, "http");
    CURLMcode r = client->curl.multi_socket_action(client->multi, fd, events, &running);
    TT_ASSERT(r == CURLM_OK);
}

static void on_timer(struct tt_timer *timer)
{
    struct tt_web_client *client = TT_CONTAINER_OF(timer, struct tt_web_client, timer);
    drive_curl(client, CURL_SOCKET_TIMEOUT, 0);
    collect(client);
}

static int set_timer(CURLM *multi, long delay_ms, void *ctx)
{
    struct tt_web_client *client = ctx;
    (void)multi;
    if (delay_ms < 0) {
        tt_timer_stop(&client->timer);
    } else {
        tt_timer_start(&client->timer, (uint64_t)delay_ms, 0);
    }
    return 0;
}

static void on_socket(uv_poll_t *poll, int status, int events)
{
    struct watcher *watcher = poll->data;
    uv_os_fd_t fd;
    int r = uv_fileno((uv_handle_t *)poll, &fd);
    TT_ASSERT(r == 0);
    /* Every action also runs the expired timers of other calls, so run those outside the scope. */
    drive_curl(watcher->client, CURL_SOCKET_TIMEOUT, 0);
    if (!uv_is_closing((uv_handle_t *)poll)) {
        TT_CRASH_SCOPE(watcher->crash_context);
        drive_curl(watcher->client, fd,
                   status < 0 ? CURL_CSELECT_ERR
                              : ((events & UV_READABLE) != 0 ? CURL_CSELECT_IN : 0) |
                                    ((events & UV_WRITABLE) != 0 ? CURL_CSELECT_OUT : 0));
    }
    collect(watcher->client);
}

static void client_unref(struct tt_web_client *client)
{
    if (--client->handle_count == 0) {
        tt_free(client);
    }
}

static void watcher_closed(uv_handle_t *handle)
{
    struct watcher *watcher = handle->data;
    client_unref(watcher->client);
    tt_crash_context_unref(watcher->crash_context);
    tt_free(watcher);
}

static int watch(CURL *easy, curl_socket_t fd, int what, void *ctx, void *known)
{
    struct tt_web_client *client = ctx;
    struct watcher *watcher = known;
    if (what == CURL_POLL_REMOVE) {
        if (watcher != NULL) {
            uv_close((uv_handle_t *)&watcher->poll, watcher_closed);
        }
        return 0;
    }
    if (watcher == NULL) {
        watcher = TT_NEW(struct watcher);
        watcher->client = client;
        watcher->poll.data = watcher;
        int r = uv_poll_init(tt_loop_uv(client->loop), &watcher->poll, fd);
        TT_ASSERT(r == 0); /* nothing else polls this socket */
        client->handle_count++;
        CURLMcode assigned = client->curl.multi_assign(client->multi, fd, watcher);
        TT_ASSERT(assigned == CURLM_OK);
    }
    struct tt_web_call *call = NULL; /* stays NULL for curl's internal handles */
    (void)client->curl.easy_getinfo(easy, CURLINFO_PRIVATE, &call);
    tt_crash_context_unref(watcher->crash_context);
    watcher->crash_context = call != NULL ? tt_crash_context_ref(call->crash_context) : NULL;
    int r = uv_poll_start(&watcher->poll,
                          ((what & CURL_POLL_IN) != 0 ? UV_READABLE : 0) |
                              ((what & CURL_POLL_OUT) != 0 ? UV_WRITABLE : 0),
                          on_socket);
    TT_ASSERT(r == 0);
    return 0;
}

/* Loads and initializes libcurl for the first call. */
static int start_curl(struct tt_web_client *client, struct tt_err *err)
{
    struct curl *curl = &client->curl;
    tt_loop_mark(client->loop, "libcurl");
    int r = curl_open(curl, err);
    if (r != TT_OK) {
        return r;
    }
    /* reference-counted and thread-safe. */
    CURLcode started = curl->global_init(CURL_GLOBAL_DEFAULT);
    CURLM *multi = started == CURLE_OK ? curl->multi_init() : NULL;
    if (multi == NULL) {
        return TT_FAIL(err, TT_EINTERNAL, "cannot initialize libcurl: %s",
                       curl->easy_strerror(started));
    }
    (void)curl->multi_setopt(multi, CURLMOPT_SOCKETFUNCTION, watch); /* these options cannot fail */
    (void)curl->multi_setopt(multi, CURLMOPT_SOCKETDATA, client);
    (void)curl->multi_setopt(multi, CURLMOPT_TIMERFUNCTION, set_timer);
    (void)curl->multi_setopt(multi, CURLMOPT_TIMERDATA, client);
    (void)curl->multi_setopt(multi, CURLMOPT_MAXCONNECTS, (long)CACHED_CONNECTIONS_MAX);
    client->multi = multi;
    return TT_OK;
}

struct tt_web_client *tt_web_client_new(struct tt_loop *loop, const struct tt_web_limits *limits)
{
    struct tt_web_client *client = TT_NEW(struct tt_web_client);
    client->loop = loop;
    client->limits = *limits;
    client->shares =
        limits->responses_size_max > 0 ? tt_share_pool_new(limits->responses_size_max) : NULL;
    client->handle_count = 2;
    tt_cpu_queue_open(&client->own_cpu, loop,
                      tt_cpu_share_new(tt_clock_real(), TT_CPU_ALWAYS_CONTENDED), tt_clock_real());
    lookups_init(&client->lookups, limits->calls_max);
    tt_list_init(&client->waiting);
    tt_timer_init(&client->timer, loop, on_timer);
    return client;
}

size_t tt_web_responses_size(const struct tt_web_client *client)
{
    return client->shares != NULL ? tt_share_pool_count(client->shares) : 0;
}

static void timer_closed(struct tt_timer *timer)
{
    client_unref(TT_CONTAINER_OF(timer, struct tt_web_client, timer));
}

static void cpu_closed(struct tt_timer *timer)
{
    client_unref(TT_CONTAINER_OF(timer, struct tt_web_client, own_cpu.timer));
}

void tt_web_client_close(struct tt_web_client *client)
{
    if (client == NULL) {
        return;
    }
    TT_ASSERT(client->call_count == 0);
    if (client->multi != NULL) { /* closes cached connections, calling watch() */
        CURLMcode r = client->curl.multi_cleanup(client->multi);
        TT_ASSERT(r == CURLM_OK);
        client->curl.global_cleanup();
    }
    tt_share_pool_free(client->shares);
    lookups_fini(&client->lookups);
    bundles_fini(&client->bundles);
    tt_cpu_share_free(client->own_cpu.share);
    tt_cpu_queue_close(&client->own_cpu, cpu_closed);
    tt_timer_close(&client->timer, timer_closed);
}

/* ---- transfer callbacks ---- */

static void reject(struct tt_web_call *call, int code, const char *reason)
{
    call->rejection = reason;
    call->rejection_code = code;
}

static size_t on_body(char *bytes, size_t one, size_t size, void *ctx)
{
    struct tt_web_call *call = ctx;
    TT_CRASH_SCOPE(call->crash_context);
    (void)one;
    if (!reserve_response(call)) { /* curl redelivers the bytes on resume */
        tt_list_push_back(&call->client->waiting, &call->wait_link);
        return CURL_WRITEFUNC_PAUSE;
    }
    tt_buf_append(&call->body, bytes, size);
    if (!tt_buf_ok(&call->body)) {
        reject(call, TT_ETOOLARGE, "the response exceeds the size limit");
        return 0;
    }
    return size;
}

static size_t on_header(char *bytes, size_t one, size_t size, void *ctx)
{
    struct tt_web_call *call = ctx;
    TT_CRASH_SCOPE(call->crash_context);
    (void)bytes;
    (void)one;
    call->headers_size += size > HEADER_SIZE_MIN ? size : HEADER_SIZE_MIN;
    if (call->headers_size > HEADERS_SIZE_MAX) {
        reject(call, TT_ETOOLARGE, "the response headers exceed the size limit");
        return 0;
    }
    return size;
}

/* Counts the lookup of a host that is not in curl's cache, or returns 1 to abort it. */
static int on_lookup(void *resolver, void *reserved, void *ctx)
{
    struct tt_web_call *call = ctx;
    struct tt_web_client *client = call->client;
    (void)resolver;
    (void)reserved;
    if (call->lookup != NULL || !lookups_is_needed(&client->curl, call->easy)) {
        return 0;
    }
    call->lookup =
        lookups_begin(&client->lookups, tt_str_c(call->tenant), tt_loop_now_ms(client->loop));
    if (call->lookup == NULL) {
        reject(call, TT_EBUSY, "too many host names are being resolved");
    }
    return call->lookup == NULL;
}

/* Creates the socket for a resolved address. Checking here covers the address that is actually
 * connected to. */
static curl_socket_t open_socket(void *ctx, curlsocktype purpose, struct curl_sockaddr *address)
{
    struct tt_web_call *call = ctx;
    (void)purpose;
    tt_share_release(TT_TAKE(call->lookup));
    if (tt_address_is_metadata(&address->addr)) {
        reject(call, TT_EFORBIDDEN, "link-local and metadata addresses are not allowed");
        return CURL_SOCKET_BAD;
    }
    if (!tt_networks_contain(call->networks, &address->addr)) {
        reject(call, TT_EFORBIDDEN, TT_NETWORKS_REJECTION);
        return CURL_SOCKET_BAD;
    }
    return socket(address->family, address->socktype | SOCK_CLOEXEC, address->protocol);
}

static int on_ready(void *ctx, char *to, char *from, int to_port, int from_port)
{
    struct tt_web_call *call = ctx;
    (void)to;
    (void)from;
    (void)to_port;
    (void)from_port;
    call->is_sent = true;
    if (call->rejection_code == TT_EFORBIDDEN) { /* another address of the host was allowed */
        call->rejection = NULL;
        call->rejection_code = TT_OK;
    }
    return CURL_PREREQFUNC_OK;
}

/* ---- the request ---- */

static int add_header(struct tt_web_call *call, struct tt_str name, struct tt_str value,
                      struct tt_err *err)
{
    if (!syntax_is_token(name) || !syntax_is_printable(value)) {
        return TT_FAIL(err, TT_EINVALID, "the header %.*s contains invalid characters",
                       TT_STR_ARG(tt_str_head(name, 64)));
    }
    /* curl omits a header that ends in a colon, and sends one that ends in a semicolon with an
     * empty value. */
    char *text = tt_xasprintf(value.len > 0 ? "%.*s: %.*s" : "%.*s;%.*s", TT_STR_ARG(name),
                              TT_STR_ARG(value));
    struct curl_slist *longer = call->client->curl.slist_append(call->headers, text);
    TT_ASSERT(longer != NULL);
    call->headers = longer;
    tt_free(text);
    return TT_OK;
}

static int set_headers(struct tt_web_call *call, const struct tt_web_request *request,
                       struct tt_err *err)
{
    int r = TT_OK;
    bool has_type = false;
    if (request->header_count > TT_WEB_HEADERS_MAX) {
        return TT_FAIL(err, TT_EINVALID, "more than %d headers", TT_WEB_HEADERS_MAX);
    }
    for (size_t i = 0; r == TT_OK && i < request->header_count; i++) {
        const struct tt_web_header *header = &request->headers[i];
        has_type = has_type || tt_str_eq_nocase(header->name, TT_STR("content-type"));
        r = syntax_is_reserved_header(header->name)
                ? TT_FAIL(err, TT_EINVALID, "the header %.*s cannot be set",
                          TT_STR_ARG(header->name))
                : add_header(call, header->name, header->value, err);
    }
    if (r == TT_OK && request->token.len > 0) {
        r = add_header(call, TT_STR("Idempotency-Key"), request->token, err);
    }
    if (r == TT_OK && !has_type && request->body.len > 0) {
        r = add_header(call, TT_STR("Content-Type"), TT_STR("application/octet-stream"), err);
    }
    SET(call, CURLOPT_HTTPHEADER, call->headers);
    return r;
}

static int set_text(struct tt_web_call *call, CURLoption option, struct tt_str text,
                    struct tt_err *err)
{
    if (!syntax_is_printable(text)) {
        return TT_FAIL(err, TT_EINVALID, "the credentials contain control characters");
    }
    char *copy = tt_str_xdup(text);
    CURLcode r = call->client->curl.easy_setopt(call->easy, option, copy);
    explicit_bzero(copy, text.len);
    tt_free(copy);
    return r == CURLE_OK
               ? TT_OK
               : TT_FAIL(err, TT_EINVALID, "credentials: %s", call->client->curl.easy_strerror(r));
}

static int set_credentials(struct tt_web_call *call, const struct tt_web_request *request,
                           struct tt_err *err)
{
    bool is_signed = request->auth == TT_WEB_AUTH_SIGV4;
    if (request->auth == TT_WEB_AUTH_NONE) {
        return TT_OK;
    }
    if (request->user.len + request->secret.len == 0 || (is_signed && request->scope.len == 0)) {
        return TT_FAIL(err, TT_EINVALID, "the credentials are empty");
    }
    if (request->auth == TT_WEB_AUTH_BEARER) {
        SET(call, CURLOPT_HTTPAUTH, CURLAUTH_BEARER);
        return set_text(call, CURLOPT_XOAUTH2_BEARER, request->secret, err);
    }
    SET(call, CURLOPT_HTTPAUTH, CURLAUTH_BASIC);
    int r = set_text(call, CURLOPT_USERNAME, request->user, err);
    if (r == TT_OK) {
        r = set_text(call, CURLOPT_PASSWORD, request->secret, err);
    }
    return r == TT_OK && is_signed ? set_text(call, CURLOPT_AWS_SIGV4, request->scope, err) : r;
}

static int set_target(struct tt_web_call *call, const struct tt_web_request *request,
                      struct tt_err *err)
{
    bool is_plain =
        request->url.len > 7 && tt_str_eq_nocase(tt_str_head(request->url, 7), TT_STR("http://"));
    bool is_secure =
        request->url.len > 8 && tt_str_eq_nocase(tt_str_head(request->url, 8), TT_STR("https://"));
    if (request->url.len > URL_SIZE_MAX || !syntax_is_printable(request->url) ||
        !(is_secure || is_plain)) {
        return TT_FAIL(err, TT_EINVALID, "the URL must begin with https:// and be at most %d KiB",
                       URL_SIZE_MAX >> 10);
    }
    if (is_plain && !request->allows_plain) {
        return TT_FAIL(err, TT_EFORBIDDEN, "the URL must begin with https://");
    }
    char *url = tt_str_xdup(request->url);
    SET(call, CURLOPT_URL, url);
    tt_free(url);
    SET(call, CURLOPT_PROTOCOLS_STR, request->allows_plain ? "http,https" : "https");
    SET(call, CURLOPT_DISALLOW_USERNAME_IN_URL, 1L);
    SET(call, CURLOPT_PATH_AS_IS, request->keeps_path ? 1L : 0L);
    SET(call, CURLOPT_FOLLOWLOCATION, 0L);
    SET(call, CURLOPT_PROXY, ""); /* ignore proxy environment variables */
    SET(call, CURLOPT_OPENSOCKETFUNCTION, open_socket);
    SET(call, CURLOPT_OPENSOCKETDATA, call);
    SET(call, CURLOPT_SOCKOPTFUNCTION, sockets_limit);
    SET(call, CURLOPT_SOCKOPTDATA, call->tenant);
    SET(call, CURLOPT_CLOSESOCKETFUNCTION, sockets_close);
    if (request->networks != NULL) {
        call->networks = tt_xstrdup(request->networks);
        SET(call, CURLOPT_FRESH_CONNECT, 1L); /* a cached connection would skip open_socket */
        SET(call, CURLOPT_FORBID_REUSE, 1L);
    }
    return is_secure ? call_set_tls(call, request, err) : TT_OK;
}

static int set_method(struct tt_web_call *call, const struct tt_web_request *request,
                      struct tt_err *err)
{
    struct tt_str method = request->method;
    char text[METHOD_SIZE_MAX + 1];
    if (method.len > METHOD_SIZE_MAX || !syntax_is_token(method)) {
        return TT_FAIL(err, TT_EINVALID, "invalid HTTP method");
    }
    bool is_head = tt_str_eq_c(method, "HEAD");
    call->is_safe = is_head || tt_str_eq_c(method, "GET");
    call->redirects_left = call->is_safe ? request->redirects_max : 0;
    if (is_head) {
        SET(call, CURLOPT_NOBODY, 1L);
        return TT_OK;
    }
    if (request->body.len > 0 || !call->is_safe) {
        SET(call, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)request->body.len);
        SET(call, CURLOPT_POSTFIELDS, request->body.len > 0 ? request->body.ptr : "");
        /* A server that ignores the body would parse it as the start of another tenant's request
         * on this connection (request smuggling). */
        SET(call, CURLOPT_FORBID_REUSE, 1L);
    }
    (void)snprintf(text, sizeof text, "%.*s", TT_STR_ARG(method)); /* it fits */
    SET(call, CURLOPT_CUSTOMREQUEST, text);
    SET(call, CURLOPT_FRESH_CONNECT, call->is_safe ? 0L : 1L);
    return TT_OK;
}

static void set_hooks(struct tt_web_call *call, const struct tt_web_request *request)
{
    SET(call, CURLOPT_PRIVATE, call);
    SET(call, CURLOPT_ERRORBUFFER, call->message);
    SET(call, CURLOPT_NOSIGNAL, 1L);
    SET(call, CURLOPT_QUICK_EXIT, 1L);
    SET(call, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    SET(call, CURLOPT_WRITEFUNCTION, on_body);
    SET(call, CURLOPT_WRITEDATA, call);
    SET(call, CURLOPT_HEADERFUNCTION, on_header);
    SET(call, CURLOPT_HEADERDATA, call);
    SET(call, CURLOPT_PREREQFUNCTION, on_ready);
    SET(call, CURLOPT_PREREQDATA, call);
    SET(call, CURLOPT_RESOLVER_START_FUNCTION, on_lookup);
    SET(call, CURLOPT_RESOLVER_START_DATA, call);
    SET(call, CURLOPT_CONNECTTIMEOUT_MS, (long)CONNECT_MS_MAX);
    SET(call, CURLOPT_TIMEOUT_MS, (long)request->timeout_ms);
}

static struct tt_cpu_queue *cpu_of(struct tt_web_client *client)
{
    return client->limits.cpu != NULL ? client->limits.cpu : &client->own_cpu;
}

static void send_request(struct tt_web_call *call)
{
    CURLMcode added = call->client->curl.multi_add_handle(call->client->multi, call->easy);
    TT_ASSERT(added == CURLM_OK);
}

/* Parses the call's CA bundle on its tenant's account, and starts the transfer. */
static void load_and_send(struct tt_cpu_deferred *deferred)
{
    struct tt_web_call *call = TT_CONTAINER_OF(deferred, struct tt_web_call, deferred);
    TT_CRASH_SCOPE(call->crash_context);
    struct tt_cpu_share *share = cpu_of(call->client)->share;
    uint64_t now = tt_loop_now_ms(call->client->loop);
    struct tt_err err;
    tt_err_init(&err);
    struct tt_cpu_step step = tt_cpu_share_begin(share, deferred->account);
    int r = call->deadline_ms == 0 || now < call->deadline_ms
                ? call_load_bundle(call, &err)
                : TT_FAIL(&err, TT_EUNAVAILABLE,
                          "timed out while waiting for CPU time to parse the CA bundle; remove its "
                          "unused certificates");
    tt_cpu_share_end(share, step);
    if (r != TT_OK) {
        complete(call, &(struct tt_web_result){.code = r, .message = tt_err_cause(&err)});
        return;
    }
    if (call->deadline_ms != 0) {
        SET(call, CURLOPT_TIMEOUT_MS, (long)(call->deadline_ms - now));
    }
    send_request(call);
}

int tt_web_start(struct tt_web_client *client, const struct tt_web_request *request,
                 struct tt_web_call **ret_call, struct tt_err *err)
{
    size_t size_max =
        request->response_size_max > 0 ? request->response_size_max : TT_WEB_RESPONSE_SIZE_DEFAULT;
    TT_ASSERT(request->done != NULL && size_max <= RESPONSE_SIZE_LIMIT);
    TT_ASSERT(client->shares == NULL ||
              tt_share_fits(size_max, size_max, client->limits.responses_size_max));
    if (client->call_count == client->limits.calls_max) {
        return TT_FAIL(err, TT_EBUSY, "too many concurrent requests");
    }
    int r = client->multi != NULL ? TT_OK : start_curl(client, err);
    if (r != TT_OK) {
        return r;
    }
    struct tt_web_call *call = TT_NEW(struct tt_web_call);
    call->client = client;
    call->done = request->done;
    call->ctx = request->ctx;
    call->crash_context = tt_crash_capture();
    call->deadline_ms =
        request->timeout_ms > 0 ? tt_loop_now_ms(client->loop) + request->timeout_ms : 0;
    call->easy = client->curl.easy_init();
    TT_ASSERT(call->easy != NULL);
    tt_buf_init(&call->body, size_max);
    call->size_max = size_max;
    call->tenant = tt_str_xdup(request->tenant);
    tt_list_init(&call->wait_link);
    call->deferred.account = tt_cpu_account(request->tenant);
    tt_list_init(&call->deferred.link);
    set_hooks(call, request);
    r = set_method(call, request, err);
    if (r == TT_OK) {
        r = set_target(call, request, err);
    }
    if (r == TT_OK) {
        r = set_headers(call, request, err);
    }
    if (r == TT_OK) {
        r = set_credentials(call, request, err);
    }
    if (r != TT_OK) {
        call_free(call);
        return r;
    }
    client->call_count++;
    tt_sm_init(&call->sm, &machine, RUNNING);
    if (call->ca_pem.len > 0) {
        call->deferred.run = load_and_send;
        tt_cpu_queue_push(cpu_of(client), &call->deferred);
    } else {
        send_request(call);
    }
    *ret_call = call;
    return TT_OK;
}

/* ---- cancellation ---- */

static void on_cancelled(struct tt_msg *msg)
{
    struct tt_web_call *call = TT_CONTAINER_OF(msg, struct tt_web_call, cancelled);
    TT_CRASH_SCOPE(call->crash_context);
    struct tt_web_result end = {.code = TT_ECANCELED,
                                .message = "cancelled before a response arrived"};
    complete(call, &end);
}

void tt_web_cancel(struct tt_web_call *call)
{
    if (tt_sm_state(&call->sm) != RUNNING) {
        return; /* done is already pending */
    }
    tt_sm_move(&call->sm, CANCELLED);
    tt_list_remove(&call->wait_link);
    if (tt_cpu_is_deferred(&call->deferred)) {
        tt_list_remove(&call->deferred.link);
    } else {
        CURLMcode removed = call->client->curl.multi_remove_handle(call->client->multi, call->easy);
        TT_ASSERT(removed == CURLM_OK);
    }
    call->cancelled.run = on_cancelled;
    int r = tt_mailbox_post_response(tt_loop_mailbox(call->client->loop), &call->cancelled);
    TT_ASSERT(r == TT_OK); /* the loop outlives its calls */
}
