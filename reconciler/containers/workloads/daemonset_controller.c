/* The DaemonSet controller runs one pod on each eligible node.
 *
 *   eligible node without a pod         create a pod bound to it
 *   finished pod                        delete it after a short delay
 *   extra pod, or ineligible node       delete the pod
 *   pod of an old revision              delete it, within maxUnavailable
 *
 * With maxSurge, the new pod is created first and the old one is deleted when the new one is
 * available. Daemon pods tolerate the node condition taints. */
#include "lib/json/build.h"
#include "model/object/selector.h"
#include "reconciler/containers/containers.h"
#include "reconciler/containers/pods.h"
#include "reconciler/containers/scheduler/affinity.h"
#include "reconciler/containers/workloads/revisions.h"

enum {
    CHANGES_MAX = 50, /* creations, and also deletions, per pass */
    COUNT_MAX = 1 << 17,
    ENDED_REST_MS = 5000, /* minimum age of a finished pod before it is replaced */
    REFUSED_AGAIN_MS = 5000,
};

struct member {
    const struct tt_item *item; /* borrowed from the version */
    struct tt_str node;         /* in the arena */
    struct tt_str hash;         /* revision hash; in the arena */
    bool is_ending;
    bool has_ended;             /* Succeeded or Failed */
    bool is_ready;
    bool is_available;          /* Ready for minReadySeconds */
};
struct daemonset_plan {
    struct tt_pass *pass;                     /* borrowed */
    struct tt_view set;
    struct tt_view template;                  /* the pod template, viewed as a pod */
    const struct tt_label_selector *selector;
    struct revisions revisions;
    struct member *pods;                      /* sorted by node; in the arena */
    struct tt_str *nodes;                     /* eligible nodes; in the arena */
    size_t pod_count, node_count;
    size_t created, deleted;                  /* in this pass */
    int64_t surge_max; /* nodes that may have both an old and a new pod */
    int64_t current, misplaced, ready, updated, available; /* for the status */
    bool moved;                                            /* pods were adopted or released */
    bool is_refused;                                       /* a create was rejected: stop creating */
};

/* ---- pods ---- */

static struct tt_str keep(const struct daemonset_plan *plan, struct tt_str text)
{
    const char *copy = tt_arena_strndup(plan->pass->arena, text.len > 0 ? text.ptr : "", text.len);
    return copy != NULL ? tt_str(copy, text.len) : TT_STR("");
}

/* Returns the list with capacity for one more item, doubling it if necessary, or NULL at the
 * limit. */
static void *grown(const struct daemonset_plan *plan, void *list, size_t count, size_t size)
{
    bool is_full = count == 0 || (count >= 16 && (count & (count - 1)) == 0);
    if (!is_full) {
        return list;
    }
    size_t cap = count == 0 ? 16 : 2 * count;
    void *more = cap > COUNT_MAX ? NULL : tt_arena_alloc(plan->pass->arena, cap * size);
    if (more != NULL && count > 0) {
        memcpy(more, list, count * size);
    }
    return more;
}

static int see_pod(void *ctx, const struct tt_view *pod, struct tt_err *err)
{
    struct daemonset_plan *plan = ctx;
    struct tt_str kind, name, uid;
    struct tt_str phase = tt_view_str(pod, "status.phase");
    yyjson_val *labels = tt_json_get(pod->root, "metadata.labels");
    bool owned = tt_view_controller(pod, &kind, &name, &uid);
    bool matches = tt_label_selector_imatch(plan->selector, labels);
    uint64_t wait_ms;
    if (owned && !tt_str_eq(uid, tt_view_uid(&plan->set))) {
        return TT_OK;
    }
    if (owned != matches && !tt_view_is_deleting(pod) && !tt_pass_is_full(plan->pass)) {
        plan->moved = true;
        return owned ? release_owned(plan->pass, &plan->set, pod, err)
                     : adopt_orphan(plan->pass, &plan->set, pod, err);
    }
    if (!owned || !matches) {
        return TT_OK;
    }
    plan->pods = grown(plan, plan->pods, plan->pod_count, sizeof *plan->pods);
    if (plan->pods == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "more than %zu pods", plan->pod_count);
    }
    plan->pods[plan->pod_count++] = (struct member){
        .item = pod->item,
        .node = keep(plan, tt_view_str(pod, "spec.nodeName")),
        .hash = keep(plan, tt_json_str_of(yyjson_obj_get(labels, REVISION_LABEL))),
        .is_ending = tt_view_is_deleting(pod),
        .has_ended = tt_str_eq_c(phase, "Succeeded") || tt_str_eq_c(phase, "Failed"),
        .is_ready = tt_view_condition_true(pod, "Ready", NULL),
        .is_available = pod_is_available(pod, tt_view_i64(&plan->set, "spec.minReadySeconds", 0),
                                         plan->pass->now_ms, &wait_ms)};
    if (wait_ms > 0 &&
        (plan->pass->requeue_after_ms == 0 || wait_ms < plan->pass->requeue_after_ms)) {
        plan->pass->requeue_after_ms = wait_ms;
    }
    return TT_OK;
}

