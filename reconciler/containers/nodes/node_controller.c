/* The node lifecycle controller taints unreachable and not-ready nodes and evicts pods that no
 * longer tolerate a node's taints.
 *
 *   lease renewed, runtime ready   no lifecycle taint
 *   lease renewed, Ready=False     taint not-ready:NoExecute
 *   lease expired                  Ready=Unknown, taint unreachable:NoExecute
 *   no Node for MISSING_MS         remove its pods; a live agent registers the Node again
 *
 * Any NoExecute taint evicts each pod that does not tolerate it, or whose toleration has expired
 * (300 s by default for the lifecycle taints). The pod is marked for deletion, so its ReplicaSet
 * replaces it immediately and the agent stops it if it returns. If more nodes failed together than
 * are healthy, the servers may be partitioned, and lifecycle taints evict nothing (docs/adr/0080).
 *
 * Uncertainty never deletes a pod: durations count only time that this leader observed (nodes.h),
 * and a server that was suspended starts over like a new leader. */
#include "base/map.h"
#include "lib/json/build.h"
#include "model/object/deletion.h"
#include "reconciler/containers/containers.h"
#include "reconciler/containers/nodes/nodes.h"
#include "reconciler/containers/pods.h"
#include "reconciler/engine/index.h"

enum {
    NODES_MAX = 8192,
    PODS_MAX = 1 << 20,
    LEASE_SECONDS_DEFAULT = 10,
    EVICT_MAX = 100,
    TAINTS_MAX = 64,      /* per node; further taints are not enforced */
    LOOK_AGAIN_MS = 5000, /* for an unhealthy node */
    ASLEEP_MS = 30000,    /* a longer gap between passes: this server was suspended */
    MISSING_MS = 40000,
};

struct node_controller {
    struct tt_controller base; /* first member */
    struct nodes *nodes;       /* owned; observed node health */
    struct tt_index *pods;     /* owned; node name to pod keys */
    struct tt_map *calm; /* owned set of nodes without NoExecute taints */
    uint64_t awake_ms;   /* monotonic time of the last pass; 0: none yet */
};

/* A node's problem, which determines its lifecycle taint. */
enum trouble { TROUBLE_NONE, TROUBLE_NOT_READY, TROUBLE_SILENT, TROUBLES };
static const char *const taint_keys[TROUBLES] = {"", "node.kubernetes.io/not-ready",
                                                 "node.kubernetes.io/unreachable"};

struct taint {
    yyjson_val *value; /* in the Node */
    uint64_t age_ms;   /* how long this leader has enforced it */
    bool is_ours;      /* one of taint_keys */
};
struct node_plan {
    struct node_controller *self;    /* borrowed */
    struct tt_pass *pass;            /* borrowed */
    struct tt_view node;             /* item NULL: the Node is deleted */
    struct tt_str name;              /* borrowed; the key */
    struct taint taints[TAINTS_MAX]; /* those with effect NoExecute */
    size_t taint_count;
    bool is_cut_off;                 /* lifecycle taints do not evict */
    size_t evicted;                  /* in this pass; at most EVICT_MAX */
    int result;                      /* the first error */
    struct tt_err *err;              /* borrowed; describes `result` */
};

static void requeue_after(struct tt_pass *pass, uint64_t wait_ms)
{
    if (pass->requeue_after_ms == 0 || wait_ms < pass->requeue_after_ms) {
        pass->requeue_after_ms = wait_ms;
    }
}

/* ---- taints ---- */

static enum trouble trouble_of(struct tt_str taint_key)
{
    return tt_str_eq_c(taint_key, taint_keys[TROUBLE_NOT_READY]) ? TROUBLE_NOT_READY
           : tt_str_eq_c(taint_key, taint_keys[TROUBLE_SILENT])  ? TROUBLE_SILENT
                                                                 : TROUBLE_NONE;
}

/* Returns the problem that the node's lifecycle taints indicate, and their timeAdded in
 * *ret_since_ms. */
static enum trouble marked_trouble(const struct tt_view *node, uint64_t *ret_since_ms)
{
    enum trouble marked = TROUBLE_NONE;
    size_t index;
    size_t count;
    yyjson_val *taint;
    yyjson_arr_foreach(tt_json_get(node->root, "spec.taints"), index, count, taint)
    {
        enum trouble trouble = trouble_of(tt_json_str_of(yyjson_obj_get(taint, "key")));
        if (trouble > marked) {
            marked = trouble;
            /* unchanged if absent */
            (void)tt_time_parse(tt_json_str_of(yyjson_obj_get(taint, "timeAdded")), ret_since_ms);
        }
    }
    return marked;
}

