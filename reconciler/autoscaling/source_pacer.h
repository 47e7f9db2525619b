/* Limits each namespace to a quarter of the thread that parses the responses of MetricSources,
 * because a tenant's pods choose the size and the content of their responses. Responses beyond that
 * share wait. A collection sends its next request only after a response has been handled, so the
 * wait also slows its downloads.
 *
 * Ownership: the pacer copies a response that has to wait.
 * Thread: that of the loop.
 * Errors: a waiting response that exceeds its namespace's share of memory is handled without its
 * body, with the code TT_EBUSY. */
#ifndef RECONCILER_AUTOSCALING_SOURCE_PACER_H
#define RECONCILER_AUTOSCALING_SOURCE_PACER_H

#include "base/loop.h"
#include "base/str.h"

struct source_response {
    void (*handle)(const struct source_response *response); /* called once */
    void *ctx;                                              /* retained */
    struct tt_str pod; /* retained; empty for a URL or a Service */
    int code;
    struct tt_str text; /* the body if `code` is TT_OK, and otherwise the reason for the failure */
    size_t received_size; /* bytes downloaded, including framing and the body of a failure */
};

struct source_pacer;
/* Creates a pacer whose waiting responses take at most `size_max` bytes. */
struct source_pacer *source_pacer_new(struct tt_loop *loop, size_t size_max);
/* Handles a response, immediately if the namespace is within its share and otherwise later. */
void source_pacer_submit(struct source_pacer *pacer, struct tt_str ns,
                         const struct source_response *response);
/* Handles all waiting responses, and frees the pacer in a later turn of the loop. */
void source_pacer_close(struct source_pacer *pacer);

#endif
