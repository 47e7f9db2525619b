/* Starts containerd and the server in parallel, then the agent, and stops them in reverse order.
 *
 * A node that cannot start is reported, and the cluster runs without it. A process that exits later
 * stops the whole cluster with its error. */
#include "agent/dev/dev.h"

#include <stdio.h>
#include <unistd.h>

#include "agent/dev/containerd.h"
#include "agent/dev/credentials.h"
#include "agent/dev/node.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/options.h"
#include "base/service.h"

enum {
    PORT_MAX = 65536 - DEV_PORT_COUNT,
    POLL_MS = 20,
    IDLE_MS = 1000,
    START_TIMEOUT_MS = 60000,
    HELP_MAX = 8192,
    OPTION_COUNT = 10,
};

struct options {
    const char *data_dir, *providers, *provider_sandbox, *egress; /* NULL: not given */
    const char *provider_allow, *provider_mirror;                 /* NULL: not given */
    const char *log_level;
    uint64_t port; /* 0: the first free one */
    bool disable_agent, help;
};

struct dev {
    struct options options;
    struct dev_state state;
    struct dev_node node;
    struct dev_process server, containerd, agent;
    struct tt_err no_node; /* why the node is not open */
};

static void print_help(const struct tt_option_set *set)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, HELP_MAX);
    tt_options_help(set, &text);
    (void)printf("Usage: tuttid dev [OPTIONS]\n\n"
                 "Run a complete single-machine cluster for development.\n\n%s\n"
                 "Containers require root and containerd; everything else works without them.\n"
                 "Ctrl-C stops the cluster and its containers, and keeps the data directory.\n"
                 "See docs/guides/dev-cluster.md.\n",
                 text.ptr);
}

/* Parses the command line, and prints the help if it is requested. */
static int parse_options(int argc, char **argv, struct options *o, struct tt_err *err)
{
    const struct tt_option table[OPTION_COUNT] = {
        {"data-dir", 'd', TT_OPTION_STRING, &o->data_dir, "DIR",
         "Data directory (default: /var/lib/tutti-dev for root, otherwise "
         "~/.local/state/tutti/dev)"},
        {"port", 'p', TT_OPTION_U64, &o->port, "PORT",
         "Port of the API; the next three ports are also used (default: 6443, or the next free "
         "one)"},
        {"disable-agent", 0, TT_OPTION_FLAG, &o->disable_agent, NULL,
         "Run no node, and leave the host's network unchanged"},
        {"providers", 0, TT_OPTION_STRING, &o->providers, "DIR",
         "Directory of provider executables, as for \"tuttid server\" (default: none)"},
        {"provider-sandbox", 0, TT_OPTION_STRING, &o->provider_sandbox, "MODE",
         "required or best-effort, as for \"tuttid server\" (default: required)"},
        {"provider-allow", 0, TT_OPTION_STRING, &o->provider_allow, "SOURCES",
         "As for \"tuttid server\" (default without --provider-mirror: hashicorp/*)"},
        {"provider-mirror", 0, TT_OPTION_STRING, &o->provider_mirror, "LIST",
         "Mirrors of Terraform providers, as for \"tuttid server\" (default: direct)"},
        {"egress", 0, TT_OPTION_STRING, &o->egress, "HOSTS",
         "Comma-separated hosts that workflows and webhooks may call, as for \"tuttid server\" "
         "(default: none)"},
        {"log-level", 0, TT_OPTION_STRING, &o->log_level, "LEVEL",
         "Log level: debug, info, warn or error (default: info)"},
        {"help", 'h', TT_OPTION_FLAG, &o->help, NULL, "Show this help"},
    };
    const struct tt_option_set set = {table, OPTION_COUNT};
    struct tt_option_file no_file = {.path = NULL};
    enum tt_log_level level;
    o->log_level = "info";
    int r = tt_options_parse_daemon(&set, 0, argc, argv, &no_file, err);
    if (r != TT_OK) {
        return r;
    }
    if (o->port > PORT_MAX) {
        return TT_FAIL(err, TT_EBADREQUEST, "--port must be at most %d", PORT_MAX);
    }
    if (!tt_log_level_parse(tt_str_c(o->log_level), &level)) {
        return TT_FAIL(err, TT_EBADREQUEST, "--log-level must be debug, info, warn or error");
    }
    if (o->providers != NULL && access(o->providers, X_OK) != 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "--providers: cannot access %s", o->providers);
    }
    if (o->help) {
        print_help(&set);
    }
    return TT_OK;
}

