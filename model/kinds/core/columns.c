/* Computed table cells of the core kinds. */
#include "model/kinds/core/hooks.h"

#include <stdlib.h>

#include "base/clock.h"
#include "model/kinds/core/quota_usage.h"
#include "model/object/condition.h"
#include "model/schema/quantity.h"

static void data_count(struct cell *cell)
{
    tt_buf_u64(cell->buf, yyjson_obj_size(yyjson_obj_get(cell->root, "data")) +
                              yyjson_obj_size(yyjson_obj_get(cell->root, "binaryData")));
}

static void secrets_count(struct cell *cell)
{
    tt_buf_u64(cell->buf, yyjson_arr_size(yyjson_obj_get(cell->root, "secrets")));
}

/* Writes ready/total containers, including sidecars. */
static void pod_ready(struct cell *cell)
{
    yyjson_val *statuses = tt_json_get(cell->root, "status.containerStatuses"), *status;
    yyjson_val *inits = tt_json_get(cell->root, "spec.initContainers"), *init;
    size_t i, n, ready = 0, total = yyjson_arr_size(tt_json_get(cell->root, "spec.containers"));
    yyjson_arr_foreach(statuses, i, n, status)
    {
        ready += yyjson_get_bool(yyjson_obj_get(status, "ready"));
    }
    statuses = tt_json_get(cell->root, "status.initContainerStatuses");
    yyjson_arr_foreach(inits, i, n, init)
    {
        bool is_sidecar = tt_pod_is_sidecar(init);
        total += is_sidecar;
        ready +=
            is_sidecar && yyjson_get_bool(yyjson_obj_get(yyjson_arr_get(statuses, i), "ready"));
    }
    tt_buf_printf(cell->buf, "%zu/%zu", ready, total);
}

/* Writes the status of a terminated container: its reason, else the signal, else the exit code. */
static void terminated_text(struct tt_buf *buf, yyjson_val *state)
{
    struct tt_str reason = tt_json_get_str(state, "reason");
    tt_buf_reset(buf);
    if (reason.len > 0) {
        tt_buf_str(buf, reason);
    } else if (tt_json_get_i64(state, "signal", 0) != 0) {
        tt_buf_printf(buf, "Signal:%lld", (long long)tt_json_get_i64(state, "signal", 0));
    } else {
        tt_buf_printf(buf, "ExitCode:%lld", (long long)tt_json_get_i64(state, "exitCode", 0));
    }
}

/* Writes the status of the first init container that has neither succeeded nor started as a
 * sidecar. Returns false if there is none. */
static bool init_reason(struct cell *cell, struct tt_buf *reason)
{
    yyjson_val *list = tt_json_get(cell->root, "status.initContainerStatuses"), *status;
    yyjson_val *specs = tt_json_get(cell->root, "spec.initContainers");
    size_t total = yyjson_arr_size(specs), i, n;
    yyjson_arr_foreach(list, i, n, status)
    {
        yyjson_val *terminated = tt_json_get(status, "state.terminated");
        struct tt_str waiting = tt_json_get_str(status, "state.waiting.reason");
        bool is_started_sidecar = tt_pod_is_sidecar(yyjson_arr_get(specs, i)) &&
                                  yyjson_get_bool(yyjson_obj_get(status, "started"));
        if (is_started_sidecar ||
            (terminated != NULL && tt_json_get_i64(terminated, "exitCode", 0) == 0)) {
            continue;
        }
        if (terminated != NULL) {
            TT_AUTO_BUF struct tt_buf why;
            tt_buf_init(&why, 1024);
            terminated_text(&why, terminated);
            tt_buf_reset(reason);
            tt_buf_printf(reason, "Init:%.*s", TT_STR_ARG(tt_buf_view(&why)));
        } else if (waiting.len > 0 && !tt_str_eq(waiting, TT_STR("PodInitializing"))) {
            tt_buf_reset(reason);
            tt_buf_printf(reason, "Init:%.*s", TT_STR_ARG(waiting));
        } else {
            tt_buf_reset(reason);
            tt_buf_printf(reason, "Init:%zu/%zu", i, total);
        }
        return true;
    }
    return false;
}

/* Writes the reason of a waiting or terminated container. Iterates backwards so that the first
 * container wins. */
