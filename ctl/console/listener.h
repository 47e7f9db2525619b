/* The loopback listener of `tuttictl console`. It signs browsers in with tickets and forwards their
 * requests with the kubeconfig's credentials.
 *
 * Ownership: the caller allocates the listener; each forwarded request frees itself.
 * Thread: the main thread, which runs the loop.
 * Errors: sent to the browser as a Status. */
#ifndef CTL_CONSOLE_LISTENER_H
#define CTL_CONSOLE_LISTENER_H

#include "api/browser/credential.h"
#include "api/client/api_client.h"

enum { CONSOLE_SESSIONS_MAX = 16 };

/* A session or a ticket. */
struct console_secret {
    char digest[TT_BROWSER_DIGEST_SIZE]; /* "" if the slot is free */
    uint64_t expires_ms;                 /* Unix time */
};

struct console_listener {
    /* Set by the caller; borrowed. */
    const struct tt_kubeconfig *kubeconfig;
    struct tt_str user; /* as the server identifies the kubeconfig's credentials */
    const char *path;   /* of the first page */
    uint16_t port;      /* 0: any free port */
    bool opens_browser;
    /* Internal state. */
    struct tt_loop *loop;
    struct tt_http_server *server;
    struct tt_api_client *client;
    struct tt_browser_origin origin;
    struct console_secret ticket;
    char *ticket_file; /* owned; passes the ticket to the browser; may be NULL */
    struct console_secret sessions[CONSOLE_SESSIONS_MAX];
    struct tt_list forwards; /* requests in progress */
    struct tt_timer tick;
    uv_signal_t signals[3];
    struct tt_err err;
};
/* Serves the console on 127.0.0.1 until SIGINT, SIGTERM or SIGHUP, and then returns TT_OK. Prints a
 * single-use sign-in URL, and opens it in a browser if opens_browser is set. Returns an error at
 * once if it cannot listen. */
int console_listener_run(struct console_listener *listener, struct tt_err *err) TT_MUST_USE;

/* Forwards a request that tt_browser_guard has accepted to the API server. `session` is NULL for a
 * static file. The session is cleared if the server rejects the kubeconfig's credentials. */
void console_forward_start(struct console_listener *listener, struct tt_http_exchange *ex,
                           struct console_secret *session);
/* Stops forwarding for a browser that has disconnected. */
void console_forward_cancel(void *ctx, struct tt_http_exchange *ex);
/* Fails the forwarded requests whose browser session was cleared (TT_EUNAUTHORIZED), and those that
 * are older than 3 seconds and are waiting to retry the API server (TT_EUNAVAILABLE). Aborts a
 * response that has already started. */
void console_forwards_sweep(struct console_listener *listener);

#endif
