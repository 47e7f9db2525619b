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
 * nodes are hints, and the agent rejects a pod that does not fit.
 *
 * An unschedulable pod gets PodScheduled=False with the node count per reason. If lower-priority
 * pods are in its way, they are preempted (preempt.h), the freed resources are reserved for it, and
 * status.nominatedNodeName names the node. */
#include "reconciler/containers/containers.h"

#include "base/log.h"
#include "model/object/selector.h"
#include "reconciler/containers/pods.h"
#include "reconciler/containers/scheduler/claims.h"
#include "reconciler/containers/scheduler/pod_terms.h"
#include "reconciler/containers/scheduler/preempt.h"
#include "reconciler/containers/scheduler/ranking.h"

enum {
    BIND_MAX = 100,
    JUDGEMENTS_MAX = 100000, /* node evaluations per pass: a few milliseconds */
    POD_JUDGEMENTS = 100,    /* cost of reading a pod, in node evaluations */
    GO_ON_MS = 1,
};

static const char *const refusal_texts[REFUSALS] = {
    "fit",
    "not ready",
    "unschedulable",
    "had taints that the pod does not tolerate",
    "did not match the pod's node selector",
    "did not have the pod's volume",
    "had too little free cpu",
    "had too little free memory",
    "had too many pods",
    "had too little free ",
    "had no free host ports",
    "node(s) didn't match pod affinity rules",
    "node(s) didn't match pod anti-affinity rules",
    "node(s) didn't satisfy existing pods anti-affinity rules",
    "node(s) didn't match pod topology spread constraints",
    "node(s) didn't match pod topology spread constraints (missing required label)",
};

static const char uncounted_text[] =
    "too many different pod affinity terms and topology spread constraints are in use";

struct scheduler {
    struct tt_controller base;   /* first member */
    struct placement *placement; /* owned */
    struct rankings *rankings;   /* owned; valid for one pass */
};
struct schedule_plan {
    struct placement *placement; /* borrowed */
    struct rankings *rankings;   /* borrowed */
    struct tt_pass *pass;        /* borrowed */
    size_t run;                  /* below SCHED_RUNS */
    struct tt_view pod;          /* the current pod; item NULL: unreadable */
    struct claims claims;        /* of the current pod */
    struct room *room;           /* borrowed; of the current pod */
    struct placement_pod *self;  /* the current pod's cache entry */
    const char *trouble;         /* why no node was evaluated; NULL: nodes were */
    const struct ranking *seen;  /* filter results for the current pod */
    struct budget *budgets;      /* in the pass's arena */
    size_t budget_count;
    bool has_budgets;            /* `budgets` was read in this pass */
    size_t judged;               /* node evaluations in this pass */
};

/* A PodDisruptionBudget. */
struct budget {
    struct tt_str ns;
    const struct tt_label_selector *selector;
    int64_t allowed;                          /* disruptions left after this pass's victims */
    int64_t taken;                            /* used by the current set of victims */
};

/* Returns the key of a run: "0", "1" and so on. */
static char key_of(size_t run)
{
    _Static_assert(PLACEMENT_RUNS <= 10, "one digit");
    return (char)('0' + run);
}

