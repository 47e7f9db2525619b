/* On each tick, the reporter starts a survey of the local cluster: its version, then the nodes and
 * the pods, in pages. It then patches the Site's status on the hub. Pods are listed once a minute,
 * and so are nodes that do not fit in one page. A survey that outlasts a tick does not delay the
 * heartbeat. A list that fails is reported in status.message. If the API server cannot serve the
 * agent at all, only the message is sent, and no heartbeat.
 *
 * A full survey also reads the cluster's ID. After a start, the survey continues only if the Site
 * belongs to no other cluster. Otherwise the reporter sends only the pending ID (ADR 0761).
 *
 * Because a site may have a metered connection, a report contains only the heartbeat unless
 * something changed. A full report is sent once a minute, in case the hub lost state. */
#include "agent/site/report.h"

#include "agent/request.h"
#include "agent/site/deliver.h"
#include "agent/site/node_sizes.h"
#include "agent/site/response.h"
#include "base/elide.h"
#include "base/intmath.h"
#include "base/json.h"
#include "base/log.h"
#include "base/map.h"
#include "base/version.h"
#include "lib/http/uri.h"
#include "lib/json/json.h"
#include "model/kinds/core/quota_usage.h"
#include "model/kinds/site/site_status.h"
#include "model/object/condition.h"
#include "model/schema/format.h"

enum {
    HEARTBEAT_MS = 12000, /* the hub times out after 30 s, so one may be lost */
    FULL_MS = 60000,
    RETRY_MS_MIN = 100, /* doubles until the cluster is accepted */
    CLUSTER_ID_SIZE = 64,
    PAGE_COUNT = 250,
    NODES_MAX = 100000,
    PAGE_SIZE_MAX = 64 << 20,
    PATH_SIZE_MAX = 2048,
    MESSAGE_SIZE = 768,
    VERSION_SIZE = 64,
    BODY_MAX = 16 << 10,
    ARENA_CHUNK = 64 << 10,
    ARENA_MAX = 1 << 30
};

static const struct tt_api_resource sites = {"site.tutti.dev", "v1", "sites"};
static const char *const amounts[] = {"cpu", "memory", "pods"};
enum { AMOUNTS = sizeof amounts / sizeof amounts[0], REQUESTED = 2 };

enum step { STEP_NONE, STEP_VERSION, STEP_CLUSTER_ID, STEP_SITE, STEP_NODES, STEP_PODS };
enum acceptance { CLUSTER_UNCHECKED, CLUSTER_PENDING, CLUSTER_ACCEPTED };
/* The totals of one list. */
struct sums {
    uint64_t nodes;                      /* ready nodes */
    struct tt_quantity amounts[AMOUNTS]; /* indexed like `amounts` */
    uint64_t page_count;                 /* 0 = unknown totals */
    char failure[MESSAGE_SIZE];          /* why the list failed; may be "" */
};
/* What the listed pods leave of a node's allocatable resources. */
struct node_free {
    struct tt_quantity amounts[AMOUNTS]; /* indexed like `amounts` */
};
struct report {
    struct report_config config;        /* copy; its pointers are borrowed */
    struct tt_timer tick;               /* every HEARTBEAT_MS */
    enum step step;                     /* the survey's request in flight */
    bool is_full;                       /* the survey also lists the pods */
    struct tt_map *nodes;               /* owned; struct node_free of the schedulable nodes */
    struct node_sizes sizes;            /* of those nodes */
    bool is_sending;                    /* a report is in flight */
    char version[VERSION_SIZE];         /* of the API server */
    char failure[MESSAGE_SIZE];         /* why the API server did not respond; "" if it did */
    struct sums partial;                /* of the list in progress */
    struct sums allocatable, requested; /* of the last node list and pod list */
    uint64_t full_ms;                   /* monotonic time of the next full survey */
    uint64_t sent_ms;                   /* monotonic start of the last report */
    uint64_t round_trip_ms;             /* of the last report, rounded up; 0 = unknown */
    struct tt_buf last_status;          /* last status sent; empty = send it in full */
    char cluster_id[CLUSTER_ID_SIZE];   /* UID of kube-system; "" if unknown */
    enum acceptance acceptance;         /* CLUSTER_ACCEPTED is final */
    uint64_t retry_ms;                  /* last interval between ticks before the acceptance */
    bool is_timer_closed;
    void (*closed)(void *ctx); /* NULL until report_close */
    void *closed_ctx;
};

