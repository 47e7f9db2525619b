/* The Node goes from UNKNOWN to PRESENT when a POST creates it or finds that it exists, and back to
 * UNKNOWN when it is deleted. Status comparison ignores heartbeat times, so only meaningful
 * differences count as changes. The Lease is renewed by a merge patch without a resourceVersion: it
 * has a single writer, and a stale write is harmless. */
#include "agent/node.h"

#include <errno.h>
#include <stdio.h>
#include <sys/statvfs.h>
#include <sys/sysinfo.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "agent/devices/devices.h"
#include "agent/eviction/local_volumes.h"
#include "agent/node_lease.h"
#include "agent/request.h"
#include "api/client/informer.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/json.h"
#include "base/log.h"
#include "base/rng.h"
#include "base/version.h"
#include "lib/json/json.h"
#include "lib/tls/address.h"
#include "model/kinds/storage/volume.h"
#include "model/object/condition.h"

enum {
    RENEW_MS = 3000,
    RENEW_TIMEOUT_MS = 5000,
    STATUS_EVERY_MS = 300000,
    TICK_MS = 1000,
    VOLUMES_EVERY_MS = 10000,
    PODS_PER_NODE = 110,
    TEXT_MAX = 64 << 10,
    STATUS_MAX = 1 << 20,
};
#define ADDRESS_MISSING "AddressMissing"

static const struct pressure_text {
    const char *false_reason, *true_reason;
    const char *false_event, *true_event;
    const char *resource;
} pressure_texts[TT_PRESSURES] = {
    {"AgentHasSufficientMemory", "AgentHasInsufficientMemory", "NodeHasSufficientMemory",
     "NodeHasInsufficientMemory", "memory"},
    {"AgentHasNoDiskPressure", "AgentHasDiskPressure", "NodeHasNoDiskPressure",
     "NodeHasDiskPressure", "disk space"},
    {"AgentHasSufficientPID", "AgentHasInsufficientPID", "NodeHasSufficientPID",
     "NodeHasInsufficientPID", "process IDs"},
};
struct pressure_state {
    bool is_true;
    char message[192];
    uint64_t since_ms; /* wall time of the last transition */
};

struct node {
    struct node_config config; /* copy; its pointers are borrowed */
    struct utsname machine;    /* uname: kernel release, architecture */
    char os_image[128];        /* PRETTY_NAME in os-release; "" if unknown */
    char machine_id[64];       /* from /etc/machine-id; "" if unknown */
    char system_uuid[64];      /* from the firmware; "" if unknown */
    char boot_id[64];          /* "" if unknown */
    char uid[64];              /* Node UID; "" while unknown */
    char runtime_version[96];  /* "containerd://1.6.20"; "" while unknown */
    char runtime_reason[256];  /* why the runtime is not ready; "" if ready */
    bool runtime_ready;        /* Ready condition; initially false */
    bool is_shutting_down;     /* overrides runtime_ready */
    bool is_present;           /* the Node object exists */
    bool is_creating;          /* POST in flight */
    bool is_writing;           /* status PATCH in flight */
    bool is_renewing;          /* Lease request in flight */
    bool is_stale;             /* the stored status is out of date */
    bool is_closing;           /* freed once nothing is in flight */
    bool has_volumes;          /* the disk holds the data of a volume */
    uint64_t volumes_since_ms; /* wall time of the last change of has_volumes */
    uint64_t volumes_due_ms;   /* monotonic time of the next check for volumes */
    char *orphans;             /* owned; see node_set_orphans; NULL = none */
    uint64_t orphans_since_ms; /* wall time at which `orphans` was set */
    char *backoff;             /* owned; see node_set_backoff; NULL = none */
    uint64_t backoff_since_ms; /* wall time at which `backoff` was set */
    bool had_address;          /* the advertised address has been local; never behind NAT */
    char *address_loss;        /* owned; message of ADDRESS_MISSING; NULL = none */
    uint64_t address_lost_ms;  /* wall time at which `address_loss` was set */
    bool has_own_boot_id;      /* the stored status has this machine's boot ID */
    uint64_t ready_since_ms;   /* wall time of the last Ready transition */
    uint64_t written_ms;       /* monotonic time of the last status write */
    uint64_t renewed_ms;       /* monotonic time of the last renewal attempt */
    struct tt_informer *watch; /* owned; watches this Node; NULL if it failed */
    struct tt_timer tick;      /* fires at least once per TICK_MS */
    int open;                  /* handles (timer, watch) still closing */
    void (*closed)(void *ctx); /* called once closing is complete */
    void *closed_ctx;
    struct pressure_state pressures[TT_PRESSURES];
};

