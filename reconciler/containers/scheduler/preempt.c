/* For each node, remove all lower-priority pods and check whether the pod fits. Then add them back
 * one by one; each that no longer fits is a victim. */
#include "reconciler/containers/scheduler/preempt.h"

#include <stdlib.h>

struct cost {
    size_t violations; /* victims that violate a budget */
    int64_t highest;   /* highest victim priority */
    tt_i128 sum;       /* of priorities, offset so that each victim adds cost */
};

static int by_priority(const void *left, const void *right)
{
    const struct pod_info *const *a = left, *const *b = right;
    if ((*a)->priority != (*b)->priority) {
        return (*a)->priority > (*b)->priority ? -1 : 1;
    }
    return tt_str_cmp((*a)->key, (*b)->key);
}

bool preempt_is_pending(const struct pod_info *pod)
{
    const struct node_info *node = pod->nominee;
    const struct tt_list *at = node != NULL ? node->pods.next : NULL;
    while (at != NULL && at != &node->pods) {
        const struct pod_info *other = TT_CONTAINER_OF(at, struct pod_info, on_node);
        if (other->is_deleting && other->priority < pod->priority) {
            return true;
        }
        at = at->next;
    }
    return false;
}

/* Returns the node's potential victims in an array that the caller frees. *ret_used is the node's
 * usage without them and without terminating lower-priority pods, plus the nominated pods of at
 * least equal priority. */
static size_t list_candidates(const struct node_info *node, const struct demand *demand,
                              struct pod_info ***ret_pods, struct resources *ret_used)
{
    size_t count = 0, capacity = 0;
    struct pod_info **pods = NULL;
    *ret_used = (struct resources){.cpu_milli = 0};
    resources_add_relevant(ret_used, &node->requested, 1, demand->requests);
    for (struct tt_list *at = node->pods.next; at != &node->pods; at = at->next) {
        struct pod_info *pod = TT_CONTAINER_OF(at, struct pod_info, on_node);
        if (pod->priority >= demand->self->priority || pod->is_daemon ||
            (demand->topology != NULL && topology_needs(demand->topology, &pod->counted))) {
            continue;
        }
        resources_add_relevant(ret_used, &pod->requests, -1, demand->requests);
        if (pod->is_deleting) {
            continue;
        }
        if (count == capacity) {
            capacity = capacity > 0 ? 2 * capacity : 16;
            pods = tt_xrealloc(pods, capacity * sizeof(struct pod_info *));
        }
        pods[count++] = pod;
    }
    for (const struct tt_list *at = node->nominees.next; at != &node->nominees; at = at->next) {
        const struct pod_info *pod = TT_CONTAINER_OF(at, struct pod_info, nomination);
        if (pod != demand->self && pod->priority >= demand->self->priority) {
            resources_add_relevant(ret_used, &pod->requests, 1, demand->requests);
        }
    }
    *ret_pods = pods;
    return count;
}

static bool fits(const struct node_info *node, const struct resources *used,
                 const struct demand *demand)
{
    struct tt_str extra;
    return resources_check(&node->allocatable, used, demand->requests, &extra) == RESOURCES_FIT;
}

/* Returns the free slots of the namespace `ns` on the node without its pods among `candidates`. */
static int64_t slots_without(const struct node_info *node, struct tt_str ns,
                             struct pod_info *const *candidates, size_t count)
{
    int64_t slots = sched_cache_slots_left(node, ns);
    for (size_t i = 0; i < count; i++) {
        slots += tt_str_eq(candidates[i]->ns, ns);
    }
    return slots;
}

/* Selects the victims on one node. Returns false if preemption does not help there or needs too
 * many victims. */
static bool try_node(struct node_info *node, const struct demand *demand,
                     struct preemption *ret_choice, size_t *work)
{
    struct pod_info **pods = NULL;
    struct resources used;
    size_t count = list_candidates(node, demand, &pods, &used);
    int64_t slots = slots_without(node, demand->self->ns, pods, count);
    bool helps = count > 0 && slots > 0 && fits(node, &used, demand);
    *ret_choice = (struct preemption){.node = node};
    *work += count + 1;
    if (helps) {
        qsort(pods, count, sizeof(struct pod_info *), by_priority);
    }
    for (size_t i = 0; helps && i < count; i++) {
        resources_add_relevant(&used, &pods[i]->requests, 1, demand->requests);
        bool is_own = tt_str_eq(pods[i]->ns, demand->self->ns);
        if (slots - is_own > 0 && fits(node, &used, demand)) {
            slots -= is_own;
            continue; /* reprieved */
        }
        resources_add_relevant(&used, &pods[i]->requests, -1, demand->requests);
        helps = ret_choice->victim_count < PREEMPT_VICTIMS_MAX;
        if (helps) {
            ret_choice->victims[ret_choice->victim_count++] = pods[i];
        }
    }
    resources_fini(&used);
    tt_free(pods);
    return helps && ret_choice->victim_count > 0;
}

static struct cost cost_of(const struct preemption *choice, const struct preempt_guard *guard)
{
    struct cost cost = {.highest = INT64_MIN};
    guard->begin(guard->ctx);
    for (size_t i = 0; i < choice->victim_count; i++) {
        const struct pod_info *pod = choice->victims[i];
        cost.violations += guard->violates_budget(guard->ctx, pod);
        cost.highest = pod->priority > cost.highest ? pod->priority : cost.highest;
        cost.sum += (tt_i128)pod->priority - INT32_MIN + 1;
    }
    return cost;
}

static bool is_less(const struct cost *a, const struct cost *b)
{
    if (a->violations != b->violations) {
        return a->violations < b->violations;
    }
    return a->highest != b->highest ? a->highest < b->highest : a->sum < b->sum;
}

void preempt_choose(const struct sched_cache *cache, const struct demand *demand,
                    const struct preempt_guard *guard, struct preemption *ret_choice, size_t *work)
{
    struct cost least = {.violations = SIZE_MAX};
    size_t tried = 0;
    ret_choice->node = NULL;
    for (size_t i = 0; i < cache->node_count && tried < PREEMPT_NODES_MAX; i++) {
        struct preemption choice;
        ++*work;
        if (!ranking_allows(cache->nodes[i], demand)) {
            continue;
        }
        tried++;
        if (!try_node(cache->nodes[i], demand, &choice, work)) {
            continue;
        }
        struct cost cost = cost_of(&choice, guard);
        if (ret_choice->node == NULL || is_less(&cost, &least)) {
            least = cost;
            *ret_choice = choice;
        }
    }
}