static void free_when_done(struct report *report)
{
    if (report->is_timer_closed && report->step == STEP_NONE && !report->is_sending) {
        void (*closed)(void *) = report->closed;
        void *closed_ctx = report->closed_ctx;
        TT_ASSERT(closed != NULL); /* only report_close closes the timer */
        tt_buf_fini(&report->last_status);
        tt_map_free(report->nodes);
        tt_free(report);
        closed(closed_ctx);
    }
}

static bool send_request(struct tt_api_client *client, const struct request *request)
{
    struct tt_err err;
    tt_err_init(&err);
    if (request_send(client, request, &err) != TT_OK) {
        TT_LOG(TT_LOG_WARN, "site", "failed to send a request", TT_F_ERR(&err));
        return false;
    }
    return true;
}

/* ---- reporting ---- */

static void write_quantity(struct tt_json_writer *json, const char *name,
                           const struct tt_quantity *amount)
{
    char text[TT_QUANTITY_TEXT_SIZE];
    size_t size = tt_quantity_format(amount, text);
    tt_json_str(json, name, tt_str(text, size));
}

static void write_free(const struct report *report, struct tt_json_writer *json)
{
    if (report->allocatable.page_count == 0 || report->requested.page_count == 0) {
        tt_json_raw(json, "free", TT_STR("null"));
        return;
    }
    tt_json_object(json, "free");
    for (size_t i = 0; i < REQUESTED; i++) {
        struct tt_quantity left = report->allocatable.amounts[i];
        if (tt_quantity_cmp(&left, &report->requested.amounts[i]) < 0) {
            /* Requests exceed the capacity. */
            left = (struct tt_quantity){.format = left.format};
        } else {
            (void)tt_quantity_sub(&left, &report->requested.amounts[i]); /* cannot underflow */
        }
        write_quantity(json, amounts[i], &left);
    }
    tt_json_object_end(json);
}

/* Omits what is unknown, so that the hub keeps the last known values. */
static void write_state(const struct report *report, struct tt_json_writer *json)
{
    const char *message = report->failure[0] != '\0'               ? report->failure
                          : report->allocatable.failure[0] != '\0' ? report->allocatable.failure
                                                                   : report->requested.failure;
    TT_AUTO_BUF struct tt_buf problems;
    tt_buf_init(&problems, BODY_MAX);
    deliver_describe_problems(report->config.deliver, &problems);
    tt_json_c(json, "version", TT_VERSION_TEXT);
    if (message[0] != '\0') {
        tt_json_c(json, "message", message);
    } else if (problems.len > 0) {
        tt_json_str(json, "message", tt_buf_view(&problems));
    } else {
        tt_json_raw(json, "message", TT_STR("null"));
    }
    if (report->failure[0] != '\0') {
        return;
    }
    if (report->cluster_id[0] != '\0') {
        tt_json_c(json, "clusterId", report->cluster_id);
    }
    tt_json_c(json, "kubernetesVersion", report->version);
    if (report->requested.page_count > 0 || report->requested.failure[0] != '\0') {
        write_free(report, json);
    }
    if (report->allocatable.page_count > 0) {
        tt_json_u64(json, "nodes", report->allocatable.nodes);
        tt_json_object(json, "allocatable");
        for (size_t i = 0; i < AMOUNTS; i++) {
            write_quantity(json, amounts[i], &report->allocatable.amounts[i]);
        }
        tt_json_object_end(json);
    }
}

static void begin_status(struct tt_json_writer *json, struct tt_buf *buf)
{
    tt_buf_reset(buf);
    tt_json_begin(json, buf);
    tt_json_object(json, NULL);
    tt_json_object(json, "status");
}

