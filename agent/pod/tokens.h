/* The ServiceAccount tokens that this node's pods mount: asked of the servers, bound to the pod,
 * kept in memory only, renewed when four fifths of their life are over.
 *
 * A token begins to exist when a volume asks for it, and ends with its pod. While the servers are
 * away the one at hand serves on. Ownership: owns tokens; what get returns is borrowed until the
 * next turn of the loop. Thread: that of the loop. Errors: TT_EBUSY not there yet, ask again when
 * `changed` was called; others: what the servers say against it, asked again every few seconds. */
#ifndef AGENT_POD_TOKENS_H
#define AGENT_POD_TOKENS_H

#include "agent/pod/pod.h"
#include "agent/request.h"
#include "api/client/api_client.h"
#include "base/clock.h"

/* One of a pod's projected volumes' sources. */
struct token_wish {
    const struct pod *pod;  /* whose ServiceAccount it is of, and that it is bound to */
    struct tt_str audience; /* "": the API */
    int64_t life_s;         /* expirationSeconds */
};
/* How others get them (tests have their own). */
struct token_source {
    /* ret_token: borrowed until the next turn of the loop */
    int (*get)(void *ctx, const struct token_wish *wish, struct tt_str *ret_token,
               struct tt_err *err);
    void *ctx; /* of get */
};

struct tokens;
struct tokens_config {
    /* request_send (tests have their own) */
    int (*send)(struct tt_api_client *client, const struct request *request, struct tt_err *err);
    struct tt_api_client *client; /* keeps; for send */
    const struct tt_clock *clock; /* keeps */
    /* A pod has a new token, or a reason why not. */
    void (*changed)(void *ctx, struct tt_str pod_uid);
    void *ctx; /* of changed */
};
struct tokens *tokens_new(const struct tokens_config *config);
struct token_source tokens_source(struct tokens *tokens);
/* Every second or so: renews what is due. */
void tokens_tick(struct tokens *tokens);
void tokens_drop(struct tokens *tokens, struct tt_str pod_uid); /* the pod is gone */
void tokens_free(struct tokens *tokens); /* after its client was closed; NULL is fine */

#endif
