/* Parses the command line of `tuttid agent`. The help text documents every default. */
#include "agent/agent_options.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/cidr.h"
#include "base/duration.h"
#include "base/file.h"
#include "base/host_port.h"

enum {
    OPTION_COUNT = 32,
    FIRST_COUNT = 16,
    SHUTDOWN_S = 30,
    SHUTDOWN_CRITICAL_S = 10,
    SHUTDOWN_S_MAX = 3600,
    PIDS_DEFAULT = 4096,
    PIDS_MAX = 4194304,
    COMMAND_ONLY = 2,
    DIR_MODE = 0700
};

#define SYSTEM_ROOT "/var/lib/tutti-agent"
#define PLUGIN_DIR  "/var/lib/kubelet/device-plugins"

/* Fills in the options that follow those of the node's identity and containers. */
static void fill_rest(struct agent_options *o, struct tt_option *table)
{
    const struct tt_option options[OPTION_COUNT - FIRST_COUNT] = {
        {"eviction-hard", 0, TT_OPTION_STRING, &o->eviction_hard, "SIGNAL<AMOUNT,…",
         "Thresholds below which pods are evicted, such as nodefs.available<10%; replaces all "
         "defaults (default: 100Mi of memory, and 10% or at most 1Gi of disk space)"},
        {"eviction-pressure-transition-period", 0, TT_OPTION_STRING, &o->transition_period,
         "DURATION",
         "Longest time for which a pressure condition or a namespace's backoff outlasts its cause "
         "(default: 5m)"},
        {"system-reserved", 0, TT_OPTION_STRING, &o->system_reserved, "RESOURCE=AMOUNT,…",
         "Amounts of cpu, memory and ephemeral-storage that pods cannot request (default: about "
         "1Gi of memory, at most 25%)"},
        {"image-gc-high-threshold", 0, TT_OPTION_U64, &o->eviction.image_high_percent, "PERCENT",
         "Disk usage above which unused images are removed (default: 85)"},
        {"image-gc-low-threshold", 0, TT_OPTION_U64, &o->eviction.image_low_percent, "PERCENT",
         "Disk usage at which the removal of images stops (default: 80)"},
        {"minimum-image-ttl-duration", 0, TT_OPTION_STRING, &o->image_age, "DURATION",
         "Time for which an image is kept after a container was created from it (default: 2m)"},
        {"volume-namespace-share", 0, TT_OPTION_U64, &o->eviction.volume_percent, "PERCENT",
         "Share of the available disk space that the persistent volumes of one namespace can "
         "reserve; 0 creates volumes as directories without any limit (default: 75)"},
        {"pod-network", 0, TT_OPTION_STRING, &o->pod_network, "MODE",
         "Pod network: tutti (built in) or runtime (as configured in the container runtime) "
         "(default: tutti)"},
        {"ingress-listen", 0, TT_OPTION_STRING, &o->ingress_listen, "ADDRESS",
         "IPv4 address on which to serve Ingresses at ports 80 and 443, or none (default: "
         "0.0.0.0)"},
        {"log-dir", 0, TT_OPTION_STRING, &o->log_dir, "DIR",
         "Publish container logs in DIR/pods and DIR/containers, or \"none\" (default: /var/log if "
         "--data-dir is " SYSTEM_ROOT ")"},
        {"device-plugin-dir", 0, TT_OPTION_STRING, &o->device_plugin_dir, "DIR",
         "Directory of device plugin sockets, or \"none\" (default: " PLUGIN_DIR
         " if --data-dir is " SYSTEM_ROOT ")"},
        {"shutdown-grace-period", 0, TT_OPTION_U64, &o->shutdown_s, "SECONDS",
         "Time for all pods to terminate when the node shuts down; 0 disables it (default: 30)"},
        {"shutdown-grace-period-critical-pods", 0, TT_OPTION_U64, &o->shutdown_critical_s,
         "SECONDS", "Part of that time reserved for critical pods (default: 10)"},
        {"log-level", 0, TT_OPTION_STRING, &o->log_level, "LEVEL",
         "Log level: debug, info, warn or error (default: info)"},
        {"config", 0, TT_OPTION_STRING, &o->config.path, "FILE",
         "Configuration file with \"name = value\" lines; command-line options take precedence"},
        {"help", 'h', TT_OPTION_FLAG, &o->help, NULL, "Show this help"},
    };
    memcpy(table, options, sizeof options);
}

