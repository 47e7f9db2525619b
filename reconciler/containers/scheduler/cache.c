/* A node that pods refer to stays in the cache even without a Node object, so that those pods are
 * already charged if the Node is created. Tenants choose those names, and each takes a slot in the
 * selector counts, so there are at most MISSING_NODES_MAX. Any other such pod is charged when it
 * next changes, for example when its agent reports its status. */
#include "reconciler/containers/scheduler/cache.h"

#include "base/log.h"
#include "base/map.h"
#include "model/kinds/workloads/node_pressure.h"
#include "model/object/condition.h"
#include "model/object/keys.h"
#include "reconciler/containers/pods.h"
#include "reconciler/containers/scheduler/deadlines.h"
#include "reconciler/containers/scheduler/gate.h"
#include "reconciler/containers/scheduler/headroom.h"
#include "reconciler/containers/scheduler/node_usage.h"
#include "reconciler/containers/scheduler/nominations.h"
#include "reconciler/containers/scheduler/pod_terms.h"
#include "reconciler/engine/cost/resize.h"

enum { NODES_MAX = 1 << 16, PODS_MAX = 1 << 22, NODE_SIZE_MAX = 8 << 20 };
enum { MISSING_NODES_MAX = 256 };
enum { FAILURES_MAX = 1024 }; /* failed attempts that start a deferral of retries */
enum {
    PROMOTION_INTERVAL = 1024, /* attempts between promotions, at least */
    PROMOTED_MAX = 128,        /* pods per namespace and promotion */
    VISITS_PER_ATTEMPT = 16,   /* lengthens the interval, because a promotion visits every pod */
};

static void free_pod(void *value)
{
    struct pod_info *pod = value;
    tt_list_remove(&pod->link);
    tt_list_remove(&pod->on_node);
    tt_list_remove(&pod->nomination);
    tt_list_remove(&pod->in_uncounted);
    counted_pod_remove(&pod->counted);
    resources_fini(&pod->requests);
    tt_free(pod);
}

static void free_node(void *value)
{
    struct node_info *node = value;
    tt_arena_free(node->arena);
    resources_fini(&node->allocatable);
    resources_fini(&node->requested);
    tt_map_free(node->namespaces);
    tt_free(node->name);
    tt_free(node);
}

struct sched_cache *sched_cache_new(void)
{
    struct sched_cache *cache = TT_NEW(struct sched_cache);
    cache->pods_by_key = tt_map_new(PODS_MAX, free_pod);
    cache->nodes_by_name = tt_map_new(NODES_MAX, free_node);
    tt_list_init(&cache->active);
    tt_list_init(&cache->retry);
    tt_list_init(&cache->promoted);
    tt_list_init(&cache->uncounted);
    tt_list_init(&cache->waiting);
    tt_list_init(&cache->waiting_for_others);
    tt_list_init(&cache->waiting_for_counts);
    cache->counts = selector_counts_new();
    cache->eviction_buckets = deadlines_new();
    cache->simulation_buckets = deadlines_new();
    cache->nominations = nominations_new();
    sched_shares_init(&cache->shares);
    for (size_t i = 0; i < SCHED_RUNS; i++) {
        tt_list_init(&cache->assumed[i]);
    }
    return cache;
}

void sched_cache_free(struct sched_cache *cache)
{
    if (cache != NULL) {
        tt_map_free(cache->pods_by_key);
        tt_map_free(cache->nodes_by_name);
        selector_counts_free(cache->counts);
        tt_map_free(cache->eviction_buckets);
        tt_map_free(cache->simulation_buckets);
        nominations_free(cache->nominations);
        sched_shares_fini(&cache->shares);
        tt_free(cache->free_slots);
        tt_free(cache->nodes);
        tt_free(cache);
    }
}

static struct pod_info *pod_at(struct tt_list *link)
{
    return TT_CONTAINER_OF(link, struct pod_info, link);
}

/* Inserts a pod after those of equal or higher priority, which is usually at the end. */
static void push(struct tt_list *list, struct pod_info *pod)
{
    struct tt_list *before = list->prev;
    while (before != list && pod_at(before)->priority < pod->priority) {
        before = before->prev;
    }
    tt_list_push_back(before->next, &pod->link);
}

