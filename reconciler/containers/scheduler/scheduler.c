/* The scheduler binds each pending pod to a feasible node.
 *
 * A node is feasible if it is ready, schedulable, tolerated and selected, has enough resources and
 * free host ports, and satisfies the inter-pod terms (topology.h). The pod gets the feasible node
 * with the most free resources and the fewest pods.
 *
 * Free resources and pending pods come from the cache (cache.h), so a pass reads only the pods that
 * it schedules. An unschedulable pod is retried when resources are freed or a node changes. Several
 * runs, one key each, take turns so that none waits for another's commit. An assumed pod is charged
 * immediately, so resources are never given out twice. The commit compares only the bound pods;
 * nodes are hints, and the agent rejects a pod that does not fit. After a failed commit, a pod
 * shares its next one only with its namespace, so that a tenant whose pods or claims keep changing
 * cannot block the others.
 *
 * An unschedulable pod gets PodScheduled=False with the node count per reason. If lower-priority
 * pods are in its way, they are preempted (preempt.h), the freed resources are reserved for it, and
 * status.nominatedNodeName names the node. */
#include "reconciler/containers/scheduler/scheduler.h"

#include "base/cpu_meter.h"
#include "base/crash.h"
#include "base/log.h"
#include "model/object/selector.h"
#include "reconciler/containers/autoscaler/autoscaler.h"
#include "reconciler/containers/containers.h"
#include "reconciler/containers/pods.h"
#include "reconciler/containers/scheduler/affinity.h"
#include "reconciler/containers/scheduler/claims.h"
#include "reconciler/containers/scheduler/default_quota.h"
#include "reconciler/containers/scheduler/gate.h"
#include "reconciler/containers/scheduler/node_usage.h"
#include "reconciler/containers/scheduler/nominations.h"
#include "reconciler/containers/scheduler/pod_terms.h"
#include "reconciler/containers/scheduler/preempt.h"
#include "reconciler/containers/scheduler/price_score.h"
#include "reconciler/containers/scheduler/ranking.h"
#include "reconciler/containers/scheduler/reservation.h"
#include "reconciler/containers/scheduler/victim.h"
#include "reconciler/engine/cost/prices.h"
#include "reconciler/engine/pass_capacity.h"

enum {
    BIND_MAX = 100,
    WORK_MAX = 100000, /* node evaluations per pass: a few milliseconds */
    POD_WORK = 100,    /* cost of reading a pod, in node evaluations */
    CONTINUE_MS = 1,
    SLICE_NS = SCHED_SLICE_MS * 1000000,
    OBSERVED_NS_MIN = 100000, /* cheaper changes, such as status updates, are not charged */
    DAY_MS = 86400000,
};

static const char *const filter_messages[FILTER_RESULTS] = {
    "fit",
    "not ready",
    "unschedulable",
    "dedicated to another namespace",
    "had recent pressure that this namespace caused",
    "had taints that the pod does not tolerate",
    "did not match the pod's node selector",
    "did not have the pod's volume",
    "had too little free cpu",
    "had too little free memory",
    "had too many pods",
    "had too many pods of this namespace",
    "had too little free ",
    "had no free host ports",
    (HEADROOM_MESSAGE),
    "node(s) didn't match pod affinity rules",
    "node(s) didn't match pod anti-affinity rules",
    "node(s) didn't satisfy existing pods anti-affinity rules",
    "node(s) didn't match pod topology spread constraints",
    "node(s) didn't match pod topology spread constraints (missing required label)",
};

static const char uncounted_text[] =
    "too many different pod affinity terms and topology spread constraints are in use";

struct scheduler {
    struct tt_controller base;     /* first member */
    struct sched_cache *cache;     /* owned */
    struct rankings *rankings;     /* owned; valid for one pass */
    struct default_quotas *quotas; /* owned */
    struct tt_price_cache prices;
    struct tt_cpu_meter meter;
    uint64_t scored_day; /* on which the nodes were priced; prices start at midnight UTC */
    bool has_prices;     /* a PriceBook was seen */
    bool has_pools;      /* an autoscaled ServerPool was seen */
};
struct schedule_pass {
    struct sched_cache *cache;     /* borrowed */
    struct rankings *rankings;     /* borrowed */
    struct default_quotas *quotas; /* borrowed */
    struct tt_pass *pass;          /* borrowed */
    size_t run;                    /* below SCHED_RUNS */
    struct tt_view pod;            /* the current pod; item NULL: unreadable */
    struct claims claims;          /* of the current pod */
    struct resources *requests;    /* borrowed; of the current pod */
    struct pod_info *self;         /* the current pod's cache entry */
    const char *problem;           /* why no node was evaluated; NULL: nodes were */
    const struct ranking *ranking; /* filter results for the current pod */
    struct headroom headroom;      /* of the namespace of the last ranked pod */
    struct budget *budgets;        /* in the pass's arena */
    size_t budget_count;
    size_t budget_capacity;
    size_t budget_ns_start; /* arena bytes in use before the namespace that is being read */
    size_t work;            /* node evaluations in this pass */
    struct tt_str ns;       /* of the first pod; "": none yet */
    bool is_mixed;          /* the pass has pods of several namespaces */
    bool is_isolated;       /* it has a conflicted pod, so it must not become mixed */
    bool is_postponed;      /* the matching of the current pod's terms is not complete */
};

