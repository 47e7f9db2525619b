/* The reading subresources: topics/events and subscriptions/deadletters return stored events by
 * offset, and subscriptions/pull returns those that a Subscription has not acknowledged. Any server
 * responds from a linearizable version. If there is nothing to return, the request waits for up to
 * waitSeconds. An append consumes no revision, so the `publish` hook ends the wait. */
#include <stdio.h>

#include "api/routes/events/request.h"
#include "api/routes/features.h"
#include "api/serve/dialect.h"
#include "api/serve/throttle.h"
#include "base/intmath.h"
#include "base/json.h"
#include "model/events/offsets.h"

enum {
    LIMIT_DEFAULT = 100,
    LIMIT_MAX = 1000,
    WAIT_S_MAX = 60,
    READ_SIZE = 1 << 20, /* a response ends with the event that exceeds it */
    SCANNED_MAX = 2000,  /* events that one pull filters */
    SCAN_MS_MAX = 10,
};

/* Per-worker state. */
struct polls {
    struct tt_list waiting; /* struct read */
};
struct read {
    struct tt_list link; /* in the worker's list while the request waits, else self-linked */
    struct api_request *rq;
    uint64_t limit, deadline_ms;
    bool has_offset; /* `from` is resolved */
    uint64_t offset;
    /* What the request waits to change: */
    char stream[TT_TOPIC_STREAM_SIZE], row_key[TT_TOPIC_STREAM_SIZE];
    uint64_t next, row_revision;
};

static uint64_t row_revision(const struct tt_version *version, const struct read *read)
{
    const struct tt_item *row =
        read->row_key[0] != '\0' ? tt_version_get(version, tt_str_c(read->row_key)) : NULL;
    return row != NULL ? row->mod_revision : 0;
}

static void stop_waiting(struct api_request *rq)
{
    struct read *read = rq->op;
    if (!tt_list_empty(&read->link)) {
        tt_list_remove(&read->link);
        tt_list_init(&read->link);
        api_worker_unlisten(rq->worker);
    }
}

/* Suspends the request until `stream` or its row changes. Returns false after the deadline. */
static bool wait_for_more(struct api_request *rq, struct tt_version *version, const char *stream,
                          api_resume_fn *resume)
{
    struct read *read = rq->op;
    uint64_t now_ms = api_now_ms(rq->worker);
    if (now_ms >= read->deadline_ms || rq->worker->stopping) {
        return false;
    }
    memcpy(read->stream, stream, sizeof read->stream);
    read->next = tt_stream_info(version, tt_str_c(stream)).next;
    read->row_revision = row_revision(version, read);
    struct polls *polls = api_state(rq->worker, &api_consume_feature);
    tt_list_push_back(&polls->waiting, &read->link);
    api_worker_listen(rq->worker);
    tt_poke_fire(&rq->worker->published); /* `version` may not be the newest */
    api_wait(rq, TT_LEAP_REVISION_MAX, read->deadline_ms - now_ms, resume);
    return true;
}

/* The worker resumes the requests that have reached their revision right after this hook. */
static void wake(void *state, struct tt_version *version)
{
    struct tt_list *reads = &((struct polls *)state)->waiting;
    for (struct tt_list *at = reads->next; at != reads; at = at->next) {
        struct read *read = TT_CONTAINER_OF(at, struct read, link);
        if (version == NULL || tt_stream_info(version, tt_str_c(read->stream)).next != read->next ||
            row_revision(version, read) != read->row_revision) {
            read->rq->min_revision = 0;
        }
    }
}

static int respond(struct api_request *rq, const struct tt_buf *out, struct tt_err *err)
{
    if (!tt_buf_ok(out)) {
        return TT_TOO_LARGE(err, "the response");
    }
    api_respond_json(rq, 200, tt_buf_view(out));
    return TT_OK;
}