void node_read_limits(const char *root, struct sync_limits *ret_limits)
{
    long cores = sysconf(_SC_NPROCESSORS_ONLN);
    struct sysinfo info;
    struct statvfs fs;
    ret_limits->cpu_milli = (cores > 0 ? cores : 1) * INT64_C(1000);
    ret_limits->memory =
        sysinfo(&info) == 0 ? (int64_t)((uint64_t)info.totalram * info.mem_unit) : 0;
    ret_limits->storage = statvfs(root, &fs) == 0 ? (int64_t)(fs.f_blocks * fs.f_frsize) : 0;
    ret_limits->pods = PODS_PER_NODE;
}

static uint64_t now_ms(const struct node *node)
{
    return tt_clock_ms(node->config.clock);
}

static uint64_t wall_ms(const struct node *node)
{
    return tt_clock_wall_ms(node->config.clock);
}

/* Copies the rest of the first line that starts with `prefix`, or "" if there is none. */
static void read_line(const char *path, const char *prefix, char *out, size_t out_size)
{
    struct tt_buf text;
    out[0] = '\0';
    if (tt_file_read(path, TEXT_MAX, &text, NULL) != TT_OK) {
        return;
    }
    struct tt_str rest = tt_buf_view(&text);
    struct tt_str line;
    while (rest.ptr != NULL && tt_str_cut(&rest, '\n', &line)) {
        if (tt_str_starts(line, tt_str_c(prefix))) {
            line = tt_str_skip(line, strlen(prefix));
            (void)snprintf(out, out_size, "%.*s", TT_STR_ARG(line));
            break;
        }
    }
    tt_buf_fini(&text);
}

static const char *architecture(const struct node *node)
{
    return strcmp(node->machine.machine, "x86_64") == 0    ? "amd64"
           : strcmp(node->machine.machine, "aarch64") == 0 ? "arm64"
                                                           : node->machine.machine;
}

/* ---- request bodies ---- */

static void write_labels(const struct node *node, struct tt_json_writer *json)
{
    struct tt_str rest = tt_str_c(node->config.labels);
    struct tt_str item;
    tt_json_object(json, "labels");
    tt_json_c(json, "kubernetes.io/hostname", node->config.name);
    tt_json_c(json, "kubernetes.io/os", "linux");
    tt_json_c(json, "kubernetes.io/arch", architecture(node));
    while (rest.len > 0 && tt_str_cut(&rest, ',', &item)) {
        struct tt_str key;
        if (tt_str_cut(&item, '=', &key) && key.len > 0) {
            TT_AUTO_FREE char *name = tt_str_xdup(key);
            tt_json_str(json, name, item.ptr != NULL ? item : TT_STR(""));
        }
    }
    tt_json_object_end(json);
}

static void write_object(const struct node *node, struct tt_buf *buf)
{
    struct tt_json_writer json;
    tt_json_begin(&json, buf);
    tt_json_object(&json, NULL);
    tt_json_c(&json, "apiVersion", "v1");
    tt_json_c(&json, "kind", "Node");
    tt_json_object(&json, "metadata");
    tt_json_c(&json, "name", node->config.name);
    write_labels(node, &json);
    tt_json_object_end(&json);
    tt_json_object_end(&json);
}

