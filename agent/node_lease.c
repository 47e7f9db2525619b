/* Polls the Lease without renewing it, so any renewal comes from another machine. As in Kubernetes
 * leader election, the local monotonic clock measures how long the Lease has been unchanged, and a
 * conditional update selects one of several candidates. ROOT/boot-id records a completed check. */
#include "agent/node_lease.h"

#include "agent/request.h"
#include "agent/revoked.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/json.h"
#include "base/log.h"
#include "base/loop.h"
#include "base/rng.h"
#include "base/service.h"
#include "lib/json/json.h"
#include "model/object/condition.h"

enum {
    LEASE_MS = NODE_LEASE_SECONDS * 1000,
    TAKEOVER_MS = 240000, /* longer than most reboots, shorter than the default toleration */
    POLL_MS = 1000,
    REPORT_EVERY_MS = 600000,
    TIMEOUT_MS = 7000,       /* exceeds the connect timeout of one unresponsive server */
    FIRST_TIMEOUT_MS = 1000, /* without ROOT/boot-id, this start may be a restart */
    BOOT_ID_MAX = 64,
    ARENA_MAX = 16 << 20,
};

struct candidate {
    const struct agent_options *options;
    struct tt_api_blocking *client;
    struct tt_str boot_id;
    const char *node_path;
    const char *lease_path;
    uint64_t timeout_ms;    /* of the next request */
    uint64_t report_due_ms; /* monotonic */
    struct node_lease_observer observer;
};

enum node_lease_action node_lease_observe(struct node_lease_observer *observer,
                                          struct node_lease_sample sample, uint64_t mono_ms,
                                          uint64_t wall_ms)
{
    if (!observer->has_holder &&
        (sample.has_failed || sample.is_own_boot || sample.renew_ms == 0)) {
        return NODE_LEASE_SKIP;
    }
    if (sample.has_failed) {
        observer->since_ms = mono_ms; /* the holder may be unable to renew */
    } else if (sample.renew_ms != 0 && sample.renew_ms != observer->renew_ms) {
        observer->has_holder = observer->has_changed;
        observer->has_changed = observer->renew_ms != 0;
        observer->renew_ms = sample.renew_ms;
        observer->since_ms = mono_ms;
    }
    /* The Node remains unreachable for a moment after another candidate has acquired the Lease. */
    if (!observer->has_changed && sample.is_unreachable && sample.renew_ms + LEASE_MS < wall_ms) {
        return NODE_LEASE_ACQUIRE;
    }
    uint64_t wait_ms = observer->has_holder ? TAKEOVER_MS : LEASE_MS;
    return mono_ms - observer->since_ms >= wait_ms ? NODE_LEASE_ACQUIRE : NODE_LEASE_WAIT;
}

/* Reads an object into *ret_object, which is untouched if it does not exist. Returns false if the
 * request fails. */
static bool read_object(struct candidate *candidate, struct tt_arena *arena, const char *path,
                        yyjson_val **ret_object)
{
    struct tt_api_call call = {
        .method = "GET", .path = tt_str_c(path), .timeout_ms = candidate->timeout_ms};
    struct tt_api_result result = {.status = 0};
    struct tt_err err;
    yyjson_doc *doc = NULL;
    tt_err_init(&err);
    candidate->timeout_ms = TIMEOUT_MS;
    int r = tt_api_blocking_run(candidate->client, &call, &result, &err);
    if (r == TT_OK) {
        r = tt_json_read(arena, tt_buf_view(&result.body), &doc, &err);
    }
    tt_buf_fini(&result.body);
    if (r == TT_OK) {
        *ret_object = yyjson_doc_get_root(doc);
    } else if (result.status != 404) {
        TT_LOG(TT_LOG_WARN, "node", "failed to check for a duplicate node", TT_F_ERR(&err));
        return false;
    }
    return true;
}

/* Sends a write request and returns its HTTP status, or 0 without a response. */
static int write_object(const struct candidate *candidate, struct tt_api_call *call)
{
    struct tt_api_result result = {.status = 0};
    struct tt_err err;
    tt_err_init(&err);
    if (tt_api_blocking_run(candidate->client, call, &result, &err) != TT_OK) {
        TT_LOG(TT_LOG_WARN, "node", "failed to write an object", TT_F_STR("name", call->path),
               TT_F_ERR(&err));
    }
    tt_buf_fini(&result.body);
    return result.status;
}