/* Replaces the lifecycle taints with the one for `problem`. Returns false if the arena is full. */
static bool put_taint(struct tt_object *object, enum trouble trouble, uint64_t now_ms)
{
    char text[TT_TIME_TEXT_SIZE];
    struct tt_str now = tt_str(text, tt_time_format(now_ms, text));
    yyjson_mut_val *taints = tt_json_mut_get(object->root, "spec.taints");
    if (taints == NULL || !yyjson_mut_is_arr(taints)) {
        taints = yyjson_mut_arr(object->doc);
        if (taints == NULL || !tt_json_set(object->doc, object->root, "spec.taints", taints)) {
            return false;
        }
    }
    yyjson_mut_arr_iter it = yyjson_mut_arr_iter_with(taints);
    for (yyjson_mut_val *taint; (taint = yyjson_mut_arr_iter_next(&it)) != NULL;) {
        if (trouble_of(tt_json_mut_get_str(taint, "key")) != TROUBLE_NONE) {
            tt_json_remove_item(&it);
        }
    }
    if (trouble == TROUBLE_NONE) {
        return yyjson_mut_arr_size(taints) > 0 || tt_json_remove_path(object->root, "spec.taints");
    }
    return yyjson_mut_arr_append(
        taints, TT_JSON_BUILD(object->doc, "{key: %, effect: %, timeAdded: %}",
                              TT_IN(taint_keys[trouble]), TT_IN("NoExecute"), TT_IN(now)));
}

static void note_mark(struct node_plan *plan, enum trouble trouble)
{
    if (trouble == TROUBLE_NONE) {
        tt_pass_event(plan->pass, &plan->node, TT_EVENT_NORMAL, "NodeReady",
                      "Node %.*s is ready again", TT_STR_ARG(plan->name));
    } else {
        tt_pass_event(plan->pass, &plan->node, TT_EVENT_WARNING, "NodeNotReady",
                      "Node %.*s status is now: NodeNotReady, %s", TT_STR_ARG(plan->name),
                      trouble == TROUBLE_SILENT ? "its agent stopped renewing its lease"
                                                : "its container runtime does not respond");
    }
}

static int mark(struct node_plan *plan, enum trouble trouble, const struct tt_view *lease,
                struct tt_err *err)
{
    struct tt_object object;
    int r = tt_pass_edit(plan->pass, &plan->node, &object, err);
    if (r != TT_OK) {
        return r;
    }
    const struct tt_condition condition = {
        .type = "Ready",
        .status = "Unknown",
        .reason = "NodeStatusUnknown",
        .message = TT_STR("The node's agent stopped renewing its lease.")};
    /* The agent sets every other state of the Ready condition. */
    if (!put_taint(&object, trouble, plan->pass->now_ms) ||
        (trouble == TROUBLE_SILENT &&
         !tt_object_set_condition(&object, &condition, plan->pass->now_ms, false))) {
        return TT_FAIL(err, TT_ETOOLARGE, "taint node: memory limit exceeded");
    }
    note_mark(plan, trouble);
    r = tt_pass_replace(plan->pass, &plan->node, &object, err);
    return r == TT_OK ? tt_pass_rely(plan->pass, lease, err) : r;
}

/* ---- eviction ---- */