static void write_resources(const struct node *node, struct tt_json_writer *json, bool is_capacity)
{
    const struct sync_limits *limits = is_capacity ? &node->config.capacity : &node->config.limits;
    char text[64];
    tt_json_object(json, is_capacity ? "capacity" : "allocatable");
    (void)snprintf(text, sizeof text, "%lldm", (long long)limits->cpu_milli);
    tt_json_c(json, "cpu", text);
    (void)snprintf(text, sizeof text, "%lldKi", (long long)(limits->memory / 1024));
    tt_json_c(json, "memory", text);
    (void)snprintf(text, sizeof text, "%lld", (long long)limits->pods);
    tt_json_c(json, "pods", text);
    if (node->config.capacity.storage > 0) {
        (void)snprintf(text, sizeof text, "%lldKi", (long long)(limits->storage / 1024));
        tt_json_c(json, "ephemeral-storage", text);
    }
    devices_write(node->config.devices, is_capacity, json);
    tt_json_object_end(json);
}

static void write_condition(const struct node *node, struct tt_json_writer *json,
                            const struct tt_condition *condition, uint64_t since_ms)
{
    char text[TT_TIME_TEXT_SIZE];
    tt_json_object(json, NULL);
    tt_json_c(json, "type", condition->type);
    tt_json_c(json, "status", condition->status);
    (void)tt_time_format(wall_ms(node), text);
    tt_json_c(json, "lastHeartbeatTime", text);
    (void)tt_time_format(since_ms, text);
    tt_json_c(json, "lastTransitionTime", text);
    tt_json_c(json, "reason", condition->reason);
    tt_json_str(json, "message", condition->message);
    tt_json_object_end(json);
}

static void write_conditions(const struct node *node, struct tt_json_writer *json)
{
    tt_json_array(json, "conditions");
    for (enum tt_pressure i = 0; i < TT_PRESSURES; i++) {
        const struct pressure_state *state = &node->pressures[i];
        const struct tt_condition pressure = {
            tt_pressure_condition(i), state->is_true ? "True" : "False",
            state->is_true ? pressure_texts[i].true_reason : pressure_texts[i].false_reason,
            tt_str_c(state->message)};
        write_condition(node, json, &pressure, state->since_ms);
    }
    if (node->has_volumes) {
        const struct tt_condition volumes = {
            TT_NODE_VOLUMES_PRESENT, "True", "AgentHasVolumeData",
            TT_STR("The node stores the data of persistent volumes.")};
        write_condition(node, json, &volumes, node->volumes_since_ms);
    }
    if (node->orphans != NULL) {
        const struct tt_condition orphans = {TT_NODE_ORPHANS_PRESENT, "True", "ClusterPaused",
                                             tt_str_c(node->orphans)};
        write_condition(node, json, &orphans, node->orphans_since_ms);
    }
    if (node->backoff != NULL) {
        const struct tt_condition backoff = {TT_NODE_NAMESPACE_BACKOFF, "True",
                                             "NamespacesCausedPressure", tt_str_c(node->backoff)};
        write_condition(node, json, &backoff, node->backoff_since_ms);
    }
    if (node->address_loss != NULL) {
        const struct tt_condition missing = {ADDRESS_MISSING, "True", "AddressRemoved",
                                             tt_str_c(node->address_loss)};
        write_condition(node, json, &missing, node->address_lost_ms);
    }
    const struct tt_condition ready = {"Ready", "True", "AgentReady",
                                       TT_STR("The agent and its container runtime are ready.")};
    const struct tt_condition not_ready = {"Ready", "False", "ContainerRuntimeNotReady",
                                           tt_str_c(node->runtime_reason)};
    const struct tt_condition stopping = {"Ready", "False", "NodeShutdown",
                                          TT_STR("node is shutting down")};
    write_condition(node, json,
                    node->is_shutting_down ? &stopping
                    : node->runtime_ready  ? &ready
                                           : &not_ready,
                    node->ready_since_ms);
    tt_json_array_end(json);
}

