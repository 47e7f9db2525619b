/* On each tick, the reporter lists the local nodes, sums their resources and patches the Site's
 * status on the hub, one round at a time. Once a minute it first lists the pods to sum their
 * requests. If the site agent may not list pods, free resources are not reported.
 *
 * Because a site may have a metered connection, a report contains only the heartbeat unless
 * something changed. A full report is sent once a minute, in case the hub lost state. */
#include "agent/site/report.h"

#include "agent/request.h"
#include "base/json.h"
#include "base/log.h"
#include "base/version.h"
#include "lib/json/json.h"
#include "model/kinds/core/quota_usage.h"
#include "model/object/condition.h"

enum {
    HEARTBEAT_MS = 12000, /* the hub times out after 30 s, so one may be lost */
    PODS_MS = 60000,
    BODY_MAX = 4096,
    ARENA_CHUNK = 64 << 10,
    ARENA_MAX = 64 << 20
};

static const struct tt_api_resource sites = {"site.tutti.dev", "v1", "sites"};
static const char *const amounts[] = {"cpu", "memory", "pods"};
enum { AMOUNTS = sizeof amounts / sizeof amounts[0], REQUESTED = 2 };

struct report {
    struct report_config config;             /* copy; its pointers are borrowed */
    struct tt_timer tick;                    /* every HEARTBEAT_MS */
    bool is_busy;                            /* a request is in flight */
    struct tt_quantity requested[REQUESTED]; /* pod requests, indexed like `amounts` */
    bool has_requested;                      /* the last pod list succeeded */
    uint64_t pods_ms;                        /* monotonic time of the next pod list */
    uint64_t sent_ms;                        /* monotonic start of the last report */
    uint64_t round_trip_ms;                  /* of the last report, rounded up; 0 = unknown */
    struct tt_buf last_status;               /* last status sent; empty = send it in full */
    bool is_timer_closed;
    void (*closed)(void *ctx); /* NULL until report_close */
    void *closed_ctx;
};
struct sums {
    uint64_t nodes;                      /* ready nodes */
    struct tt_quantity amounts[AMOUNTS]; /* indexed like `amounts` */
};

static void free_when_done(struct report *report)
{
    if (report->is_timer_closed && !report->is_busy) {
        void (*closed)(void *) = report->closed;
        void *closed_ctx = report->closed_ctx;
        TT_ASSERT(closed != NULL); /* only report_close closes the timer */
        tt_buf_fini(&report->last_status);
        tt_free(report);
        closed(closed_ctx);
    }
}

static bool send_request(struct report *report, struct tt_api_client *client,
                         const struct request *request)
{
    struct tt_err err;
    tt_err_init(&err);
    report->is_busy = request_send(client, request, &err) == TT_OK;
    if (!report->is_busy) {
        TT_LOG(TT_LOG_WARN, "site", "failed to send a request", TT_F_ERR(&err));
    }
    return report->is_busy;
}

/* ---- collecting ---- */

static void add_node(struct sums *sums, yyjson_val *node)
{
    yyjson_val *allocatable = tt_json_get(node, "status.allocatable");
    sums->nodes++;
    for (size_t i = 0; i < AMOUNTS; i++) {
        struct tt_quantity amount;
        if (tt_quantity_parse(tt_json_get_str(allocatable, amounts[i]), &amount)) {
            /* under-reports on 128-bit overflow. */
            (void)tt_quantity_add(&sums->amounts[i], &amount);
        }
    }
}

static int sum_up(struct tt_str list, struct sums *ret_sums, struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    struct sums sums = {.nodes = 0};
    yyjson_doc *doc = NULL;
    yyjson_val *node;
    size_t index, count;
    int r = tt_json_read(arena, list, &doc, err);
    if (r != TT_OK) {
        return TT_WRAP(err, r, "parse the node list");
    }
    sums.amounts[1].format = TT_QUANTITY_BINARY; /* memory */
    yyjson_arr_foreach(yyjson_obj_get(yyjson_doc_get_root(doc), "items"), index, count, node)
    {
        if (tt_condition_is_true(node, "Ready")) {
            add_node(&sums, node);
        }
    }
    *ret_sums = sums;
    return TT_OK;
}

static void add_pod(struct report *report, yyjson_val *pod)
{
    struct tt_str phase = tt_json_get_str(pod, "status.phase");
    bool is_terminated = tt_str_eq_c(phase, "Succeeded") || tt_str_eq_c(phase, "Failed");
    for (size_t i = 0; i < REQUESTED && !is_terminated; i++) {
        struct tt_quantity amount;
        if (tt_pod_amount(tt_json_get(pod, "spec"), "requests", tt_str_c(amounts[i]), &amount)) {
            tt_quota_add(&report->requested[i], &amount);
        }
    }
}

static void list_nodes(struct report *report);

static void pods_listed(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    struct report *report = ctx;
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    yyjson_doc *doc = NULL;
    yyjson_val *pod;
    size_t index, count;
    (void)status; /* err has more detail */
    report->is_busy = false;
    if (report->closed != NULL) {
        free_when_done(report);
        return;
    }
    memset(report->requested, 0, sizeof report->requested);
    report->has_requested = err == NULL && tt_json_read(arena, response, &doc, NULL) == TT_OK;
    yyjson_arr_foreach(yyjson_obj_get(yyjson_doc_get_root(doc), "items"), index, count, pod)
    {
        add_pod(report, pod);
    }
    list_nodes(report);
}

