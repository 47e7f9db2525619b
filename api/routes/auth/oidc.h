/* Signs a caller in through an OIDCIssuer. The server is the OAuth client: it redeems the grant,
 * verifies the ID token and maps its claims. The route that uses this header decides which
 * credential the identity receives, and records the sign-in.
 *
 * Ownership: the grant's strings must live as long as the request. api_oidc_start takes rq->cleanup
 * and rq->op, and restores rq->op before it calls `done`.
 * Thread: the worker's.
 * Errors: a failure ends the request without `done`. It is TT_EUNAUTHORIZED if the grant or token
 * is rejected, and TT_EUNAVAILABLE if the provider cannot be reached. */
#ifndef API_ROUTES_AUTH_OIDC_H
#define API_ROUTES_AUTH_OIDC_H

#include "api/serve/request.h"
#include "model/kinds/auth/oidc_claims.h"

enum api_oidc_step {
    API_OIDC_AUTHORIZE,   /* builds the URL for the browser (RFC 6749, 4.1.1; RFC 7636) */
    API_OIDC_CODE,        /* redeems an authorization code */
    API_OIDC_DEVICE,      /* obtains a device code (RFC 8628, 3.1) */
    API_OIDC_DEVICE_CODE, /* redeems a device code */
    API_OIDC_TOKEN,       /* verifies a token that the caller already has */
};
struct api_oidc_grant {
    enum api_oidc_step step;
    /* Name of the OIDCIssuer. If it is empty, exactly one issuer must fit the step. */
    struct tt_str issuer;
    struct tt_str value;               /* the code, device code or token; AUTHORIZE: the state */
    struct tt_str verifier;            /* CODE: the PKCE verifier; AUTHORIZE: its S256 challenge */
    struct tt_str redirect_uri, nonce; /* AUTHORIZE and CODE */
};
/* The result of a step, in the request's arena. */
struct api_oidc_result {
    struct tt_str issuer;             /* name of the OIDCIssuer */
    struct tt_str url;                /* AUTHORIZE */
    yyjson_mut_val *device;           /* DEVICE: the provider's response */
    struct tt_str pending;            /* DEVICE_CODE: authorization_pending, slow_down or empty */
    struct tt_oidc_identity identity; /* the user is empty unless the caller is now signed in */
    uint64_t ttl_s;                   /* lifetime of the identity's credential */
};
typedef int (*api_oidc_done)(struct api_request *rq, struct tt_version *version,
                             const struct api_oidc_result *result, struct tt_err *err);
/* Starts the grant's step and suspends the request. If the step succeeds, later calls `done` with
 * its result and an up-to-date store version. Returns TT_EBADREQUEST if the grant lacks a member
 * that the step requires. The handler must return the result of this function. */
int api_oidc_start(struct api_request *rq, const struct api_oidc_grant *grant, api_oidc_done done,
                   struct tt_err *err) TT_MUST_USE;

#endif
