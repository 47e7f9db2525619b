/* Runs admission webhooks for API requests: sends the calls that admission needs, then resumes the
 * request so that it is admitted again.
 *
 *   api_reviews_begin → admission ─TT_EPENDING─▶ api_reviews_send → resume → (repeat)
 *
 * The thread never blocks. No state is allocated when no webhook, policy or conversion applies.
 *
 * Ownership: the state belongs to the request, and lives until its last call returns.
 * Thread: the worker's.
 * Errors: TT_ETIMEOUT if the webhooks together take too long; TT_EBUSY if too many calls are in
 * flight. */
#ifndef API_SERVE_REVIEWS_H
#define API_SERVE_REVIEWS_H

#include "api/admission/async.h"
#include "api/serve/feature.h"

struct tt_api_worker;

enum { API_REVIEW_MS_MAX = 60000 }; /* from the request's start to the last response */

struct api_reviews {
    uint64_t done_ms;             /* monotonic; when the last calls completed, or 0 */
    struct tt_async_review async; /* pending and completed calls */
    struct tt_list link;          /* in worker->reviews */
    struct tt_api_worker *worker; /* borrowed */
    struct api_request *rq;       /* NULL after the request has ended */
    /* Continues the request when all calls have completed. */
    api_resume_fn *resume;
};

/* Sets *ret_reviews to the request's webhook call state, prepared for an admission attempt on
 * `version`. Sets it to NULL if the API has no webhook caller; if rq->kind is set, has no
 * conversion webhook, and no admission webhook or policy can affect its group; or if the request
 * comes from an agent, server or site, or is for the group TT_REVIEW_GROUP or TT_POLICY_GROUP. */
int api_reviews_begin(struct api_request *rq, struct tt_version *version,
                      struct tt_reviews **ret_reviews, struct tt_err *err) TT_MUST_USE;
/* Starts the request's pending webhook calls and returns; call it only after admission returned
 * TT_EPENDING. Later, when all have completed, calls `resume` with the newest local store version,
 * or fails the request if a call was rejected as busy or the client is throttled. If it returns an
 * error, `resume` is not called. */
int api_reviews_send(struct api_request *rq, api_resume_fn *resume, struct tt_err *err) TT_MUST_USE;
/* Discards the request's unsent webhook calls and stored webhook responses, when it moves on to
 * other objects. Does nothing if it has none. */
void api_reviews_clear(struct api_request *rq);
/* Makes the full message of a webhook's or policy's rejection, which the error may have truncated,
 * the message of the error response, by replacing rq->causes. Does nothing if there was no such
 * rejection. Call it before the request fails. */
void api_reviews_set_message(struct api_request *rq);
/* Detaches the admission webhook state from a request that has ended. The state lives until its
 * last call returns. */
void api_reviews_detach(struct api_request *rq);
/* Frees the admission webhook state of a request that has ended, after its last call has
 * returned. */
void api_reviews_free(struct api_reviews *reviews);
/* Frees the admission webhook state of all the worker's requests. Call it when the worker is freed
 * and no call can return any more. */
void api_reviews_fini(struct tt_api_worker *worker);

/* Runs the admission webhooks and policies for a CONNECT request (such as exec), which writes
 * nothing. Returns TT_EPENDING if webhooks must be called first; the caller then calls
 * api_reviews_send. */
int api_reviews_connect(struct api_request *rq, struct tt_version *version,
                        struct tt_review *review, struct tt_err *err) TT_MUST_USE;

#endif
