/* Places pods on the scheduler's cache with the scheduler's own filters, so that the autoscaler
 * never expects a placement that the scheduler would refuse. */
#include "reconciler/containers/autoscaler/node_pool.h"
#include "reconciler/containers/scheduler/deadlines.h"
#include "reconciler/containers/scheduler/ranking.h"
#include "reconciler/engine/pass_capacity.h"

enum { REFILL_BYTES_PER_MS = 16 << 10, BURST_MS = 1000 };

size_t movable_memory_used(const struct tt_pass *pass)
{
    return tt_arena_used(pass->arena) + pass->admission_scanned_size;
}

bool movable_lacks_memory(const struct tt_pass *pass)
{
    return movable_memory_used(pass) > TT_PASS_ARENA_MAX / 4;
}

void movable_charge(const struct tt_pass *pass, struct tt_map *buckets, struct tt_str ns,
                    size_t used_before)
{
    uint64_t cost_ms = (movable_memory_used(pass) - used_before) / REFILL_BYTES_PER_MS;
    if (cost_ms > 0 && tt_pass_has_tenants(pass, ns)) {
        deadlines_set(buckets, ns, pass->monotonic_ms,
                      deadlines_remaining_ms(buckets, ns, pass->monotonic_ms) + cost_ms);
    }
}

bool movable_is_throttled(const struct tt_pass *pass, const struct tt_map *buckets,
                          struct tt_str ns)
{
    return deadlines_remaining_ms(buckets, ns, pass->monotonic_ms) > BURST_MS;
}

int movable_load(struct tt_pass *pass, struct pod_info *info, struct movable *ret_pod,
                 struct tt_err *err)
{
    const struct tt_item *item = tt_version_get(pass->version, info->key);
    ret_pod->info = info;
    return item != NULL ? tt_pass_view(pass, item, &ret_pod->view, err)
                        : TT_FAIL(err, TT_ENOTFOUND, "read %.*s", TT_STR_ARG(info->key));
}

bool simulation_place(struct sched_cache *cache, const struct movable *pod,
                      struct node_info *const *nodes, size_t count)
{
    struct pod_info *info = pod->info;
    struct topology *topology = NULL;
    struct tt_str extra;
    if (count > 0 && topology_applies(&info->counted)) {
        topology = topology_new(cache, &pod->view, &info->counted);
        topology_count(topology);
    }
    const struct demand demand = {&pod->view, &info->requests, TT_STR(""), info, topology, NULL};
    for (size_t i = 0; info->node == NULL && i < count; i++) {
        struct node_info *node = nodes[i];
        if (resources_check(&node->allocatable, &node->requested, &info->requests, &extra) ==
                RESOURCES_FIT &&
            sched_cache_slots_left(node, info->ns) > 0 && ranking_allows(node, &demand)) {
            sched_cache_move(cache, info, node);
        }
    }
    topology_free(topology);
    return info->node != NULL;
}
