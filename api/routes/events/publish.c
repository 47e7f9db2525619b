/* The writing subresources: topics/publish appends events, and subscriptions/replay, /redrive and
 * /ack change the row of a Subscription's progress.
 *
 *   plan (local version) ─▶ propose ─applied─▶ respond
 *      │ rejected              └─compare failed─▶ plan again on the newest version
 *      └─▶ read index ─▶ plan on an up-to-date version ─▶ reject
 *
 * A transaction compares its object and the roles that granted the request. A published event names
 * its publisher, so it gets no audit record. */
#include <inttypes.h>

#include "api/routes/events/request.h"
#include "api/routes/features.h"
#include "api/routes/objects/write.h"
#include "api/serve/audit/audit.h"
#include "api/serve/throttle.h"
#include "base/intmath.h"
#include "model/events/binding.h"
#include "model/events/offsets.h"

struct plan {
    struct tt_compare compares[2 + API_RBAC_ROWS_MAX];
    size_t compare_count;
    struct tt_topic_write write; /* no operations: nothing is proposed */
    struct tt_topic topic;
    struct tt_subscription subscription;
    struct tt_buf data; /* the records or the row */
};
struct event_write {
    /* Fills `plan` and sets `response`. Either `plan` or `change` is set. */
    int (*plan)(struct api_request *rq, struct tt_version *version, struct plan *plan,
                struct tt_err *err);
    /* Changes the progress of a Subscription and sets `response`. */
    int (*change)(struct api_request *rq, struct tt_version *version,
                  const struct tt_subscription *subscription, struct tt_progress *progress,
                  struct tt_err *err);
    const char *response; /* JSON in the request's arena; NULL if that is full */
    unsigned attempts;
    bool is_confirmed; /* the version is known to be up to date */
};

static int plan_publish(struct api_request *rq, struct tt_version *version, struct plan *plan,
                        struct tt_err *err)
{
    struct event_write *op = rq->op;
    struct tt_event_header headers[2 * TT_EVENT_ATTRIBUTES_MAX];
    struct tt_event_message message = {rq->http->content_type, headers, 0, rq->http->body};
    size_t count = 0;
    int r = tt_topic_find(version, rq->path.ns, rq->path.name, &plan->topic, err);
    if (r != TT_OK) {
        return r;
    }
    /* If more headers arrive, these already exceed the limit on attributes. */
    for (const struct tt_http_repeated *at = rq->http->headers;
         at != NULL && message.header_count < sizeof headers / sizeof headers[0]; at = at->next) {
        if (tt_str_starts(at->header.name, TT_STR("ce-"))) {
            headers[message.header_count++] =
                (struct tt_event_header){at->header.name, at->header.value};
        }
    }
    r = tt_event_read_message(rq->worker->scratch, &message, rq->subject.user, &plan->data, &count,
                              err);
    op->response = tt_arena_printf(rq->arena, "{\"accepted\":%zu}", count);
    if (r != TT_OK || count == 0) {
        return r;
    }
    plan->compares[plan->compare_count++] =
        (struct tt_compare){plan->topic.item->key, plan->topic.item->mod_revision};
    return tt_topic_plan_append(version, &plan->topic, tt_buf_view(&plan->data), &plan->write, err);
}

static int plan_progress(struct api_request *rq, struct tt_version *version, struct plan *plan,
                         struct tt_err *err)
{
    struct event_write *op = rq->op;
    struct tt_subscription *subscription = &plan->subscription;
    TT_AUTO_PROGRESS struct tt_progress progress = {.pending = NULL};
    bool is_ack = tt_str_eq_c(rq->path.subresource, "ack");
    int r = api_events_subscription(rq, version, is_ack, subscription, &progress, err);
    if (r != TT_OK) {
        return r;
    }
    r = op->change(rq, version, subscription, &progress, err);
    if (r != TT_OK) {
        return r;
    }
    api_worker_random(rq->worker, &progress.nonce, sizeof progress.nonce);
    progress.nonce >>= 16;
    tt_progress_write(subscription, &progress, &plan->data);
    const struct tt_item *item = subscription->lanes[TT_LANE_REDRIVE].item;
    struct tt_str key = tt_str_c(subscription->row_key);
    plan->compares[plan->compare_count++] = (struct tt_compare){item->key, item->mod_revision};
    plan->compares[plan->compare_count++] =
        (struct tt_compare){key, subscription->row != NULL ? subscription->row->mod_revision : 0};
    plan->write.ops[plan->write.op_count++] = (struct tt_txn_op){
        .kind = TT_OP_PUT,
        .key = key,
        .value = {
            .codec = TT_CODEC_JSON, .key_id = rq->path.ns, .bytes = tt_buf_view(&plan->data)}};
    return TT_OK;
}

