/* Removes the events, dead letters and progress of deleted Topics and Subscriptions. It scans for
 * data without an owner instead of using finalizers, so a deletion never waits for it. */
#include "reconciler/events/events.h"

#include <stdio.h>

#include "model/events/subscription.h"
#include "reconciler/engine/controller.h"
#include "reconciler/engine/streams/publish.h"

enum { DELAY_MS = 200, TRIMS_MAX = 4 /* in one transaction, which must be applied quickly */ };
#define KEY        "collect"
#define ROW_PREFIX "t/" TT_PROGRESS_TABLE "/"

struct collector {
    struct tt_controller controller;
    /* The stream after which the scan resumes, or "". If each pass started at the first stream, the
     * work would be quadratic, and one namespace could starve those that sort after it. */
    char cursor[TT_STREAM_NAME_SIZE_MAX + 1];
};

/* Trims the streams after the cursor and advances it. Clears it after the last stream. */
static int collect_streams(struct collector *collector, struct tt_pass *pass, struct tt_err *err)
{
    struct tt_str stream = tt_str_c(collector->cursor);
    while (pass->write_count < TRIMS_MAX && (stream = tt_stream_after(pass->version, stream)).len) {
        int r = tt_topic_stream_has_owner(pass->version, stream)
                    ? TT_OK
                    : tt_pass_trim(pass, stream, UINT64_MAX, err);
        if (r != TT_OK) {
            return r;
        }
    }
    (void)snprintf(collector->cursor, sizeof collector->cursor, "%.*s", TT_STR_ARG(stream));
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
    (void)key;
    struct collector *collector = TT_CONTAINER_OF(self, struct collector, controller);
    bool is_resumed = collector->cursor[0] != '\0';
    pass->is_essential = true;
    int r = collect_streams(collector, pass, err);
    if (r != TT_OK) {
        return r;
    }
    /* Requeue until a full scan finds nothing: a trim may be partial, and triggers no pass. */
    if (pass->write_count > 0 || is_resumed) {
        tt_pass_requeue_after(pass, 1);
    }
    return collector->cursor[0] == '\0' ? collect_rows(pass, err) : TT_OK;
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
    struct collector *collector = TT_NEW(struct collector);
    tt_controller_init(&collector->controller, &declaration);
    return &collector->controller;
}