/* A PodDisruptionBudget or, without a selector, the mark that those of `ns` have been read. */
struct budget {
    struct tt_str ns;
    const struct tt_label_selector *selector;
    int64_t allowed; /* disruptions left after this pass's victims */
    int64_t taken;   /* used by the current set of victims */
};

/* Returns the key of a run: "0", "1" and so on. */
static char key_of(size_t run)
{
    _Static_assert(SCHED_RUNS <= 10, "one digit");
    return (char)('0' + run);
}

static size_t run_of(struct tt_str key)
{
    TT_ASSERT(key.len == 1 && key.ptr[0] >= '0' && key.ptr[0] < '0' + SCHED_RUNS);
    return (size_t)(key.ptr[0] - '0');
}

/* Reports whether two messages differ only in the per-reason numbers. Those change with every
 * scheduled pod and do not justify a write to each unschedulable pod. */
static bool same_reasons(struct tt_str a, struct tt_str b)
{
    ptrdiff_t colon = tt_str_find(b, ':');
    size_t i = colon > 0 ? (size_t)colon : 0; /* the total node count precedes it */
    size_t k = i;
    if (!tt_str_starts(a, tt_str_head(b, i))) {
        return false;
    }
    for (;;) {
        while (i < a.len && a.ptr[i] >= '0' && a.ptr[i] <= '9') {
            i++;
        }
        while (k < b.len && b.ptr[k] >= '0' && b.ptr[k] <= '9') {
            k++;
        }
        if (i == a.len || k == b.len) {
            return i == a.len && k == b.len;
        }
        if (a.ptr[i++] != b.ptr[k++]) {
            return false;
        }
    }
}

static void write_amounts(struct tt_buf *text, tt_i128 requested, tt_i128 free, const char *unit)
{
    requested = requested < INT64_MAX ? requested : INT64_MAX; /* users may request any amount */
    tt_buf_printf(text, " (requested %lld%s, at most %lld%s free)", (long long)requested, unit,
                  (long long)free, unit);
}

/* Appends the requested and free amounts, in fixed units so that same_reasons can ignore them. */
static void write_shortage(const struct schedule_pass *rec, enum filter_result result,
                           struct tt_buf *text)
{
    enum { MEBIBYTE = 1 << 20 };
    if (result == NO_CPU) {
        write_amounts(text, rec->requests->cpu_milli, rec->ranking->cpu_milli_free, "m");
    } else if (result == NO_MEMORY) {
        write_amounts(text, (rec->requests->memory + MEBIBYTE - 1) / MEBIBYTE,
                      rec->ranking->memory_free / MEBIBYTE, "Mi");
    }
}

static void write_reasons(const struct schedule_pass *rec, struct tt_buf *text)
{
    tt_buf_printf(text, "0/%zu nodes are available:", rec->cache->node_count);
    if (rec->problem != NULL) {
        tt_buf_printf(text, " %s,", rec->problem);
        return;
    }
    for (size_t i = FITS + 1; i < FILTER_RESULTS; i++) {
        if (rec->ranking->rejections[i] > 0) {
            tt_buf_printf(text, " %zu %s%.*s", rec->ranking->rejections[i], filter_messages[i],
                          TT_STR_ARG(i == NO_EXTRA ? rec->ranking->extra : TT_STR("")));
            write_shortage(rec, (enum filter_result)i, text);
            tt_buf_char(text, ',');
        }
    }
}

