/* Writes one family at a time, because the text format requires its samples to be adjacent. Every
 * series exists from the start, so that the first error has a rate. */
#include "reconciler/engine/metrics.h"

#include "base/intmath.h"
#include "reconciler/engine/engine_internal.h"

enum { SLOW_MS = 30000, ERROR_EXPIRY_MS = 600000 };

static const struct tt_metric controller_families[] = {
    {"tutti_workqueue_depth", "gauge", "Keys that are due and wait for a pass.", "controller"},
    {"tutti_workqueue_oldest_wait_seconds", "gauge", "Longest wait of a key that is due.",
     "controller"},
    {"tutti_workqueue_throttled_wait_seconds", "gauge",
     "Longest wait of a key whose namespace has exceeded its share.", "controller"},
    {"tutti_workqueue_longest_running_seconds", "gauge", "Age of the oldest unfinished pass.",
     "controller"},
    {"tutti_workqueue_failing_keys", "gauge", "Keys that failed at least five times in a row.",
     "controller"},
    {"tutti_reconcile_errors_total", "counter", "Passes that failed and are retried.",
     "controller"},
    {"tutti_reconcile_contested", "gauge",
     "1 while another writer keeps reverting the controller's writes.", "controller"},
};
enum { CONTROLLER_FAMILIES = sizeof controller_families / sizeof controller_families[0] };

static const struct tt_metric effect_families[] = {
    {"tutti_effect_queue_depth", "gauge", "Effects that wait for their call.", "class"},
    {"tutti_effect_oldest_wait_seconds", "gauge", "Longest wait of a queued effect.", "class"},
    {"tutti_effect_running_calls", "gauge", "Calls in progress.", "class"},
    {"tutti_effect_longest_running_seconds", "gauge", "Age of the oldest call in progress.",
     "class"},
    {"tutti_effect_slow_calls", "gauge",
     "Calls in progress for 30 seconds or half of their timeout.", "class"},
    {"tutti_effect_errors_total", "counter", "Calls that failed or timed out.", "class"},
    {"tutti_effect_consecutive_failures", "gauge",
     "Calls that failed in a row; 0 after 10 minutes without a failure.", "class"},
};
enum { EFFECT_FAMILIES = sizeof effect_families / sizeof effect_families[0] };

struct controller_row {
    const struct lane *lane;
    uint64_t values[CONTROLLER_FAMILIES]; /* indexed like controller_families */
};

static struct controller_row read_lane(const struct lane *lane, uint64_t now)
{
    const struct tt_key_queue_stats stats = tt_key_queue_stats(lane->queue, now);
    return (struct controller_row){lane,
                                   {stats.depth, stats.oldest_wait_ms, stats.throttled_ms,
                                    stats.longest_running_ms, stats.failing_count,
                                    atomic_load(&lane->error_count),
                                    now < atomic_load(&lane->contested_until_ms)}};
}

static void write_controllers(const struct controller_row *rows, size_t count, struct tt_buf *buf)
{
    static const struct tt_metric duration = {"tutti_reconcile_duration_seconds", "histogram",
                                              "Duration of a pass, excluding its commit.",
                                              "controller"};
    for (size_t f = 0; f < CONTROLLER_FAMILIES; f++) {
        tt_metric_begin(buf, &controller_families[f]);
        for (size_t i = 0; i < count; i++) {
            tt_metric_write(buf, &controller_families[f], rows[i].lane->controller->name,
                            rows[i].values[f]);
        }
    }
    tt_metric_begin(buf, &duration);
    for (size_t i = 0; i < count; i++) {
        tt_metric_write_histogram(buf, &duration, rows[i].lane->controller->name,
                                  &rows[i].lane->duration);
    }
}