/* Moves the pods of a waiting list to the retry queue. */
static void retry_list(struct sched_cache *cache, struct tt_list *waiting)
{
    struct tt_list *first = waiting->next;
    struct tt_list *last = waiting->prev;
    if (tt_list_empty(waiting)) {
        return;
    }
    if (cache->deferral > 0) {
        cache->has_deferred_retry = true;
        return;
    }
    if (!tt_list_empty(&cache->retry) &&
        pod_at(cache->retry.prev)->priority < pod_at(first)->priority) {
        struct tt_list *link;
        while ((link = tt_list_pop_front(waiting)) != NULL) {
            push(&cache->retry, pod_at(link));
        }
        return;
    }
    tt_list_init(waiting);
    first->prev = cache->retry.prev;
    cache->retry.prev->next = first;
    last->next = &cache->retry;
    cache->retry.prev = last;
}

/* Retries the unschedulable pods after resources were freed or a node changed. */
static void retry_all(struct sched_cache *cache)
{
    retry_list(cache, &cache->waiting);
    retry_list(cache, &cache->waiting_for_others);
}

/* Retries the pods that wait for others after `pod`, which some selector can match, was bound or
 * began terminating. */
static void retry_dependents(struct sched_cache *cache, const struct pod_info *pod)
{
    if (counted_pod_may_match(&pod->counted)) {
        retry_list(cache, &cache->waiting_for_others);
    }
}

static bool has_queued(const struct sched_cache *cache)
{
    return !tt_list_empty(&cache->active) || !tt_list_empty(&cache->retry) ||
           !tt_list_empty(&cache->promoted);
}

static bool has_work(const struct sched_cache *cache)
{
    return has_queued(cache) || cache->has_deferred_retry || cache->has_new_backlog;
}

static size_t length_of(const struct tt_list *list)
{
    size_t length = 0;
    for (const struct tt_list *at = list->next; at != list; at = at->next) {
        length++;
    }
    return length;
}

static void end_deferral(struct sched_cache *cache)
{
    cache->failures = 0;
    cache->deferral = 0;
    if (cache->has_deferred_retry) {
        cache->has_deferred_retry = false;
        retry_all(cache);
        retry_list(cache, &cache->waiting_for_counts);
    }
}

/* ---- nodes ---- */

/* Returns the node's entry, creating it if necessary. Returns NULL if the cache is full; no pod is
 * scheduled to such a node. */
static struct node_info *node_of(struct sched_cache *cache, struct tt_str name)
{
    struct node_info *node = tt_map_get(cache->nodes_by_name, name);
    if (node == NULL) {
        node = TT_NEW(struct node_info);
        node->name = tt_str_xdup(name);
        node->namespaces = tt_map_new(PODS_MAX, tt_free);
        tt_list_init(&node->pods);
        tt_list_init(&node->nominees);
        if (tt_map_set(cache->nodes_by_name, name, node, NULL) != TT_OK) {
            free_node(node);
            return NULL;
        }
        node->slot = cache->free_slot_count > 0 ? cache->free_slots[--cache->free_slot_count]
                                                : cache->slot_count++;
    }
    return node;
}

/* Returns the entry of the node that a pod names, or NULL if there is none and no room for one. */
static struct node_info *named_node(struct sched_cache *cache, struct tt_str name)
{
    size_t missing = tt_map_count(cache->nodes_by_name) - cache->node_count;
    return missing < MISSING_NODES_MAX ? node_of(cache, name)
                                       : tt_map_get(cache->nodes_by_name, name);
}

/* Drops the cached Node object, if there is one. */
static void clear_node(struct sched_cache *cache, struct node_info *node)
{
    if (node->arena != NULL) {
        struct node_info *last = cache->nodes[--cache->node_count];
        cache->nodes[node->index] = last;
        last->index = node->index;
        tt_arena_free(node->arena);
        node->arena = NULL;
        resources_fini(&node->allocatable);
        node_usage_recount_slots(node);
    }
}

static void drop_unused(struct sched_cache *cache, struct node_info *node)
{
    if (node->arena == NULL && tt_list_empty(&node->pods) && tt_list_empty(&node->nominees)) {
        size_t count = cache->free_slot_count + 1;
        cache->free_slots = tt_xrealloc(cache->free_slots, count * sizeof *cache->free_slots);
        cache->free_slots[cache->free_slot_count++] = node->slot;
        (void)tt_map_remove(cache->nodes_by_name, tt_str_c(node->name)); /* always present */
    }
}

