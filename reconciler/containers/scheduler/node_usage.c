/* A namespace has an entry in node->namespaces while it has pods on the node. */
#include "reconciler/containers/scheduler/node_usage.h"

#include "model/kinds/core/pod_slots.h"

struct namespace_sum {
    int64_t pod_count;
    struct basic_amounts ordinary;
};

static int64_t namespace_slots(const struct node_info *node)
{
    return tt_pod_slots_per_namespace(
        node->allocatable.pods < INT32_MAX ? (int64_t)node->allocatable.pods : INT32_MAX);
}

static int64_t pod_count_of(const struct node_info *node, struct tt_str ns)
{
    const struct namespace_sum *sum = tt_map_get(node->namespaces, ns);
    return sum != NULL ? sum->pod_count : 0;
}

int64_t sched_cache_slots_left(const struct node_info *node, struct tt_str ns)
{
    int64_t slots = namespace_slots(node);
    return slots -
           (node->requested.pods < slots ? (int64_t)node->requested.pods : pod_count_of(node, ns));
}

struct basic_amounts basic_amounts_of(const struct resources *res)
{
    return (struct basic_amounts){{
        [BASIC_CPU] = res->cpu_milli,
        [BASIC_MEMORY] = res->memory,
        [BASIC_STORAGE] = resources_amount(res, TT_STR("ephemeral-storage")),
        [BASIC_PODS] = res->pods,
    }};
}

void basic_amounts_add(struct basic_amounts *sum, const struct resources *res)
{
    const struct basic_amounts part = basic_amounts_of(res);
    for (size_t i = 0; i < BASIC_RESOURCES; i++) {
        sum->of[i] += part.of[i];
    }
}

/* Adds the pod to (sign 1) or subtracts it from (sign -1) its namespace and node->ordinary. */
static void count_pod(struct node_info *node, const struct pod_info *pod, int sign)
{
    const struct basic_amounts requests = basic_amounts_of(&pod->requests);
    struct namespace_sum *sum = tt_map_get(node->namespaces, pod->ns);
    if (sum == NULL) {
        sum = TT_NEW(struct namespace_sum);
        int r = tt_map_set(node->namespaces, pod->ns, sum, NULL);
        TT_ASSERT(r == TT_OK); /* there are no more namespaces than pods */
    }
    for (size_t i = 0; pod->priority >= 0 && i < BASIC_RESOURCES; i++) {
        sum->ordinary.of[i] += sign * requests.of[i];
        node->ordinary.of[i] += sign * requests.of[i];
    }
    sum->pod_count += sign;
    TT_ASSERT(sum->pod_count >= 0);
    if (sum->pod_count == 0) {
        (void)tt_map_remove(node->namespaces, pod->ns); /* always present */
    }
}

void node_usage_add(struct node_info *node, const struct pod_info *pod)
{
    count_pod(node, pod, 1);
    node->pod_count++;
    resources_add(&node->requested, &pod->requests);
    node->requested.pods -= sched_cache_slots_left(node, pod->ns) < 0 ? pod->requests.pods : 0;
}

void node_usage_subtract(struct node_info *node, const struct pod_info *pod)
{
    node->requested.pods += sched_cache_slots_left(node, pod->ns) < 0 ? pod->requests.pods : 0;
    resources_subtract(&node->requested, &pod->requests);
    count_pod(node, pod, -1);
    node->pod_count--;
}

void node_usage_recount_slots(struct node_info *node)
{
    int64_t slots = namespace_slots(node);
    struct tt_str ns;
    void *value;
    node->requested.pods = 0;
    for (size_t at = 0; tt_map_next(node->namespaces, &at, &ns, &value);) {
        const struct namespace_sum *sum = value;
        node->requested.pods += sum->pod_count < slots ? sum->pod_count : slots;
    }
}

void node_usage_restore_extras(struct node_info *node)
{
    for (struct tt_list *at = node->pods.next; node->dedicated.len == 0 && at != &node->pods;
         at = at->next) {
        struct pod_info *pod = TT_CONTAINER_OF(at, struct pod_info, on_node);
        resources_restore_extras(&pod->requests, &node->allocatable, &node->requested,
                                 node->pod_count);
    }
}

struct basic_amounts node_usage_of(const struct node_info *node, struct tt_str ns)
{
    const struct namespace_sum *sum = tt_map_get(node->namespaces, ns);
    return sum != NULL ? sum->ordinary : (struct basic_amounts){0};
}

bool pod_info_is_expired(const struct pod_info *pod, uint64_t now_ms)
{
    return pod->deletion_ms != 0 && pod->deletion_ms <= now_ms;
}

struct basic_amounts node_usage_stranded(const struct node_info *node, struct tt_str ns,
                                         uint64_t now_ms)
{
    struct basic_amounts sum = {0};
    if (node->is_ready || pod_count_of(node, ns) == 0) {
        return sum;
    }
    for (const struct tt_list *at = node->pods.next; at != &node->pods; at = at->next) {
        const struct pod_info *pod = TT_CONTAINER_OF(at, struct pod_info, on_node);
        if (pod_info_is_expired(pod, now_ms) && pod->priority >= 0 && tt_str_eq(pod->ns, ns)) {
            basic_amounts_add(&sum, &pod->requests);
        }
    }
    return sum;
}
