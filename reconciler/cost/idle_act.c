/* Records the findings of an IdlePolicy, and carries out their steps on objects. */
#include "base/hash.h"
#include "base/intmath.h"
#include "lib/json/build.h"
#include "model/cost/scaling.h"
#include "model/schema/quantity.h"
#include "reconciler/cost/idle.h"

enum { REMOVE_FINDING_MS = 1000 }; /* after the deletion of its object */

const char *const idle_steps[IDLE_KEPT + 1] = {
    "", "Reported", "Stopped", "AwaitingApproval", "Deleting", "Kept"};

static yyjson_val *findings_of(const struct idle_pass *idle)
{
    return tt_json_get(idle->view.root, "status.findings");
}

yyjson_val *idle_finding(const struct idle_pass *idle, struct tt_str uid)
{
    size_t i, count;
    yyjson_val *finding;
    yyjson_arr_foreach(findings_of(idle), i, count, finding)
    {
        if (tt_str_eq(tt_json_get_str(finding, "uid"), uid)) {
            return finding;
        }
    }
    return NULL;
}

enum idle_step idle_step_of(yyjson_val *finding)
{
    enum idle_step step = IDLE_KEPT;
    while (step > IDLE_NONE && !tt_str_eq_c(tt_json_get_str(finding, "step"), idle_steps[step])) {
        step--;
    }
    return step;
}

/* Returns the name of an object that the policy creates for the resource `uid`; "" on overflow. */
static struct tt_str name_for(const struct idle_pass *idle, struct tt_str uid, struct tt_str salt)
{
    uint64_t hash = tt_fnv1a_str(tt_fnv1a_str(TT_FNV_OFFSET_BASIS, tt_view_uid(&idle->view)), uid);
    const char *name = tt_arena_printf(idle->pass->arena, "idle-%016llx",
                                       (unsigned long long)tt_fnv1a_str(hash, salt));
    return tt_str_c(name != NULL ? name : "");
}

static bool is_own(const struct idle_pass *idle, const struct tt_view *view)
{
    struct tt_str kind, name, uid;
    return tt_view_controller(view, &kind, &name, &uid) && tt_str_eq(uid, tt_view_uid(&idle->view));
}

static bool is_current_approval(const struct idle_pass *idle, const struct tt_view *approval)
{
    return is_own(idle, approval) && tt_view_i64(approval, "spec.input.policyGeneration", -1) ==
                                         tt_view_i64(&idle->view, "metadata.generation", 0);
}

int idle_approval(struct idle_pass *idle, yyjson_val *finding, struct tt_view *ret_view,
                  struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR(IDLE_APPROVAL_GROUP), TT_STR("approvals"),
                                      idle->view.ref.ns, tt_json_get_str(finding, "approval")};
    *ret_view = (struct tt_view){.item = NULL};
    int r = ref.name.len > 0 ? tt_pass_get(idle->pass, &ref, ret_view, err) : TT_OK;
    yyjson_val *approvers = tt_json_get(idle->view.root, "spec.approvers");
    if (ret_view->item != NULL &&
        (!is_current_approval(idle, ret_view) ||
         (yyjson_arr_size(approvers) > 0 &&
          !tt_json_iequal(approvers, tt_json_get(ret_view->root, "spec.assignees"))))) {
        *ret_view = (struct tt_view){.item = NULL};
    }
    return r;
}

/* ---- recording ---- */

static uint64_t duration_ms(const struct idle_pass *idle, const char *field)
{
    int64_t ns = 0;
    return tt_duration_parse(tt_view_str(&idle->view, field), &ns) && ns > 0
               ? (uint64_t)ns / 1000000
               : 0;
}