static void write_info(const struct node *node, struct tt_json_writer *json)
{
    tt_json_object(json, "nodeInfo");
    tt_json_c(json, "machineID", node->machine_id);
    tt_json_c(json, "systemUUID", node->system_uuid[0] ? node->system_uuid : node->machine_id);
    tt_json_c(json, "bootID", node->boot_id);
    tt_json_c(json, "kernelVersion", node->machine.release);
    tt_json_c(json, "osImage", node->os_image);
    tt_json_c(json, "containerRuntimeVersion", node->runtime_version);
    tt_json_c(json, "kubeletVersion", TT_VERSION_TEXT);
    tt_json_c(json, "kubeProxyVersion", "");
    tt_json_c(json, "operatingSystem", "linux");
    tt_json_c(json, "architecture", architecture(node));
    tt_json_object_end(json);
}

static void write_address(struct tt_json_writer *json, const char *type, const char *address)
{
    tt_json_object(json, NULL);
    tt_json_c(json, "type", type);
    tt_json_c(json, "address", address);
    tt_json_object_end(json);
}

static void write_status(const struct node *node, struct tt_buf *buf)
{
    struct tt_json_writer json;
    tt_json_begin(&json, buf);
    tt_json_object(&json, NULL);
    tt_json_object(&json, "status");
    write_resources(node, &json, true);
    write_resources(node, &json, false);
    write_conditions(node, &json);
    tt_json_array(&json, "addresses");
    write_address(&json, "InternalIP", node->config.address);
    write_address(&json, "Hostname", node->config.name);
    tt_json_array_end(&json);
    tt_json_object(&json, "daemonEndpoints");
    tt_json_object(&json, "kubeletEndpoint");
    tt_json_u64(&json, "Port", node->config.port);
    tt_json_object_end(&json);
    tt_json_object_end(&json);
    write_info(node, &json);
    tt_json_object_end(&json);
    tt_json_object_end(&json);
}

static void write_lease(const struct node *node, struct tt_buf *buf, bool whole)
{
    struct tt_json_writer json;
    char text[TT_TIME_TEXT_SIZE];
    (void)tt_time_format_micro(wall_ms(node) * 1000, text);
    tt_json_begin(&json, buf);
    tt_json_object(&json, NULL);
    if (whole) {
        tt_json_c(&json, "apiVersion", "coordination.k8s.io/v1");
        tt_json_c(&json, "kind", "Lease");
        tt_json_object(&json, "metadata");
        tt_json_c(&json, "name", node->config.name);
        tt_json_c(&json, "namespace", NODE_LEASE_NAMESPACE);
        tt_json_object_end(&json);
    }
    tt_json_object(&json, "spec");
    tt_json_c(&json, "holderIdentity", node->config.name);
    tt_json_i64(&json, "leaseDurationSeconds", NODE_LEASE_SECONDS);
    tt_json_c(&json, "renewTime", text);
    tt_json_object_end(&json);
    tt_json_object_end(&json);
}

/* ---- requests ---- */

static void free_when_done(struct node *node)
{
    if (node->is_closing && node->open == 0 && !node->is_creating && !node->is_writing &&
        !node->is_renewing) {
        void (*closed)(void *) = node->closed;
        void *closed_ctx = node->closed_ctx;
        tt_free(node->orphans);
        tt_free(node->address_loss);
        tt_free(node->backoff);
        tt_free(node);
        closed(closed_ctx);
    }
}

static bool send_request(struct node *node, const struct request *request,
                         const char *failure_message)
{
    struct tt_err err;
    tt_err_init(&err);
    if (request_send(node->config.client, request, &err) == TT_OK) {
        return true;
    }
    TT_LOG(TT_LOG_WARN, "node", failure_message, TT_F_ERR(&err));
    return false;
}

