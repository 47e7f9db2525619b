/* Authenticates a request: derives its subject from the connection and the headers.
 *
 * Happy path: a client certificate takes precedence over any header. Without one, a bearer token
 * identifies the caller (bearer.c), and all other requests are anonymous. A dialect's listener
 * accepts only signatures (signed.c), and the console listener only sessions (console/session.c).
 * Impersonation is applied later (impersonate.c). Failure: an invalid token is rejected, not
 * treated as anonymous. */
#include "api/auth/scope.h"
#include "api/serve/console/session.h"
#include "api/serve/dialect.h"
#include "api/serve/worker.h"

int api_identify(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    if (api_is_console(rq->worker, rq->ex)) {
        return api_console_identify(rq, version, err);
    }
    if (rq->dialect && !rq->dialect->prefix) {
        int r = api_signature_identify(rq, version, err);
        rq->uses_rbac = r == TT_OK;
        return r;
    }
    const struct tt_peer_identity *peer = tt_http_peer(rq->ex);
    bool has_token =
        rq->http->authorization.len > 0 && !(rq->dialect && rq->dialect->is_public(rq->http));
    if (!peer && has_token) {
        int r = api_bearer_identify(rq, version, err);
        rq->uses_rbac = r == TT_OK && tt_auth_uses_rbac(&rq->subject);
        return r;
    }
    if (!tt_subject_from_peer(rq->arena, peer, &rq->subject)) {
        return api_no_memory(err);
    }
    if (has_token && !version) { /* warn only on the first attempt */
        tt_issues_add(&rq->warnings, TT_ISSUE_NOT_SUPPORTED, TT_STR("authorization"),
                      "the bearer token was ignored because a client certificate was presented");
    }
    rq->uses_rbac = tt_auth_uses_rbac(&rq->subject);
    return TT_OK;
}

int api_identity_confirm(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    if (tt_version_revision(version) == 0) {
        return TT_OK; /* a snapshot is being installed, so every credential would be missing */
    }
    if (rq->verb == TT_VERB_DELETECOLLECTION && rq->has_written) {
        return TT_OK; /* an earlier batch may have deleted the request's own ServiceAccount */
    }
    bool is_signed = rq->dialect != NULL && rq->dialect->prefix == NULL && rq->uses_rbac;
    int r = rq->session != NULL  ? api_console_confirm(rq, version, rq->session, err)
            : rq->bearer != NULL ? api_bearer_confirm(rq, version, err)
            : is_signed          ? api_signature_confirm(rq, version, err)
                                 : api_certificate_confirm(rq, version, err);
    if (r == TT_ENOTFOUND) {
        r = err->code = TT_EUNAUTHORIZED; /* keep the message about what is missing */
    }
    return r;
}

int api_apply_scope(struct api_request *rq, struct tt_err *err)
{
    if (rq->http->scope.ptr == NULL) {
        return TT_OK;
    }
    if (rq->subject.kind != TT_SUBJECT_USER) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "Tutti-Scope applies only to users and ServiceAccounts");
    }
    if (!tt_scope_is_valid(rq->http->scope)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "Tutti-Scope must be a comma-separated list of NAMESPACE and "
                       "VERB:GROUP/RESOURCE entries, without spaces, of at most %d bytes",
                       TT_SCOPE_SIZE_MAX);
    }
    rq->subject.scope = rq->http->scope;
    rq->uses_rbac = true;
    return TT_OK;
}
