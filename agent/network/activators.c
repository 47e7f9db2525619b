/* A Service's rules log the SYN of a connection that must wait, and drop it (services.c). The agent
 * keeps the packet, reports it by changing the Activator's status, and replays it once the rules
 * lead to a pod. The agent is thus never in the path of data, and if it restarts, the client's
 * retransmission takes the place of the lost packet.
 *
 * While the Activator is Active, the rules log a sample of new connections, and the connection
 * tracking table shows the open ones. A node reports them only if no other node has done so for a
 * third of the idle time. In all other phases it reports them immediately.
 *
 * A pod without a readiness probe is ready before it listens. The first connection therefore closes
 * a gate, which opens once a test connection to a ready pod is not refused.
 *
 * If the leader does not respond within PATIENCE_MS, the node forwards to whichever pods are ready,
 * so that an outage of the control plane does not interrupt a running workload. */
#include "agent/network/activators.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <unistd.h>

#include "agent/network/conntrack.h"
#include "agent/network/packets.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/share.h"

enum {
    ACTIVATORS_MAX = 1 << 16,
    HELD_MAX = 1 << 15, /* connections on this node; namespaces share them */
    REPORTS_MAX = 32,   /* per namespace and TICK_MS; they are writes with the node's identity */
    ENDPOINTS_MAX = 1000,
    ADDRESSES_MAX = 1 << 20,
    KEY_SIZE = 520,
    PHASE_SIZE = 16,
    TICK_MS = 500,
    RETRY_MS = 1000, /* between reports, and between reads of the connection tracking table */
    PATIENCE_MS = 2000,
    LISTEN_MS_MAX = 30000, /* for a ready pod to listen */
    TEST_MS_MAX = 30,      /* a NetworkPolicy may drop the test connection */
    TEST_STEP_MS = 10,
    SECONDS_MAX = 7 * 86400
};

struct held {
    struct syn syn;
    struct tt_share *share; /* owned */
    uint64_t since_ms;
};
struct gate {
    bool is_closed;
    struct syn_flow flow;        /* the held connection that closed it */
    int fd;                      /* the test connection; -1 = none */
    uint64_t ready_ms, began_ms; /* of the first and of the current test; 0 = none yet */
};
struct activator {
    char *key;              /* owned; namespace/name */
    struct tt_map *held;    /* owned; struct syn_flow -> struct held */
    char phase[PHASE_SIZE]; /* "" once the object is deleted */
    int64_t request;        /* status.request */
    uint64_t idle_ms, hold_ms;
    uint64_t due_ms; /* earliest time of the next report */
    struct gate gate;
    bool is_overdue;    /* the leader has not responded in this phase */
    bool has_arrivals;  /* connections have arrived since the last report of any node */
    bool may_have_open; /* connections may still be open */
};
struct activators {
    struct activators_config config;
    struct tt_map *all;           /* owned; key -> struct activator */
    struct tt_share_pool *shares; /* owned; held connections by namespace */
    struct packets *packets;      /* owned; NULL until there is an Activator */
    struct tt_timer tick;         /* runs while there are Activators */
    struct tt_map *reports;       /* owned; namespace -> count since reports_ms; may be NULL */
    uint64_t next_dump_ms, next_open_ms, reports_ms;
};

static uint64_t now_ms(void)
{
    return tt_clock_ms(tt_clock_real());
}

static void split_key(const struct activator *activator, struct tt_str *ret_ns,
                      struct tt_str *ret_name)
{
    *ret_name = tt_str_c(activator->key);
    TT_IGNORE(tt_str_cut(ret_name, '/', ret_ns)); /* every key has a slash */
}

static bool is_in(const struct activator *activator, const char *phase)
{
    return strcmp(activator->phase, phase) == 0;
}

static bool is_enabled(const struct activator *activator)
{
    return !is_in(activator, "") && !is_in(activator, "Refused");
}

