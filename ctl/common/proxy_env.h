/* Selects a proxy from $HTTPS_PROXY and $NO_PROXY, with the rules that kubectl follows.
 *
 * Ownership: the URL is stored in the kubeconfig's credentials.
 * Thread: the main thread.
 * Errors: TT_EBADREQUEST if the proxy applies and has an unsupported scheme. */
#ifndef CTL_COMMON_PROXY_ENV_H
#define CTL_COMMON_PROXY_ENV_H

#include "api/client/kubeconfig.h"

/* Sets the proxy of `config` from $HTTPS_PROXY. Does nothing if that is unset or empty, `config`
 * has a proxy-url, or its first server is localhost, a loopback address or in $NO_PROXY. Lower-case
 * variables are the fallback. Accepts only http:// (the default) and socks5://. Call it before the
 * credentials are first used. */
int ctl_proxy_from_env(struct tt_kubeconfig *config, struct tt_err *err) TT_MUST_USE;

#endif
