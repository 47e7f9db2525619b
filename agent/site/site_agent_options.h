/* Options of `tuttid site`.
 *
 * Ownership: strings point into argv or the --config file, which site_options_free frees.
 * Thread: a single thread.
 * Errors: TT_EBADREQUEST with a message for the user. */
#ifndef AGENT_SITE_SITE_AGENT_OPTIONS_H
#define AGENT_SITE_SITE_AGENT_OPTIONS_H

#include "agent/identity.h"
#include "base/log.h"
#include "base/options.h"

/* Longer than the heartbeat interval, so only connections that carry no heartbeats are pinged. */
enum { SITE_KEEPALIVE_MS = 15000 };
/* One of the two clusters, and the site agent's identity there. */
struct site_side {
    const char *servers;                           /* comma-separated URLs */
    const char *pki;                               /* directory of NAME.crt, NAME.key and ca.crt */
    const char *name;                              /* name in the certificate */
    struct tt_endpoint endpoint[TT_ENDPOINTS_MAX]; /* parsed servers */
    uint32_t endpoint_count;                       /* 0 with a kubeconfig */
    char cert_path[512], key_path[512], ca_path[512]; /* files in pki */
    struct identity_files files;                      /* points to the paths above */
};
struct site_options {
    struct site_side hub;   /* its name is the site's name */
    struct site_side local; /* its name is the local user's name */
    /* Alternatives to the servers and certificate in `local`: */
    const char *kubeconfig, *context; /* may be NULL */
    bool in_cluster;
    const char *hub_secret; /* NAMESPACE/NAME; may be NULL */
    const char *log_level;
    enum tt_log_level level;      /* parsed log_level */
    struct tt_option_file config; /* --config file */
    bool help;                    /* if set, nothing else is validated */
};

/* Parses and validates the options. With --help, sets ret->help and skips validation. *ret points
 * into itself and must not be moved. */
int site_options_parse(int argc, char **argv, struct site_options *ret,
                       struct tt_err *err) TT_MUST_USE;
/* Frees what the options own, and `options` itself, which must be heap-allocated and not NULL. */
void site_options_free(struct site_options *options);
void site_options_help(struct tt_buf *buf);

#endif
