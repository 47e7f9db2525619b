/* Selects the pod to evict under disk pressure. Each namespace has a small entitlement beyond its
 * requests, and the usual ranking covers only the namespaces that exceed it. If none does, the disk
 * is overcommitted, and its space belongs to the oldest allocations. See ADR 0577. */
#include "agent/eviction/eviction_internal.h"

#include <stdlib.h>

#include "base/clock.h"
#include "base/intmath.h"

enum {
    THRESHOLD_DIVISOR = 4,   /* limits one entitlement, as a fraction of the threshold */
    CAPACITY_DIVISOR = 20,   /* limits all entitlements, as a fraction of the file system */
    SIGNIFICANT_DIVISOR = 10 /* a significant part of all allocations */
};

/* The usage of a namespace that has evictable pods. */
struct account {
    tt_i128 excess;      /* beyond the pods' requests */
    tt_i128 reclaimable; /* by evicting all pods */
    tt_i128 total;       /* also includes volumes */
    tt_i128 recent;      /* the allocations that choose_newest has visited */
    int64_t priority;    /* the lowest of a pod that uses storage */
};
/* A pod's files, a pod's images or a preallocated volume. */
struct disk_allocation {
    struct account *account;
    const struct pod_usage *usage; /* NULL for a volume */
    int64_t amount, priority;
    uint64_t time_ms; /* Unix time */
};
struct ranking {
    struct usage_query query;
    struct tt_map *accounts; /* by namespace */
    struct disk_allocation *allocations;
    size_t count;
    int64_t entitlement;
};

static void add_allocation(struct ranking *ranking, struct disk_allocation allocation)
{
    struct account *account = allocation.account;
    if (allocation.amount > 0) {
        account->total += allocation.amount;
        account->reclaimable += allocation.usage != NULL ? allocation.amount : 0;
        if (allocation.priority < account->priority) {
            account->priority = allocation.priority;
        }
        ranking->allocations[ranking->count++] = allocation;
    }
}

static void add_pod_allocations(struct ranking *ranking, const struct pod_usage *usage)
{
    const struct pod *pod = usage->pod;
    struct account *account = tt_map_get(ranking->accounts, tt_str_c(pod->namespace));
    if (account == NULL) {
        account = TT_NEW(struct account);
        account->priority = INT64_MAX;
        int r = tt_map_set(ranking->accounts, tt_str_c(pod->namespace), account, NULL);
        TT_ASSERT(r == TT_OK); /* the map has an entry for each pod */
    }
    account->excess +=
        without(usage_of(usage, ranking->query), usage_request(pod, ranking->query.signal));
    struct pod_usage part = {.files = usage->files, .layers = usage->layers};
    struct disk_allocation allocation = {account, usage, usage_of(&part, ranking->query),
                                         tt_json_get_i64(pod->spec, "priority", 0), 0};
    if (!tt_time_parse(tt_json_get_str(pod->status, "startTime"), &allocation.time_ms)) {
        allocation.time_ms = UINT64_MAX; /* the pod has just started */
    }
    add_allocation(ranking, allocation);
    part = (struct pod_usage){.images = usage->images};
    usage_add(&part.images, usage->uncharged);
    allocation.amount = usage_of(&part, ranking->query);
    allocation.time_ms = usage->images_ms;
    add_allocation(ranking, allocation);
}

static void add_volume_allocation(struct ranking *ranking, const struct local_volume *volume)
{
    struct account *account = tt_map_get(ranking->accounts, tt_str_c(volume->namespace));
    const struct pod_usage part = {.files.bytes = volume->capacity};
    if (account != NULL && volume->allocated_ms != 0) {
        add_allocation(ranking,
                       (struct disk_allocation){account, NULL, usage_of(&part, ranking->query),
                                                account->priority, volume->allocated_ms});
    }
}

