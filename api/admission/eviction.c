/* Checks an eviction against the pod's PodDisruptionBudgets.
 *
 * - A pod that is terminal, pending or already being deleted is evicted unconditionally.
 * - If the one matching budget allows a disruption, it is decremented in the transaction that
 *   deletes the pod, and the pod gets a DisruptionTarget condition.
 * - Otherwise the response is 429 with the cause DisruptionBudget, and the client retries.
 *
 * Source: Kubernetes 1.32, the eviction subresource. */
#include "api/admission/context.h"
#include "base/clock.h"
#include "lib/json/build.h"
#include "model/object/condition.h"
#include "model/object/selector.h"

struct search {
    struct tt_admission *admission; /* borrowed */
    yyjson_val *labels;             /* the pod's labels */
    const struct tt_item *budget;   /* borrowed from the version; NULL if none matches */
    size_t count;                   /* number of matching budgets */
};

static int visit_budget(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    struct search *search = ctx;
    struct tt_arena *arena = search->admission->arena;
    const struct tt_label_selector *selector = NULL;
    yyjson_doc *doc = NULL;
    int r = tt_json_read(arena, item->value.bytes, &doc, err);
    if (r != TT_OK) {
        return r;
    }
    r = tt_label_selector_ifrom(arena, tt_json_get(yyjson_doc_get_root(doc), "spec.selector"),
                                &selector, NULL);
    if (r == TT_OK && tt_label_selector_imatch(selector, search->labels)) {
        search->budget = item;
        search->count++;
    }
    /* As in Kubernetes, an invalid selector matches no pod. The budget's controller reports it. */
    return r == TT_OK || r == TT_EBADREQUEST ? TT_OK : TT_TOO_LARGE(err, "the request");
}

static bool is_ready(const struct tt_object *pod)
{
    return tt_str_eq_c(tt_json_mut_get_str(tt_object_condition(pod, "Ready"), "status"), "True");
}

static bool can_ignore_budget(const struct tt_object *pod)
{
    struct tt_str phase = tt_json_mut_get_str(pod->root, "status.phase");
    return tt_object_is_deleting(pod) || tt_str_eq_c(phase, "Succeeded") ||
           tt_str_eq_c(phase, "Failed") || tt_str_eq_c(phase, "Pending");
}

static int reject(struct tt_admission *admission, const struct tt_object *budget,
                  struct tt_err *err)
{
    if (admission->causes != NULL) {
        tt_issues_add(admission->causes, TT_ISSUE_DISRUPTION, TT_STR(""),
                      "The disruption budget %.*s needs %lld healthy pods and has %lld currently",
                      TT_STR_ARG(tt_object_name(budget)),
                      (long long)tt_json_mut_get_i64(budget->root, "status.desiredHealthy", 0),
                      (long long)tt_json_mut_get_i64(budget->root, "status.currentHealthy", 0));
    }
    return TT_FAIL(err, TT_EBUSY,
                   "Cannot evict pod as it would violate the pod's disruption budget.");
}

static int decrement_budget(struct tt_admission *admission, const struct tt_item *item,
                            struct tt_object *budget, struct tt_str pod, struct tt_err *err)
{
    char now[TT_TIME_TEXT_SIZE];
    struct tt_str since = tt_str(now, tt_time_format(admission->now_ms, now));
    int64_t left = tt_json_mut_get_i64(budget->root, "status.disruptionsAllowed", 0);
    yyjson_mut_val *disrupted = tt_json_mut_get(budget->root, "status.disruptedPods");
    struct tt_txn_op change = {
        .kind = TT_OP_PUT, .key = item->key, .value = {.codec = TT_CODEC_JSON}};
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, TT_OBJECT_GROWN_MAX);
    if (disrupted == NULL) {
        disrupted = yyjson_mut_obj(budget->doc);
        if (!tt_json_set(budget->doc, budget->root, "status.disruptedPods", disrupted)) {
            return TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
        }
    }
    if (!tt_json_put_str(budget->doc, disrupted, pod, since) ||
        !tt_json_put_i64(budget->doc, tt_json_mut_get(budget->root, "status"),
                         TT_STR("disruptionsAllowed"), left - 1)) {
        return TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
    }
    int r = tt_object_encode(budget, &buf, &change.value.splice, err);
    char *copy = r == TT_OK ? tt_arena_strndup(admission->arena, buf.ptr, buf.len) : NULL;
    if (copy == NULL) {
        return r != TT_OK ? r : TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
    }
    change.value.bytes = tt_str(copy, buf.len);
    return tt_admission_add_op(admission, &change, err);
}

