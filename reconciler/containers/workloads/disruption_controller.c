/* PodDisruptionBudget: how many of its pods may be evicted now.
 *
 *   pods it selects → how many there should be (as their controllers say), are ready, and must be
 * An eviction takes one from status.disruptionsAllowed and names the pod in status.disruptedPods,
 * in the same transaction that ends the pod (api/admission/eviction.c); until the pod goes, or two
 * minutes are over, it does not count as ready here. */
#include "lib/json/build.h"
#include "model/object/selector.h"
#include "reconciler/containers/containers.h"
#include "reconciler/containers/pods.h"
#include "reconciler/engine/index.h"

enum { BUDGETS_MAX = 1 << 20, OWNERS_MAX = 64, GATHER_MS = 50, LEAVING_MS = 120000 };

struct budget_controller {
    struct tt_controller base; /* what the engine sees; freed with it */
    struct tt_index *by_ns;    /* owned: from a namespace to the keys of its budgets */
};
struct budget_plan {
    struct tt_pass *pass;                     /* borrowed */
    struct tt_view budget;                    /* the PodDisruptionBudget */
    const struct tt_label_selector *selector; /* of its pods */
    struct tt_str owners[OWNERS_MAX]; /* uids of controllers that were asked; in the arena */
    size_t owner_count;               /* of owners */
    int64_t pods, wanted, healthy;    /* there are, should be, and are ready */
    yyjson_mut_doc *doc;              /* of leaving */
    yyjson_mut_val *leaving;          /* status.disruptedPods, without those that are gone */
};

static struct tt_str keep(const struct budget_plan *plan, struct tt_str text)
{
    const char *copy = tt_arena_strndup(plan->pass->arena, text.len > 0 ? text.ptr : "", text.len);
    return copy != NULL ? tt_str(copy, text.len) : TT_STR("");
}

/* What its controller wants, once for each controller; a pod without one counts for itself. */
static int count_wanted(struct budget_plan *plan, const struct tt_view *pod, struct tt_err *err)
{
    static const struct {
        const char *kind;              /* of a controller */
        struct tt_str group, resource; /* where it is found */
    } kinds[] = {{"ReplicaSet", {"apps", 4}, {"replicasets", 11}},
                 {"StatefulSet", {"apps", 4}, {"statefulsets", 12}},
                 {"ReplicationController", {"", 0}, {"replicationcontrollers", 22}}};
    struct tt_str kind, name, uid;
    struct tt_view owner = {.item = NULL};
    int r = TT_OK;
    if (tt_view_controller(pod, &kind, &name, &uid)) {
        for (size_t i = 0; i < plan->owner_count; i++) {
            if (tt_str_eq(plan->owners[i], uid)) {
                return TT_OK;
            }
        }
        for (size_t i = 0; r == TT_OK && i < sizeof kinds / sizeof kinds[0]; i++) {
            const struct tt_object_ref ref = {kinds[i].group, kinds[i].resource, pod->ref.ns, name};
            r = tt_str_eq_c(kind, kinds[i].kind) ? tt_pass_get(plan->pass, &ref, &owner, err) : r;
        }
    }
    if (owner.item != NULL && plan->owner_count < OWNERS_MAX) {
        plan->owners[plan->owner_count++] = keep(plan, uid);
        plan->wanted += tt_view_i64(&owner, "spec.replicas", 1);
    } else {
        plan->wanted++;
    }
    return r;
}

/* Was it evicted a moment ago? */
static bool is_leaving(struct budget_plan *plan, const struct tt_view *pod)
{
    yyjson_val *entries = tt_json_get(plan->budget.root, "status.disruptedPods");
    struct tt_str since =
        tt_json_str_of(yyjson_obj_getn(entries, pod->ref.name.ptr, pod->ref.name.len));
    uint64_t at_ms;
    if (!tt_time_parse(since, &at_ms) || tt_view_is_deleting(pod) ||
        at_ms + LEAVING_MS <= plan->pass->now_ms) {
        return false;
    }
    plan->pass->recheck_ms = at_ms + LEAVING_MS - plan->pass->now_ms;
    /* Without room the entry is lost: the pod counts as ready again. */
    return tt_json_put_str(plan->doc, plan->leaving, pod->ref.name, since);
}

static int see_pod(void *ctx, const struct tt_view *pod, struct tt_err *err)
{
    struct budget_plan *plan = ctx;
    struct tt_str phase = tt_view_str(pod, "status.phase");
    if (!tt_label_selector_imatch(plan->selector, tt_json_get(pod->root, "metadata.labels")) ||
        tt_str_eq_c(phase, "Succeeded") || tt_str_eq_c(phase, "Failed")) {
        return TT_OK;
    }
    bool leaves = is_leaving(plan, pod);
    plan->pods++;
    plan->healthy +=
        !leaves && !tt_view_is_deleting(pod) && tt_view_condition_true(pod, "Ready", NULL);
    return count_wanted(plan, pod, err);
}

/* How many have to stay, of how many. */
static int64_t desired_of(const struct budget_plan *plan, int64_t *ret_expected)
{
    yyjson_val *least = tt_json_get(plan->budget.root, "spec.minAvailable");
    yyjson_val *most = tt_json_get(plan->budget.root, "spec.maxUnavailable");
    bool is_count = least != NULL && !yyjson_is_str(least);
    int64_t expected = is_count ? plan->pods : plan->wanted;
    int64_t desired = most != NULL ? expected - share_of(most, expected, true, 0)
                                   : share_of(least, expected, true, 0);
    *ret_expected = expected;
    return desired > 0 ? desired : 0;
}