static int read_state(struct idle_pass *idle, const struct idle_candidate *candidate,
                      yyjson_val *finding, struct idle_state *ret_state, struct tt_err *err)
{
    uint64_t now_ms = idle->pass->now_ms, since_ms = now_ms;
    struct tt_view approval;
    int r = idle_approval(idle, finding, &approval, err);
    struct tt_str decision = tt_view_str(&approval, "status.decision");
    bool is_edited =
        finding != NULL && tt_json_get_i64(finding, "generation", 0) != candidate->generation;
    (void)tt_time_parse(tt_json_get_str(finding, "since"), &since_ms); /* none: a new finding */
    *ret_state =
        (struct idle_state){.step = idle_step_of(finding),
                            .age_ms = now_ms - tt_u64_min(now_ms, since_ms),
                            .activity = is_edited ? IDLE_ACTIVE : candidate->activity,
                            .stop_after_ms = duration_ms(idle, "spec.stopAfter"),
                            .delete_after_ms = duration_ms(idle, "spec.deleteAfter"),
                            .is_compute = candidate->is_compute,
                            .may_stop = candidate->stop_block == NULL && candidate->is_idle_now,
                            .may_delete = candidate->delete_block == NULL,
                            .decision = tt_str_eq_c(decision, "Approved")   ? IDLE_APPROVED
                                        : tt_str_eq_c(decision, "Rejected") ? IDLE_REJECTED
                                                                            : IDLE_UNDECIDED};
    return r;
}

/* Returns the delay before the finding's next step, or 0 if the policy has none. */
static uint64_t delay_of(const struct idle_state *state, enum idle_step step)
{
    return step == IDLE_REPORTED && state->is_compute ? state->stop_after_ms
           : step <= IDLE_STOPPED                     ? state->delete_after_ms
                                                      : 0;
}

static struct tt_str owner_of(struct idle_pass *idle, const struct idle_candidate *candidate)
{
    const struct tt_object_ref ref = {TT_STR(""), TT_STR("namespaces"), TT_STR(""),
                                      idle->view.ref.ns};
    struct tt_view ns;
    return candidate->owner.len == 0 && tt_pass_get(idle->pass, &ref, &ns, NULL) == TT_OK
               ? tt_view_str(&ns, "metadata.labels.owner")
               : candidate->owner;
}

/* Records an Event about the object, so that its owner sees it there, or else about the policy. */
static void notify(struct idle_pass *idle, const struct idle_candidate *candidate,
                   enum idle_step step, yyjson_mut_val *finding)
{
    static const char *const events[][2] = {
        {"", ""},
        {"Unused", "is unused"},
        {"IdleStopped", "is being stopped because it is still unused"},
        {"DeletionRequested", "will be deleted if its Approval is granted"},
        {"DeletionApproved", "is being deleted as approved"},
        {"DeletionRejected", "is kept because its deletion was rejected"}};
    struct tt_str cost = tt_json_mut_get_str(finding, "monthlyCost");
    struct tt_str owner = tt_json_mut_get_str(finding, "owner");
    tt_pass_event(idle->pass, candidate->view != NULL ? candidate->view : &idle->view,
                  TT_EVENT_WARNING, events[step][0],
                  "%.*s %.*s %s: %s (IdlePolicy %.*s; owner: %.*s; monthly cost: %.*s)",
                  TT_STR_ARG(candidate->kind), TT_STR_ARG(candidate->name), events[step][1],
                  candidate->reason, TT_STR_ARG(idle->view.ref.name),
                  TT_STR_ARG(owner.len > 0 ? owner : TT_STR("unknown")),
                  TT_STR_ARG(cost.len > 0 ? cost : TT_STR("unpriced")));
}

/* Reports whether a due stop waits only for recent measurements. */
static bool awaits_confirmation(const struct idle_candidate *candidate,
                                const struct idle_state *state)
{
    struct idle_state confirmed = *state;
    confirmed.may_stop = candidate->stop_block == NULL;
    return idle_decide(&confirmed) != idle_decide(state);
}