static bool read_node(struct node_info *node, const struct tt_pass_seal *seal,
                      const struct tt_item *item)
{
    struct tt_str text;
    yyjson_doc *doc;
    struct tt_arena *arena = tt_arena_new(4 << 10, NODE_SIZE_MAX);
    if (!tt_item_json(seal, item, arena, &text) || tt_json_read(arena, text, &doc, NULL) != TT_OK) {
        tt_arena_free(arena);
        return false;
    }
    node->arena = arena;
    node->view = (struct tt_view){.root = yyjson_doc_get_root(doc)};
    node->is_ready =
        tt_view_condition_true(&node->view, "Ready", NULL) && !tt_view_is_deleting(&node->view);
    node->is_cordoned = yyjson_is_true(tt_json_get(node->view.root, "spec.unschedulable"));
    node->taints = tt_json_get(node->view.root, "spec.taints");
    node->dedicated = tt_node_dedicated_to(node->view.root);
    node->backoff = tt_json_get_str(
        tt_condition_with_status(node->view.root, TT_NODE_NAMESPACE_BACKOFF, "True"), "message");
    resources_of_node(&node->view, &node->allocatable);
    headroom_read_node(node);
    node_usage_recount_slots(node);
    return true;
}

/* Reports whether two states of a node differ in anything that affects scheduling. */
static bool node_differs(const struct node_info *a, const struct node_info *b)
{
    static const char *const parts[] = {"metadata.labels", "spec.taints", "status.allocatable"};
    bool differs = a->is_ready != b->is_ready || a->is_cordoned != b->is_cordoned ||
                   !tt_str_eq(a->backoff, b->backoff);
    for (size_t i = 0; !differs && i < sizeof parts / sizeof parts[0]; i++) {
        differs = !tt_view_has_same(&a->view, &b->view, parts[i]);
    }
    return differs;
}

bool sched_cache_update_node(struct sched_cache *cache, struct tt_observer *observer,
                             const struct tt_change *change, struct tt_str name)
{
    struct node_info *node = node_of(cache, name);
    if (node == NULL) {
        return false;
    }
    struct node_info fresh = *node;
    bool exists = read_node(&fresh, observer->change_cache->seal, change->item);
    bool differs = !exists || node->arena == NULL || node_differs(node, &fresh);
    clear_node(cache, node);
    if (exists) {
        fresh.index = cache->node_count++;
        *node = fresh;
        cache->nodes = tt_xrealloc(cache->nodes, cache->node_count * sizeof *cache->nodes);
        cache->nodes[node->index] = node;
        if (differs) {
            node_usage_restore_extras(node);
        }
    } else {
        drop_unused(cache, node);
    }
    if (differs) {
        cache->are_scores_current = false;
        retry_all(cache);
    }
    return has_work(cache);
}

/* ---- pods ---- */

static bool is_finished(struct tt_str phase)
{
    return tt_str_eq(phase, TT_STR("Succeeded")) || tt_str_eq(phase, TT_STR("Failed"));
}

static bool keeps_labels(struct tt_observer *observer, const struct tt_change *change)
{
    struct tt_view before, now;
    if (tt_observe_same_metadata(observer, change->prev, change->item)) {
        return true;
    }
    return tt_observe_view(observer, change->prev, &before) &&
           tt_observe_view(observer, change->item, &now) &&
           tt_view_has_same(&before, &now, "metadata.labels");
}

/* Reports whether a change leaves the pod's charge valid: a status update of an unfinished bound
 * pod, or the binding of an assumed pod. */
static bool keeps_charge(const struct pod_info *pod, struct tt_observer *observer,
                         const struct tt_change *change)
{
    if (pod == NULL || pod->node == NULL || pod->is_gated || change->item == NULL ||
        change->prev == NULL) {
        return false;
    }
    struct tt_str node = tt_observe_node(observer, change->item, change->prev);
    if (tt_list_empty(&pod->link) && tt_observe_is_resized(observer, change)) {
        return false;
    }
    return tt_str_eq_c(node, pod->node->name) && keeps_labels(observer, change) &&
           !is_finished(tt_observe_text(observer, change->item, TT_STR("status"), TT_STR("phase")));
}

