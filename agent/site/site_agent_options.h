/* The command line of `tuttid site`.
 *
 * Ownership: strings are argv's or the option file's; link_options_free frees that. Thread: one.
 * Errors: TT_EBADREQUEST, worded for people. */
#ifndef AGENT_SITE_SITE_AGENT_OPTIONS_H
#define AGENT_SITE_SITE_AGENT_OPTIONS_H

#include "agent/identity.h"
#include "base/log.h"
#include "base/options.h"

/* Reports come more often: only a connection that lacks even these is asked whether it lives. */
enum { LINK_KEEPALIVE_MS = 15000 };
/* One of the two clusters, and who the link is there. */
struct link_side {
    const char *servers;                           /* comma list of URLs */
    const char *pki;                               /* directory of NAME.crt, NAME.key and ca.crt */
    const char *name;                              /* of the certificate */
    struct tt_endpoint endpoint[TT_ENDPOINTS_MAX]; /* servers, parsed */
    uint32_t endpoint_count;                       /* at least 1 */
    char cert_path[512], key_path[512], ca_path[512]; /* in pki */
    struct identity_files files;                      /* names these paths */
};
struct link_options {
    struct link_side home;        /* where the site reports to; its name is the site's */
    struct link_side here;        /* the cluster that the link stands in; a user there */
    const char *log_level;        /* the name of `level` */
    enum tt_log_level level;      /* log_level, parsed */
    struct tt_option_file config; /* more options */
    bool help;                    /* asked for: nothing else is checked */
};

/* ret stays where it is: it points into itself. */
int link_options_parse(int argc, char **argv, struct link_options *ret,
                       struct tt_err *err) TT_MUST_USE;
void link_options_free(struct link_options *options); /* allocated; after their last use */
void link_options_help(struct tt_buf *buf);

#endif