static int check_budget(struct tt_admission *admission, const struct tt_item *item,
                        struct tt_object *pod, struct tt_err *err)
{
    const struct tt_kind *kind =
        tt_kinds_kind(admission->kinds, TT_STR("policy/v1"), TT_STR("PodDisruptionBudget"));
    struct tt_object budget;
    int r = tt_object_stored(kind, admission->arena, item->value.bytes, 0, &budget, err);
    if (r != TT_OK) {
        return r;
    }
    int64_t healthy = tt_json_mut_get_i64(budget.root, "status.currentHealthy", 0);
    int64_t desired = tt_json_mut_get_i64(budget.root, "status.desiredHealthy", 0);
    bool is_observed = tt_json_mut_get_i64(budget.root, "status.observedGeneration", 0) >=
                       tt_json_mut_get_i64(budget.root, "metadata.generation", 0);
    struct tt_str policy = tt_json_mut_get_str(budget.root, "spec.unhealthyPodEvictionPolicy");
    bool can_evict_unready =
        tt_str_eq_c(policy, "AlwaysAllow") || (desired > 0 && healthy >= desired);
    if (!is_ready(pod) && can_evict_unready) {
        return tt_admission_compare(admission, item->key, item->mod_revision, err);
    }
    if (!is_observed || tt_json_mut_get_i64(budget.root, "status.disruptionsAllowed", 0) <= 0) {
        return reject(admission, &budget, err);
    }
    return decrement_budget(admission, item, &budget, tt_object_name(pod), err);
}

/* Adds the DisruptionTarget condition, which Jobs and users read. Returns false if the arena is
 * full. */
static bool add_disruption_condition(const struct tt_admission *admission, struct tt_object *pod)
{
    char now[TT_TIME_TEXT_SIZE];
    struct tt_str since = tt_str(now, tt_time_format(admission->now_ms, now));
    yyjson_mut_val *conditions = tt_json_mut_get(pod->root, "status.conditions");
    if (conditions == NULL) {
        conditions = yyjson_mut_arr(pod->doc);
        if (!tt_json_set(pod->doc, pod->root, "status.conditions", conditions)) {
            return false;
        }
    }
    yyjson_mut_val *condition = TT_JSON_BUILD(
        pod->doc, "{type: %, status: %, lastTransitionTime: %, reason: %, message: %}",
        TT_IN("DisruptionTarget"), TT_IN("True"), TT_IN(since), TT_IN("EvictionByEvictionAPI"),
        TT_IN("Eviction API: evicting"));
    return condition != NULL && yyjson_mut_arr_append(conditions, condition);
}

int tt_admit_eviction(struct tt_admission *admission, struct tt_object *pod, struct tt_err *err)
{
    const struct tt_object_ref budgets = {.group = TT_STR("policy"),
                                          .resource = TT_STR("poddisruptionbudgets"),
                                          .ns = tt_object_namespace(pod)};
    yyjson_mut_val *labels = tt_json_mut_get(pod->root, "metadata.labels");
    struct search search = {.admission = admission,
                            .labels = labels != NULL ? admission_freeze(admission, labels) : NULL};
    if (can_ignore_budget(pod)) {
        return TT_OK;
    }
    if (labels != NULL && search.labels == NULL) {
        return TT_TOO_LARGE(err, "the request");
    }
    int r = admission_each(admission, &budgets, visit_budget, &search, err);
    if (r == TT_OK && search.count > 1) {
        return TT_FAIL(err, TT_EINTERNAL,
                       "This pod has more than one PodDisruptionBudget, which the eviction "
                       "subresource does not support.");
    }
    if (r == TT_OK && search.budget != NULL) {
        r = check_budget(admission, search.budget, pod, err);
    }
    return r != TT_OK || add_disruption_condition(admission, pod)
               ? r
               : TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
}
