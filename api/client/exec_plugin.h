/* Runs a credential plugin: a program that a kubeconfig names and that prints an ExecCredential.
 *
 * Ownership: the plugin is borrowed; the result is in the caller's arena.
 * Thread: any; blocks until the program exits, which may wait for the user.
 * Errors: TT_EUNAUTHORIZED. Messages never quote the program's standard output.
 * Source: Kubernetes, client authentication API v1 and v1beta1. */
#ifndef API_CLIENT_EXEC_PLUGIN_H
#define API_CLIENT_EXEC_PLUGIN_H

#include "base/mem.h"
#include "base/str.h"

enum { TT_EXEC_ITEMS_MAX = 256 };
enum tt_exec_interactive { TT_EXEC_NEVER, TT_EXEC_IF_AVAILABLE, TT_EXEC_ALWAYS };
struct tt_exec_plugin {
    char *argv[1 + TT_EXEC_ITEMS_MAX + 1]; /* the command first; terminated by NULL */
    char *env[TT_EXEC_ITEMS_MAX + 1];      /* "NAME=VALUE"; terminated by NULL */
    const char *api_version;
    const char *install_hint; /* may be NULL */
    const char *cluster_json; /* spec.cluster; NULL without provideClusterInfo */
    const char *config_json;  /* spec.cluster.config; may be NULL */
    enum tt_exec_interactive interactive;
};
struct tt_exec_credential {
    const char *token, *cert_pem, *key_pem; /* NULL if absent */
    uint64_t expires_ms;                    /* Unix time; UINT64_MAX if absent */
};
/* Runs the plugin and parses its output, which must have the plugin's apiVersion and a token or
 * certificate. An invalid expirationTimestamp counts as absent. With a `timeout_ms` other than 0,
 * kills the plugin after that time. The plugin inherits the environment and standard error, and
 * standard input only if that is a terminal and `interactive` is not TT_EXEC_NEVER. */
int tt_exec_plugin_run(const struct tt_exec_plugin *plugin, uint64_t timeout_ms,
                       struct tt_arena *arena, struct tt_exec_credential *ret,
                       struct tt_err *err) TT_MUST_USE;

#endif
