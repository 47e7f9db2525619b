/* A few rankings are cached, so that the pods of several Deployments may be interleaved. Scheduling
 * a pod lowers its node in all of them, which each ranking detects when that node reaches the top.
 * A pod with host ports, extended resources or a node-bound volume gets an unshared ranking. */
#include "reconciler/containers/scheduler/ranking.h"

#include "reconciler/containers/scheduler/affinity.h"

enum {
    RANKINGS_MAX = 8,
    NODE_WISH = 2000, /* a full node affinity match equals two empty nodes */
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
static void room_taken(const struct ranking *ranking, const struct placement_node *node,
                       struct room *ret_taken)
{
    *ret_taken = (struct room){.cpu_milli = 0};
    room_add(ret_taken, &node->used);
    for (const struct tt_list *at = node->nominees.next; at != &node->nominees; at = at->next) {
        const struct placement_pod *pod = TT_CONTAINER_OF(at, struct placement_pod, nomination);
        if (pod != ranking->self && pod->priority >= ranking->priority) {
            room_add(ret_taken, &pod->room);
        }
    }
}

static enum refusal judge_room(struct ranking *ranking, const struct placement_node *node)
{
    static const enum refusal lacks[] = {
        [ROOM_FITS] = FITS,        [ROOM_CPU] = NO_CPU,     [ROOM_MEMORY] = NO_MEMORY,
        [ROOM_PODS] = NO_POD_SLOT, [ROOM_EXTRA] = NO_EXTRA, [ROOM_PORT] = PORT_TAKEN,
    };
    if (tt_list_empty(&node->nominees)) {
        return lacks[room_lacks(&node->all, &node->used, &ranking->room, &ranking->extra)];
    }
    struct room taken;
    room_taken(ranking, node, &taken);
    enum room_lack lack = room_lacks(&node->all, &taken, &ranking->room, &ranking->extra);
    room_fini(&taken);
    return lacks[lack];
}

static enum refusal judge_node(const struct placement_node *node, const struct tt_view *pod,
                               const struct affinity *affinity, struct tt_str only)
{
    if (!node->is_ready) {
        return NOT_READY;
    }
    if (node->is_closed) {
        return UNSCHEDULABLE;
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

static enum refusal judge_topology(const struct topology *topology,
                                   const struct placement_node *node)
{
    static const enum refusal lacks[] = {
        [TOPOLOGY_FITS] = FITS,         [TOPOLOGY_TOO_FAR] = TOO_FAR,
        [TOPOLOGY_TOO_NEAR] = TOO_NEAR, [TOPOLOGY_REFUSED] = UNWELCOME,
        [TOPOLOGY_UNEVEN] = UNEVEN,     [TOPOLOGY_UNLABELLED] = UNLABELLED,
    };
    return topology != NULL ? lacks[topology_judge(topology, node->index)] : FITS;
}

bool ranking_allows(const struct placement_node *node, const struct demand *demand)
{
    struct affinity affinity = affinity_of(demand->pod);
    return judge_node(node, demand->pod, &affinity, demand->node) == FITS &&
           judge_topology(demand->topology, node) == FITS;
}

/* Returns left / whole in thousandths. The pod fits, so both values fit in 64 bits. */
static double share(tt_i128 left, tt_i128 whole)
{
    return whole > 0 ? (double)(int64_t)left * 1000 / (double)(int64_t)whole : 0;
}

/* Scores a feasible node: the thousandths of its scarcer resource that remain after the pod, minus
 * a penalty per existing pod. */
static double score(const struct room *wanted, const struct placement_node *node)
{
    const struct room *all = &node->all;
    const struct room *used = &node->used;
    double cpu = share(all->cpu_milli - used->cpu_milli - wanted->cpu_milli, all->cpu_milli);
    double memory = share(all->memory - used->memory - wanted->memory, all->memory);
    return (cpu < memory ? cpu : memory) - 20 * (double)(int64_t)used->pods;
}

static void count_refusal(struct ranking *ranking, const struct placement_node *node,
                          enum refusal refusal)
{
    tt_i128 cpu_milli = node->all.cpu_milli - node->used.cpu_milli;
    tt_i128 memory = node->all.memory - node->used.memory;
    ranking->refusals[refusal]++;
    if (refusal == NO_CPU && cpu_milli > ranking->cpu_milli_free) {
        ranking->cpu_milli_free = cpu_milli;
    } else if (refusal == NO_MEMORY && memory > ranking->memory_free) {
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

static void judge_all(struct ranking *ranking, const struct placement *placement,
                      struct tt_str only)
{
    if (ranking->heap_size < placement->node_count) {
        ranking->heap_size = placement->node_count;
        ranking->heap = tt_xrealloc(ranking->heap, ranking->heap_size * sizeof *ranking->heap);
    }
    struct affinity affinity = affinity_of(&ranking->pod);
    for (size_t i = 0; i < placement->node_count; i++) {
        struct placement_node *node = placement->nodes[i];
        enum refusal refusal = judge_node(node, &ranking->pod, &affinity, only);
        refusal = refusal == FITS ? judge_room(ranking, node) : refusal;
        if (refusal != FITS) {
            count_refusal(ranking, node, refusal);
            continue;
        }
        double wish = NODE_WISH * affinity_wish(&affinity, node->view.root);
        ranking->heap[ranking->count++] = (struct ranked){
            .node = node, .score = score(&ranking->room, node) + wish, .wish = wish};
    }
    for (size_t i = ranking->count / 2; i-- > 0;) {
        sift_down(ranking, i);
    }
}

/* Returns the top node once its score is current. Pods assumed since the last evaluation may have
 * lowered or filled it. */
static struct placement_node *best_of(struct ranking *ranking, size_t *judged)
{
    while (ranking->count > 0) {
        struct ranked *first = &ranking->heap[0];
        enum refusal refusal = judge_room(ranking, first->node);
        double now = refusal == FITS ? score(&ranking->room, first->node) + first->wish : 0;
        ++*judged;
        if (refusal == FITS && now >= first->score) {
            return first->node;
        }
        if (refusal == FITS) {
            first->score = now;
        } else {
            count_refusal(ranking, first->node, refusal);
            *first = ranking->heap[--ranking->count];
        }
        sift_down(ranking, 0);
    }
    return NULL;
}

/* Returns the best node for a pod with inter-pod terms, by evaluating every node with enough
 * resources. */
static struct placement_node *best_among_others(struct ranking *ranking, size_t *judged)
{
    struct ranked best = {.node = NULL};
    *judged += ranking->count;
    topology_count(ranking->topology);
    memset(&ranking->refusals[TOO_FAR], 0, (REFUSALS - TOO_FAR) * sizeof *ranking->refusals);
    for (size_t i = ranking->count; i-- > 0;) {
        struct ranked *at = &ranking->heap[i];
        enum refusal refusal = judge_room(ranking, at->node);
        if (refusal != FITS) { /* permanent: free resources only shrink */
            count_refusal(ranking, at->node, refusal);
            *at = ranking->heap[--ranking->count];
            continue;
        }
        refusal = judge_topology(ranking->topology, at->node);
        if (refusal != FITS) {
            count_refusal(ranking, at->node, refusal);
            continue;
        }
        at->score = score(&ranking->room, at->node) + at->wish +
                    topology_wish(ranking->topology, at->node->index);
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
    const struct resident *resident = &demand->self->resident;
    if (ranking->topology == NULL || !topology_matters(resident)) {
        return ranking->topology == NULL && !topology_matters(resident);
    }
    return ranking->self->resident.cohort == resident->cohort &&
           ranking->refuser_count == resident->cohort->refuser_count &&
           tt_view_has_same(&ranking->pod, demand->pod, "spec.topologySpreadConstraints");
}

static bool serves(const struct ranking *ranking, const struct demand *demand)
{
    return ranking->is_shared && ranking->room.cpu_milli == demand->room->cpu_milli &&
           ranking->room.memory == demand->room->memory && has_same_topology(ranking, demand) &&
           ranking->priority == demand->self->priority &&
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

struct placement_node *rankings_choose(struct rankings *rankings, const struct placement *placement,
                                       const struct demand *demand,
                                       const struct ranking **ret_ranking, size_t *judged)
{
    const struct room *room = demand->room;
    bool is_shared = demand->node.len == 0 && room->extras == NULL && room->ports == NULL &&
                     demand->self->nominee == NULL;
    struct ranking *ranking = is_shared ? find(rankings, demand) : NULL;
    if (ranking == NULL) {
        const struct resident *resident = &demand->self->resident;
        ranking = &rankings->kept[rankings->next++ % RANKINGS_MAX];
        topology_free(ranking->topology);
        *ranking = (struct ranking){.pod = *demand->pod,
                                    .room = *room,
                                    .priority = demand->self->priority,
                                    .self = demand->self,
                                    .is_shared = is_shared,
                                    .heap = ranking->heap,
                                    .heap_size = ranking->heap_size};
        if (topology_matters(resident)) {
            ranking->topology = topology_new(placement, demand->pod, resident);
            ranking->refuser_count = resident->cohort->refuser_count;
            *judged += placement->node_count;
        }
        judge_all(ranking, placement, demand->node);
        *judged += placement->node_count;
    }
    *ret_ranking = ranking;
    return ranking->topology != NULL ? best_among_others(ranking, judged)
                                     : best_of(ranking, judged);
}
