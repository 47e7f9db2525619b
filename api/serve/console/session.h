/* Authenticates requests on the console listener by their session (docs/adr/0426).
 *
 * Sessions and tickets are the replicated rows t/console/ID:DIGEST. ID is the start of the cookie
 * or ticket: its expiry in Unix seconds and a hash of its user. DIGEST is the SHA-256 of the whole
 * credential or ticket, so the store holds no secret.
 *
 * Ownership: a session is allocated in the request's arena.
 * Thread: the worker's.
 * Errors: TT_EUNAUTHORIZED; TT_ENOTFOUND if the row is missing from a version that may be stale. */
#ifndef API_SERVE_CONSOLE_SESSION_H
#define API_SERVE_CONSOLE_SESSION_H

#include "api/serve/request.h"

#define API_CONSOLE_ROWS "t/console/"
enum { API_CONSOLE_EXPIRY_DIGITS = 10, API_CONSOLE_USER_DIGITS = 16 };

/* An identity that has signed in, or that a ticket will sign in. */
struct api_session {
    struct tt_str user;
    const struct tt_str *groups;
    size_t group_count;
    struct tt_str serial; /* of the certificate that requested the ticket, or "" */
    struct tt_str issuer; /* name of the OIDCIssuer, or "" */
    uint64_t revision;    /* at which the identity was valid; a later revocation ends the session */
    uint64_t expires_s;   /* Unix time at which the session ends */
    /* Set by api_console_find. */
    const struct tt_item *item; /* the row; borrowed from that version */
    struct tt_str key;
};

/* Reports whether the exchange arrived on the console listener. */
bool api_is_console(const struct tt_api_worker *worker, const struct tt_http_exchange *ex);
/* Authenticates a request on the console listener by its session, and sets rq->subject and
 * rq->session. If `version` is NULL, uses the newest local one; TT_ENOTFOUND then means that the
 * caller must retry with an up-to-date one. A request for a static file is always anonymous, and
 * one below /auth/ is anonymous if it has no valid session. */
int api_console_identify(struct api_request *rq, struct tt_version *version,
                         struct tt_err *err) TT_MUST_USE;
/* Marks the connection as authenticated if the request, whose large body has not arrived yet, has a
 * valid session in the newest local store version. Otherwise does nothing and reports no error. */
void api_console_announce(struct api_request *rq);
/* Checks that a stored session is still valid in `version`. Returns TT_ENOTFOUND if its row is
 * missing, and TT_EUNAUTHORIZED if it has expired, its user or certificate was revoked, or its
 * OIDCIssuer was deleted. */
int api_console_confirm(struct api_request *rq, struct tt_version *version,
                        const struct api_session *session, struct tt_err *err) TT_MUST_USE;
/* Reads the session of `secret`, a credential or ticket, into *ret_session. Returns TT_ENOTFOUND if
 * its row is missing, and TT_EUNAUTHORIZED if `secret` is malformed, or the session has expired,
 * predates a restore of the cluster or fails api_console_confirm. */
int api_console_find(struct api_request *rq, struct tt_version *version, struct tt_str secret,
                     struct api_session *ret_session, struct tt_err *err) TT_MUST_USE;
/* Builds the operation that stores `session` under `secret`. Returns TT_EUNAUTHORIZED if the user
 * has too many groups to fit in the row. */
int api_console_put(struct api_request *rq, struct tt_version *version, struct tt_str secret,
                    const struct api_session *session, struct tt_txn_op *ret_op,
                    struct tt_err *err) TT_MUST_USE;

#endif
