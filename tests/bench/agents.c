/* agents: simulates many nodes in one process.
 *
 *   agents --endpoint 127.0.0.1:6443[,...] --ca FILE --ca-key FILE --dir DIR [--count N]
 *
 * Each node has its own certificate, connection and watches, and uses the real agent code for its
 * Node object, lease and pod status (agent/node.c, agent/pod/status.c). Only the container runtime
 * is simulated: a bound pod runs immediately.
 *
 * Each line on standard input is a command. "ready" marks the runtimes of all nodes as available;
 * until then the nodes are not ready. "report" prints one JSON line with the counts since the start
 * and the latencies since the last report. At end of input the process exits without cleanup, like
 * a machine that is powered off. Latency is measured from a pod's mark (load.h), the scheduled time
 * of its creation, to the arrival of its event.
 *
 * Ownership: struct agents owns everything until the process exits.
 * Thread: single-threaded. */
#include <errno.h>
#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <unistd.h>

#include "agent/devices/devices.h"
#include "agent/node.h"
#include "agent/pod/status.h"
#include "agent/request.h"
#include "api/client/informer.h"
#include "base/clock.h"
#include "base/json.h"
#include "base/loop.h"
#include "lib/tls/context.h"
#include "lib/tls/pki.h"
#include "tests/bench/load.h"

enum {
    COUNT_DEFAULT = 1000,
    COUNT_MAX = 10000,
    OPENING_MAX = 32,   /* concurrent connects; real nodes start staggered */
    FILES_PER_NODE = 2, /* one connection and one in reserve */
    FILES_RESERVED = 64,
    MAILBOX_MAX = 256,
    PATH_SIZE = 512,
    STATUS_MAX = 64 << 10,
    REPORT_MAX = 4096,
    /* A backlog of status updates is not a failure here: it shows up as pods that run late. */
    REPORT_TIMEOUT_MS = 120000,
    NODE_CORES = 64,
    NODE_PODS = 120,
};

struct agents;
struct sim_node {
    struct agents *agents;        /* borrowed */
    char name[32];                /* name in the Node object and the certificate */
    struct tt_api_client *client; /* owned */
    struct node *node;            /* owned: Node object and lease */
    struct tt_informer *pods;     /* owned: pods bound to this node */
    bool is_synced;               /* the initial pod list has arrived */
};
struct agents {
    struct tt_loop *loop;            /* owned; runs on the main thread */
    struct tt_kubeconfig kubeconfig; /* endpoints; the first one rotates per node */
    const char *ca_path;
    const char *ca_key_path;
    const char *dir;      /* certificate directory */
    struct tt_pki_ca *ca; /* owned */
    size_t count;
    size_t opened;             /* number of nodes started, in index order */
    struct sim_node *nodes;    /* owned */
    struct sync_limits limits; /* capacity of each node */
    uv_poll_t input;           /* standard input */
    struct load_hist hist;     /* pod latencies since the last report */
    uint64_t bound;            /* total pods received */
    uint64_t running;          /* total pods reported as running */
    uint64_t last_ns;          /* arrival time of the last pod */
    uint64_t errors;           /* total failed status updates */
    char first_error[200];     /* message of the first failure */
};

/* ---- pods ---- */

static void on_status_updated(void *ctx, int status, struct tt_str response,
                              const struct tt_err *err)
{
    struct agents *agents = ctx;
    (void)status;
    (void)response;
    if (err == NULL) {
        agents->running++;
        return;
    }
    if (agents->errors++ == 0) {
        tt_err_format(err, agents->first_error, sizeof agents->first_error);
    }
}

/* Writes the status patch for a pod whose containers are all running. */
static void write_running(const struct pod *pod, struct tt_buf *body)
{
    struct status_container known[POD_CONTAINERS_MAX] = {{.ready = false}};
    struct rt_container containers[POD_CONTAINERS_MAX];
    uint64_t now_ms = tt_clock_wall_ms(tt_clock_real());
    const struct rt_sandbox sandbox = {
        .id = pod->uid, .pod_uid = pod->uid, .ready = true, .ip = "10.0.0.1"};
    for (size_t i = 0; i < pod->container_count; i++) {
        known[i] = (struct status_container){.ready = true, .started = true};
        containers[i] = (struct rt_container){.id = pod->uid,
                                              .sandbox_id = pod->uid,
                                              .pod_uid = pod->uid,
                                              .name = pod->containers[i].name,
                                              .state = RT_RUNNING,
                                              .started_ms = (int64_t)now_ms,
                                              .reason = "",
                                              .message = "",
                                              .image_ref = pod->containers[i].image};
    }
    const struct status_input input = {.pod = pod,
                                       .observed = {.sandboxes = &sandbox,
                                                    .sandbox_count = 1,
                                                    .containers = containers,
                                                    .container_count = pod->container_count},
                                       .containers = known,
                                       .host_ip = "127.0.0.1",
                                       .previous = pod->status,
                                       .start_ms = now_ms,
                                       .now_ms = now_ms};
    tt_buf_printf(body, "{\"metadata\":{\"uid\":\"%s\"},\"status\":", pod->uid);
    status_write(&input, body);
    tt_buf_char(body, '}');
}

