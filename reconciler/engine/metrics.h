/* The metrics of controllers and effect classes (docs/reference/metrics.md).
 *
 * The engines and the effect dispatcher record when work began to wait or run, and the scrape
 * computes its age. The ages therefore keep growing while one of those threads hangs.
 *
 * Ownership: borrows.
 * Thread: any.
 * Errors: recorded in the buffer. */
#ifndef RECONCILER_ENGINE_METRICS_H
#define RECONCILER_ENGINE_METRICS_H

#include "base/metrics.h"

struct tt_effects;
struct tt_engine;

/* The effect dispatcher writes these. Times are monotonic, and 0 if there is no such effect. */
struct effect_metrics {
    const char *class;
    _Atomic uint64_t queued_count, queued_since_ms;
    _Atomic uint64_t running_count, running_since_ms;
    _Atomic uint64_t slow_count;
    _Atomic uint64_t error_count;
    _Atomic uint64_t consecutive_error_count, last_error_ms;
    struct tt_histogram duration;
};
struct effect_times {
    uint64_t queued_ms, started_ms, slow_ms; /* monotonic; the last two are 0 before the call */
};
/* The sum over the unfinished effects of one class. A zeroed struct is empty. */
struct effect_tally {
    uint64_t queued_count, queued_since_ms, running_count, running_since_ms, slow_count;
};
/* Records in `times` that a call starts at now_ms and counts as slow after 30 seconds or half of
 * timeout_ms, whichever is first (never in the long-polling classes "check" and "*-watch"). If
 * `metrics` shows no running call, publishes this one immediately. */
void effect_metrics_start(struct effect_metrics *metrics, struct effect_times *times,
                          uint64_t now_ms, uint64_t timeout_ms);
/* Counts the result of a call that ends at now_ms. */
void effect_metrics_end(struct effect_metrics *metrics, bool has_failed, uint64_t now_ms);
void effect_tally_add(struct effect_tally *tally, const struct effect_times *times,
                      uint64_t now_ms);
void effect_metrics_publish(struct effect_metrics *metrics, const struct effect_tally *tally);
/* Returns the metrics of the dispatcher's effect class at `index`, or NULL past the last class. */
const struct effect_metrics *effects_metrics(const struct tt_effects *effects, size_t index);
/* Returns for how long the dispatcher's thread has left a changed effect unread. */
uint64_t effects_lag_ms(const struct tt_effects *effects);

/* Appends the metrics of the controllers of `count` engines in the Prometheus text format, and the
 * lag of their threads and of the thread of `effects`. */
void tt_engines_write_metrics(struct tt_engine *const engines[], size_t count,
                              const struct tt_effects *effects, struct tt_buf *buf);
/* Appends the metrics of each effect class. now_ms is the time on the dispatcher's clock. */
void tt_effects_write_metrics(const struct tt_effects *effects, uint64_t now_ms,
                              struct tt_buf *buf);

#endif