/* ---- processes ---- */

static int check_node(struct dev *dev, struct tt_err *err)
{
    int r = dev_process_check(&dev->state, &dev->containerd, err);
    if (r != TT_OK) {
        return r;
    }
    r = dev_process_check(&dev->state, &dev->agent, err);
    return r != TT_OK ? r : dev_process_check(&dev->state, &dev->node.init, err);
}

static int check_server(struct dev *dev, struct tt_err *err)
{
    return dev_process_check(&dev->state, &dev->server, err);
}

/* Repeats `step` until it succeeds, or until `check` reports that a process has exited. */
static int retry(struct dev *dev, int (*step)(const struct dev_state *, struct tt_err *),
                 int (*check)(struct dev *, struct tt_err *), struct tt_err *err)
{
    uint64_t deadline_ms = tt_clock_ms(tt_clock_real()) + START_TIMEOUT_MS;
    for (;;) {
        int r = step(&dev->state, err);
        if (r == TT_OK || r == TT_ECANCELED) {
            return r;
        }
        if (tt_clock_ms(tt_clock_real()) > deadline_ms) {
            return TT_WRAP(err, r, "not ready after %d s (see %s/logs)", START_TIMEOUT_MS / 1000,
                           dev->state.dir);
        }
        tt_err_init(err);
        r = dev_wait(POLL_MS);
        if (r != TT_OK) {
            return r;
        }
        r = check(dev, err);
        if (r != TT_OK) {
            return r;
        }
    }
}

static int start_server(struct dev *dev, struct tt_err *err)
{
    const struct dev_state *s = &dev->state;
    const char *peer = dev_address(s, DEV_LOOPBACK, DEV_PORT_PEER);
    const char *const options[][2] = {
        {"name", DEV_NAME},
        {"data-dir", dev_path(s, "server")},
        {"api-listen", dev_address(s, DEV_LOOPBACK, DEV_PORT_API)},
        {"workflow-listen", dev_address(s, DEV_LOOPBACK, DEV_PORT_WORKFLOW)},
        {"extra-listen-ip", dev->node.is_open ? DEV_NODE_IP : NULL},
        {"peer-listen", peer},
        {"bootstrap", dev_format(s, DEV_NAME "=%s", peer)},
        {"ca", dev_path(s, "ca.crt")},
        {"ca-key", dev_path(s, "pki/ca.key")},
        {"cert", dev_path(s, "pki/server.crt")},
        {"key", dev_path(s, "pki/server.key")},
        {"encryption-key", dev_path(s, "pki/seal.key")},
        {"pod-network-cidr", DEV_POD_CIDR},
        {"providers", dev->options.providers},
        {"provider-sandbox", dev->options.provider_sandbox},
        {"provider-allow", dev->options.provider_allow || dev->options.provider_mirror
                               ? dev->options.provider_allow
                               : "hashicorp/*"},
        {"provider-mirror", dev->options.provider_mirror},
        {"egress", dev->options.egress},
        {"log-level", dev->options.log_level},
    };
    enum { COUNT = sizeof options / sizeof options[0] };
    const char *argv[COUNT + 3] = {dev_format(s, "%s/tuttid", s->programs), "server"};
    size_t argc = 2;
    for (size_t i = 0; i < COUNT; i++) {
        if (options[i][1] != NULL) {
            argv[argc++] = dev_format(s, "--%s=%s", options[i][0], options[i][1]);
        }
    }
    return dev_process_start(s, &dev->server, 0, argv, err);
}