static void report_running(struct sim_node *node, struct tt_str json)
{
    struct pod *pod = NULL;
    struct tt_err err;
    TT_AUTO_BUF struct tt_buf body;
    tt_err_init(&err);
    tt_buf_init(&body, STATUS_MAX);
    int r = pod_new(json, &pod, &err);
    if (r == TT_OK) {
        write_running(pod, &body);
        const struct request request = {.method = "PATCH",
                                        .resource = &request_pods,
                                        .namespace = tt_str_c(pod->namespace),
                                        .name = tt_str_c(pod->name),
                                        .subresource = TT_STR("status"),
                                        .body = tt_buf_view(&body),
                                        .content_type = REQUEST_MERGE_PATCH,
                                        .timeout_ms = REPORT_TIMEOUT_MS,
                                        .done = on_status_updated,
                                        .ctx = node->agents};
        r = request_send(node->client, &request, &err);
    }
    if (r != TT_OK) {
        on_status_updated(node->agents, 0, TT_STR_NONE, &err);
    }
    pod_unref(pod);
}

static void pod_changed(void *ctx, enum tt_informer_change change,
                        const struct tt_informer_object *object)
{
    struct sim_node *node = ctx;
    struct agents *agents = node->agents;
    struct tt_str text = object->json;
    uint64_t due_ns;
    if (change != TT_INFORMER_ADDED) {
        return;
    }
    agents->last_ns = load_now();
    agents->bound++;
    if (load_mark_next(&text, &due_ns) && due_ns <= agents->last_ns) {
        load_hist_add(&agents->hist, agents->last_ns - due_ns);
    }
    report_running(node, object->json);
}

/* ---- nodes ---- */

static int open_client(struct sim_node *node, const char *cert_path, const char *key_path,
                       struct tt_err *err)
{
    const struct agents *agents = node->agents;
    struct tt_kubeconfig servers = agents->kubeconfig;
    size_t first = (size_t)(node - agents->nodes) % servers.endpoint_count;
    for (size_t i = 0; i < servers.endpoint_count; i++) {
        servers.endpoint[i] = agents->kubeconfig.endpoint[(first + i) % servers.endpoint_count];
    }
    const struct tt_tls_config tls = {
        .cert_path = cert_path, .key_path = key_path, .ca_path = agents->ca_path, .alpn = "h2"};
    struct tt_tls_context *context;
    int r = tt_tls_context_new(&tls, &context, err);
    if (r != TT_OK) {
        return r;
    }
    const struct tt_api_client_config config = {
        .loop = agents->loop, .kubeconfig = &servers, .tls = context, .user_agent = "tuttid-agent"};
    r = tt_api_client_new(&config, &node->client, err);
    tt_tls_context_unref(context);
    return r;
}

static void open_next(struct agents *agents);

static void pods_synced(void *ctx)
{
    struct sim_node *node = ctx;
    if (!node->is_synced) {
        node->is_synced = true;
        open_next(node->agents);
    }
}

static int open_watches(struct sim_node *node, struct tt_err *err)
{
    struct agents *agents = node->agents;
    char selector[64];
    /* The devices have no plugins, and live until the process exits. */
    const struct node_config config = {.loop = agents->loop,
                                       .client = node->client,
                                       .clock = tt_clock_real(),
                                       .name = node->name,
                                       .address = "127.0.0.1",
                                       .port = 1, /* unused: logs are never requested */
                                       .root = agents->dir,
                                       .devices = devices_new(agents->loop, agents->dir, ""),
                                       .capacity = agents->limits,
                                       .limits = agents->limits};
    node->node = node_new(&config);
    int size = snprintf(selector, sizeof selector, "spec.nodeName=%s", node->name);
    const struct tt_informer_config pods = {.loop = agents->loop,
                                            .client = node->client,
                                            .resource = request_pods,
                                            .field_selector = tt_str(selector, (size_t)size),
                                            .changed = pod_changed,
                                            .synced = pods_synced,
                                            .ctx = node};
    return tt_informer_new(&pods, &node->pods, err);
}

