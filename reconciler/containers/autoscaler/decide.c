/* Ratios are compared by cross-multiplication, so that equal options tie exactly. */
#include "reconciler/containers/autoscaler/decide.h"

#include "base/intmath.h"

bool growth_is_better(const struct growth_option *a, const struct growth_option *b)
{
    bool is_priced = a->rate != AUTOSCALER_UNPRICED;
    if (a->pods == 0 || b->pods == 0) {
        return a->pods > 0;
    }
    if (is_priced != (b->rate != AUTOSCALER_UNPRICED)) {
        return is_priced;
    }
    if (!is_priced && a->is_spot != b->is_spot) {
        return a->is_spot;
    }
    tt_i128 cost_a = (tt_i128)(is_priced ? a->rate : a->cpu_milli) * a->nodes * b->pods;
    tt_i128 cost_b = (tt_i128)(is_priced ? b->rate : b->cpu_milli) * b->nodes * a->pods;
    return cost_a != cost_b ? cost_a < cost_b : a->pods > b->pods;
}

/* Without prices, all nodes count the same. */
static bool is_worthwhile(const struct consolidation *node)
{
    tt_i128 saved = node->pool_rate > 0 ? node->rate : 1;
    tt_i128 all = node->pool_rate > 0 ? node->pool_rate : node->pool_nodes;
    return 2 * saved * node->pool_pods >= all * node->pods;
}

enum consolidation_verdict consolidation_decide(const struct consolidation *node)
{
    return node->is_last_on_demand       ? KEEP_ON_DEMAND
           : node->lacks_serving_members ? KEEP_AVAILABILITY
           : node->has_pinned_pod        ? KEEP_PINNED
           : node->has_volume            ? KEEP_VOLUME
           : node->has_disrupted_pod     ? KEEP_RECENT
           : node->is_budget_exhausted   ? KEEP_BUDGET
           : node->lacks_room            ? KEEP_NO_ROOM
           : !is_worthwhile(node)        ? KEEP_SMALL_SAVING
                                         : CONSOLIDATE;
}

bool consolidation_is_better(const struct consolidation *a, const struct consolidation *b)
{
    tt_i128 saving_a = (tt_i128)(a->pool_rate > 0 ? a->rate : 1) * b->pods;
    tt_i128 saving_b = (tt_i128)(b->pool_rate > 0 ? b->rate : 1) * a->pods;
    return saving_a != saving_b ? saving_a > saving_b : a->rate > b->rate;
}

const char *consolidation_reason(enum consolidation_verdict verdict)
{
    static const char *const reasons[] = {
        [CONSOLIDATE] = "can be removed",
        [KEEP_ON_DEMAND] = "is the last on-demand member",
        [KEEP_PINNED] = "runs a pod that is not safe to evict",
        [KEEP_RECENT] = "runs a workload that was already moved in the last 24 hours",
        [KEEP_BUDGET] = "runs a pod whose PodDisruptionBudget allows no eviction",
        [KEEP_NO_ROOM] = "runs a pod that fits on no other node",
        [KEEP_SMALL_SAVING] = "would save too little for the number of pods that it runs",
        [KEEP_VOLUME] = "stores the data of a persistent volume",
        [KEEP_AVAILABILITY] = "is needed while another member is not serving",
    };
    return reasons[verdict];
}
