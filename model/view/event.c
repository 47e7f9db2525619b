/* An Event without a valid time is older than all others. */
#include "model/view/event.h"

#include "base/clock.h"

struct tt_str tt_event_time(yyjson_val *event)
{
    static const char *const fields[] = {"series.lastObservedTime", "lastTimestamp", "eventTime",
                                         "metadata.creationTimestamp"};
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        struct tt_str text = tt_json_get_str(event, fields[i]);
        if (text.len > 0) {
            return text;
        }
    }
    return TT_STR_NONE;
}

yyjson_val *tt_events_last(yyjson_val *events)
{
    yyjson_val *event, *last = NULL;
    uint64_t last_ms = 0;
    size_t i, n;
    yyjson_arr_foreach(events, i, n, event)
    {
        uint64_t at_ms = 0;
        (void)tt_time_parse(tt_event_time(event), &at_ms);
        if (last == NULL || at_ms > last_ms) {
            last = event;
            last_ms = at_ms;
        }
    }
    return last;
}