/* Orders pods by node, then oldest first. */
static int by_node(const void *left, const void *right)
{
    const struct member *a = left;
    const struct member *b = right;
    int order = tt_str_cmp(a->node, b->node);
    return order != 0 ? order
                      : (a->item->create_revision > b->item->create_revision) -
                            (a->item->create_revision < b->item->create_revision);
}

/* ---- nodes ---- */

static const char *const troubles[] = {
    "node.kubernetes.io/not-ready",          "node.kubernetes.io/unreachable",
    "node.kubernetes.io/disk-pressure",      "node.kubernetes.io/memory-pressure",
    "node.kubernetes.io/pid-pressure",       "node.kubernetes.io/unschedulable",
    "node.kubernetes.io/network-unavailable"};
enum { TROUBLES = sizeof troubles / sizeof troubles[0] };

static bool is_trouble(struct tt_str key)
{
    for (size_t i = 0; i < TROUBLES; i++) {
        if (tt_str_eq_c(key, troubles[i])) {
            return true;
        }
    }
    return false;
}

static bool is_meant(const struct daemonset_plan *plan, const struct tt_view *node)
{
    struct tt_str only = tt_view_str(&plan->template, "spec.nodeName");
    struct affinity affinity = affinity_of(&plan->template);
    yyjson_val *taint;
    size_t i, n;
    uint64_t unused;
    if ((only.len > 0 && !tt_str_eq(only, node->ref.name)) || tt_view_is_deleting(node) ||
        !affinity_allows(&affinity, node->root)) {
        return false;
    }
    yyjson_arr_foreach(tt_json_get(node->root, "spec.taints"), i, n, taint)
    {
        if (!tt_str_eq_c(tt_json_get_str(taint, "effect"), "PreferNoSchedule") &&
            !is_trouble(tt_json_get_str(taint, "key")) &&
            !pod_tolerates(&plan->template, taint, &unused)) {
            return false;
        }
    }
    return true;
}

static int see_node(void *ctx, const struct tt_view *node, struct tt_err *err)
{
    struct daemonset_plan *plan = ctx;
    if (!is_meant(plan, node)) {
        return TT_OK;
    }
    plan->nodes = grown(plan, plan->nodes, plan->node_count, sizeof *plan->nodes);
    if (plan->nodes == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "more than %zu nodes", plan->node_count);
    }
    plan->nodes[plan->node_count++] = keep(plan, node->ref.name);
    return TT_OK;
}

/* ---- changes ---- */

static bool add_tolerations(yyjson_mut_doc *pod)
{
    yyjson_mut_val *root = yyjson_mut_doc_get_root(pod);
    yyjson_mut_val *list = tt_json_mut_get(root, "spec.tolerations");
    bool ok = true;
    if (list == NULL) {
        list = yyjson_mut_arr(pod);
        ok = tt_json_set(pod, root, "spec.tolerations", list);
    }
    for (size_t i = 0; ok && i < TROUBLES; i++) {
        yyjson_mut_val *one =
            TT_JSON_BUILD(pod, "{key: %, operator: %, effect: %}", TT_IN(troubles[i]),
                          TT_IN("Exists"), TT_IN(i < 2 ? "NoExecute" : "NoSchedule"));
        ok = one != NULL && yyjson_mut_arr_append(list, one);
    }
    return ok;
}

/* Clears a rejected create and schedules a retry, so that the pods within the quota are still
 * created. pod_create has recorded the Event. */
static int keep_refusal(struct daemonset_plan *plan, struct tt_err *err)
{
    plan->is_refused = true;
    plan->pass->requeue_after_ms = REFUSED_AGAIN_MS;
    tt_err_init(err);
    return TT_OK;
}

