/* Traces an event (ADR 0467). The servers keep no record of each delivery, so the outcome for a
 * Subscription is derived from its progress, its dead letters and its current filter. */
#include "model/events/inspect.h"

#include <inttypes.h>

#include "base/clock.h"
#include "base/intmath.h"
#include "model/events/offsets.h"
#include "model/lookup/item.h"
#include "model/object/condition.h"

enum { WINDOW = 2048, FOUND_MAX = 20, TEXT_SIZE_MAX = 32 << 10, SCRATCH_MAX = 64 << 20 };

struct trace {
    const struct tt_event_inspection *in;
    struct tt_str id;
    struct tt_buf needle; /* the member `id`, as stored events have it */
    struct tt_buf detail; /* of the current outcome */
    struct tt_json_writer w;
    struct tt_arena *scratch;
    yyjson_val *subscriptions;
    size_t found_count;
    bool is_truncated;
};
/* One event and one Subscription. */
struct offer {
    struct tt_stream_record record;
    struct tt_subscription subscription;
    struct tt_progress progress;
};

static bool must_stop(struct trace *trace)
{
    trace->is_truncated |= trace->in->reader->is_exhausted(trace->in->reader->ctx);
    return trace->is_truncated;
}

/* Returns the parsed event if it has the traced ID, or else NULL. */
static yyjson_val *identify(struct trace *trace, const struct tt_stream_record *record)
{
    yyjson_doc *doc = NULL;
    if (tt_str_find_str(record->bytes, tt_buf_view(&trace->needle)) < 0 || must_stop(trace)) {
        return NULL;
    }
    tt_arena_reset(trace->scratch);
    return tt_json_read(trace->scratch, record->bytes, &doc, NULL) == TT_OK &&
                   tt_str_eq(tt_json_get_str(yyjson_doc_get_root(doc), "id"), trace->id)
               ? yyjson_doc_get_root(doc)
               : NULL;
}

/* Returns the outcome of an offset that is still in `lane`'s window, or NULL if it is done. */
static const char *unfinished(struct trace *trace, const struct offer *offer, enum tt_lane lane,
                              uint64_t offset)
{
    const struct tt_progress *progress = &offer->progress;
    bool is_pending = offset >= progress->cursors[lane];
    for (size_t i = 0; i < progress->pending_count; i++) {
        const struct tt_pending *pending = &progress->pending[i];
        if (pending->lane == lane && pending->offset == offset && pending->attempts > 0) {
            tt_buf_printf(&trace->detail, "failed attempts: %" PRIu32 "; last error: %s",
                          pending->attempts, progress->error);
            return "Retrying";
        }
        is_pending |= pending->lane == lane && pending->offset == offset;
    }
    if (is_pending) {
        yyjson_val *ready = tt_condition_find(offer->subscription.root, "Ready");
        tt_buf_str(&trace->detail, tt_json_get_str(ready, "message"));
    }
    return is_pending ? "Pending" : NULL;
}

/* Returns the outcome according to the event's newest dead letter, or NULL if there is none. */
static const char *dead_letter(struct trace *trace, const struct offer *offer)
{
    const struct tt_event_inspection *in = trace->in;
    const struct tt_topic *letters = &offer->subscription.lanes[TT_LANE_REDRIVE];
    struct tt_stream_reader reader = {.version = in->version, .name = tt_str_c(letters->stream)};
    struct tt_stream_record record;
    uint64_t found = UINT64_MAX, offset = 0;
    bool may_read = in->authorize(in->ctx, letters, NULL) == TT_OK;
    while (tt_stream_next(&reader, &record)) {
        yyjson_val *event = identify(trace, &record);
        if (tt_str_to_u64(tt_json_get_str(event, TT_EVENT_OFFSET), &offset) &&
            offset == tt_offset_of_record(in->version, &offer->record)) {
            found = record.offset;
            tt_buf_reset(&trace->detail);
            tt_buf_str(&trace->detail,
                       may_read ? tt_json_get_str(event, TT_EVENT_ERROR) : TT_STR(""));
        }
    }
    if (found == UINT64_MAX || found >= offer->progress.redrive_end) {
        return found == UINT64_MAX ? NULL : "DeadLetter";
    }
    tt_buf_reset(&trace->detail);
    return unfinished(trace, offer, TT_LANE_REDRIVE, found);
}

