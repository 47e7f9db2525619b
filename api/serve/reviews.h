/* Requests that webhooks have a say in: what admission wants to ask is asked, then it decides
 * again.
 *
 *   api_reviews_begin → admission ─TT_EPENDING─▶ api_reviews_ask … resume → api_reviews_begin → …
 *
 * The thread never waits. A request that no webhook concerns has none of this.
 * Ownership: the request's, until the last call is back. Thread: that of the worker. Errors:
 * TT_ETIMEOUT when webhooks take too long together, TT_EBUSY when too many calls are out. */
#ifndef API_SERVE_REVIEWS_H
#define API_SERVE_REVIEWS_H

#include "api/admission/async.h"

struct api_request;
struct tt_api_worker;

enum { API_REVIEW_MS_MAX = 60000 }; /* from the request's start until all have answered */

struct api_reviews {
    struct tt_asking asking;      /* questions and answers */
    struct tt_list link;          /* in worker->reviews */
    struct tt_api_worker *worker; /* borrowed */
    struct api_request *rq;       /* NULL: it has ended */
    /* Of the request, when all are answered. */
    int (*resume)(struct api_request *rq, struct tt_version *version, struct tt_err *err);
};

/* For an admission on this version; *ret_reviews NULL: nobody is to be asked. */
int api_reviews_begin(struct api_request *rq, struct tt_version *version,
                      struct tt_reviews **ret_reviews, struct tt_err *err) TT_MUST_USE;
/* resume goes on with the newest version at hand when all have answered. */
int api_reviews_ask(struct api_request *rq,
                    int (*resume)(struct api_request *rq, struct tt_version *version,
                                  struct tt_err *err),
                    struct tt_err *err) TT_MUST_USE;
/* The request goes on with other objects: what was said about these is needed no longer. */
void api_reviews_forget(struct api_request *rq);
/* A refusal in the webhook's own words, which an error may have cut, becomes the answer's message.
 */
void api_reviews_tell(struct api_request *rq);
/* The request has ended. */
void api_reviews_leave(struct api_request *rq);
/* Frees the reviews of a request that has ended, after their last call has returned. */
void api_reviews_free(struct api_reviews *reviews);
/* The worker is freed: no call comes back any more. */
void api_reviews_fini(struct tt_api_worker *worker);

/* May an act that writes nothing (CONNECT) go on? TT_EPENDING: api_reviews_ask first. */
int api_reviews_act(struct api_request *rq, struct tt_version *version, struct tt_review *review,
                    struct tt_err *err) TT_MUST_USE;

#endif