static void container_reason(struct cell *cell, struct tt_buf *reason)
{
    yyjson_val *list = tt_json_get(cell->root, "status.containerStatuses");
    bool running = false;
    for (size_t i = yyjson_arr_size(list); i-- > 0;) {
        yyjson_val *status = yyjson_arr_get(list, i);
        struct tt_str waiting = tt_json_get_str(status, "state.waiting.reason");
        yyjson_val *terminated = tt_json_get(status, "state.terminated");
        if (waiting.len > 0) {
            tt_buf_reset(reason);
            tt_buf_str(reason, waiting);
        } else if (terminated != NULL) {
            terminated_text(reason, terminated);
        } else if (yyjson_get_bool(yyjson_obj_get(status, "ready"))) {
            running = true;
        }
    }
    if (running && tt_str_eq(tt_buf_view(reason), TT_STR("Completed"))) {
        tt_buf_reset(reason);
        tt_buf_c(reason, tt_condition_is_true(cell->root, "Ready") ? "Running" : "NotReady");
    }
}

static void pod_status(struct cell *cell)
{
    TT_AUTO_BUF struct tt_buf reason;
    tt_buf_init(&reason, 2048);
    struct tt_str word = tt_json_get_str(cell->root, "status.reason");
    tt_buf_str(&reason, word.len > 0 ? word : tt_json_get_str(cell->root, "status.phase"));
    if (!init_reason(cell, &reason) || tt_condition_is_true(cell->root, "Initialized")) {
        container_reason(cell, &reason);
    }
    if (tt_json_get(cell->root, "metadata.deletionTimestamp") != NULL) {
        bool lost = tt_str_eq(word, TT_STR("NodeLost"));
        tt_buf_c(cell->buf, lost ? "Unknown" : "Terminating");
        return;
    }
    table_cell_text(cell, tt_buf_view(&reason), "Unknown");
}

static void pod_restarts(struct cell *cell)
{
    yyjson_val *list = tt_json_get(cell->root, "status.containerStatuses"), *status;
    int64_t restarts = 0;
    uint64_t last_ms = 0, at_ms;
    size_t i, n;
    yyjson_arr_foreach(list, i, n, status)
    {
        restarts += tt_json_get_i64(status, "restartCount", 0);
        if (tt_time_parse(tt_json_get_str(status, "lastState.terminated.finishedAt"), &at_ms)) {
            last_ms = at_ms > last_ms ? at_ms : last_ms;
        }
    }
    tt_buf_printf(cell->buf, "%lld", (long long)restarts);
    if (restarts > 0 && last_ms > 0) {
        char since[TT_DURATION_TEXT_SIZE];
        size_t len = tt_duration_human(((int64_t)cell->now_ms - (int64_t)last_ms) / 1000, since);
        tt_buf_printf(cell->buf, " (%.*s ago)", (int)len, since);
    }
}

static void pod_gates(struct cell *cell)
{
    yyjson_val *gates = tt_json_get(cell->root, "spec.readinessGates"), *gate;
    size_t i, n, met = 0;
    char type[320];
    yyjson_arr_foreach(gates, i, n, gate)
    {
        struct tt_str name = tt_json_get_str(gate, "conditionType");
        if (name.len > 0 && name.len < sizeof type) {
            memcpy(type, name.ptr, name.len);
            type[name.len] = '\0';
            met += tt_condition_is_true(cell->root, type);
        }
    }
    if (yyjson_arr_size(gates) == 0) {
        tt_buf_c(cell->buf, "<none>");
    } else {
        tt_buf_printf(cell->buf, "%zu/%zu", met, yyjson_arr_size(gates));
    }
}

static void node_status(struct cell *cell)
{
    yyjson_val *conditions = tt_json_get(cell->root, "status.conditions"), *condition;
    size_t i, n;
    const char *word = "Unknown";
    yyjson_arr_foreach(conditions, i, n, condition)
    {
        if (tt_str_eq(tt_json_get_str(condition, "type"), TT_STR("Ready"))) {
            word = tt_str_eq(tt_json_get_str(condition, "status"), TT_STR("True")) ? "Ready"
                                                                                   : "NotReady";
        }
    }
    tt_buf_c(cell->buf, word);
    if (yyjson_get_bool(tt_json_get(cell->root, "spec.unschedulable"))) {
        tt_buf_c(cell->buf, ",SchedulingDisabled");
    }
}

static void node_roles(struct cell *cell)
{
    static const struct tt_str prefix = {"node-role.kubernetes.io/", 24};
    yyjson_val *labels = tt_json_get(cell->root, "metadata.labels"), *key, *item;
    size_t start = cell->buf->len, i, n;
    yyjson_obj_foreach(labels, i, n, key, item)
    {
        struct tt_str name = tt_json_str_of(key);
        struct tt_str role = tt_str_eq(name, TT_STR("kubernetes.io/role")) ? tt_json_str_of(item)
                             : tt_str_starts(name, prefix) ? tt_str_skip(name, prefix.len)
                                                           : TT_STR("");
        if (role.len > 0) {
            tt_buf_c(cell->buf, cell->buf->len > start ? "," : "");
            tt_buf_str(cell->buf, role);
        }
    }
    tt_buf_c(cell->buf, cell->buf->len == start ? "<none>" : "");
}

