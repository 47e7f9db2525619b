/* A few rankings are cached, so that the pods of several Deployments may be interleaved. Scheduling
 * a pod lowers its node in all of them, which each ranking detects when that node reaches the top.
 * A pod with host ports, extended resources or a node-bound volume gets an unshared ranking. */
#include "reconciler/containers/scheduler/ranking.h"

#include "model/kinds/workloads/node_pressure.h"
#include "reconciler/containers/scheduler/affinity.h"
#include "reconciler/containers/scheduler/node_usage.h"
#include "reconciler/containers/scheduler/nominations.h"

enum {
    RANKINGS_MAX = 8,
    NODE_AFFINITY_SCORE = 2000, /* a full node affinity match equals two empty nodes */
};

struct rankings {
    struct ranking kept[RANKINGS_MAX]; /* shared ones serve other pods of the pass */
    size_t next;                       /* the entry to evict next */
};

struct rankings *rankings_new(void)
{
    return TT_NEW(struct rankings);
}

void rankings_free(struct rankings *rankings)
{
    for (size_t i = 0; rankings != NULL && i < RANKINGS_MAX; i++) {
        topology_free(rankings->kept[i].topology);
        tt_free(rankings->kept[i].heap);
    }
    tt_free(rankings);
}

void rankings_begin(struct rankings *rankings)
{
    for (size_t i = 0; i < RANKINGS_MAX; i++) {
        rankings->kept[i].is_shared = false;
    }
}

/* ---- one node ---- */

/* Sums the node's requests and those of nominated pods of at least equal priority. */
static void sum_reserved(const struct ranking *ranking, const struct node_info *node,
                         struct resources *ret_taken)
{
    *ret_taken = (struct resources){.cpu_milli = 0};
    resources_add_relevant(ret_taken, &node->requested, 1, &ranking->requests);
    nominations_add_reserved(node, ranking->self, ret_taken);
    for (const struct tt_list *at = node->nominees.next; at != &node->nominees; at = at->next) {
        const struct pod_info *pod = TT_CONTAINER_OF(at, struct pod_info, nomination);
        if (pod != ranking->self && pod->priority >= ranking->priority) {
            resources_add_relevant(ret_taken, &pod->requests, 1, &ranking->requests);
        }
    }
}

static enum filter_result filter_capacity(struct ranking *ranking, const struct node_info *node)
{
    static const enum filter_result lacks[] = {
        [RESOURCES_FIT] = FITS,
        [RESOURCES_NO_CPU] = NO_CPU,
        [RESOURCES_NO_MEMORY] = NO_MEMORY,
        [RESOURCES_NO_PODS] = NO_POD_SLOT,
        [RESOURCES_NO_EXTRA] = NO_EXTRA,
        [RESOURCES_NO_PORT] = PORT_TAKEN,
    };
    if (node->requested.pods < node->allocatable.pods &&
        sched_cache_slots_left(node, ranking->self->ns) <= 0) {
        return NO_NAMESPACE_SLOT;
    }
    if (tt_list_empty(&node->nominees) && node->nominated == NULL) {
        return lacks[resources_check(&node->allocatable, &node->requested, &ranking->requests,
                                     &ranking->extra)];
    }
    struct resources taken;
    sum_reserved(ranking, node, &taken);
    enum resources_fit lack =
        resources_check(&node->allocatable, &taken, &ranking->requests, &ranking->extra);
    resources_fini(&taken);
    return lacks[lack];
}

static enum filter_result filter_resources(struct ranking *ranking, const struct node_info *node)
{
    enum filter_result result = filter_capacity(ranking, node);
    if (result != FITS || ranking->headroom == NULL) {
        return result;
    }
    const struct basic_amounts requests = basic_amounts_of(&ranking->requests);
    return headroom_allows(ranking->headroom, node, &requests) ? FITS : NO_HEADROOM;
}

static enum filter_result filter_node(const struct node_info *node, const struct tt_view *pod,
                                      const struct affinity *affinity, struct tt_str only)
{
    if (!node->is_ready) {
        return NOT_READY;
    }
    if (node->is_cordoned) {
        return UNSCHEDULABLE;
    }
    if (!tt_node_accepts(node->dedicated, pod->ref.ns)) {
        return DEDICATED;
    }
    if (node->backoff.len > 0 && tt_node_backs_off(node->backoff, pod->ref.ns) &&
        tt_json_get_i64(pod->root, "spec.priority", 0) < TT_CRITICAL_PRIORITY) {
        return BACKS_OFF;
    }
    if (!affinity_tolerates(pod, node->taints)) {
        return TAINTED;
    }
    if (!affinity_allows(affinity, node->view.root)) {
        return NOT_SELECTED;
    }
    if (only.len > 0 && !tt_str_eq_c(only, node->name)) {
        return WITHOUT_VOLUME;
    }
    return FITS;
}

