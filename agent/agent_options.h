/* Options of `tuttid agent`, parsed and validated before anything starts.
 *
 * Ownership: strings point into argv or into the contents of the --config file.
 * Thread: startup only.
 * Errors: TT_EBADREQUEST, naming the option and its valid values. */
#ifndef AGENT_AGENT_OPTIONS_H
#define AGENT_AGENT_OPTIONS_H

#include "agent/eviction/thresholds.h"
#include "api/client/kubeconfig.h"
#include "base/log.h"
#include "base/options.h"

struct agent_options {
    const char *name;             /* node name; must match the certificate */
    const char *server;           /* comma-separated server URLs */
    const char *kubeconfig;       /* alternative source of server URLs */
    const char *cert, *key, *ca;  /* paths; NULL = default names in data_dir */
    const char *token_file;       /* join token used to obtain cert, key and ca */
    const char *data_dir;         /* required; created if missing */
    const char *runtime_endpoint; /* unix:// URL of the CRI socket */
    const char *listen;           /* host:port of the log server */
    const char *advertise;        /* advertised address; NULL = host of listen */
    const char *node_labels;      /* a=b,c=d */
    const char *unsafe_sysctls;   /* allowed, e.g. kernel.msg*,net.core.somaxconn */
    const char *kernel_limits;    /* "raise", "keep" or NULL */
    bool raises_limits;           /* kernel_limits with its default applied */
    bool has_seccomp_default;     /* containers without a profile get a default */
    const char *pod_network;      /* "tutti", or "runtime" for its own CNI setup */
    const char *ingress_listen;   /* IPv4 address of HAProxy, or "none" */
    uint64_t pids_limit;          /* per container; 0 = unlimited */
    const char *eviction_hard, *system_reserved, *transition_period, *image_age;
    const char *log_dir;           /* where logs are published; "" = nowhere */
    const char *device_plugin_dir; /* "" = no device plugins */
    uint64_t shutdown_s;           /* for all pods; 0 = a shutdown leaves them running */
    uint64_t shutdown_critical_s;  /* the part of it that is reserved for critical pods */
    const char *log_level;
    struct tt_option_file config; /* --config file; freed by agent_options_free */
    bool help;                    /* if set, the fields below are not filled in */
    /* Derived from the options above: */
    struct tt_endpoint endpoint[TT_ENDPOINTS_MAX];
    uint32_t endpoint_count; /* at least 1; from server, then kubeconfig */
    char listen_host[128];
    uint16_t listen_port;
    char address[128]; /* advertised address */
    char root[400];    /* absolute path of data_dir, which exists */
    /* Paths as given, or agent.crt, agent.key and ca.crt in root. */
    char cert_path[512], key_path[512], ca_path[512];
    struct eviction_options eviction;
    enum tt_log_level level; /* parsed log_level */
};

/* Parses a comma-separated list of URLs and appends them to `endpoints`, advancing *count. Fails if
 * a URL is invalid or the total exceeds TT_ENDPOINTS_MAX. `option` is the option name used in error
 * messages. */
int agent_servers_parse(const char *list, const char *option, struct tt_endpoint *endpoints,
                        uint32_t *count, struct tt_err *err) TT_MUST_USE;
/* Parses and validates the options, and creates the data directory if it is missing. With --help,
 * sets ret->help and does neither the validation nor the creation. */
int agent_options_parse(int argc, char **argv, struct agent_options *ret,
                        struct tt_err *err) TT_MUST_USE;
/* Frees what the options own, and `options` itself, which must be heap-allocated and not NULL. */
void agent_options_free(struct agent_options *options);
void agent_options_help(struct tt_buf *buf);

#endif
