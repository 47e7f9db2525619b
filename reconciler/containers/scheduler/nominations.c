/* Refers to pods by key and to nodes by name, because the cache replaces a pod's entry at each
 * update, and has no entry for a node that has not registered. */
#include "reconciler/containers/scheduler/nominations.h"

enum {
    ENTRIES_MAX = 1 << 22, /* as many as the cache has pods */
    IDLE_PASSES_MAX = 10,  /* of the autoscaler; a tenant must not save nominations for later */
    TTL_MS = 5000,         /* covers a ready node's remaining labels and taints */
};

struct nominations {
    struct tt_map *pods;  /* owned; store key to struct nomination */
    struct tt_map *nodes; /* owned; name to struct nominated_node */
    uint64_t last_sequence;
};
struct nominated_node {
    const struct sched_cache *cache; /* borrowed */
    struct tt_str name;              /* borrowed from the map */
    struct tt_list pods;             /* of struct nomination, oldest first */
    uint64_t expiry_ms;              /* monotonic; 0: the node has not been ready */
};
struct nomination {
    struct tt_list link;
    struct tt_str key;           /* borrowed from the map */
    struct nominated_node *node; /* NULL: not nominated */
    struct resources requests;   /* at the time of the nomination */
    uint64_t sequence;
    int failure_count;
    int idle_passes; /* since the autoscaler last confirmed it */
};

static void free_nomination(void *value)
{
    struct nomination *nomination = value;
    tt_list_remove(&nomination->link);
    resources_fini(&nomination->requests);
    tt_free(nomination);
}

struct nominations *nominations_new(void)
{
    struct nominations *nominations = TT_NEW(struct nominations);
    nominations->pods = tt_map_new(ENTRIES_MAX, free_nomination);
    nominations->nodes = tt_map_new(ENTRIES_MAX, tt_free);
    return nominations;
}

void nominations_free(struct nominations *nominations)
{
    tt_map_free(nominations->pods);
    tt_map_free(nominations->nodes);
    tt_free(nominations);
}

/* Reports whether the pod requests no more than it did. A tenant can resize or replace it. */
static bool covers(const struct nomination *nomination, const struct pod_info *pod)
{
    const struct resources none = {0};
    struct tt_str extra;
    return resources_check(&nomination->requests, &none, &pod->requests, &extra) == RESOURCES_FIT;
}

struct nomination_state nominations_get(const struct sched_cache *cache, const struct pod_info *pod)
{
    const struct nomination *found = tt_map_get(cache->nominations->pods, pod->key);
    struct nomination_state state = {UINT64_MAX, TT_STR(""), 0};
    if (found != NULL && found->node != NULL && covers(found, pod)) {
        /* A pod that does not use its ready node must not take the node of a later pod. */
        state.sequence = found->node->expiry_ms == 0 ? found->sequence : UINT64_MAX;
        state.node = found->node->name;
        state.failure_count = found->failure_count;
    }
    return state;
}

static void attach(struct nomination *nomination, struct nominated_node *node)
{
    struct tt_list *before = node->pods.prev;
    while (before != &node->pods &&
           TT_CONTAINER_OF(before, struct nomination, link)->sequence > nomination->sequence) {
        before = before->prev;
    }
    tt_list_push_back(before->next, &nomination->link);
    nomination->node = node;
}

static void detach(struct nomination *nomination)
{
    nomination->failure_count += nomination->node != NULL && nomination->node->expiry_ms > 0;
    nomination->node = NULL;
    tt_list_remove(&nomination->link);
    resources_fini(&nomination->requests);
}

static struct node_info *find_ready(const struct sched_cache *cache, struct tt_str name)
{
    struct node_info *node = tt_map_get(cache->nodes_by_name, name);
    return node != NULL && node->arena != NULL && node->is_ready ? node : NULL;
}

/* Adds a zeroed value to a map that has room for it, and returns the value. */
static void *insert(struct tt_map *map, struct tt_str key, size_t size)
{
    void *value = tt_xcalloc(1, size);
    int r = tt_map_set(map, key, value, NULL);
    TT_ASSERT(r == TT_OK);
    return value;
}

void nominations_set(struct sched_cache *cache, const struct pod_info *pod, struct tt_str name)
{
    struct nominations *all = cache->nominations;
    struct nominated_node *node = tt_map_get(all->nodes, name);
    struct nomination *nomination = tt_map_get(all->pods, pod->key);
    if (find_ready(cache, name) != NULL ||
        tt_map_count(all->pods) + tt_map_count(all->nodes) >= ENTRIES_MAX) {
        return;
    }
    if (node == NULL) {
        node = insert(all->nodes, name, sizeof *node);
        node->cache = cache;
        node->name = tt_map_key(all->nodes, name);
        tt_list_init(&node->pods);
    }
    if (nomination == NULL) {
        nomination = insert(all->pods, pod->key, sizeof *nomination);
        nomination->key = tt_map_key(all->pods, pod->key);
        tt_list_init(&nomination->link);
    }
    nomination->idle_passes = 0;
    if (nomination->node != node || !covers(nomination, pod)) {
        struct nomination_state old = nominations_get(cache, pod);
        detach(nomination);
        nomination->sequence =
            old.node.len == 0 && old.sequence != UINT64_MAX ? old.sequence : ++all->last_sequence;
        resources_add(&nomination->requests, &pod->requests);
        attach(nomination, node);
    }
}