/* Returns the pod's resources to its node. */
static void release(struct sched_cache *cache, struct pod_info *pod)
{
    struct node_info *node = pod->node;
    pod->node = NULL;
    tt_list_remove(&pod->on_node);
    node_usage_subtract(node, pod);
    counted_pod_move(&pod->counted, NO_SLOT);
    drop_unused(cache, node);
}

static void charge(struct node_info *node, struct pod_info *pod)
{
    pod->node = node;
    tt_list_push_back(&node->pods, &pod->on_node);
    node_usage_add(node, pod);
    counted_pod_move(&pod->counted, node->slot);
}

static void set_deleting(struct pod_info *pod, bool is_deleting)
{
    pod->is_deleting = is_deleting;
    counted_pod_set_deleting(&pod->counted, is_deleting);
}

static uint64_t parse_deletion(struct tt_str timestamp)
{
    uint64_t ms = 0;
    return timestamp.len == 0 || (tt_time_parse(timestamp, &ms) && ms > 0) ? ms : 1;
}

void sched_cache_nominate(struct pod_info *pod, struct node_info *node)
{
    tt_list_remove(&pod->nomination);
    pod->nominee = node;
    if (node != NULL) {
        tt_list_push_back(&node->nominees, &pod->nomination);
    }
}

static void remove_pod(struct sched_cache *cache, struct pod_info *pod)
{
    if (pod->node != NULL) {
        release(cache, pod);
    }
    (void)tt_map_remove(cache->pods_by_key, pod->key); /* always present */
}

static bool needs_scheduling(const struct tt_view *view)
{
    struct tt_str scheduler = tt_view_str(view, "spec.schedulerName");
    return !tt_view_is_deleting(view) &&
           (scheduler.len == 0 || tt_str_eq(scheduler, TT_STR("default-scheduler")));
}

void sched_cache_count_bound(struct sched_cache *cache, struct pod_info *pod,
                             const struct tt_view *view)
{
    counted_pod_move(&pod->counted, NO_SLOT);
    if (!sched_cache_count_terms(cache, pod, view)) {
        TT_LOG(TT_LOG_WARN, "scheduler",
               "a bound pod's anti-affinity may not be enforced: too many distinct affinity terms "
               "are in use",
               TT_F_STR("name", pod->key));
    }
    counted_pod_move(&pod->counted, pod->node->slot);
}

/* Charges a bound pod. Bound pods acquire selector counts immediately and pending pods only when
 * scheduled, so after a relist the pending pods cannot use up the counts that bound pods need. In a
 * namespace beyond its share, they acquire them later, but still before its pending pods. */
static void add_bound_pod(struct sched_cache *cache, struct pod_info *pod, struct node_info *node,
                          const struct tt_view *view)
{
    struct sched_backlog *backlog = sched_shares_divert(&cache->shares, pod->ns);
    resources_limit_extras(&pod->requests, &node->allocatable, &node->requested, node->pod_count);
    charge(node, pod);
    if (backlog != NULL && pod_terms_are_local(view)) {
        tt_list_push_back(&backlog->uncounted, &pod->in_uncounted);
        cache->has_new_backlog = true;
    } else {
        sched_cache_count_bound(cache, pod, view);
    }
    retry_dependents(cache, pod);
}

/* Charges a bound pod with its approved requests, if it has any, or queues a pending one. */
static void charge_or_queue(struct sched_cache *cache, struct pod_info *pod,
                            const struct tt_view *view)
{
    struct tt_str node = tt_view_str(view, "spec.nodeName");
    struct tt_str nominee = tt_view_str(view, "status.nominatedNodeName");
    int64_t cpu_milli = 0, memory = 0;
    if (pod->is_gated && !gate_get_approved(view, &cpu_milli, &memory)) {
        return;
    }
    struct node_info *at =
        node.len + nominee.len > 0 ? named_node(cache, node.len > 0 ? node : nominee) : NULL;
    if (at != NULL) {
        resources_of_pod(view, &pod->requests);
    }
    if (pod->is_gated) {
        pod->requests.cpu_milli = cpu_milli;
        pod->requests.memory = memory;
    }
    if (node.len > 0 && at != NULL) {
        add_bound_pod(cache, pod, at, view);
    } else if (node.len == 0) {
        sched_cache_nominate(pod, at);
        push(&cache->active, pod);
    }
}

