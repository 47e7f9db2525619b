/* Describes a request as an audit event, and counts events that no response waits for.
 *
 * Ownership: an event borrows from the request. A worker owns its counter.
 * Thread: the worker's.
 * Errors: none; a counter that is full records less detail. */
#ifndef API_SERVE_AUDIT_EVENT_H
#define API_SERVE_AUDIT_EVENT_H

#include "api/serve/request.h"
#include "store/audit.h"

/* Returns `given`, which may be NULL, with its empty members taken from the request. Always
 * replaces `source` with the client's address. */
struct tt_audit_event api_audit_event(struct api_request *rq, const struct tt_audit_event *given);

enum { API_AUDIT_COUNTED_TEXT_SIZE_MAX = 512 }; /* bytes of each string of a counted event */
/* Returns the authenticated caller, not the impersonated user, of a request with impersonation
 * headers. Sets *ret_is_granted to whether the impersonation was allowed. */
const struct tt_subject *api_claims_caller(const struct api_claims *claims, bool *ret_is_granted);

struct api_audit_counter;
struct api_audit_counter *api_audit_counter_new(struct tt_api_worker *worker);
void api_audit_counter_free(struct api_audit_counter *counter); /* accepts NULL */
void api_audit_counter_add(struct api_audit_counter *counter, const struct tt_audit_event *event);
/* Proposes the counted events, at most once a second unless the worker is stopping. Keeps them
 * until they are committed. */
void api_audit_counter_tick(struct api_audit_counter *counter);

#endif