static void fill_table(struct agent_options *o, struct tt_option table[OPTION_COUNT])
{
    const struct tt_option options[FIRST_COUNT] = {
        {"name", 'n', TT_OPTION_STRING, &o->name, "NAME", "Name of this node (required)"},
        {"server", 's', TT_OPTION_STRING, &o->server, "URL,…",
         "Comma-separated server URLs, tried in order"},
        {"kubeconfig", 0, TT_OPTION_STRING, &o->kubeconfig, "FILE",
         "Read the server URLs from this kubeconfig instead of --server"},
        {"cert", 0, TT_OPTION_STRING, &o->cert, "FILE",
         "Certificate of this node (default: agent.crt in --data-dir)"},
        {"key", 0, TT_OPTION_STRING, &o->key, "FILE",
         "Private key of this node (default: agent.key in --data-dir)"},
        {"ca", 0, TT_OPTION_STRING, &o->ca, "FILE",
         "Trusted CA certificates (default: ca.crt in --data-dir)"},
        {"token-file", 0, TT_OPTION_STRING, &o->token_file, "FILE",
         "File with a join token, used to obtain a certificate and key if no valid pair exists"},
        {"data-dir", 'd', TT_OPTION_STRING, &o->data_dir, "DIR",
         "Directory for volumes, logs and certificates (required)"},
        {"runtime-endpoint", 0, TT_OPTION_STRING, &o->runtime_endpoint, "URL",
         "CRI socket of the container runtime (default: unix:///run/containerd/containerd.sock)"},
        {"listen", 0, TT_OPTION_STRING, &o->listen, "HOST:PORT",
         "Listen address of the log server (default: 127.0.0.1:10250)"},
        {"advertise", 0, TT_OPTION_STRING, &o->advertise, "HOST",
         "Address advertised to the servers (default: the host of --listen)"},
        {"node-labels", 0, TT_OPTION_STRING, &o->node_labels, "KEY=VALUE,…",
         "Labels to set when registering the Node"},
        {"allowed-unsafe-sysctls", 0, TT_OPTION_STRING, &o->unsafe_sysctls, "NAME,…",
         "Unsafe sysctls that pods may set, such as kernel.msg*"},
        {"seccomp-default", 0, TT_OPTION_FLAG, &o->has_seccomp_default, NULL,
         "Apply a default seccomp profile to containers that set none (default: true)"},
        {"kernel-limits", 0, TT_OPTION_STRING, &o->kernel_limits, "raise|keep",
         "Whether to raise the kernel limits that pods share (default: raise if --data-dir "
         "is " SYSTEM_ROOT ")"},
        {"container-pids-limit", 0, TT_OPTION_U64, &o->pids_limit, "COUNT",
         "Maximum number of processes and threads per container; 0 is unlimited (default: 4096)"},
    };
    memcpy(table, options, sizeof options);
    fill_rest(o, table + FIRST_COUNT);
}

void agent_options_help(struct tt_buf *buf)
{
    struct agent_options none = {.name = NULL};
    struct tt_option table[OPTION_COUNT];
    fill_table(&none, table);
    tt_buf_c(buf, "Usage: tuttid agent [OPTIONS]\n\n"
                  "Run the pods bound to this node through a CRI container runtime.\n\n");
    const struct tt_option_set set = {table, OPTION_COUNT};
    tt_options_help(&set, buf);
    tt_buf_c(buf,
             "\nObtain a certificate with \"tuttictl pki issue agent NAME\", or pass a join token\n"
             "with --token-file. The certificate is renewed before it expires.\n"
             "SIGTERM stops the agent and leaves the containers running. SIGUSR1 first\n"
             "terminates the pods, for a shutdown of the node.\n");
}

static int add_endpoint(struct tt_endpoint *endpoints, uint32_t *count,
                        const struct tt_endpoint *endpoint, struct tt_err *err)
{
    if (*count == TT_ENDPOINTS_MAX) {
        return TT_FAIL(err, TT_EBADREQUEST, "at most %d servers are allowed", TT_ENDPOINTS_MAX);
    }
    endpoints[(*count)++] = *endpoint;
    return TT_OK;
}

int agent_servers_parse(const char *list, const char *option, struct tt_endpoint *endpoints,
                        uint32_t *count, struct tt_err *err)
{
    struct tt_str rest = tt_str_c(list);
    struct tt_str url;
    while (rest.len > 0 && tt_str_cut(&rest, ',', &url)) {
        struct tt_endpoint endpoint;
        int r = tt_endpoint_parse(tt_str_trim(url), &endpoint, err);
        if (r == TT_OK) {
            r = add_endpoint(endpoints, count, &endpoint, err);
        }
        if (r != TT_OK) {
            return TT_WRAP(err, r, "%s %s", option, list);
        }
    }
    return TT_OK;
}