static yyjson_mut_val *build_finding(struct idle_pass *idle, const struct idle_candidate *candidate,
                                     const struct idle_state *state, enum idle_step step)
{
    yyjson_val *old = idle_finding(idle, candidate->uid);
    char now[TT_TIME_TEXT_SIZE], cost[TT_MONEY_TEXT_SIZE];
    struct tt_str since = step == state->step
                              ? tt_json_get_str(old, "since")
                              : tt_str(now, tt_time_format(idle->pass->now_ms, now));
    struct tt_str approval = step < IDLE_AWAITING_APPROVAL || step == IDLE_KEPT ? TT_STR("")
                             : step >= state->step && state->step >= IDLE_AWAITING_APPROVAL
                                 ? tt_json_get_str(old, "approval")
                                 : name_for(idle, candidate->uid, since);
    const char *block = step == IDLE_REPORTED && state->is_compute ? candidate->stop_block
                                                                   : candidate->delete_block;
    if (awaits_confirmation(candidate, state)) {
        block = "its current usage is unknown or above the thresholds";
    }
    tt_money_format(tt_money_scale(candidate->rate, TT_HOURS_PER_MONTH, 1), 2, cost);
    return TT_JSON_BUILD(
        idle->object.doc,
        "{kind: %, name: %, uid: %, generation: %?, type: %, reason: %, owner: %?, monthlyCost: %?,"
        " step: %, since: %, approval: %?, stopObserved: %?, message: %?}",
        TT_IN(candidate->kind), TT_IN(candidate->name), TT_IN(candidate->uid),
        TT_IN(candidate->generation), TT_IN(candidate->is_orphan ? "Orphaned" : "Idle"),
        TT_IN(candidate->reason), TT_IN(owner_of(idle, candidate)),
        TT_IN(candidate->is_priced ? cost : ""), TT_IN(idle_steps[step]), TT_IN(since),
        TT_IN(approval), TT_IN(candidate->is_stop_observed),
        TT_IN(block != NULL && delay_of(state, step) > 0 ? block : ""));
}

int idle_record(struct idle_pass *idle, const struct idle_candidate *candidate, struct tt_err *err)
{
    struct idle_state state;
    int r = read_state(idle, candidate, idle_finding(idle, candidate->uid), &state, err);
    enum idle_step step = idle_decide(&state);
    if (r != TT_OK || step == IDLE_NONE) {
        return r;
    }
    /* A new finding must not displace a stored one, which would restart a stopped resource. */
    if (state.step == IDLE_NONE &&
        yyjson_arr_size(findings_of(idle)) + idle->new_count++ >= IDLE_FINDINGS_MAX) {
        idle->is_truncated = true;
        return TT_OK;
    }
    yyjson_mut_val *finding = build_finding(idle, candidate, &state, step);
    if (!yyjson_mut_arr_append(idle->findings, finding)) {
        return TT_TOO_LARGE(err, "the findings");
    }
    if (step > state.step) {
        notify(idle, candidate, step, finding);
    }
    idle->needs_scan |= candidate->has_stale_scan && awaits_confirmation(candidate, &state);
    uint64_t delay_ms = delay_of(&state, step);
    tt_pass_requeue_after(idle->pass, delay_ms - tt_u64_min(delay_ms, state.age_ms));
    return TT_OK;
}

/* ---- acting ---- */

static int create_owned(struct idle_pass *idle, const struct tt_object_ref *ref,
                        yyjson_mut_doc *doc, yyjson_mut_val *spec, struct tt_err *err)
{
    struct tt_view existing;
    int r = tt_pass_get(idle->pass, ref, &existing, err);
    if (r != TT_OK || existing.item != NULL) {
        return r;
    }
    yyjson_mut_val *root = TT_JSON_BUILD(
        doc,
        "{metadata: {name: %, ownerReferences: [{apiVersion: %, kind: %, name: %, uid: %,"
        " controller: true}]}, spec: %}",
        TT_IN(ref->name), TT_IN(TT_COST_VERSION), TT_IN("IdlePolicy"), TT_IN(idle->view.ref.name),
        TT_IN(tt_view_uid(&idle->view)), TT_IN(spec));
    if (root == NULL) {
        return TT_TOO_LARGE(err, "the findings");
    }
    yyjson_mut_doc_set_root(doc, root);
    return tt_pass_create(idle->pass, tt_pass_kind(idle->pass, ref), ref->ns, doc, err);
}

