/* One HTTPS request to a webhook: connect, TLS, POST and response.
 *
 * Ownership: the exchange frees itself when it calls `ended`.
 * Thread: the loop's.
 * Errors: in the call's code and message. Messages use Kubernetes' wording, because users search
 * for it. */
#ifndef API_WEBHOOK_EXCHANGE_H
#define API_WEBHOOK_EXCHANGE_H

#include "api/admission/webhook_call.h"
#include "api/webhook/caller.h"
#include "base/cpu_share.h"
#include "base/loop.h"

struct webhook_exchange;
struct webhook_exchange_config {
    struct tt_loop *loop;                      /* borrowed */
    const struct tt_webhooks_config *webhooks; /* borrowed */
    struct tt_cpu_share *cpu;     /* borrowed; an account for each namespace of a Service or pod */
    struct tt_webhook_call *call; /* borrowed until `ended`; receives the response */
    /* Reserves `size` more bytes of the response until `ended`. Returns false at the limit. */
    bool (*reserve)(void *ctx, size_t size);
    /* Called once, in a later loop iteration. */
    void (*ended)(void *ctx, struct tt_webhook_call *call);
    void *ctx;
};
struct webhook_exchange *webhook_exchange_start(const struct webhook_exchange_config *config);
/* Ends the exchange with the code TT_EBUSY; `ended` runs in a later loop iteration. Does nothing if
 * the result is already decided. Do not call it after `ended`. */
void webhook_exchange_cancel(struct webhook_exchange *exchange);

#endif
