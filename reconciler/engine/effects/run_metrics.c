/* Derives the metrics of the effect classes from the state of the dispatcher. */
#include "reconciler/engine/effects/run.h"

void effects_publish_metrics(struct tt_effects *effects, uint64_t now)
{
    struct effect_tally tallies[TT_EFFECTORS_MAX] = {0};
    for (struct tt_list *at = effects->runs.next; at != &effects->runs; at = at->next) {
        const struct run *run = TT_CONTAINER_OF(at, struct run, link);
        if (tt_sm_state(&run->sm) <= RUNNING) { /* implies that it has a lane */
            effect_tally_add(&tallies[run->lane - effects->lanes], &run->times, now);
        }
    }
    for (size_t i = 0; i < effects->config.effector_count; i++) {
        effect_metrics_publish(&effects->lanes[i].metrics, &tallies[i]);
    }
}

const struct effect_metrics *effects_metrics(const struct tt_effects *effects, size_t index)
{
    return index < effects->config.effector_count ? &effects->lanes[index].metrics : NULL;
}

uint64_t effects_lag_ms(const struct tt_effects *effects)
{
    return tt_metric_age_ms(atomic_load(&effects->offered_since_ms),
                            tt_clock_ms(effects->config.clock));
}