static size_t run_of(struct tt_str key)
{
    TT_ASSERT(key.len == 1 && key.ptr[0] >= '0' && key.ptr[0] < '0' + PLACEMENT_RUNS);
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

static void write_lack(struct tt_buf *text, tt_i128 wanted, tt_i128 free, const char *unit)
{
    wanted = wanted < INT64_MAX ? wanted : INT64_MAX; /* users may request any amount */
    tt_buf_printf(text, " (requested %lld%s, at most %lld%s free)", (long long)wanted, unit,
                  (long long)free, unit);
}

/* Appends the requested and free amounts, in fixed units so that same_reasons can ignore them. */
static void write_shortage(const struct schedule_plan *plan, enum refusal refusal,
                           struct tt_buf *text)
{
    enum { MEBIBYTE = 1 << 20 };
    if (refusal == NO_CPU) {
        write_lack(text, plan->room->cpu_milli, plan->seen->cpu_milli_free, "m");
    } else if (refusal == NO_MEMORY) {
        write_lack(text, (plan->room->memory + MEBIBYTE - 1) / MEBIBYTE,
                   plan->seen->memory_free / MEBIBYTE, "Mi");
    }
}

static void write_reasons(const struct schedule_plan *plan, struct tt_buf *text)
{
    tt_buf_printf(text, "0/%zu nodes are available:", plan->placement->node_count);
    if (plan->trouble != NULL) {
        tt_buf_printf(text, " %s,", plan->trouble);
        return;
    }
    for (size_t i = FITS + 1; i < REFUSALS; i++) {
        if (plan->seen->refusals[i] > 0) {
            tt_buf_printf(text, " %zu %s%.*s", plan->seen->refusals[i], refusal_texts[i],
                          TT_STR_ARG(i == NO_EXTRA ? plan->seen->extra : TT_STR("")));
            write_shortage(plan, (enum refusal)i, text);
            tt_buf_char(text, ',');
        }
    }
}

static int refuse(struct schedule_plan *plan, const struct tt_view *pod, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 4096);
    write_reasons(plan, &text);
    struct tt_str message = tt_buf_view(&text);
    message.len--; /* the last comma, or the colon if there are no nodes */
    yyjson_val *told = tt_view_condition(pod, "PodScheduled");
    const char *nominee = plan->self->nominee != NULL ? plan->self->nominee->name : "";
    if (same_reasons(tt_json_str_of(yyjson_obj_get(told, "message")), message) &&
        tt_str_eq_c(tt_view_str(pod, "status.nominatedNodeName"), nominee)) {
        return TT_OK;
    }
    struct tt_object object;
    int r = tt_pass_edit(plan->pass, pod, &object, err);
    const struct tt_condition condition = {
        .type = "PodScheduled", .status = "False", .reason = "Unschedulable", .message = message};
    if (r == TT_OK && (!tt_object_set_condition(&object, &condition, plan->pass->now_ms, false) ||
                       !tt_json_set_str(object.doc, object.root, "status.nominatedNodeName",
                                        tt_str_c(nominee)))) {
        r = TT_FAIL(err, TT_ETOOLARGE, "set the PodScheduled condition: memory limit exceeded");
    }
    if (r == TT_OK && nominee[0] == '\0') {
        (void)tt_json_remove_path(object.root, "status.nominatedNodeName"); /* omit an empty value */
    }
    if (r == TT_OK) {
        r = tt_pass_update(plan->pass, pod, &object, TT_PART_STATUS, err);
    }
    if (r == TT_OK) {
        tt_pass_event(plan->pass, pod, TT_EVENT_WARNING, "FailedScheduling", "%.*s",
                      TT_STR_ARG(message));
    }
    return r;
}

static int bind(const struct schedule_plan *plan, const struct tt_view *pod,
                const struct placement_node *node, struct tt_err *err)
{
    struct tt_object object;
    int r = tt_pass_edit(plan->pass, pod, &object, err);
    if (r != TT_OK) {
        return r;
    }
    const struct tt_condition condition = {
        .type = "PodScheduled", .status = "True", .reason = "Bound", .message = TT_STR("")};
    if (!tt_json_set_str(object.doc, object.root, "spec.nodeName", tt_str_c(node->name)) ||
        !tt_object_set_condition(&object, &condition, plan->pass->now_ms, false)) {
        return TT_FAIL(err, TT_ETOOLARGE, "bind %.*s: memory limit exceeded", TT_STR_ARG(pod->ref.name));
    }
    r = tt_pass_replace(plan->pass, pod, &object, err);
    if (r != TT_OK) {
        return r;
    }
    tt_pass_event(plan->pass, pod, TT_EVENT_NORMAL, "Scheduled",
                  "Successfully assigned %.*s/%.*s to %.*s", TT_STR_ARG(pod->ref.ns),
                  TT_STR_ARG(pod->ref.name), TT_STR_ARG(tt_str_c(node->name)));
    return TT_OK;
}

/* ---- preemption ---- */

