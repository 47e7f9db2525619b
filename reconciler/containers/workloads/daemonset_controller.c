/* The DaemonSet controller runs one pod on each eligible node.
 *
 *   eligible node without a pod         create a pod bound to it
 *   finished pod                        delete it after a short delay
 *   extra pod, or ineligible node       delete the pod
 *   untolerated NoSchedule taint        keep the node's pod, but create none
 *   outside the namespace's selector    the same
 *   pod of an old revision              delete it, within maxUnavailable
 *
 * With maxSurge, the new pod is created first and the old one is deleted when the new one is
 * available. Daemon pods tolerate the node condition taints. */
#include "lib/json/build.h"
#include "model/kinds/core/dedicated_node.h"
#include "model/kinds/core/system_namespace.h"
#include "model/kinds/workloads/node_reservation.h"
#include "model/object/selector.h"
#include "reconciler/containers/containers.h"
#include "reconciler/containers/pods.h"
#include "reconciler/containers/scheduler/affinity.h"
#include "reconciler/containers/workloads/revisions.h"
#include "reconciler/engine/pass_capacity.h"

enum {
    CHANGES_MAX = 50, /* creations, and also deletions, per pass */
    COUNT_MAX = 1 << 17,
    RETRY_MS = 5000,
    RESERVED_RETRY_MS = 2000,
};

struct member {
    const struct tt_item *item; /* borrowed from the version */
    struct tt_str node;         /* in the arena */
    struct tt_str hash;         /* revision hash; in the arena */
    bool is_deleting;
    bool is_blocked;  /* admission blocks its deletion */
    bool is_finished; /* Succeeded or Failed */
    bool is_ready;
    bool is_available;    /* Ready for minReadySeconds */
    bool is_misscheduled; /* no pod may start on its node */
};
struct node {
    struct tt_str name; /* in the arena */
    bool is_closed;     /* no pod may start on it */
};
struct daemonset_pass {
    struct tt_pass *pass; /* borrowed */
    struct tt_view set;
    struct tt_view template; /* the pod template, viewed as a pod */
    const struct tt_label_selector *selector;
    const struct tt_label_selector *node_selector; /* of the namespace */
    struct revisions revisions;
    struct member *pods; /* sorted by node; in the arena */
    struct node *nodes;  /* on which a pod may keep running; in the arena */
    size_t pod_count, node_count;
    size_t created, deleted; /* in this pass */
    int64_t surge_max;       /* nodes that may have both an old and a new pod */
    int64_t desired, current, misplaced, ready, updated, available; /* for the status */
    bool owners_changed; /* pods were adopted or released */
    bool is_rejected;    /* a create was rejected: stop creating */
};

/* ---- pods ---- */

static struct tt_str copy_str(const struct daemonset_pass *rec, struct tt_str text)
{
    const char *copy = tt_arena_strndup(rec->pass->arena, text.len > 0 ? text.ptr : "", text.len);
    return copy != NULL ? tt_str(copy, text.len) : TT_STR("");
}

/* Returns the list with capacity for one more item, doubling it if necessary, or NULL at the
 * limit. */
static void *grown(const struct daemonset_pass *rec, void *list, size_t count, size_t size)
{
    bool is_full = count == 0 || (count >= 16 && (count & (count - 1)) == 0);
    if (!is_full) {
        return list;
    }
    size_t cap = count == 0 ? 16 : 2 * count;
    void *more = cap > COUNT_MAX ? NULL : tt_arena_alloc(rec->pass->arena, cap * size);
    if (more != NULL && count > 0) {
        memcpy(more, list, count * size);
    }
    return more;
}