static struct tt_str bound_name(const struct idle_pass *idle, yyjson_val *finding)
{
    return idle_step_of(finding) > IDLE_REPORTED &&
                   tt_scaling_kind(tt_json_get_str(finding, "kind")) != NULL
               ? name_for(idle, tt_json_get_str(finding, "uid"), TT_STR(""))
               : TT_STR("");
}

static int stop(struct idle_pass *idle, yyjson_val *finding, struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR(TT_COST_GROUP), TT_STR(TT_SCALING_BOUNDS),
                                      idle->view.ref.ns, bound_name(idle, finding)};
    if (ref.name.len == 0) {
        return TT_OK;
    }
    yyjson_mut_doc *doc = tt_json_new(idle->pass->arena);
    yyjson_mut_val *spec = TT_JSON_BUILD(
        doc, "{targetRef: {kind: %, name: %}, max: %, source: %, reason: %}",
        TT_IN(yyjson_obj_get(finding, "kind")), TT_IN(yyjson_obj_get(finding, "name")), TT_IN(0),
        TT_IN(tt_scaling_sources[TT_SOURCE_IDLE]), TT_IN(yyjson_obj_get(finding, "reason")));
    return create_owned(idle, &ref, doc, spec, err);
}

static int request_approval(struct idle_pass *idle, yyjson_val *finding, struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR(IDLE_APPROVAL_GROUP), TT_STR("approvals"),
                                      idle->view.ref.ns, tt_json_get_str(finding, "approval")};
    struct tt_str kind = tt_json_get_str(finding, "kind");
    bool is_backed_up = tt_str_eq_c(kind, "EBSVolume") || tt_str_eq_c(kind, "EC2Instance");
    const char *title = tt_arena_printf(idle->pass->arena, "Delete %.*s %.*s %s", TT_STR_ARG(kind),
                                        TT_STR_ARG(tt_json_get_str(finding, "name")),
                                        is_backed_up ? "after a backup" : "without a backup");
    yyjson_mut_doc *doc = tt_json_new(idle->pass->arena);
    yyjson_mut_val *spec = TT_JSON_BUILD(
        doc, "{title: %, reason: %, assignees: %?, input: {policyGeneration: %, finding: %}}",
        TT_IN(title != NULL ? title : ""), TT_IN(yyjson_obj_get(finding, "reason")),
        TT_IN(tt_json_get(idle->view.root, "spec.approvers")),
        TT_IN(tt_view_i64(&idle->view, "metadata.generation", 0)), TT_IN(finding));
    return create_owned(idle, &ref, doc, spec, err);
}

/* Deletes the object if policies and webhooks allow it, or else records an Event and retries. */
static int delete_reviewed(struct idle_pass *idle, struct tt_round *round,
                           const struct tt_view *view, struct tt_err *err)
{
    enum { DENIED_RETRY_MS = 60000 };
    struct tt_err why;
    tt_err_init(&why);
    int r = tt_round_review_delete(round, idle->pass, view, idle->identity.deputy, &why);
    if (r == TT_ECONFLICT) {
        tt_pass_event(idle->pass, &idle->view, TT_EVENT_WARNING, "DeletionBlocked", "%.*s: %s",
                      TT_STR_ARG(view->ref.name), tt_err_cause(&why));
    }
    if (r == TT_ECONFLICT || r == TT_EPENDING) {
        tt_pass_requeue_after(idle->pass, DENIED_RETRY_MS);
        return TT_OK;
    }
    tt_pass_requeue_after(idle->pass, REMOVE_FINDING_MS);
    return r == TT_OK ? tt_pass_delete(idle->pass, view, -1, err)
                      : TT_FAIL(err, r, "%s", tt_err_cause(&why));
}

