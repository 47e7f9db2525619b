/* HTTP requests to the outside world: what effectors build their calls on (libcurl on the loop).
 *
 *   open    client = tt_web_client_new(loop, &limits)
 *   start   tt_web_start(client, &request, &call, err)  → request.done, once, in a later turn
 *   cancel  tt_web_cancel(call)                         → likewise
 *   close   tt_web_client_close(client)
 *
 * How it went is told as effects tell it (engine/effector.h):
 *
 *   TT_OK        there is an answer, whatever its status says
 *   TT_ETIMEOUT  the request may have been carried out and no complete answer came: look, then
 *                decide. Never for GET and HEAD, which change nothing
 *   other codes  it was not carried out, or only asked; `message` says why, without secrets
 *
 * What holds for every request, because objects may say where it goes: TLS 1.2 or newer, with the
 * certificate's chain and name verified; link-local and metadata addresses are refused when the
 * socket is made, so after every look-up of a name; no proxies, cookies, .netrc or credentials in
 * URLs; a redirect is followed only where the request allows it, and never to another host.
 *
 * Ownership: a request is copied but for its body, which must stay until done; what `done` is given
 * lives until it returns. The call is gone then. Thread: the loop's. Errors: of start, what is
 * wrong with the request (nothing was done, `done` is not called). */
#ifndef LIB_CURL_CLIENT_H
#define LIB_CURL_CLIENT_H

#include "base/loop.h"
#include "base/str.h"

enum { TT_WEB_HEADERS_MAX = 64, TT_WEB_ANSWER_SIZE_DEFAULT = 256 << 10 };

struct tt_web_header {
    struct tt_str name;  /* a token */
    struct tt_str value; /* without control characters */
};

enum tt_web_auth {
    TT_WEB_AUTH_NONE,
    TT_WEB_AUTH_BEARER, /* secret */
    TT_WEB_AUTH_BASIC,  /* user and secret */
    TT_WEB_AUTH_SIGV4,  /* user: access key, secret, scope. The query must be in canonical form */
};

struct tt_web_call;
struct tt_web_end {
    int code;                     /* see above */
    uint32_t status;              /* code is TT_OK: of the answer */
    struct tt_str body;           /* likewise */
    const char *message;          /* code is not TT_OK: why, for people */
    bool is_too_large;            /* likewise: there was an answer, but a larger one than allowed */
    const struct tt_web_call *of; /* for tt_web_header */
};
/* A header of the answer, an empty text when there is none. */
struct tt_str tt_web_header(const struct tt_web_end *end, const char *name);

struct tt_web_request {
    struct tt_str method;                /* "GET" */
    struct tt_str url;                   /* absolute */
    const struct tt_web_header *headers; /* Host, Content-Length and the like are not for callers */
    size_t header_count;                 /* at most TT_WEB_HEADERS_MAX */
    struct tt_str body;                  /* borrowed until done */
    struct tt_str token;                 /* sent as Idempotency-Key; may be empty */
    enum tt_web_auth auth;               /* which of the next three are used */
    struct tt_str user;                  /* of basic and sigv4 */
    struct tt_str secret;                /* of all */
    struct tt_str scope;                 /* "aws:amz:REGION:SERVICE" */
    struct tt_str ca_pem;                /* only these authorities; empty: the system's */
    struct tt_str cert_pem, key_pem;     /* of a client certificate; both or none */
    uint32_t timeout_ms;                 /* for all of it; 0: until it is cancelled */
    size_t answer_size_max;              /* of the body; 0: TT_WEB_ANSWER_SIZE_DEFAULT */
    uint32_t redirects_max;              /* GET and HEAD, on the same host; 0: none */
    bool allows_plain;                   /* http:// is fine, too */
    void (*done)(void *ctx, const struct tt_web_end *end); /* see above */
    void *ctx;                                             /* kept until done */
};

struct tt_web_limits {
    size_t calls_max; /* at a time; further ones are refused with TT_EBUSY */
    /* Bytes of all answers that are being read: a call whose answer has no room for its largest
     * size leaves it with the network until others have ended. 0: any. */
    size_t answers_size_max;
};
struct tt_web_client;
struct tt_web_client *tt_web_client_new(struct tt_loop *loop, const struct tt_web_limits *limits);
size_t tt_web_answers_size(const struct tt_web_client *client); /* room that is taken now */
/* No call is left, and none is just being ended: not from `done`. Frees it once the loop has let go
 * of its handles. NULL is fine. */
void tt_web_client_close(struct tt_web_client *client);

int tt_web_start(struct tt_web_client *client, const struct tt_web_request *request,
                 struct tt_web_call **ret_call, struct tt_err *err) TT_MUST_USE;
void tt_web_cancel(struct tt_web_call *call); /* before done was called */

#endif
