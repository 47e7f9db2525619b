/* Manages the ServiceAccount tokens that this node's pods mount. Tokens are requested from the
 * servers, bound to the pod, kept only in memory and renewed after 80% of their lifetime.
 *
 * A token is requested when a volume first needs it, and dropped when its pod ends. While the
 * servers are unreachable, the current token stays in use. A namespace has at most 8 requests in
 * flight.
 *
 * Ownership: owns the tokens; a result of `get` is valid until the next loop iteration.
 * Thread: the loop thread.
 * Errors: TT_EBUSY if the token is pending (retry after `changed`); the servers' error if they
 * rejected the request. A failed request is retried after 5 s. Consecutive rejections double
 * that delay, up to 2 minutes. */
#ifndef AGENT_POD_TOKENS_H
#define AGENT_POD_TOKENS_H

#include "agent/pod/pod.h"
#include "agent/request.h"
#include "api/client/api_client.h"
#include "base/clock.h"

/* A serviceAccountToken source of a projected volume. */
struct token_spec {
    const struct pod *pod;  /* the pod that the token is bound to */
    struct tt_str audience; /* "" = the API server */
    int64_t expiration_s;   /* expirationSeconds */
};
/* The interface for obtaining tokens, which tests replace. */
struct token_source {
    /* Gets a token. *ret_token is valid until the next loop iteration. */
    int (*get)(void *ctx, const struct token_spec *spec, struct tt_str *ret_token,
               struct tt_err *err);
    void *ctx;
};

struct tokens;
struct tokens_config {
    /* request_send, or a test double. */
    int (*send)(struct tt_api_client *client, const struct request *request, struct tt_err *err);
    struct tt_api_client *client; /* borrowed; passed to send */
    const struct tt_clock *clock; /* borrowed */
    /* Called when a token request for the pod has succeeded or failed. */
    void (*changed)(void *ctx, struct tt_str pod_uid);
    void *ctx;
};
struct tokens *tokens_new(const struct tokens_config *config);
struct token_source tokens_source(struct tokens *tokens);
/* Starts asynchronous requests for the ServiceAccount tokens that are due for renewal or for a
 * retry. Call about once a second. */
void tokens_tick(struct tokens *tokens);
/* Discards the ServiceAccount tokens of a pod. Call after the pod has finished or is deleted. */
void tokens_drop(struct tokens *tokens, struct tt_str pod_uid);
/* Frees the token cache. Close the API client first. Accepts NULL. */
void tokens_free(struct tokens *tokens);

#endif