static int delete_object(struct idle_pass *idle, struct tt_round *round, yyjson_val *finding,
                         struct tt_err *err)
{
    for (size_t i = 0; i < IDLE_KIND_COUNT; i++) {
        const struct tt_object_ref ref = {tt_str_c(idle_kinds[i].group),
                                          tt_str_c(idle_kinds[i].plural), idle->view.ref.ns,
                                          tt_json_get_str(finding, "name")};
        struct tt_view view;
        if (tt_str_eq_c(tt_json_get_str(finding, "kind"), idle_kinds[i].kind)) {
            /* This pass has confirmed the finding, its uid and its Approval in the same version. */
            int r = tt_pass_get(idle->pass, &ref, &view, err);
            if (r == TT_OK) {
                r = tt_pass_check_delete(idle->pass, &ref, err);
            }
            if (r == TT_OK && view.item != NULL) {
                return delete_reviewed(idle, round, &view, err);
            }
            tt_pass_requeue_after(idle->pass, REMOVE_FINDING_MS);
            return r;
        }
    }
    return TT_OK;
}

static int delete_objects(struct idle_pass *idle, struct tt_err *err)
{
    struct tt_round round =
        tt_round_begin(idle->rounds, idle->pass, tt_str_hash(tt_view_uid(&idle->view)));
    size_t i, count;
    yyjson_val *finding;
    yyjson_arr_foreach(findings_of(idle), i, count, finding)
    {
        int r = idle_step_of(finding) == IDLE_DELETING ? delete_object(idle, &round, finding, err)
                                                       : TT_OK;
        if (r != TT_OK) {
            return r;
        }
    }
    tt_round_end(idle->rounds, idle->pass, &round);
    return TT_OK;
}

static int prune(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct idle_pass *idle = ctx;
    bool is_approval = tt_str_eq_c(view->ref.resource, "approvals");
    size_t i, count;
    yyjson_val *finding;
    if (!is_own(idle, view)) {
        return TT_OK;
    }
    yyjson_arr_foreach(findings_of(idle), i, count, finding)
    {
        if (is_approval ? tt_str_eq(tt_json_get_str(finding, "approval"), view->ref.name) &&
                              is_current_approval(idle, view)
                        : tt_str_eq(bound_name(idle, finding), view->ref.name)) {
            return TT_OK;
        }
    }
    return tt_pass_delete(idle->pass, view, -1, err);
}

int idle_act(struct idle_pass *idle, struct tt_err *err)
{
    const struct tt_object_ref owned[] = {
        {TT_STR(TT_COST_GROUP), TT_STR(TT_SCALING_BOUNDS), idle->view.ref.ns, TT_STR("")},
        {TT_STR(IDLE_APPROVAL_GROUP), TT_STR("approvals"), idle->view.ref.ns, TT_STR("")}};
    size_t i, count;
    yyjson_val *finding;
    int r = TT_OK;
    for (i = 0; i < sizeof owned / sizeof owned[0] && r == TT_OK; i++) {
        const struct tt_pass_search search = {&owned[i], tt_view_uid(&idle->view), prune, idle};
        r = tt_pass_search(idle->pass, &search, err);
    }
    yyjson_arr_foreach(findings_of(idle), i, count, finding)
    {
        enum idle_step step = idle_step_of(finding);
        if (r == TT_OK) {
            r = stop(idle, finding, err);
        }
        if (r == TT_OK && step == IDLE_AWAITING_APPROVAL) {
            r = request_approval(idle, finding, err);
        }
    }
    /* Deletions come last, because their denials may spend the pass's budget for policies. */
    return r == TT_OK ? delete_objects(idle, err) : r;
}