/* Writes the patch. Returns false if it has neither a change nor a heartbeat. */
static bool write_status(struct report *report, struct tt_buf *buf)
{
    struct tt_json_writer json;
    bool has_heartbeat = report->failure[0] == '\0';
    begin_status(&json, buf);
    write_state(report, &json);
    bool is_same = tt_str_eq(tt_buf_view(buf), tt_buf_view(&report->last_status));
    if (is_same) {
        begin_status(&json, buf);
    } else {
        tt_buf_reset(&report->last_status);
        tt_buf_str(&report->last_status, tt_buf_view(buf));
    }
    if (has_heartbeat && !is_same && report->round_trip_ms > 0) {
        tt_json_u64(&json, "roundTripMs", report->round_trip_ms);
    }
    if (has_heartbeat) {
        /* The former name of status.heartbeat, which a hub of the previous release accepts too. */
        tt_json_u64(&json, "beat", tt_clock_wall_ms(report->config.clock));
    }
    tt_json_object_end(&json);
    tt_json_object_end(&json);
    return has_heartbeat || !is_same;
}

static void heartbeat_done(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    struct report *report = ctx;
    (void)response; /* unused */
    report->is_sending = false;
    if (err != NULL || report->round_trip_ms == 0) {
        tt_buf_reset(&report->last_status); /* it failed, or lacked roundTripMs */
    }
    /* Never 0. */
    report->round_trip_ms =
        err == NULL ? tt_clock_ms(report->config.clock) - report->sent_ms + 1 : 0;
    if (err != NULL && report->closed == NULL) {
        TT_LOG(TT_LOG_WARN, "site",
               status == 404
                   ? "the hub has no Site with this name: create one with tuttictl site invite"
                   : "failed to send the heartbeat to the hub",
               TT_F_ERR(err));
    }
    free_when_done(report);
}

static void patch_status(struct report *report, struct tt_str body)
{
    const struct request request = {.method = "PATCH",
                                    .resource = &sites,
                                    .name = tt_str_c(report->config.name),
                                    .subresource = TT_STR("status"),
                                    .body = body,
                                    .content_type = REQUEST_MERGE_PATCH,
                                    .accept = REQUEST_ACCEPT_METADATA,
                                    .done = heartbeat_done,
                                    .ctx = report};
    report->sent_ms = tt_clock_ms(report->config.clock);
    report->is_sending = send_request(report->config.hub, &request);
}

/* Sends the status. Before the acceptance, sends only a failure that prevents the check. */
static void send_report(struct report *report)
{
    TT_AUTO_BUF struct tt_buf body;
    tt_buf_init(&body, BODY_MAX);
    bool may_report = report->acceptance == CLUSTER_ACCEPTED ||
                      (report->acceptance == CLUSTER_UNCHECKED && report->failure[0] != '\0');
    if (may_report && !report->is_sending && write_status(report, &body)) {
        patch_status(report, tt_buf_view(&body));
    }
}

/* ---- surveying ---- */

static struct node_size size_of(const struct tt_quantity quantities[REQUESTED])
{
    return (struct node_size){.cpu = quantities[0].nano, .memory = quantities[1].nano};
}

/* Adds the capacity of a node, unless it is not ready or is cordoned. */
static void add_node(struct report *report, yyjson_val *node)
{
    struct sums *sums = &report->partial;
    yyjson_val *allocatable = tt_json_get(node, "status.allocatable");
    bool is_ready = tt_condition_is_true(node, "Ready");
    sums->nodes += is_ready;
    if (!is_ready || yyjson_is_true(tt_json_get(node, "spec.unschedulable"))) {
        return;
    }
    struct node_free *left = TT_NEW(struct node_free);
    if (tt_map_set(report->nodes, tt_json_get_str(node, "metadata.name"), left, NULL) != TT_OK) {
        tt_free(left); /* a full map under-reports the capacity */
        return;
    }
    for (size_t i = 0; i < AMOUNTS; i++) {
        struct tt_quantity amount;
        if (tt_quantity_parse(tt_json_get_str(allocatable, amounts[i]), &amount)) {
            /* under-reports on 128-bit overflow. */
            (void)tt_quantity_add(&sums->amounts[i], &amount);
            left->amounts[i] = amount;
        }
    }
    node_sizes_add(&report->sizes, size_of(left->amounts));
}

/* Adds the requests of an unbound pod if they fit the allocatable resources of some node. */
static void add_pending_pod(struct report *report, yyjson_val *spec)
{
    struct tt_quantity requests[REQUESTED];
    for (size_t i = 0; i < REQUESTED; i++) {
        if (!tt_pod_amount(spec, "requests", tt_str_c(amounts[i]), &requests[i])) {
            requests[i] = (struct tt_quantity){0};
        }
    }
    bool fits = node_sizes_fit(&report->sizes, size_of(requests));
    for (size_t i = 0; i < REQUESTED && fits; i++) {
        tt_quota_add(&report->partial.amounts[i], &requests[i]);
    }
}