/* Reads the node's NoExecute taints and their ages. */
static void read_taints(struct node_plan *plan)
{
    uint64_t ids[TAINTS_MAX];
    uint64_t now_ms = plan->pass->monotonic_ms;
    uint64_t calm_ms = nodes_since_cut_off_ms(plan->self->nodes, now_ms);
    size_t index;
    size_t count;
    yyjson_val *taint;
    yyjson_arr_foreach(tt_json_get(plan->node.root, "spec.taints"), index, count, taint)
    {
        struct tt_str key = tt_json_str_of(yyjson_obj_get(taint, "key"));
        if (plan->taint_count < TAINTS_MAX &&
            tt_str_eq(tt_json_str_of(yyjson_obj_get(taint, "effect")), TT_STR("NoExecute"))) {
            ids[plan->taint_count] =
                tt_str_hash(key) ^ ~tt_str_hash(tt_json_str_of(yyjson_obj_get(taint, "value")));
            plan->taints[plan->taint_count++] =
                (struct taint){.value = taint, .is_ours = trouble_of(key) != TROUBLE_NONE};
        }
    }
    nodes_keep_taints(plan->self->nodes, plan->name, ids, plan->taint_count);
    for (size_t i = 0; i < plan->taint_count; i++) {
        uint64_t age_ms = nodes_taint_age_ms(plan->self->nodes, plan->name, ids[i], now_ms);
        plan->taints[i].age_ms = plan->taints[i].is_ours && calm_ms < age_ms ? calm_ms : age_ms;
    }
}

/* Returns how long the pod has been bound, which caps the age of any taint for this pod. */
static uint64_t bound_for_ms(const struct node_plan *plan, const struct tt_view *pod)
{
    uint64_t since_ms = 0;
    if (!tt_view_condition_true(pod, "PodScheduled", &since_ms) || since_ms == 0) {
        (void)tt_time_parse(tt_view_str(pod, "metadata.creationTimestamp"), &since_ms);
    }
    return plan->pass->now_ms > since_ms ? plan->pass->now_ms - since_ms : 0;
}

static bool may_stay(struct node_plan *plan, const struct tt_view *pod)
{
    uint64_t bound_ms = bound_for_ms(plan, pod);
    for (size_t i = 0; i < plan->taint_count; i++) {
        const struct taint *taint = &plan->taints[i];
        uint64_t tolerated_ms = 0;
        uint64_t age_ms = bound_ms < taint->age_ms ? bound_ms : taint->age_ms;
        if (taint->is_ours && plan->is_cut_off) {
            continue;
        }
        if (!pod_tolerates(pod, taint->value, &tolerated_ms)) {
            tolerated_ms = taint->is_ours ? POD_TOLERATES_TROUBLE_MS : 0; /* the pod predates default tolerations */
        }
        if (tolerated_ms == POD_TOLERATES_FOREVER) {
            continue;
        }
        if (age_ms >= tolerated_ms) {
            return false;
        }
        requeue_after(plan->pass, tolerated_ms - age_ms);
    }
    return true;
}

static int evict(struct node_plan *plan, const struct tt_view *pod, struct tt_err *err)
{
    if (!tt_str_eq(tt_view_str(pod, "spec.nodeName"), plan->name)) {
        return TT_OK;
    }
    if (plan->evicted == EVICT_MAX) {
        return TT_FAIL(err, TT_EBUSY, "more pods will be evicted in the next pass");
    }
    if (plan->node.item == NULL) {
        plan->evicted++;
        return tt_pass_delete(plan->pass, pod, 0, err); /* no agent is left to stop it */
    }
    if (tt_view_is_deleting(pod) || may_stay(plan, pod)) {
        return TT_OK;
    }
    int r = tt_pass_delete(plan->pass, pod, -1, err);
    if (r == TT_OK) {
        plan->evicted++;
        tt_pass_event(plan->pass, pod, TT_EVENT_NORMAL, "TaintManagerEviction",
                      "Marking for deletion Pod %.*s/%.*s", TT_STR_ARG(pod->ref.ns),
                      TT_STR_ARG(pod->ref.name));
    }
    return r;
}

static void visit_pod(void *ctx, struct tt_str key)
{
    struct node_plan *plan = ctx;
    const struct tt_item *item = tt_version_get(plan->pass->version, key);
    struct tt_view pod;
    if (plan->result != TT_OK || item == NULL) {
        return;
    }
    plan->result = tt_pass_peek(plan->pass, item, &pod, plan->err);
    if (plan->result == TT_OK) {
        plan->result = evict(plan, &pod, plan->err);
    }
}

static int evict_all(struct node_plan *plan, struct tt_err *err)
{
    plan->err = err;
    tt_index_each(plan->self->pods, plan->name, visit_pod, plan);
    return plan->result;
}

