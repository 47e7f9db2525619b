/* Whoever calls webhooks: one thread for all calls of this server, so that slow ones hold up nobody
 * else.
 *
 *   call (any thread) → Service → a ready pod → its node's agent → TLS → POST → answer → done
 *                     → URL → a host that the operator allows → TLS → …
 *
 * So many calls are out at a time, and so many of each webhook: one that hangs takes its own share
 * only. Beyond that calls end with TT_EBUSY at once.
 * Ownership: keeps what the config points to. Thread: new and free from outside; call from any.
 * Errors: see webhook_call.h. */
#ifndef API_WEBHOOK_CALLER_H
#define API_WEBHOOK_CALLER_H

#include "api/admission/webhook_call.h"
#include "lib/tls/context.h"
#include "store/version.h"

struct tt_webhooks_config {
    struct tt_store *store;            /* where Services, pods and nodes are */
    struct tt_tls_context *client_tls; /* to reach agents; NULL: no Service can be asked */
    const char *cluster;               /* the trust domain of identities */
    const char *egress;                /* hosts that URLs may name (base/egress.h); NULL: none */
};
int tt_webhook_caller_new(const struct tt_webhooks_config *config,
                          struct tt_webhook_caller **ret_caller, struct tt_err *err) TT_MUST_USE;
/* Ends all calls, and refuses further ones: nobody is answered any more when it returns. */
void tt_webhook_caller_stop(struct tt_webhook_caller *caller); /* NULL is fine */
void tt_webhook_caller_free(struct tt_webhook_caller *caller); /* likewise; stops */

#endif
