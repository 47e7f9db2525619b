/* A worker's connection to OpenID Connect providers: it caches their discovery documents and keys,
 * and sends requests to their endpoints. On the leader, it also maintains the Ready condition of
 * every OIDCIssuer. Private to oidc.c.
 *
 * Ownership: the worker owns the cache. JSON values are borrowed until the handler returns.
 * Thread: the worker's.
 * Errors: TT_EUNAVAILABLE if the provider cannot be used; TT_EBUSY at the limit of requests. */
#ifndef API_ROUTES_AUTH_OIDC_PROVIDER_H
#define API_ROUTES_AUTH_OIDC_PROVIDER_H

#include "api/serve/request.h"

#define OIDC_ISSUERS_FROM "o/auth.tutti.dev/oidcissuers//"
#define OIDC_ISSUERS_TO   "o/auth.tutti.dev/oidcissuers/0"

/* A request's wait for a provider. Zero it, and set `rq` and `resume`. */
struct oidc_wait {
    struct api_request *rq;
    /* Continues the request with an up-to-date version. */
    api_resume_fn *resume;
    struct oidc_call *call; /* the call that is awaited, or NULL */
    struct tt_list link;    /* in that call's waiters */
    bool has_fetched;       /* the documents are fetched at most once for a request */
    /* The result of oidc_post, in the request's arena. */
    bool has_response;
    uint32_t status;    /* 0 if no response arrived */
    struct tt_str body; /* without a response, the reason */
};
/* Detaches the wait from its call. Call it when the request ends. */
void oidc_wait_cancel(struct oidc_wait *wait);

struct oidc_documents {
    yyjson_mut_val *discovery;
    yyjson_mut_val *keys; /* the array of the JWK Set */
};
/* Sets *ret to the cached documents of the provider of the OIDCIssuer `issuer`. If they are stale
 * or `wants_newer` is set, and the rate limit allows it, fetches them instead, suspends the request
 * and returns TT_EPENDING without setting `err`. A request waits for at most one fetch. While
 * fetches fail, documents stay in use until they are an hour old. */
int oidc_documents(struct oidc_wait *wait, yyjson_mut_val *issuer, bool wants_newer,
                   struct oidc_documents *ret, struct tt_err *err) TT_MUST_USE;
/* Starts a POST of `form` to `url`, suspends the request and returns TT_EPENDING without setting
 * `err`. Later stores the response or failure in `wait` and calls wait->resume. If `basic` is not
 * empty, it is the value of the Authorization header. Returns TT_EFORBIDDEN if --egress does not
 * allow the URL. */
int oidc_post(struct oidc_wait *wait, yyjson_mut_val *issuer, struct tt_str url, struct tt_str form,
              struct tt_str basic, struct tt_err *err) TT_MUST_USE;
/* Returns the JSON value in `text`, or NULL if it is malformed or has duplicate keys. */
yyjson_mut_val *oidc_parse(struct tt_arena *arena, struct tt_str text);

#endif