static void add_pod(struct sched_cache *cache, const struct tt_view *view,
                    struct evictions evictions, bool is_approved)
{
    struct tt_str node = tt_view_str(view, "spec.nodeName");
    struct tt_str key = view->item->key;
    if (is_finished(tt_view_str(view, "status.phase")) ||
        (node.len == 0 && !needs_scheduling(view))) {
        return;
    }
    struct tt_str owner, owner_name, owner_uid;
    struct pod_info *pod = tt_xcalloc(1, sizeof *pod + key.len);
    memcpy(pod + 1, key.ptr, key.len);
    pod->key = tt_str((const char *)(pod + 1), key.len);
    struct tt_object_ref ref;
    pod->ns = tt_key_parse(pod->key, &ref) ? ref.ns : TT_STR("");
    tt_list_init(&pod->link);
    tt_list_init(&pod->on_node);
    tt_list_init(&pod->nomination);
    tt_list_init(&pod->in_uncounted);
    pod->priority = tt_view_i64(view, "spec.priority", 0);
    pod->is_deleting = tt_view_is_deleting(view);
    pod->deletion_ms = parse_deletion(tt_view_str(view, "metadata.deletionTimestamp"));
    pod->evictions = evictions;
    pod->is_daemon = tt_view_controller(view, &owner, &owner_name, &owner_uid) &&
                     tt_str_eq_c(owner, "DaemonSet");
    if (tt_map_set(cache->pods_by_key, key, pod, NULL) != TT_OK) {
        free_pod(pod); /* over four million pods; the agent rejects any overcommit */
        return;
    }
    counted_pod_add(&pod->counted, cache->counts, view);
    pod->is_gated = !is_approved && gate_needs_approval(view);
    charge_or_queue(cache, pod, view);
}

bool sched_cache_update_pod(struct sched_cache *cache, struct tt_observer *observer,
                            const struct tt_change *change)
{
    struct tt_str key = change->item != NULL ? change->item->key : change->prev->key;
    struct pod_info *pod = tt_map_get(cache->pods_by_key, key);
    struct tt_view view;
    if (keeps_charge(pod, observer, change)) {
        pod->deletion_ms = parse_deletion(tt_observe_text(
            observer, change->item, TT_STR("metadata"), TT_STR("deletionTimestamp")));
        bool is_deleting = pod->deletion_ms != 0;
        if (!tt_list_empty(&pod->link) ||
            (is_deleting && (pod->is_preempted || !pod->is_deleting))) {
            retry_dependents(cache, pod);
        }
        tt_list_remove(&pod->link);
        set_deleting(pod, is_deleting);
        pod->is_preempted = false;
        return has_work(cache);
    }
    bool was_charged = pod != NULL && pod->node != NULL;
    bool had_counts = pod != NULL && pod->counted.holds.count > 0;
    struct evictions evictions = {0};
    if (pod != NULL) {
        evictions = pod->evictions;
        remove_pod(cache, pod);
    }
    if (tt_observe_view(observer, change->item, &view)) {
        add_pod(cache, &view, evictions, false);
    }
    if (was_charged) {
        retry_all(cache);
    }
    if (had_counts) {
        retry_list(cache, &cache->waiting_for_counts);
    }
    return has_work(cache);
}

void sched_cache_approve(struct sched_cache *cache, struct pod_info *pod,
                         const struct tt_view *view)
{
    const struct evictions evictions = pod->evictions;
    TT_ASSERT(pod->is_gated);
    if (pod->node != NULL) {
        retry_all(cache); /* the resize may also decrease a request */
    }
    remove_pod(cache, pod);
    add_pod(cache, view, evictions, true);
}

bool sched_cache_update_namespace(struct sched_cache *cache, struct tt_observer *observer,
                                  const struct tt_change *change, struct tt_str name)
{
    struct tt_view view;
    bool exists = tt_observe_view(observer, change->item, &view);
    if (selector_counts_update_namespace(cache->counts, name, exists ? view.root : NULL)) {
        retry_all(cache); /* also pods without terms: anti-affinity may have lapsed */
    }
    return has_work(cache);
}

bool sched_cache_retry_all(struct sched_cache *cache)
{
    retry_all(cache);
    return has_work(cache);
}

/* ---- scheduling ---- */