static int mark_unschedulable(struct schedule_pass *rec, const struct tt_view *pod,
                              struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 4096);
    write_reasons(rec, &text);
    struct tt_str message = tt_buf_view(&text);
    message.len--; /* the last comma, or the colon if there are no nodes */
    yyjson_val *scheduled = tt_view_condition(pod, "PodScheduled");
    const char *nominee = rec->self->nominee != NULL ? rec->self->nominee->name : "";
    struct tt_str previous = tt_json_get_str(scheduled, "message");
    if (tt_str_eq_c(tt_view_str(pod, "status.nominatedNodeName"), nominee) &&
        (same_reasons(previous, message) ||
         (previous.len > 0 && tt_pass_defer_writes(rec->pass, pod->ref.ns)))) {
        return TT_OK; /* the next attempt updates a deferred message */
    }
    struct tt_object object;
    int r = tt_pass_edit(rec->pass, pod, &object, err);
    const struct tt_condition condition = {
        .type = "PodScheduled", .status = "False", .reason = "Unschedulable", .message = message};
    if (r == TT_OK && (!tt_object_set_condition(&object, &condition, rec->pass->now_ms, false) ||
                       !tt_json_set_str(object.doc, object.root, "status.nominatedNodeName",
                                        tt_str_c(nominee)))) {
        r = TT_FAIL(err, TT_ETOOLARGE, "set the PodScheduled condition: memory limit exceeded");
    }
    if (r == TT_OK && nominee[0] == '\0') {
        /* Omit an empty value. */
        (void)tt_json_remove_path(object.root, "status.nominatedNodeName");
    }
    if (r == TT_OK) {
        r = tt_pass_update(rec->pass, pod, &object, TT_PART_STATUS, err);
    }
    if (r == TT_OK) {
        tt_pass_event(rec->pass, pod, TT_EVENT_WARNING, "FailedScheduling", "%.*s",
                      TT_STR_ARG(message));
    }
    return r;
}

static int bind(const struct schedule_pass *rec, const struct tt_view *pod,
                const struct node_info *node, struct tt_err *err)
{
    struct tt_object object;
    int r = tt_pass_edit(rec->pass, pod, &object, err);
    if (r != TT_OK) {
        return r;
    }
    const struct tt_condition condition = {
        .type = "PodScheduled", .status = "True", .reason = "Bound", .message = TT_STR("")};
    if (!tt_json_set_str(object.doc, object.root, "spec.nodeName", tt_str_c(node->name)) ||
        !tt_object_set_condition(&object, &condition, rec->pass->now_ms, false)) {
        return TT_FAIL(err, TT_ETOOLARGE, "bind %.*s: memory limit exceeded",
                       TT_STR_ARG(pod->ref.name));
    }
    r = tt_pass_replace(rec->pass, pod, &object, err);
    if (r != TT_OK) {
        return r;
    }
    tt_pass_event(rec->pass, pod, TT_EVENT_NORMAL, "Scheduled",
                  "Successfully assigned %.*s/%.*s to %.*s", TT_STR_ARG(pod->ref.ns),
                  TT_STR_ARG(pod->ref.name), TT_STR_ARG(tt_str_c(node->name)));
    return TT_OK;
}

/* Sets *node to NULL, and records the problem, if the default quota keeps the pod off that node. */
static int check_quota(struct schedule_pass *rec, struct node_info **node, struct tt_err *err)
{
    const struct autoscaler scaler = {.pass = rec->pass, .cache = rec->cache};
    bool fits = true;
    int r = *node != NULL ? default_quotas_check(rec->quotas, &scaler, rec->self, *node, &fits, err)
                          : TT_OK;
    if (!fits) {
        rec->problem = "the namespace would exceed its default quota of devices or huge pages";
        sched_cache_nominate(rec->self, NULL);
        *node = NULL;
    }
    return r;
}

/* Sets *ret_node to the best feasible node or NULL, and completes `demand`. */
static int choose_node(struct schedule_pass *rec, struct demand *demand,
                       struct node_info **ret_node, struct tt_err *err)
{
    const struct autoscaler scaler = {.pass = rec->pass, .cache = rec->cache};
    struct pod_info *pod = rec->self;
    if (!tt_str_eq(rec->headroom.ns, pod->ns)) {
        int r = default_quotas_load_headroom(rec->quotas, &scaler, pod->ns, &rec->headroom, err);
        if (r != TT_OK) {
            return r;
        }
    }
    demand->headroom = pod->priority >= 0 && rec->headroom.is_enforced ? &rec->headroom : NULL;
    *ret_node = rankings_choose(rec->rankings, rec->cache, demand, &rec->ranking, &rec->work);
    demand->topology = rec->ranking->topology;
    pod->lacks_headroom = *ret_node == NULL && rec->ranking->rejections[NO_HEADROOM] > 0;
    if (pod->lacks_headroom) {
        default_quotas_set_blocked(rec->quotas, rec->pass);
    }
    return TT_OK;
}