void nominations_cancel(struct sched_cache *cache, const struct pod_info *pod)
{
    struct nomination *nomination = tt_map_get(cache->nominations->pods, pod->key);
    if (nomination != NULL && nomination->node != NULL &&
        find_ready(cache, nomination->node->name) == NULL) {
        detach(nomination);
    }
}

/* Reports whether the pod exists without a committed binding. */
static bool is_unbound(const struct sched_cache *cache, struct tt_str key)
{
    const struct pod_info *pod = tt_map_get(cache->pods_by_key, key);
    return pod != NULL && (pod->node == NULL || !tt_list_empty(&pod->link));
}

bool nominations_await(const struct sched_cache *cache, struct tt_str name)
{
    const struct nominated_node *node = tt_map_get(cache->nominations->nodes, name);
    if (node == NULL) {
        return false;
    }
    for (const struct tt_list *at = node->pods.next; at != &node->pods; at = at->next) {
        if (is_unbound(cache, TT_CONTAINER_OF(at, struct nomination, link)->key)) {
            return true;
        }
    }
    return false;
}

void nominations_prune(struct sched_cache *cache)
{
    struct tt_str key;
    void *value;
    for (size_t at = 0; tt_map_next(cache->nominations->pods, &at, &key, &value);) {
        struct nomination *nomination = value;
        if (!is_unbound(cache, key)) {
            (void)tt_map_remove(cache->nominations->pods, key); /* present */
        } else if (nomination->node != NULL && nomination->node->expiry_ms == 0 &&
                   ++nomination->idle_passes > IDLE_PASSES_MAX) {
            detach(nomination);
        }
    }
}

static void remove_node(struct sched_cache *cache, struct nominated_node *node)
{
    struct node_info *info = tt_map_get(cache->nodes_by_name, node->name);
    while (!tt_list_empty(&node->pods)) {
        detach(TT_CONTAINER_OF(node->pods.next, struct nomination, link));
    }
    if (info != NULL && info->nominated != NULL) {
        info->nominated = NULL;
        (void)sched_cache_retry_all(cache); /* the current pass attempts the pods */
    }
    (void)tt_map_remove(cache->nominations->nodes, node->name); /* present */
}

void nominations_update(struct sched_cache *cache, struct tt_pass *pass)
{
    struct tt_str name;
    void *value;
    for (size_t at = 0; tt_map_next(cache->nominations->nodes, &at, &name, &value);) {
        struct nominated_node *node = value;
        struct node_info *info = node->expiry_ms == 0 ? find_ready(cache, name) : NULL;
        if (info != NULL) {
            info->nominated = node;
            node->expiry_ms = pass->monotonic_ms + TTL_MS;
        }
        if (node->expiry_ms > pass->monotonic_ms) {
            tt_pass_requeue_after(pass, node->expiry_ms - pass->monotonic_ms);
        } else if (node->expiry_ms > 0 || tt_list_empty(&node->pods)) {
            remove_node(cache, node);
        }
    }
}

/* A nominated pod yields only to earlier ones. Otherwise, no pod would fit on a node that has less
 * room than its simulation had. */
void nominations_add_reserved(const struct node_info *node, const struct pod_info *pod,
                              struct resources *sum)
{
    if (node->nominated == NULL) {
        return;
    }
    const struct tt_list *all = &node->nominated->pods;
    for (const struct tt_list *at = all->next; at != all; at = at->next) {
        const struct nomination *nomination = TT_CONTAINER_OF(at, struct nomination, link);
        const struct pod_info *other =
            tt_map_get(node->nominated->cache->pods_by_key, nomination->key);
        if (other == pod && pod->node == NULL && covers(nomination, pod)) {
            return;
        }
        if (other != NULL && other->node == NULL && other->priority >= pod->priority) {
            resources_add_relevant(sum, &nomination->requests, 1, &pod->requests);
        }
    }
}

bool nominations_is_active(const struct sched_cache *cache, const struct pod_info *pod)
{
    const struct tt_map *pods = cache->nominations->pods;
    const struct nomination *found = tt_map_count(pods) > 0 ? tt_map_get(pods, pod->key) : NULL;
    return found != NULL && found->node != NULL && found->node->expiry_ms > 0;
}