static int open_node(struct agents *agents, size_t index, struct tt_err *err)
{
    struct sim_node *node = &agents->nodes[index];
    char cert_path[PATH_SIZE];
    char key_path[PATH_SIZE];
    node->agents = agents;
    (void)snprintf(node->name, sizeof node->name, "node-%05zu", index);
    (void)snprintf(cert_path, sizeof cert_path, "%s/%s.crt", agents->dir, node->name);
    (void)snprintf(key_path, sizeof key_path, "%s/%s.key", agents->dir, node->name);
    const struct tt_pki_subject subject = {.role = TT_IDENTITY_AGENT, .name = node->name};
    int r = tt_pki_issue_files(agents->ca, &subject, tt_clock_wall_ms(tt_clock_real()), cert_path,
                               key_path, err);
    if (r == TT_OK) {
        r = open_client(node, cert_path, key_path, err);
    }
    return r == TT_OK ? open_watches(node, err) : r;
}

static void exit_with_error(const struct tt_err *err, int code)
{
    char text[512];
    tt_err_format(err, text, sizeof text);
    fprintf(stderr, "agents: %s\n", text);
    exit(tt_err_exit_code(code));
}

static void open_next(struct agents *agents)
{
    struct tt_err err;
    tt_err_init(&err);
    int r = agents->opened < agents->count ? open_node(agents, agents->opened++, &err) : TT_OK;
    if (r != TT_OK) {
        exit_with_error(&err, r);
    }
}

/* ---- commands ---- */

static void set_ready(struct agents *agents)
{
    for (size_t i = 0; i < agents->opened; i++) {
        node_runtime_condition(agents->nodes[i].node, true, "", "simulated://1");
    }
}

static double ms(uint64_t ns)
{
    return (double)ns / 1e6;
}

static void report(struct agents *agents)
{
    TT_AUTO_BUF struct tt_buf line;
    struct tt_json_writer w;
    tt_buf_init(&line, REPORT_MAX);
    tt_json_begin(&w, &line);
    tt_json_object(&w, NULL);
    tt_json_u64(&w, "bound", agents->bound);
    tt_json_u64(&w, "running", agents->running);
    tt_json_double(&w, "last_s", ms(agents->last_ns) / 1e3);
    tt_json_double(&w, "p50_ms", ms(load_hist_quantile(&agents->hist, 0.5)));
    tt_json_double(&w, "p99_ms", ms(load_hist_quantile(&agents->hist, 0.99)));
    tt_json_double(&w, "max_ms", ms(agents->hist.max_ns));
    tt_json_u64(&w, "errors", agents->errors);
    tt_json_c(&w, "first_error", agents->first_error);
    tt_json_object_end(&w);
    printf("%.*s\n", TT_STR_ARG(tt_buf_view(&line)));
    (void)fflush(stdout); /* fails only if the reader has exited */
    memset(&agents->hist, 0, sizeof agents->hist);
}

/* Reads commands from standard input. The sender waits for each response, if there is one, before
 * sending the next command. */
static void on_input(uv_poll_t *handle, int status, int events)
{
    struct agents *agents = handle->data;
    char bytes[256];
    (void)events;
    ssize_t size = status < 0 ? 0 : read(STDIN_FILENO, bytes, sizeof bytes);
    if (size <= 0) {
        exit(0);
    }
    struct tt_str rest = tt_str(bytes, (size_t)size);
    struct tt_str line;
    while (rest.len > 0 && tt_str_cut(&rest, '\n', &line)) {
        if (tt_str_eq(line, TT_STR("ready"))) {
            set_ready(agents);
        } else if (tt_str_eq(line, TT_STR("report"))) {
            report(agents);
        }
    }
}

/* ---- start ---- */

static void started(void *ctx)
{
    struct agents *agents = ctx;
    struct tt_err err;
    tt_err_init(&err);
    int r = uv_poll_init(tt_loop_uv(agents->loop), &agents->input, STDIN_FILENO);
    agents->input.data = agents;
    if (r == 0) {
        r = uv_poll_start(&agents->input, UV_READABLE, on_input);
    }
    if (r < 0) {
        exit_with_error(&err, TT_FAIL_UV(&err, r, "standard input"));
    }
    for (size_t i = 0; i < OPENING_MAX; i++) {
        open_next(agents);
    }
}