static void update_mode(struct activators *activators, const struct activator *activator)
{
    bool forwards =
        !activator->gate.is_closed && (is_in(activator, "Active") || activator->is_overdue);
    enum services_mode mode = forwards ? SERVICES_HOLD_UNTIL_READY : SERVICES_HOLD_ALL;
    if (services_set_mode(activators->config.services, tt_str_c(activator->key),
                          is_enabled(activator) ? mode : SERVICES_HOLD_NONE)) {
        tt_timer_start(activators->config.sync, 0, 0);
    }
}

/* ---- reports ---- */

struct report {
    struct tt_api_call call;
    struct tt_buf path;
    char body[64];
};

static void report_done(struct tt_api_call *call, const struct tt_err *err)
{
    struct report *report = call->ctx;
    (void)err; /* the report is repeated until the watch shows it */
    tt_buf_fini(&report->path);
    tt_free(report);
}

/* Counts a report of the namespace. Returns false if it must wait for a later tick. */
static bool take_report(struct activators *activators, struct tt_str ns)
{
    if (activators->reports == NULL || now_ms() - activators->reports_ms >= TICK_MS) {
        tt_map_free(activators->reports);
        activators->reports = tt_map_new(ACTIVATORS_MAX, tt_free);
        activators->reports_ms = now_ms();
    }
    size_t *count = tt_map_get(activators->reports, ns);
    if (count == NULL) {
        count = TT_NEW(size_t);
        if (tt_map_set(activators->reports, ns, count, NULL) != TT_OK) {
            tt_free(count);
            return false;
        }
    }
    return (*count)++ < REPORTS_MAX;
}

static void report_if_due(struct activators *activators, struct activator *activator)
{
    static const struct tt_api_resource resource = {"network.tutti.dev", "v1", "activators"};
    struct tt_str ns, name;
    if (!activator->has_arrivals || !is_enabled(activator) || now_ms() < activator->due_ms) {
        return;
    }
    split_key(activator, &ns, &name);
    if (!take_report(activators, ns)) {
        return;
    }
    activator->due_ms = now_ms() + RETRY_MS;
    struct report *report = TT_NEW(struct report);
    tt_buf_init(&report->path, 2 * KEY_SIZE);
    tt_api_path(&report->path, &resource, ns, name, TT_STR("status"), TT_STR_NONE);
    /* Nodes that report at the same time write the same number, which is stored once. */
    (void)snprintf(report->body, sizeof report->body, "{\"status\":{\"request\":%" PRIu64 "}}",
                   ((uint64_t)activator->request + 1) & INT32_MAX);
    report->call = (struct tt_api_call){.method = "PATCH",
                                        .path = tt_buf_view(&report->path),
                                        .body = tt_str_c(report->body),
                                        .content_type = "application/merge-patch+json",
                                        .timeout_ms = PATIENCE_MS,
                                        .done = report_done,
                                        .ctx = report};
    if (tt_api_call_start(activators->config.client, &report->call, NULL) != TT_OK) {
        report_done(&report->call, NULL);
    }
}

/* The endpoints with open connections, read at most once in a call of activators_settle. */
struct open_endpoints {
    struct tt_map *addresses; /* owned; NULL = not read */
    bool is_unknown;
};

static void check_open(struct activators *activators, struct activator *activator,
                       struct open_endpoints *open)
{
    uint32_t endpoints[ENDPOINTS_MAX];
    struct tt_str ns, name;
    split_key(activator, &ns, &name);
    size_t count = services_endpoints(activators->config.services, ns, name, TT_STR(""), endpoints,
                                      ENDPOINTS_MAX);
    if (count > 0 && open->addresses == NULL) {
        struct tt_err err;
        tt_err_init(&err);
        if (now_ms() < activators->next_dump_ms) {
            return;
        }
        open->addresses = tt_map_new(ADDRESSES_MAX, NULL);
        open->is_unknown = conntrack_open_endpoints(open->addresses, &err) != TT_OK;
        activators->next_dump_ms = now_ms() + RETRY_MS;
        if (open->is_unknown) {
            TT_LOG(TT_LOG_WARN, "network", "keeping workloads awake: open connections are unknown",
                   TT_F_ERR(&err));
        }
    }
    bool is_open = false;
    for (size_t i = 0; i < count && !is_open; i++) {
        struct tt_str address = tt_str((const char *)&endpoints[i], sizeof endpoints[i]);
        is_open = open->is_unknown || tt_map_get(open->addresses, address) != NULL;
    }
    activator->has_arrivals = activator->may_have_open = is_open;
}