/* ---- preemption ---- */

static bool add_budget(struct schedule_pass *rec, struct budget budget)
{
    enum { BUDGETS_MIN = 32 };
    if (rec->budget_count == rec->budget_capacity) {
        size_t count = 2 * rec->budget_count + BUDGETS_MIN;
        struct budget *budgets = tt_arena_alloc(rec->pass->arena, count * sizeof *budgets);
        if (budgets == NULL) {
            return false;
        }
        if (rec->budget_count > 0) {
            memcpy(budgets, rec->budgets, rec->budget_count * sizeof *budgets);
        }
        rec->budgets = budgets;
        rec->budget_capacity = count;
    }
    rec->budgets[rec->budget_count++] = budget;
    return true;
}

/* Reads a budget. Ends the scan with TT_ETOOLARGE once those of its namespace, or of all, take too
 * much of the arena. */
static int collect_budget(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    enum { NAMESPACE_SIZE_MAX = 4 << 20 };
    struct schedule_pass *rec = ctx;
    struct tt_arena *arena = rec->pass->arena;
    size_t used = tt_arena_used(arena);
    if (used - rec->budget_ns_start > NAMESPACE_SIZE_MAX || used > TT_PASS_ARENA_MAX / 2) {
        return TT_ETOOLARGE;
    }
    struct tt_view kept; /* the selector borrows from its document */
    int r = tt_pass_view(rec->pass, view->item, &kept, err);
    if (r != TT_OK) {
        return r;
    }
    struct budget budget = {.ns = kept.ref.ns,
                            .allowed = tt_view_i64(&kept, "status.disruptionsAllowed", 0)};
    yyjson_val *selector = tt_json_get(kept.root, "spec.selector");
    if (tt_label_selector_ifrom(arena, selector, &budget.selector, NULL) != TT_OK) {
        return TT_OK;
    }
    return add_budget(rec, budget) ? TT_OK : TT_ETOOLARGE;
}

/* Returns the index of the mark of `ns`, which its budgets follow, or budget_count if there is no
 * room. Reads the budgets only on demand, because the preemptor's namespace pays for the scan. */
static size_t find_budgets(struct schedule_pass *rec, struct tt_str ns)
{
    const struct tt_object_ref budgets = {
        .group = TT_STR("policy"), .resource = TT_STR("poddisruptionbudgets"), .ns = ns};
    size_t at = 0;
    while (at < rec->budget_count &&
           (rec->budgets[at].selector != NULL || !tt_str_eq(rec->budgets[at].ns, ns))) {
        at++;
    }
    if (at < rec->budget_count || !add_budget(rec, (struct budget){.ns = ns})) {
        return at;
    }
    rec->budget_ns_start = tt_arena_used(rec->pass->arena);
    /* Preemption respects budgets only where it can, so ignoring some is better than failing. */
    if (tt_pass_each(rec->pass, &budgets, collect_budget, rec, NULL) != TT_OK) {
        TT_LOG(TT_LOG_DEBUG, "scheduler", "ignoring further PodDisruptionBudgets",
               TT_F_STR("namespace", ns));
    }
    return at;
}

static void begin_choice(void *ctx)
{
    struct schedule_pass *rec = ctx;
    for (size_t i = 0; i < rec->budget_count; i++) {
        rec->budgets[i].taken = 0;
    }
}

/* Charges the pod to its budgets and reports whether the current set of victims now exceeds one. */
static bool violates_budget(void *ctx, const struct pod_info *pod)
{
    struct schedule_pass *rec = ctx;
    size_t first = find_budgets(rec, pod->ns) + 1;
    bool has_budgets = first < rec->budget_count && rec->budgets[first].selector != NULL;
    const struct tt_item *item = has_budgets ? tt_version_get(rec->pass->version, pod->key) : NULL;
    struct tt_view view;
    bool is_exceeded = false;
    if (item == NULL || tt_pass_peek(rec->pass, item, &view, NULL) != TT_OK) {
        return false;
    }
    rec->work += POD_WORK;
    for (size_t i = first; i < rec->budget_count && rec->budgets[i].selector != NULL; i++) {
        struct budget *budget = &rec->budgets[i];
        if (tt_label_selector_imatch(budget->selector, tt_json_get(view.root, "metadata.labels"))) {
            is_exceeded |= ++budget->taken > budget->allowed;
        }
    }
    return is_exceeded;
}

