/* A run has at most one request in flight. Its last request is the report to the hub, which is
 * skipped if the status is unchanged. */
#include "agent/site/run.h"

#include "agent/site/deliver_decide.h"
#include "agent/site/response.h"
#include "base/elide.h"
#include "base/json.h"
#include "base/log.h"
#include "model/kinds/site/tenants.h"

const struct tt_api_resource deliver_resource = {"site.tutti.dev", "v1", "deliveries"};

static void response_received(void *ctx, int status, struct tt_str response,
                              const struct tt_err *err)
{
    struct run *run = ctx;
    TT_AUTO_BUF struct tt_buf compact;
    tt_buf_init(&compact, TT_JSON_SIZE_MAX);
    run->step = tt_cpu_share_begin(run->order.cpu, run->order.account);
    run->is_paused = status == 503 && response_reports_pause(run->arena, response);
    run->pending.done(run, status, response_compact(response, &compact), err);
}

void run_end(struct run *run, enum deliver_result result)
{
    const struct deliver_order order = run->order;
    tt_cpu_share_end(order.cpu, run->step);
    if (result != DELIVER_DONE) {
        tt_buf_reset(order.live);
    }
    tt_arena_free(run->arena);
    tt_free(run);
    order.done(order.ctx, result);
}

void run_send(struct run *run, struct tt_api_client *client, const struct request *request)
{
    struct tt_err err;
    struct request metered = *request;
    tt_err_init(&err);
    run->pending = *request;
    metered.done = response_received;
    if (request_send(client, &metered, &err) == TT_OK) {
        tt_cpu_share_end(run->order.cpu, run->step);
        return;
    }
    if (err.code != TT_ECANCELED) {
        TT_LOG(TT_LOG_WARN, "site", "failed to send a request for a Delivery; will retry",
               TT_F_ERR(&err));
    }
    run_end(run, DELIVER_RETRY);
}

/* ---- reporting to the hub ---- */

static enum deliver_result result_of(const struct run *run)
{
    bool is_rejected = strcmp(run->state, "Refused") == 0 || strcmp(run->state, "Held") == 0;
    return is_rejected              ? DELIVER_REJECTED
           : run->health[0] != '\0' ? DELIVER_PROGRESSING
                                    : DELIVER_DONE;
}

/* Records the report. After a failure the hub's state is unknown, so the next report is always
 * sent. */
static void report_done(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    struct run *run = ctx;
    (void)status;   /* err has more detail */
    (void)response; /* unused */
    *run->order.report_done = err == NULL ? run->report_hash : ~run->report_hash;
    if (err != NULL && err->code != TT_ECANCELED) {
        TT_LOG(TT_LOG_WARN, "site", "failed to report a Delivery's status to the hub",
               TT_F_ERR(err));
    }
    run_end(run, err != NULL ? DELIVER_RETRY : result_of(run));
}

static bool is_status_changed(const struct run *run, int64_t generation)
{
    yyjson_val *status = yyjson_obj_get(run->delivery, "status");
    if (*run->order.report_done != 0) {
        return *run->order.report_done != run->report_hash;
    }
    return tt_json_get_i64(status, "observedGeneration", 0) != generation ||
           tt_json_get_i64(status, "replicas", 0) != run->replicas ||
           tt_json_get_i64(status, "readyReplicas", 0) != run->ready ||
           yyjson_is_true(yyjson_obj_get(status, "settled")) != run->is_settled ||
           yyjson_is_true(yyjson_obj_get(status, "autoscaled")) != run->is_autoscaled ||
           !tt_str_eq_c(tt_json_get_str(status, "state"), run->state) ||
           !tt_str_eq_c(tt_json_get_str(status, "healthMessage"), run->health) ||
           !tt_str_eq_c(tt_json_get_str(status, "message"), run->message);
}

static void write_report(const struct run *run, int64_t generation, struct tt_buf *body)
{
    struct tt_json_writer json;
    tt_json_begin(&json, body);
    tt_json_object(&json, NULL);
    tt_json_object(&json, "status");
    tt_json_i64(&json, "observedGeneration", generation);
    tt_json_c(&json, "state", run->state);
    tt_json_c(&json, "message", run->message);
    tt_json_c(&json, "healthMessage", run->health);
    tt_json_i64(&json, "replicas", run->replicas);
    tt_json_i64(&json, "readyReplicas", run->ready);
    tt_json_bool(&json, "autoscaled", run->is_autoscaled);
    tt_json_bool(&json, "settled", run->is_settled);
    tt_json_object_end(&json);
    tt_json_object_end(&json);
}