static void created(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    struct node *node = ctx;
    (void)response; /* the watch delivers the object */
    node->is_creating = false;
    if (err == NULL || status == 409) {
        node->is_present = true;
        node->is_stale = true;
        TT_LOG(TT_LOG_INFO, "node",
               err == NULL ? "the node is registered" : "the node is already registered",
               TT_F_C("name", node->config.name));
    } else if (!node->is_closing) {
        TT_LOG(TT_LOG_WARN, "node", "failed to register the node; will retry", TT_F_ERR(err));
    }
    free_when_done(node);
}

static void create(struct node *node)
{
    TT_AUTO_BUF struct tt_buf body;
    tt_buf_init(&body, TEXT_MAX);
    write_object(node, &body);
    const struct request request = {.method = "POST",
                                    .resource = &request_nodes,
                                    .body = tt_buf_view(&body),
                                    .done = created,
                                    .ctx = node};
    node->is_creating = send_request(node, &request, "failed to register the node");
}

static void status_written(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    struct node *node = ctx;
    (void)response; /* the watch delivers the object */
    node->is_writing = false;
    if (err != NULL && !node->is_closing) {
        node->is_stale = true;
        node->is_present = status != 404;
        TT_LOG(TT_LOG_WARN, "node", "failed to update the node status; will retry", TT_F_ERR(err));
    }
    free_when_done(node);
}

static void send_status(struct node *node)
{
    TT_AUTO_BUF struct tt_buf body;
    tt_buf_init(&body, STATUS_MAX);
    write_status(node, &body);
    const struct request request = {.method = "PATCH",
                                    .resource = &request_nodes,
                                    .name = tt_str_c(node->config.name),
                                    .subresource = TT_STR("status"),
                                    .body = tt_buf_view(&body),
                                    .content_type = REQUEST_MERGE_PATCH,
                                    .done = status_written,
                                    .ctx = node};
    node->is_writing = send_request(node, &request, "failed to update the node status");
    if (node->is_writing) {
        node->is_stale = false;
        node->written_ms = now_ms(node);
    }
}

static void renewed(void *ctx, int status, struct tt_str response, const struct tt_err *err);

static void send_lease(struct node *node, bool is_create)
{
    TT_AUTO_BUF struct tt_buf body;
    tt_buf_init(&body, TEXT_MAX);
    write_lease(node, &body, is_create);
    const struct request request = {.method = is_create ? "POST" : "PATCH",
                                    .resource = &request_leases,
                                    .namespace = TT_STR(NODE_LEASE_NAMESPACE),
                                    .name = is_create ? TT_STR_NONE : tt_str_c(node->config.name),
                                    .body = tt_buf_view(&body),
                                    .content_type = is_create ? NULL : REQUEST_MERGE_PATCH,
                                    .timeout_ms = RENEW_TIMEOUT_MS,
                                    .done = renewed,
                                    .ctx = node};
    node->is_renewing = send_request(node, &request, "failed to renew the node lease");
}

static void renewed(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    struct node *node = ctx;
    (void)response; /* unused */
    node->is_renewing = false;
    if (err != NULL && status == 404 && !node->is_closing) {
        send_lease(node, true);
    } else if (err != NULL && status != 409 && !node->is_closing) {
        TT_LOG(TT_LOG_WARN, "node", "failed to renew the node lease; will retry", TT_F_ERR(err));
    }
    free_when_done(node);
}

/* ---- watch and tick ---- */

static bool ready_condition_is(yyjson_val *object, bool expected)
{
    return tt_condition_with_status(object, "Ready", expected ? "True" : "False") != NULL;
}

/* Reports whether the stored conditions and agent port are correct. Servers locate the agent
 * through this port, and other clients can overwrite it: a patch generated from Kubernetes' own
 * types includes every endpoint, with port 0. */