/* Deducts the chosen victims from the budgets for the remaining pods of this pass. */
static void charge_budgets(struct schedule_pass *rec, const struct preemption *choice)
{
    begin_choice(rec);
    for (size_t i = 0; i < choice->victim_count; i++) {
        (void)violates_budget(rec, choice->victims[i]); /* only charges the budgets */
    }
    for (size_t i = 0; i < rec->budget_count; i++) {
        rec->budgets[i].allowed -= rec->budgets[i].taken;
    }
}

/* Keeps the victims that fit into one transaction, and at least one. The pod preempts the others
 * in later batches. */
static void limit_victims(const struct schedule_pass *rec, struct preemption *choice)
{
    enum { VICTIMS_SIZE_MAX = 512 << 10 };
    size_t size = 0;
    for (size_t i = 0; i < choice->victim_count; i++) {
        const struct tt_item *item = tt_version_get(rec->pass->version, choice->victims[i]->key);
        size += item != NULL ? item->value.bytes.len : 0;
        if (i > 0 && size > VICTIMS_SIZE_MAX) {
            choice->victim_count = i;
        }
    }
}

/* Evicts the victims and nominates the current pod, all or nothing, because other pods could take
 * the space without the nomination. After a conflict, commits a new reservation without the
 * victims, so that a tenant cannot prevent it by replacing them. */
static int evict_victims(struct schedule_pass *rec, struct preemption *choice, struct tt_err *err)
{
    size_t writes = rec->pass->write_count, events = rec->pass->event_count;
    int r = TT_OK;
    if (choice->has_untrusted && choice->node->arena != NULL) {
        reservation_renew(rec->pass, choice->node, rec->self->priority);
        r = reservation_raise(rec->pass, tt_str_c(choice->node->name), rec->self->priority, err);
    }
    if (choice->has_untrusted && rec->self->is_conflicted && rec->pass->write_count > writes) {
        choice->victim_count = 0;
    }
    for (size_t i = 0; r == TT_OK && i < choice->victim_count; i++) {
        r = victim_evict(rec->pass, choice->victims[i], &rec->pod, err);
    }
    size_t after_victims = rec->pass->write_count;
    sched_cache_nominate(rec->self, choice->node);
    r = r ? r : mark_unschedulable(rec, &rec->pod, err);
    if (r != TT_OK) {
        sched_cache_nominate(rec->self, NULL);
        tt_pass_truncate(rec->pass, writes);
        rec->pass->event_count = events;
        return r;
    }
    for (size_t i = 0; i < choice->victim_count; i++) {
        sched_cache_preempt(choice->victims[i]);
    }
    charge_budgets(rec, choice);
    /* If the pod's status is unchanged, no event will release it from the assumed list. */
    if (after_victims > writes && rec->pass->write_count == after_victims) {
        rec->pass->requeue_after_ms = CONTINUE_MS;
    }
    return TT_OK;
}

/* Preempts pods for the current pod if that helps. The pod is retried when the victims are
 * deleted. */
static int preempt(struct schedule_pass *rec, const struct demand *demand, struct tt_err *err)
{
    const struct preempt_guard guard = {rec->pass, begin_choice, violates_budget, rec};
    struct preemption choice = {.node = NULL};
    if (!tt_str_eq_c(tt_view_str(&rec->pod, "spec.preemptionPolicy"), "Never")) {
        preempt_choose(rec->cache, demand, &guard, &choice, &rec->work);
    }
    sched_cache_nominate(rec->self, NULL);
    int r = check_quota(rec, &choice.node, err);
    if (r != TT_OK) {
        return r;
    }
    limit_victims(rec, &choice);
    return choice.node != NULL ? evict_victims(rec, &choice, err)
                               : mark_unschedulable(rec, &rec->pod, err);
}