static bool is_filtered_out(struct trace *trace, const struct offer *offer)
{
    struct tt_event_filter filter;
    struct tt_candidate candidate = {.record = offer->record,
                                     .public_offset =
                                         tt_offset_of_record(trace->in->version, &offer->record),
                                     .lane = TT_LANE_TOPIC};
    struct tt_pattern_result result;
    tt_arena_reset(trace->scratch);
    if (tt_event_filter_compile(trace->scratch, offer->subscription.root, &filter, NULL) != TT_OK ||
        tt_candidate_open(trace->scratch, &filter, &candidate, NULL) != TT_OK ||
        tt_event_filter_match(trace->scratch, &filter, &candidate, &result, NULL) != TT_OK ||
        result.is_match) {
        return false;
    }
    if (result.field[0] != '\0') {
        tt_buf_printf(&trace->detail, "%s does not match the pattern", result.field);
    } else {
        tt_buf_c(&trace->detail, "the event does not satisfy spec.filter");
    }
    return true;
}

static int name_execution(void *ctx, yyjson_val *execution, struct tt_err *err)
{
    struct trace *trace = ctx;
    yyjson_val *annotations = tt_json_get(execution, "metadata.annotations");
    (void)err;
    if (tt_str_eq(tt_json_str_of(yyjson_obj_get(annotations, TT_EVENTS_GROUP "/id")), trace->id)) {
        tt_buf_printf(&trace->detail, "%sexecution/%.*s", trace->detail.len > 0 ? ", " : "started ",
                      TT_STR_ARG(tt_json_get_str(execution, "metadata.name")));
    }
    return TT_OK;
}

/* Describes an event that a Subscription has passed without a trace of failure. */
static void describe_delivery(struct trace *trace, const struct offer *offer)
{
    const struct tt_view_reader *reader = trace->in->reader;
    yyjson_val *root = offer->subscription.root;
    if (tt_json_get(root, "spec.target.workflow") != NULL) {
        TT_AUTO_FREE char *labels =
            tt_xasprintf(TT_EVENTS_GROUP "/subscription=%.*s",
                         TT_STR_ARG(tt_json_get_str(root, "metadata.name")));
        const struct tt_view_list list = {
            TT_STR("workflow.tutti.dev/v1"), TT_STR("executions"), trace->in->ns, tt_str_c(labels),
            .mentions = tt_str_skip(tt_buf_view(&trace->needle), sizeof "\"id\":" - 1)};
        if (reader->each(reader->ctx, &list, name_execution, trace, NULL) == TT_OK &&
            trace->detail.len > 0) {
            return;
        }
    }
    if (offer->progress.replay_count > 0 || offer->progress.dropped > 0 ||
        tt_json_get_i64(root, "metadata.generation", 1) > 1) {
        tt_buf_reset(&trace->detail);
        tt_buf_c(&trace->detail, "unless a replay, a full queue or an earlier filter skipped it");
    }
}

static const char *outcome_of(struct trace *trace, const struct offer *offer)
{
    yyjson_val *root = offer->subscription.root;
    uint64_t offset = offer->record.offset;
    const char *outcome = dead_letter(trace, offer);
    if (outcome != NULL || is_filtered_out(trace, offer)) {
        return outcome != NULL ? outcome : "FilteredOut";
    }
    outcome = unfinished(trace, offer, TT_LANE_TOPIC, offset);
    if (outcome != NULL) {
        return outcome;
    }
    if (offset < (uint64_t)tt_json_get_i64(root, "status.startOffset", 0) &&
        offer->progress.replay_count == 0 &&
        tt_str_ends(tt_str_c(offer->progress.stream), tt_json_get_str(root, "status.topicUID"))) {
        tt_buf_c(&trace->detail, "the Subscription was created after the event");
        return "Skipped";
    }
    describe_delivery(trace, offer);
    return "Delivered";
}

static void write_outcome(struct trace *trace, const struct tt_stream_record *record,
                          yyjson_val *root)
{
    const struct tt_object_ref ref = {TT_STR(TT_EVENTS_GROUP), TT_STR("subscriptions"),
                                      trace->in->ns, tt_json_get_str(root, "metadata.name")};
    struct offer offer = {.record = *record};
    const struct tt_item *item = tt_object_item(trace->in->version, &ref);
    if (item == NULL) {
        return;
    }
    tt_subscription_open(trace->in->version, item, root, &offer.subscription);
    tt_buf_reset(&trace->detail);
    int r = tt_progress_load(&offer.subscription, trace->scratch, &offer.progress, NULL);
    const char *outcome = r == TT_OK ? outcome_of(trace, &offer) : NULL;
    tt_progress_fini(&offer.progress);
    trace->is_truncated |= outcome == NULL;
    if (!trace->is_truncated) { /* otherwise a dead letter may have been overlooked */
        tt_json_object(&trace->w, NULL);
        tt_json_str(&trace->w, "name", ref.name);
        tt_json_c(&trace->w, "outcome", outcome);
        tt_json_str(&trace->w, "detail", tt_buf_view(&trace->detail));
        tt_json_object_end(&trace->w);
    }
}

