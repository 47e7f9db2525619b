/* A node that pods refer to stays in the cache even without a Node object, so that those pods are
 * already charged if the Node is created. */
#include "reconciler/containers/scheduler/cache.h"

#include "base/log.h"
#include "base/map.h"
#include "reconciler/containers/pods.h"
#include "reconciler/containers/scheduler/pod_terms.h"

enum { NODES_MAX = 1 << 16, PODS_MAX = 1 << 22, NODE_SIZE_MAX = 8 << 20 };

static void free_pod(void *value)
{
    struct placement_pod *pod = value;
    tt_list_remove(&pod->link);
    tt_list_remove(&pod->on_node);
    tt_list_remove(&pod->nomination);
    resident_leave(&pod->resident);
    room_fini(&pod->room);
    tt_free(pod);
}

static void free_node(void *value)
{
    struct placement_node *node = value;
    tt_arena_free(node->arena);
    room_fini(&node->all);
    room_fini(&node->used);
    tt_free(node->name);
    tt_free(node);
}

struct placement *placement_new(void)
{
    struct placement *placement = TT_NEW(struct placement);
    placement->pods_by_key = tt_map_new(PODS_MAX, free_pod);
    placement->nodes_by_name = tt_map_new(NODES_MAX, free_node);
    tt_list_init(&placement->fresh);
    tt_list_init(&placement->again);
    tt_list_init(&placement->waiting);
    tt_list_init(&placement->waiting_for_others);
    tt_list_init(&placement->waiting_for_headcounts);
    placement->census = census_new();
    for (size_t i = 0; i < PLACEMENT_RUNS; i++) {
        tt_list_init(&placement->promised[i]);
    }
    return placement;
}

void placement_free(struct placement *placement)
{
    if (placement != NULL) {
        tt_map_free(placement->pods_by_key);
        tt_map_free(placement->nodes_by_name);
        census_free(placement->census);
        tt_free(placement->free_places);
        tt_free(placement->nodes);
        tt_free(placement);
    }
}

static struct placement_pod *pod_at(struct tt_list *link)
{
    return TT_CONTAINER_OF(link, struct placement_pod, link);
}

/* Inserts a pod after those of equal or higher priority, which is usually at the end. */
static void push(struct tt_list *list, struct placement_pod *pod)
{
    struct tt_list *before = list->prev;
    while (before != list && pod_at(before)->priority < pod->priority) {
        before = before->prev;
    }
    tt_list_push_back(before->next, &pod->link);
}

/* Moves the pods of a waiting list to the retry queue. */
static void stir_list(struct placement *placement, struct tt_list *waiting)
{
    struct tt_list *first = waiting->next;
    struct tt_list *last = waiting->prev;
    if (tt_list_empty(waiting)) {
        return;
    }
    if (!tt_list_empty(&placement->again) &&
        pod_at(placement->again.prev)->priority < pod_at(first)->priority) {
        struct tt_list *link;
        while ((link = tt_list_pop_front(waiting)) != NULL) {
            push(&placement->again, pod_at(link));
        }
        return;
    }
    tt_list_init(waiting);
    first->prev = placement->again.prev;
    placement->again.prev->next = first;
    last->next = &placement->again;
    placement->again.prev = last;
}

/* Retries the unschedulable pods after resources were freed or a node changed. */
static void stir(struct placement *placement)
{
    stir_list(placement, &placement->waiting);
    stir_list(placement, &placement->waiting_for_others);
}

/* Retries the pods that wait for others after `pod`, which some selector matches, was bound or
 * began terminating. */
static void stir_others(struct placement *placement, const struct placement_pod *pod)
{
    if (pod->resident.cohort->choosers.count > 0) {
        stir_list(placement, &placement->waiting_for_others);
    }
}

static bool has_work(const struct placement *placement)
{
    return !tt_list_empty(&placement->fresh) || !tt_list_empty(&placement->again);
}

/* ---- nodes ---- */

/* Returns the node's entry, creating it if necessary. Returns NULL if the cache is full; no pod is
 * scheduled to such a node. */