static int wait_until_node_is_ready(const struct dev_state *state, struct tt_err *err)
{
    int r = dev_containerd_check_cni(state, err); /* the condition may date from the last run */
    if (r != TT_OK) {
        return r;
    }
    const char *node = "node/" DEV_NAME;
    return dev_tuttictl(state, DEV_ARGV("wait", node, "--for=condition=Ready", "--timeout=5s"),
                        NULL, NULL, err);
}

static int start_agent(struct dev *dev, struct tt_err *err)
{
    const struct dev_state *s = &dev->state;
    int r = retry(dev, dev_containerd_import_pause, check_node, err);
    if (r != TT_OK) {
        return r;
    }
    r = dev_process_start(
        s, &dev->agent, dev->node.init.pid,
        DEV_ARGV(dev_format(s, "%s/tutti-node", s->programs), "agent", "--name", DEV_NAME,
                 "--data-dir", dev_path(s, "agent"), "--server",
                 dev_format(s, "https://%s", dev_address(s, DEV_NODE_IP, DEV_PORT_API)), "--listen",
                 dev_address(s, DEV_NODE_IP, DEV_PORT_AGENT), "--ca", dev_path(s, "ca.crt"),
                 "--cert", dev_path(s, "pki/agent.crt"), "--key", dev_path(s, "pki/agent.key"),
                 "--runtime-endpoint", dev_format(s, "unix://%s/" DEV_CONTAINERD_SOCKET, s->dir),
                 "--volume-namespace-share", "0", /* reserves no space on a workstation */
                 "--ingress-listen", DEV_NODE_IP, "--log-level", dev->options.log_level),
        err);
    return r != TT_OK ? r : retry(dev, wait_until_node_is_ready, check_node, err);
}

static void stop_node(struct dev *dev)
{
    dev_process_stop(&dev->agent);
    dev_process_stop(&dev->containerd);
    dev_node_close(&dev->state, &dev->node);
}

/* Starts containerd if this machine can run a node, and otherwise records the reason. */
static void open_node(struct dev *dev)
{
    if (dev->options.disable_agent) {
        TT_IGNORE(TT_FAIL(&dev->no_node, TT_EUNAVAILABLE, "--disable-agent is set"));
    } else if (dev_node_open(&dev->state, &dev->node, &dev->no_node) == TT_OK &&
               dev_containerd_start(&dev->state, &dev->containerd, dev->node.init.pid,
                                    &dev->no_node) != TT_OK) {
        stop_node(dev);
    }
}

static int start(struct dev *dev, struct tt_err *err)
{
    int r = dev_state_select_ports(&dev->state, (unsigned)dev->options.port, err);
    if (r != TT_OK) {
        return r;
    }
    open_node(dev);
    r = dev_credentials_issue(&dev->state, err);
    if (r != TT_OK) {
        return r;
    }
    r = start_server(dev, err);
    if (r != TT_OK) {
        return r;
    }
    r = retry(dev, dev_credentials_write_aws, check_server, err);
    if (r != TT_OK || !dev->node.is_open) {
        return r;
    }
    r = start_agent(dev, &dev->no_node);
    if (r != TT_OK) {
        stop_node(dev);
    }
    return r == TT_ECANCELED ? r : check_server(dev, err);
}

/* ---- output ---- */

static void print_node_steps(const struct dev_state *s)
{
    (void)printf("\nImages are pulled from their registries. To import a local one:\n\n"
                 "  docker save IMAGE | %sctr -a %s -n k8s.io images import --no-unpack -\n",
                 dev_invoking_user() != geteuid() ? "sudo " : "",
                 dev_quote(s, dev_path(s, DEV_CONTAINERD_SOCKET)));
    if (dev_network_is_firewalled()) {
        (void)printf("\nWarning: the host's firewall drops forwarded packets, so pods cannot reach "
                     "each other. To allow them:\n\n"
                     "  sudo iptables -A FORWARD -i tutti+ -j ACCEPT\n"
                     "  sudo iptables -A FORWARD -o tutti+ -j ACCEPT\n");
    }
}