/* ---- the gate ---- */

static bool has_endpoints(const struct activators *activators, const struct activator *activator)
{
    struct tt_str ns, name;
    uint32_t address;
    split_key(activator, &ns, &name);
    return services_endpoints(activators->config.services, ns, name, TT_STR(""), &address, 1) > 0;
}

static void end_test(struct gate *gate)
{
    if (gate->fd >= 0) {
        (void)close(gate->fd); /* nothing was written */
    }
    gate->fd = -1;
}

/* Starts or continues a test connection. Returns true once it has ended other than by refusal. */
static bool test_endpoint(struct gate *gate, const struct sockaddr_in *endpoint)
{
    int error = 0;
    socklen_t size = sizeof error;
    if (gate->fd < 0) {
        gate->fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
        gate->began_ms = now_ms();
        if (connect(gate->fd, (const struct sockaddr *)endpoint, sizeof *endpoint) != 0) {
            error = errno != EINPROGRESS ? errno : 0;
        }
    }
    struct pollfd result = {.fd = gate->fd, .events = POLLOUT};
    if (error == 0 && poll(&result, 1, 0) <= 0) {
        return now_ms() - gate->began_ms >= TEST_MS_MAX;
    }
    if (error == 0) {
        (void)getsockopt(gate->fd, SOL_SOCKET, SO_ERROR, &error, &size); /* a valid socket */
    }
    end_test(gate);
    return error != ECONNREFUSED;
}

static void check_gate(struct activators *activators, struct activator *activator)
{
    struct gate *gate = &activator->gate;
    struct sockaddr_in endpoint;
    bool is_held =
        tt_map_get(activator->held, tt_str((const char *)&gate->flow, sizeof gate->flow)) != NULL;
    if (is_held && !has_endpoints(activators, activator)) {
        return;
    }
    if (is_held &&
        services_backend(activators->config.services, tt_str_c(activator->key),
                         gate->flow.destination, gate->flow.destination_port, &endpoint)) {
        gate->ready_ms = gate->ready_ms != 0 ? gate->ready_ms : now_ms();
        if (now_ms() - gate->ready_ms < LISTEN_MS_MAX && !test_endpoint(gate, &endpoint)) {
            tt_timer_start(&activators->tick, TEST_STEP_MS, TICK_MS);
            return;
        }
    }
    end_test(gate);
    gate->is_closed = false;
}

/* ---- held connections ---- */

static void held_free(void *value)
{
    struct held *held = value;
    tt_share_release(held->share);
    tt_free(held);
}

static enum services_route route_of(const struct activators *activators,
                                    const struct activator *activator, const struct syn *syn)
{
    return services_route(activators->config.services, tt_str_c(activator->key),
                          syn->flow.destination, syn->flow.destination_port);
}

static void hold(struct activators *activators, struct activator *activator, const struct syn *syn)
{
    struct tt_str ns, name;
    struct tt_str flow = tt_str((const char *)&syn->flow, sizeof syn->flow);
    struct held *held = tt_map_get(activator->held, flow);
    if (held != NULL) { /* a retransmission, or a new connection from the same port */
        held->syn = *syn;
        return;
    }
    split_key(activator, &ns, &name);
    struct tt_share *share = tt_share_take(activators->shares, ns);
    if (share == NULL) {
        return; /* the client retransmits, by which time a pod may be ready */
    }
    held = TT_NEW(struct held);
    *held = (struct held){.syn = *syn, .share = share, .since_ms = now_ms()};
    int r = tt_map_set(activator->held, flow, held, NULL);
    TT_ASSERT(r == TT_OK); /* the share is within HELD_MAX */
    if (!activator->gate.is_closed && !has_endpoints(activators, activator)) {
        activator->gate = (struct gate){.is_closed = true, .flow = syn->flow, .fd = -1};
        update_mode(activators, activator);
    }
}

