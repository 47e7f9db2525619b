/* Selects the pod to evict under disk pressure. Each namespace has a small entitlement. The usual
 * ranking first covers the namespaces that exceed their requests by more than that, and then those
 * that use more than that at all. See ADR 0577. */
#include "agent/eviction/eviction_internal.h"

#include "base/intmath.h"

enum {
    THRESHOLD_DIVISOR = 4, /* limits one entitlement, as a fraction of the threshold */
    CAPACITY_DIVISOR = 20, /* limits all entitlements, as a fraction of the file system */
};

/* The usage of a namespace that has evictable pods. */
struct account {
    tt_i128 excess;      /* beyond the pods' requests */
    tt_i128 reclaimable; /* by evicting all pods */
};
struct ranking {
    const struct usages *all;
    struct usage_query query;
    struct tt_map *accounts; /* by namespace */
    int64_t entitlement;
};

static bool is_evictable(const struct pod *pod)
{
    return !pod->is_finished && !usage_is_critical(pod);
}

static tt_i128 reclaimable_of(const struct pod_usage *usage, struct usage_query query)
{
    const struct pod_usage images = {.images = usage->uncharged};
    return (tt_i128)usage_of(usage, query) + usage_of(&images, query);
}

static void add_to_account(struct ranking *ranking, const struct pod_usage *usage)
{
    const struct pod *pod = usage->pod;
    struct account *account = tt_map_get(ranking->accounts, tt_str_c(pod->namespace));
    if (account == NULL) {
        account = TT_NEW(struct account);
        int r = tt_map_set(ranking->accounts, tt_str_c(pod->namespace), account, NULL);
        TT_ASSERT(r == TT_OK); /* the map has an entry for each pod */
    }
    account->excess +=
        without(usage_of(usage, ranking->query), usage_request(pod, ranking->query.signal));
    account->reclaimable += reclaimable_of(usage, ranking->query);
}

/* Sets `is_entitled` and `is_exempt`. Requests exempt no pod on an overcommitted disk. */
static void mark_pods(const struct ranking *ranking, bool is_overcommitted)
{
    for (size_t i = 0; i < ranking->all->count; i++) {
        struct pod_usage *usage = &ranking->all->items[i];
        const struct account *account =
            tt_map_get(ranking->accounts, tt_str_c(usage->pod->namespace));
        bool is_ranked = account != NULL && is_evictable(usage->pod);
        usage->is_entitled = !is_ranked || account->excess <= ranking->entitlement;
        usage->is_exempt = is_ranked && is_overcommitted
                               ? account->reclaimable <= ranking->entitlement
                               : usage->is_entitled;
    }
}

/* Selects a pod on an overcommitted disk. Returns NULL if evictions cannot free `shortfall`. */
static const struct pod_usage *choose_overcommitted(const struct ranking *ranking,
                                                    int64_t shortfall)
{
    const struct usages *all = ranking->all;
    const struct pod_usage *largest = NULL;
    tt_i128 total = 0, largest_amount = 0;
    mark_pods(ranking, true);
    for (size_t i = 0; i < all->count; i++) {
        tt_i128 amount =
            all->items[i].is_exempt ? 0 : reclaimable_of(&all->items[i], ranking->query);
        total += amount;
        if (amount > largest_amount) {
            largest = &all->items[i];
            largest_amount = amount;
        }
    }
    const struct pod_usage *chosen = usage_choose(all->items, all->count, ranking->query);
    chosen = chosen != NULL ? chosen : largest; /* the pods have only images */
    return total >= shortfall ? chosen : NULL;
}

const struct pod_usage *eviction_choose_for_disk(struct eviction *eviction,
                                                 struct usage_query query)
{
    const struct usages *all = &eviction->scanned;
    const struct observation fs = eviction->observed[query.signal];
    struct ranking ranking = {
        .all = all, .query = query, .accounts = tt_map_new(all->count + 1, tt_free)};
    for (size_t i = 0; i < all->count; i++) {
        if (is_evictable(all->items[i].pod)) {
            add_to_account(&ranking, &all->items[i]);
        }
    }
    int64_t threshold = threshold_of(eviction, query.signal);
    ranking.entitlement = (int64_t)tt_u64_min((uint64_t)threshold / THRESHOLD_DIVISOR,
                                              (uint64_t)fs.capacity / CAPACITY_DIVISOR /
                                                  tt_u64_max(1, tt_map_count(ranking.accounts)));
    mark_pods(&ranking, false);
    const struct pod_usage *chosen = usage_choose(all->items, all->count, query);
    if (chosen == NULL) {
        chosen = choose_overcommitted(&ranking, without(threshold, fs.available));
    }
    tt_map_free(ranking.accounts);
    return chosen;
}