static bool is_status_current(const struct node *node, yyjson_val *object)
{
    for (enum tt_pressure i = 0; i < TT_PRESSURES; i++) {
        if (tt_condition_is_true(object, tt_pressure_condition(i)) != node->pressures[i].is_true) {
            return false;
        }
    }
    return ready_condition_is(object, node->runtime_ready && !node->is_shutting_down) &&
           tt_condition_is_true(object, TT_NODE_VOLUMES_PRESENT) == node->has_volumes &&
           tt_condition_is_true(object, TT_NODE_ORPHANS_PRESENT) == (node->orphans != NULL) &&
           tt_condition_is_true(object, TT_NODE_NAMESPACE_BACKOFF) == (node->backoff != NULL) &&
           tt_condition_is_true(object, ADDRESS_MISSING) == (node->address_loss != NULL) &&
           tt_json_get_i64(object, "status.daemonEndpoints.kubeletEndpoint.Port", 0) ==
               node->config.port;
}

/* Warns if another machine has overwritten the status that this one reported. */
static void check_boot_id(struct node *node, yyjson_val *object)
{
    static const char message[] =
        "Another boot ID was reported for this node. Unless the cluster was restored, a second "
        "machine uses the node's name and certificate.";
    struct tt_str stored = tt_json_get_str(object, "status.nodeInfo.bootID");
    if (stored.len == 0) {
        return;
    }
    bool is_own = tt_str_eq_c(stored, node->boot_id);
    if (node->has_own_boot_id && !is_own) {
        TT_LOG(TT_LOG_WARN, "node", "another boot ID was reported for this node",
               TT_F_STR("name", stored));
        node_warn(node, "DuplicateNode", message);
    }
    node->has_own_boot_id = is_own;
}

static void node_changed(void *ctx, enum tt_informer_change change,
                         const struct tt_informer_object *object)
{
    struct node *node = ctx;
    if (change == TT_INFORMER_DELETED) {
        node->is_present = false;
        return;
    }
    node->is_present = true;
    if (node->uid[0] == '\0') {
        (void)snprintf(node->uid, sizeof node->uid, "%.*s", TT_STR_ARG(object->uid));
        events_node(node->config.events, node->uid, EVENTS_NORMAL, "Starting",
                    "Starting the agent.");
    }
    TT_AUTO(tt_arena) arena = tt_arena_new(8 << 10, 8 << 20);
    yyjson_doc *doc = NULL;
    if (tt_json_read(arena, object->json, &doc, NULL) == TT_OK) {
        node->is_stale |= !is_status_current(node, yyjson_doc_get_root(doc));
        check_boot_id(node, yyjson_doc_get_root(doc));
        devices_set_node(node->config.devices, yyjson_doc_get_root(doc));
    }
}

/* Schedules the next tick with jitter. Otherwise nodes delayed by the same cause would stay
 * synchronized and send a thousand heartbeats at the same instant of every second. */
static void arm_tick(struct node *node)
{
    tt_timer_start(&node->tick, TICK_MS / 2 + tt_random_u64() % (TICK_MS / 2), 0);
}

/* Checks the disk for volumes, because a restored cluster has no objects for the newer ones. */
static void check_volumes(struct node *node)
{
    node->volumes_due_ms = now_ms(node) + VOLUMES_EVERY_MS;
    if (local_volumes_exist(node->config.root) != node->has_volumes) {
        node->has_volumes = !node->has_volumes;
        node->volumes_since_ms = wall_ms(node);
        node->is_stale = true;
    }
}

/* Returns 0 if the IP address `text` is local, EADDRNOTAVAIL if it is not, or another errno value
 * if that is unknown. Unlike getifaddrs, bind does not wait for changes to interfaces. */
