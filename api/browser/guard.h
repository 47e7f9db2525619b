/* The checks that both console listeners, `tuttictl console` and `tuttid server --console-listen`,
 * apply to every request from a browser (docs/adr/0425).
 *
 * Ownership: results are borrowed from the request or allocated in the arena.
 * Thread: any.
 * Errors: TT_EFORBIDDEN, TT_EMETHOD, TT_EMEDIATYPE or TT_EBADREQUEST, with a remedy. */
#ifndef API_BROWSER_GUARD_H
#define API_BROWSER_GUARD_H

#include "lib/http/gateway.h"

#define TT_BROWSER_FILES_PATH   "/tutti/v1/console/files"
#define TT_BROWSER_TICKETS_PATH "/tutti/v1/console/tickets"
#define TT_BROWSER_SESSION_PATH "/auth/session"

enum { TT_BROWSER_SESSION_S = 12 * 3600, TT_BROWSER_TICKET_S = 60 };

/* The origin (RFC 6454) under which browsers reach a listener. */
struct tt_browser_origin {
    char url[272];        /* "https://host[:port]", as browsers serialize it */
    char host[264];       /* the value of the Host header */
    char cookie_name[32]; /* includes the port, because browsers share cookies between ports */
    bool is_secure;
};
/* Parses an http or https URL without a path other than "/". Lower-cases the host and removes a
 * default port. */
int tt_browser_origin_parse(const char *url, struct tt_browser_origin *ret_origin,
                            struct tt_err *err) TT_MUST_USE;

enum tt_browser_target {
    TT_BROWSER_API,  /* requires a session */
    TT_BROWSER_AUTH, /* a step of signing in or out */
    TT_BROWSER_FILE, /* the page or an asset; the path now starts with TT_BROWSER_FILES_PATH */
};
/* Checks `request` and prepares it for serving. Rejects another Host or Origin, a write or upgrade
 * without an Origin, unsupported methods and body types, impersonation, and the paths for pod,
 * Service and node proxies, certificate renewal and tickets. Replaces the authorization with the
 * session's credential (credential.h) or "", without verifying it. Removes the key from the
 * WebSocket subprotocols, and rewrites the path of a file. */
int tt_browser_guard(const struct tt_browser_origin *origin, struct tt_http_request *request,
                     struct tt_arena *arena, enum tt_browser_target *ret_target,
                     struct tt_err *err) TT_MUST_USE;
/* Responds with the HTTP status and message of `err`: as plain text if the request's Accept header
 * starts with text/html, and otherwise as a Kubernetes Status object. */
void tt_browser_respond_error(struct tt_http_exchange *ex, const struct tt_err *err);
/* Sets up a server for browsers: allows cookies, and adds the Content Security Policy and the other
 * protective headers to all responses. */
void tt_browser_protect(struct tt_http_server *server);
/* Returns the static Content Security Policy of the console's page or, if `is_frame`, of a document
 * that the page embeds. Only the latter may be framed and may use inline styles. */
struct tt_str tt_browser_policy(bool is_frame);

#endif
