/* Measures the provisioned volumes while the disk has ample space, so that a later scan can tell
 * which of them have grown. A measurement during which the space ran short is discarded. */
#include "agent/eviction/eviction_internal.h"

#include "base/intmath.h"

enum {
    BASELINE_MS = 300000, /* between measurements of the volumes' baseline */
    BASELINE_PAUSE_FACTOR = 100,
    RESERVED_MS = 10000, /* between measurements of the images while space is not ample */
};

/* Reports whether the file system of the volumes is far from all of its thresholds, if `reserved`
 * bytes count as available. */
static bool has_ample_space(const struct eviction *eviction, int64_t reserved)
{
    enum eviction_signal end = eviction_is_one_fs(eviction) ? EVICTION_SIGNALS : EVICTION_IMAGEFS;
    for (enum eviction_signal signal = EVICTION_NODEFS; signal < end; signal++) {
        const struct volume_space space = {eviction->observed[signal].available,
                                           usage_is_space(signal) ? reserved : 0,
                                           eviction->reference};
        if (!local_volumes_has_ample_space(space, threshold_of(eviction, signal))) {
            return false;
        }
    }
    return true;
}

static void measure_baseline(uv_work_t *work)
{
    struct eviction *eviction = TT_CONTAINER_OF(work, struct eviction, baseline_work);
    if (eviction->measures_baseline) {
        eviction->next_baseline =
            local_volumes_measure_baseline(eviction->config.root, &eviction->is_stopped);
    }
    eviction->next_reserved = local_volumes_measure_reserved(eviction->config.root);
}

static void accept_baseline(struct eviction *eviction)
{
    int64_t sum = eviction->observed[EVICTION_NODEFS].available + eviction->reserved;
    if (sum > eviction->reference || has_ample_space(eviction, 0)) {
        eviction->reference = sum;
    }
    tt_map_free(eviction->baseline);
    eviction->baseline = TT_TAKE(eviction->next_baseline);
}

static void baseline_measured(uv_work_t *work, int status)
{
    struct eviction *eviction = TT_CONTAINER_OF(work, struct eviction, baseline_work);
    uint64_t now = now_ms(eviction);
    uint64_t pause_ms = BASELINE_PAUSE_FACTOR * (now - eviction->baseline_began_ms);
    TT_ASSERT(status == 0); /* the work is never canceled */
    eviction->baseline_due_ms =
        eviction->measures_baseline ? now + tt_u64_max(BASELINE_MS, pause_ms) : now;
    eviction->reserved_due_ms = now + RESERVED_MS;
    eviction->reserved = eviction->next_reserved;
    if (!eviction->is_stopped) {
        eviction_observe(eviction); /* the disk may have filled up meanwhile */
        if (!eviction->measures_baseline) {
            eviction_refresh_baseline(eviction);
            return;
        }
        if (has_ample_space(eviction, eviction->reserved)) {
            accept_baseline(eviction);
        }
    }
    tt_map_free(TT_TAKE(eviction->next_baseline));
}

void eviction_refresh_baseline(struct eviction *eviction)
{
    if (now_ms(eviction) < eviction->baseline_due_ms) {
        return;
    }
    eviction->measures_baseline = has_ample_space(eviction, eviction->reserved);
    if (!eviction->measures_baseline && now_ms(eviction) < eviction->reserved_due_ms) {
        return;
    }
    eviction->baseline_began_ms = now_ms(eviction);
    eviction->baseline_due_ms = UINT64_MAX;
    int r = uv_queue_work(tt_loop_uv(eviction->config.loop), &eviction->baseline_work,
                          measure_baseline, baseline_measured);
    TT_ASSERT(r == 0); /* fails only without a callback */
}