static void received(void *ctx, struct tt_str key, const struct syn *syn)
{
    struct activators *activators = ctx;
    char text[KEY_SIZE];
    (void)snprintf(text, sizeof text, "%.*s", TT_STR_ARG(key));
    char *mark = strchr(text, SERVICES_SAMPLE_MARK);
    bool is_sample = mark != NULL;
    if (is_sample) {
        *mark = '/';
    }
    struct activator *activator = tt_map_get(activators->all, tt_str_c(text));
    if (activator == NULL) {
        return;
    }
    activator->has_arrivals = activator->may_have_open = true;
    report_if_due(activators, activator);
    if (!is_sample) {
        hold(activators, activator, syn);
        if (route_of(activators, activator, syn) != SERVICES_HOLD) { /* logged by the old rules */
            tt_timer_start(activators->config.sync, 0, 0);
        }
    }
}

static void release(struct activators *activators, struct activator *activator)
{
    size_t cursor = 0, expired = 0;
    struct tt_str flow;
    void *value;
    uint64_t now = now_ms();
    while (tt_map_next(activator->held, &cursor, &flow, &value)) {
        const struct held *held = value;
        enum services_route route = route_of(activators, activator, &held->syn);
        if (route == SERVICES_HOLD && now - held->since_ms < activator->hold_ms) {
            activator->is_overdue |= now - held->since_ms >= PATIENCE_MS;
            activator->has_arrivals = true;
            continue;
        }
        expired += route == SERVICES_HOLD;
        if (route == SERVICES_FORWARD) {
            packets_replay(activators->packets, &held->syn);
        } else {
            packets_refuse(activators->packets, &held->syn);
        }
        (void)tt_map_remove(activator->held, flow); /* safe during iteration */
    }
    if (expired > 0) {
        TT_LOG(TT_LOG_WARN, "network", "refused held connections: no pod became ready in time",
               TT_F_C("name", activator->key));
    }
}

static void open_packets(struct activators *activators)
{
    struct tt_err err;
    tt_err_init(&err);
    if (activators->packets != NULL || now_ms() < activators->next_open_ms) {
        return;
    }
    activators->next_open_ms = now_ms() + PATIENCE_MS;
    if (packets_new(activators->config.loop, received, activators, &activators->packets, &err) !=
        TT_OK) {
        TT_LOG(TT_LOG_ERROR, "network", "connections through this node cannot wake workloads",
               TT_F_ERR(&err));
    }
}

void activators_settle(struct activators *activators)
{
    struct open_endpoints open = {NULL, false};
    size_t cursor = 0;
    struct tt_str key;
    void *value;
    if (tt_map_count(activators->all) == 0) {
        tt_timer_stop(&activators->tick);
        return;
    }
    open_packets(activators);
    while (tt_map_next(activators->all, &cursor, &key, &value)) {
        struct activator *activator = value;
        release(activators, activator);
        if (activator->gate.is_closed) {
            check_gate(activators, activator);
        }
        update_mode(activators, activator);
        if (activator->may_have_open && !activator->has_arrivals && now_ms() >= activator->due_ms) {
            check_open(activators, activator, &open);
        }
        report_if_due(activators, activator);
        if (is_in(activator, "")) {
            (void)tt_map_remove(activators->all, key); /* safe during iteration */
        }
    }
    tt_map_free(open.addresses);
}

/* ---- objects ---- */