static int respond_events(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct read *read = rq->op;
    const struct tt_item *item = tt_version_get(version, rq->key);
    stop_waiting(rq);
    if (item == NULL) {
        return api_not_found(rq, rq->path.name, err);
    }
    const struct tt_topic topic = tt_topic_of(item);
    struct tt_str stream = tt_str_c(topic.stream);
    int r = read->has_offset
                ? TT_OK
                : tt_topic_position(version, &topic, api_events_parameter(rq, "from", "earliest"),
                                    &read->offset, err);
    struct tt_stream_info info = tt_stream_info(version, stream);
    read->has_offset = true;
    if (r != TT_OK || (tt_u64_max(read->offset, info.first) >= info.next &&
                       wait_for_more(rq, version, topic.stream, respond_events))) {
        return r;
    }
    struct tt_stream_reader reader = {.version = version, .name = stream, .offset = read->offset};
    struct tt_stream_record record;
    struct tt_json_writer w;
    TT_AUTO_BUF struct tt_buf out;
    tt_buf_init(&out, 2 * READ_SIZE);
    tt_json_begin(&w, &out);
    tt_json_object(&w, NULL);
    tt_json_array(&w, "items");
    for (size_t i = 0; i < read->limit && out.len < READ_SIZE && tt_stream_next(&reader, &record);
         i++) {
        char time[TT_TIME_TEXT_SIZE];
        tt_json_object(&w, NULL);
        tt_json_u64(&w, "offset", tt_offset_of_record(version, &record));
        tt_json_str(&w, "time", tt_str(time, tt_time_format_ms(record.time_ms, time)));
        tt_json_raw(&w, "event", record.bytes);
        tt_json_object_end(&w);
    }
    tt_json_array_end(&w);
    tt_json_u64(&w, "continueFrom", tt_offset_to_position(version, reader.offset));
    tt_json_u64(&w, "firstOffset", tt_offset_to_position(version, info.first));
    tt_json_u64(&w, "nextOffset", tt_offset_to_position(version, info.next));
    tt_json_object_end(&w);
    return respond(rq, &out, err);
}

struct pull {
    struct tt_subscription subscription;
    struct tt_progress progress;
    struct tt_event_filter filter;
    struct api_receipt receipt;
    size_t count;
    bool is_truncated; /* more events can be read at once */
};

/* Appends the matching events from receipt.end on to `out`. Stops before an event that the leader's
 * controller must move to the dead letters. */
static void collect(struct api_request *rq, struct tt_version *version, struct pull *pull,
                    struct tt_buf *out)
{
    const struct read *read = rq->op;
    enum tt_lane lane = (enum tt_lane)pull->receipt.lane;
    uint64_t end = tt_subscription_end(version, &pull->subscription, &pull->progress, lane);
    uint64_t until_ms = api_now_ms(rq->worker) + SCAN_MS_MAX;
    struct tt_stream_reader reader = {.version = version,
                                      .name = tt_str_c(pull->subscription.lanes[lane].stream),
                                      .offset = pull->receipt.end};
    struct tt_candidate candidate = {.lane = lane};
    struct tt_pattern_result result;
    TT_AUTO(tt_arena) arena = tt_arena_new(API_SCRATCH_CHUNK_SIZE, API_SCRATCH_SIZE_MAX);
    for (size_t i = 1; !pull->is_truncated && tt_stream_next(&reader, &candidate.record); i++) {
        tt_arena_reset(arena);
        candidate.public_offset = tt_offset_of_record(version, &candidate.record);
        candidate.is_replay = candidate.record.offset < pull->progress.replay_end;
        if (candidate.record.offset >= end ||
            tt_candidate_open(arena, &pull->filter, &candidate, NULL) != TT_OK ||
            tt_event_filter_match(arena, &pull->filter, &candidate, &result, NULL) != TT_OK) {
            return;
        }
        if (result.is_match) {
            tt_buf_c(out, pull->count++ > 0 ? "," : "");
            tt_json_mut_write(out, candidate.envelope);
        }
        pull->receipt.end = reader.offset;
        pull->is_truncated = pull->count == read->limit || out->len >= READ_SIZE ||
                             i == SCANNED_MAX || api_now_ms(rq->worker) > until_ms;
    }
}

/* Returns TT_EFORBIDDEN if the controller reports that the Subscription's identity is denied. */
static int check_not_paused(struct api_request *rq, yyjson_val *subscription, struct tt_err *err)
{
    yyjson_val *condition;
    size_t i, count;
    yyjson_arr_foreach(tt_json_get(subscription, "status.conditions"), i, count, condition)
    {
        if (tt_str_eq_c(tt_json_get_str(condition, "reason"), "Paused")) {
            return TT_FAIL(err, TT_EFORBIDDEN, "%s is %.*s", api_object_title(rq, rq->path.name),
                           TT_STR_ARG(tt_json_get_str(condition, "message")));
        }
    }
    return TT_OK;
}