static int claim_pod(void *ctx, const struct tt_view *pod, struct tt_err *err)
{
    struct daemonset_pass *rec = ctx;
    struct tt_str kind, name, uid;
    struct tt_str phase = tt_view_str(pod, "status.phase");
    yyjson_val *labels = tt_json_get(pod->root, "metadata.labels");
    bool owned = tt_view_controller(pod, &kind, &name, &uid);
    bool matches = tt_label_selector_imatch(rec->selector, labels);
    uint64_t wait_ms;
    if (owned && !tt_str_eq(uid, tt_view_uid(&rec->set))) {
        return TT_OK;
    }
    if (owned != matches && !tt_view_is_deleting(pod) && !tt_pass_is_full(rec->pass)) {
        int r = owned ? release_owned(rec->pass, &rec->set, pod, err)
                      : adopt_orphan(rec->pass, &rec->set, pod, err);
        rec->owners_changed |= tt_pass_has_written(rec->pass, pod->item->key);
        return r;
    }
    if (!owned || !matches) {
        return TT_OK;
    }
    rec->pods = grown(rec, rec->pods, rec->pod_count, sizeof *rec->pods);
    if (rec->pods == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "more than %zu pods", rec->pod_count);
    }
    rec->pods[rec->pod_count++] = (struct member){
        .item = pod->item,
        .node = copy_str(rec, tt_view_str(pod, "spec.nodeName")),
        .hash = copy_str(rec, tt_json_str_of(yyjson_obj_get(labels, POD_REVISION_LABEL))),
        .is_deleting = tt_view_is_deleting(pod),
        .is_finished = tt_str_eq_c(phase, "Succeeded") || tt_str_eq_c(phase, "Failed"),
        .is_ready = tt_view_condition_true(pod, "Ready", NULL),
        .is_available = pod_is_available(pod, tt_view_i64(&rec->set, "spec.minReadySeconds", 0),
                                         rec->pass->now_ms, &wait_ms)};
    if (wait_ms > 0 &&
        (rec->pass->requeue_after_ms == 0 || wait_ms < rec->pass->requeue_after_ms)) {
        rec->pass->requeue_after_ms = wait_ms;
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

static const char *const tolerated_taints[] = {
    "node.kubernetes.io/not-ready",          "node.kubernetes.io/unreachable",
    "node.kubernetes.io/disk-pressure",      "node.kubernetes.io/memory-pressure",
    "node.kubernetes.io/pid-pressure",       "node.kubernetes.io/unschedulable",
    "node.kubernetes.io/network-unavailable"};
enum { TOLERATED_TAINTS = sizeof tolerated_taints / sizeof tolerated_taints[0] };

static bool is_tolerated(struct tt_str key)
{
    for (size_t i = 0; i < TOLERATED_TAINTS; i++) {
        if (tt_str_eq_c(key, tolerated_taints[i])) {
            return true;
        }
    }
    return false;
}

/* Reports whether a pod may keep running on the node, and sets *is_closed if none may start. */
static bool may_run_on(const struct daemonset_pass *rec, const struct tt_view *node,
                       bool *is_closed)
{
    struct tt_str only = tt_view_str(&rec->template, "spec.nodeName");
    struct affinity affinity = affinity_of(&rec->template);
    yyjson_val *taint;
    size_t i, n;
    uint64_t unused;
    if ((only.len > 0 && !tt_str_eq(only, node->ref.name)) || tt_view_is_deleting(node) ||
        !tt_node_accepts(tt_node_dedicated_to(node->root), rec->set.ref.ns) ||
        !affinity_allows(&affinity, node->root)) {
        return false;
    }
    *is_closed =
        !tt_label_selector_imatch(rec->node_selector, tt_json_get(node->root, "metadata.labels"));
    yyjson_arr_foreach(tt_json_get(node->root, "spec.taints"), i, n, taint)
    {
        struct tt_str effect = tt_json_get_str(taint, "effect");
        if (tt_str_eq_c(effect, "PreferNoSchedule") ||
            is_tolerated(tt_json_get_str(taint, "key")) ||
            pod_tolerates(&rec->template, taint, &unused)) {
            continue;
        }
        if (!tt_str_eq_c(effect, "NoSchedule")) {
            return false;
        }
        *is_closed = true;
    }
    return true;
}

static int collect_node(void *ctx, const struct tt_view *node, struct tt_err *err)
{
    struct daemonset_pass *rec = ctx;
    bool is_closed = false;
    if (!may_run_on(rec, node, &is_closed)) {
        return TT_OK;
    }
    rec->nodes = grown(rec, rec->nodes, rec->node_count, sizeof *rec->nodes);
    if (rec->nodes == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "more than %zu nodes", rec->node_count);
    }
    rec->nodes[rec->node_count++] = (struct node){copy_str(rec, node->ref.name), is_closed};
    rec->desired += !is_closed;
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
    for (size_t i = 0; ok && i < TOLERATED_TAINTS; i++) {
        yyjson_mut_val *one =
            TT_JSON_BUILD(pod, "{key: %, operator: %, effect: %}", TT_IN(tolerated_taints[i]),
                          TT_IN("Exists"), TT_IN(i < 2 ? "NoExecute" : "NoSchedule"));
        ok = one != NULL && yyjson_mut_arr_append(list, one);
    }
    return ok;
}