static int see_budget(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    enum { BUDGETS_STEP = 32 };
    struct schedule_plan *plan = ctx;
    struct tt_arena *arena = plan->pass->arena;
    if (plan->budget_count % BUDGETS_STEP == 0) {
        size_t count = plan->budget_count + BUDGETS_STEP;
        struct budget *budgets = tt_arena_alloc(arena, count * sizeof *budgets);
        if (budgets == NULL) {
            return TT_FAIL(err, TT_ETOOLARGE, "there are too many PodDisruptionBudgets");
        }
        if (plan->budget_count > 0) {
            memcpy(budgets, plan->budgets, plan->budget_count * sizeof *budgets);
        }
        plan->budgets = budgets;
    }
    struct budget *budget = &plan->budgets[plan->budget_count];
    struct tt_view kept; /* the selector borrows from its document */
    int r = tt_pass_view(plan->pass, view->item, &kept, err);
    if (r == TT_OK) {
        *budget = (struct budget){.ns = kept.ref.ns,
                                  .allowed = tt_view_i64(&kept, "status.disruptionsAllowed", 0)};
        plan->budget_count +=
            tt_label_selector_ifrom(arena, tt_json_get(kept.root, "spec.selector"),
                                    &budget->selector, NULL) == TT_OK;
    }
    return r;
}

static void begin_choice(void *ctx)
{
    struct schedule_plan *plan = ctx;
    for (size_t i = 0; i < plan->budget_count; i++) {
        plan->budgets[i].taken = 0;
    }
}

/* Charges the pod to its budgets and reports whether the current set of victims now exceeds one. */
static bool is_guarded(void *ctx, const struct placement_pod *pod)
{
    struct schedule_plan *plan = ctx;
    const struct tt_item *item =
        plan->budget_count > 0 ? tt_version_get(plan->pass->version, pod->key) : NULL;
    struct tt_view view;
    bool is_too_much = false;
    if (item == NULL || tt_pass_peek(plan->pass, item, &view, NULL) != TT_OK) {
        return false;
    }
    plan->judged += POD_JUDGEMENTS;
    for (size_t i = 0; i < plan->budget_count; i++) {
        struct budget *budget = &plan->budgets[i];
        if (tt_str_eq(budget->ns, view.ref.ns) &&
            tt_label_selector_imatch(budget->selector, tt_json_get(view.root, "metadata.labels"))) {
            is_too_much |= ++budget->taken > budget->allowed;
        }
    }
    return is_too_much;
}

/* Deducts the chosen victims from the budgets for the remaining pods of this pass. */
static void settle_budgets(struct schedule_plan *plan, const struct preemption *choice)
{
    begin_choice(plan);
    for (size_t i = 0; i < choice->victim_count; i++) {
        (void)is_guarded(plan, choice->victims[i]); /* only charges the budgets */
    }
    for (size_t i = 0; i < plan->budget_count; i++) {
        plan->budgets[i].allowed -= plan->budgets[i].taken;
    }
}

/* Deletes a victim gracefully and sets its DisruptionTarget condition. */
static int send_away(const struct schedule_plan *plan, const struct placement_pod *victim,
                     const struct placement_node *node, struct tt_err *err)
{
    const struct tt_item *item = tt_version_get(plan->pass->version, victim->key);
    const struct tt_condition condition = {
        .type = "DisruptionTarget",
        .status = "True",
        .reason = "PreemptionByScheduler",
        .message = TT_STR("default-scheduler: preempting to accommodate a higher priority pod")};
    const struct tt_deletion_options options = {.now_ms = plan->pass->now_ms, .grace_seconds = -1};
    enum tt_deletion deletion = TT_DELETION_UNCHANGED;
    struct tt_object object;
    struct tt_view view;
    TT_ASSERT(item != NULL);
    int r = tt_pass_view(plan->pass, item, &view, err);
    r = r ? r : tt_pass_edit(plan->pass, &view, &object, err);
    if (r == TT_OK && !tt_object_set_condition(&object, &condition, plan->pass->now_ms, false)) {
        r = TT_FAIL(err, TT_ETOOLARGE, "set the DisruptionTarget condition: memory limit exceeded");
    }
    r = r ? r : tt_object_prepare_delete(&object, &options, &deletion, err);
    if (r == TT_OK && deletion == TT_DELETION_REMOVE) {
        r = tt_pass_remove(plan->pass, &view, err);
    } else if (r == TT_OK && deletion == TT_DELETION_MARK) {
        r = tt_pass_replace(plan->pass, &view, &object, err);
    }
    if (r == TT_OK) {
        tt_pass_event(plan->pass, &view, TT_EVENT_NORMAL, "Preempted",
                      "Preempted by pod %.*s on node %s", TT_STR_ARG(tt_view_uid(&plan->pod)),
                      node->name);
    }
    return r;
}