/* Binds a pending pod, preempts others for it, or marks it as unschedulable. */
static int place_pod(struct schedule_pass *rec, struct pod_info *waiting, bool is_counted,
                     struct tt_err *err)
{
    size_t writes = rec->pass->write_count;
    rec->self = waiting;
    rec->requests = &waiting->requests;
    resources_fini(rec->requests);
    resources_of_pod(&rec->pod, rec->requests);
    int r = claims_of_pod(rec->pass, &rec->pod, &rec->claims, err);
    if (r != TT_OK) {
        return r;
    }
    rec->problem = is_counted ? rec->claims.problem : uncounted_text;
    struct demand demand = {&rec->pod, rec->requests, rec->claims.node, waiting, NULL, NULL};
    struct node_info *node = NULL;
    r = rec->problem == NULL ? choose_node(rec, &demand, &node, err) : TT_OK;
    r = r ? r : check_quota(rec, &node, err);
    if (r != TT_OK) {
        return r;
    }
    if (node != NULL) {
        r = claims_select_node(rec->pass, &rec->claims, tt_str_c(node->name), err);
        r = r ? r : bind(rec, &rec->pod, node, err);
    } else if (rec->problem == NULL) {
        r = preempt(rec, &demand, err);
    } else {
        r = mark_unschedulable(rec, &rec->pod, err);
    }
    if (r != TT_OK) {
        return r;
    }
    if (node != NULL && demand.headroom != NULL) {
        const struct basic_amounts requests = basic_amounts_of(rec->requests);
        headroom_charge(&rec->headroom, node, &requests);
    }
    if (rec->pass->write_count > writes) {
        sched_cache_assume(rec->cache, rec->run, waiting, node);
    } else {
        sched_cache_park(rec->cache, waiting);
    }
    return TT_OK;
}

static int schedule_one(struct schedule_pass *rec, struct pod_info *waiting, struct tt_err *err)
{
    const struct tt_item *item = tt_version_get(rec->pass->version, waiting->key);
    TT_ASSERT(item != NULL); /* passes read the observed version */
    tt_crash_narrow(item->key);
    rec->pod = (struct tt_view){.item = NULL};
    int r = tt_pass_view(rec->pass, item, &rec->pod, err);
    if (r != TT_OK) {
        return r;
    }
    if (waiting->node != NULL) {
        sched_cache_count_bound(rec->cache, waiting, &rec->pod);
        return TT_OK;
    }
    if (affinity_cost(&rec->pod) > AFFINITY_COST_MAX) { /* an attempt cannot be interrupted */
        return TT_FAIL(
            err, TT_ETOOLARGE,
            "the pod has more than %d tolerations, node affinity terms and requirements; "
            "give the nodes a common label and select that",
            (int)AFFINITY_COST_MAX);
    }
    bool is_counted = sched_cache_count_terms(rec->cache, waiting, &rec->pod);
    if (waiting->counted.holds.count > POD_TERMS_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "the pod has more than %d affinity and spread terms",
                       (int)POD_TERMS_MAX);
    }
    size_t budget = MATCH_STEP_BUDGET;
    if (!counted_pod_match(&waiting->counted, &budget)) {
        rec->is_postponed = true;
        return TT_OK;
    }
    return place_pod(rec, waiting, is_counted, err);
}

/* Drops a pod that cannot be scheduled, for example because it is too large to update, so that it
 * does not block the queue. */
static void drop_pod(struct schedule_pass *rec, const struct pod_info *waiting,
                     const struct tt_err *cause)
{
    TT_LOG(TT_LOG_WARN, "scheduler", "a pod cannot be scheduled until it is changed",
           TT_F_STR("name", waiting->key), TT_F_ERR(cause));
    if (rec->pod.item != NULL) {
        tt_pass_event(rec->pass, &rec->pod, TT_EVENT_WARNING, "FailedScheduling",
                      "The pod cannot be scheduled until it is changed: %s", tt_err_cause(cause));
    }
}

/* Drops a pod that has exhausted the pass's memory, and discards the pass. A failed pass would
 * delay all namespaces by its backoff. The next pass retries the earlier pods of this one. */
static void drop_pod_and_discard(struct schedule_pass *rec, const struct pod_info *waiting,
                                 const struct tt_err *cause)
{
    const struct tt_item *item = tt_version_get(rec->pass->version, waiting->key);
    tt_pass_discard(rec->pass);
    if (tt_pass_peek(rec->pass, item, &rec->pod, NULL) != TT_OK) {
        rec->pod.item = NULL;
    }
    drop_pod(rec, waiting, cause);
    rec->pass->requeue_after_ms = CONTINUE_MS;
}

/* Adds the pod to the pass, unless a conflicted pod would share it with another namespace. Returns
 * whether it did. */
static bool join_pass(struct schedule_pass *rec, const struct pod_info *pod)
{
    rec->ns = rec->ns.len > 0 ? rec->ns : pod->ns;
    rec->is_mixed |= !tt_str_eq(rec->ns, pod->ns);
    rec->is_isolated |= pod->is_conflicted;
    return !rec->is_mixed || !rec->is_isolated;
}