static int compare_allocations(const void *left, const void *right)
{
    const struct disk_allocation *a = left, *b = right;
    if (a->priority != b->priority) {
        return a->priority < b->priority ? -1 : 1;
    }
    if (a->time_ms != b->time_ms) {
        return a->time_ms > b->time_ms ? -1 : 1;
    }
    return (a->amount < b->amount) - (a->amount > b->amount);
}

/* Returns the pod with the largest allocation up to the index `last`, in the account of that index.
 * If those allocations are all volumes, returns the account's next pod. */
static const struct pod_usage *choose_in_account(const struct ranking *ranking, size_t last)
{
    struct disk_allocation largest = {0};
    for (size_t i = 0; i < ranking->count && (i <= last || largest.usage == NULL); i++) {
        const struct disk_allocation *allocation = &ranking->allocations[i];
        if (allocation->account == ranking->allocations[last].account &&
            allocation->usage != NULL && allocation->amount > largest.amount) {
            largest = *allocation;
        }
    }
    return largest.usage;
}

/* Returns a pod of the namespace that has most recently allocated a significant amount. Returns
 * NULL if evictions cannot free `shortfall`. */
static const struct pod_usage *choose_newest(struct ranking *ranking, int64_t shortfall)
{
    tt_i128 total = 0, reclaimable = 0, largest = 0;
    struct tt_str ns;
    void *value;
    for (size_t cursor = 0; tt_map_next(ranking->accounts, &cursor, &ns, &value);) {
        const struct account *account = value;
        if (account->reclaimable > ranking->entitlement) {
            total += account->total;
            reclaimable += account->reclaimable;
            largest = account->total > largest ? account->total : largest;
        }
    }
    tt_i128 significant = total / SIGNIFICANT_DIVISOR;
    significant = significant < largest ? significant : largest;
    qsort(ranking->allocations, ranking->count, sizeof *ranking->allocations, compare_allocations);
    for (size_t i = 0; reclaimable >= shortfall && i < ranking->count; i++) {
        struct account *account = ranking->allocations[i].account;
        account->recent += ranking->allocations[i].amount;
        if (account->reclaimable > ranking->entitlement && account->recent >= significant) {
            return choose_in_account(ranking, i);
        }
    }
    return NULL;
}

const struct pod_usage *eviction_choose_for_disk(struct eviction *eviction,
                                                 struct usage_query query)
{
    const struct usages *all = &eviction->scanned;
    const struct observation fs = eviction->observed[query.signal];
    TT_AUTO_FREE struct disk_allocation *allocations =
        tt_xcalloc(2 * all->count + eviction->volumes.count + 1, sizeof *allocations);
    struct ranking ranking = {.query = query,
                              .accounts = tt_map_new(all->count + 1, tt_free),
                              .allocations = allocations};
    for (size_t i = 0; i < all->count; i++) {
        if (!all->items[i].pod->is_finished && !usage_is_critical(all->items[i].pod)) {
            add_pod_allocations(&ranking, &all->items[i]);
        }
    }
    for (size_t i = 0; i < eviction->volumes.count; i++) {
        add_volume_allocation(&ranking, &eviction->volumes.items[i]);
    }
    int64_t threshold = threshold_of(eviction, query.signal);
    ranking.entitlement = (int64_t)tt_u64_min((uint64_t)threshold / THRESHOLD_DIVISOR,
                                              (uint64_t)fs.capacity / CAPACITY_DIVISOR /
                                                  tt_u64_max(1, tt_map_count(ranking.accounts)));
    for (size_t i = 0; i < all->count; i++) {
        const struct account *account =
            tt_map_get(ranking.accounts, tt_str_c(all->items[i].pod->namespace));
        all->items[i].is_entitled = account == NULL || account->excess <= ranking.entitlement;
    }
    const struct pod_usage *chosen = usage_choose(all->items, all->count, query);
    if (chosen == NULL) {
        chosen = choose_newest(&ranking, without(threshold, fs.available));
    }
    tt_map_free(ranking.accounts);
    return chosen;
}
