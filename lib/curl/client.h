/* An outbound HTTP client for effectors, using libcurl on the event loop.
 *   open    client = tt_web_client_new(loop, &limits)
 *   start   tt_web_start(client, &request, &call, err) → request.done, once, in a later turn
 *   cancel  tt_web_cancel(call)                        → request.done, once, in a later turn
 *   close   tt_web_client_close(client)
 * Results follow the conventions for effects (effector.h):
 *   TT_OK        a response arrived, with any status
 *   TT_ETIMEOUT  the request may have been executed, but no complete response arrived;
 *                check before retrying. Never for GET and HEAD, which change nothing
 *   TT_EBUSY     the tenant has too many host name lookups (lookups.h); nothing was sent
 *   other codes  the request was not executed or was read-only; `message` gives the
 *                reason, without secrets
 * Because objects can specify the destination, these rules apply to every request: TLS is 1.2 or
 * newer, with the certificate chain and name verified; link-local and metadata addresses are
 * rejected when the socket is created, after every DNS lookup; proxies, cookies, .netrc and
 * credentials in URLs are disabled; redirects are followed only if the request allows them, and
 * never to another scheme, host or port.
 *
 * Ownership: the request is copied, except for its body, which must stay valid until `done`. The
 * result and the call are valid until `done` returns.
 * Thread: the loop's.
 * Errors: if tt_web_start fails, nothing was sent and `done` is not called. An invalid `ca_pem`
 * fails either tt_web_start or, if it is long (bundles.h), the call, with TT_ETLS. */
#ifndef LIB_CURL_CLIENT_H
#define LIB_CURL_CLIENT_H

#include "base/loop.h"
#include "base/str.h"

enum { TT_WEB_HEADERS_MAX = 64, TT_WEB_RESPONSE_SIZE_DEFAULT = 256 << 10 };

struct tt_web_header {
    struct tt_str name;  /* an HTTP token */
    struct tt_str value; /* without control characters */
};

enum tt_web_auth {
    TT_WEB_AUTH_NONE,
    TT_WEB_AUTH_BEARER, /* uses secret */
    TT_WEB_AUTH_BASIC,  /* uses user and secret */
    /* Uses user (the access key), secret and scope. The query must be in canonical form. */
    TT_WEB_AUTH_SIGV4,
};

struct tt_web_call;
struct tt_web_result {
    int code;                       /* see the table at the top of this file */
    uint32_t status;                /* HTTP status; valid if code is TT_OK */
    struct tt_str body;             /* response body; valid if code is TT_OK */
    const char *message;            /* human-readable reason if code is not TT_OK */
    bool is_too_large;              /* the response exceeded a size limit */
    const struct tt_web_call *call; /* for tt_web_header */
};
/* Returns the value of the first response header called `name`, ignoring case, or "" if it is
 * absent. Call it only from `done`; the value is borrowed until `done` returns. */
struct tt_str tt_web_header(const struct tt_web_result *end, const char *name);
/* Stores the first `count_max` response headers in `ret_headers`, and returns their number. Like
 * tt_web_header, it borrows them until `done` returns. */
size_t tt_web_headers(const struct tt_web_result *end, struct tt_web_header *ret_headers,
                      size_t count_max);

struct tt_web_request {
    struct tt_str method;                /* "GET" */
    struct tt_str url;                   /* absolute */
    const struct tt_web_header *headers; /* Host, Content-Length and similar are rejected */
    size_t header_count;                 /* at most TT_WEB_HEADERS_MAX */
    struct tt_str body;                  /* borrowed until done */
    struct tt_str token;                 /* sent as Idempotency-Key; may be empty */
    enum tt_web_auth auth;               /* selects which of user, secret and scope are used */
    struct tt_str user;                  /* for basic and SigV4 */
    struct tt_str secret;                /* for all methods of authentication */
    struct tt_str scope;                 /* "aws:amz:REGION:SERVICE" */
    struct tt_str ca_pem;                /* the only trusted CAs; empty: the system's */
    struct tt_str cert_pem, key_pem;     /* client certificate; set both or neither */
    struct tt_str tenant;                /* whose shares of responses and lookups it uses */
    const char *networks;                /* the allowed ones (base/networks.h); NULL: all */
    uint32_t timeout_ms;                 /* for the whole request; 0: none */
    size_t response_size_max;            /* body limit; 0: TT_WEB_RESPONSE_SIZE_DEFAULT */
    uint32_t redirects_max;              /* GET and HEAD only, same origin; 0: none */
    bool allows_plain;                   /* also allows http:// */
    bool keeps_path;                     /* sends "." and ".." segments instead of resolving them */
    void (*done)(void *ctx, const struct tt_web_result *end); /* called exactly once */
    void *ctx;                                                /* retained until done */
};

struct tt_cpu_queue;
struct tt_web_limits {
    size_t calls_max; /* concurrent calls; more fail with TT_EBUSY */
    /* Total bytes reserved for the responses being read, divided among tenants (base/share.h). A
     * call whose maximum response size does not fit is paused until others finish. 0: unlimited. */
    size_t responses_size_max;
    /* Borrowed. The client charges each `done` to request.tenant, and defers it if that tenant has
     * used its share of the thread. NULL: `done` is neither charged nor deferred. */
    struct tt_cpu_queue *cpu;
};
struct tt_web_client;
struct tt_web_client *tt_web_client_new(struct tt_loop *loop, const struct tt_web_limits *limits);
/* Returns the bytes reserved for response bodies: the sum of the size limits of the calls that are
 * reading one, not the bytes received. Returns 0 if responses_size_max is 0. */
size_t tt_web_responses_size(const struct tt_web_client *client);
/* Closes the client, which is freed once the loop has closed its handles. No call may be active,
 * and it must not be called from `done`. Accepts NULL. */
void tt_web_client_close(struct tt_web_client *client);

int tt_web_start(struct tt_web_client *client, const struct tt_web_request *request,
                 struct tt_web_call **ret_call, struct tt_err *err) TT_MUST_USE;
/* Cancels a request. `done` runs later with TT_ECANCELED, or with TT_ETIMEOUT if a request other
 * than GET or HEAD may already have been sent. Call it only before `done` has been called. */
void tt_web_cancel(struct tt_web_call *call);

#endif