static int create(struct daemonset_plan *plan, struct tt_str node, struct tt_err *err)
{
    if (plan->is_refused) {
        return TT_OK;
    }
    if (plan->created++ == CHANGES_MAX) {
        return TT_FAIL(err, TT_EBUSY, "more pods will be created in the next pass");
    }
    yyjson_mut_doc *pod = pod_of_template(plan->pass, &plan->set, plan->template.root);
    yyjson_mut_val *root = yyjson_mut_doc_get_root(pod);
    char *prefix = tt_arena_printf(plan->pass->arena, "%.*s-", TT_STR_ARG(plan->set.ref.name));
    if (root == NULL || prefix == NULL ||
        !tt_json_set_str(pod, root, "metadata.generateName", tt_str_c(prefix)) ||
        !tt_json_set_str(pod, root, "spec.nodeName", node) ||
        !put_mark(pod, "labels", REVISION_LABEL, plan->revisions.newest.hash) ||
        !add_tolerations(pod)) {
        return TT_FAIL(err, TT_ETOOLARGE, "create pod: memory limit exceeded");
    }
    int r = pod_create(plan->pass, &plan->set, pod, err);
    return r == TT_EFORBIDDEN && !plan->pass->ns_is_ending ? keep_refusal(plan, err) : r;
}

static int end(struct daemonset_plan *plan, struct member *pod, struct tt_err *err)
{
    if (pod->is_ending) {
        return TT_OK;
    }
    if (plan->deleted++ == CHANGES_MAX) {
        return TT_FAIL(err, TT_EBUSY, "more pods will be deleted in the next pass");
    }
    pod->is_ending = true;
    return pod_delete(plan->pass, &plan->set, pod->item, err);
}

static bool is_new(const struct daemonset_plan *plan, const struct member *pod)
{
    return tt_str_eq(pod->hash, plan->revisions.newest.hash);
}

/* Deletes a finished pod once it is old enough, so that a pod that fails immediately does not cause
 * a hot loop. */
static int end_ended(struct daemonset_plan *plan, struct member *pod, struct tt_err *err)
{
    struct tt_view view;
    uint64_t made_ms = 0;
    int r = tt_pass_peek(plan->pass, pod->item, &view, err);
    if (r != TT_OK) {
        return r;
    }
    (void)tt_time_parse(tt_view_str(&view, "metadata.creationTimestamp"),
                        &made_ms); /* always present */
    if (made_ms + ENDED_REST_MS > plan->pass->now_ms) {
        plan->pass->requeue_after_ms = made_ms + ENDED_REST_MS - plan->pass->now_ms;
        return TT_OK;
    }
    return end(plan, pod, err);
}

/* Reports whether a node's second pod may stay: during a surge, it has one old and one new pod. */
static bool may_stay_too(const struct daemonset_plan *plan, const struct member *first,
                         const struct member *pod)
{
    return plan->surge_max > 0 && is_new(plan, first) != is_new(plan, pod);
}

/* Reconciles the pods of one eligible node. */
static int settle_node(struct daemonset_plan *plan, struct tt_str node, struct member *pods,
                       size_t count, struct tt_err *err)
{
    struct member *one = NULL, *other = NULL; /* the pods to keep */
    int r = count == 0 ? create(plan, node, err) : TT_OK;
    for (size_t i = 0; r == TT_OK && i < count; i++) {
        if (pods[i].has_ended) {
            r = end_ended(plan, &pods[i], err);
        } else if (!pods[i].is_ending && one == NULL) {
            one = &pods[i];
        } else if (!pods[i].is_ending && other == NULL && may_stay_too(plan, one, &pods[i])) {
            other = &pods[i];
        } else {
            r = end(plan, &pods[i], err);
        }
    }
    plan->current += count > 0;
    if (one != NULL) {
        plan->ready += one->is_ready;
        plan->available += one->is_available;
        plan->updated += is_new(plan, one);
    }
    return r;
}

/* Merges the pod and node lists, which are both sorted by node, and reconciles each node. */
static int settle_nodes(struct daemonset_plan *plan, struct tt_err *err)
{
    size_t at = 0;
    size_t next = 0;
    int r = TT_OK;
    while (r == TT_OK && (at < plan->pod_count || next < plan->node_count)) {
        int order = at == plan->pod_count      ? 1
                    : next == plan->node_count ? -1
                                               : tt_str_cmp(plan->pods[at].node, plan->nodes[next]);
        size_t last = at;
        while (order <= 0 && last < plan->pod_count &&
               tt_str_eq(plan->pods[last].node, plan->pods[at].node)) {
            last++;
        }
        if (order >= 0) {
            struct tt_str node = plan->nodes[next++];
            r = settle_node(plan, node, plan->pods + at, last - at, err);
        } else { /* an ineligible node */
            plan->misplaced++;
            for (size_t i = at; r == TT_OK && i < last; i++) {
                r = end(plan, &plan->pods[i], err);
            }
        }
        at = last;
    }
    return r;
}