/* Clears a rejected create and schedules a retry, so that the pods within the quota are still
 * created. pod_create has recorded the Event. A reserved node does not stop the creation of pods on
 * other nodes. */
static int retry_later(struct daemonset_pass *rec, struct tt_str node, struct tt_err *err)
{
    const struct tt_item *row = NULL;
    int r = tt_pass_row(rec->pass, TT_STR(TT_RESERVATION_TABLE), node, &row, NULL);
    rec->is_rejected = r != TT_OK || row == NULL || rec->created == CHANGES_MAX;
    tt_pass_requeue_after(rec->pass, rec->is_rejected ? RETRY_MS : RESERVED_RETRY_MS);
    tt_err_init(err);
    return TT_OK;
}

static int create(struct daemonset_pass *rec, struct tt_str node, struct tt_err *err)
{
    if (rec->is_rejected) {
        return TT_OK;
    }
    if (rec->created++ == CHANGES_MAX) {
        return TT_FAIL(err, TT_EBUSY, "more pods will be created in the next pass");
    }
    yyjson_mut_doc *pod = pod_of_template(rec->pass, &rec->set, rec->template.root);
    yyjson_mut_val *root = yyjson_mut_doc_get_root(pod);
    char *prefix = tt_arena_printf(rec->pass->arena, "%.*s-", TT_STR_ARG(rec->set.ref.name));
    if (root == NULL || prefix == NULL ||
        !tt_json_set_str(pod, root, "metadata.generateName", tt_str_c(prefix)) ||
        !tt_json_set_str(pod, root, "spec.nodeName", node) ||
        !put_metadata_entry(pod, "labels", POD_REVISION_LABEL, rec->revisions.newest.hash) ||
        !add_tolerations(pod)) {
        return TT_FAIL(err, TT_ETOOLARGE, "create pod: memory limit exceeded");
    }
    int r = pod_create(rec->pass, &rec->set, pod, err);
    return r == TT_EFORBIDDEN && !rec->pass->ns_is_terminating ? retry_later(rec, node, err) : r;
}

static int delete_pod(struct daemonset_pass *rec, struct member *pod, struct tt_err *err)
{
    if (pod->is_deleting || pod->is_blocked) {
        return TT_OK;
    }
    if (rec->deleted == CHANGES_MAX) {
        return TT_FAIL(err, TT_EBUSY, "more pods will be deleted in the next pass");
    }
    int r = pod_delete(rec->pass, &rec->set, pod->item, &pod->is_blocked, err);
    pod->is_deleting = !pod->is_blocked;
    rec->deleted += pod->is_deleting;
    return r;
}

static bool is_new(const struct daemonset_pass *rec, const struct member *pod)
{
    return tt_str_eq(pod->hash, rec->revisions.newest.hash);
}