/* Renews the Lease. Returns false only if another writer has changed it since it was read. */
static bool try_renew(const struct candidate *candidate, yyjson_val *lease)
{
    char now[TT_TIME_TEXT_SIZE];
    struct tt_str version = tt_json_get_str(lease, "metadata.resourceVersion");
    (void)tt_time_format_micro(tt_clock_wall_ms(tt_clock_real()) * 1000, now);
    TT_AUTO_FREE char *body = tt_xasprintf(
        "{\"metadata\":{\"resourceVersion\":\"%.*s\"},\"spec\":{\"renewTime\":\"%s\"}}",
        TT_STR_ARG(version), now);
    struct tt_api_call call = {.method = "PATCH",
                               .path = tt_str_c(candidate->lease_path),
                               .body = tt_str_c(body),
                               .content_type = REQUEST_MERGE_PATCH};
    return write_object(candidate, &call) != 409;
}

static void write_event(const struct agent_options *options, yyjson_val *node, struct tt_buf *buf)
{
    struct tt_json_writer json;
    char now[TT_TIME_TEXT_SIZE];
    (void)tt_time_format(tt_clock_wall_ms(tt_clock_real()), now);
    TT_AUTO_FREE char *name =
        tt_xasprintf("%s.%016llx", options->name, (unsigned long long)tt_random_u64());
    TT_AUTO_FREE char *message = tt_xasprintf(
        "A second machine, which advertises %s, uses the node's name and certificate. Its agent is "
        "idle while the first machine renews the node's Lease.",
        options->address);
    tt_json_begin(&json, buf);
    tt_json_object(&json, NULL);
    tt_json_object(&json, "metadata");
    tt_json_c(&json, "name", name);
    tt_json_object_end(&json);
    tt_json_object(&json, "involvedObject");
    tt_json_c(&json, "apiVersion", "v1");
    tt_json_c(&json, "kind", "Node");
    tt_json_c(&json, "name", options->name);
    tt_json_str(&json, "uid", tt_json_get_str(node, "metadata.uid"));
    tt_json_object_end(&json);
    tt_json_object(&json, "source");
    tt_json_c(&json, "host", options->name);
    tt_json_object_end(&json);
    tt_json_c(&json, "type", "Warning");
    tt_json_c(&json, "reason", "DuplicateNode");
    tt_json_c(&json, "message", message);
    tt_json_c(&json, "firstTimestamp", now);
    tt_json_c(&json, "lastTimestamp", now);
    tt_json_u64(&json, "count", 1);
    tt_json_object_end(&json);
}

static void report_duplicate(const struct candidate *candidate, yyjson_val *node)
{
    TT_LOG(TT_LOG_ERROR, "node",
           "another machine is running as this node; this agent stays idle (docs/ops/nodes.md)");
    /* Otherwise the start times out, and the restarted agent has forgotten the holder. */
    tt_service_notify("READY=1");
    TT_AUTO_BUF struct tt_buf body;
    tt_buf_init(&body, 8 << 10);
    write_event(candidate->options, node, &body);
    struct tt_api_call call = {.method = "POST",
                               .path = TT_STR("/api/v1/namespaces/default/events"),
                               .body = tt_buf_view(&body)};
    (void)write_object(candidate, &call); /* the report is repeated */
}

