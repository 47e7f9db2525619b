/* For each node, remove all lower-priority pods and check whether the pod fits. Then add them back
 * one by one; each that no longer fits is a victim. */
#include "reconciler/containers/scheduler/preempt.h"

#include <stdlib.h>

struct cost {
    size_t guarded;  /* victims that violate a budget */
    int64_t highest; /* highest victim priority */
    tt_i128 sum;     /* of priorities, offset so that each victim adds cost */
};

static int by_priority(const void *left, const void *right)
{
    const struct placement_pod *const *a = left, *const *b = right;
    if ((*a)->priority != (*b)->priority) {
        return (*a)->priority > (*b)->priority ? -1 : 1;
    }
    return tt_str_cmp((*a)->key, (*b)->key);
}

bool preempt_is_awaited(const struct placement_pod *pod)
{
    const struct placement_node *node = pod->nominee;
    const struct tt_list *at = node != NULL ? node->pods.next : NULL;
    while (at != NULL && at != &node->pods) {
        const struct placement_pod *other = TT_CONTAINER_OF(at, struct placement_pod, on_node);
        if (other->is_ending && other->priority < pod->priority) {
            return true;
        }
        at = at->next;
    }
    return false;
}

/* Returns the node's potential victims in an array that the caller frees. *ret_used is the node's
 * usage without them and without terminating lower-priority pods, plus the nominated pods of at
 * least equal priority. */
static size_t take_lower(const struct placement_node *node, const struct demand *demand,
                         struct placement_pod ***ret_pods, struct room *ret_used)
{
    size_t count = 0, room = 0;
    struct placement_pod **pods = NULL;
    *ret_used = (struct room){.cpu_milli = 0};
    room_add(ret_used, &node->used);
    for (struct tt_list *at = node->pods.next; at != &node->pods; at = at->next) {
        struct placement_pod *pod = TT_CONTAINER_OF(at, struct placement_pod, on_node);
        if (pod->priority >= demand->self->priority || pod->is_daemon ||
            (demand->topology != NULL && topology_needs(demand->topology, &pod->resident))) {
            continue;
        }
        room_take(ret_used, &pod->room);
        if (pod->is_ending) {
            continue;
        }
        if (count == room) {
            room = room > 0 ? 2 * room : 16;
            pods = tt_xrealloc(pods, room * sizeof(struct placement_pod *));
        }
        pods[count++] = pod;
    }
    for (const struct tt_list *at = node->nominees.next; at != &node->nominees; at = at->next) {
        const struct placement_pod *pod = TT_CONTAINER_OF(at, struct placement_pod, nomination);
        if (pod != demand->self && pod->priority >= demand->self->priority) {
            room_add(ret_used, &pod->room);
        }
    }
    *ret_pods = pods;
    return count;
}

static bool fits(const struct placement_node *node, const struct room *used,
                 const struct demand *demand)
{
    struct tt_str extra;
    return room_lacks(&node->all, used, demand->room, &extra) == ROOM_FITS;
}

/* Selects the victims on one node. Returns false if preemption does not help there or needs too
 * many victims. */
static bool try_node(struct placement_node *node, const struct demand *demand,
                     struct preemption *ret_choice, size_t *judged)
{
    struct placement_pod **pods = NULL;
    struct room used;
    size_t count = take_lower(node, demand, &pods, &used);
    bool helps = count > 0 && fits(node, &used, demand);
    *ret_choice = (struct preemption){.node = node};
    *judged += count + 1;
    if (helps) {
        qsort(pods, count, sizeof(struct placement_pod *), by_priority);
    }
    for (size_t i = 0; helps && i < count; i++) {
        room_add(&used, &pods[i]->room);
        if (fits(node, &used, demand)) {
            continue; /* reprieved */
        }
        room_take(&used, &pods[i]->room);
        helps = ret_choice->victim_count < PREEMPT_VICTIMS_MAX;
        if (helps) {
            ret_choice->victims[ret_choice->victim_count++] = pods[i];
        }
    }
    room_fini(&used);
    tt_free(pods);
    return helps && ret_choice->victim_count > 0;
}

static struct cost cost_of(const struct preemption *choice, const struct preempt_guard *guard)
{
    struct cost cost = {.highest = INT64_MIN};
    guard->begin(guard->ctx);
    for (size_t i = 0; i < choice->victim_count; i++) {
        const struct placement_pod *pod = choice->victims[i];
        cost.guarded += guard->is_guarded(guard->ctx, pod);
        cost.highest = pod->priority > cost.highest ? pod->priority : cost.highest;
        cost.sum += (tt_i128)pod->priority - INT32_MIN + 1;
    }
    return cost;
}

static bool is_less(const struct cost *a, const struct cost *b)
{
    if (a->guarded != b->guarded) {
        return a->guarded < b->guarded;
    }
    return a->highest != b->highest ? a->highest < b->highest : a->sum < b->sum;
}

void preempt_choose(const struct placement *placement, const struct demand *demand,
                    const struct preempt_guard *guard, struct preemption *ret_choice,
                    size_t *judged)
{
    struct cost least = {.guarded = SIZE_MAX};
    size_t tried = 0;
    ret_choice->node = NULL;
    for (size_t i = 0; i < placement->node_count && tried < PREEMPT_NODES_MAX; i++) {
        struct preemption choice;
        ++*judged;
        if (!ranking_allows(placement->nodes[i], demand)) {
            continue;
        }
        tried++;
        if (!try_node(placement->nodes[i], demand, &choice, judged)) {
            continue;
        }
        struct cost cost = cost_of(&choice, guard);
        if (ret_choice->node == NULL || is_less(&cost, &least)) {
            least = cost;
            *ret_choice = choice;
        }
    }
}
