/* The options of `tuttid server`, which are parsed and validated before anything starts.
 *
 * Ownership: strings point into argv or into the text of the --config file.
 * Thread: the main thread, at startup.
 * Errors: TT_EBADREQUEST, with the option's name and its valid values. */
#ifndef SERVER_SERVER_OPTIONS_H
#define SERVER_SERVER_OPTIONS_H

#include "base/cidr.h"
#include "base/log.h"
#include "base/options.h"
#include "reconciler/provider/sandbox.h"
#include "reconciler/terraform/install/options.h"
#include "server/backup/options.h"
#include "server/console.h"
#include "store/proposer.h"
#include "store/usage.h"

struct server_options {
    const char *name;                  /* must match the certificate */
    const char *data_dir;              /* required; need not exist before the first start */
    const char *api_listen;            /* host:port */
    const char *api_advertise;         /* host:port for clients and members; NULL: api_listen */
    const char *workflow_listen;       /* host:port of the Step Functions API, or NULL */
    const char *extra_listen_ip;       /* also serves both APIs, or NULL */
    const char *peer_listen;           /* host:port */
    const char *cert, *key, *ca;       /* required PEM files: certificate, key, trusted CAs */
    const char *ca_key;                /* NULL: cannot sign joins or renewals */
    const char *encryption_key;        /* root key file */
    const char *encryption_passphrase; /* passphrase file */
    const char *encryption_salt;       /* NULL: in the data directory */
    const char *bootstrap;             /* initial members: NAME=HOST:PORT,... */
    const char *pod_network_cidr;      /* a.b.c.d/n; parsed into `pods` */
    const char *egress;                /* hosts that workflows may call, or NULL */
    const char *providers;             /* directory of provider executables, or NULL */
    const char *provider_sandbox;      /* required or best-effort; parsed into `sandbox` */
    const char *controllers;           /* comma-separated: *, none, NAME or -NAME */
    const char *store_limit;           /* a size, or NULL; parsed into `store_limits` */
    const char *namespace_store_limit; /* a size, or NULL; parsed into `store_limits` */
    const char *audit_max_size;        /* a size, or NULL; parsed into `audit_size_max` */
    uint64_t audit_retention_days, audit_system_retention_days;
    const char *log_level;          /* parsed into `level` */
    uint64_t initial_level;         /* feature level of a new cluster; 0: the highest */
    uint64_t api_threads;           /* 0: server_default_threads */
    uint64_t member_id;             /* from --bootstrap; assigned by the cluster on join */
    const char *join;               /* https URLs of a running cluster to join */
    struct backup_options backup;   /* --backup-* */
    struct console_options console; /* --console-* */
    struct tt_option_file config;   /* its text is freed by server_options_fini */
    bool help;                      /* --help; no other field is valid */
    /* Derived from the options above. */
    char api_host[TT_ADDRESS_SIZE], peer_host[TT_ADDRESS_SIZE], workflow_host[TT_ADDRESS_SIZE];
    uint16_t api_port, peer_port, workflow_port; /* parsed from the listen addresses */
    struct tt_member initial[TT_MEMBERS_MAX];    /* from --bootstrap; IDs follow the list order */
    size_t initial_count;                        /* 0 without --bootstrap */
    struct tt_cidr pods;                         /* IP range for pods */
    struct tt_store_limits store_limits;         /* 0: derived from the memory */
    uint64_t audit_size_max;                     /* 0: derived from the disk */
    struct tt_sandbox sandbox;                   /* confines providers */
    struct tt_install_options install;           /* of Terraform providers */
    char *resolved_providers;                    /* owns `providers` if the option was relative */
    enum tt_log_level level;
};

int server_options_parse(int argc, char **argv, struct server_options *ret,
                         struct tt_err *err) TT_MUST_USE;
/* Frees the memory that `options` owns, which invalidates its strings. */
void server_options_fini(struct server_options *options);
void server_options_help(struct tt_buf *buf);

#endif