static int delete_finished(struct daemonset_pass *rec, struct member *pod, struct tt_err *err)
{
    bool is_delayed;
    int r = pod_delay_replacement(rec->pass, pod->item, &is_delayed, err);
    return r != TT_OK || is_delayed ? r : delete_pod(rec, pod, err);
}

/* Reports whether a node's second pod may stay: during a surge, it has one old and one new pod. */
static bool is_surge_pair(const struct daemonset_pass *rec, const struct member *first,
                          const struct member *pod)
{
    return rec->surge_max > 0 && is_new(rec, first) != is_new(rec, pod);
}

/* Reconciles the pods of a node on which they may keep running. */
static int reconcile_node(struct daemonset_pass *rec, const struct node *node, struct member *pods,
                          size_t count, struct tt_err *err)
{
    struct member *one = NULL, *other = NULL; /* the pods to keep */
    int r = count == 0 && !node->is_closed ? create(rec, node->name, err) : TT_OK;
    for (size_t i = 0; r == TT_OK && i < count; i++) {
        pods[i].is_misscheduled = node->is_closed;
        if (pods[i].is_finished) {
            r = delete_finished(rec, &pods[i], err);
        } else if (!pods[i].is_deleting && one == NULL) {
            one = &pods[i];
        } else if (!pods[i].is_deleting && other == NULL && is_surge_pair(rec, one, &pods[i])) {
            other = &pods[i];
        } else {
            r = delete_pod(rec, &pods[i], err);
        }
    }
    if (node->is_closed) {
        rec->misplaced += count > 0;
        return r;
    }
    rec->current += count > 0;
    if (one != NULL) {
        rec->ready += one->is_ready;
        rec->available += one->is_available;
        rec->updated += is_new(rec, one);
    }
    return r;
}

/* Merges the pod and node lists, which are both sorted by node, and reconciles each node. */
static int reconcile_nodes(struct daemonset_pass *rec, struct tt_err *err)
{
    size_t at = 0;
    size_t next = 0;
    int r = TT_OK;
    while (r == TT_OK && (at < rec->pod_count || next < rec->node_count)) {
        int order = at == rec->pod_count ? 1
                    : next == rec->node_count
                        ? -1
                        : tt_str_cmp(rec->pods[at].node, rec->nodes[next].name);
        size_t last = at;
        while (order <= 0 && last < rec->pod_count &&
               tt_str_eq(rec->pods[last].node, rec->pods[at].node)) {
            last++;
        }
        if (order >= 0) {
            r = reconcile_node(rec, &rec->nodes[next++], rec->pods + at, last - at, err);
        } else { /* an ineligible node */
            rec->misplaced++;
            for (size_t i = at; r == TT_OK && i < last; i++) {
                r = delete_pod(rec, &rec->pods[i], err);
            }
        }
        at = last;
    }
    return r;
}

static bool is_rolling(const struct daemonset_pass *rec)
{
    return tt_str_eq_c(tt_view_str(&rec->set, "spec.updateStrategy.type"), "RollingUpdate");
}

static int64_t read_surge(const struct daemonset_pass *rec)
{
    yyjson_val *limit = tt_json_get(rec->set.root, "spec.updateStrategy.rollingUpdate.maxSurge");
    return is_rolling(rec) ? int_or_percent(limit, rec->desired, true, 0) : 0;
}

