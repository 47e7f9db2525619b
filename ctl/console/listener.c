/* Listens on 127.0.0.1, prints a link with a ticket, and exchanges that ticket once for a session.
 * Sessions exist only in this process. Pressing Enter replaces the ticket.
 *
 * Failure: other users of the machine can connect to the port, but they have neither a ticket nor a
 * session. */
#include "ctl/console/listener.h"

#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/json.h"
#include "base/version.h"
#include "ctl/auth/browser.h"
#include "ctl/common/command.h"
#include "lib/json/json.h"

enum { TICK_MS = 250, MAILBOX_MAX = 64, SIGNAL_COUNT = 3 };

static uint64_t now_ms(void)
{
    return tt_clock_wall_ms(tt_clock_real());
}

static void keep(struct console_secret *slot, const char *secret, uint64_t lifetime_s)
{
    tt_browser_digest(tt_str_c(secret), slot->digest);
    slot->expires_ms = now_ms() + lifetime_s * 1000;
}

/* Returns the unexpired slot that holds `secret`, or NULL. */
static struct console_secret *find(struct console_secret *slots, size_t count, struct tt_str secret)
{
    char digest[TT_BROWSER_DIGEST_SIZE];
    tt_browser_digest(secret, digest);
    for (size_t i = 0; i < count; i++) {
        if (strcmp(slots[i].digest, digest) == 0 && now_ms() < slots[i].expires_ms) {
            return &slots[i];
        }
    }
    return NULL;
}

static void end_session(struct console_listener *listener, struct console_secret *session)
{
    *session = (struct console_secret){.expires_ms = 0};
    console_forwards_sweep(listener);
}

static void discard_ticket(struct console_listener *listener)
{
    listener->ticket = (struct console_secret){.expires_ms = 0};
    if (listener->ticket_file != NULL) {
        (void)unlink(listener->ticket_file); /* the ticket in it is no longer valid */
        tt_free(TT_TAKE(listener->ticket_file));
    }
}

static void issue_ticket(struct console_listener *listener)
{
    char ticket[TT_BROWSER_SECRET_SIZE];
    discard_ticket(listener);
    tt_browser_secret(ticket);
    keep(&listener->ticket, ticket, TT_BROWSER_TICKET_S);
    TT_AUTO_FREE char *url =
        tt_xasprintf("%s%s#ticket=%s", listener->origin.url, listener->path, ticket);
    ctl_print("%s\n", url);
    (void)fflush(stdout);
    if (listener->opens_browser) {
        listener->ticket_file = ctl_browser_open_secret(url);
    }
}

/* ---- requests ---- */

static int sign_in(struct console_listener *listener, struct tt_http_exchange *ex,
                   struct tt_err *err)
{
    yyjson_doc *doc = NULL;
    int r = tt_json_read(tt_http_arena(ex), tt_http_request(ex)->body, &doc, err);
    if (r != TT_OK) {
        return r;
    }
    if (find(&listener->ticket, 1, tt_json_get_str(yyjson_doc_get_root(doc), "ticket")) == NULL) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "the sign-in link has expired or was already used");
    }
    discard_ticket(listener);
    struct console_secret *oldest = &listener->sessions[0];
    for (size_t i = 1; i < CONSOLE_SESSIONS_MAX; i++) {
        struct console_secret *slot = &listener->sessions[i];
        oldest = slot->expires_ms < oldest->expires_ms ? slot : oldest;
    }
    end_session(listener, oldest);
    char credential[2 * TT_BROWSER_SECRET_SIZE];
    tt_browser_secret(credential);
    credential[TT_BROWSER_SECRET_SIZE - 1] = '.';
    tt_browser_secret(credential + TT_BROWSER_SECRET_SIZE);
    keep(oldest, credential, TT_BROWSER_SESSION_S);
    tt_browser_respond_credential(ex, &listener->origin, tt_str_c(credential),
                                  TT_BROWSER_SESSION_S);
    return TT_OK;
}