static int write_status(struct budget_plan *plan, struct tt_err *err)
{
    int64_t expected;
    int64_t desired = desired_of(plan, &expected);
    int64_t allowed = expected > 0 && plan->healthy > desired ? plan->healthy - desired : 0;
    struct tt_object object;
    int r = tt_pass_edit(plan->pass, &plan->budget, &object, err);
    if (r != TT_OK) {
        return r;
    }
    const struct tt_condition condition = {.type = "DisruptionAllowed",
                                           .status = allowed > 0 ? "True" : "False",
                                           .reason =
                                               allowed > 0 ? "SufficientPods" : "InsufficientPods",
                                           .message = TT_STR("")};
    yyjson_mut_val *leaving = yyjson_mut_obj_size(plan->leaving) > 0 ? plan->leaving : NULL;
    yyjson_mut_val *status = TT_JSON_BUILD(
        object.doc,
        "{observedGeneration: %, disruptionsAllowed: %, currentHealthy: %, desiredHealthy: %,"
        " expectedPods: %, conditions: %?}",
        TT_IN(tt_view_i64(&plan->budget, "metadata.generation", 0)), TT_IN(allowed),
        TT_IN(plan->healthy), TT_IN(desired), TT_IN(expected),
        TT_IN(tt_json_get(plan->budget.root, "status.conditions")));
    if (status == NULL ||
        (leaving != NULL && !tt_json_put(object.doc, status, TT_STR("disruptedPods"),
                                         tt_json_copy(object.doc, leaving))) ||
        !tt_json_put(object.doc, object.root, TT_STR("status"), status) ||
        !tt_object_set_condition(&object, &condition, plan->pass->now_ms, false)) {
        return TT_FAIL(err, TT_ETOOLARGE, "no room for the status");
    }
    return tt_pass_update_status(plan->pass, &plan->budget, &object, err);
}

static int plan_budget(struct tt_controller *base, struct tt_pass *pass, struct tt_str key,
                       struct tt_err *err)
{
    struct budget_plan plan = {.pass = pass, .doc = tt_json_new(pass->arena)};
    struct tt_object_ref ref = {.group = TT_STR("policy"),
                                .resource = TT_STR("poddisruptionbudgets")};
    (void)base; /* what counts is read from the version */
    bool split = tt_object_key_split(key, &ref.ns, &ref.name);
    TT_ASSERT(split);
    plan.leaving = plan.doc != NULL ? yyjson_mut_obj(plan.doc) : NULL;
    int r = plan.leaving != NULL ? tt_pass_get(pass, &ref, &plan.budget, err)
                                 : TT_FAIL(err, TT_ETOOLARGE, "no room for a plan");
    if (r != TT_OK || plan.budget.item == NULL || tt_view_is_deleting(&plan.budget)) {
        return r;
    }
    const struct tt_object_ref pods = {.resource = TT_STR("pods"), .ns = ref.ns};
    r = tt_label_selector_ifrom(pass->arena, tt_json_get(plan.budget.root, "spec.selector"),
                                &plan.selector, err);
    if (r == TT_OK) {
        r = tt_pass_each(pass, &pods, see_pod, &plan, err);
    }
    return r == TT_OK ? write_status(&plan, err) : r;
}

static void wake(void *ctx, struct tt_str key)
{
    tt_observe_add(ctx, key, GATHER_MS);
}

static void observe_own(struct budget_controller *self, const struct tt_change *change,
                        const struct tt_object_ref *ref, struct tt_observer *observer)
{
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, 2 * TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_printf(&key, "%.*s/%.*s", TT_STR_ARG(ref->ns), TT_STR_ARG(ref->name));
    if (change->item != NULL) {
        tt_index_add(self->by_ns, ref->ns, tt_buf_view(&key));
        tt_observe_add(observer, tt_buf_view(&key), 0);
    } else {
        tt_index_remove(self->by_ns, ref->ns, tt_buf_view(&key));
    }
}

static void observe_budget(struct tt_controller *base, const struct tt_change *change,
                           const struct tt_object_ref *ref, struct tt_observer *observer)
{
    struct budget_controller *self = TT_CONTAINER_OF(base, struct budget_controller, base);
    bool is_core = ref->group.len == 0;
    if (tt_str_eq_c(ref->group, "policy")) {
        observe_own(self, change, ref, observer);
    } else if ((is_core && (tt_str_eq_c(ref->resource, "pods") ||
                            tt_str_eq_c(ref->resource, "replicationcontrollers"))) ||
               (tt_str_eq_c(ref->group, "apps") && (tt_str_eq_c(ref->resource, "replicasets") ||
                                                    tt_str_eq_c(ref->resource, "statefulsets")))) {
        tt_index_each(self->by_ns, ref->ns, wake, observer);
    }
}

static void reset_budget(struct tt_controller *base)
{
    struct budget_controller *self = TT_CONTAINER_OF(base, struct budget_controller, base);
    tt_index_free(self->by_ns);
    self->by_ns = tt_index_new("budgets", BUDGETS_MAX);
}

static void free_budget(struct tt_controller *base)
{
    struct budget_controller *self = TT_CONTAINER_OF(base, struct budget_controller, base);
    tt_index_free(self->by_ns);
    tt_free(self);
}

struct tt_controller *tt_budget_controller_new(void)
{
    struct budget_controller *self = TT_NEW(struct budget_controller);
    self->base.name = "disruption";
    self->base.component = "controllermanager";
    self->base.reset = reset_budget;
    self->base.observe = observe_budget;
    self->base.plan = plan_budget;
    self->base.free = free_budget;
    reset_budget(&self->base);
    return &self->base;
}
