/* The row of a Subscription's progress. It names the streams that its offsets refer to, so the row
 * of an earlier Subscription or Topic with the same name is never applied to a new one. */
#include "model/events/subscription.h"

#include <stddef.h>
#include <stdio.h>

#include "base/intmath.h"
#include "base/json.h"

static const struct {
    const char *name;
    size_t offset;
} numbers[] = {
    {"nonce", offsetof(struct tt_progress, nonce)},
    {"cursor", offsetof(struct tt_progress, cursors[TT_LANE_TOPIC])},
    {"redriveCursor", offsetof(struct tt_progress, cursors[TT_LANE_REDRIVE])},
    {"redriveEnd", offsetof(struct tt_progress, redrive_end)},
    {"replayEnd", offsetof(struct tt_progress, replay_end)},
    {"replayCount", offsetof(struct tt_progress, replay_count)},
    {"delivered", offsetof(struct tt_progress, delivered)},
    {"failed", offsetof(struct tt_progress, failed)},
    {"dead", offsetof(struct tt_progress, dead)},
    {"dropped", offsetof(struct tt_progress, dropped)},
};

void tt_subscription_open(const struct tt_version *version, const struct tt_item *item,
                          yyjson_val *root, struct tt_subscription *ret_subscription)
{
    struct tt_subscription *out = ret_subscription;
    *out = (struct tt_subscription){.root = root, .lanes[TT_LANE_REDRIVE] = tt_topic_of(item)};
    const struct tt_object_ref *ref = &out->lanes[TT_LANE_REDRIVE].ref;
    if (tt_topic_find(version, ref->ns, tt_json_get_str(root, "spec.topic"),
                      &out->lanes[TT_LANE_TOPIC], NULL) != TT_OK) {
        out->lanes[TT_LANE_TOPIC].item = NULL;
    }
    /* Names are DNS labels, so the key fits. */
    (void)snprintf(out->row_key, sizeof out->row_key, "t/" TT_PROGRESS_TABLE "/%.*s.%.*s",
                   TT_STR_ARG(ref->ns), TT_STR_ARG(ref->name));
    out->row = tt_version_get(version, tt_str_c(out->row_key));
}

uint64_t tt_subscription_end(const struct tt_version *version,
                             const struct tt_subscription *subscription,
                             const struct tt_progress *progress, enum tt_lane lane)
{
    return lane == TT_LANE_REDRIVE
               ? progress->redrive_end
               : tt_stream_info(version, tt_str_c(subscription->lanes[lane].stream)).next;
}

static uint64_t next_number(yyjson_arr_iter *items)
{
    int64_t number = 0;
    return tt_json_to_i64(yyjson_arr_iter_next(items), &number) ? (uint64_t)number : 0;
}

static void read_row(yyjson_val *row, struct tt_progress *progress)
{
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        uint64_t number = (uint64_t)tt_json_get_i64(row, numbers[i].name, 0);
        memcpy((char *)progress + numbers[i].offset, &number, sizeof number);
    }
    (void)snprintf(progress->error, sizeof progress->error, "%.*s",
                   TT_STR_ARG(tt_json_get_str(row, "error")));
    yyjson_val *list = yyjson_obj_get(row, "pending");
    size_t count = tt_size_min(yyjson_arr_size(list), TT_PENDING_MAX);
    yyjson_arr_iter entries = yyjson_arr_iter_with(list);
    progress->pending = count > 0 ? tt_xcalloc(count, sizeof *progress->pending) : NULL;
    while (progress->pending_count < count) {
        yyjson_arr_iter items = yyjson_arr_iter_with(yyjson_arr_iter_next(&entries));
        struct tt_pending *pending = &progress->pending[progress->pending_count++];
        pending->lane = next_number(&items) == TT_LANE_TOPIC ? TT_LANE_TOPIC : TT_LANE_REDRIVE;
        pending->offset = next_number(&items);
        pending->key = next_number(&items);
        pending->since_ms = next_number(&items);
        pending->attempts = (uint32_t)next_number(&items);
    }
}