static void describe_session(const struct console_listener *listener, struct tt_http_exchange *ex,
                             const struct console_secret *session)
{
    TT_AUTO_BUF struct tt_buf text;
    struct tt_json_writer w;
    tt_buf_init(&text, 64 << 10);
    tt_json_begin(&w, &text);
    tt_json_object(&w, NULL);
    tt_json_bool(&w, "local", true);
    if (session != NULL) {
        tt_json_str(&w, "user", listener->user);
    }
    tt_json_object_end(&w);
    tt_http_respond_text(ex, 200, "application/json", tt_buf_view(&text));
}

static int serve_auth(struct console_listener *listener, struct tt_http_exchange *ex,
                      struct console_secret *session, struct tt_err *err)
{
    const struct tt_http_request *request = tt_http_request(ex);
    if (!tt_str_eq_c(request->path, TT_BROWSER_SESSION_PATH)) {
        return TT_FAIL(err, TT_ENOTFOUND, "the server could not find the requested resource");
    }
    if (request->method == TT_HTTP_POST) {
        return sign_in(listener, ex, err);
    }
    if (request->method != TT_HTTP_DELETE) {
        describe_session(listener, ex, session);
        return TT_OK;
    }
    if (session == NULL) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "the session has already ended");
    }
    end_session(listener, session);
    tt_browser_respond_credential(ex, &listener->origin, TT_STR(""), 0);
    return TT_OK;
}

static int serve(struct console_listener *listener, struct tt_http_exchange *ex, struct tt_err *err)
{
    struct tt_http_request *request = tt_http_request_edit(ex);
    enum tt_browser_target target;
    int r = tt_browser_guard(&listener->origin, request, tt_http_arena(ex), &target, err);
    if (r != TT_OK) {
        return r;
    }
    struct console_secret *session =
        find(listener->sessions, CONSOLE_SESSIONS_MAX, request->authorization);
    if (target == TT_BROWSER_AUTH) {
        return serve_auth(listener, ex, session, err);
    }
    if (target == TT_BROWSER_API && session == NULL) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "the request has no valid session: sign in again");
    }
    if (session != NULL) {
        tt_http_authenticate(ex, listener->user);
    }
    console_forward_start(listener, ex, target == TT_BROWSER_API ? session : NULL);
    return TT_OK;
}

static void on_request(void *ctx, struct tt_http_exchange *ex)
{
    struct tt_err err;
    tt_err_init(&err);
    if (serve(ctx, ex, &err) != TT_OK) {
        tt_browser_respond_error(ex, &err);
    }
}

/* Accepts a large body from a session. */
static void on_announced(void *ctx, struct tt_http_exchange *ex)
{
    struct console_listener *listener = ctx;
    struct tt_str credential =
        tt_browser_credential(&listener->origin, tt_http_request(ex), tt_http_arena(ex));
    if (find(listener->sessions, CONSOLE_SESSIONS_MAX, credential) != NULL) {
        tt_http_authenticate(ex, listener->user);
    }
}

/* ---- the loop ---- */

/* Reports whether a line has arrived from the terminal or a pipe. A background job must not read
 * from its terminal. */
static bool is_enter_pressed(void)
{
    char line[256];
    struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
    struct stat file;
    bool is_pipe = fstat(STDIN_FILENO, &file) == 0 && S_ISFIFO(file.st_mode);
    return (is_pipe || tcgetpgrp(STDIN_FILENO) == getpgrp()) && poll(&input, 1, 0) == 1 &&
           read(STDIN_FILENO, line, sizeof line) > 0;
}

static void on_tick(struct tt_timer *timer)
{
    struct console_listener *listener = TT_CONTAINER_OF(timer, struct console_listener, tick);
    if (now_ms() >= listener->ticket.expires_ms) {
        discard_ticket(listener);
    }
    for (size_t i = 0; i < CONSOLE_SESSIONS_MAX; i++) {
        if (now_ms() >= listener->sessions[i].expires_ms) {
            listener->sessions[i] = (struct console_secret){.expires_ms = 0};
        }
    }
    console_forwards_sweep(listener);
    if (is_enter_pressed()) {
        issue_ticket(listener);
    }
}

