/* Loads kubeconfig files: servers, CA, credentials and namespace.
 *
 * Reads clusters, users, contexts and current-context from YAML or JSON. Additional servers for
 * failover are listed in the cluster's extension named "tutti":
 *
 *   extensions: [{name: tutti, extension: {servers: [https://127.0.0.1:7443, ...]}}]
 *
 * Inline data takes precedence over a file name. Relative file names are resolved against the
 * directory of the file that contains them. Files are merged as kubectl merges them: the first file
 * that defines a name, or sets current-context, wins.
 *
 * Ownership: the result owns its strings. Key material is wiped when it is freed.
 * Thread: any.
 * Errors: TT_ENOTFOUND for a missing file or context; TT_EBADREQUEST for malformed content, with
 * the line; TT_ETOOLARGE.
 * Source of the field names: Kubernetes, client configuration API v1. */
#ifndef API_CLIENT_KUBECONFIG_H
#define API_CLIENT_KUBECONFIG_H

#include "base/mem.h"
#include "base/options.h"

enum { TT_ENDPOINTS_MAX = 16 };
struct tt_endpoint {
    char host[128]; /* without brackets */
    uint16_t port;  /* TCP; defaults to 443 */
};
struct tt_kubeconfig {
    char *context;                                 /* name of the chosen context */
    char *cluster;                                 /* its cluster's name */
    char *user;                                    /* its user's name */
    char *namespace;                               /* defaults to "default" */
    struct tt_endpoint endpoint[TT_ENDPOINTS_MAX]; /* `server` first */
    uint32_t endpoint_count;                       /* at least 1 */
    char *path;                         /* path of the server URLs, prefixed to requests; or NULL */
    char *server_name;                  /* tls-server-name, or NULL */
    char *ca_pem;                       /* PEM text; NULL when absent */
    char *cert_pem;                     /* PEM text; NULL when absent */
    char *key_pem;                      /* PEM text; NULL when absent */
    struct tt_credentials *credentials; /* retained; see credentials.h */
};
/* Selects a kubeconfig and overrides its fields, like kubectl's options of the same names. Each
 * member may be zero. */
struct tt_kubeconfig_options {
    const char *path, *context, *cluster, *user;
    const char *server, *server_name, *ca_file;
    const char *token, *cert_file, *key_file; /* token or cert_file replaces the credentials */
    const char *as, *as_uid;
    struct tt_option_values as_groups;
    bool is_insecure;
};
/* Loads options->path, or else the files in $KUBECONFIG, or else ~/.kube/config. In a pod, uses the
 * pod's ServiceAccount if no file sets current-context and `options` selects no server, context or
 * cluster. Runs no plugin. */
int tt_kubeconfig_resolve(const struct tt_kubeconfig_options *options,
                          struct tt_kubeconfig **ret_config, struct tt_err *err) TT_MUST_USE;
/* Calls tt_kubeconfig_resolve with only a path and a context, each of which may be NULL. */
int tt_kubeconfig_load(const char *path, const char *context, struct tt_kubeconfig **ret_config,
                       struct tt_err *err) TT_MUST_USE;
/* Parses kubeconfig text. Relative file names are resolved against `base_dir`, or the working
 * directory if it is NULL. A NULL `context` selects current-context. */
int tt_kubeconfig_parse(struct tt_str text, const char *base_dir, const char *context,
                        struct tt_kubeconfig **ret_config, struct tt_err *err) TT_MUST_USE;
void tt_kubeconfig_free(struct tt_kubeconfig *config);
/* Parses "https://host[:port]", with an IPv6 host in brackets. The port defaults to 443. Returns
 * TT_EBADREQUEST for another scheme, a path other than "/", an invalid port, or a host that is
 * empty or longer than 127 bytes. */
int tt_endpoint_parse(struct tt_str url, struct tt_endpoint *ret_endpoint,
                      struct tt_err *err) TT_MUST_USE;
TT_DEFINE_AUTO(tt_kubeconfig)

#endif