static int read_servers(struct agent_options *o, struct tt_err *err)
{
    int r = agent_servers_parse(o->server, "--server", o->endpoint, &o->endpoint_count, err);
    if (r != TT_OK) {
        return r;
    }
    if (o->kubeconfig != NULL) {
        TT_AUTO(tt_kubeconfig) config = NULL;
        r = tt_kubeconfig_load(o->kubeconfig, NULL, &config, err);
        if (r == TT_OK && config->path != NULL) {
            r = TT_FAIL(
                err, TT_EBADREQUEST,
                "the server URL must not have a path: an agent connects directly to the servers");
        }
        for (uint32_t i = 0; r == TT_OK && i < config->endpoint_count; i++) {
            r = add_endpoint(o->endpoint, &o->endpoint_count, &config->endpoint[i], err);
        }
        if (r != TT_OK) {
            return TT_WRAP(err, r, "--kubeconfig %s", o->kubeconfig);
        }
    }
    return o->endpoint_count > 0
               ? TT_OK
               : TT_FAIL(err, TT_EBADREQUEST, "--server is required: see tuttid agent --help");
}

static void choose_path(char *out, size_t out_size, const char *given, const char *root,
                        const char *name)
{
    if (given != NULL) {
        (void)snprintf(out, out_size, "%s", given);
    } else {
        (void)snprintf(out, out_size, "%s/%s", root, name);
    }
}

static int read_paths(struct agent_options *o, struct tt_err *err)
{
    int r = tt_dir_create(o->data_dir, DIR_MODE, err);
    if (r != TT_OK) {
        return TT_WRAP(err, r, "--data-dir");
    }
    TT_AUTO_FREE char *absolute = NULL;
    char *resolved = realpath(o->data_dir, NULL);
    if (resolved == NULL) {
        return TT_FAIL_ERRNO(err, errno, "--data-dir %s", o->data_dir);
    }
    absolute = resolved;
    if (strlen(absolute) >= sizeof o->root) {
        return TT_FAIL(err, TT_EBADREQUEST, "--data-dir: the path is too long");
    }
    (void)snprintf(o->root, sizeof o->root, "%s", absolute);
    choose_path(o->cert_path, sizeof o->cert_path, o->cert, o->root, "agent.crt");
    choose_path(o->key_path, sizeof o->key_path, o->key, o->root, "agent.key");
    choose_path(o->ca_path, sizeof o->ca_path, o->ca, o->root, "ca.crt");
    return TT_OK;
}

static bool read_duration(const char *text, uint64_t *ret_ms)
{
    int64_t ns = 0;
    bool is_valid = tt_duration_parse(tt_str_c(text), &ns) && ns >= 0;
    *ret_ms = (uint64_t)ns / 1000000;
    return is_valid;
}

static int read_eviction(struct agent_options *o, struct tt_err *err)
{
    struct eviction_options *eviction = &o->eviction;
    int r = thresholds_parse(o->eviction_hard, eviction->hard, err);
    if (r != TT_OK) {
        return TT_WRAP(err, r, "--eviction-hard");
    }
    r = thresholds_parse_reserved(o->system_reserved, &eviction->reserved, err);
    if (r != TT_OK) {
        return TT_WRAP(err, r, "--system-reserved");
    }
    if (!read_duration(o->transition_period, &eviction->transition_ms)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "--eviction-pressure-transition-period must be a duration such as 5m");
    }
    if (!read_duration(o->image_age, &eviction->image_age_ms)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "--minimum-image-ttl-duration must be a duration such as 2m");
    }
    if (eviction->image_low_percent > eviction->image_high_percent ||
        eviction->image_high_percent > 100) {
        return TT_FAIL(
            err, TT_EBADREQUEST,
            "--image-gc-high-threshold must be between --image-gc-low-threshold and 100");
    }
    return eviction->volume_percent <= 100
               ? TT_OK
               : TT_FAIL(err, TT_EBADREQUEST, "--volume-namespace-share must be at most 100");
}

/* Resolves an optional directory. Only one agent per machine can use the standard one. */
static int choose_dir(const struct agent_options *o, const char **dir, const char *option,
                      const char *standard, struct tt_err *err)
{
    if (*dir == NULL) {
        *dir = strcmp(o->data_dir, SYSTEM_ROOT) == 0 ? standard : "";
    } else if (strcmp(*dir, "none") == 0) {
        *dir = "";
    } else if ((*dir)[0] != '/') {
        return TT_FAIL(err, TT_EBADREQUEST, "%s must be an absolute path or \"none\"", option);
    }
    return TT_OK;
}