static int respond_pull(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct read *read = rq->op;
    struct pull pull = {.count = 0};
    stop_waiting(rq);
    tt_arena_reset(rq->worker->scratch);
    int r = api_events_subscription(rq, version, true, &pull.subscription, &pull.progress, err);
    tt_progress_fini(&pull.progress); /* only the cursors are needed */
    if (r != TT_OK) {
        return r;
    }
    r = check_not_paused(rq, pull.subscription.root, err);
    if (r != TT_OK) {
        return r;
    }
    r = tt_event_filter_compile(rq->worker->scratch, pull.subscription.root, &pull.filter, err);
    if (r != TT_OK) {
        return r;
    }
    bool is_redrive = pull.progress.cursors[TT_LANE_REDRIVE] < pull.progress.redrive_end;
    enum tt_lane lane = is_redrive ? TT_LANE_REDRIVE : TT_LANE_TOPIC;
    pull.receipt =
        (struct api_receipt){api_receipt_epoch(version, &pull.subscription, &pull.progress), lane,
                             pull.progress.cursors[lane]};
    TT_AUTO_BUF struct tt_buf out;
    tt_buf_init(&out, 2 * READ_SIZE);
    tt_buf_c(&out, "{\"events\":[");
    collect(rq, version, &pull, &out);
    memcpy(read->row_key, pull.subscription.row_key, sizeof pull.subscription.row_key);
    if (pull.count == 0 && !pull.is_truncated &&
        wait_for_more(rq, version, pull.subscription.lanes[TT_LANE_TOPIC].stream, respond_pull)) {
        return TT_OK;
    }
    tt_buf_c(&out, "],\"receipt\":\"");
    api_receipt_write(&out, &pull.receipt);
    tt_buf_c(&out, "\"}");
    return respond(rq, &out, err);
}

static int handle_read(struct api_request *rq, struct tt_err *err)
{
    uint64_t wait_s = 0;
    struct read *read = tt_arena_alloc(rq->arena, sizeof *read);
    if (read == NULL) {
        return api_no_memory(err);
    }
    if (!tt_str_to_u64(api_events_parameter(rq, "waitSeconds", "0"), &wait_s) ||
        wait_s > WAIT_S_MAX) {
        return TT_FAIL(err, TT_EBADREQUEST, "waitSeconds: must be from 0 to %d", WAIT_S_MAX);
    }
    *read = (struct read){.rq = rq,
                          .limit = rq->query.limit > 0 ? tt_u64_min(rq->query.limit, LIMIT_MAX)
                                                       : LIMIT_DEFAULT,
                          .deadline_ms = api_now_ms(rq->worker) + 1000 * wait_s};
    tt_list_init(&read->link);
    rq->op = read;
    rq->cleanup = stop_waiting;
    int r = wait_s > 0 ? api_throttle_poll(rq, err) : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    api_read_version(rq, tt_str_eq_c(rq->path.subresource, "pull") ? respond_pull : respond_events);
    return TT_OK;
}

static int open_state(struct tt_api_worker *worker, void **ret_state, struct tt_err *err)
{
    struct polls *polls = TT_NEW(struct polls);
    (void)worker, (void)err;
    tt_list_init(&polls->waiting);
    *ret_state = polls;
    return TT_OK;
}

static void drain(void *state)
{
    wake(state, NULL);
}

static const struct api_operation operations[] = {
    {TT_VERB_GET, "events", TT_EVENTS_GROUP, handle_read},
    {TT_VERB_GET, "deadletters", TT_EVENTS_GROUP, handle_read},
    {TT_VERB_GET, "pull", TT_EVENTS_GROUP, handle_read}};
const struct api_feature api_consume_feature = {.name = "consume",
                                                API_OPERATIONS(operations),
                                                .open = open_state,
                                                .publish = wake,
                                                .drain = drain,
                                                .free = tt_free};