static bool is_rolling(const struct daemonset_plan *plan)
{
    return tt_str_eq_c(tt_view_str(&plan->set, "spec.updateStrategy.type"), "RollingUpdate");
}

static int64_t read_surge(const struct daemonset_plan *plan)
{
    yyjson_val *limit = tt_json_get(plan->set.root, "spec.updateStrategy.rollingUpdate.maxSurge");
    return is_rolling(plan) ? share_of(limit, (int64_t)plan->node_count, true, 0) : 0;
}

/* Deletes the pods of old revisions, unavailable ones first. */
static int renew(struct daemonset_plan *plan, struct tt_err *err)
{
    int64_t wanted = (int64_t)plan->node_count;
    yyjson_val *limit =
        tt_json_get(plan->set.root, "spec.updateStrategy.rollingUpdate.maxUnavailable");
    int64_t missing_max = share_of(limit, wanted, true, 1);
    int64_t missing = wanted - plan->available;
    int r = TT_OK;
    if (!is_rolling(plan)) {
        return TT_OK;
    }
    missing_max = missing_max > 0 ? missing_max : 1; /* 0 would never make progress */
    for (size_t i = 0; r == TT_OK && i < 2 * plan->pod_count; i++) {
        struct member *pod = &plan->pods[i % plan->pod_count];
        bool is_useless = i < plan->pod_count;
        if (pod->is_ending || pod->has_ended || is_new(plan, pod) ||
            pod->is_available == is_useless || (!is_useless && missing >= missing_max)) {
            continue;
        }
        missing += pod->is_available;
        r = end(plan, pod, err);
    }
    return r;
}

/* The old and new pod of one node. */
struct pair {
    struct member *older; /* NULL: none */
    struct member *newer; /* NULL: none; a finished pod counts until deleted */
    size_t next;          /* index of the next node's first pod */
};

/* Returns the pair of the node whose pods start at `at`. A node may reject the new pod because the
 * old one holds its port or resources; counting that failed pod prevents an endless create loop. */
static struct pair pair_at(const struct daemonset_plan *plan, size_t at)
{
    struct pair pair = {.next = at};
    while (pair.next < plan->pod_count &&
           tt_str_eq(plan->pods[pair.next].node, plan->pods[at].node)) {
        struct member *pod = &plan->pods[pair.next++];
        if (pod->has_ended) {
            pair.newer = pair.newer == NULL && is_new(plan, pod) ? pod : pair.newer;
        } else if (!pod->is_ending) {
            *(is_new(plan, pod) ? &pair.newer : &pair.older) = pod;
        }
    }
    return pair;
}

/* Performs a surge update. Replacing an unavailable old pod does not count against maxSurge. */
static int renew_beside(struct daemonset_plan *plan, struct tt_err *err)
{
    int64_t left = plan->surge_max;
    struct pair pair;
    int r = TT_OK;
    for (size_t at = 0; r == TT_OK && at < plan->pod_count; at = pair.next) {
        pair = pair_at(plan, at);
        if (pair.older != NULL && pair.newer != NULL && !pair.newer->has_ended &&
            pair.newer->is_available) {
            r = end(plan, pair.older, err);
        } else {
            left -= pair.older != NULL && pair.newer != NULL;
        }
    }
    for (size_t at = 0; r == TT_OK && at < plan->pod_count; at = pair.next) {
        pair = pair_at(plan, at);
        if (pair.older != NULL && pair.newer == NULL && (left > 0 || !pair.older->is_available)) {
            left -= pair.older->is_available;
            r = create(plan, pair.older->node, err);
        }
    }
    return r;
}

/* ---- status ---- */