static void node_address(struct cell *cell, const char *type)
{
    yyjson_val *addresses = tt_json_get(cell->root, "status.addresses"), *address;
    size_t i, n;
    yyjson_arr_foreach(addresses, i, n, address)
    {
        if (tt_str_eq_c(tt_json_get_str(address, "type"), type)) {
            table_cell_text(cell, tt_json_get_str(address, "address"), "<none>");
            return;
        }
    }
    tt_buf_c(cell->buf, "<none>");
}

static void node_internal_ip(struct cell *cell)
{
    node_address(cell, "InternalIP");
}

static void node_external_ip(struct cell *cell)
{
    node_address(cell, "ExternalIP");
}

static void service_external_ip(struct cell *cell)
{
    struct tt_str type = tt_json_get_str(cell->root, "spec.type");
    yyjson_val *list = tt_json_get(cell->root, "status.loadBalancer.ingress"), *item;
    size_t start = cell->buf->len, i, n;
    bool balancer = tt_str_eq(type, TT_STR("LoadBalancer"));
    if (tt_str_eq(type, TT_STR("ExternalName"))) {
        table_cell_text(cell, tt_json_get_str(cell->root, "spec.externalName"), "<none>");
        return;
    }
    yyjson_arr_foreach(balancer ? list : NULL, i, n, item)
    {
        struct tt_str ip = tt_json_get_str(item, "ip");
        tt_buf_c(cell->buf, cell->buf->len > start ? "," : "");
        tt_buf_str(cell->buf, ip.len > 0 ? ip : tt_json_get_str(item, "hostname"));
    }
    yyjson_arr_foreach(tt_json_get(cell->root, "spec.externalIPs"), i, n, item)
    {
        tt_buf_c(cell->buf, cell->buf->len > start ? "," : "");
        tt_buf_str(cell->buf, tt_json_str_of(item));
    }
    if (cell->buf->len == start) {
        tt_buf_c(cell->buf, balancer ? "<pending>" : "<none>");
    }
}

static void show_subset(struct cell *cell, yyjson_val *subset, size_t *shown)
{
    yyjson_val *address, *port;
    size_t i, j, n, m;
    yyjson_arr_foreach(yyjson_obj_get(subset, "addresses"), i, n, address)
    {
        yyjson_arr_foreach(yyjson_obj_get(subset, "ports"), j, m, port)
        {
            if (table_cell_next_item(cell, shown)) {
                tt_buf_str(cell->buf, tt_json_get_str(address, "ip"));
                tt_buf_printf(cell->buf, ":%lld", (long long)tt_json_get_i64(port, "port", 0));
            }
        }
    }
}

static void endpoints(struct cell *cell)
{
    yyjson_val *subset;
    size_t i, n, shown = 0;
    yyjson_arr_foreach(tt_json_get(cell->root, "subsets"), i, n, subset)
    {
        show_subset(cell, subset, &shown);
    }
    if (shown == 0) {
        tt_buf_c(cell->buf, "<none>");
    }
}

static void service_ports(struct cell *cell)
{
    yyjson_val *ports = tt_json_get(cell->root, "spec.ports"), *port;
    size_t i, n;
    yyjson_arr_foreach(ports, i, n, port)
    {
        struct tt_str protocol = tt_json_get_str(port, "protocol");
        tt_buf_printf(cell->buf, "%s%lld", i > 0 ? "," : "",
                      (long long)tt_json_get_i64(port, "port", 0));
        if (tt_json_get_i64(port, "nodePort", 0) > 0) {
            tt_buf_printf(cell->buf, ":%lld", (long long)tt_json_get_i64(port, "nodePort", 0));
        }
        tt_buf_printf(cell->buf, "/%.*s", TT_STR_ARG(protocol.len > 0 ? protocol : TT_STR("TCP")));
    }
    tt_buf_c(cell->buf, yyjson_arr_size(ports) == 0 ? "<none>" : "");
}

static void service_selector(struct cell *cell)
{
    if (table_cell_pairs(cell, tt_json_get(cell->root, "spec.selector"), true)) {
        tt_buf_c(cell->buf, "<none>");
    }
}

