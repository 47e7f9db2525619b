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

void headroom_read_node(struct node_info *node)
{
    bool is_measured = node->dedicated.len == 0 && node->allocatable.cpu_milli <= CPU_MILLI_MAX;
    yyjson_val *taint;
    size_t i, count;
    node->capacity = is_measured ? basic_amounts_of(&node->allocatable) : (struct basic_amounts){0};
    node->is_tainted = false;
    yyjson_arr_foreach(node->taints, i, count, taint)
    {
        node->is_tainted |=
            !tt_str_eq_c(tt_json_get_str(taint, "effect"), "PreferNoSchedule") &&
            !tt_str_starts(tt_json_get_str(taint, "key"), TT_STR("node.kubernetes.io/"));
    }
}

int64_t headroom_capacity_of(const struct node_info *node, enum headroom_scope scope)
{
    return scope == HEADROOM_SHARED || !node->is_tainted ? (int64_t)node->capacity.of[BASIC_CPU]
                                                         : 0;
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
    const struct basic_amounts stranded = node_usage_stranded(node, headroom->ns, headroom->now_ms);
    struct basic_amounts total, others;
    for (size_t i = 0; i < BASIC_RESOURCES; i++) {
        total.of[i] = node->ordinary.of[i] - stranded.of[i] + requests->of[i];
        others.of[i] = headroom->is_limited[i] ? node->ordinary.of[i] - own.of[i] : total.of[i];
    }
    int64_t available = usable_capacity(node, &others);
    int64_t consumed = available - usable_capacity(node, &total);
    for (enum headroom_scope scope = 0; scope < HEADROOM_SCOPES; scope++) {
        struct headroom_sums *sums = &headroom->in[scope];
        int64_t capacity = headroom_capacity_of(node, scope);
        if (capacity > 0) {
            sums->capacity += sign * capacity;
            sums->available += available > 0 ? sign * available : 0;
            sums->consumed += sign * consumed;
        }
    }
}

struct headroom headroom_measure(const struct sched_cache *cache, struct tt_str ns,
                                 yyjson_val *hard, uint64_t now_ms)
{
    struct headroom headroom = {.ns = ns, .now_ms = now_ms};
    headroom.is_limited[BASIC_CPU] = yyjson_obj_get(hard, "requests.cpu") != NULL;
    headroom.is_limited[BASIC_MEMORY] = yyjson_obj_get(hard, "requests.memory") != NULL;
    /* The quota omits ephemeral storage if the capacity of a single node or template is unknown. */
    headroom.is_limited[BASIC_STORAGE] = headroom.is_limited[BASIC_PODS] = true;
    headroom.is_enforced = headroom.is_limited[BASIC_CPU] || headroom.is_limited[BASIC_MEMORY];
    for (size_t i = 0; headroom.is_enforced && i < cache->node_count; i++) {
        add_node(&headroom, cache->nodes[i], &(struct basic_amounts){0}, 1);
    }
    return headroom;
}

static int64_t limit_of(int64_t available)
{
    return available - available / HEADROOM_DIVISOR;
}

int64_t headroom_next_peak(const struct headroom *headroom, enum headroom_scope scope)
{
    const struct headroom_sums *sums = &headroom->in[scope];
    int64_t peak = sums->consumed < sums->available ? sums->consumed : sums->available;
    /* The scheduler approves no more than this. An excess appears when a node recovers or loses a
     * taint, and must not become permanent. The first peak includes pods that precede the limit. */
    if (headroom->is_enforced && sums->peak > 0 && peak > limit_of(sums->capacity)) {
        peak = limit_of(sums->capacity);
    }
    return peak > sums->peak ? peak : sums->peak;
}

bool headroom_allows(const struct headroom *headroom, const struct node_info *node,
                     const struct basic_amounts *requests)
{
    struct headroom next = *headroom;
    headroom_charge(&next, node, requests);
    const struct headroom_sums *untainted = &next.in[HEADROOM_UNTAINTED];
    const struct headroom_sums *shared = &next.in[HEADROOM_SHARED];
    if (shared->consumed <= headroom->in[HEADROOM_SHARED].consumed) {
        return true;
    }
    bool fits_shared =
        shared->consumed <= limit_of(shared->available) || shared->consumed <= shared->peak;
    if (node->is_tainted) {
        return fits_shared;
    }
    /* A new taint hides the pods on its node, which must not make room below the peak. */
    return untainted->consumed <= limit_of(untainted->available) ||
           (untainted->consumed <= untainted->peak && fits_shared);
}

void headroom_charge(struct headroom *headroom, const struct node_info *node,
                     const struct basic_amounts *requests)
{
    if (headroom->is_enforced) {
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
