/* The disruption controller computes how many pods of each PodDisruptionBudget may be evicted, from
 * the number of selected pods that are expected (per their controllers), healthy and required.
 *
 * An eviction decrements status.disruptionsAllowed and adds the pod to status.disruptedPods in the
 * transaction that deletes the pod (api/admission/eviction.c). A listed pod does not count as
 * healthy until it is deleted or two minutes have passed. */
#include "lib/json/build.h"
#include "model/cost/scaling.h"
#include "model/object/selector.h"
#include "reconciler/containers/containers.h"
#include "reconciler/containers/pods.h"

enum { OWNERS_MAX = 128, BATCH_DELAY_MS = 50, DISRUPTED_TTL_MS = 120000 };

struct budget_pass {
    struct tt_pass *pass; /* borrowed */
    struct tt_view budget;
    const struct tt_label_selector *selector;
    struct tt_str owners[OWNERS_MAX]; /* uids of controllers already counted; in the arena */
    size_t owner_count;
    int64_t pods, replicas, healthy; /* existing, expected and healthy pods */
    yyjson_mut_doc *doc;             /* holds `disrupted` */
    yyjson_mut_val *disrupted;       /* the new status.disruptedPods */
};

static struct tt_str copy_str(const struct budget_pass *rec, struct tt_str text)
{
    const char *copy = tt_arena_strndup(rec->pass->arena, text.len > 0 ? text.ptr : "", text.len);
    return copy != NULL ? tt_str(copy, text.len) : TT_STR("");
}

/* Replaces `view` with its controller if that exists and has replicas. */
static int find_scalable(const struct budget_pass *rec, struct tt_view *view, struct tt_err *err)
{
    static const struct {
        const char *kind;
        struct tt_str group, resource;
    } kinds[] = {{"Deployment", {"apps", 4}, {"deployments", 11}},
                 {"ReplicaSet", {"apps", 4}, {"replicasets", 11}},
                 {"StatefulSet", {"apps", 4}, {"statefulsets", 12}},
                 {"ReplicationController", {"", 0}, {"replicationcontrollers", 22}}};
    struct tt_str kind, name, uid;
    struct tt_view owner = {.item = NULL};
    int r = TT_OK;
    if (!tt_view_controller(view, &kind, &name, &uid)) {
        return TT_OK;
    }
    for (size_t i = 0; r == TT_OK && i < sizeof kinds / sizeof kinds[0]; i++) {
        const struct tt_object_ref ref = {kinds[i].group, kinds[i].resource, view->ref.ns, name};
        r = tt_str_eq_c(kind, kinds[i].kind) ? tt_pass_get(rec->pass, &ref, &owner, err) : r;
    }
    if (r == TT_OK && owner.item != NULL) {
        *view = owner;
    }
    return r;
}

static bool is_counted(const struct budget_pass *rec, struct tt_str uid)
{
    for (size_t i = 0; i < rec->owner_count; i++) {
        if (tt_str_eq(rec->owners[i], uid)) {
            return true;
        }
    }
    return false;
}

/* Adds the replicas of the pod's workload, once per workload. A pod without one counts as 1. The
 * workload of a ReplicaSet is its Deployment, whose other ReplicaSets may have no pods yet. */
static int count_expected(struct budget_pass *rec, const struct tt_view *pod, struct tt_err *err)
{
    struct tt_str kind, name, uid = TT_STR("");
    struct tt_view owner = *pod;
    if (tt_view_controller(pod, &kind, &name, &uid) && is_counted(rec, uid)) {
        return TT_OK;
    }
    int r = find_scalable(rec, &owner, err);
    if (r != TT_OK || owner.item == pod->item || rec->owner_count + 2 > OWNERS_MAX) {
        rec->replicas++;
        return r;
    }
    r = tt_str_eq_c(kind, "ReplicaSet") ? find_scalable(rec, &owner, err) : TT_OK;
    if (!is_counted(rec, tt_view_uid(&owner))) {
        rec->owners[rec->owner_count++] = copy_str(rec, tt_view_uid(&owner));
        rec->replicas += tt_scaling_replicas(owner.root);
    }
    if (!is_counted(rec, uid)) {
        rec->owners[rec->owner_count++] = copy_str(rec, uid);
    }
    return r;
}

/* Reports whether the pod was evicted recently, and if so keeps its entry. */
static bool is_disrupted(struct budget_pass *rec, const struct tt_view *pod)
{
    yyjson_val *entries = tt_json_get(rec->budget.root, "status.disruptedPods");
    struct tt_str since =
        tt_json_str_of(yyjson_obj_getn(entries, pod->ref.name.ptr, pod->ref.name.len));
    uint64_t at_ms;
    if (!tt_time_parse(since, &at_ms) || tt_view_is_deleting(pod) ||
        at_ms + DISRUPTED_TTL_MS <= rec->pass->now_ms) {
        return false;
    }
    rec->pass->requeue_after_ms = at_ms + DISRUPTED_TTL_MS - rec->pass->now_ms;
    /* If the arena is full, the entry is lost and the pod counts as healthy again. */
    return tt_json_put_str(rec->doc, rec->disrupted, pod->ref.name, since);
}

