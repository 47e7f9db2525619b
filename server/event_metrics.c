#include "server/event_metrics.h"

#include "base/clock.h"
#include "base/metrics.h"
#include "lib/json/find.h"
#include "model/events/event.h"
#include "model/object/condition.h"

#define SUBSCRIPTIONS "o/" TT_EVENTS_GROUP "/subscriptions"

struct server_event_counts server_event_metrics_count(struct tt_version *version,
                                                      struct tt_arena *arena)
{
    struct server_event_counts counts = {.appended = tt_stream_appended_count(version),
                                         .size = tt_stream_group_size(version, TT_STR(""))};
    TT_AUTO(tt_scan) scan = NULL;
    int r =
        tt_scan_new(version, TT_STR(SUBSCRIPTIONS "/"), TT_STR(SUBSCRIPTIONS "0"), 0, &scan, NULL);
    for (const struct tt_item *item; r == TT_OK && (item = tt_scan_next(scan)) != NULL;) {
        yyjson_doc *doc = NULL;
        uint64_t time_ms = 0;
        tt_arena_reset(arena);
        if (tt_json_read(arena, tt_json_find_value(item->value.bytes, TT_STR("status")), &doc,
                         NULL) != TT_OK) {
            continue;
        }
        yyjson_val *status = yyjson_doc_get_root(doc);
        counts.lag += (uint64_t)tt_json_get_i64(status, "lag", 0);
        counts.retrying += (uint64_t)tt_json_get_i64(status, "retrying", 0);
        counts.dead_letters += (uint64_t)tt_json_get_i64(status, "deadLetters", 0);
        yyjson_val *ready = tt_condition_find_in_status(status, "Ready");
        counts.throttled += tt_str_eq_c(tt_json_get_str(ready, "reason"), "Throttled");
        if (tt_time_parse(tt_json_get_str(status, "oldestEventTime"), &time_ms) &&
            (counts.oldest_ms == 0 || time_ms < counts.oldest_ms)) {
            counts.oldest_ms = time_ms;
        }
    }
    return counts;
}

void server_event_metrics_write(const struct server_event_counts *counts, uint64_t now_ms,
                                struct tt_buf *buf)
{
    const struct {
        struct tt_metric metric;
        uint64_t value;
    } rows[] = {
        {{"tutti_topic_events_total", "counter", "Events and dead letters that were stored.", NULL},
         counts->appended},
        {{"tutti_topic_bytes", "gauge", "Size of the retained events and dead letters.", NULL},
         counts->size},
        {{"tutti_subscription_lag_events", "gauge", "Events that await delivery.", NULL},
         counts->lag},
        {{"tutti_subscription_retrying_events", "gauge", "Events that await a retry.", NULL},
         counts->retrying},
        {{"tutti_subscription_dead_letters", "gauge", "Retained dead letters.", NULL},
         counts->dead_letters},
        {{"tutti_subscriptions_throttled", "gauge",
          "Subscriptions that wait for their namespace's rate limit.", NULL},
         counts->throttled},
        {{"tutti_subscription_oldest_event_seconds", "gauge",
          "Age of the oldest event that awaits delivery.", NULL},
         tt_metric_age_ms(counts->oldest_ms, now_ms)},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        tt_metric_begin(buf, &rows[i].metric);
        tt_metric_write(buf, &rows[i].metric, NULL, rows[i].value);
    }
}
