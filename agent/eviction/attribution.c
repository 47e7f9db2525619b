/* Attributes to namespaces the disk space that is not in the files of their pods. All rules apply
 * only on a shared node. See ADRs 0550 and 0572. */
#include "agent/eviction/eviction_internal.h"

#include "model/kinds/core/system_namespace.h"

enum { ALLOWANCE_DIVISOR = 4 }; /* a namespace's allowance, as a fraction of the file system */

bool eviction_is_workload(const struct pod *pod)
{
    return !pod->is_finished && !usage_is_critical(pod) &&
           strcmp(pod->namespace, TT_SYSTEM_NAMESPACE) != 0;
}

struct neighbors {
    const char *namespace;
    bool exist;
};

static void find_neighbor(void *ctx, struct pod *pod, const struct rt_pod *observed)
{
    struct neighbors *neighbors = ctx;
    (void)observed;
    neighbors->exist |=
        eviction_is_workload(pod) && strcmp(pod->namespace, neighbors->namespace) != 0;
}

bool eviction_is_shared(const struct eviction *eviction, const char *ns)
{
    struct neighbors neighbors = {ns, false};
    sync_each_present(eviction->config.sync, find_neighbor, &neighbors);
    return neighbors.exist;
}

/* Returns the bytes of nodefs that the volumes of `ns` reserve. */
static int64_t reserved_by(const struct eviction *eviction, const char *ns)
{
    struct disk_usage sum = {0};
    for (size_t i = 0; i < eviction->volumes.count; i++) {
        const struct local_volume *volume = &eviction->volumes.items[i];
        if (volume->is_reserved && strcmp(volume->namespace, ns) == 0) {
            usage_add(&sum, (struct disk_usage){.bytes = volume->capacity});
        }
    }
    return sum.bytes;
}

void eviction_charge_images(struct eviction *eviction)
{
    const struct usages *all = &eviction->scanned;
    for (size_t index = 0; index < all->count; index++) {
        const char *ns = all->items[index].pod->namespace;
        size_t first = 0;
        while (strcmp(all->items[first].pod->namespace, ns) != 0) {
            first++;
        }
        if (first < index) {
            continue;
        }
        struct disk_usage allowance = {
            eviction->observed[EVICTION_IMAGEFS].capacity / ALLOWANCE_DIVISOR,
            eviction->observed[EVICTION_IMAGEFS_INODES].capacity / ALLOWANCE_DIVISOR};
        if (eviction_is_one_fs(eviction)) {
            allowance.bytes = without(allowance.bytes, reserved_by(eviction, ns));
        }
        usage_charge_images(all->items, all->count, ns,
                            eviction_is_shared(eviction, ns)
                                ? allowance
                                : (struct disk_usage){INT64_MAX, INT64_MAX});
    }
}

void eviction_evict_image_users(struct eviction *eviction, const struct pod_usage *evicted,
                                struct usage_query query)
{
    const struct pod_usage images = {.images = evicted->images};
    int64_t priority = tt_json_get_i64(evicted->pod->spec, "priority", 0);
    if (evicted->largest_layer[0] == '\0' ||
        usage_of(&images, query) <= usage_of(evicted, query) / 2) {
        return;
    }
    for (size_t i = 0; i < eviction->scanned.count; i++) {
        const struct pod_usage *usage = &eviction->scanned.items[i];
        if (strcmp(usage->largest_layer, evicted->largest_layer) == 0 &&
            tt_json_get_i64(usage->pod->spec, "priority", 0) <= priority) {
            sync_evict(eviction->config.sync, usage->pod->uid,
                       "The images of the pod's namespace have caused disk pressure on the node. ",
                       true);
        }
    }
}

/* Reports whether `ns` explains the pressure: its evictable pods use at least the threshold, it
 * occupies more than its allowance, and all other pods exceed their requests by less than the
 * threshold. */
static bool is_dominant(const struct eviction *eviction, const char *ns, struct usage_query query)
{
    bool has_volumes = query.is_one_fs || query.signal == EVICTION_NODEFS;
    bool has_images = query.is_one_fs || query.signal == EVICTION_IMAGEFS;
    int64_t threshold = threshold_of(eviction, query.signal);
    tt_i128 used = 0, other_excess = 0, uncharged = has_volumes ? reserved_by(eviction, ns) : 0;
    for (size_t i = 0; i < eviction->scanned.count; i++) {
        const struct pod_usage *usage = &eviction->scanned.items[i];
        if (usage->pod->is_finished || usage_is_critical(usage->pod)) {
            continue;
        }
        if (strcmp(usage->pod->namespace, ns) == 0) {
            used += usage_of(usage, query);
            uncharged += has_images ? usage->exempt_bytes : 0;
        } else {
            other_excess +=
                without(usage_of(usage, query), usage_request(usage->pod, query.signal));
        }
    }
    return used >= threshold && other_excess < threshold &&
           used + uncharged > eviction->observed[query.signal].capacity / ALLOWANCE_DIVISOR;
}

const struct pod_usage *eviction_prefer_dominant(struct eviction *eviction,
                                                 const struct pod_usage *chosen,
                                                 struct usage_query query)
{
    struct usages *all = &eviction->scanned;
    if (!usage_is_space(query.signal) || is_dominant(eviction, chosen->pod->namespace, query)) {
        return chosen;
    }
    for (size_t i = 0; i < all->count; i++) {
        const char *ns = all->items[i].pod->namespace;
        all->items[i].ignores_request =
            is_dominant(eviction, ns, query) && eviction_is_shared(eviction, ns);
    }
    return usage_choose(all->items, all->count, query);
}