/* ---- reporting ---- */

static void write_free(const struct report *report, const struct sums *sums,
                       struct tt_json_writer *json)
{
    tt_json_object(json, "free");
    for (size_t i = 0; i < REQUESTED; i++) {
        struct tt_quantity left = sums->amounts[i];
        char text[TT_QUANTITY_TEXT_SIZE];
        if (tt_quantity_cmp(&left, &report->requested[i]) < 0) {
            /* Requests exceed the ready nodes. */
            left = (struct tt_quantity){.format = left.format};
        } else {
            (void)tt_quantity_sub(&left, &report->requested[i]); /* cannot underflow */
        }
        size_t size = tt_quantity_format(&left, text);
        tt_json_str(json, amounts[i], tt_str(text, size));
    }
    tt_json_object_end(json);
}

static void write_state(const struct report *report, const struct sums *sums,
                        struct tt_json_writer *json)
{
    tt_json_c(json, "version", TT_VERSION_TEXT);
    tt_json_u64(json, "nodes", sums->nodes);
    if (report->has_requested) {
        write_free(report, sums, json);
    }
    tt_json_object(json, "allocatable");
    for (size_t i = 0; i < AMOUNTS; i++) {
        char text[TT_QUANTITY_TEXT_SIZE];
        size_t size = tt_quantity_format(&sums->amounts[i], text);
        tt_json_str(json, amounts[i], tt_str(text, size));
    }
    tt_json_object_end(json);
}

static void begin_status(struct tt_json_writer *json, struct tt_buf *buf)
{
    tt_buf_reset(buf);
    tt_json_begin(json, buf);
    tt_json_object(json, NULL);
    tt_json_object(json, "status");
}

static void write_status(struct report *report, const struct sums *sums, struct tt_buf *buf)
{
    struct tt_json_writer json;
    begin_status(&json, buf);
    write_state(report, sums, &json);
    if (tt_str_eq(tt_buf_view(buf), tt_buf_view(&report->last_status))) {
        begin_status(&json, buf);
    } else {
        tt_buf_reset(&report->last_status);
        tt_buf_str(&report->last_status, tt_buf_view(buf));
        if (report->round_trip_ms > 0) {
            tt_json_u64(&json, "roundTripMs", report->round_trip_ms);
        }
    }
    /* The former name of status.heartbeat, which a hub of the previous release accepts too. */
    tt_json_u64(&json, "beat", tt_clock_wall_ms(report->config.clock));
    tt_json_object_end(&json);
    tt_json_object_end(&json);
}

static void heartbeat_done(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    struct report *report = ctx;
    (void)response; /* unused */
    report->is_busy = false;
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

static void nodes_listed(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    struct report *report = ctx;
    struct sums sums;
    struct tt_err local_err;
    (void)status; /* err has more detail */
    tt_err_init(&local_err);
    report->is_busy = false;
    if (err == NULL && sum_up(response, &sums, &local_err) != TT_OK) {
        err = &local_err;
    }
    if (report->closed != NULL) {
        free_when_done(report);
        return;
    }
    if (err != NULL) {
        TT_LOG(TT_LOG_WARN, "site", "failed to list the nodes of the local cluster", TT_F_ERR(err));
        return;
    }
    TT_AUTO_BUF struct tt_buf body;
    tt_buf_init(&body, BODY_MAX);
    write_status(report, &sums, &body);
    const struct request request = {.method = "PATCH",
                                    .resource = &sites,
                                    .name = tt_str_c(report->config.name),
                                    .subresource = TT_STR("status"),
                                    .body = tt_buf_view(&body),
                                    .content_type = REQUEST_MERGE_PATCH,
                                    .accept = REQUEST_ACCEPT_METADATA,
                                    .done = heartbeat_done,
                                    .ctx = report};
    report->sent_ms = tt_clock_ms(report->config.clock);
    (void)send_request(report, report->config.hub, &request); /* logged; the next tick retries */
}

static void list_nodes(struct report *report)
{
    const struct request request = {
        .method = "GET", .resource = &request_nodes, .done = nodes_listed, .ctx = report};
    (void)send_request(report, report->config.local, &request); /* logged; the next tick retries */
}

static void tick_fired(struct tt_timer *timer)
{
    struct report *report = TT_CONTAINER_OF(timer, struct report, tick);
    uint64_t now_ms = tt_clock_ms(report->config.clock);
    const struct request pods = {
        .method = "GET", .resource = &request_pods, .done = pods_listed, .ctx = report};
    if (report->is_busy) {
        return;
    }
    if (now_ms < report->pods_ms) {
        list_nodes(report);
        return;
    }
    report->pods_ms = now_ms + PODS_MS;
    tt_buf_reset(&report->last_status);
    if (!send_request(report, report->config.local, &pods)) {
        list_nodes(report);
    }
}

/* ---- lifecycle ---- */

struct report *report_new(const struct report_config *config)
{
    struct report *report = TT_NEW(struct report);
    report->config = *config;
    tt_buf_init(&report->last_status, BODY_MAX);
    tt_timer_init(&report->tick, config->loop, tick_fired);
    tt_timer_start(&report->tick, 1, HEARTBEAT_MS);
    return report;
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
