/* A histogram's count is the sum of the buckets that were read, so a scrape that overlaps an
 * observation still sees consistent buckets. */
#include "base/metrics.h"

#include <inttypes.h>

static const struct {
    uint64_t us;
    const char *text;
} bounds[TT_HISTOGRAM_BOUNDS + 1] = {
    {500, "0.0005"},      {1000, "0.001"},  {2500, "0.0025"},   {5000, "0.005"},
    {10000, "0.01"},      {25000, "0.025"}, {50000, "0.05"},    {100000, "0.1"},
    {250000, "0.25"},     {500000, "0.5"},  {1000000, "1"},     {2500000, "2.5"},
    {10000000, "10"},     {60000000, "60"}, {300000000, "300"}, {1800000000, "1800"},
    {UINT64_MAX, "+Inf"},
};

void tt_histogram_observe(struct tt_histogram *histogram, uint64_t duration_ns)
{
    uint64_t us = duration_ns / 1000;
    size_t i = 0;
    while (us > bounds[i].us) {
        i++;
    }
    atomic_fetch_add_explicit(&histogram->buckets[i], 1, memory_order_relaxed);
    atomic_fetch_add_explicit(&histogram->sum_us, us, memory_order_relaxed);
}

void tt_metric_begin(struct tt_buf *buf, const struct tt_metric *metric)
{
    tt_buf_printf(buf, "# HELP %s %s\n# TYPE %s %s\n", metric->name, metric->help, metric->name,
                  metric->type);
}

static void write_series(struct tt_buf *buf, const struct tt_metric *metric, const char *suffix,
                         const char *label_value)
{
    tt_buf_printf(buf, "%s%s", metric->name, suffix);
    if (metric->label != NULL) {
        tt_buf_printf(buf, "{%s=\"%s\"}", metric->label, label_value);
    }
}

void tt_metric_write(struct tt_buf *buf, const struct tt_metric *metric, const char *label_value,
                     uint64_t value)
{
    write_series(buf, metric, "", label_value);
    if (tt_str_ends(tt_str_c(metric->name), TT_STR("_seconds"))) {
        tt_buf_printf(buf, " %" PRIu64 ".%03" PRIu64 "\n", value / 1000, value % 1000);
    } else {
        tt_buf_printf(buf, " %" PRIu64 "\n", value);
    }
}

void tt_metric_write_histogram(struct tt_buf *buf, const struct tt_metric *metric,
                               const char *label_value, const struct tt_histogram *histogram)
{
    uint64_t count = 0, sum_us = atomic_load(&histogram->sum_us);
    for (size_t i = 0; i <= TT_HISTOGRAM_BOUNDS; i++) {
        count += atomic_load(&histogram->buckets[i]);
        tt_buf_printf(buf, "%s_bucket{", metric->name);
        if (metric->label != NULL) {
            tt_buf_printf(buf, "%s=\"%s\",", metric->label, label_value);
        }
        tt_buf_printf(buf, "le=\"%s\"} %" PRIu64 "\n", bounds[i].text, count);
    }
    write_series(buf, metric, "_sum", label_value);
    tt_buf_printf(buf, " %" PRIu64 ".%06" PRIu64 "\n", sum_us / 1000000, sum_us % 1000000);
    write_series(buf, metric, "_count", label_value);
    tt_buf_printf(buf, " %" PRIu64 "\n", count);
}
