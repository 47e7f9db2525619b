/* A dialect is another protocol. It is served on its own listener to clients that sign their
 * requests, or below a path prefix of the API's listener with the API's authentication.
 *
 * It translates each request into one or more resource requests, and translates their responses
 * back. Authorization, admission and retries therefore work the same for all clients.
 *
 *   request → begin → api_subrequest → on_response → ... → api_dialect_respond
 *
 * Ownership: dialects are constants. Per-request state is kept in rq->dialect_op.
 * Thread: the worker's.
 * Errors: an error from `begin`, like any other, is passed to `on_response` as a Status. */
#ifndef API_SERVE_DIALECT_H
#define API_SERVE_DIALECT_H

#include "api/serve/request.h"

struct api_dialect {
    const char *name; /* in audit records */
    /* Starts a request that is authenticated (rq->subject) but not otherwise examined. */
    int (*begin)(struct api_request *rq, struct tt_err *err);
    /* Receives the response to the last subrequest as an API client would, or an error from before
     * `begin`. It must send another subrequest or respond to the client. `body` is in the arena. */
    void (*on_response)(struct api_request *rq, int http_status, struct tt_str body);
    void (*free)(void *state); /* frees the worker's dialect_state */
    const char *prefix;        /* of its paths; NULL if it has its own listener */
    /* Reports whether the request ignores its token. Set it only with `prefix`. */
    bool (*is_public)(const struct tt_http_request *http);
};

/* Returns false and logs an error if the request has already ended. A subrequest, wait or response
 * after the response is a bug in the dialect, and is dropped (ADR 0722). `rq` stays readable until
 * the handler that ended it returns to the event loop. */
bool api_dialect_may_continue(const struct api_request *rq);
/* Serves `http` as an internal API request with the identity of `rq`, and passes the response or
 * error to the on_response callback of rq->dialect, possibly before returning. Reuses `rq` and
 * resets rq->op. `http` and its strings must live as long as `rq`. Streaming is not supported. */
void api_subrequest(struct api_request *rq, const struct tt_http_request *http);
/* Suspends the request and returns. Later calls `resume` with the current store version, once the
 * store is past `revision` or at the first worker tick after `wait_ms` has elapsed. A timeout is
 * not an error. `resume` is not called if the client disconnects, is throttled or loses its
 * permission. If commits can wake the request, call api_throttle_poll first. */
void api_wait(struct api_request *rq, uint64_t revision, uint64_t wait_ms, api_resume_fn *resume);
/* Sends the final response to the dialect's client, with a new x-amzn-requestid header, and ends
 * the request. Unlike the api_respond functions, it does not go through on_response. */
void api_dialect_respond(struct api_request *rq, int http_status, const char *content_type,
                         struct tt_str body);

/* Authenticates a request by its AWS Signature Version 4 and sets rq->subject to the access key's
 * ServiceAccount. If `version` is NULL, uses the newest local store version; TT_ENOTFOUND then
 * means that the caller must retry with an up-to-date one. */
int api_signature_identify(struct api_request *rq, struct tt_version *version,
                           struct tt_err *err) TT_MUST_USE;
/* Checks that the access key named by a signed request and its ServiceAccount exist in `version`
 * (else TT_EUNAUTHORIZED), without verifying the signature. Used before the body has arrived, and
 * after the request has waited. */
int api_signature_confirm(struct api_request *rq, struct tt_version *version,
                          struct tt_err *err) TT_MUST_USE;
struct api_signing_keys;
/* Wipes and frees a worker's cache of signing keys. Accepts NULL. */
void api_signing_keys_free(struct api_signing_keys *keys);

#endif