static int replay(struct api_request *rq, struct tt_version *version,
                  const struct tt_subscription *subscription, struct tt_progress *progress,
                  struct tt_err *err)
{
    struct event_write *op = rq->op;
    const struct tt_topic *topic = &subscription->lanes[TT_LANE_TOPIC];
    uint64_t offset = 0;
    if (topic->item == NULL) {
        return TT_FAIL(err, TT_ECONFLICT, "the Topic of %s does not exist",
                       api_object_title(rq, rq->path.name));
    }
    int r = tt_topic_position(version, topic, api_events_parameter(rq, "from", ""), &offset, err);
    if (r == TT_OK) {
        tt_progress_seek(progress, offset);
        op->response = tt_arena_printf(
            rq->arena, "{\"cursor\":%" PRIu64 ",\"count\":%" PRIu64 "}",
            tt_offset_to_position(version, offset),
            tt_subscription_end(version, subscription, progress, TT_LANE_TOPIC) - offset);
    }
    return r;
}

static int redrive(struct api_request *rq, struct tt_version *version,
                   const struct tt_subscription *subscription, struct tt_progress *progress,
                   struct tt_err *err)
{
    struct event_write *op = rq->op;
    struct tt_stream_info info =
        tt_stream_info(version, tt_str_c(subscription->lanes[TT_LANE_REDRIVE].stream));
    uint64_t *cursor = &progress->cursors[TT_LANE_REDRIVE];
    (void)err;
    *cursor = tt_u64_max(*cursor, info.first);
    progress->redrive_end = info.next;
    op->response = tt_arena_printf(rq->arena, "{\"count\":%" PRIu64 "}", info.next - *cursor);
    return TT_OK;
}

static int acknowledge(struct api_request *rq, struct tt_version *version,
                       const struct tt_subscription *subscription, struct tt_progress *progress,
                       struct tt_err *err)
{
    struct event_write *op = rq->op;
    struct api_receipt receipt;
    if (!api_receipt_parse(api_events_parameter(rq, "receipt", ""), &receipt)) {
        return TT_FAIL(err, TT_EBADREQUEST, "receipt: must be the receipt that a pull returned");
    }
    enum tt_lane lane = (enum tt_lane)receipt.lane;
    if (receipt.epoch != api_receipt_epoch(version, subscription, progress) ||
        receipt.end > tt_subscription_end(version, subscription, progress, lane)) {
        return TT_FAIL(err, TT_ECONFLICT,
                       "the receipt is not valid any more, as after a replay; pull again");
    }
    progress->cursors[lane] = tt_u64_max(progress->cursors[lane], receipt.end);
    op->response = "{}";
    return TT_OK;
}

static int respond(struct api_request *rq, struct tt_err *err)
{
    const struct event_write *op = rq->op;
    if (op->response == NULL) {
        return api_no_memory(err);
    }
    api_respond_json(rq, op->change != NULL ? 200 : 202, tt_str_c(op->response));
    return TT_OK;
}

static int attempt(struct api_request *rq, struct tt_version *version, struct tt_err *err);

static int attempt_newest(struct api_request *rq, struct tt_err *err)
{
    TT_AUTO(tt_version) version = tt_store_version(rq->worker->api->config.store);
    return attempt(rq, version, err);
}

static int on_result(struct api_request *rq, const struct api_outcome *outcome, struct tt_err *err)
{
    struct event_write *op = rq->op;
    if (outcome->code == TT_OK) {
        return respond(rq, err);
    }
    if (outcome->code == TT_ECONFLICT && ++op->attempts < API_WRITE_ATTEMPTS) {
        return api_throttle_retry(rq, err) != TT_OK ? TT_EBUSY : attempt_newest(rq, err);
    }
    int code = outcome->code == TT_ECONFLICT ? TT_EBUSY : outcome->code;
    return TT_FAIL(err, code, "%s; repeat the request",
                   code == TT_ETIMEOUT   ? "the outcome of the write is unknown"
                   : code == TT_ENOSPACE ? "the servers are short of disk space"
                                         : "the cluster could not commit the write");
}

