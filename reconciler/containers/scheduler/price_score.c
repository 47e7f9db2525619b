/* The median is the reference and the score is bounded, so one absurdly priced node does not affect
 * the others, and a full node affinity match outweighs any price. */
#include "reconciler/containers/scheduler/price_score.h"

enum { HALVING_SCORE = 500, SCORE_MAX = 750 };

/* Returns the binary logarithm of a positive value, interpolated between powers of two. */
static double log2_of(uint64_t value)
{
    int whole = 63 - __builtin_clzll(value);
    return whole + (double)value / (double)(UINT64_C(1) << whole) - 1;
}

static int compare(const void *a, const void *b)
{
    double x = *(const double *)a, y = *(const double *)b;
    return (x > y) - (x < y);
}

void price_score_update(struct sched_cache *cache, const struct tt_prices *prices, uint64_t now_ms)
{
    const double unpriced = -1000;
    TT_AUTO_FREE double *levels = tt_xcalloc(cache->node_count + 1, sizeof *levels);
    size_t count = 0;
    for (size_t i = 0; i < cache->node_count; i++) {
        struct node_info *node = cache->nodes[i];
        int64_t rate;
        node->price_score = unpriced;
        if (node->allocatable.cpu_milli > 0 &&
            tt_price_object(prices, node->view.root, now_ms, &rate) == TT_PRICED) {
            node->price_score = levels[count++] =
                log2_of((uint64_t)rate + 1) - log2_of((uint64_t)node->allocatable.cpu_milli);
        }
    }
    qsort(levels, count, sizeof *levels, compare);
    double median = count > 0 ? (levels[(count - 1) / 2] + levels[count / 2]) / 2 : 0;
    for (size_t i = 0; i < cache->node_count; i++) {
        double *score = &cache->nodes[i]->price_score;
        *score = *score > unpriced ? HALVING_SCORE * (median - *score) : 0;
        *score = *score > SCORE_MAX ? SCORE_MAX : *score < -SCORE_MAX ? -SCORE_MAX : *score;
    }
}