static int parse_endpoints(struct tt_str list, struct tt_kubeconfig *ret_config, struct tt_err *err)
{
    struct tt_str one;
    while (list.len > 0 && tt_str_cut(&list, ',', &one)) {
        char url[160];
        (void)snprintf(url, sizeof url, "https://%.*s", TT_STR_ARG(one));
        if (ret_config->endpoint_count == TT_ENDPOINTS_MAX) {
            return TT_FAIL(err, TT_EBADREQUEST, "too many endpoints");
        }
        int r = tt_endpoint_parse(tt_str_c(url), &ret_config->endpoint[ret_config->endpoint_count],
                                  err);
        if (r != TT_OK) {
            return r;
        }
        ret_config->endpoint_count++;
    }
    return TT_OK;
}

static int parse_option(struct agents *agents, int option, const char *value, struct tt_err *err)
{
    uint64_t count;
    switch (option) {
    case 'e':
        return parse_endpoints(tt_str_c(value), &agents->kubeconfig, err);
    case 'a':
        agents->ca_path = value;
        return TT_OK;
    case 'k':
        agents->ca_key_path = value;
        return TT_OK;
    case 'd':
        agents->dir = value;
        return TT_OK;
    case 'c':
        if (tt_str_to_u64(tt_str_c(value), &count) && count > 0 && count <= COUNT_MAX) {
            agents->count = (size_t)count;
            return TT_OK;
        }
        break;
    default:
        break;
    }
    return TT_FAIL(err, TT_EBADREQUEST, "invalid option; see the usage in tests/bench/agents.c");
}

static int parse_options(struct agents *agents, int argc, char **argv, struct tt_err *err)
{
    static const struct option longs[] = {
        {"endpoint", required_argument, NULL, 'e'}, {"ca", required_argument, NULL, 'a'},
        {"ca-key", required_argument, NULL, 'k'},   {"dir", required_argument, NULL, 'd'},
        {"count", required_argument, NULL, 'c'},    {NULL, 0, NULL, 0}};
    int r = TT_OK;
    int c;
    agents->count = COUNT_DEFAULT;
    while (r == TT_OK && (c = getopt_long(argc, argv, "", longs, NULL)) != -1) {
        r = parse_option(agents, c, optarg, err);
    }
    if (r == TT_OK && (agents->kubeconfig.endpoint_count == 0 || agents->ca_path == NULL ||
                       agents->ca_key_path == NULL || agents->dir == NULL)) {
        r = TT_FAIL(err, TT_EBADREQUEST, "--endpoint, --ca, --ca-key and --dir are required");
    }
    return r;
}

static int raise_file_limit(size_t count, struct tt_err *err)
{
    struct rlimit limit;
    rlim_t required = FILES_RESERVED + FILES_PER_NODE * (rlim_t)count;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0) {
        return TT_FAIL_ERRNO(err, errno, "read the open file limit");
    }
    if (limit.rlim_cur < required) {
        limit.rlim_cur = required < limit.rlim_max ? required : limit.rlim_max;
        if (setrlimit(RLIMIT_NOFILE, &limit) != 0) {
            return TT_FAIL_ERRNO(err, errno, "raise the open file limit");
        }
    }
    return TT_OK;
}

static int run(struct agents *agents, int argc, char **argv, struct tt_err *err)
{
    agents->limits = (struct sync_limits){.cpu_milli = NODE_CORES * INT64_C(1000),
                                          .memory = NODE_CORES * (INT64_C(4) << 30),
                                          .pods = NODE_PODS};
    int r = parse_options(agents, argc, argv, err);
    if (r == TT_OK) {
        r = raise_file_limit(agents->count, err);
    }
    if (r == TT_OK) {
        r = tt_pki_ca_load(agents->ca_path, agents->ca_key_path, &agents->ca, err);
    }
    agents->nodes = tt_xcalloc(agents->count, sizeof *agents->nodes);
    const struct tt_loop_config config = {
        .name = "agents", .mailbox_max = MAILBOX_MAX, .on_start = started, .ctx = agents};
    agents->loop = r == TT_OK ? tt_loop_new(&config, err) : NULL;
    if (agents->loop == NULL) {
        return r != TT_OK ? r : TT_EINTERNAL;
    }
    tt_loop_run_here(agents->loop); /* until standard input is closed */
    return TT_OK;
}

int main(int argc, char **argv)
{
    struct tt_err err;
    tt_err_init(&err);
    struct agents *agents = TT_NEW(struct agents);
    int r = run(agents, argc, argv, &err);
    if (r < 0) {
        exit_with_error(&err, r);
    }
    return 0;
}