static int check_host_options(struct agent_options *o, struct tt_err *err)
{
    if (o->pids_limit > PIDS_MAX) {
        return TT_FAIL(err, TT_EBADREQUEST, "--container-pids-limit must be at most %d", PIDS_MAX);
    }
    if (o->shutdown_s > SHUTDOWN_S_MAX ||
        (o->shutdown_s > 0 && o->shutdown_critical_s >= o->shutdown_s)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "--shutdown-grace-period must be at most %d and exceed "
                       "--shutdown-grace-period-critical-pods",
                       SHUTDOWN_S_MAX);
    }
    o->raises_limits = o->kernel_limits != NULL ? strcmp(o->kernel_limits, "raise") == 0
                                                : strcmp(o->data_dir, SYSTEM_ROOT) == 0;
    if (!o->raises_limits && o->kernel_limits != NULL && strcmp(o->kernel_limits, "keep") != 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "--kernel-limits must be raise or keep");
    }
    int r = choose_dir(o, &o->log_dir, "--log-dir", "/var/log", err);
    return r == TT_OK ? choose_dir(o, &o->device_plugin_dir, "--device-plugin-dir", PLUGIN_DIR, err)
                      : r;
}

static int check(struct agent_options *o, struct tt_err *err)
{
    if (o->name == NULL || o->data_dir == NULL) {
        return TT_FAIL(err, TT_EBADREQUEST, "--%s is required: see tuttid agent --help",
                       o->name == NULL ? "name" : "data-dir");
    }
    if (!tt_log_level_parse(tt_str_c(o->log_level), &o->level)) {
        return TT_FAIL(err, TT_EBADREQUEST, "--log-level must be debug, info, warn or error");
    }
    if (strcmp(o->pod_network, "tutti") != 0 && strcmp(o->pod_network, "runtime") != 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "--pod-network must be tutti or runtime");
    }
    uint32_t ip;
    if (strcmp(o->ingress_listen, "none") != 0 &&
        !tt_ipv4_parse(tt_str_c(o->ingress_listen), &ip)) {
        return TT_FAIL(err, TT_EBADREQUEST, "--ingress-listen must be an IPv4 address or none");
    }
    int r = tt_host_port(o->listen, o->listen_host, sizeof o->listen_host, &o->listen_port, err);
    if (r != TT_OK) {
        return TT_WRAP(err, r, "--listen");
    }
    const char *address = o->advertise != NULL ? o->advertise : o->listen_host;
    if (address[0] == '\0' || strlen(address) >= sizeof o->address) {
        return TT_FAIL(err, TT_EBADREQUEST, "--advertise must be 1 to %zu characters",
                       sizeof o->address - 1);
    }
    (void)snprintf(o->address, sizeof o->address, "%s", address);
    r = check_host_options(o, err);
    if (r == TT_OK) {
        r = read_servers(o, err);
    }
    return r == TT_OK ? read_paths(o, err) : r;
}

int agent_options_parse(int argc, char **argv, struct agent_options *ret, struct tt_err *err)
{
    struct agent_options *o = ret;
    *o = (struct agent_options){
        .listen = "127.0.0.1:10250",
        .runtime_endpoint = "unix:///run/containerd/containerd.sock",
        .pod_network = "tutti",
        .ingress_listen = "0.0.0.0",
        .has_seccomp_default = true,
        .pids_limit = PIDS_DEFAULT,
        .shutdown_s = SHUTDOWN_S,
        .shutdown_critical_s = SHUTDOWN_CRITICAL_S,
        .eviction_hard = THRESHOLDS_DEFAULT,
        .system_reserved = "",
        .transition_period = "5m",
        .image_age = "2m",
        .eviction = {.image_high_percent = 85, .image_low_percent = 80, .volume_percent = 75},
        .log_level = "info"};
    struct tt_option table[OPTION_COUNT];
    fill_table(o, table);
    const struct tt_option_set set = {table, OPTION_COUNT};
    int r = tt_options_parse_daemon(&set, COMMAND_ONLY, argc, argv, &o->config, err);
    if (r != TT_OK || o->help) {
        return r;
    }
    r = read_eviction(o, err);
    return r != TT_OK ? r : check(o, err);
}

void agent_options_free(struct agent_options *options)
{
    tt_buf_fini(&options->config.text);
    tt_free(options);
}
