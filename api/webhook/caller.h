/* Calls webhooks. One dedicated thread handles all of this server's calls, so slow webhooks block
 * no other work.
 *   call (any thread) → Service → ready pod → its node's agent → TLS → POST → response → done
 *                     → URL → host allowed by the operator → TLS → ...
 * Concurrent calls are limited in total and per webhook, so a hanging webhook uses only its own
 * share, and namespaces divide each limit (base/share.h). Calls beyond a limit fail immediately
 * with TT_EBUSY.
 *
 * Ownership: everything that the config points to must outlive the caller.
 * Thread: create and free from outside its thread; call from any.
 * Errors: see api/admission/webhook_call.h. */
#ifndef API_WEBHOOK_CALLER_H
#define API_WEBHOOK_CALLER_H

#include "api/admission/webhook_call.h"
#include "lib/tls/context.h"
#include "store/version.h"

struct tt_webhooks_config {
    struct tt_store *store;            /* source of Services, pods and nodes */
    struct tt_tls_context *client_tls; /* for agents; NULL: Services cannot be called */
    const char *cluster;               /* trust domain of identities */
    const char *egress;                /* hosts allowed in URLs (base/egress.h); NULL: none */
};
int tt_webhook_caller_new(const struct tt_webhooks_config *config,
                          struct tt_webhook_caller **ret_caller, struct tt_err *err) TT_MUST_USE;
/* Appends the caller's metrics. Any thread may call it. */
void tt_webhook_caller_write_metrics(struct tt_webhook_caller *caller, struct tt_buf *buf);
/* Cancels all webhook calls, which complete with TT_EBUSY, rejects new ones and waits for the
 * webhook thread to exit. No responses are posted after it returns. Accepts NULL. */
void tt_webhook_caller_stop(struct tt_webhook_caller *caller);
/* Stops the webhook caller and frees it. Accepts NULL. */
void tt_webhook_caller_free(struct tt_webhook_caller *caller);

#endif