void tt_engines_write_metrics(struct tt_engine *const engines[], size_t count,
                              const struct tt_effects *effects, struct tt_buf *buf)
{
    static const struct tt_metric lag = {
        "tutti_reconcile_lag_seconds", "gauge",
        "Age of the oldest change that the thread's controllers have not observed.", "thread"};
    size_t total = 0, row_count = 0;
    for (size_t e = 0; e < count; e++) {
        total += engines[e]->config.controller_count;
    }
    struct controller_row *rows = tt_xcalloc(total + 1, sizeof *rows);
    tt_metric_begin(buf, &lag);
    tt_metric_write(buf, &lag, "effects", effects_lag_ms(effects));
    for (size_t e = 0; e < count; e++) {
        const struct tt_engine *engine = engines[e];
        uint64_t now = now_ms(engine);
        tt_metric_write(buf, &lag, engine->config.name,
                        tt_metric_age_ms(atomic_load(&engine->unobserved_since_ms), now));
        for (size_t i = 0; i < engine->config.controller_count; i++) {
            rows[row_count++] = read_lane(&engine->lanes[i], now);
        }
    }
    write_controllers(rows, row_count, buf);
    tt_free(rows);
}

/* Reports whether the calls of a class wait for a change, so that a long call is normal. */
static bool is_long_poll(const char *class)
{
    return tt_str_ends(tt_str_c(class), TT_STR("-watch")) || strcmp(class, "check") == 0;
}

void effect_metrics_start(struct effect_metrics *metrics, struct effect_times *times,
                          uint64_t now_ms, uint64_t timeout_ms)
{
    times->started_ms = now_ms;
    times->slow_ms =
        is_long_poll(metrics->class) ? UINT64_MAX : now_ms + tt_u64_min(SLOW_MS, timeout_ms / 2);
    if (metrics->running_count == 0) { /* no tally follows if the effector blocks its thread */
        metrics->running_since_ms = now_ms;
        metrics->running_count = 1;
    }
}

/* Returns 0 for old failures, because no success follows if the failing object is deleted. */
static uint64_t consecutive_errors(const struct effect_metrics *metrics, uint64_t now_ms)
{
    return now_ms < metrics->last_error_ms + ERROR_EXPIRY_MS ? metrics->consecutive_error_count : 0;
}

void effect_metrics_end(struct effect_metrics *metrics, bool has_failed, uint64_t now_ms)
{
    metrics->consecutive_error_count = has_failed ? consecutive_errors(metrics, now_ms) + 1 : 0;
    if (has_failed) {
        metrics->error_count++;
        metrics->last_error_ms = now_ms;
    }
}

void effect_tally_add(struct effect_tally *tally, const struct effect_times *times, uint64_t now_ms)
{
    if (times->started_ms == 0) {
        uint64_t oldest_ms = tally->queued_count++ > 0 ? tally->queued_since_ms : UINT64_MAX;
        tally->queued_since_ms = tt_u64_min(oldest_ms, times->queued_ms);
    } else {
        uint64_t oldest_ms = tally->running_count++ > 0 ? tally->running_since_ms : UINT64_MAX;
        tally->running_since_ms = tt_u64_min(oldest_ms, times->started_ms);
        tally->slow_count += now_ms >= times->slow_ms;
    }
}

void effect_metrics_publish(struct effect_metrics *metrics, const struct effect_tally *tally)
{
    metrics->queued_count = tally->queued_count;
    metrics->queued_since_ms = tally->queued_since_ms;
    metrics->running_count = tally->running_count;
    metrics->running_since_ms = tally->running_since_ms;
    metrics->slow_count = tally->slow_count;
}

void tt_effects_write_metrics(const struct tt_effects *effects, uint64_t now_ms, struct tt_buf *buf)
{
    static const struct tt_metric duration = {"tutti_effect_duration_seconds", "histogram",
                                              "Duration of the calls that have ended.", "class"};
    const struct effect_metrics *metrics;
    for (size_t f = 0; f < EFFECT_FAMILIES; f++) {
        tt_metric_begin(buf, &effect_families[f]);
        for (size_t i = 0; (metrics = effects_metrics(effects, i)) != NULL; i++) {
            const uint64_t values[EFFECT_FAMILIES] = {
                metrics->queued_count,
                tt_metric_age_ms(metrics->queued_since_ms, now_ms),
                metrics->running_count,
                tt_metric_age_ms(metrics->running_since_ms, now_ms),
                metrics->slow_count,
                metrics->error_count,
                consecutive_errors(metrics, now_ms)};
            tt_metric_write(buf, &effect_families[f], metrics->class, values[f]);
        }
    }
    tt_metric_begin(buf, &duration);
    for (size_t i = 0; (metrics = effects_metrics(effects, i)) != NULL; i++) {
        tt_metric_write_histogram(buf, &duration, metrics->class, &metrics->duration);
    }
}