static struct placement_node *node_of(struct placement *placement, struct tt_str name)
{
    struct placement_node *node = tt_map_get(placement->nodes_by_name, name);
    if (node == NULL) {
        node = TT_NEW(struct placement_node);
        node->name = tt_str_xdup(name);
        tt_list_init(&node->pods);
        tt_list_init(&node->nominees);
        if (tt_map_set(placement->nodes_by_name, name, node, NULL) != TT_OK) {
            free_node(node);
            return NULL;
        }
        node->place = placement->free_place_count > 0
                          ? placement->free_places[--placement->free_place_count]
                          : placement->place_count++;
    }
    return node;
}

/* Drops the cached Node object, if there is one. */
static void clear_node(struct placement *placement, struct placement_node *node)
{
    if (node->arena != NULL) {
        struct placement_node *last = placement->nodes[--placement->node_count];
        placement->nodes[node->index] = last;
        last->index = node->index;
        tt_arena_free(node->arena);
        node->arena = NULL;
        room_fini(&node->all);
    }
}

static void drop_unused(struct placement *placement, struct placement_node *node)
{
    if (node->arena == NULL && tt_list_empty(&node->pods) && tt_list_empty(&node->nominees)) {
        size_t count = placement->free_place_count + 1;
        placement->free_places =
            tt_xrealloc(placement->free_places, count * sizeof *placement->free_places);
        placement->free_places[placement->free_place_count++] = node->place;
        (void)tt_map_remove(placement->nodes_by_name, tt_str_c(node->name)); /* always present */
    }
}

static bool read_node(struct placement_node *node, struct tt_observer *observer,
                      const struct tt_item *item)
{
    struct tt_str text;
    yyjson_doc *doc;
    struct tt_arena *arena = tt_arena_new(4 << 10, NODE_SIZE_MAX);
    if (!tt_item_json(observer->reading->seal, item, arena, &text) ||
        tt_json_read(arena, text, &doc, NULL) != TT_OK) {
        tt_arena_free(arena);
        return false;
    }
    node->arena = arena;
    node->view = (struct tt_view){.root = yyjson_doc_get_root(doc)};
    node->is_ready =
        tt_view_condition_true(&node->view, "Ready", NULL) && !tt_view_is_deleting(&node->view);
    node->is_closed = yyjson_is_true(tt_json_get(node->view.root, "spec.unschedulable"));
    node->taints = tt_json_get(node->view.root, "spec.taints");
    room_of_node(&node->view, &node->all);
    return true;
}

/* Reports whether two states of a node differ in anything that affects scheduling. */
static bool is_other_node(const struct placement_node *a, const struct placement_node *b)
{
    static const char *const parts[] = {"metadata.labels", "spec.taints", "status.allocatable"};
    bool is_other = a->is_ready != b->is_ready || a->is_closed != b->is_closed;
    for (size_t i = 0; !is_other && i < sizeof parts / sizeof parts[0]; i++) {
        is_other = !tt_view_has_same(&a->view, &b->view, parts[i]);
    }
    return is_other;
}

