/* Memory follows the peak rather than a percentile, because too little of it kills the container,
 * whereas too little CPU only slows it down. */
#include "reconciler/autoscaling/vpa_recommend.h"

#include <stdlib.h>

enum {
    MARGIN_PERCENT = 15,
    CPU_MIN = 25,
    MEMORY_MIN = 32 << 20,
    MEBIBYTE = 1 << 20,
    DAY_S = 86400,
    AGE_HOURS_MAX = TT_USAGE_RETENTION_DAYS * 24,
};
#define HOURLY_DECAY 0.9715319411536059 /* its 24th power is 1/2 */

struct point {
    uint64_t nanocores;
    double weight;
};

static int by_usage(const void *a, const void *b)
{
    const struct point *left = a, *right = b;
    return (left->nanocores > right->nanocores) - (left->nanocores < right->nanocores);
}

static uint64_t percentile(const struct point *sorted, size_t count, double share)
{
    double total = 0, sum = 0;
    for (size_t i = 0; i < count; i++) {
        total += sorted[i].weight;
    }
    size_t i = 0;
    while (i + 1 < count && (sum += sorted[i].weight) < total * share) {
        i++;
    }
    return sorted[i].nanocores;
}

/* Converts nanocores or bytes to a request with a margin, in whole millicores or mebibytes. */
static int64_t request_of(enum tt_resource resource, uint64_t used, uint64_t margin_percent)
{
    tt_i128 unit = resource == TT_CPU ? 1000000 : MEBIBYTE;
    tt_i128 amount = ((tt_i128)used * (100 + margin_percent) / 100 + unit - 1) / unit;
    int64_t least = resource == TT_CPU ? CPU_MIN : MEMORY_MIN;
    amount *= resource == TT_CPU ? 1 : MEBIBYTE;
    return amount < least ? least : amount > TT_AMOUNT_MAX ? TT_AMOUNT_MAX : (int64_t)amount;
}

bool vpa_recommend(const struct vpa_usage *usage, struct vpa_estimate *ret_estimate)
{
    struct point points[TT_USAGE_HOURS_MAX + 1];
    size_t count = 0;
    uint64_t peak = 0, history_s = 0, now = usage->now_ms / TT_USAGE_HOUR_MS;
    for (size_t i = 0; i < usage->hour_count; i++) {
        const struct tt_usage_hour *hour = &usage->hours[i];
        uint64_t age = hour->hour < now ? now - hour->hour : 0;
        if (age > AGE_HOURS_MAX || hour->covered_s == 0) {
            continue;
        }
        points[count] = (struct point){hour->cpu_p95_nanocores, (double)hour->covered_s};
        for (; age > 0; age--) {
            points[count].weight *= HOURLY_DECAY;
        }
        count++;
        peak = hour->memory_peak_bytes > peak ? hour->memory_peak_bytes : peak;
        history_s += hour->covered_s;
    }
    if (usage->has_live) {
        points[count++] = (struct point){usage->live.cpu_nanocores, TT_METRICS_WINDOW_MAX_MS / 1e3};
        peak = usage->live.memory_bytes > peak ? usage->live.memory_bytes : peak;
    }
    if (count == 0) {
        return false;
    }
    qsort(points, count, sizeof points[0], by_usage);
    /* The upper bound narrows as the history grows. */
    uint64_t doubt = MARGIN_PERCENT + 100 * DAY_S / (history_s > DAY_S ? history_s : DAY_S);
    *ret_estimate = (struct vpa_estimate){
        .lower = {request_of(TT_CPU, percentile(points, count, 0.5), MARGIN_PERCENT),
                  request_of(TT_MEMORY, peak, 0)},
        .target = {request_of(TT_CPU, percentile(points, count, 0.9), MARGIN_PERCENT),
                   request_of(TT_MEMORY, peak, MARGIN_PERCENT)},
        .upper = {request_of(TT_CPU, percentile(points, count, 0.95), doubt),
                  request_of(TT_MEMORY, peak, doubt)},
        .history_s = history_s};
    return true;
}

bool vpa_differs(int64_t amount, int64_t reference, int64_t percent)
{
    return llabs(amount - reference) * 100 > reference * percent;
}
