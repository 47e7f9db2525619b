/* A single health probe: a TCP connection, or an HTTP GET that must return a status from 200 to
 * 399. The addresses that lib/curl forbids are forbidden here too.
 *
 * Ownership: a probe frees itself.
 * Thread: the loop's.
 * Errors: passed to `done` as a message. */
#ifndef RECONCILER_PROVIDER_PROBE_H
#define RECONCILER_PROVIDER_PROBE_H

#include "lib/curl/client.h"
#include "lib/curl/dial.h"

struct tt_probe;
struct tt_probe_request {
    struct tt_loop *loop;              /* borrowed */
    struct tt_web_client *web;         /* borrowed; for HTTP probes */
    struct tt_dial_resolver *resolver; /* borrowed; for TCP probes */
    struct tt_str tenant;              /* is charged for the lookup of `host` */
    const char *networks;              /* the allowed ones (base/networks.h); NULL: all */
    struct tt_str host;                /* an IP address or host name */
    uint16_t port;
    struct tt_str path; /* HTTP path and query; "": a TCP probe */
    /* Called once, asynchronously; why is NULL on success. `code` is TT_EBUSY or TT_EFORBIDDEN
     * if a limit or the address prevented the probe. */
    void (*done)(void *ctx, int code, const char *why);
    void *ctx; /* must stay valid until done */
};
/* Starts a health probe and returns without waiting. It sets no timeout; use tt_probe_cancel. The
 * probe frees itself after calling request->done. If this function fails, `done` is not called and
 * *ret_probe is NULL. */
int tt_probe_start(const struct tt_probe_request *request, struct tt_probe **ret_probe,
                   struct tt_err *err) TT_MUST_USE;
/* Cancels a health probe whose `done` callback has not been called yet. `done` is still called,
 * later, and reports a failure unless the probe had already succeeded. */
void tt_probe_cancel(struct tt_probe *probe);

#endif
