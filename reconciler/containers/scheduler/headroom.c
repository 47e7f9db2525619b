/* The usable capacity of an overcommitted node is negative. Otherwise a deferred resize on a full
 * node would consume nothing, and would take the resources that other namespaces release. */
#include "reconciler/containers/scheduler/headroom.h"

#include "reconciler/containers/scheduler/node_usage.h"

enum {
    HEADROOM_DIVISOR = 8,    /* half of what the quota leaves, to allow for uneven placement */
    POD_SLOT_WEIGHT = 2,     /* lets a namespace use tt_pod_slots_per_namespace of an empty node */
    CPU_MILLI_MAX = 1 << 30, /* with OVERCOMMIT_MAX, keeps the sums within 64 bits */
    OVERCOMMIT_MAX = 1 << 10,
};

struct basic_amounts headroom_capacity_of(const struct node_info *node)
{
    bool is_open = node->dedicated.len == 0 && node->allocatable.cpu_milli <= CPU_MILLI_MAX;
    yyjson_val *taint;
    size_t i, count;
    yyjson_arr_foreach(node->taints, i, count, taint)
    {
        is_open &= tt_str_eq_c(tt_json_get_str(taint, "effect"), "PreferNoSchedule") ||
                   tt_str_starts(tt_json_get_str(taint, "key"), TT_STR("node.kubernetes.io/"));
    }
    return is_open ? basic_amounts_of(&node->allocatable) : (struct basic_amounts){0};
}

static int64_t usable_capacity(const struct node_info *node, const struct basic_amounts *used)
{
    double least = 1;
    for (size_t i = 0; i < BASIC_RESOURCES; i++) {
        tt_i128 all = node->capacity.of[i];
        double fraction = all > 0 ? (double)(all - used->of[i]) / (double)(int64_t)all : 1;
        fraction *= i == BASIC_PODS ? POD_SLOT_WEIGHT : 1;
        least = fraction < least ? fraction : least;
    }
    least = least > -OVERCOMMIT_MAX ? least : -OVERCOMMIT_MAX;
    return (int64_t)(least * (double)(int64_t)node->capacity.of[BASIC_CPU] + 0.5);
}

/* Adds (sign 1) or subtracts (sign -1) a node on which the namespace also has `requests`. */
static void add_node(struct headroom *headroom, const struct node_info *node,
                     const struct basic_amounts *requests, int sign)
{
    const struct basic_amounts own = node_usage_of(node, headroom->ns);
    struct basic_amounts total, others;
    for (size_t i = 0; i < BASIC_RESOURCES; i++) {
        total.of[i] = node->ordinary.of[i] + requests->of[i];
        others.of[i] = headroom->is_limited[i] ? node->ordinary.of[i] - own.of[i] : total.of[i];
    }
    int64_t available = usable_capacity(node, &others);
    headroom->available += available > 0 ? sign * available : 0;
    headroom->consumed += sign * (available - usable_capacity(node, &total));
}

static bool is_enforced(const struct headroom *headroom)
{
    return headroom->is_limited[BASIC_CPU] || headroom->is_limited[BASIC_MEMORY];
}

struct headroom headroom_measure(const struct sched_cache *cache, struct tt_str ns,
                                 yyjson_val *hard)
{
    struct headroom headroom = {.ns = ns};
    headroom.is_limited[BASIC_CPU] = yyjson_obj_get(hard, "requests.cpu") != NULL;
    headroom.is_limited[BASIC_MEMORY] = yyjson_obj_get(hard, "requests.memory") != NULL;
    /* The quota omits ephemeral storage if the capacity of a single node or template is unknown. */
    headroom.is_limited[BASIC_STORAGE] = headroom.is_limited[BASIC_PODS] = true;
    for (size_t i = 0; is_enforced(&headroom) && i < cache->node_count; i++) {
        headroom.capacity += (int64_t)cache->nodes[i]->capacity.of[BASIC_CPU];
        add_node(&headroom, cache->nodes[i], &(struct basic_amounts){0}, 1);
    }
    return headroom;
}

bool headroom_allows(const struct headroom *headroom, const struct node_info *node,
                     const struct basic_amounts *requests)
{
    struct headroom next = *headroom;
    headroom_charge(&next, node, requests);
    return next.consumed <= headroom->consumed || next.consumed <= headroom->peak ||
           next.consumed <= next.available - next.available / HEADROOM_DIVISOR;
}

void headroom_charge(struct headroom *headroom, const struct node_info *node,
                     const struct basic_amounts *requests)
{
    if (is_enforced(headroom)) {
        add_node(headroom, node, &(struct basic_amounts){0}, -1);
        add_node(headroom, node, requests, 1);
    }
}

bool headroom_allows_preemption(const struct headroom *headroom, const struct node_info *node,
                                const struct pod_info *pod, struct pod_info *const *victims,
                                size_t count)
{
    struct headroom next = *headroom;
    struct node_info trial = *node;
    struct basic_amounts increase = basic_amounts_of(&pod->requests);
    for (size_t i = 0; i < count; i++) {
        const struct basic_amounts freed = basic_amounts_of(&victims[i]->requests);
        struct basic_amounts *sum =
            tt_str_eq(victims[i]->ns, pod->ns) ? &increase : &trial.ordinary;
        for (size_t k = 0; victims[i]->priority >= 0 && k < BASIC_RESOURCES; k++) {
            sum->of[k] -= freed.of[k];
        }
    }
    add_node(&next, node, &(struct basic_amounts){0}, -1);
    add_node(&next, &trial, &(struct basic_amounts){0}, 1);
    return headroom_allows(&next, &trial, &increase);
}