/* Adds the requests of a pod. A bound pod counts up to what its schedulable node has left. */
static void add_pod(struct report *report, yyjson_val *pod)
{
    struct tt_str node = tt_json_get_str(pod, "spec.nodeName");
    struct tt_str phase = tt_json_get_str(pod, "status.phase");
    if (report->nodes == NULL || tt_str_eq_c(phase, "Succeeded") || tt_str_eq_c(phase, "Failed")) {
        return;
    }
    if (node.len == 0) {
        add_pending_pod(report, tt_json_get(pod, "spec"));
        return;
    }
    struct node_free *left = tt_map_get(report->nodes, node);
    for (size_t i = 0; i < REQUESTED && left != NULL; i++) {
        struct tt_quantity amount;
        if (tt_pod_amount(tt_json_get(pod, "spec"), "requests", tt_str_c(amounts[i]), &amount)) {
            amount = tt_quantity_cmp(&amount, &left->amounts[i]) < 0 ? amount : left->amounts[i];
            (void)tt_quantity_sub(&left->amounts[i], &amount); /* cannot underflow */
            tt_quota_add(&report->partial.amounts[i], &amount);
        }
    }
}

/* Logs the failure and stores it for status.message. */
static void record_failure(char out[MESSAGE_SIZE], const char *what, const struct tt_err *err)
{
    char cause[MESSAGE_SIZE];
    TT_LOG(TT_LOG_WARN, "site", what, TT_F_ERR(err));
    (void)tt_err_format(err, cause, sizeof cause);
    TT_AUTO_FREE char *text = tt_xasprintf("%s: %s", what, cause);
    (void)tt_elide(tt_str_c(text), out, MESSAGE_SIZE);
}

/* Ends the survey's request and returns its step, or STEP_NONE if the reporter is closing. */
static enum step end_step(struct report *report)
{
    enum step step = report->step;
    report->step = STEP_NONE;
    if (report->closed != NULL) {
        free_when_done(report);
        return STEP_NONE;
    }
    return step;
}

static void page_received(void *ctx, int status, struct tt_str response, const struct tt_err *err);

/* Requests a page of the nodes or pods. An empty `next` token starts the list. */
static void request_page(struct report *report, enum step step, struct tt_str next)
{
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, PATH_SIZE_MAX);
    tt_buf_printf(&path, "/api/v1/%s?limit=%d", step == STEP_PODS ? "pods" : "nodes", PAGE_COUNT);
    if (next.len > 0) {
        tt_buf_c(&path, "&continue=");
        tt_uri_encode(&path, next);
    } else {
        report->partial = (struct sums){.amounts[1].format = TT_QUANTITY_BINARY /* memory */};
    }
    const struct request request = {
        .method = "GET", .path = tt_buf_view(&path), .done = page_received, .ctx = report};
    report->step = send_request(report->config.local, &request) ? step : STEP_NONE;
}

/* Ends a survey that found the API server unusable. */
static void survey_failed(struct report *report, const struct tt_err *err)
{
    record_failure(report->failure, TT_SITE_API_FAILED, err);
    report->full_ms = 0;
    send_report(report);
}

static void list_ended(struct report *report, enum step step)
{
    /* Requests that were summed without a node list are incomplete. */
    report->is_full |= report->allocatable.page_count == 0 && report->partial.page_count > 0;
    *(step == STEP_PODS ? &report->requested : &report->allocatable) = report->partial;
    if (step == STEP_NODES && report->is_full) {
        request_page(report, STEP_PODS, TT_STR_NONE);
    } else {
        send_report(report);
    }
}