void run_report(struct run *run, const char *state)
{
    int64_t generation = tt_json_get_i64(run->delivery, "metadata.generation", 0);
    TT_AUTO_BUF struct tt_buf body;
    run->state = state;
    tt_buf_init(&body, RUN_BODY_MAX);
    write_report(run, generation, &body);
    run->report_hash = tt_str_hash(tt_buf_view(&body));
    if (!is_status_changed(run, generation)) {
        run_end(run, result_of(run));
        return;
    }
    const struct request request = {.method = "PATCH",
                                    .resource = &deliver_resource,
                                    .namespace =
                                        tt_json_get_str(run->delivery, "metadata.namespace"),
                                    .name = tt_json_get_str(run->delivery, "metadata.name"),
                                    .subresource = TT_STR("status"),
                                    .body = tt_buf_view(&body),
                                    .content_type = REQUEST_MERGE_PATCH,
                                    .accept = REQUEST_ACCEPT_METADATA,
                                    .done = report_done,
                                    .ctx = run};
    run_send(run, run->order.config->hub, &request);
}

void run_set_annotation_rejection(const struct run *run, const char *why)
{
    tt_free(*run->order.annotation_rejection);
    *run->order.annotation_rejection = why != NULL ? tt_xstrdup(why) : NULL;
}

void run_mark_tenants(const struct run *run)
{
    if (tt_delivery_has_tenants(run->delivery)) {
        tenants_mark(run->order.tenants, &run->resource, run->ns, run->name);
    }
}

void run_reject(struct run *run, const char *why)
{
    if (run->live.len > 0) { /* the site rejected an update */
        run_mark_tenants(run);
    }
    if (run->is_annotating) {
        run_set_annotation_rejection(run, why);
        TT_LOG(TT_LOG_WARN, "site", "failed to update the agent's annotations",
               TT_F_STR("namespace", run->ns), TT_F_STR("name", run->name),
               TT_F_STR("reason", tt_str_c(why)));
        run_report(run, "Applied");
        return;
    }
    (void)tt_elide(tt_str_c(why), run->message, sizeof run->message);
    run->is_settled = false;
    run->health[0] = '\0';
    run_report(run, "Refused");
}

bool run_is_kind(const struct run *run, const char *group, const char *plural)
{
    return strcmp(run->resource.group, group) == 0 && strcmp(run->resource.resource, plural) == 0;
}

void run_reject_with_hint(struct run *run, const char *hint, const struct tt_err *err)
{
    const char *why = tt_arena_printf(run->arena, "%s: %s", hint, tt_err_cause(err));
    run_reject(run, why != NULL ? why : hint);
}

bool run_is_rejection(int status, const struct tt_err *err)
{
    return status == 500
               ? strstr(tt_err_cause(err), "webhook") != NULL
               : status >= 400 && status < 500 && status != 404 && status != 409 && status != 429;
}

bool run_check_response(struct run *run, int status, const struct tt_err *err)
{
    if (err == NULL) {
        return true;
    }
    if (run_is_rejection(status, err)) {
        struct tt_str cause = tt_str_c(tt_err_cause(err));
        TT_AUTO_FREE char *why = tt_str_xdup(
            run_is_kind(run, "", "secrets") ? deliver_redact_rejection(status, cause) : cause);
        run_reject(run, why);
        return false;
    }
    if (err->code != TT_ECANCELED && status != 409) {
        TT_LOG(TT_LOG_WARN, "site", "failed to apply a Delivery to the local cluster; will retry",
               TT_F_ERR(err));
    }
    /* A pause is not reported as a rejection, which would start a failover. */
    run_end(run, run->is_paused ? DELIVER_PAUSED : DELIVER_RETRY);
    return false;
}

void run_retry_unexpected(struct run *run, int status)
{
    TT_LOG(TT_LOG_WARN, "site", "unexpected response from the local cluster or a proxy; will retry",
           TT_F_STR("namespace", run->ns), TT_F_STR("name", run->name), TT_F_I64("status", status));
    run_end(run, DELIVER_RETRY);
}
