/* Runs a dialect's subrequests and sends its responses. */
#include "api/serve/dialect.h"

#include "api/serve/worker.h"
#include "base/rng.h"

void api_subrequest(struct api_request *rq, const struct tt_http_request *http)
{
    struct tt_err err;
    tt_err_init(&err);
    if (!api_dialect_may_continue(rq)) {
        return;
    }
    TT_ASSERT(rq->dialect && tt_sm_state(&rq->sm) == API_RUNNING);
    rq->http = http;
    rq->kind = NULL;
    rq->labels = NULL;
    rq->fields = NULL;
    rq->causes = NULL;
    rq->op = NULL;
    rq->key = rq->status_name = rq->missing_ns = rq->expired_token = TT_STR("");
    rq->has_new_kinds = false;
    rq->audit = NULL;
    rq->returned_key = TT_STR("");
    rq->is_recorded = rq->is_up_to_date = false;
    rq->authorized_at = 0;
    rq->start_ns = tt_clock_ns(rq->worker->api->config.clock);
    tt_issues_init(&rq->warnings, rq->arena);
    api_settle(rq, api_serve(rq, &err), &err);
}

void api_dialect_respond(struct api_request *rq, int http_status, const char *content_type,
                         struct tt_str body)
{
    if (!api_dialect_may_continue(rq)) {
        return;
    }
    char id[TT_UUID_TEXT_SIZE]; /* AWS clients expect a request ID and show it in errors */
    tt_uuid_v4(id);
    const struct tt_http_header headers[] = {
        {TT_STR("content-type"), tt_str_c(content_type)},
        {TT_STR("x-amzn-requestid"), tt_str_c(id)},
    };
    const struct tt_http_part part = {.bytes = body};
    struct tt_http_exchange *ex = rq->ex;
    api_request_end(rq, http_status);
    tt_http_respond(ex, http_status, headers, 2, &part, body.len > 0 ? 1 : 0);
}