/* Adds the items of a page to the totals, and continues the survey. */
static int add_page(struct report *report, enum step step, struct tt_str text, struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    yyjson_doc *doc = NULL;
    yyjson_val *item;
    size_t index, count;
    int r = tt_json_read_large(arena, text, PAGE_SIZE_MAX, &doc, err);
    if (r != TT_OK) {
        return r;
    }
    if (!yyjson_is_arr(yyjson_obj_get(yyjson_doc_get_root(doc), "items"))) {
        return TT_FAIL(err, TT_EPROTO, "the response is not a list");
    }
    if (report->partial.page_count++ == 0 && step == STEP_NODES) {
        report->sizes.count = 0;
        tt_map_free(report->nodes);
        report->nodes = tt_map_new(NODES_MAX, tt_free);
    }
    yyjson_arr_foreach(yyjson_obj_get(yyjson_doc_get_root(doc), "items"), index, count, item)
    {
        (step == STEP_PODS ? add_pod : add_node)(report, item);
    }
    struct tt_str next = tt_json_get_str(yyjson_doc_get_root(doc), "metadata.continue");
    if (next.len > 0) {
        request_page(report, step, next);
    } else {
        list_ended(report, step);
    }
    return TT_OK;
}

static void page_received(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    struct report *report = ctx;
    struct tt_err parse_err;
    enum step step = end_step(report);
    if (step == STEP_NONE) {
        return;
    }
    /* A server that has lost its storage or its quorum still serves its version. */
    if (err != NULL && step == STEP_NODES && (status == 0 || status == 401 || status >= 500)) {
        survey_failed(report, err);
        return;
    }
    report->failure[0] = '\0';
    tt_err_init(&parse_err);
    if (err != NULL || add_page(report, step, response, &parse_err) != TT_OK) {
        report->partial.page_count = 0;
        record_failure(report->partial.failure,
                       step == STEP_PODS ? "cannot list the site's pods"
                                         : "cannot list the site's nodes",
                       err != NULL ? err : &parse_err);
        list_ended(report, step);
    }
}

/* Returns the error of a read, or NULL if the response is the object or confirms that it is
 * missing. The result is `err` or `storage`. */
static const struct tt_err *read_error(struct tt_arena *arena, int status, struct tt_str response,
                                       const struct tt_err *err, struct tt_err *storage)
{
    if (err != NULL || response_is_object(arena, response)) {
        return response_is_not_found(arena, status, response) ? NULL : err;
    }
    tt_err_init(storage);
    TT_IGNORE(TT_FAIL(storage, TT_EPROTO, "the response is not an object"));
    return storage;
}

/* Marks the cluster as accepted, and continues the survey. */
static void accept_cluster(struct report *report)
{
    if (report->acceptance != CLUSTER_ACCEPTED) {
        report->acceptance = CLUSTER_ACCEPTED;
        tt_timer_start(&report->tick, HEARTBEAT_MS, HEARTBEAT_MS);
        report->config.accepted(report->config.ctx);
    }
    request_page(report, STEP_NODES, TT_STR_NONE);
}

/* Compares the cluster's ID with that of the Site. A pending cluster needs a match, so that
 * deleting or recreating the Site does not accept it. */
static void site_received(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    struct report *report = ctx;
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    if (end_step(report) == STEP_NONE) {
        return;
    }
    struct tt_err storage;
    err = read_error(arena, status, response, err, &storage);
    if (err != NULL) {
        TT_LOG(TT_LOG_WARN, "site", "failed to read the Site on the hub", TT_F_ERR(err));
        return;
    }
    yyjson_val *site = response_parse(arena, response);
    struct tt_str recorded = tt_json_get_str(site, "status.clusterId");
    if (tt_str_eq_c(recorded, report->cluster_id) ||
        (recorded.len == 0 && report->acceptance == CLUSTER_UNCHECKED)) {
        accept_cluster(report);
        return;
    }
    report->acceptance = CLUSTER_PENDING;
    TT_LOG(
        TT_LOG_WARN, "site",
        "the Site belongs to another cluster: to replace it, run tuttictl site accept on the hub",
        TT_F_C("cluster_id", report->cluster_id));
    if (!report->is_sending &&
        !tt_str_eq_c(tt_json_get_str(site, "status.pendingClusterId"), report->cluster_id)) {
        TT_AUTO_FREE char *body =
            tt_xasprintf("{\"status\":{\"pendingClusterId\":\"%s\"}}", report->cluster_id);
        patch_status(report, tt_str_c(body));
    }
}