static void write_event(struct trace *trace, struct tt_str topic,
                        const struct tt_stream_record *record)
{
    struct tt_json_writer *w = &trace->w;
    char time[TT_TIME_TEXT_SIZE];
    tt_json_object(w, NULL);
    tt_json_str(w, "topic", topic);
    tt_json_u64(w, "offset", tt_offset_of_record(trace->in->version, record));
    tt_json_str(w, "time", tt_str(time, tt_time_format_ms(record->time_ms, time)));
    tt_json_raw(w, "event", record->bytes);
    tt_json_array(w, "subscriptions");
    yyjson_arr_iter each = yyjson_arr_iter_with(trace->subscriptions);
    for (yyjson_val *root; (root = yyjson_arr_iter_next(&each)) != NULL && !must_stop(trace);) {
        if (tt_str_eq(tt_json_get_str(root, "spec.topic"), topic)) {
            write_outcome(trace, record, root);
        }
    }
    tt_json_array_end(w);
    tt_json_object_end(w);
    trace->is_truncated |= ++trace->found_count == FOUND_MAX;
}

/* Searches the newest events first, because the time may not suffice for all. */
static void search(struct trace *trace, const struct tt_topic *topic)
{
    const struct tt_version *version = trace->in->version;
    struct tt_stream_info info = tt_stream_info(version, tt_str_c(topic->stream));
    struct tt_stream_record record;
    for (uint64_t end = info.next; end > info.first && !must_stop(trace);) {
        uint64_t start = end - tt_u64_min(end - info.first, WINDOW);
        struct tt_stream_reader reader = {
            .version = version, .name = tt_str_c(topic->stream), .offset = start};
        while (reader.offset < end && tt_stream_next(&reader, &record)) {
            if (identify(trace, &record) != NULL) {
                write_event(trace, topic->ref.name, &record);
            }
        }
        end = start;
    }
}

static int search_topic(struct trace *trace, struct tt_str name, struct tt_err *err)
{
    const struct tt_event_inspection *in = trace->in;
    struct tt_topic topic;
    int r = tt_topic_find(in->version, in->ns, name, &topic, err);
    if (r != TT_OK) {
        return r;
    }
    r = in->authorize(in->ctx, &topic, err);
    if (r == TT_OK) {
        search(trace, &topic);
    }
    return r;
}

int tt_event_trace_write(const struct tt_event_inspection *in, struct tt_str id,
                         struct tt_str topic, struct tt_buf *out, struct tt_err *err)
{
    TT_AUTO(tt_arena) scratch = tt_arena_new(32 << 10, SCRATCH_MAX);
    struct trace trace = {.in = in, .id = id, .scratch = scratch};
    yyjson_val *topics = NULL, *one;
    bool is_partial = false;
    int r = event_inspection_list(in, "topics", &topics, err);
    if (r != TT_OK) {
        return r;
    }
    r = event_inspection_list(in, "subscriptions", &trace.subscriptions, err);
    if (r != TT_OK) {
        return r;
    }
    tt_buf_init(&trace.needle, TEXT_SIZE_MAX);
    tt_buf_init(&trace.detail, TEXT_SIZE_MAX);
    tt_buf_c(&trace.needle, "\"id\":");
    tt_json_mut_write(&trace.needle, yyjson_mut_strn(tt_json_new(scratch), id.ptr, id.len));
    tt_json_begin(&trace.w, out);
    tt_json_object(&trace.w, NULL);
    tt_json_array(&trace.w, "items");
    r = topic.len > 0 ? search_topic(&trace, topic, err) : TT_OK;
    yyjson_arr_iter each = yyjson_arr_iter_with(topic.len > 0 ? NULL : topics);
    while ((one = yyjson_arr_iter_next(&each)) != NULL) {
        is_partial |= search_topic(&trace, tt_json_get_str(one, "metadata.name"), NULL) != TT_OK;
    }
    tt_json_array_end(&trace.w);
    tt_json_bool(&trace.w, "truncated", trace.is_truncated || is_partial);
    tt_json_object_end(&trace.w);
    tt_buf_fini(&trace.needle);
    tt_buf_fini(&trace.detail);
    return r;
}