/* Evicts the victims and nominates the current pod, all or nothing, because a partial eviction
 * would be useless. */
static int make_way(struct schedule_plan *plan, const struct preemption *choice, struct tt_err *err)
{
    size_t writes = plan->pass->write_count, notes = plan->pass->event_count;
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < choice->victim_count; i++) {
        r = send_away(plan, choice->victims[i], choice->node, err);
    }
    size_t sent = plan->pass->write_count;
    placement_nominate(plan->self, choice->node);
    r = r ? r : refuse(plan, &plan->pod, err);
    if (r != TT_OK) {
        placement_nominate(plan->self, NULL);
        tt_pass_take_back(plan->pass, writes);
        plan->pass->event_count = notes;
        return r;
    }
    for (size_t i = 0; i < choice->victim_count; i++) {
        placement_send(choice->victims[i]);
    }
    settle_budgets(plan, choice);
    if (plan->pass->write_count == sent) { /* the pod's status is unchanged, so no event */
        plan->pass->requeue_after_ms = GO_ON_MS; /* will release it from the assumed list */
    }
    return TT_OK;
}

/* Preempts pods for the current pod if that helps. The pod is retried when the victims are
 * deleted. */
static int preempt(struct schedule_plan *plan, const struct demand *demand, struct tt_err *err)
{
    const struct tt_object_ref budgets = {.group = TT_STR("policy"),
                                          .resource = TT_STR("poddisruptionbudgets")};
    const struct preempt_guard guard = {begin_choice, is_guarded, plan};
    struct preemption choice = {.node = NULL};
    int r = TT_OK;
    if (preempt_is_awaited(plan->self)) {
        return refuse(plan, &plan->pod, err);
    }
    placement_nominate(plan->self, NULL);
    if (tt_str_eq_c(tt_view_str(&plan->pod, "spec.preemptionPolicy"), "Never")) {
        return refuse(plan, &plan->pod, err);
    }
    if (!plan->has_budgets) {
        r = tt_pass_each(plan->pass, &budgets, see_budget, plan, err);
        plan->has_budgets = r == TT_OK;
    }
    if (r != TT_OK) {
        return r;
    }
    preempt_choose(plan->placement, demand, &guard, &choice, &plan->judged);
    return choice.node != NULL ? make_way(plan, &choice, err) : refuse(plan, &plan->pod, err);
}

static int place(struct schedule_plan *plan, struct placement_pod *waiting, struct tt_err *err)
{
    const struct tt_item *item = tt_version_get(plan->pass->version, waiting->key);
    TT_ASSERT(item != NULL); /* passes read the observed version */
    plan->pod = (struct tt_view){.item = NULL};
    int r = tt_pass_view(plan->pass, item, &plan->pod, err);
    if (r != TT_OK) {
        return r;
    }
    bool is_counted = placement_count(plan->placement, waiting, &plan->pod);
    if (waiting->resident.holds.count > POD_TERMS_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "the pod has more than %d affinity and spread terms",
                       (int)POD_TERMS_MAX);
    }
    size_t writes = plan->pass->write_count;
    plan->self = waiting;
    plan->room = &waiting->room;
    room_fini(plan->room);
    room_of_pod(&plan->pod, plan->room);
    r = claims_of_pod(plan->pass, &plan->pod, &plan->claims, err);
    if (r != TT_OK) {
        return r;
    }
    plan->trouble = is_counted ? plan->claims.trouble : uncounted_text;
    struct demand demand = {&plan->pod, plan->room, plan->claims.node, waiting, NULL};
    struct placement_node *node = NULL;
    if (plan->trouble == NULL) {
        node =
            rankings_choose(plan->rankings, plan->placement, &demand, &plan->seen, &plan->judged);
        demand.topology = plan->seen->topology;
    }
    if (node != NULL) {
        r = claims_settle(plan->pass, &plan->claims, tt_str_c(node->name), err);
        r = r ? r : bind(plan, &plan->pod, node, err);
    } else if (plan->trouble == NULL) {
        r = preempt(plan, &demand, err);
    } else {
        r = refuse(plan, &plan->pod, err);
    }
    if (r != TT_OK) {
        return r;
    }
    if (plan->pass->write_count > writes) {
        placement_promise(plan->placement, plan->run, waiting, node);
    } else {
        placement_wait(plan->placement, waiting);
    }
    return TT_OK;
}