static int propose(struct api_request *rq, const struct tt_version *version, struct plan *plan,
                   struct tt_err *err)
{
    const struct event_write *op = rq->op;
    struct tt_bytes *command = NULL;
    if (plan->write.op_count == 0 || api_is_dry_run(rq)) {
        return respond(rq, err);
    }
    if (api_throttle_events(rq, version, plan->data.len, err) != TT_OK) {
        return TT_EBUSY;
    }
    plan->compare_count += api_rbac_rows(rq, plan->compares + plan->compare_count);
    const struct tt_txn txn = {.compares = plan->compares,
                               .compare_count = plan->compare_count,
                               .ops = plan->write.ops,
                               .op_count = plan->write.op_count};
    int r = op->change != NULL ? api_audit_encode(rq, &txn, NULL, &command, err)
                               : tt_txn_encode(&txn, &command, err);
    if (r == TT_OK) {
        api_propose(rq, command, on_result);
    }
    return r;
}

static int attempt(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct event_write *op = rq->op;
    if (api_rbac_wait(rq, version, attempt)) {
        return TT_OK;
    }
    int r = api_identity_confirm(rq, version, err);
    if (r != TT_OK) {
        return r;
    }
    struct plan plan; /* large, so only what is needed is initialized */
    plan.compare_count = plan.write.op_count = 0;
    tt_buf_init(&plan.data, TT_STREAM_APPEND_SIZE_MAX);
    tt_arena_reset(rq->worker->scratch);
    r = api_authorize(rq, version, err);
    if (r == TT_OK) {
        r = op->plan(rq, version, &plan, err);
    }
    if (r == TT_OK) {
        r = propose(rq, version, &plan, err);
    } else if (!op->is_confirmed && r != TT_EBADREQUEST) {
        op->is_confirmed = true;
        tt_err_init(err);
        api_barrier(rq, attempt);
        r = TT_OK;
    }
    tt_buf_fini(&plan.data);
    return r;
}

static int start(struct api_request *rq, const char *resource, struct event_write initial,
                 struct tt_err *err)
{
    if (!tt_str_eq_c(rq->path.resource, resource)) {
        return TT_FAIL(err, TT_ENOTFOUND, "the server could not find the requested resource");
    }
    struct event_write *op = rq->op = tt_arena_alloc(rq->arena, sizeof *op);
    if (op == NULL) {
        return api_no_memory(err);
    }
    *op = initial;
    if (op->change == NULL) {
        op->is_confirmed = api_wait_if_stale(rq, attempt);
        return op->is_confirmed ? TT_OK : attempt_newest(rq, err);
    }
    op->plan = plan_progress;
    op->is_confirmed = true;
    api_barrier(rq, attempt); /* no compare covers the offsets of a stream */
    return TT_OK;
}

static int handle_publish(struct api_request *rq, struct tt_err *err)
{
    return start(rq, "topics", (struct event_write){.plan = plan_publish}, err);
}

static int handle_replay(struct api_request *rq, struct tt_err *err)
{
    return start(rq, "subscriptions", (struct event_write){.change = replay}, err);
}

static int handle_redrive(struct api_request *rq, struct tt_err *err)
{
    return start(rq, "subscriptions", (struct event_write){.change = redrive}, err);
}

static int handle_ack(struct api_request *rq, struct tt_err *err)
{
    return start(rq, "subscriptions", (struct event_write){.change = acknowledge}, err);
}

static const struct api_operation operations[] = {
    {TT_VERB_CREATE, "publish", TT_EVENTS_GROUP, handle_publish},
    {TT_VERB_CREATE, "replay", TT_EVENTS_GROUP, handle_replay},
    {TT_VERB_CREATE, "redrive", TT_EVENTS_GROUP, handle_redrive},
    {TT_VERB_CREATE, "ack", TT_EVENTS_GROUP, handle_ack}};
const struct api_feature api_publish_feature = {.name = "publish", API_OPERATIONS(operations)};