bool placement_see_node(struct placement *placement, struct tt_observer *observer,
                        const struct tt_change *change, struct tt_str name)
{
    struct placement_node *node = node_of(placement, name);
    if (node == NULL) {
        return false;
    }
    struct placement_node fresh = *node;
    bool is_there = read_node(&fresh, observer, change->item);
    bool is_other = !is_there || node->arena == NULL || is_other_node(node, &fresh);
    clear_node(placement, node);
    if (is_there) {
        fresh.index = placement->node_count++;
        *node = fresh;
        placement->nodes =
            tt_xrealloc(placement->nodes, placement->node_count * sizeof *placement->nodes);
        placement->nodes[node->index] = node;
    } else {
        drop_unused(placement, node);
    }
    if (is_other) {
        stir(placement);
    }
    return has_work(placement);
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
static bool is_same(const struct placement_pod *pod, struct tt_observer *observer,
                    const struct tt_change *change)
{
    if (pod == NULL || pod->node == NULL || change->item == NULL || change->prev == NULL) {
        return false;
    }
    struct tt_str node = tt_observe_node(observer, change->item, change->prev);
    return tt_str_eq_c(node, pod->node->name) && keeps_labels(observer, change) &&
           !is_finished(tt_observe_text(observer, change->item, TT_STR("status"), TT_STR("phase")));
}

/* Returns the pod's resources to its node. */
static void release(struct placement *placement, struct placement_pod *pod)
{
    struct placement_node *node = pod->node;
    pod->node = NULL;
    tt_list_remove(&pod->on_node);
    room_take(&node->used, &pod->room);
    resident_move(&pod->resident, CENSUS_NOWHERE);
    drop_unused(placement, node);
}

static void charge(struct placement_node *node, struct placement_pod *pod)
{
    pod->node = node;
    tt_list_push_back(&node->pods, &pod->on_node);
    room_add(&node->used, &pod->room);
    resident_move(&pod->resident, node->place);
}

static void set_ending(struct placement_pod *pod, bool is_ending)
{
    pod->is_ending = is_ending;
    resident_end(&pod->resident, is_ending);
}

void placement_nominate(struct placement_pod *pod, struct placement_node *node)
{
    tt_list_remove(&pod->nomination);
    pod->nominee = node;
    if (node != NULL) {
        tt_list_push_back(&node->nominees, &pod->nomination);
    }
}

static void forget_pod(struct placement *placement, struct placement_pod *pod)
{
    if (pod->node != NULL) {
        release(placement, pod);
    }
    (void)tt_map_remove(placement->pods_by_key, pod->key); /* always present */
}

static bool wants_place(const struct tt_view *view)
{
    struct tt_str scheduler = tt_view_str(view, "spec.schedulerName");
    return !tt_view_is_deleting(view) &&
           (scheduler.len == 0 || tt_str_eq(scheduler, TT_STR("default-scheduler")));
}

/* Charges a bound pod. Bound pods acquire selector counts immediately and pending pods only when
 * scheduled, so after a relist the pending pods cannot use up the counts that bound pods need. */
static void keep_bound(struct placement *placement, struct placement_pod *pod,
                       struct placement_node *node, const struct tt_view *view)
{
    if (!placement_count(placement, pod, view)) {
        TT_LOG(TT_LOG_WARN, "scheduler",
               "a bound pod's anti-affinity may not be enforced: too many distinct affinity terms are in use",
               TT_F_STR("name", pod->key));
    }
    charge(node, pod);
    stir_others(placement, pod);
}

static void keep_pod(struct placement *placement, const struct tt_view *view)
{
    struct tt_str node = tt_view_str(view, "spec.nodeName");
    struct tt_str key = view->item->key;
    if (is_finished(tt_view_str(view, "status.phase")) || (node.len == 0 && !wants_place(view))) {
        return;
    }
    struct tt_str owner, owner_name, owner_uid;
    struct placement_pod *pod = tt_xcalloc(1, sizeof *pod + key.len);
    memcpy(pod + 1, key.ptr, key.len);
    pod->key = tt_str((const char *)(pod + 1), key.len);
    tt_list_init(&pod->link);
    tt_list_init(&pod->on_node);
    tt_list_init(&pod->nomination);
    pod->priority = tt_view_i64(view, "spec.priority", 0);
    pod->is_ending = tt_view_is_deleting(view);
    pod->is_daemon = tt_view_controller(view, &owner, &owner_name, &owner_uid) &&
                     tt_str_eq_c(owner, "DaemonSet");
    if (tt_map_set(placement->pods_by_key, key, pod, NULL) != TT_OK) {
        free_pod(pod); /* over four million pods; the agent rejects any overcommit */
        return;
    }
    resident_come(&pod->resident, placement->census, view);
    struct tt_str nominee = tt_view_str(view, "status.nominatedNodeName");
    struct placement_node *at =
        node.len + nominee.len > 0 ? node_of(placement, node.len > 0 ? node : nominee) : NULL;
    if (at != NULL) {
        room_of_pod(view, &pod->room);
    }
    if (node.len > 0 && at != NULL) {
        keep_bound(placement, pod, at, view);
    } else if (node.len == 0) {
        placement_nominate(pod, at);
        push(&placement->fresh, pod);
    }
}

bool placement_see_pod(struct placement *placement, struct tt_observer *observer,
                       const struct tt_change *change)
{
    struct tt_str key = change->item != NULL ? change->item->key : change->prev->key;
    struct placement_pod *pod = tt_map_get(placement->pods_by_key, key);
    struct tt_view view;
    if (is_same(pod, observer, change)) {
        bool is_ending =
            tt_observe_text(observer, change->item, TT_STR("metadata"), TT_STR("deletionTimestamp"))
                .len > 0;
        if (!tt_list_empty(&pod->link) || (is_ending && (pod->is_sent || !pod->is_ending))) {
            stir_others(placement, pod);
        }
        tt_list_remove(&pod->link);
        set_ending(pod, is_ending);
        pod->is_sent = false;
        return has_work(placement);
    }
    bool had_room = pod != NULL && pod->node != NULL;
    bool had_headcounts = pod != NULL && pod->resident.holds.count > 0;
    if (pod != NULL) {
        forget_pod(placement, pod);
    }
    if (tt_observe_view(observer, change->item, &view)) {
        keep_pod(placement, &view);
    }
    if (had_room) {
        stir(placement);
    }
    if (had_headcounts) {
        stir_list(placement, &placement->waiting_for_headcounts);
    }
    return has_work(placement);
}

bool placement_see_namespace(struct placement *placement, struct tt_observer *observer,
                             const struct tt_change *change, struct tt_str name)
{
    struct tt_view view;
    bool is_there = tt_observe_view(observer, change->item, &view);
    if (census_see_namespace(placement->census, name, is_there ? view.root : NULL)) {
        stir(placement); /* also pods without terms: anti-affinity may have lapsed */
    }
    return has_work(placement);
}

bool placement_see_claim(struct placement *placement)
{
    stir(placement);
    return has_work(placement);
}

/* ---- scheduling ---- */

size_t placement_idle_run(const struct placement *placement)
{
    size_t run = 0;
    while (run < PLACEMENT_RUNS && !tt_list_empty(&placement->promised[run])) {
        run++;
    }
    return run % PLACEMENT_RUNS;
}

void placement_send(struct placement_pod *victim)
{
    set_ending(victim, true);
    victim->is_sent = true;
}

/* Unmarks the node's preemption victims after the commit that would have deleted them failed. */
static void call_back(struct placement_node *node)
{
    for (struct tt_list *at = node->pods.next; at != &node->pods; at = at->next) {
        struct placement_pod *pod = TT_CONTAINER_OF(at, struct placement_pod, on_node);
        set_ending(pod, pod->is_ending && !pod->is_sent);
        pod->is_sent = false;
    }
}

void placement_begin(struct placement *placement, size_t run)
{
    struct tt_list *link;
    while ((link = tt_list_pop_front(&placement->promised[run])) != NULL) {
        struct placement_pod *pod = TT_CONTAINER_OF(link, struct placement_pod, link);
        if (pod->node != NULL) {
            release(placement, pod);
            stir(placement);
        } else if (pod->nominee != NULL) {
            call_back(pod->nominee);
        }
        push(&placement->fresh, pod);
    }
}

struct placement_pod *placement_next(struct placement *placement)
{
    struct tt_list *fresh = &placement->fresh, *again = &placement->again;
    bool is_fresh =
        !tt_list_empty(fresh) &&
        (tt_list_empty(again) || pod_at(fresh->next)->priority >= pod_at(again->next)->priority);
    struct tt_list *list = is_fresh ? fresh : again;
    struct tt_list *link = tt_list_pop_front(list);
    return link != NULL ? TT_CONTAINER_OF(link, struct placement_pod, link) : NULL;
}

bool placement_count(const struct placement *placement, struct placement_pod *pod,
                     const struct tt_view *view)
{
    pod->is_counted = pod->is_counted || pod_terms_hold(&pod->resident, placement->census, view);
    return pod->is_counted;
}

void placement_promise(struct placement *placement, size_t run, struct placement_pod *pod,
                       struct placement_node *node)
{
    TT_ASSERT(pod->node == NULL && run < PLACEMENT_RUNS);
    tt_list_push_back(&placement->promised[run], &pod->link);
    if (node != NULL) {
        placement_nominate(pod, NULL);
        charge(node, pod);
    }
}

void placement_wait(struct placement *placement, struct placement_pod *pod)
{
    TT_ASSERT(pod->node == NULL);
    if (!pod->is_counted) {
        push(&placement->waiting_for_headcounts, pod);
    } else {
        push(pod->resident.holds.count > 0 ? &placement->waiting_for_others : &placement->waiting,
             pod);
    }
}

void placement_retry(struct placement *placement, struct placement_pod *pod)
{
    tt_list_push_back(placement->fresh.next, &pod->link); /* at the front */
}
