/* What people at home ask of this cluster, through connections that were opened here.
 *
 * One connection to each server of home, since any of them may be asked. Every request is made of
 * this cluster in the name of who asks: the user `site:HOME/NAME` of the group `site:HOME`, where
 * HOME is the name of that cluster. What these may is decided here like for any other user, and the
 * link's own user must be allowed to impersonate them. Reads and changes are bounded in number,
 * size and time; watches, logs that are followed and sessions in number. Ownership: keeps what the
 * configuration points to. Thread: that of the loop. Errors: told to who asked; a connection that
 * is lost is opened again. */
#ifndef AGENT_SITE_PROXY_H
#define AGENT_SITE_PROXY_H

#include "agent/site/site_agent_options.h"
#include "api/client/api_client.h"

struct proxy;
struct proxy_config {
    struct tt_loop *loop;              /* keeps */
    const struct link_side *home;      /* keeps: its servers, and this site's name there */
    struct tt_tls_context *home_tls;   /* refs */
    struct tt_api_client *here;        /* keeps; whose close ends what is asked */
    const struct link_side *here_side; /* keeps: where sessions go */
    struct tt_tls_context *here_tls;   /* keeps; likewise */
    const char *home_name;             /* keeps; of the cluster */
};
int proxy_new(const struct proxy_config *config, struct proxy **ret_proxy,
              struct tt_err *err) TT_MUST_USE;
/* Before `here` closes. */
void proxy_close(struct proxy *proxy, void (*closed)(void *ctx), void *ctx);

#endif
