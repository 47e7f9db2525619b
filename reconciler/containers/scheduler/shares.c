/* Stores each bucket as the time at which it is full again, as base/cpu_share.c does. */
#include "reconciler/containers/scheduler/shares.h"

#include "base/cpu_share.h"
#include "base/intmath.h"
#include "base/map.h"
#include "base/mem.h"

enum { NAMESPACES_MAX = 1 << 22, SWEEP_COUNT_MIN = 256 };
#define NS_PER_MS UINT64_C(1000000)
#define REFILL_NS (NS_PER_MS * SCHED_BURST_MS * TT_CPU_DIVISOR) /* from empty to full */

struct share {
    struct tt_list link; /* in `backlogged`; otherwise unlinked */
    struct sched_backlog backlog;
    uint64_t full_ns;
    bool is_slow; /* its deficit includes work longer than a slice */
};

void sched_shares_init(struct sched_shares *shares)
{
    *shares = (struct sched_shares){.by_namespace = tt_map_new(NAMESPACES_MAX, tt_free),
                                    .sweep_count = SWEEP_COUNT_MIN};
    tt_list_init(&shares->backlogged);
}

void sched_shares_fini(struct sched_shares *shares)
{
    tt_map_free(shares->by_namespace);
}

static bool has_backlog(const struct share *share)
{
    return !tt_list_empty(&share->backlog.uncounted) || !tt_list_empty(&share->backlog.active) ||
           !tt_list_empty(&share->backlog.retry);
}

/* Returns the time until the bucket is no longer empty. */
static uint64_t deficit_ns(const struct sched_shares *shares, const struct share *share)
{
    uint64_t limit_ns = shares->now_ms * NS_PER_MS + REFILL_NS;
    return share->full_ns > limit_ns ? share->full_ns - limit_ns : 0;
}

/* Drops the namespaces that have a full bucket and no backlog. */
static void sweep(struct sched_shares *shares)
{
    struct tt_str ns;
    void *value;
    for (size_t i = 0; tt_map_next(shares->by_namespace, &i, &ns, &value);) {
        struct share *share = value;
        if (share->full_ns <= shares->now_ms * NS_PER_MS && !has_backlog(share)) {
            tt_list_remove(&share->link);
            (void)tt_map_remove(shares->by_namespace, ns); /* removes the current entry */
        }
    }
    shares->sweep_count = SWEEP_COUNT_MIN + 2 * tt_map_count(shares->by_namespace);
}

/* Returns the namespace's share, which it creates if necessary, or NULL if the map is full. */
static struct share *share_of(struct sched_shares *shares, struct tt_str ns)
{
    struct share *share = tt_map_get(shares->by_namespace, ns);
    if (share != NULL) {
        return share;
    }
    if (tt_map_count(shares->by_namespace) >= shares->sweep_count) {
        sweep(shares);
    }
    share = TT_NEW(struct share);
    tt_list_init(&share->link);
    tt_list_init(&share->backlog.uncounted);
    tt_list_init(&share->backlog.active);
    tt_list_init(&share->backlog.retry);
    if (tt_map_set(shares->by_namespace, ns, share, NULL) != TT_OK) {
        tt_free(share);
        return NULL;
    }
    return share;
}

void sched_shares_charge(struct sched_shares *shares, struct tt_str ns, uint64_t cpu_ns,
                         uint64_t stalled_ns)
{
    struct share *share = cpu_ns > 0 ? share_of(shares, ns) : NULL;
    if (share == NULL) {
        return;
    }
    uint64_t deficit = deficit_ns(shares, share);
    share->is_slow = share->is_slow && deficit > 0;
    if (!share->is_slow) { /* time that no other namespace needed adds no deficit */
        share->full_ns -= deficit;
    }
    share->is_slow = share->is_slow || cpu_ns > SCHED_SLICE_MS * NS_PER_MS;
    share->full_ns = tt_u64_max(share->full_ns, shares->now_ms * NS_PER_MS) +
                     cpu_ns * TT_CPU_DIVISOR + stalled_ns;
}

struct sched_backlog *sched_shares_divert(struct sched_shares *shares, struct tt_str ns)
{
    struct share *share = tt_map_get(shares->by_namespace, ns);
    if (share == NULL || (deficit_ns(shares, share) == 0 && !has_backlog(share))) {
        return NULL;
    }
    if (tt_list_empty(&share->link)) {
        tt_list_push_back(&shares->backlogged, &share->link);
    }
    return &share->backlog;
}

struct sched_backlog *sched_shares_next(struct sched_shares *shares, bool is_idle)
{
    struct tt_list *list = &shares->backlogged;
    for (struct tt_list *at = list->next, *next; at != list; at = next) {
        struct share *share = TT_CONTAINER_OF(at, struct share, link);
        next = at->next;
        if (!has_backlog(share)) {
            tt_list_remove(at);
        } else if (deficit_ns(shares, share) == 0 || (is_idle && !share->is_slow)) {
            tt_list_remove(at);
            tt_list_push_back(list, at);
            return &share->backlog;
        }
    }
    return NULL;
}

uint64_t sched_shares_wait_ms(const struct sched_shares *shares)
{
    uint64_t wait_ms = UINT64_MAX;
    for (struct tt_list *at = shares->backlogged.next; at != &shares->backlogged; at = at->next) {
        const struct share *share = TT_CONTAINER_OF(at, struct share, link);
        if (has_backlog(share)) {
            wait_ms = tt_u64_min(wait_ms, deficit_ns(shares, share) / NS_PER_MS + 1);
        }
    }
    return wait_ms < UINT64_MAX ? wait_ms : 0;
}
