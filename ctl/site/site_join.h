/* The state of `tuttictl site join`, and the steps that its files share.
 *
 * Ownership: options are borrowed from argv; the command releases the rest.
 * Thread: the main thread.
 * Errors: name the object that could not be created. Every step can be repeated. */
#ifndef CTL_SITE_SITE_JOIN_H
#define CTL_SITE_SITE_JOIN_H

#include "ctl/common/session.h"
#include "ctl/pki/joining.h"

/* The name of the agent's namespace, ServiceAccount and Deployment, and the prefix of its roles. */
#define SITE_AGENT "tutti-site"
/* The annotation of that namespace with the name under which the cluster has joined. */
#define SITE_NAME_ANNOTATION "site.tutti.dev/name"
/* The user in the agent's certificate for a tutti cluster. */
#define SITE_USER "site"

struct site_join {
    struct ctl_joining hub;
    /* Options. They are validated, so that they can be written to YAML between double quotes. */
    const char *kubeconfig, *context, *namespaces, *role, *image, *out, *manifest;
    bool all_namespaces, certificate_only;
    struct ctl_session *session; /* of the site's administrator; NULL with `manifest` */
    struct tt_buf objects;       /* the YAML for `manifest` */
    bool has_user;               /* the agent authenticates as SITE_USER */
    char *cluster_id;            /* UID of kube-system; "" if unknown; NULL with `manifest` */
};

/* Each function applies its objects to the site, or appends them to join->objects (objects.c). */
/* Applies the agent's namespace (omitted with `manifest`) and ServiceAccount, and permits it to
 * list all Nodes and Pods and to get the Namespace kube-system. Binds the ClusterRole join->role in
 * each of join->namespaces, which it creates if necessary. With all_namespaces, binds that role
 * cluster-wide and also permits getting and creating Namespaces. With has_user, the bindings
 * include SITE_USER. */
int site_apply_permissions(struct site_join *join, struct tt_err *err) TT_MUST_USE;
/* Creates the Secret SITE_AGENT "-token", which the site fills with a ServiceAccount token. */
int site_apply_token_secret(struct site_join *join, struct tt_err *err) TT_MUST_USE;
/* Creates the agent's Deployment and its Secret, with a Role and RoleBinding to read and patch that
 * Secret, from the response of ctl_join_exchange. */
int site_apply_agent(struct site_join *join, yyjson_val *response, struct tt_err *err) TT_MUST_USE;
/* Applies the agent's namespace with SITE_NAME_ANNOTATION set to the site's name. */
int site_apply_name(struct site_join *join, struct tt_err *err) TT_MUST_USE;
/* Appends `bytes` in base64. */
void site_write_base64(struct tt_buf *buf, struct tt_str bytes);

/* Returns TT_EBADREQUEST unless the process runs as root and systemd is running, which installing
 * the agent as a service of this machine requires (host.c). */
int site_host_check_service(struct tt_err *err) TT_MUST_USE;
/* Returns TT_EEXISTS if site_host_install would replace the configuration of another cluster's
 * agent. */
int site_host_check_cluster(struct site_join *join, struct tt_err *err) TT_MUST_USE;
/* Installs the agent on this machine: obtains credentials for the site and, with the join token,
 * for the hub, writes them and the agent's configuration, and calls site_apply_name. Writes to the
 * directory join->out if it is set; otherwise uses the system paths, and enables and restarts the
 * systemd service. */
int site_host_install(struct site_join *join, struct tt_err *err) TT_MUST_USE;
/* Returns the URLs of the kubeconfig's servers, joined by `separator`. The caller frees them. */
char *site_server_urls(const struct tt_kubeconfig *config, const char *separator);

#endif