size_t sched_cache_idle_run(const struct sched_cache *cache)
{
    size_t run = 0;
    while (run < SCHED_RUNS && !tt_list_empty(&cache->assumed[run])) {
        run++;
    }
    return run % SCHED_RUNS;
}

void sched_cache_preempt(struct pod_info *victim)
{
    set_deleting(victim, true);
    victim->is_preempted = true;
}

/* Unmarks the node's preemption victims after the commit that would have deleted them failed. */
static void undo_preemption(struct node_info *node)
{
    for (struct tt_list *at = node->pods.next; at != &node->pods; at = at->next) {
        struct pod_info *pod = TT_CONTAINER_OF(at, struct pod_info, on_node);
        set_deleting(pod, pod->deletion_ms != 0);
        pod->is_preempted = false;
    }
}

void sched_cache_begin(struct sched_cache *cache, size_t run)
{
    struct tt_list *link;
    while ((link = tt_list_pop_front(&cache->assumed[run])) != NULL) {
        struct pod_info *pod = TT_CONTAINER_OF(link, struct pod_info, link);
        if (pod->node != NULL) {
            release(cache, pod);
            retry_all(cache);
        } else if (pod->nominee != NULL) {
            undo_preemption(pod->nominee);
        }
        pod->is_conflicted = true;
        push(&cache->active, pod);
    }
}

/* Promotes the pods of `queue` whose namespace has fewer than PROMOTED_MAX in `counts`. */
static void promote_from(struct sched_cache *cache, struct tt_list *queue, struct tt_map *counts)
{
    for (struct tt_list *at = queue->next, *next; at != queue; at = next) {
        struct tt_str ns = pod_at(at)->ns;
        size_t *count = tt_map_get(counts, ns);
        if (count == NULL) {
            count = TT_NEW(size_t);
            int r = tt_map_set(counts, ns, count, NULL);
            TT_ASSERT(r == TT_OK); /* there are never more namespaces than pods */
        }
        next = at->next;
        cache->backlog++;
        if ((*count)++ < PROMOTED_MAX) {
            tt_list_remove(at);
            tt_list_push_back(&cache->promoted, at);
        }
    }
}

/* Counts an attempt, and promotes the first pods of each namespace if that is due. */
static void promote_if_due(struct sched_cache *cache)
{
    if (!has_queued(cache)) {
        cache->attempts = cache->backlog = 0;
    } else if (++cache->attempts >= PROMOTION_INTERVAL + cache->backlog / VISITS_PER_ATTEMPT &&
               tt_list_empty(&cache->promoted)) {
        struct tt_map *counts = tt_map_new(PODS_MAX, tt_free);
        cache->attempts = cache->backlog = 0;
        promote_from(cache, &cache->active, counts);
        promote_from(cache, &cache->retry, counts);
        tt_map_free(counts);
    }
}

/* Dequeues the next pod of the common queues, or returns NULL. Moves the pod to a backlog instead
 * if its namespace is beyond its share, and then also returns NULL. */
static struct pod_info *pop_common(struct sched_cache *cache)
{
    struct tt_list *active = &cache->active, *retry = &cache->retry;
    if (!has_queued(cache) || (cache->deferral > 0 && --cache->deferral == 0)) {
        end_deferral(cache);
    }
    promote_if_due(cache);
    bool is_active =
        !tt_list_empty(active) &&
        (tt_list_empty(retry) || pod_at(active->next)->priority >= pod_at(retry->next)->priority);
    struct tt_list *list = is_active ? active : retry;
    if (!tt_list_empty(&cache->promoted) && (cache->attempts % 2 == 1 || tt_list_empty(list))) {
        list = &cache->promoted;
    }
    struct tt_list *link = tt_list_pop_front(list);
    if (link == NULL) {
        return NULL;
    }
    struct sched_backlog *backlog = sched_shares_divert(&cache->shares, pod_at(link)->ns);
    if (backlog == NULL) {
        return pod_at(link);
    }
    if (list == retry) {
        tt_list_push_back(&backlog->retry, link);
    } else {
        push(&backlog->active, pod_at(link));
    }
    return NULL;
}

static struct pod_info *pop_uncounted(struct tt_list *list)
{
    struct tt_list *link = tt_list_pop_front(list);
    return TT_CONTAINER_OF(link, struct pod_info, in_uncounted);
}