static enum filter_result filter_topology(const struct topology *topology,
                                          const struct node_info *node)
{
    static const enum filter_result lacks[] = {
        [TOPOLOGY_FITS] = FITS,
        [TOPOLOGY_AFFINITY] = AFFINITY_MISMATCH,
        [TOPOLOGY_ANTI_AFFINITY] = ANTI_AFFINITY_MISMATCH,
        [TOPOLOGY_EXISTING_ANTI] = EXISTING_ANTI_AFFINITY,
        [TOPOLOGY_SKEW] = SKEW_EXCEEDED,
        [TOPOLOGY_UNLABELLED] = UNLABELLED,
    };
    return topology != NULL ? lacks[topology_filter(topology, node->index)] : FITS;
}

bool ranking_allows(const struct node_info *node, const struct demand *demand)
{
    struct affinity affinity = affinity_of(demand->pod);
    return filter_node(node, demand->pod, &affinity, demand->node) == FITS &&
           filter_topology(demand->topology, node) == FITS;
}

/* Returns left / whole in thousandths, or 0 if nothing is left. `whole` fits in 64 bits. */
static double share(tt_i128 left, tt_i128 whole)
{
    return left > 0 && whole > 0 ? (double)(int64_t)left * 1000 / (double)(int64_t)whole : 0;
}

/* Scores a feasible node: the thousandths of its scarcer resource that remain after the pod, minus
 * a penalty per existing pod. */
static double score(const struct resources *requests, const struct node_info *node)
{
    const struct resources *all = &node->allocatable;
    const struct resources *used = &node->requested;
    double cpu = share(all->cpu_milli - used->cpu_milli - requests->cpu_milli, all->cpu_milli);
    double memory = share(all->memory - used->memory - requests->memory, all->memory);
    return (cpu < memory ? cpu : memory) - 20 * (double)(int64_t)used->pods;
}

static void count_rejection(struct ranking *ranking, const struct node_info *node,
                            enum filter_result result)
{
    tt_i128 cpu_milli = node->allocatable.cpu_milli - node->requested.cpu_milli;
    tt_i128 memory = node->allocatable.memory - node->requested.memory;
    ranking->rejections[result]++;
    if (result == NO_CPU && cpu_milli > ranking->cpu_milli_free) {
        ranking->cpu_milli_free = cpu_milli;
    } else if (result == NO_MEMORY && memory > ranking->memory_free) {
        ranking->memory_free = memory;
    }
}

/* ---- the heap ---- */

static bool is_better(const struct ranked *a, const struct ranked *b)
{
    return a->score > b->score || (a->score >= b->score && a->node->index < b->node->index);
}

static void sift_down(struct ranking *ranking, size_t at)
{
    struct ranked *heap = ranking->heap;
    const struct ranked moved = heap[at];
    for (size_t child = 2 * at + 1; child < ranking->count; child = 2 * at + 1) {
        if (child + 1 < ranking->count && is_better(&heap[child + 1], &heap[child])) {
            child++;
        }
        if (!is_better(&heap[child], &moved)) {
            break;
        }
        heap[at] = heap[child];
        at = child;
    }
    heap[at] = moved;
}

static void rank_nodes(struct ranking *ranking, const struct sched_cache *cache, struct tt_str only)
{
    if (ranking->heap_size < cache->node_count) {
        ranking->heap_size = cache->node_count;
        ranking->heap = tt_xrealloc(ranking->heap, ranking->heap_size * sizeof *ranking->heap);
    }
    struct affinity affinity = affinity_of(&ranking->pod);
    for (size_t i = 0; i < cache->node_count; i++) {
        struct node_info *node = cache->nodes[i];
        enum filter_result result = filter_node(node, &ranking->pod, &affinity, only);
        result = result == FITS ? filter_resources(ranking, node) : result;
        if (result != FITS) {
            count_rejection(ranking, node, result);
            continue;
        }
        double preference =
            NODE_AFFINITY_SCORE * affinity_score(&affinity, node->view.root) + node->price_score;
        ranking->heap[ranking->count++] =
            (struct ranked){.node = node,
                            .score = score(&ranking->requests, node) + preference,
                            .preference = preference};
    }
    for (size_t i = ranking->count / 2; i-- > 0;) {
        sift_down(ranking, i);
    }
}

/* Returns the top node once its score is current. Pods assumed since the last evaluation may have
 * lowered or filled it. */
