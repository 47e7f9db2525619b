/* Collects one container's summaries from a workload's daily rows. Missing rows are skipped. */
#include "reconciler/engine/pass_usage.h"

#include "base/intmath.h"

struct collector {
    const struct tt_usage_query *query;
    struct tt_usage_hour *hours;
    size_t count;
};

static void collect(void *ctx, const struct tt_usage_hour *hour)
{
    struct collector *collector = ctx;
    if (hour->hour >= collector->query->from_hour && collector->count < TT_USAGE_HOURS_MAX &&
        tt_str_eq_c(collector->query->container, hour->container)) {
        collector->hours[collector->count++] = *hour;
    }
}

int tt_pass_usage(struct tt_pass *pass, const struct tt_usage_query *query,
                  struct tt_usage_hour ret_hours[TT_USAGE_HOURS_MAX], size_t *ret_count,
                  struct tt_err *err)
{
    struct collector collector = {query, ret_hours, 0};
    uint64_t today = pass->now_ms / TT_USAGE_HOUR_MS / 24;
    uint64_t oldest = today - tt_u64_min(today, TT_USAGE_RETENTION_DAYS);
    *ret_count = 0;
    for (uint64_t day = tt_u64_max(oldest, query->from_hour / 24); day <= today; day++) {
        char id[TT_USAGE_ID_SIZE];
        const struct tt_item *item = NULL;
        int r = tt_pass_row(pass, TT_STR(TT_USAGE_TABLE),
                            tt_usage_row_id(&query->workload, day, id), &item, err);
        if (r != TT_OK) {
            return r;
        }
        if (item != NULL) {
            tt_usage_row_each(item->value.bytes, collect, &collector);
        }
    }
    *ret_count = collector.count;
    return TT_OK;
}