static int write_status(struct daemonset_plan *plan, struct tt_err *err)
{
    const struct {
        const char *name;
        int64_t count;
    } counts[] = {{"desiredNumberScheduled", (int64_t)plan->node_count},
                  {"currentNumberScheduled", plan->current},
                  {"numberMisscheduled", plan->misplaced},
                  {"numberReady", plan->ready},
                  {"updatedNumberScheduled", plan->updated},
                  {"numberAvailable", plan->available},
                  {"numberUnavailable", (int64_t)plan->node_count - plan->available},
                  {"observedGeneration", tt_view_i64(&plan->set, "metadata.generation", 0)}};
    struct tt_object object;
    int r = tt_pass_edit(plan->pass, &plan->set, &object, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *status = yyjson_mut_obj_get(object.root, "status");
    bool ok = status != NULL; /* created by defaulting */
    for (size_t i = 0; ok && i < sizeof counts / sizeof counts[0]; i++) {
        ok = tt_json_put_i64(object.doc, status, tt_str_c(counts[i].name), counts[i].count);
    }
    return ok ? tt_pass_update_status(plan->pass, &plan->set, &object, err)
              : TT_FAIL(err, TT_ETOOLARGE, "write status: memory limit exceeded");
}

/* ---- the pass ---- */

static bool has_pods(void *ctx, const struct revision *revision)
{
    const struct daemonset_plan *plan = ctx;
    for (size_t i = 0; i < plan->pod_count; i++) {
        if (tt_str_eq(plan->pods[i].hash, revision->hash)) {
            return true;
        }
    }
    return false;
}

static int run(const struct tt_controller *self, struct daemonset_plan *plan, struct tt_err *err)
{
    const struct tt_object_ref nodes = {.resource = TT_STR("nodes")};
    int r = tt_controller_each_owned(self, plan->pass, &plan->set, see_pod, plan, err);
    if (r == TT_OK && plan->moved) { /* a pass writes each key only once */
        r = tt_pass_rely(plan->pass, &plan->set, err);
        return r != TT_OK ? r : TT_FAIL(err, TT_EBUSY, "reconciling continues after the adoption commits");
    }
    if (r == TT_OK) {
        r = revisions_settle(plan->pass, &plan->set, has_pods, plan, &plan->revisions, err);
    }
    if (r == TT_OK) {
        r = tt_pass_each(plan->pass, &nodes, see_node, plan, err);
    }
    plan->surge_max = read_surge(plan);
    if (r == TT_OK && plan->pod_count > 0) {
        qsort(plan->pods, plan->pod_count, sizeof *plan->pods, by_node);
    }
    if (r == TT_OK) {
        r = settle_nodes(plan, err);
    }
    if (r == TT_OK) {
        r = plan->surge_max > 0 ? renew_beside(plan, err) : renew(plan, err);
    }
    if (r != TT_OK && r != TT_EBUSY) {
        return r;
    }
    int status = write_status(plan, err);
    return status != TT_OK ? status : r;
}

static int reconcile_set(struct tt_controller *self, struct tt_pass *pass,
                         const struct tt_view *view, struct tt_err *err)
{
    struct daemonset_plan *plan = tt_arena_alloc(pass->arena, sizeof *plan);
    if (plan == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "reconcile DaemonSet: memory limit exceeded");
    }
    *plan = (struct daemonset_plan){.pass = pass, .set = *view};
    plan->template = (struct tt_view){.root = tt_json_get(plan->set.root, "spec.template")};
    int r = tt_label_selector_ifrom(pass->arena, tt_json_get(plan->set.root, "spec.selector"),
                                    &plan->selector, err);
    return r == TT_OK ? run(self, plan, err) : r;
}

/* Hashes the node fields that determine eligibility, so that frequent status updates are
 * ignored. */
static uint64_t node_traits(struct tt_observer *observer, const struct tt_item *item)
{
    struct tt_view view;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_OBJECT_SIZE_MAX);
    if (!tt_observe_view(observer, item, &view)) {
        return 0;
    }
    tt_json_write(&text, tt_json_get(view.root, "metadata.labels"));
    tt_json_write(&text, tt_json_get(view.root, "spec.taints"));
    return tt_str_hash(tt_buf_view(&text)) | 1;
}

static bool node_traits_changed(const struct tt_change *change, const struct tt_object_ref *ref,
                                struct tt_observer *observer)
{
    (void)ref; /* the declaration selects the resource */
    return node_traits(observer, change->prev) != node_traits(observer, change->item);
}

static const struct tt_controller declaration = {
    .name = "daemonset",
    .component = "daemonset-controller",
    .resource = {.group = "apps", .plural = "daemonsets", .kind = "DaemonSet"},
    .owns = {{.plural = "pods", .adopts = true},
             {.group = "apps", .plural = "controllerrevisions"}},
    .watches = {{.plural = "nodes", .enqueue = TT_ENQUEUE_ALL, .predicate = node_traits_changed}},
    .reconcile_object = reconcile_set,
};

struct tt_controller *tt_daemonset_controller_new(void)
{
    return tt_controller_new(&declaration);
}