/* Stores the cluster's ID. A cluster that denies access to it is accepted without a check. */
static void cluster_id_received(void *ctx, int status, struct tt_str response,
                                const struct tt_err *err)
{
    struct report *report = ctx;
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    if (end_step(report) == STEP_NONE) {
        return;
    }
    struct tt_str id =
        tt_json_get_str(err == NULL ? response_parse(arena, response) : NULL, "metadata.uid");
    if (format_dns1123_label(id) == NULL) {
        (void)tt_elide(id, report->cluster_id, sizeof report->cluster_id); /* fits */
    }
    bool is_accepted = report->acceptance == CLUSTER_ACCEPTED;
    struct tt_err storage;
    err = read_error(arena, status, response, err, &storage);
    if (!is_accepted && err != NULL && status != 403) {
        survey_failed(report, err);
    } else if (is_accepted || report->cluster_id[0] == '\0') {
        accept_cluster(report);
    } else {
        const struct request request = {.method = "GET",
                                        .resource = &sites,
                                        .name = tt_str_c(report->config.name),
                                        .done = site_received,
                                        .ctx = report};
        report->step = send_request(report->config.hub, &request) ? STEP_SITE : STEP_NONE;
    }
}

static void request_cluster_id(struct report *report)
{
    const struct request request = {.method = "GET",
                                    .path = TT_STR("/api/v1/namespaces/kube-system"),
                                    .done = cluster_id_received,
                                    .ctx = report};
    report->step = send_request(report->config.local, &request) ? STEP_CLUSTER_ID : STEP_NONE;
}

static void version_received(void *ctx, int status, struct tt_str response,
                             const struct tt_err *err)
{
    struct report *report = ctx;
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    yyjson_doc *doc = NULL;
    if (end_step(report) == STEP_NONE) {
        return;
    }
    if (err != NULL && status != 403 && status != 429) { /* a cluster may hide its version */
        survey_failed(report, err);
        return;
    }
    if (err == NULL && tt_json_read(arena, response, &doc, NULL) == TT_OK) {
        (void)tt_elide(tt_json_get_str(yyjson_doc_get_root(doc), "gitVersion"), report->version,
                       sizeof report->version);
    }
    uint64_t now_ms = tt_clock_ms(report->config.clock);
    report->is_full = now_ms >= report->full_ms || report->acceptance != CLUSTER_ACCEPTED;
    if (report->is_full) {
        report->full_ms = now_ms + FULL_MS;
    }
    if (report->is_full && report->failure[0] == '\0') {
        tt_buf_reset(&report->last_status);
    }
    if (report->is_full) {
        request_cluster_id(report);
    } else if (report->allocatable.page_count <= 1) {
        request_page(report, STEP_NODES, TT_STR_NONE);
    } else {
        send_report(report);
    }
}

static void tick_fired(struct tt_timer *timer)
{
    struct report *report = TT_CONTAINER_OF(timer, struct report, tick);
    const struct request request = {
        .method = "GET", .path = TT_STR("/version"), .done = version_received, .ctx = report};
    if (report->acceptance != CLUSTER_ACCEPTED) {
        report->retry_ms = tt_u64_min(tt_u64_max(2 * report->retry_ms, RETRY_MS_MIN), HEARTBEAT_MS);
        tt_timer_start(timer, report->retry_ms, HEARTBEAT_MS);
    }
    if (report->step == STEP_NONE) {
        report->step = send_request(report->config.local, &request) ? STEP_VERSION : STEP_NONE;
    } else if (report->step != STEP_VERSION) {
        send_report(report);
    }
}

/* ---- lifecycle ---- */

struct report *report_new(const struct report_config *config)
{
    struct report *report = TT_NEW(struct report);
    report->config = *config;
    report->nodes = tt_map_new(NODES_MAX, tt_free);
    tt_buf_init(&report->last_status, BODY_MAX);
    tt_timer_init(&report->tick, config->loop, tick_fired);
    tt_timer_start(&report->tick, 1, HEARTBEAT_MS);
    return report;
}

void report_refresh(struct report *report)
{
    if (report->step == STEP_NONE) {
        tick_fired(&report->tick);
    }
}

static void tick_closed(struct tt_timer *timer)
{
    struct report *report = TT_CONTAINER_OF(timer, struct report, tick);
    report->is_timer_closed = true;
    free_when_done(report);
}

/* In-flight requests are canceled by their client, which the caller closes after this call. */
void report_close(struct report *report, void (*closed)(void *ctx), void *ctx)
{
    TT_ASSERT(report->closed == NULL);
    report->closed = closed;
    report->closed_ctx = ctx;
    tt_timer_close(&report->tick, tick_closed);
}