static int probe_address(const char *text)
{
    struct sockaddr_storage address;
    if (!tt_address_parse(text, 0, &address)) {
        return EINVAL;
    }
    int fd = socket(address.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return errno;
    }
    int error = bind(fd, (struct sockaddr *)&address, tt_address_size(&address)) == 0 ? 0 : errno;
    (void)close(fd); /* carries no data */
    return error;
}

/* Reports the loss of the advertised address. The node stays ready (ADR 0815). */
static void check_address(struct node *node)
{
    int error = probe_address(node->config.address);
    node->had_address |= error == 0;
    if (error == 0 && node->address_loss != NULL) {
        tt_free(TT_TAKE(node->address_loss));
        node->is_stale = true;
    } else if (error == EADDRNOTAVAIL && node->had_address && node->address_loss == NULL) {
        node->address_loss =
            tt_xasprintf("No interface has the advertised address %s.", node->config.address);
        node->address_lost_ms = wall_ms(node);
        node->is_stale = true;
        TT_LOG(TT_LOG_WARN, "node", "the node has lost its advertised address",
               TT_F_C("name", node->config.address));
        node_warn(node, ADDRESS_MISSING, node->address_loss);
    }
}

static void tick_fired(struct tt_timer *timer)
{
    struct node *node = TT_CONTAINER_OF(timer, struct node, tick);
    uint64_t now = now_ms(node);
    if (now >= node->volumes_due_ms) {
        check_volumes(node);
    }
    check_address(node);
    node->is_stale |= !devices_are_reported(node->config.devices);
    if (!node->is_present) {
        if (!node->is_creating) {
            create(node);
        }
    } else if (!node->is_writing && (node->is_stale || now - node->written_ms >= STATUS_EVERY_MS)) {
        send_status(node);
    }
    if (!node->is_renewing && (node->renewed_ms == 0 || now - node->renewed_ms >= RENEW_MS)) {
        node->renewed_ms = now;
        send_lease(node, false);
    }
    arm_tick(node);
}

void node_runtime_condition(struct node *node, bool ready, const char *reason, const char *version)
{
    if (ready != node->runtime_ready) {
        node->ready_since_ms = wall_ms(node);
        if (node->uid[0] != '\0') {
            events_node(node->config.events, node->uid, ready ? EVENTS_NORMAL : EVENTS_WARNING,
                        ready ? "NodeReady" : "NodeNotReady",
                        ready ? "The container runtime is ready."
                              : "The container runtime is not responding.");
        }
    }
    node->runtime_ready = ready;
    (void)snprintf(node->runtime_reason, sizeof node->runtime_reason, "%s", reason);
    (void)snprintf(node->runtime_version, sizeof node->runtime_version, "%s", version);
    node->is_stale = true;
    if (node->is_present && !node->is_writing) {
        send_status(node);
    }
}

void node_warn(struct node *node, const char *reason, const char *message)
{
    if (message != NULL) {
        events_node(node->config.events, node->uid, EVENTS_WARNING, reason, message);
    }
}

void node_shut_down(struct node *node)
{
    node->is_shutting_down = true;
    node->ready_since_ms = wall_ms(node);
    node->is_stale = true;
    events_node(node->config.events, node->uid, EVENTS_NORMAL, "Shutdown",
                "The node is shutting down.");
    if (node->is_present && !node->is_writing) {
        send_status(node);
    }
}

void node_set_pressure(struct node *node, enum tt_pressure pressure, const char *cause)
{
    const struct pressure_text *text = &pressure_texts[pressure];
    struct pressure_state *state = &node->pressures[pressure];
    bool is_true = cause[0] != '\0', is_first = state->message[0] == '\0';
    if (!is_first && is_true == state->is_true) {
        return;
    }
    state->is_true = is_true;
    state->since_ms = wall_ms(node);
    (void)snprintf(state->message, sizeof state->message, "The node %s %s%s%s.",
                   is_true ? "is low on" : "has enough", text->resource, is_true ? ": " : "",
                   cause);
    node->is_stale = true;
    if (is_true || !is_first) {
        TT_LOG(is_true ? TT_LOG_WARN : TT_LOG_INFO, "node", "a pressure condition changed",
               TT_F_C("name", tt_pressure_condition(pressure)), TT_F_C("err", cause));
        events_node(node->config.events, node->uid, is_true ? EVENTS_WARNING : EVENTS_NORMAL,
                    is_true ? text->true_event : text->false_event, state->message);
    }
}