static void activator_free(void *value)
{
    struct activator *activator = value;
    end_test(&activator->gate);
    tt_map_free(activator->held);
    tt_free(activator->key);
    tt_free(activator);
}

static uint64_t read_ms(yyjson_val *object, const char *path)
{
    uint64_t seconds = (uint64_t)tt_json_get_i64(object, path, 0);
    return (seconds < SECONDS_MAX ? seconds : SECONDS_MAX) * 1000;
}

static struct activator *ensure_activator(struct activators *activators, struct tt_str key)
{
    struct activator *activator = tt_map_get(activators->all, key);
    if (activator != NULL) {
        return activator;
    }
    activator = TT_NEW(struct activator);
    activator->key = tt_str_xdup(key);
    activator->gate.fd = -1;
    activator->held = tt_map_new(HELD_MAX, held_free);
    if (tt_map_set(activators->all, key, activator, NULL) != TT_OK) {
        activator_free(activator); /* more Activators than cluster IPs */
        return NULL;
    }
    if (tt_map_count(activators->all) == 1) {
        tt_timer_start(&activators->tick, TICK_MS, TICK_MS);
    }
    return activator;
}

void activators_set(struct activators *activators, struct tt_str ns, struct tt_str name,
                    yyjson_val *object)
{
    char key[KEY_SIZE];
    (void)snprintf(key, sizeof key, "%.*s/%.*s", TT_STR_ARG(ns), TT_STR_ARG(name));
    struct activator *activator = ensure_activator(activators, tt_str_c(key));
    if (activator == NULL) {
        return;
    }
    struct tt_str phase = tt_json_get_str(object, "spec.phase");
    int64_t request = tt_json_get_i64(object, "status.request", 0);
    bool is_active = tt_str_eq_c(phase, "Active");
    activator->idle_ms = read_ms(object, "spec.idleSeconds");
    activator->hold_ms = read_ms(object, "spec.holdSeconds");
    if (request != activator->request) {
        activator->request = request;
        activator->has_arrivals = false;
        activator->due_ms = now_ms() + (is_active ? activator->idle_ms / 3 : RETRY_MS);
    }
    if (!tt_str_eq_c(phase, activator->phase)) {
        (void)snprintf(activator->phase, PHASE_SIZE, "%.*s", TT_STR_ARG(phase));
        activator->may_have_open = is_enabled(activator);
        activator->has_arrivals = activator->has_arrivals && is_enabled(activator);
        activator->due_ms = is_active || is_in(activator, "Waking") ? now_ms() + RETRY_MS : 0;
        activator->is_overdue = false;
        update_mode(activators, activator);
    }
}

/* ---- lifecycle ---- */

static void tick_fired(struct tt_timer *timer)
{
    tt_timer_start(TT_CONTAINER_OF(timer, struct activators, tick)->config.sync, 0, 0);
}

struct activators *activators_new(const struct activators_config *config)
{
    struct activators *activators = TT_NEW(struct activators);
    activators->config = *config;
    activators->all = tt_map_new(ACTIVATORS_MAX, activator_free);
    activators->shares = tt_share_pool_new(HELD_MAX);
    tt_timer_init(&activators->tick, config->loop, tick_fired);
    return activators;
}

static void tick_closed(struct tt_timer *timer)
{
    struct activators *activators = TT_CONTAINER_OF(timer, struct activators, tick);
    tt_map_free(activators->all);
    tt_map_free(activators->reports);
    tt_share_pool_free(activators->shares);
    tt_free(activators);
}

void activators_close(struct activators *activators)
{
    if (activators != NULL) {
        packets_close(activators->packets);
        tt_timer_close(&activators->tick, tick_closed);
    }
}

int activators_repair(struct activators *activators, unsigned *changes, struct tt_err *err)
{
    bool is_open = activators != NULL && activators->packets != NULL;
    return is_open ? packets_repair(activators->packets, changes, err) : TT_OK;
}