static void event_last_seen(struct cell *cell)
{
    static const char *const places[] = {"series.lastObservedTime", "lastTimestamp", "eventTime",
                                         "firstTimestamp"};
    struct tt_str time = TT_STR("");
    for (size_t i = 0; time.len == 0 && i < sizeof places / sizeof places[0]; i++) {
        time = tt_json_get_str(cell->root, places[i]);
    }
    table_cell_age(cell, time);
}

static void event_first_seen(struct cell *cell)
{
    struct tt_str time = tt_json_get_str(cell->root, "firstTimestamp");
    table_cell_age(cell, time.len > 0 ? time : tt_json_get_str(cell->root, "eventTime"));
}

static void event_object(struct cell *cell)
{
    yyjson_val *involved = yyjson_obj_get(cell->root, "involvedObject");
    struct tt_str kind = tt_json_get_str(involved, "kind");
    for (size_t i = 0; i < kind.len; i++) {
        char c = kind.ptr[i];
        tt_buf_char(cell->buf, (char)(c >= 'A' && c <= 'Z' ? c | 0x20 : c));
    }
    tt_buf_char(cell->buf, '/');
    tt_buf_str(cell->buf, tt_json_get_str(involved, "name"));
}

static void event_source(struct cell *cell)
{
    struct tt_str component = tt_json_get_str(cell->root, "source.component");
    struct tt_str host = tt_json_get_str(cell->root, "source.host");
    table_cell_text(cell, component, "");
    if (component.len == 0) {
        table_cell_text(cell, tt_json_get_str(cell->root, "reportingComponent"), "");
    }
    if (host.len > 0) {
        tt_buf_printf(cell->buf, ", %.*s", TT_STR_ARG(host));
    }
}

static void event_count(struct cell *cell)
{
    int64_t count =
        tt_json_get_i64(cell->root, "series.count", tt_json_get_i64(cell->root, "count", 0));
    tt_buf_printf(cell->buf, "%lld", (long long)(count > 0 ? count : 1));
}

enum { NAMES_MAX = 64 };

static int by_name(const void *left, const void *right)
{
    return tt_str_cmp(*(const struct tt_str *)left, *(const struct tt_str *)right);
}

/* Writes the usage of a ResourceQuota sorted by name, such as "cpu: 1/2, pods: 3/5". */
static void quota(struct cell *cell, bool of_limits)
{
    struct tt_str names[NAMES_MAX] = {{0}};
    yyjson_val *hard = tt_json_get(cell->root, "status.hard");
    yyjson_val *used = tt_json_get(cell->root, "status.used");
    yyjson_val *key;
    yyjson_val *value;
    size_t i, n, count = 0;
    yyjson_obj_foreach(hard, i, n, key, value)
    {
        struct tt_str name = tt_json_str_of(key);
        if (count < NAMES_MAX && tt_str_starts(name, TT_STR("limits.")) == of_limits) {
            names[count++] = name;
        }
    }
    qsort(names, count, sizeof names[0], by_name);
    for (i = 0; i < count; i++) {
        struct tt_str usage = tt_json_str_of(yyjson_obj_getn(used, names[i].ptr, names[i].len));
        struct tt_str limit = tt_json_str_of(yyjson_obj_getn(hard, names[i].ptr, names[i].len));
        tt_buf_printf(cell->buf, "%s%.*s: %.*s/%.*s", i > 0 ? ", " : "", TT_STR_ARG(names[i]),
                      TT_STR_ARG(usage.len > 0 ? usage : TT_STR("0")), TT_STR_ARG(limit));
    }
}

static void quota_requests(struct cell *cell)
{
    quota(cell, false);
}

static void quota_limits(struct cell *cell)
{
    quota(cell, true);
}

const struct cell_rendering kinds_cells_core[] = {
    {"#dataCount", data_count},
    {"#secretsCount", secrets_count},
    {"#podReady", pod_ready},
    {"#podStatus", pod_status},
    {"#podRestarts", pod_restarts},
    {"#podGates", pod_gates},
    {"#nodeStatus", node_status},
    {"#nodeRoles", node_roles},
    {"#nodeInternalIP", node_internal_ip},
    {"#nodeExternalIP", node_external_ip},
    {"#serviceExternalIP", service_external_ip},
    {"#endpoints", endpoints},
    {"#servicePorts", service_ports},
    {"#serviceSelector", service_selector},
    {"#eventLastSeen", event_last_seen},
    {"#eventFirstSeen", event_first_seen},
    {"#eventObject", event_object},
    {"#eventSource", event_source},
    {"#eventCount", event_count},
    {"#quotaRequests", quota_requests},
    {"#quotaLimits", quota_limits},
    {.name = NULL},
};
