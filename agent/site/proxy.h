/* Proxies API requests from the hub's users to this cluster, over connections that the site opens.
 *
 * There is one connection to each hub server, since any of them may receive a request. Each request
 * impersonates the user `site:HUB/NAME` in the group `site:HUB`, where HUB is the hub's cluster
 * name. These users are authorized locally like any other, and the site agent's own user needs
 * permission to impersonate them. Reads and writes are limited in number, size and duration;
 * watches, followed logs and sessions only in number.
 *
 * Ownership: borrows what the config points to.
 * Thread: the loop thread.
 * Errors: returned to the requester; a lost connection is reopened. */
#ifndef AGENT_SITE_PROXY_H
#define AGENT_SITE_PROXY_H

#include "agent/site/site_agent_options.h"
#include "api/client/api_client.h"

struct proxy;
struct proxy_config {
    struct tt_loop *loop;                     /* borrowed */
    const struct site_side *hub;              /* borrowed; hub servers and this site's name */
    struct tt_tls_context *hub_tls;           /* referenced */
    struct tt_api_client *local;              /* borrowed; closing it cancels local requests */
    const struct tt_kubeconfig *local_config; /* borrowed; for sessions */
    struct tt_tls_context *local_tls;         /* borrowed; NULL = the credentials of local_config */
    const char *hub_name;                     /* borrowed; the hub's cluster name */
};
int proxy_new(const struct proxy_config *config, struct proxy **ret_proxy,
              struct tt_err *err) TT_MUST_USE;
/* Closes the connections to the hub. Frees the proxy and calls `closed` once its requests have
 * ended. Call before closing the local client, which cancels them. */
void proxy_close(struct proxy *proxy, void (*closed)(void *ctx), void *ctx);

#endif