static void forget_pending(struct tt_progress *progress, uint64_t from)
{
    size_t count = 0;
    for (size_t i = 0; i < progress->pending_count; i++) {
        if (progress->pending[i].lane != TT_LANE_TOPIC || progress->pending[i].offset < from) {
            progress->pending[count++] = progress->pending[i];
        }
    }
    progress->pending_count = count;
}

int tt_progress_load(const struct tt_subscription *subscription, struct tt_arena *arena,
                     struct tt_progress *ret_progress, struct tt_err *err)
{
    const char *stream = subscription->lanes[TT_LANE_TOPIC].stream;
    struct tt_str first_uid = tt_json_get_str(subscription->root, "status.topicUID");
    yyjson_doc *doc = NULL;
    *ret_progress = (struct tt_progress){.pending = NULL};
    memcpy(ret_progress->stream, stream, sizeof ret_progress->stream);
    int r = subscription->row ? tt_json_read(arena, subscription->row->value.bytes, &doc, err) : 0;
    if (r != TT_OK) {
        return TT_WRAP(err, r, "read %s", subscription->row_key);
    }
    yyjson_val *row = yyjson_doc_get_root(doc);
    if (tt_str_eq_c(tt_json_get_str(row, "owner"), subscription->lanes[TT_LANE_REDRIVE].stream)) {
        read_row(row, ret_progress);
        if (!tt_str_eq_c(tt_json_get_str(row, "topic"), stream)) {
            forget_pending(ret_progress, 0);
            ret_progress->cursors[TT_LANE_TOPIC] = ret_progress->replay_end = 0;
            ret_progress->replay_count++; /* invalidates the receipts of pulls */
        }
    } else if (first_uid.len > 0 && tt_str_ends(tt_str_c(stream), first_uid)) {
        ret_progress->cursors[TT_LANE_TOPIC] =
            (uint64_t)tt_json_get_i64(subscription->root, "status.startOffset", 0);
    }
    return TT_OK;
}

void tt_progress_fini(struct tt_progress *progress)
{
    tt_free(TT_TAKE(progress->pending));
    progress->pending_count = 0;
}

void tt_progress_write(const struct tt_subscription *subscription,
                       const struct tt_progress *progress, struct tt_buf *out)
{
    struct tt_json_writer w;
    tt_json_begin(&w, out);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "owner", subscription->lanes[TT_LANE_REDRIVE].stream);
    tt_json_c(&w, "topic", progress->stream);
    tt_json_c(&w, "error", progress->error);
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        uint64_t number;
        memcpy(&number, (const char *)progress + numbers[i].offset, sizeof number);
        tt_json_u64(&w, numbers[i].name, number);
    }
    tt_json_array(&w, "pending");
    for (size_t i = 0; i < progress->pending_count; i++) {
        const struct tt_pending *pending = &progress->pending[i];
        tt_json_array(&w, NULL);
        tt_json_u64(&w, NULL, pending->lane);
        tt_json_u64(&w, NULL, pending->offset);
        tt_json_u64(&w, NULL, pending->key);
        tt_json_u64(&w, NULL, pending->since_ms);
        tt_json_u64(&w, NULL, pending->attempts);
        tt_json_array_end(&w);
    }
    tt_json_array_end(&w);
    tt_json_object_end(&w);
}

uint64_t tt_progress_floor(const struct tt_progress *progress, enum tt_lane lane)
{
    uint64_t floor = progress->cursors[lane];
    for (size_t i = 0; i < progress->pending_count; i++) {
        if (progress->pending[i].lane == lane) {
            floor = tt_u64_min(floor, progress->pending[i].offset);
        }
    }
    return floor;
}

void tt_progress_seek(struct tt_progress *progress, uint64_t offset)
{
    uint64_t *cursor = &progress->cursors[TT_LANE_TOPIC];
    forget_pending(progress, offset >= *cursor ? 0 : offset);
    progress->replay_end = tt_u64_max(progress->replay_end, *cursor);
    progress->replay_count++;
    *cursor = offset;
}
