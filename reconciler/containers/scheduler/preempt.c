/* For each node, remove all lower-priority pods and check whether the pod fits. Then add them back
 * one by one; each that no longer fits is a victim. */
#include "reconciler/containers/scheduler/preempt.h"

#include <stdlib.h>

#include "reconciler/containers/scheduler/nominations.h"
#include "reconciler/containers/scheduler/victim.h"

enum { NAMESPACES_MAX = 1 << 22 }; /* as many as the cache has pods */

struct cost {
    bool is_slow;      /* a tenant could otherwise lure the pod into waiting for a trusted one */
    size_t violations; /* victims that violate a budget */
    int64_t highest;   /* highest victim priority */
    tt_i128 sum;       /* of priorities, offset so that each victim adds cost */
};

/* The simulated state of one node. */
struct trial {
    const struct tt_pass *pass;  /* borrowed */
    const struct demand *demand; /* borrowed */
    struct preemption *choice;   /* borrowed; names the node */
    struct resources used;
    int64_t own_terminating; /* removed pods of the preemptor's namespace that are no candidates */
    /* Owned; a namespace beyond its pod slots to the number (intptr_t) of its removed pods. */
    struct tt_map *removed;
};

/* Orders pods for the reprieve: running before terminating, then by descending priority. */
static int by_priority(const void *left, const void *right)
{
    const struct pod_info *const *a = left, *const *b = right;
    if ((*a)->is_deleting != (*b)->is_deleting) {
        return (*a)->is_deleting ? 1 : -1;
    }
    if ((*a)->priority != (*b)->priority) {
        return (*a)->priority > (*b)->priority ? -1 : 1;
    }
    /* A DaemonSet pod cannot move. Owners can be forged, so this holds only within a namespace. */
    if ((*a)->is_daemon != (*b)->is_daemon && tt_str_eq((*a)->ns, (*b)->ns)) {
        return (*a)->is_daemon ? -1 : 1;
    }
    return tt_str_cmp((*a)->key, (*b)->key);
}

/* Reports whether trusted lower-priority pods are terminating on the pod's nominated node. */
static bool is_pending(const struct tt_pass *pass, const struct pod_info *pod)
{
    const struct node_info *node = pod->nominee;
    const struct tt_list *at = node != NULL ? node->pods.next : NULL;
    while (at != NULL && at != &node->pods) {
        const struct pod_info *other = TT_CONTAINER_OF(at, struct pod_info, on_node);
        if (other->is_deleting && other->priority < pod->priority &&
            !victim_is_untrusted(pass, other, pod->ns)) {
            return true;
        }
        at = at->next;
    }
    return false;
}

static bool is_untrusted(const struct trial *trial, const struct pod_info *pod)
{
    return victim_is_untrusted(trial->pass, pod, trial->demand->self->ns);
}

static bool is_preemptible(const struct trial *trial, const struct pod_info *pod)
{
    const struct demand *demand = trial->demand;
    return pod->priority < demand->self->priority &&
           (!pod->is_daemon || is_untrusted(trial, pod)) &&
           (demand->topology == NULL || !topology_needs(demand->topology, &pod->counted));
}

/* Removes a pod from the trial's usage (sign -1), or adds it back (sign 1). As in node->requested,
 * the pods beyond the slots of their namespace take no slot. */
static void adjust(struct trial *trial, const struct pod_info *pod, int sign)
{
    int64_t excess = -sched_cache_slots_left(trial->choice->node, pod->ns);
    resources_add_relevant(&trial->used, &pod->requests, sign, trial->demand->requests);
    if (excess <= 0) {
        return;
    }
    if (trial->removed == NULL) {
        trial->removed = tt_map_new(NAMESPACES_MAX, NULL);
    }
    intptr_t before = (intptr_t)tt_map_get(trial->removed, pod->ns), after = before - sign;
    if (after == 0) {
        (void)tt_map_remove(trial->removed, pod->ns); /* a map cannot store NULL */
    } else {
        TT_IGNORE(tt_map_set(trial->removed, pod->ns, (void *)after, NULL)); /* has room for all */
    }
    if (before <= excess && after <= excess) {
        trial->used.pods -= sign * pod->requests.pods;
    }
}