/* Dequeues the next pod of the backlogs, or returns NULL. */
static struct pod_info *pop_backlog(struct sched_cache *cache, bool is_idle)
{
    struct sched_backlog *backlog = sched_shares_next(&cache->shares, is_idle);
    if (backlog == NULL) {
        return NULL;
    }
    if (!tt_list_empty(&backlog->uncounted)) {
        return pop_uncounted(&backlog->uncounted);
    }
    bool is_retry = tt_list_empty(&backlog->active) ||
                    (backlog->is_retry_next && !tt_list_empty(&backlog->retry));
    backlog->is_retry_next = !is_retry;
    return pod_at(tt_list_pop_front(is_retry ? &backlog->retry : &backlog->active));
}

struct pod_info *sched_cache_pop(struct sched_cache *cache)
{
    if (!tt_list_empty(&cache->uncounted)) {
        return pop_uncounted(&cache->uncounted);
    }
    struct pod_info *pod = cache->is_backlog_next ? pop_backlog(cache, false) : NULL;
    cache->has_new_backlog = false;
    cache->is_backlog_next = pod == NULL;
    if (pod != NULL) {
        return pod;
    }
    do {
        pod = pop_common(cache);
    } while (pod == NULL && has_work(cache));
    return pod != NULL ? pod : pop_backlog(cache, true);
}

bool sched_cache_count_terms(const struct sched_cache *cache, struct pod_info *pod,
                             const struct tt_view *view)
{
    pod->is_counted = pod->is_counted || pod_terms_hold(&pod->counted, cache->counts, view);
    return pod->is_counted;
}

void sched_cache_assume(struct sched_cache *cache, size_t run, struct pod_info *pod,
                        struct node_info *node)
{
    TT_ASSERT(pod->node == NULL && run < SCHED_RUNS);
    tt_list_push_back(&cache->assumed[run], &pod->link);
    if (node != NULL) {
        sched_cache_nominate(pod, NULL);
        resources_limit_extras(&pod->requests, &node->allocatable, &node->requested,
                               node->pod_count);
        charge(node, pod);
    }
}

void sched_cache_park(struct sched_cache *cache, struct pod_info *pod)
{
    TT_ASSERT(pod->node == NULL);
    if (++cache->failures >= FAILURES_MAX && cache->deferral == 0) {
        cache->deferral =
            length_of(&cache->active) + length_of(&cache->retry) + length_of(&cache->promoted) + 1;
    }
    if (!pod->is_counted) {
        push(&cache->waiting_for_counts, pod);
    } else {
        push(pod->counted.holds.count > 0 ? &cache->waiting_for_others : &cache->waiting, pod);
    }
}

void sched_cache_retry(struct sched_cache *cache, struct pod_info *pod)
{
    if (pod->node == NULL) {
        tt_list_push_back(cache->active.next, &pod->link); /* at the front */
    } else {
        tt_list_push_back(&cache->uncounted, &pod->in_uncounted);
    }
}

/* ---- simulation ---- */

struct node_info *sched_cache_add_simulated(struct sched_cache *cache, struct tt_str name,
                                            struct tt_str text)
{
    const struct tt_item item = {.value = {.codec = TT_CODEC_JSON, .bytes = text}};
    struct node_info *node =
        tt_map_get(cache->nodes_by_name, name) == NULL ? node_of(cache, name) : NULL;
    if (node == NULL) {
        return NULL;
    }
    if (!read_node(node, NULL, &item)) {
        drop_unused(cache, node);
        return NULL;
    }
    node->is_ready = true;
    node->index = cache->node_count++;
    cache->nodes = tt_xrealloc(cache->nodes, cache->node_count * sizeof *cache->nodes);
    cache->nodes[node->index] = node;
    return node;
}

void sched_cache_remove_simulated(struct sched_cache *cache, struct node_info *node)
{
    while (!tt_list_empty(&node->pods)) {
        release(cache, TT_CONTAINER_OF(node->pods.next, struct pod_info, on_node));
    }
    clear_node(cache, node);
    drop_unused(cache, node);
}

void sched_cache_move(struct sched_cache *cache, struct pod_info *pod, struct node_info *node)
{
    if (pod->node != NULL) {
        release(cache, pod);
    }
    if (node != NULL) {
        charge(node, pod);
    }
}