void node_set_orphans(struct node *node, struct tt_str names)
{
    if (tt_str_eq(names, tt_str_c(node->orphans))) {
        return;
    }
    if (node->orphans == NULL) {
        node->orphans_since_ms = wall_ms(node);
        TT_LOG(TT_LOG_WARN, "node", "keeping pods that the restored cluster lacks until it resumes",
               TT_F_STR("name", names));
    }
    tt_free(node->orphans);
    node->orphans = names.len > 0 ? tt_str_xdup(names) : NULL;
    node->is_stale = true;
}

void node_set_backoff(struct node *node, struct tt_str namespaces)
{
    if (!tt_str_eq(namespaces, tt_str_c(node->backoff))) {
        node->backoff_since_ms = node->backoff == NULL ? wall_ms(node) : node->backoff_since_ms;
        tt_free(node->backoff);
        node->backoff = namespaces.len > 0 ? tt_str_xdup(namespaces) : NULL;
        node->is_stale = true;
    }
}

struct node *node_new(const struct node_config *config)
{
    struct node *node = TT_NEW(struct node);
    char selector[320];
    struct tt_err err;
    tt_err_init(&err);
    node->config = *config;
    (void)uname(&node->machine); /* cannot fail with a valid pointer */
    read_line("/etc/os-release", "PRETTY_NAME=\"", node->os_image, sizeof node->os_image);
    node->os_image[strcspn(node->os_image, "\"")] = '\0';
    read_line("/etc/machine-id", "", node->machine_id, sizeof node->machine_id);
    read_line("/sys/class/dmi/id/product_uuid", "", node->system_uuid, sizeof node->system_uuid);
    read_line("/proc/sys/kernel/random/boot_id", "", node->boot_id, sizeof node->boot_id);
    (void)snprintf(node->runtime_reason, sizeof node->runtime_reason,
                   "The container runtime has not responded yet.");
    node->ready_since_ms = wall_ms(node);
    check_volumes(node);
    tt_timer_init(&node->tick, config->loop, tick_fired);
    tt_timer_start(&node->tick, 1, 0);
    int size = snprintf(selector, sizeof selector, "metadata.name=%s", config->name);
    const struct tt_informer_config watch = {.loop = config->loop,
                                             .client = config->client,
                                             .resource = request_nodes,
                                             .field_selector = tt_str(selector, (size_t)size),
                                             .changed = node_changed,
                                             .ctx = node};
    if (tt_informer_new(&watch, &node->watch, &err) != TT_OK) {
        TT_LOG(TT_LOG_ERROR, "node", "failed to watch this node's Node object", TT_F_ERR(&err));
    }
    return node;
}

static void tick_closed(struct tt_timer *timer)
{
    struct node *node = TT_CONTAINER_OF(timer, struct node, tick);
    node->open--;
    free_when_done(node);
}

static void watch_closed(void *ctx)
{
    struct node *node = ctx;
    node->open--;
    free_when_done(node);
}

void node_close(struct node *node, void (*closed)(void *ctx), void *ctx)
{
    node->is_closing = true;
    node->closed = closed;
    node->closed_ctx = ctx;
    node->open = 1 + (node->watch != NULL ? 1 : 0);
    tt_timer_close(&node->tick, tick_closed);
    if (node->watch != NULL) {
        tt_informer_close(node->watch, watch_closed, node);
    }
}