/* Drops a pod that cannot be scheduled, for example because it is too large to update, so that it
 * does not block the queue. */
static void set_aside(struct schedule_plan *plan, const struct placement_pod *waiting,
                      const struct tt_err *cause)
{
    TT_LOG(TT_LOG_WARN, "scheduler", "a pod cannot be scheduled until it is changed",
           TT_F_STR("name", waiting->key), TT_F_ERR(cause));
    if (plan->pod.item != NULL) {
        tt_pass_event(plan->pass, &plan->pod, TT_EVENT_WARNING, "FailedScheduling",
                      "The pod cannot be scheduled until it is changed: %s", tt_err_cause(cause));
    }
}

static int reconcile_schedule(struct tt_controller *base, struct tt_pass *pass, struct tt_str key,
                              struct tt_err *err)
{
    struct scheduler *self = TT_CONTAINER_OF(base, struct scheduler, base);
    struct schedule_plan plan = {
        .placement = self->placement, .rankings = self->rankings, .pass = pass, .run = run_of(key)};
    struct placement_pod *pod;
    struct tt_err cause;
    size_t looked_at = 0;
    placement_begin(self->placement, plan.run);
    rankings_begin(self->rankings);
    while ((pod = placement_next(self->placement)) != NULL) {
        tt_err_init(&cause);
        int r = place(&plan, pod, &cause);
        if (r != TT_OK && looked_at > 0) { /* earlier pods may have filled the pass */
            placement_retry(self->placement, pod);
            pass->requeue_after_ms = GO_ON_MS;
            return TT_OK;
        }
        if (r != TT_OK) {
            set_aside(&plan, pod, &cause);
        }
        looked_at++;
        if (pass->write_count >= BIND_MAX) {
            return TT_FAIL(err, TT_EBUSY, "more pods will be scheduled in the next pass");
        }
        if (looked_at * POD_JUDGEMENTS + plan.judged >= JUDGEMENTS_MAX) {
            pass->requeue_after_ms = GO_ON_MS;
            return TT_OK;
        }
    }
    return TT_OK;
}

static void observe_schedule(struct tt_controller *base, const struct tt_change *change,
                             const struct tt_object_ref *ref, struct tt_observer *observer)
{
    struct scheduler *self = TT_CONTAINER_OF(base, struct scheduler, base);
    bool has_work = false;
    bool is_class = tt_str_eq_c(ref->resource, "storageclasses");
    if (is_class || tt_str_eq_c(ref->resource, "persistentvolumeclaims")) {
        has_work = placement_see_claim(self->placement);
    } else if (ref->group.len > 0) {
        return;
    } else if (tt_str_eq(ref->resource, TT_STR("pods"))) {
        has_work = placement_see_pod(self->placement, observer, change);
    } else if (tt_str_eq(ref->resource, TT_STR("nodes"))) {
        has_work = placement_see_node(self->placement, observer, change, ref->name);
    } else if (tt_str_eq(ref->resource, TT_STR("namespaces"))) {
        has_work = placement_see_namespace(self->placement, observer, change, ref->name);
    }
    if (has_work) {
        char key = key_of(placement_idle_run(self->placement));
        tt_observe_add(observer, tt_str(&key, 1), 0);
    }
}

static void reset_schedule(struct tt_controller *base)
{
    struct scheduler *self = TT_CONTAINER_OF(base, struct scheduler, base);
    placement_free(self->placement);
    self->placement = placement_new();
}

static void free_schedule(struct tt_controller *base)
{
    struct scheduler *self = TT_CONTAINER_OF(base, struct scheduler, base);
    placement_free(self->placement);
    rankings_free(self->rankings);
    tt_free(self);
}

static const struct tt_controller declaration = {
    .name = "scheduler",
    .component = "default-scheduler",
    .observe = observe_schedule,
    .reconcile = reconcile_schedule,
    .reset = reset_schedule,
    .free = free_schedule,
};

struct tt_controller *tt_scheduler_controller_new(void)
{
    struct scheduler *self = TT_NEW(struct scheduler);
    tt_controller_init(&self->base, &declaration);
    self->placement = placement_new();
    self->rankings = rankings_new();
    return &self->base;
}