static void print_ready(const struct dev *dev, uint64_t elapsed_ms)
{
    const struct dev_state *s = &dev->state;
    const char *tuttictl = dev_has_program(s, "tuttictl")
                               ? "tuttictl"
                               : dev_quote(s, dev_format(s, "%s/tuttictl", s->programs));
    char reason[2048];
    (void)printf("The development cluster is ready (%.1f s).\n\n"
                 "  Kubernetes API   https://%s\n"
                 "  Step Functions   https://%s\n"
                 "  Node             %s\n"
                 "  Data and logs    %s\n",
                 (double)elapsed_ms / 1000, dev_address(s, DEV_LOOPBACK, DEV_PORT_API),
                 dev_address(s, DEV_LOOPBACK, DEV_PORT_WORKFLOW),
                 dev->node.is_open ? DEV_NAME " (" DEV_NODE_IP ")" : "none", s->dir);
    if (!dev->node.is_open) {
        (void)tt_err_format(&dev->no_node, reason, sizeof reason);
        (void)printf("\nContainers are disabled: %s.\n"
                     "Pods stay Pending. Stacks, workflows and the rest of the API work.\n",
                     reason);
    }
    (void)printf("\nIn another terminal, try:\n\n"
                 "  export KUBECONFIG=%s\n"
                 "  %s get %s   # or kubectl\n"
                 "  %s console   # opens the web console\n"
                 "  . %s\n"
                 "  aws stepfunctions list-state-machines\n",
                 dev_quote(s, dev_path(s, "admin.kubeconfig")), tuttictl,
                 dev->node.is_open ? "nodes" : "namespaces", tuttictl,
                 dev_quote(s, dev_path(s, "aws.env")));
    if (dev->node.is_open) {
        print_node_steps(s);
    }
    (void)printf("\nPress Ctrl-C to stop the cluster. Its data is kept for the next start.\n");
    (void)fflush(stdout);
}

/* Starts the cluster and supervises it. Returns TT_ECANCELED after a stop signal. */
static int supervise(struct dev *dev, struct tt_err *err)
{
    uint64_t start_ms = tt_clock_ms(tt_clock_real());
    int r = dev_state_open(&dev->state, dev->options.data_dir, err);
    if (r != TT_OK) {
        return r;
    }
    dev_signals_block();
    r = start(dev, err);
    if (r != TT_OK) {
        return r;
    }
    print_ready(dev, tt_clock_ms(tt_clock_real()) - start_ms);
    tt_service_notify("READY=1");
    while (dev_wait(IDLE_MS) == TT_OK) {
        r = check_server(dev, err);
        if (r != TT_OK) {
            return r;
        }
        r = check_node(dev, err);
        if (r != TT_OK) {
            return r;
        }
    }
    return TT_ECANCELED;
}

int dev_run(int argc, char **argv, struct tt_err *err)
{
    TT_AUTO_FREE struct dev *dev = TT_NEW(struct dev);
    dev->server.name = "server";
    dev->containerd.name = "containerd";
    dev->agent.name = "agent";
    tt_err_init(&dev->no_node);
    int r = parse_options(argc, argv, &dev->options, err);
    if (r != TT_OK || dev->options.help) {
        return r;
    }
    r = supervise(dev, err);
    if (r == TT_ECANCELED) {
        (void)printf("\nStopping the cluster.\n");
        (void)fflush(stdout);
    }
    stop_node(dev);
    dev_process_stop(&dev->server);
    dev_state_close(&dev->state);
    return r == TT_ECANCELED ? TT_OK : r;
}
