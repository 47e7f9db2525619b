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

void eviction_charge_images(struct eviction *eviction)
{
    const struct usages *all = &eviction->scanned;
    for (size_t index = 0; index < all->count; index++) {
        const char *ns = all->items[index].pod->namespace;
        size_t first = 0;
        while (strcmp(all->items[first].pod->namespace, ns) != 0) {
            first++;
        }
        if (!eviction_is_shared(eviction, ns)) {
            all->items[index].images = all->items[index].uncharged = (struct disk_usage){0};
            continue;
        }
        if (first < index) {
            continue;
        }
        struct disk_usage allowance = {
            eviction->observed[EVICTION_IMAGEFS].capacity / ALLOWANCE_DIVISOR,
            eviction->observed[EVICTION_IMAGEFS_INODES].capacity / ALLOWANCE_DIVISOR};
        size_t count =
            eviction_is_one_fs(eviction) && eviction->reserved > 0 ? eviction->volumes.count : 0;
        for (size_t i = 0; i < count; i++) {
            const struct local_volume *volume = &eviction->volumes.items[i];
            if (strcmp(volume->namespace, ns) == 0) {
                allowance.bytes = without(allowance.bytes, volume->capacity);
            }
        }
        usage_charge_images(all->items, all->count, ns, allowance);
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
