/* Removes the events, dead letters and progress of deleted Topics and Subscriptions. It scans for
 * data without an owner instead of using finalizers, so a deletion never waits for it. */
#include "reconciler/events/events.h"

#include "model/events/subscription.h"
#include "reconciler/engine/controller.h"
#include "reconciler/engine/streams/publish.h"

enum { DELAY_MS = 200, TRIMS_MAX = 4 /* in one transaction, which must be applied quickly */ };
#define KEY        "collect"
#define ROW_PREFIX "t/" TT_PROGRESS_TABLE "/"

static int collect_streams(struct tt_pass *pass, struct tt_err *err)
{
    struct tt_str stream = TT_STR("");
    while (pass->write_count < TRIMS_MAX && (stream = tt_stream_after(pass->version, stream)).len) {
        int r = tt_topic_stream_has_owner(pass->version, stream)
                    ? TT_OK
                    : tt_pass_trim(pass, stream, UINT64_MAX, err);
        if (r != TT_OK) {
            return r;
        }
    }
    return TT_OK;
}

static int collect_rows(struct tt_pass *pass, struct tt_err *err)
{
    TT_AUTO(tt_scan) scan = NULL;
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    int r = tt_scan_new(pass->version, TT_STR(ROW_PREFIX), TT_STR("t/" TT_PROGRESS_TABLE "0"), 0,
                        &scan, err);
    for (const struct tt_item *row; r == TT_OK && (row = tt_scan_next(scan)) != NULL;) {
        struct tt_str id = tt_str_skip(row->key, sizeof ROW_PREFIX - 1);
        struct tt_object_ref ref = {TT_STR(TT_EVENTS_GROUP), TT_STR("subscriptions"), .name = id};
        tt_buf_reset(&key);
        if (tt_str_cut(&ref.name, '.', &ref.ns) && tt_key_object(&key, &ref, NULL) == TT_OK &&
            tt_version_get(pass->version, tt_buf_view(&key)) == NULL) {
            r = tt_pass_remove_row(pass, TT_STR(TT_PROGRESS_TABLE), id, err);
        }
    }
    return r;
}

static int collect(struct tt_controller *self, struct tt_pass *pass, struct tt_str key,
                   struct tt_err *err)
{
    (void)self, (void)key;
    pass->is_essential = true;
    int r = collect_streams(pass, err);
    if (r != TT_OK) {
        return r;
    }
    if (pass->write_count > 0) {
        tt_pass_requeue_after(pass, 1); /* a trim is limited, and its commit enqueues nothing */
    }
    return collect_rows(pass, err);
}

static bool is_deleted(const struct tt_change *change, const struct tt_object_ref *ref,
                       struct tt_observer *observer)
{
    (void)ref, (void)observer;
    return change->item == NULL;
}

static const struct tt_controller declaration = {
    .name = "event-stream-collector",
    .watches = {{TT_EVENTS_GROUP, "topics", TT_ENQUEUE_KEY, KEY, .delay_ms = DELAY_MS,
                 .predicate = is_deleted},
                {TT_EVENTS_GROUP, "subscriptions", TT_ENQUEUE_KEY, KEY, .delay_ms = DELAY_MS,
                 .predicate = is_deleted}},
    .always_key = KEY,
    .reconcile = collect,
};

struct tt_controller *tt_stream_collector_new(void)
{
    return tt_controller_new(&declaration);
}