static struct node_info *best_of(struct ranking *ranking, size_t *work)
{
    while (ranking->count > 0) {
        struct ranked *first = &ranking->heap[0];
        enum filter_result result = filter_resources(ranking, first->node);
        double now =
            result == FITS ? score(&ranking->requests, first->node) + first->preference : 0;
        ++*work;
        if (result == FITS && now >= first->score) {
            return first->node;
        }
        if (result == FITS) {
            first->score = now;
        } else {
            count_rejection(ranking, first->node, result);
            *first = ranking->heap[--ranking->count];
        }
        sift_down(ranking, 0);
    }
    return NULL;
}

/* Returns the best node for a pod with inter-pod terms, by evaluating every node with enough
 * resources. */
static struct node_info *best_with_topology(struct ranking *ranking, size_t *work)
{
    struct ranked best = {.node = NULL};
    *work += ranking->count;
    topology_count(ranking->topology);
    memset(&ranking->rejections[AFFINITY_MISMATCH], 0,
           (FILTER_RESULTS - AFFINITY_MISMATCH) * sizeof *ranking->rejections);
    for (size_t i = ranking->count; i-- > 0;) {
        struct ranked *at = &ranking->heap[i];
        enum filter_result result = filter_resources(ranking, at->node);
        if (result != FITS) { /* permanent: free resources only shrink */
            count_rejection(ranking, at->node, result);
            *at = ranking->heap[--ranking->count];
            continue;
        }
        result = filter_topology(ranking->topology, at->node);
        if (result != FITS) {
            count_rejection(ranking, at->node, result);
            continue;
        }
        at->score = score(&ranking->requests, at->node) + at->preference +
                    topology_score(ranking->topology, at->node->index);
        if (best.node == NULL || is_better(at, &best)) {
            best = *at;
        }
    }
    return best.node;
}

/* ---- pods with the same requirements ---- */

/* Reports whether the ranking's topology is valid for this pod. It is not once further
 * anti-affinity terms match the pod. */
static bool has_same_topology(const struct ranking *ranking, const struct demand *demand)
{
    const struct counted_pod *counted = &demand->self->counted;
    if (ranking->topology == NULL || !topology_applies(counted)) {
        return ranking->topology == NULL && !topology_applies(counted);
    }
    return ranking->self->counted.cohort == counted->cohort &&
           ranking->anti_affinity_count == counted->cohort->anti_affinity_count &&
           tt_view_has_same(&ranking->pod, demand->pod, "spec.topologySpreadConstraints");
}

static bool serves(const struct ranking *ranking, const struct demand *demand)
{
    return ranking->is_shared && ranking->requests.cpu_milli == demand->requests->cpu_milli &&
           ranking->requests.memory == demand->requests->memory &&
           has_same_topology(ranking, demand) && ranking->priority == demand->self->priority &&
           tt_str_eq(ranking->self->ns, demand->self->ns) &&
           tt_view_has_same(&ranking->pod, demand->pod, "spec.nodeSelector") &&
           tt_view_has_same(&ranking->pod, demand->pod, "spec.affinity") &&
           tt_view_has_same(&ranking->pod, demand->pod, "spec.tolerations");
}

static struct ranking *find(struct rankings *rankings, const struct demand *demand)
{
    for (size_t i = 0; i < RANKINGS_MAX; i++) {
        if (serves(&rankings->kept[i], demand)) {
            return &rankings->kept[i];
        }
    }
    return NULL;
}

struct node_info *rankings_choose(struct rankings *rankings, const struct sched_cache *cache,
                                  const struct demand *demand, const struct ranking **ret_ranking,
                                  size_t *work)
{
    const struct resources *requests = demand->requests;
    bool is_shared = demand->node.len == 0 && requests->packed == NULL && requests->ports == NULL &&
                     demand->self->nominee == NULL && !nominations_is_active(cache, demand->self);
    struct ranking *ranking = is_shared ? find(rankings, demand) : NULL;
    if (ranking == NULL) {
        const struct counted_pod *counted = &demand->self->counted;
        ranking = &rankings->kept[rankings->next++ % RANKINGS_MAX];
        topology_free(ranking->topology);
        *ranking = (struct ranking){.pod = *demand->pod,
                                    .requests = *requests,
                                    .priority = demand->self->priority,
                                    .self = demand->self,
                                    .is_shared = is_shared,
                                    .heap = ranking->heap,
                                    .heap_size = ranking->heap_size};
        if (topology_applies(counted)) {
            ranking->topology = topology_new(cache, demand->pod, counted);
            ranking->anti_affinity_count = counted->cohort->anti_affinity_count;
            *work += cache->node_count;
        }
        rank_nodes(ranking, cache, demand->node);
        *work += cache->node_count;
    }
    ranking->headroom = demand->headroom; /* not for rank_nodes: usually the top node passes */
    *ret_ranking = ranking;
    return ranking->topology != NULL ? best_with_topology(ranking, work) : best_of(ranking, work);
}