/* Reads the Node and its Lease once. Returns true if the agent may start. */
static bool try_acquire(struct candidate *candidate)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, ARENA_MAX);
    yyjson_val *lease = NULL;
    yyjson_val *node = NULL;
    bool is_read = read_object(candidate, arena, candidate->lease_path, &lease) &&
                   read_object(candidate, arena, candidate->node_path, &node);
    struct node_lease_sample sample = {
        .has_failed = !is_read,
        .is_own_boot =
            tt_str_eq(tt_json_get_str(node, "status.nodeInfo.bootID"), candidate->boot_id),
        .is_unreachable = tt_condition_with_status(node, "Ready", "Unknown") != NULL};
    if (!tt_time_parse(tt_json_get_str(lease, "spec.renewTime"), &sample.renew_ms)) {
        sample.renew_ms = 0;
    }
    uint64_t now_ms = tt_clock_ms(tt_clock_real());
    enum node_lease_action action =
        node_lease_observe(&candidate->observer, sample, now_ms, tt_clock_wall_ms(tt_clock_real()));
    if (action != NODE_LEASE_WAIT) {
        return action == NODE_LEASE_SKIP || lease == NULL || try_renew(candidate, lease);
    }
    if (candidate->observer.has_holder && now_ms >= candidate->report_due_ms) {
        candidate->report_due_ms = now_ms + REPORT_EVERY_MS;
        report_duplicate(candidate, node);
    }
    return false;
}

static void *close_client(void *client)
{
    tt_api_blocking_free(client);
    return NULL;
}

static int wait_for_lease(struct node_lease *lease, const struct agent_options *options,
                          struct tt_tls_context *tls, struct tt_str boot_id, uint64_t timeout_ms,
                          struct tt_err *err)
{
    struct tt_kubeconfig servers = {.endpoint_count = options->endpoint_count};
    memcpy(servers.endpoint, options->endpoint, sizeof servers.endpoint);
    const struct tt_api_client_config config = {
        .kubeconfig = &servers, .tls = tls, .user_agent = "tuttid-agent", .timeout_ms = TIMEOUT_MS};
    struct tt_api_blocking *client = NULL;
    revoked_apply_stored(tls, options->root);
    int r = tt_api_blocking_new(&config, &client, err);
    if (r != TT_OK) {
        return r;
    }
    TT_AUTO_FREE char *node_path = tt_xasprintf("/api/v1/nodes/%s", options->name);
    TT_AUTO_FREE char *lease_path =
        tt_xasprintf("/apis/coordination.k8s.io/v1/namespaces/%s/leases/%s", NODE_LEASE_NAMESPACE,
                     options->name);
    struct candidate candidate = {.options = options,
                                  .client = client,
                                  .boot_id = boot_id,
                                  .node_path = node_path,
                                  .lease_path = lease_path,
                                  .timeout_ms = timeout_ms};
    TT_LOG(TT_LOG_INFO, "node", "acquiring the node lease");
    while (!try_acquire(&candidate)) {
        uv_sleep(POLL_MS);
    }
    lease->has_closer = pthread_create(&lease->closer, NULL, close_client, client) == 0;
    if (!lease->has_closer) {
        tt_api_blocking_free(client);
    }
    return TT_OK;
}

void node_lease_acquire(struct node_lease *lease, const struct agent_options *options,
                        struct tt_tls_context *tls)
{
    TT_AUTO_FREE char *path = tt_xasprintf("%s/boot-id", options->root);
    TT_AUTO_BUF struct tt_buf stored = {0};
    TT_AUTO_BUF struct tt_buf current = {0};
    struct tt_err err;
    tt_err_init(&err);
    bool is_stored = tt_file_read(path, BOOT_ID_MAX, &stored, NULL) == TT_OK;
    int r = tt_file_read("/proc/sys/kernel/random/boot_id", BOOT_ID_MAX, &current, &err);
    if (r == TT_OK && tt_str_eq(tt_buf_view(&stored), tt_buf_view(&current))) {
        return;
    }
    if (r == TT_OK) {
        r = wait_for_lease(lease, options, tls, tt_str_trim(tt_buf_view(&current)),
                           is_stored ? TIMEOUT_MS : FIRST_TIMEOUT_MS, &err);
    }
    if (r == TT_OK) {
        r = tt_file_write_atomic(path, tt_buf_view(&current), 0600, &err);
    }
    if (r != TT_OK) {
        TT_LOG(TT_LOG_WARN, "node", "failed to record the boot ID", TT_F_ERR(&err));
    }
}

void node_lease_fini(struct node_lease *lease)
{
    if (lease->has_closer) {
        (void)pthread_join(lease->closer, NULL); /* cannot fail for a joinable thread */
    }
}
