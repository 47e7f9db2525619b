/* One look at whether a server answers: a connection, or an HTTP GET that ends with a status from
 * 200 to 399. What dial.h and web.h never call is not called here either.
 *
 * Ownership: a probe frees itself. Thread: the loop's. Errors: told as a reason, for people. */
#ifndef RECONCILER_PROVIDER_PROBE_H
#define RECONCILER_PROVIDER_PROBE_H

#include "lib/curl/client.h"

struct tt_probe;
struct tt_probe_request {
    struct tt_loop *loop;      /* borrowed */
    struct tt_web_client *web; /* likewise; of requests with a path */
    struct tt_str host;        /* an address or a name */
    uint16_t port;             /* where it should answer */
    struct tt_str path;        /* of the request, with its query; "": to connect is enough */
    void (*done)(void *ctx, const char *why); /* once, in a later turn; why not; NULL: it answers */
    void *ctx;                                /* kept until done */
};
int tt_probe_start(const struct tt_probe_request *request, struct tt_probe **ret_probe,
                   struct tt_err *err) TT_MUST_USE;
void tt_probe_cancel(struct tt_probe *probe); /* before done, which comes soon: nobody knows */

#endif