static int count_pod(void *ctx, const struct tt_view *pod, struct tt_err *err)
{
    struct budget_pass *rec = ctx;
    struct tt_str phase = tt_view_str(pod, "status.phase");
    if (!tt_label_selector_imatch(rec->selector, tt_json_get(pod->root, "metadata.labels")) ||
        tt_str_eq_c(phase, "Succeeded") || tt_str_eq_c(phase, "Failed")) {
        return TT_OK;
    }
    bool is_evicted = is_disrupted(rec, pod);
    rec->pods++;
    rec->healthy +=
        !is_evicted && !tt_view_is_deleting(pod) && tt_view_condition_true(pod, "Ready", NULL);
    return count_expected(rec, pod, err);
}

/* Returns desiredHealthy, and expectedPods in *ret_expected. */
static int64_t desired_of(const struct budget_pass *rec, int64_t *ret_expected)
{
    yyjson_val *least = tt_json_get(rec->budget.root, "spec.minAvailable");
    yyjson_val *most = tt_json_get(rec->budget.root, "spec.maxUnavailable");
    bool is_count = least != NULL && !yyjson_is_str(least);
    int64_t expected = is_count ? rec->pods : rec->replicas;
    expected = expected < INT32_MAX ? expected : INT32_MAX; /* the status has 32 bits */
    /* An unusable value allows no disruption. */
    int64_t desired = most != NULL
                          ? expected - int_or_percent(most, expected, true, 0)
                          : int_or_percent(least, expected, true, least != NULL ? expected : 0);
    *ret_expected = expected;
    return desired > 0 ? desired : 0;
}

static int write_status(struct budget_pass *rec, struct tt_err *err)
{
    int64_t expected;
    int64_t desired = desired_of(rec, &expected);
    int64_t allowed = expected > 0 && rec->healthy > desired ? rec->healthy - desired : 0;
    struct tt_object object;
    int r = tt_pass_edit(rec->pass, &rec->budget, &object, err);
    if (r != TT_OK) {
        return r;
    }
    const struct tt_condition condition = {.type = "DisruptionAllowed",
                                           .status = allowed > 0 ? "True" : "False",
                                           .reason =
                                               allowed > 0 ? "SufficientPods" : "InsufficientPods",
                                           .message = TT_STR("")};
    yyjson_mut_val *disrupted = yyjson_mut_obj_size(rec->disrupted) > 0 ? rec->disrupted : NULL;
    yyjson_mut_val *status = TT_JSON_BUILD(
        object.doc,
        "{observedGeneration: %, disruptionsAllowed: %, currentHealthy: %, desiredHealthy: %,"
        " expectedPods: %, conditions: %?}",
        TT_IN(tt_view_i64(&rec->budget, "metadata.generation", 0)), TT_IN(allowed),
        TT_IN(rec->healthy), TT_IN(desired), TT_IN(expected),
        TT_IN(tt_json_get(rec->budget.root, "status.conditions")));
    if (status == NULL ||
        (disrupted != NULL && !tt_json_put(object.doc, status, TT_STR("disruptedPods"),
                                           tt_json_copy(object.doc, disrupted))) ||
        !tt_json_put(object.doc, object.root, TT_STR("status"), status) ||
        !tt_object_set_condition(&object, &condition, rec->pass->now_ms, false)) {
        return TT_FAIL(err, TT_ETOOLARGE, "write status: memory limit exceeded");
    }
    return tt_pass_update_status(rec->pass, &rec->budget, &object, err);
}

static int reconcile_budget(struct tt_controller *self, struct tt_pass *pass,
                            const struct tt_view *view, struct tt_err *err)
{
    struct budget_pass rec = {.pass = pass, .budget = *view, .doc = tt_json_new(pass->arena)};
    (void)self; /* the controller has no state */
    rec.disrupted = rec.doc != NULL ? yyjson_mut_obj(rec.doc) : NULL;
    if (rec.disrupted == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "reconcile PodDisruptionBudget: memory limit exceeded");
    }
    const struct tt_object_ref pods = {.resource = TT_STR("pods"), .ns = view->ref.ns};
    int r = tt_label_selector_ifrom(pass->arena, tt_json_get(rec.budget.root, "spec.selector"),
                                    &rec.selector, err);
    if (r == TT_EBADREQUEST) {
        tt_pass_event(pass, view, TT_EVENT_WARNING, "InvalidSelector",
                      "The budget protects no pod until you correct spec.selector: %s",
                      tt_err_cause(err));
        tt_err_init(err);
        return TT_OK;
    }
    if (r == TT_OK) {
        r = tt_pass_each(pass, &pods, count_pod, &rec, err);
    }
    return r == TT_OK ? write_status(&rec, err) : r;
}

static const struct tt_controller declaration = {
    .name = "disruption",
    .component = "controllermanager",
    .resource = {.group = "policy",
                 .plural = "poddisruptionbudgets",
                 .predicate = tt_predicate_exists},
    .watches = {{.plural = "pods",
                 .enqueue = TT_ENQUEUE_ALL_IN_NAMESPACE,
                 .delay_ms = BATCH_DELAY_MS},
                {.plural = "replicationcontrollers",
                 .enqueue = TT_ENQUEUE_ALL_IN_NAMESPACE,
                 .delay_ms = BATCH_DELAY_MS},
                {.group = "apps",
                 .plural = "replicasets",
                 .enqueue = TT_ENQUEUE_ALL_IN_NAMESPACE,
                 .delay_ms = BATCH_DELAY_MS},
                {.group = "apps",
                 .plural = "statefulsets",
                 .enqueue = TT_ENQUEUE_ALL_IN_NAMESPACE,
                 .delay_ms = BATCH_DELAY_MS}},
    .reconcile_object = reconcile_budget,
};

struct tt_controller *tt_disruption_controller_new(void)
{
    return tt_controller_new(&declaration);
}
