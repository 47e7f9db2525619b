/* Two views of a namespace's events: the graph of producers and consumers, and the trace of one
 * event. docs/reference/views.md describes the documents.
 *
 * Ownership: arguments are borrowed.
 * Thread: the reader's.
 * Errors: the reader's, if Topics or Subscriptions cannot be listed. */
#ifndef MODEL_EVENTS_INSPECT_H
#define MODEL_EVENTS_INSPECT_H

#include "model/events/subscription.h"
#include "model/view/reader.h"

struct tt_event_inspection {
    const struct tt_view_reader *reader;
    struct tt_arena *arena;
    const struct tt_version *version;
    struct tt_str ns;
    /* Checks that the caller may read the events in a stream. */
    int (*authorize)(void *ctx, const struct tt_topic *stream, struct tt_err *err);
    void *ctx;
};
int tt_event_graph_write(const struct tt_event_inspection *in, struct tt_buf *out,
                         struct tt_err *err) TT_MUST_USE;
/* Appends JSON with the retained events whose `id` is `id`, and each one's outcome per
 * Subscription. Searches `topic`, and fails if it is missing or forbidden; "" searches all Topics.
 * Sets `truncated` if it skips an unreadable Topic, or stops at 20 events or the reader's limit. */
int tt_event_trace_write(const struct tt_event_inspection *in, struct tt_str id,
                         struct tt_str topic, struct tt_buf *out, struct tt_err *err) TT_MUST_USE;

static inline int event_inspection_list(const struct tt_event_inspection *in, const char *plural,
                                        yyjson_val **ret_items, struct tt_err *err)
{
    const struct tt_view_list list = {
        .api_version = TT_STR(TT_EVENTS_GROUP "/v1"), .plural = tt_str_c(plural), .ns = in->ns};
    return in->reader->list(in->reader->ctx, &list, ret_items, err);
}

#endif