/* Deletes the pods of old revisions, unavailable ones first. */
static int rolling_update(struct daemonset_pass *rec, struct tt_err *err)
{
    yyjson_val *limit =
        tt_json_get(rec->set.root, "spec.updateStrategy.rollingUpdate.maxUnavailable");
    int64_t missing_max = int_or_percent(limit, rec->desired, true, 1);
    int64_t missing = rec->desired - rec->available;
    int r = TT_OK;
    if (!is_rolling(rec)) {
        return TT_OK;
    }
    missing_max = missing_max > 0 ? missing_max : 1; /* 0 would never make progress */
    for (size_t i = 0; r == TT_OK && i < 2 * rec->pod_count; i++) {
        struct member *pod = &rec->pods[i % rec->pod_count];
        bool is_unavailable_round = i < rec->pod_count;
        if (pod->is_deleting || pod->is_finished || is_new(rec, pod) ||
            pod->is_available == is_unavailable_round ||
            (!is_unavailable_round && missing >= missing_max)) {
            continue;
        }
        missing += pod->is_available;
        r = delete_pod(rec, pod, err);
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
static struct pair pair_at(const struct daemonset_pass *rec, size_t at)
{
    struct pair pair = {.next = at};
    while (pair.next < rec->pod_count && tt_str_eq(rec->pods[pair.next].node, rec->pods[at].node)) {
        struct member *pod = &rec->pods[pair.next++];
        if (pod->is_finished) {
            pair.newer = pair.newer == NULL && is_new(rec, pod) ? pod : pair.newer;
        } else if (!pod->is_deleting) {
            *(is_new(rec, pod) ? &pair.newer : &pair.older) = pod;
        }
    }
    return pair;
}

/* Performs a surge update. Replacing an unavailable old pod does not count against maxSurge. */
static int surge_update(struct daemonset_pass *rec, struct tt_err *err)
{
    int64_t left = rec->surge_max;
    struct pair pair;
    int r = TT_OK;
    for (size_t at = 0; r == TT_OK && at < rec->pod_count; at = pair.next) {
        pair = pair_at(rec, at);
        if (pair.older != NULL && pair.newer != NULL && !pair.newer->is_finished &&
            pair.newer->is_available) {
            r = delete_pod(rec, pair.older, err);
            left -= pair.older->is_blocked; /* the node keeps both pods */
        } else {
            left -= pair.older != NULL && pair.newer != NULL;
        }
    }
    for (size_t at = 0; r == TT_OK && at < rec->pod_count; at = pair.next) {
        pair = pair_at(rec, at);
        if (pair.older != NULL && pair.newer == NULL && !pair.older->is_misscheduled &&
            (left > 0 || !pair.older->is_available)) {
            left -= pair.older->is_available;
            r = create(rec, pair.older->node, err);
        }
    }
    return r;
}

/* ---- status ---- */

static int write_status(struct daemonset_pass *rec, struct tt_err *err)
{
    const struct {
        const char *name;
        int64_t count;
    } counts[] = {{"desiredNumberScheduled", rec->desired},
                  {"currentNumberScheduled", rec->current},
                  {"numberMisscheduled", rec->misplaced},
                  {"numberReady", rec->ready},
                  {"updatedNumberScheduled", rec->updated},
                  {"numberAvailable", rec->available},
                  {"numberUnavailable", rec->desired - rec->available},
                  {"observedGeneration", tt_view_i64(&rec->set, "metadata.generation", 0)}};
    struct tt_object object;
    int r = tt_pass_edit(rec->pass, &rec->set, &object, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *status = yyjson_mut_obj_get(object.root, "status");
    bool ok = status != NULL; /* created by defaulting */
    for (size_t i = 0; ok && i < sizeof counts / sizeof counts[0]; i++) {
        ok = tt_json_put_i64(object.doc, status, tt_str_c(counts[i].name), counts[i].count);
    }
    return ok ? tt_pass_update_status(rec->pass, &rec->set, &object, err)
              : TT_FAIL(err, TT_ETOOLARGE, "write status: memory limit exceeded");
}

/* ---- the pass ---- */

static bool has_pods(void *ctx, const struct revision *revision)
{
    const struct daemonset_pass *rec = ctx;
    for (size_t i = 0; i < rec->pod_count; i++) {
        if (tt_str_eq(rec->pods[i].hash, revision->hash)) {
            return true;
        }
    }
    return false;
}

static int sync_set(const struct tt_controller *self, struct daemonset_pass *rec,
                    struct tt_err *err)
{
    const struct tt_object_ref nodes = {.resource = TT_STR("nodes")};
    int r = tt_controller_each_owned(self, rec->pass, &rec->set, claim_pod, rec, err);
    if (r == TT_OK && rec->owners_changed) { /* a pass writes each key only once */
        r = tt_pass_rely(rec->pass, &rec->set, err);
        return r != TT_OK
                   ? r
                   : TT_FAIL(err, TT_EBUSY, "reconciling continues after the adoption commits");
    }
    if (r == TT_OK) {
        r = revisions_reconcile(rec->pass, &rec->set, has_pods, rec, &rec->revisions, err);
    }
    if (r == TT_OK) {
        r = tt_pass_each(rec->pass, &nodes, collect_node, rec, err);
    }
    rec->surge_max = read_surge(rec);
    if (r == TT_OK && rec->pod_count > 0) {
        qsort(rec->pods, rec->pod_count, sizeof *rec->pods, by_node);
    }
    if (r == TT_OK) {
        r = reconcile_nodes(rec, err);
    }
    if (r == TT_OK) {
        r = rec->surge_max > 0 ? surge_update(rec, err) : rolling_update(rec, err);
    }
    if (r != TT_OK && r != TT_EBUSY) {
        return r;
    }
    int status = write_status(rec, err);
    return status != TT_OK ? status : r;
}

static int reconcile_set(struct tt_controller *self, struct tt_pass *pass,
                         const struct tt_view *view, struct tt_err *err)
{
    struct daemonset_pass *rec = tt_arena_alloc(pass->arena, sizeof *rec);
    if (rec == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "reconcile DaemonSet: memory limit exceeded");
    }
    *rec = (struct daemonset_pass){.pass = pass, .set = *view};
    rec->template = (struct tt_view){.root = tt_json_get(rec->set.root, "spec.template")};
    if (affinity_cost(&rec->template) > AFFINITY_COST_MAX) { /* it is evaluated for each node */
        tt_pass_event(pass, view, TT_EVENT_WARNING, "FailedPlacement",
                      "The pod template has more than %d tolerations, node affinity terms and "
                      "requirements; give the nodes a common label and select that",
                      (int)AFFINITY_COST_MAX);
        return TT_OK;
    }
    int r = tt_label_selector_ifrom(pass->arena, tt_json_get(rec->set.root, "spec.selector"),
                                    &rec->selector, err);
    if (r == TT_OK) {
        r = tt_label_selector_parse(pass->arena, tt_pass_node_selector(pass, view->ref.ns),
                                    &rec->node_selector, err);
    }
    return r == TT_OK ? sync_set(self, rec, err) : r;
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

static bool has_node_selector(const struct tt_change *change, const struct tt_object_ref *ref,
                              struct tt_observer *observer)
{
    (void)ref; /* the declaration selects the resource */
    return tt_observe_contains(observer, change->prev, TT_NODE_SELECTOR_ANNOTATION) ||
           tt_observe_contains(observer, change->item, TT_NODE_SELECTOR_ANNOTATION);
}

static const struct tt_controller declaration = {
    .name = "daemonset",
    .component = "daemonset-controller",
    .resource = {.group = "apps", .plural = "daemonsets", .kind = "DaemonSet"},
    .owns = {{.plural = "pods", .adopts = true},
             {.group = "apps", .plural = "controllerrevisions"}},
    .watches = {{.plural = "nodes", .enqueue = TT_ENQUEUE_ALL, .predicate = node_traits_changed},
                {.plural = "namespaces",
                 .enqueue = TT_ENQUEUE_ALL,
                 .predicate = has_node_selector}},
    .reconcile_object = reconcile_set,
};

struct tt_controller *tt_daemonset_controller_new(void)
{
    return tt_reviewed_controller_new(&declaration);
}