static void on_signal(uv_signal_t *handle, int signum)
{
    (void)signum;
    tt_loop_stop(((struct console_listener *)handle->data)->loop);
}

static int open_listener(struct console_listener *listener, struct tt_err *err)
{
    const struct tt_api_client_config client = {.loop = listener->loop,
                                                .kubeconfig = listener->kubeconfig,
                                                .user_agent = "tuttictl/" TT_VERSION_TEXT};
    const struct tt_http_server_config server = {
        .loop = listener->loop,
        .host = "127.0.0.1",
        .port = listener->port,
        .handler = {.request = on_request, .cancelled = console_forward_cancel, .ctx = listener},
        .keeps_headers = true,
        .preauth = on_announced};
    int r = tt_api_client_new(&client, &listener->client, err);
    if (r != TT_OK) {
        return r;
    }
    r = tt_http_server_new(&server, &listener->server, err);
    if (r != TT_OK) {
        return r;
    }
    tt_browser_protect(listener->server);
    TT_AUTO_FREE char *url =
        tt_xasprintf("http://127.0.0.1:%u", tt_http_server_port(listener->server));
    return tt_browser_origin_parse(url, &listener->origin, err);
}

static void on_start(void *ctx)
{
    static const int numbers[SIGNAL_COUNT] = {SIGINT, SIGTERM, SIGHUP};
    struct console_listener *listener = ctx;
    for (size_t i = 0; i < SIGNAL_COUNT; i++) {
        (void)uv_signal_init(tt_loop_uv(listener->loop), &listener->signals[i]);
        listener->signals[i].data = listener;
        (void)uv_signal_start(&listener->signals[i], on_signal, numbers[i]); /* valid signals */
    }
    tt_timer_init(&listener->tick, listener->loop, on_tick);
    if (open_listener(listener, &listener->err) != TT_OK) {
        tt_loop_stop(listener->loop);
        return;
    }
    tt_timer_start(&listener->tick, TICK_MS, TICK_MS);
    (void)fprintf(stderr,
                  "Serving the console as %.*s. This link signs one browser in within a minute.\n"
                  "Press %sCtrl-C to stop.\n",
                  TT_STR_ARG(listener->user),
                  isatty(STDIN_FILENO) ? "Enter for a new link, or " : "");
    issue_ticket(listener);
}

static void on_stop(void *ctx)
{
    struct console_listener *listener = ctx;
    for (size_t i = 0; i < SIGNAL_COUNT; i++) {
        uv_close((uv_handle_t *)&listener->signals[i], NULL);
    }
    tt_timer_close(&listener->tick, NULL);
    discard_ticket(listener);
    memset(listener->sessions, 0, sizeof listener->sessions);
    console_forwards_sweep(listener);
    if (listener->server != NULL) {
        tt_http_server_stop(listener->server, 0, NULL, NULL);
    }
    if (listener->client != NULL) {
        tt_api_client_close(listener->client, NULL, NULL);
    }
}

int console_listener_run(struct console_listener *listener, struct tt_err *err)
{
    const struct tt_loop_config config = {.name = "console",
                                          .mailbox_max = MAILBOX_MAX,
                                          .on_start = on_start,
                                          .on_stop = on_stop,
                                          .ctx = listener,
                                          .stall_ms_max = UINT32_MAX};
    tt_list_init(&listener->forwards);
    tt_err_init(&listener->err);
    listener->loop = tt_loop_new(&config, err);
    if (listener->loop == NULL) {
        return TT_EINTERNAL;
    }
    tt_loop_run_here(listener->loop);
    tt_http_server_free(listener->server);
    tt_loop_free(listener->loop);
    *err = listener->err;
    return listener->err.code;
}
