/* Collects the selected summaries from a workload's daily rows. Missing rows are skipped. */
#include "reconciler/engine/pass_usage.h"

#include "base/intmath.h"
#include "model/lookup/item.h"

struct collector {
    const struct tt_usage_query *query;
    struct tt_usage_hour *hours;
    size_t count;
};

static void collect(void *ctx, const struct tt_usage_hour *hour)
{
    struct collector *collector = ctx;
    struct tt_str container = collector->query->container;
    bool is_selected = tt_str_eq_c(container, TT_USAGE_ALL_CONTAINERS)
                           ? hour->container[0] != '\0'
                           : tt_str_eq_c(container, hour->container);
    if (is_selected && hour->hour >= collector->query->from_hour &&
        collector->count < TT_USAGE_HOURS_MAX) {
        collector->hours[collector->count++] = *hour;
    }
}

/* Raises query->from_hour to the hour in which the namespace was created, because the rows outlive
 * an earlier namespace of the same name. */
static int skip_predecessor(struct tt_pass *pass, struct tt_usage_query *query, struct tt_err *err)
{
    const struct tt_object_ref ref = {.resource = TT_STR("namespaces"), .name = query->workload.ns};
    TT_AUTO(tt_arena) scratch = tt_arena_new(4096, TT_PASS_ARENA_MAX);
    yyjson_doc *doc = NULL;
    uint64_t created_ms = 0;
    const struct tt_item *item = tt_object_item(pass->version, &ref);
    int r = item != NULL ? tt_json_read(scratch, item->value.bytes, &doc, err) : TT_OK;
    if (tt_time_parse(tt_json_get_str(yyjson_doc_get_root(doc), "metadata.creationTimestamp"),
                      &created_ms)) {
        query->from_hour = tt_u64_max(query->from_hour, created_ms / TT_USAGE_HOUR_MS);
    }
    return r;
}

int tt_pass_usage(struct tt_pass *pass, const struct tt_usage_query *query,
                  struct tt_usage_hour ret_hours[TT_USAGE_HOURS_MAX], size_t *ret_count,
                  struct tt_err *err)
{
    struct tt_usage_query own = *query;
    struct collector collector = {&own, ret_hours, 0};
    uint64_t today = pass->now_ms / TT_USAGE_HOUR_MS / 24;
    uint64_t oldest = today - tt_u64_min(today, TT_USAGE_RETENTION_DAYS);
    *ret_count = 0;
    int r = own.workload.ns.len > 0 ? skip_predecessor(pass, &own, err) : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    for (uint64_t day = tt_u64_max(oldest, own.from_hour / 24); day <= today; day++) {
        char id[TT_USAGE_ID_SIZE];
        const struct tt_item *item = NULL;
        r = tt_pass_row(pass, TT_STR(TT_USAGE_TABLE), tt_usage_row_id(&query->workload, day, id),
                        &item, err);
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