static void update_price_scores(struct scheduler *self, const struct tt_pass *pass)
{
    uint64_t day = pass->now_ms / DAY_MS;
    if (self->has_prices && (!self->cache->are_scores_current || self->scored_day != day)) {
        price_score_update(self->cache, tt_price_cache_get(&self->prices, pass->version),
                           pass->now_ms);
        self->cache->are_scores_current = true;
        self->scored_day = day;
    }
}

/* Reconciles a key of the components that share the scheduler's cache. */
static int reconcile_other(struct scheduler *self, struct tt_pass *pass, struct tt_str key,
                           struct tt_err *err)
{
    if (tt_str_eq_c(key, RESERVATIONS_KEY)) {
        return reservations_reconcile(pass, self->cache, err);
    }
    const struct autoscaler scaler = {
        pass, self->cache, tt_price_cache_get(&self->prices, pass->version), self->quotas};
    if (gate_is_key(key)) {
        return gate_reconcile(self->quotas, &scaler, key, err);
    }
    return default_quotas_is_key(key) ? default_quotas_reconcile(self->quotas, &scaler, err)
                                      : autoscaler_reconcile(&scaler, key, err);
}

static int reconcile_schedule(struct tt_controller *base, struct tt_pass *pass, struct tt_str key,
                              struct tt_err *err)
{
    struct scheduler *self = TT_CONTAINER_OF(base, struct scheduler, base);
    if (key.len > 1) {
        return reconcile_other(self, pass, key, err);
    }
    struct schedule_pass rec = {.cache = self->cache,
                                .rankings = self->rankings,
                                .quotas = self->quotas,
                                .pass = pass,
                                .run = run_of(key)};
    struct pod_info *pod;
    struct tt_err cause;
    size_t attempted = 0;
    uint64_t used_ns = 0;
    self->cache->shares.now_ms = pass->monotonic_ms;
    sched_cache_begin(self->cache, rec.run);
    default_quotas_retry_blocked(self->quotas, self->cache, pass);
    nominations_update(self->cache, pass);
    rankings_begin(self->rankings);
    update_price_scores(self, pass);
    while ((pod = sched_cache_pop(self->cache)) != NULL) {
        tt_err_init(&cause);
        tt_cpu_meter_start(&self->meter);
        int r = join_pass(&rec, pod) ? schedule_one(&rec, pod, &cause) : TT_EBUSY;
        uint64_t cpu_ns = tt_cpu_meter_lap(&self->meter);
        sched_shares_charge(&self->cache->shares, pod->ns, cpu_ns, self->meter.stalled_ns);
        used_ns += cpu_ns;
        if (r != TT_OK && tt_pass_check_memory(pass, TT_OK, &cause) != TT_OK) {
            drop_pod_and_discard(&rec, pod, &cause);
            return TT_OK;
        }
        /* After an error, earlier pods may have filled the pass. */
        if (rec.is_postponed || (r != TT_OK && attempted > 0)) {
            sched_cache_retry(self->cache, pod);
            pass->requeue_after_ms = CONTINUE_MS;
            return TT_OK;
        }
        if (r != TT_OK) {
            drop_pod(&rec, pod, &cause);
        }
        pod->is_conflicted = false;
        attempted++;
        if (pass->write_count >= BIND_MAX) {
            return TT_FAIL(err, TT_EBUSY, "more pods will be scheduled in the next pass");
        }
        if (attempted * POD_WORK + rec.work >= WORK_MAX || used_ns >= SLICE_NS ||
            tt_arena_used(pass->arena) > TT_PASS_ARENA_MAX / 2) {
            pass->requeue_after_ms = CONTINUE_MS;
            return TT_OK;
        }
    }
    uint64_t wait_ms = sched_shares_wait_ms(&self->cache->shares);
    if (wait_ms > 0) {
        tt_pass_requeue_after(pass, wait_ms);
    }
    return TT_OK;
}

/* Applies a change of a pod in `ns`, and charges the namespace. Returns whether a pod is queued. */
static bool observe_pod(struct scheduler *self, const struct tt_change *change, struct tt_str ns,
                        struct tt_observer *observer)
{
    self->cache->shares.now_ms = observer->now_ms;
    tt_cpu_meter_start(&self->meter);
    bool has_work = sched_cache_update_pod(self->cache, observer, change);
    uint64_t cpu_ns = tt_cpu_meter_lap(&self->meter);
    if (cpu_ns >= OBSERVED_NS_MIN) {
        sched_shares_charge(&self->cache->shares, ns, cpu_ns, self->meter.stalled_ns);
    }
    const struct pod_info *pod = has_work && change->item != NULL
                                     ? tt_map_get(self->cache->pods_by_key, change->item->key)
                                     : NULL;
    if (pod != NULL && pod->nominee != NULL) {
        tt_observe_add(observer, TT_STR(RESERVATIONS_KEY), RESERVATIONS_PERIOD_MS);
    }
    return has_work;
}