/* Records an Event that eviction is suspended, once per failure of the node. */
static void tell_cut_off(struct node_plan *plan, const struct nodes_count *count)
{
    if (plan->is_cut_off && nodes_tell_cut_off(plan->self->nodes, plan->name)) {
        tt_pass_event(
            plan->pass, &plan->node, TT_EVENT_WARNING, "EvictionStopped",
            "%zu nodes failed together and %zu are healthy: the servers may be partitioned, so no pods are evicted. If this node will not return, delete it (kubectl delete node %.*s) to reschedule its pods",
            count->fallen, count->well, TT_STR_ARG(plan->name));
    }
}

/* ---- one node ---- */

static int plan_missing(struct node_plan *plan, struct tt_err *err)
{
    uint64_t missing_ms = nodes_missing_ms(plan->self->nodes, plan->name, plan->pass->monotonic_ms);
    if (missing_ms < MISSING_MS) {
        requeue_after(plan->pass, MISSING_MS - missing_ms);
        return TT_OK;
    }
    int r = evict_all(plan, err);
    if (r == TT_OK && plan->evicted == 0) {
        nodes_forget(plan->self->nodes, plan->name);
    }
    return r;
}

static enum trouble find_trouble(struct node_plan *plan, enum node_word word)
{
    yyjson_val *ready = tt_view_condition(&plan->node, "Ready");
    if (word == NODE_SILENT) {
        return TROUBLE_SILENT;
    }
    return tt_str_eq(tt_json_str_of(yyjson_obj_get(ready, "status")), TT_STR("False"))
               ? TROUBLE_NOT_READY
               : TROUBLE_NONE;
}

static enum node_word listen(struct node_plan *plan, const struct tt_view *lease)
{
    int64_t seconds = tt_view_i64(lease, "spec.leaseDurationSeconds", LEASE_SECONDS_DEFAULT);
    const struct node_lease row = {
        .revision = lease->item != NULL ? lease->item->mod_revision : 0,
        .duration_ms = (uint64_t)(seconds > 0 ? seconds : LEASE_SECONDS_DEFAULT) * 1000u};
    uint64_t left_ms;
    enum node_word word =
        nodes_listen(plan->self->nodes, plan->name, &row, plan->pass->monotonic_ms, &left_ms);
    if (left_ms > 0) {
        requeue_after(plan->pass, left_ms);
    }
    return word;
}

/* Records the node's health and checks whether the servers may be partitioned instead. */
static void take_stock(struct node_plan *plan, enum node_word word, enum trouble trouble,
                       uint64_t since_ms)
{
    struct nodes *nodes = plan->self->nodes;
    uint64_t now_ms = plan->pass->monotonic_ms;
    struct nodes_count count;
    if (trouble != TROUBLE_NONE) {
        nodes_fall(nodes, plan->name, since_ms);
        plan->is_cut_off = nodes_are_cut_off(nodes, plan->name, now_ms, &count);
        requeue_after(plan->pass, LOOK_AGAIN_MS);
        if (word != NODE_UNHEARD) {
            tell_cut_off(plan, &count);
        }
    } else if (word == NODE_HEARD) {
        nodes_rise(nodes, plan->name, now_ms);
    }
}

static int plan_present(struct node_plan *plan, const struct tt_view *lease, struct tt_err *err)
{
    uint64_t since_ms = plan->pass->now_ms;
    enum node_word word = listen(plan, lease);
    enum trouble marked = marked_trouble(&plan->node, &since_ms);
    enum trouble trouble = word == NODE_UNHEARD ? marked : find_trouble(plan, word);
    take_stock(plan, word, trouble, since_ms);
    if (trouble != marked) {
        return mark(plan, trouble, lease, err); /* this write enqueues the node again for eviction */
    }
    read_taints(plan);
    int r = plan->taint_count > 0 && word != NODE_UNHEARD ? evict_all(plan, err) : TT_OK;
    if (plan->evicted > 0 && (r == TT_OK || r == TT_EBUSY)) { /* abort if the node recovers meanwhile */
        int relied = tt_pass_rely(plan->pass, &plan->node, err);
        if (relied == TT_OK && word == NODE_SILENT) {
            relied = tt_pass_rely(plan->pass, lease, err);
        }
        r = relied != TT_OK ? relied : r;
    }
    return r;
}

