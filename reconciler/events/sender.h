/* Sends events over HTTP: to URLs with libcurl, and to Services through the agent of a pod's node.
 * Each namespace has a share of the requests in flight, so a target that hangs cannot block other
 * namespaces.
 *
 * Ownership: the sender owns a request until it has ended and sender_release has been called.
 * Thread: the engine's loop.
 * Errors: in the request's outcome. */
#ifndef RECONCILER_EVENTS_SENDER_H
#define RECONCILER_EVENTS_SENDER_H

#include "base/poke.h"
#include "lib/curl/client.h"
#include "model/events/subscription.h"
#include "reconciler/engine/domain.h"

/* Where and how a Subscription's requests are sent. Strings are borrowed. */
struct sender_endpoint {
    struct tt_str ns;
    struct tt_str service, path; /* of a Service; "" for a URL */
    uint16_t port;
    struct tt_web_request web; /* the URL, the credentials and, for both, the timeout */
    bool is_function;          /* the body is the whole event, and the response may name an error */
};

enum sender_result { SENDER_RUNNING, SENDER_DELIVERED, SENDER_RETRY, SENDER_REJECTED };
struct sender_outcome {
    enum sender_result result;
    uint64_t retry_after_ms; /* as the target requested; 0: it did not */
    char message[256];       /* unless delivered; never has text from the response */
};

/* Stands for the owner of requests in the sender's list of those with a request that has ended. */
struct sender_owner {
    struct tt_list link; /* self-linked while it is not in the list */
};

struct sender;
struct sender_request;
struct sender *sender_new(const struct tt_domain_env *env);
/* Starts the sender on `loop`; it then fires `wake` whenever a request ends. If `loop` is NULL,
 * stops the sender and cancels its requests to URLs, but not those to Services. */
void sender_attach(struct sender *sender, struct tt_loop *loop, struct tt_poke *wake);
/* Frees the sender after its loop has ended. */
void sender_free(struct sender *sender);
/* Starts sending the event of `candidate`, which tt_candidate_open has prepared. `owner` is
 * borrowed until sender_release. Returns NULL if the sender is stopped or the namespace has no room
 * for another request. A request that cannot be started is returned with the outcome
 * SENDER_RETRY. */
struct sender_request *sender_start(struct sender *sender, const struct sender_endpoint *endpoint,
                                    const struct tt_candidate *candidate,
                                    struct sender_owner *owner);
/* Removes and returns an owner with a request that has ended, or returns NULL. */
struct sender_owner *sender_take_ended(struct sender *sender);
/* Removes `owner` from the list that sender_take_ended reads, if it is in it. Does not release its
 * requests, so one that ends later adds it again. */
void sender_forget(struct sender_owner *owner);
const struct sender_outcome *sender_outcome(const struct sender_request *request);
/* Releases a request, which the caller must not use afterwards. Cancels a running request to a URL;
 * one to a Service runs to its end, and its outcome is discarded. Accepts NULL. */
void sender_release(struct sender_request *request);

#endif
