/* Token files and credential plugins refresh themselves (api/client/credentials.h). A reload covers
 * what the kubeconfig loader reads only once: the CA, a client certificate and an inline token. */
#include "agent/site/local_config.h"

#include "api/client/credentials.h"
#include "lib/tls/client_context.h"

enum { PLUGIN_TIMEOUT_MS = 15000 }; /* blocks the loop; less than the heartbeat timeout */

int local_config_load(const struct site_options *options, struct tt_kubeconfig **ret_config,
                      struct tt_err *err)
{
    TT_AUTO(tt_kubeconfig) config = NULL;
    /* An empty file selects the ServiceAccount, and keeps $KUBECONFIG from being read. */
    const char *path = options->in_cluster ? "/dev/null" : options->kubeconfig;
    int r = tt_kubeconfig_load(path, options->context, &config, err);
    if (r != TT_OK && options->in_cluster) {
        return TT_WRAP(err, r, "--in-cluster requires a pod with a ServiceAccount token");
    }
    if (r != TT_OK) {
        return TT_WRAP(err, r, "--kubeconfig %s", path);
    }
    if (config->credentials->impersonation_count > 0) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "--kubeconfig %s: remove \"as\" from the user \"%s\", because the site "
                       "agent impersonates the hub's users",
                       path, config->user);
    }
    config->credentials->plugin_timeout_ms = PLUGIN_TIMEOUT_MS;
    *ret_config = TT_TAKE(config);
    return TT_OK;
}

static int check_replacement(const struct tt_kubeconfig *config, const struct tt_kubeconfig *newer,
                             struct tt_err *err)
{
    struct tt_tls_context *tls = NULL;
    if (strcmp(config->endpoint[0].host, newer->endpoint[0].host) != 0 ||
        config->endpoint[0].port != newer->endpoint[0].port ||
        !tt_str_eq(tt_str_c(config->path), tt_str_c(newer->path))) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "it names another server: restart the site agent to use that server");
    }
    /* A certificate and its key are not replaced at the same instant. */
    int r = newer->cert_pem != NULL ? tt_tls_client_context_new(&newer->credentials->tls, &tls, err)
                                    : TT_OK;
    tt_tls_context_unref(tls);
    return r;
}

void local_config_reload(const struct site_options *options, struct tt_kubeconfig *config)
{
    TT_AUTO(tt_kubeconfig) newer = NULL;
    struct tt_err err;
    tt_err_init(&err);
    if (local_config_load(options, &newer, &err) != TT_OK ||
        check_replacement(config, newer, &err) != TT_OK) {
        TT_LOG(TT_LOG_WARN, "site", "failed to reload the kubeconfig; keeping the current one",
               TT_F_ERR(&err));
    } else if (tt_credentials_update(config->credentials, newer->credentials)) {
        TT_LOG(TT_LOG_INFO, "site", "the kubeconfig was reloaded");
    }
}
