/* Helpers that the subresources of Topics and Subscriptions share.
 *
 * Ownership: results live in the request's arena, the worker's scratch arena or the version.
 * Thread: the worker's.
 * Errors: returned to the client as a Status. */
#ifndef API_ROUTES_EVENTS_REQUEST_H
#define API_ROUTES_EVENTS_REQUEST_H

#include "api/serve/worker.h"
#include "model/events/subscription.h"

/* Returns the query parameter `name`, or `fallback` if it is absent or the query is malformed. */
struct tt_str api_events_parameter(struct api_request *rq, const char *name, const char *fallback);
/* Loads the Subscription that the request names, and its progress, into the scratch arena. If
 * `needs_pull` is set, returns TT_EBADREQUEST unless its target is `pull`, and TT_EUNAVAILABLE
 * while the cluster is paused after a restore. */
int api_events_subscription(struct api_request *rq, struct tt_version *version, bool needs_pull,
                            struct tt_subscription *ret_subscription,
                            struct tt_progress *ret_progress, struct tt_err *err) TT_MUST_USE;

/* What a pull has returned: the events of `lane` before `end`. */
struct api_receipt {
    uint64_t epoch; /* api_receipt_epoch */
    uint64_t lane, end;
};
/* Returns the number that a valid receipt of the Subscription must carry. It changes when the
 * Subscription is replayed, the cluster is restored, or the event stream of one of its lanes is
 * replaced. */
uint64_t api_receipt_epoch(const struct tt_version *version,
                           const struct tt_subscription *subscription,
                           const struct tt_progress *progress);
void api_receipt_write(struct tt_buf *out, const struct api_receipt *receipt);
bool api_receipt_parse(struct tt_str text, struct api_receipt *ret_receipt);

#endif