/* Returns the node's potential victims in an array that the caller frees. Sets trial->used to the
 * node's usage without them and without terminating lower-priority pods, plus the nominated pods of
 * at least equal priority. */
static size_t list_candidates(struct trial *trial, struct pod_info ***ret_pods)
{
    const struct node_info *node = trial->choice->node;
    const struct demand *demand = trial->demand;
    size_t count = 0, capacity = 0;
    struct pod_info **pods = NULL;
    resources_add_relevant(&trial->used, &node->requested, 1, demand->requests);
    nominations_add_reserved(node, demand->self, &trial->used);
    for (struct tt_list *at = node->pods.next; at != &node->pods; at = at->next) {
        struct pod_info *pod = TT_CONTAINER_OF(at, struct pod_info, on_node);
        if (!is_preemptible(trial, pod)) {
            continue;
        }
        adjust(trial, pod, -1);
        if (pod->is_deleting && !is_untrusted(trial, pod)) {
            trial->own_terminating += tt_str_eq(pod->ns, demand->self->ns);
            trial->choice->has_slow |= !victim_ends_soon(trial->pass, pod);
            continue;
        }
        if (pod->is_deleting && victim_ends_soon(trial->pass, pod)) {
            trial->choice->has_untrusted = true;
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
            resources_add_relevant(&trial->used, &pod->requests, 1, demand->requests);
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

/* Selects the victims on one node. Returns false if preemption does not help there. A node on which
 * untrusted pods terminate qualifies without victims, because it needs a reservation. */
static bool try_node(const struct tt_pass *pass, struct node_info *node,
                     const struct demand *demand, struct preemption *ret_choice, size_t *work)
{
    struct pod_info **pods = NULL;
    struct trial trial = {.pass = pass, .demand = demand, .choice = ret_choice};
    *ret_choice = (struct preemption){.node = node};
    size_t count = list_candidates(&trial, &pods);
    int64_t slots = slots_without(node, demand->self->ns, pods, count) + trial.own_terminating;
    bool helps =
        (count > 0 || ret_choice->has_untrusted) && slots > 0 && fits(node, &trial.used, demand);
    *work += count + 1;
    if (helps && count > 0) {
        qsort(pods, count, sizeof(struct pod_info *), by_priority);
    }
    for (size_t i = 0; helps && i < count; i++) {
        adjust(&trial, pods[i], 1);
        bool is_own = tt_str_eq(pods[i]->ns, demand->self->ns);
        if (slots - is_own > 0 && fits(node, &trial.used, demand)) {
            slots -= is_own;
            continue; /* reprieved */
        }
        adjust(&trial, pods[i], -1);
        ret_choice->has_untrusted = ret_choice->has_untrusted || is_untrusted(&trial, pods[i]);
        if (ret_choice->victim_count < PREEMPT_VICTIMS_MAX) {
            ret_choice->victims[ret_choice->victim_count++] = pods[i];
        } else {
            ret_choice->deferred_count++;
        }
    }
    resources_fini(&trial.used);
    tt_map_free(trial.removed);
    tt_free(pods);
    return helps && (ret_choice->victim_count > 0 || ret_choice->has_untrusted);
}

static struct cost cost_of(const struct preemption *choice, const struct preempt_guard *guard)
{
    struct cost cost = {.is_slow = choice->has_untrusted && choice->has_slow, .highest = INT64_MIN};
    guard->begin(guard->ctx);
    for (size_t i = 0; i < choice->victim_count; i++) {
        const struct pod_info *pod = choice->victims[i];
        cost.violations += !pod->is_deleting && guard->violates_budget(guard->ctx, pod);
        cost.highest = pod->priority > cost.highest ? pod->priority : cost.highest;
        cost.sum += (tt_i128)pod->priority - INT32_MIN + 1;
    }
    cost.sum += (tt_i128)choice->deferred_count * ((tt_i128)cost.highest - INT32_MIN + 1);
    return cost;
}

static bool is_less(const struct cost *a, const struct cost *b)
{
    if (a->is_slow != b->is_slow) {
        return b->is_slow;
    }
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
    struct node_info *nominee = demand->self->nominee;
    if (nominee != NULL && nominee->arena != NULL && ranking_allows(nominee, demand) &&
        try_node(guard->pass, nominee, demand, ret_choice, work) && ret_choice->has_untrusted) {
        return; /* a tenant must not lure the pod away from its reservation */
    }
    *ret_choice = (struct preemption){.node = NULL};
    if (is_pending(guard->pass, demand->self)) {
        ret_choice->node = nominee;
        return;
    }
    for (size_t i = 0; i < cache->node_count && tried < PREEMPT_NODES_MAX; i++) {
        struct preemption choice;
        ++*work;
        if (!ranking_allows(cache->nodes[i], demand)) {
            continue;
        }
        tried++;
        if (!try_node(guard->pass, cache->nodes[i], demand, &choice, work) ||
            (demand->headroom != NULL &&
             !headroom_allows_preemption(demand->headroom, choice.node, demand->self,
                                         choice.victims, choice.victim_count))) {
            continue;
        }
        struct cost cost = cost_of(&choice, guard);
        if (ret_choice->node == NULL || is_less(&cost, &least)) {
            least = cost;
            *ret_choice = choice;
        }
    }
}

/* Removes terminating pods of lower priority from the trial: the trusted ones, or the overdue
 * untrusted ones. Other untrusted pods stay, or a tenant could keep offering a later one. */
static void remove_terminating(struct trial *trial, bool is_trusted)
{
    const struct tt_list *all = &trial->choice->node->pods;
    for (const struct tt_list *at = all->next; at != all; at = at->next) {
        struct pod_info *pod = TT_CONTAINER_OF(at, struct pod_info, on_node);
        if (is_trusted ? pod->is_deleting && is_preemptible(trial, pod) && !is_untrusted(trial, pod)
                       : victim_update_overdue(trial->pass, pod, trial->demand->self)) {
            adjust(trial, pod, -1);
        }
    }
}

int preempt_remove_overdue(struct tt_pass *pass, const struct pod_info *preemptor,
                           struct tt_err *err)
{
    struct node_info *node = preemptor->nominee;
    struct resources requests = {0};
    const struct demand demand = {.requests = &requests, .self = preemptor};
    struct preemption choice = {.node = node};
    struct trial trial = {.pass = pass, .demand = &demand, .choice = &choice};
    int r = TT_OK;
    for (const struct tt_list *at = node->nominees.next; at != &node->nominees; at = at->next) {
        const struct pod_info *pod = TT_CONTAINER_OF(at, struct pod_info, nomination);
        resources_add(&requests, &pod->requests);
    }
    resources_add_relevant(&trial.used, &node->requested, 1, &requests);
    remove_terminating(&trial, false);
    if (!fits(node, &trial.used, &demand)) { /* only then, because a trusted pod can take long */
        remove_terminating(&trial, true);
    }
    for (struct tt_list *at = node->pods.next; r == TT_OK && at != &node->pods; at = at->next) {
        struct pod_info *pod = TT_CONTAINER_OF(at, struct pod_info, on_node);
        if (victim_update_overdue(pass, pod, preemptor)) {
            adjust(&trial, pod, 1);
            if (!fits(node, &trial.used, &demand)) {
                adjust(&trial, pod, -1);
                r = victim_remove_overdue(pass, pod, err);
            }
        }
    }
    resources_fini(&requests);
    resources_fini(&trial.used);
    tt_map_free(trial.removed);
    return r;
}