static int reconcile_node(struct tt_controller *base, struct tt_pass *pass, struct tt_str key,
                          struct tt_err *err)
{
    struct node_controller *self = TT_CONTAINER_OF(base, struct node_controller, base);
    struct node_plan plan = {.self = self, .pass = pass, .name = key};
    const struct tt_object_ref node = {.resource = TT_STR("nodes"), .name = key};
    const struct tt_object_ref lease_ref = {.group = TT_STR("coordination.k8s.io"),
                                            .resource = TT_STR("leases"),
                                            .ns = TT_STR("kube-node-lease"),
                                            .name = key};
    struct tt_view lease;
    if (pass->monotonic_ms - self->awake_ms > ASLEEP_MS) {
        nodes_free(self->nodes);
        self->nodes = nodes_new(NODES_MAX);
    }
    self->awake_ms = pass->monotonic_ms;
    int r = tt_pass_get(pass, &node, &plan.node, err);
    if (r == TT_OK) {
        r = tt_pass_get(pass, &lease_ref, &lease, err);
    }
    if (r != TT_OK) {
        return r;
    }
    return plan.node.item == NULL ? plan_missing(&plan, err) : plan_present(&plan, &lease, err);
}

/* ---- observing ---- */

/* Enqueues the node and tracks whether it has NoExecute taints. Binding a pod to an untainted node
 * needs no pass. A node that does not fit in the set counts as tainted. */
static void see_node(struct node_controller *self, const struct tt_change *change,
                     struct tt_str name, struct tt_observer *observer)
{
    bool is_calm =
        change->item != NULL && !tt_observe_mentions(observer, change->item, "NoExecute");
    if (!is_calm || tt_map_set(self->calm, name, self, NULL) != TT_OK) {
        (void)tt_map_remove(self->calm, name); /* may be absent */
    }
    tt_observe_add(observer, name, 0);
}

/* Indexes a pod by node. A new binding to a missing or tainted node enqueues that node, so no
 * periodic scan is needed. */
static void observe_pod(struct node_controller *self, const struct tt_change *change,
                        struct tt_observer *observer)
{
    struct tt_str before = tt_observe_node(observer, change->prev, NULL);
    struct tt_str now = tt_observe_node(observer, change->item, change->prev);
    if (tt_str_eq(before, now)) {
        return;
    }
    if (change->prev != NULL) {
        tt_index_remove(self->pods, before, change->prev->key);
    }
    if (now.len > 0) {
        tt_index_add(self->pods, now, change->item->key);
    }
    if (now.len > 0 && tt_map_get(self->calm, now) == NULL) {
        tt_observe_add(observer, now, 0);
    }
}

static void observe_node(struct tt_controller *base, const struct tt_change *change,
                         const struct tt_object_ref *ref, struct tt_observer *observer)
{
    struct node_controller *self = TT_CONTAINER_OF(base, struct node_controller, base);
    if (ref->group.len == 0 && tt_str_eq(ref->resource, TT_STR("nodes"))) {
        see_node(self, change, ref->name, observer);
    } else if (tt_str_eq(ref->resource, TT_STR("leases")) &&
               tt_str_eq(ref->ns, TT_STR("kube-node-lease"))) {
        tt_observe_add(observer, ref->name, 0);
    } else if (ref->group.len == 0 && tt_str_eq(ref->resource, TT_STR("pods"))) {
        observe_pod(self, change, observer);
    }
}

static void drop_seen(struct node_controller *self)
{
    nodes_free(self->nodes);
    tt_index_free(self->pods);
    tt_map_free(self->calm);
}

static void reset_node(struct tt_controller *base)
{
    struct node_controller *self = TT_CONTAINER_OF(base, struct node_controller, base);
    drop_seen(self);
    self->nodes = nodes_new(NODES_MAX);
    self->pods = tt_index_new("pods by node", PODS_MAX);
    self->calm = tt_map_new(NODES_MAX, NULL);
    self->awake_ms = 0;
}

static void free_node(struct tt_controller *base)
{
    struct node_controller *self = TT_CONTAINER_OF(base, struct node_controller, base);
    drop_seen(self);
    tt_free(self);
}

static const struct tt_controller declaration = {
    .name = "node",
    .component = "node-controller",
    .observe = observe_node,
    .reconcile = reconcile_node,
    .skips_webhooks = true,
    .reset = reset_node,
    .free = free_node,
};

struct tt_controller *tt_node_controller_new(void)
{
    struct node_controller *self = TT_NEW(struct node_controller);
    tt_controller_init(&self->base, &declaration);
    reset_node(&self->base);
    return &self->base;
}
