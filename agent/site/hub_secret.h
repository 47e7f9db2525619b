/* Keeps the hub certificate in a Secret of the local cluster, so that a site agent in a pod still
 * has the renewed certificate after the pod is replaced.
 *
 * The Secret's keys are tls.crt, tls.key and ca.crt. The agent works with copies in --hub-pki.
 *
 * Ownership: borrows the options. Free it after the local client has closed.
 * Thread: hub_secret_load blocks and runs at startup; the rest runs on the loop.
 * Errors: a failed update is logged and retried. */
#ifndef AGENT_SITE_HUB_SECRET_H
#define AGENT_SITE_HUB_SECRET_H

#include "agent/site/site_agent_options.h"

struct hub_secret;
/* Reads the Secret --hub-secret from the cluster `local` and writes its files to --hub-pki, unless
 * that directory has a newer certificate. */
int hub_secret_load(const struct site_options *options, const struct tt_kubeconfig *local,
                    struct hub_secret **ret_secret, struct tt_err *err) TT_MUST_USE;
/* Starts an update of the Secret if the files in --hub-pki have changed or are newer. Call about
 * once a second; a failure is only logged, and retried after 30 calls. Returns TT_ECONFLICT once an
 * update has found that another writer changed the Secret; the agent must then restart to load
 * it. */
int hub_secret_tick(struct hub_secret *secret, struct tt_api_client *local,
                    struct tt_err *err) TT_MUST_USE;
void hub_secret_free(struct hub_secret *secret); /* accepts NULL */

#endif