/* Applies a change of the Node `name`. Returns whether a pod is queued. */
static bool observe_node(struct scheduler *self, const struct tt_change *change, struct tt_str name,
                         struct tt_observer *observer)
{
    if (self->has_pools) { /* the node autoscaler may have reserved the node */
        tt_observe_add(observer, TT_STR(RESERVATIONS_KEY), RESERVATIONS_PERIOD_MS);
    }
    return sched_cache_update_node(self->cache, observer, change, name);
}

static void observe_schedule(struct tt_controller *base, const struct tt_change *change,
                             const struct tt_object_ref *ref, struct tt_observer *observer)
{
    struct scheduler *self = TT_CONTAINER_OF(base, struct scheduler, base);
    bool has_work = false;
    bool is_class = tt_str_eq_c(ref->resource, "storageclasses");
    autoscaler_observe(&self->has_pools, change, ref, observer);
    default_quotas_observe(self->quotas, self->cache, change, ref, observer);
    if (is_class || tt_str_eq_c(ref->resource, "persistentvolumeclaims")) {
        has_work = sched_cache_retry_all(self->cache);
    } else if (ref->group.len > 0) {
        if (tt_str_eq(ref->resource, TT_STR("pricebooks"))) {
            self->has_prices = true;
            self->cache->are_scores_current = false;
        }
        return;
    } else if (tt_str_eq(ref->resource, TT_STR("pods"))) {
        gate_observe(change, ref, observer);
        has_work = observe_pod(self, change, ref->ns, observer);
    } else if (tt_str_eq(ref->resource, TT_STR("nodes"))) {
        has_work = observe_node(self, change, ref->name, observer);
    } else if (tt_str_eq(ref->resource, TT_STR("namespaces"))) {
        has_work = sched_cache_update_namespace(self->cache, observer, change, ref->name);
    } else if (tt_str_eq(ref->resource, TT_STR("resourcequotas"))) {
        has_work =
            (change->item == NULL || tt_predicate_generation_changed(change, ref, observer)) &&
            default_quotas_take_blocked(self->quotas) && sched_cache_retry_all(self->cache);
    }
    if (has_work) {
        char key = key_of(sched_cache_idle_run(self->cache));
        tt_observe_add(observer, tt_str(&key, 1), 0);
    }
}

/* Accepts everything but pending pods. A node would look empty without its bound pods. */
static bool needs_change(const struct tt_change *change, const struct tt_object_ref *ref,
                         struct tt_observer *observer)
{
    const struct tt_item *item = change->item != NULL ? change->item : change->prev;
    return ref->group.len > 0 || !tt_str_eq_c(ref->resource, "pods") ||
           tt_observe_node(observer, item, NULL).len > 0;
}

static void reset_schedule(struct tt_controller *base)
{
    struct scheduler *self = TT_CONTAINER_OF(base, struct scheduler, base);
    sched_cache_free(self->cache);
    self->cache = sched_cache_new();
    default_quotas_free(self->quotas);
    self->quotas = default_quotas_new();
}

static void free_schedule(struct tt_controller *base)
{
    struct scheduler *self = TT_CONTAINER_OF(base, struct scheduler, base);
    sched_cache_free(self->cache);
    rankings_free(self->rankings);
    default_quotas_free(self->quotas);
    tt_price_cache_fini(&self->prices);
    tt_free(self);
}

static const struct tt_controller declaration = {
    .name = "scheduler",
    .component = "default-scheduler",
    .always_key = RESERVATIONS_KEY,
    .observe = observe_schedule,
    .reconcile = reconcile_schedule,
    .needs_change = needs_change,
    .is_cpu_exempt = true, /* it charges namespaces for their pods itself */
    .reset = reset_schedule,
    .free = free_schedule,
};

struct tt_controller *scheduler_new_metered(const struct tt_clock *clock)
{
    struct scheduler *self = TT_NEW(struct scheduler);
    tt_controller_init(&self->base, &declaration);
    self->cache = sched_cache_new();
    self->rankings = rankings_new();
    self->quotas = default_quotas_new();
    self->meter.clock = clock;
    return &self->base;
}

struct tt_controller *tt_scheduler_controller_new(void)
{
    return scheduler_new_metered(NULL);
}
