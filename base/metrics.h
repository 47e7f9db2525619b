/* Duration histograms, and the Prometheus text format.
 *
 * Ownership: a histogram is a plain struct; a zeroed one is empty.
 * Thread: any.
 * Errors: recorded in the buffer. */
#ifndef BASE_METRICS_H
#define BASE_METRICS_H

#include <stdatomic.h>

#include "base/buf.h"

enum { TT_HISTOGRAM_BOUNDS = 16 }; /* from 0.5 ms to 30 minutes */

struct tt_histogram {
    _Atomic uint64_t buckets[TT_HISTOGRAM_BOUNDS + 1]; /* not cumulative; the last is +Inf */
    _Atomic uint64_t sum_us;
};
void tt_histogram_observe(struct tt_histogram *histogram, uint64_t duration_ns);

/* A metric family with at most one label. Users must not be able to choose the label's values,
 * which are neither escaped nor limited in number. */
struct tt_metric {
    const char *name;
    const char *type; /* "gauge", "counter" or "histogram" */
    const char *help;
    const char *label; /* NULL: none */
};
/* Appends the HELP and TYPE lines, which must precede all samples of the family. */
void tt_metric_begin(struct tt_buf *buf, const struct tt_metric *metric);
/* Appends one sample. If the family's name ends in "_seconds", pass `value` in milliseconds; it is
 * written in seconds. label_value is ignored if the family has no label. */
void tt_metric_write(struct tt_buf *buf, const struct tt_metric *metric, const char *label_value,
                     uint64_t value);
/* Appends the buckets, sum and count of one histogram, in seconds. */
void tt_metric_write_histogram(struct tt_buf *buf, const struct tt_metric *metric,
                               const char *label_value, const struct tt_histogram *histogram);
/* Returns the time from since_ms to now_ms, or 0 if since_ms is 0 or later than now_ms. */
static inline uint64_t tt_metric_age_ms(uint64_t since_ms, uint64_t now_ms)
{
    return since_ms != 0 && since_ms < now_ms ? now_ms - since_ms : 0;
}

#endif
