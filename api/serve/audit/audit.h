/* Records requests in the audit log (store/audit.h). A record gets the caller, the source address,
 * the authorizing binding and the API from the request. It never gets the query string, the body or
 * an error message, because they may contain credentials.
 *
 * The core records denials, reads of kinds that are encrypted at rest, sessions and administrative
 * requests by itself (ADR 0397). A route does the rest in one of three ways:
 *
 *   api_audit_encode           it writes: the record commits with its transaction
 *   api_audit_before_response  it returns a secret: the response waits for the record's commit
 *   api_audit_commit           it must not act, or start a stream, before the record is committed
 *
 * Ownership: events are copied.
 * Thread: the worker's.
 * Errors: if a record cannot be committed, the request fails with 503 and its response is
 * discarded. Before the cluster's upgrade is finalized, nothing is recorded and nothing fails. */
#ifndef API_SERVE_AUDIT_AUDIT_H
#define API_SERVE_AUDIT_AUDIT_H

#include "api/serve/feature.h"
#include "api/serve/request.h"
#include "store/audit.h"

/* In all functions, `event` may be NULL, and its empty members are taken from the request. A route
 * that serves another protocol sets `api`; a sign-in sets `verb` and the verified `user`. */

/* Encodes `txn` like tt_txn_encode, with a record of the request. */
int api_audit_encode(struct api_request *rq, const struct tt_txn *txn,
                     const struct tt_audit_event *event, struct tt_bytes **ret_command,
                     struct tt_err *err) TT_MUST_USE;
/* Encodes `txn`, which changes only internal rows, so that it is accepted while disk space is low
 * (TT_TXN_VERB_ESSENTIAL). The records of the rows keep txn->verb. */
int api_audit_encode_essential(struct api_request *rq, const struct tt_txn *txn,
                               struct tt_bytes **ret_command, struct tt_err *err) TT_MUST_USE;
/* Proposes the command of api_audit_encode_essential, like api_propose_txn. */
int api_audit_propose_essential(struct api_request *rq, const struct tt_txn *txn,
                                api_result_fn *result, struct tt_err *err) TT_MUST_USE;
/* Makes the request's next successful api_respond call wait until a record of `event` is committed.
 * Several events commit together; repeated ones are recorded once. If the events exceed the limits
 * of one transaction, the request fails instead. */
void api_audit_before_response(struct api_request *rq, const struct tt_audit_event *event);
/* Calls api_audit_before_response for a read of the object `key`, if it is a Secret. Once the
 * request has too many events, records one list of all Secrets instead. The record commits with the
 * request's write, if it has one. It also precedes a failure, which can depend on the Secret. */
void api_audit_secret_read(struct api_request *rq, struct tt_str key, struct tt_str detail);
/* Records a read of the request's own object in the same way, if its kind is encrypted at rest. */
void api_audit_sealed_read(struct api_request *rq, struct tt_str detail);
/* Commits a record of `event`, and then calls `next`, possibly before returning. The commit also
 * serves as a read barrier: api_read_version does not wait for another. The handler must return the
 * result of this function. */
int api_audit_commit(struct api_request *rq, const struct tt_audit_event *event, api_handler next,
                     struct tt_err *err) TT_MUST_USE;
/* Queues a record of `event`, which commits within about a second, or later if there is no leader.
 * Equal events are counted in one record. For denials; the request does not wait. */
void api_audit_count(struct api_request *rq, const struct tt_audit_event *event);
/* Queues records, as api_audit_count does, for the request's failed admission policy validations
 * whose action is Audit. Skips those already recorded, and returns whether any remained.
 * `http_status` is that of the response, or 0 for a session. */
bool api_audit_count_validations(struct api_request *rq, int http_status);
bool api_audit_is_enabled(struct tt_api_worker *worker);

/* ---- for the core ---- */

/* Calls `handle`. First commits a record, asynchronously, for a backup; exec, attach or
 * port-forward; a user's proxy request other than a GET to a pod, Service or node; and a list,
 * watch, JSON Patch or get (if the object exists) of a kind that is encrypted at rest. */
int api_audit_dispatch(struct api_request *rq, api_handler handle, struct tt_err *err) TT_MUST_USE;
/* Sends a complete response to the client or the dialect. */
typedef void (*api_sender)(struct api_request *rq, int http_status, const char *content_type,
                           const struct tt_http_part *parts, size_t part_count);
struct api_response {
    int http_status;
    const char *content_type;
    const struct tt_http_part *parts;
    size_t part_count;
};
/* Passes the response to `send`. A success (status below 300) first waits for the records of
 * api_audit_before_response to commit; if they cannot, the request fails and `send` is not called.
 * Unless rq->is_recorded, adds such a record for a success that returns a kind encrypted at rest, a
 * "content" subresource or a new token. Queues records without waiting (api_audit_count) for the
 * failed Audit policy validations of a success and, at any status, for an unrecorded request other
 * than GET to an administrator-only or certificate route. */
int api_audit_respond(struct api_request *rq, const struct api_response *response, api_sender send,
                      struct tt_err *err) TT_MUST_USE;
/* Holds back the failure `err` of a request that has unrecorded reads (api_audit_secret_read), and
 * returns true; the request fails once they are committed. Otherwise returns false, and replaces
 * `err` if the reads cannot be recorded. */
bool api_audit_hold_failure(struct api_request *rq, struct tt_err *err);
/* Queues a record, as api_audit_count does, of a request that fails with `http_status`, if it is a
 * denial (401, 403), a rejected write (400, 422), or a request other than GET to an
 * administrator-only or certificate route (except 429). If the request has unrecorded failures of
 * policy validations with the action Audit, records those instead. */
void api_audit_failure(struct api_request *rq, int http_status);

#endif
