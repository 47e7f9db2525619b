/* The Server controller runs the provider executable (effect class "program") or calls AWS (class
 * "aws", with the same input and result), and reports the result.
 *
 *   no run yet, or a new desired state → apply, which creates the machine if it is missing
 *   the last run is stale → refresh (read-only) → no drift
 *                                               → drift: apply, if the policy is Repair
 *   deleted → delete → remove the finalizer
 *
 * The provider's input includes the FirewallRules, so a rule change triggers a run immediately. A
 * provider that cannot refresh is run with apply instead, but only under the Repair policy;
 * otherwise the machine is not checked again.
 *
 * Failure: the provider's error appears in the Ready condition and in an Event. Retries back off
 * from RETRY_MS. status.provisioned records that a machine may exist, even after an interrupted
 * run, so that it is deleted before the object. A Server whose provider never ran, because it is
 * not installed, is deleted immediately. */
#include "lib/json/build.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/effects/effect.h"
#include "reconciler/infrastructure/firewall.h"
#include "reconciler/infrastructure/infrastructure.h"
#include "reconciler/infrastructure/server_decide.h"

enum {
    LOOK_AGAIN_MS = 30000,
    RETRY_MS = 10000,
    TIMEOUT_S = 600,         /* provisioning is slow */
    LOOK_TIMEOUT_MS = 60000, /* short: a hung refresh hides the machine's state */
};
#define GROUP     "infra.tutti.dev"
#define FINALIZER "infra.tutti.dev/server"
#define RUN       "run"
#define MADE      "status.provisioned"
#define REFRESHES "refreshes"
#define MACHINE   "machine" /* drift field of a machine that is not running */

struct server_plan {
    struct tt_pass *pass;       /* borrowed */
    struct tt_view view;
    struct tt_object object;    /* mutable copy, for status and finalizers */
    struct tt_effect_row run;   /* latest run */
    struct server_situation is;
    struct firewall firewall;   /* desired, applied and observed rules */
    struct firewall_state seen; /* valid if firewall.is_known */
    struct tt_drift drift;      /* drift that belongs to no FirewallRule */
    struct tt_str down;         /* why the last refresh found it not running */
};

static bool note_made(struct server_plan *plan)
{
    yyjson_mut_doc *doc = plan->object.doc;
    return tt_json_set(doc, plan->object.root, MADE, yyjson_mut_bool(doc, plan->is.may_exist));
}

/* ---- effects ---- */

static yyjson_val *aws_of(const struct server_plan *plan)
{
    return tt_json_get(plan->view.root, "spec.aws");
}

/* Reports whether the provider takes the argument `refresh` instead of the deprecated `look`. The
 * result of a successful apply declares that, and each request passes it on to the next one. */
static bool knows_refresh(const struct server_plan *plan)
{
    bool is_applied = plan->is.last == SERVER_RUN_APPLY && plan->is.has_succeeded;
    return yyjson_is_true(
        yyjson_obj_get(is_applied ? plan->run.result : plan->run.request, REFRESHES));
}

/* Builds the request for `verb`: apply, refresh or delete. The provider reads `input` on standard
 * input. A refresh receives the applied rules, not the current ones, and reports which of them
 * remain. */
static yyjson_mut_val *request_of(const struct server_plan *plan, const char *what)
{
    yyjson_val *spec = yyjson_obj_get(plan->view.root, "spec"), *aws = aws_of(plan);
    yyjson_mut_doc *doc = plan->object.doc;
    yyjson_mut_val *input = TT_JSON_BUILD(
        doc,
        "{uid: %, namespace: %, name: %, settings: %?, authorizedKeys: %?, aws: %?, machine: %?}",
        TT_IN(tt_view_uid(&plan->view)), TT_IN(plan->view.ref.ns), TT_IN(plan->view.ref.name),
        TT_IN(yyjson_obj_get(spec, "settings")), TT_IN(yyjson_obj_get(spec, "authorizedKeys")),
        TT_IN(aws), TT_IN(tt_view_str(&plan->view, "status.machine")));
    bool is_look = strcmp(what, "look") == 0;
    bool has_rules = is_look ? plan->firewall.applied != NULL : plan->firewall.wanted != NULL;
    if (input != NULL && has_rules &&
        !tt_json_set(doc, input, "firewall",
                     is_look ? yyjson_val_mut_copy(doc, plan->firewall.applied)
                             : firewall_to_tell(&plan->firewall, doc))) {
        return NULL;
    }
    if (aws == NULL) {
        yyjson_mut_val *request =
            TT_JSON_BUILD(doc, "{program: %, do: %, input: %}",
                          TT_IN(yyjson_obj_get(spec, "provider")), TT_IN(what), TT_IN(input));
        bool ok = !knows_refresh(plan) || yyjson_mut_obj_add_true(doc, request, REFRESHES);
        return ok ? request : NULL;
    }
    const char *order = tt_arena_printf(plan->pass->arena, "%s server", what);
    return TT_JSON_BUILD(doc, "{do: %, region: %, secret: {namespace: %, name: %}, input: %}",
                         TT_IN(order), TT_IN(yyjson_obj_get(aws, "region")),
                         TT_IN(plan->view.ref.ns),
                         TT_IN(tt_json_get(aws, "credentialsSecretRef.name")), TT_IN(input));
}

/* Records in the request, outside the provider's input, which rules this run applies. A refresh
 * carries the applied rules forward. */
static bool note_firewall(const struct server_plan *plan, yyjson_mut_val *request, bool is_look)
{
    yyjson_mut_doc *doc = plan->object.doc;
    yyjson_mut_val *wish = is_look ? yyjson_val_mut_copy(doc, plan->firewall.applied)
                                   : firewall_wish(&plan->firewall, doc);
    bool has_none = (is_look ? plan->firewall.applied == NULL : plan->firewall.wanted == NULL);
    return has_none || tt_json_put(doc, request, TT_STR("firewall"), wish);
}

static uint32_t timeout_ms(const struct server_plan *plan, bool is_look)
{
    uint32_t all_ms = (uint32_t)tt_view_i64(&plan->view, "spec.timeoutSeconds", TIMEOUT_S) * 1000;
    return is_look && all_ms > LOOK_TIMEOUT_MS ? LOOK_TIMEOUT_MS : all_ms;
}

/* Starts a run, replacing the previous effect row; the status preserves whether a machine may
 * exist. The pass relies on the object, so no machine is created for a Server that is deleted
 * concurrently. */
static int run(struct server_plan *plan, const char *what, struct tt_err *err)
{
    bool is_look = strcmp(what, "look") == 0;
    yyjson_mut_val *request = request_of(plan, what);
    if (request == NULL || !note_made(plan) || !note_firewall(plan, request, is_look)) {
        return TT_TOO_LARGE(err, "the server status");
    }
    const struct tt_effect effect = {.name = RUN,
                                     .class = aws_of(plan) != NULL ? "aws" : "program",
                                     .request = request,
                                     .timeout_ms = timeout_ms(plan, is_look)};
    int r = tt_effect_begin(plan->pass, &plan->view, &effect, err);
    return r == TT_OK ? tt_pass_update_status(plan->pass, &plan->view, &plan->object, err) : r;
}

/* ---- observed state ---- */

/* Returns the milliseconds until the latest run becomes stale. */
static uint64_t left_ms(const struct server_plan *plan)
{
    uint64_t now = plan->pass->now_ms;
    uint64_t keep_ms =
        plan->run.code == TT_OK ? LOOK_AGAIN_MS : tt_effect_pause_ms(&plan->run, RETRY_MS);
    uint64_t age_ms = now >= plan->run.ended_ms ? now - plan->run.ended_ms : keep_ms;
    return plan->run.state == TT_EFFECT_DONE && age_ms < keep_ms ? keep_ms - age_ms : 0;
}

static enum server_run last_run(const struct server_plan *plan)
{
    struct tt_str what = tt_json_get_str(plan->run.request, "do");
    return plan->run.state == TT_EFFECT_NONE       ? SERVER_RUN_NONE
           : tt_str_starts(what, TT_STR("delete")) ? SERVER_RUN_DELETE
           : tt_str_starts(what, TT_STR("look"))   ? SERVER_RUN_LOOK
                                                   : SERVER_RUN_APPLY;
}

/* Loads the observed rules: the result of a refresh, or the input of an apply. */
static void read_firewall(struct server_plan *plan)
{
    yyjson_val *said = yyjson_obj_get(plan->run.result, "firewall");
    bool is_look = plan->is.last == SERVER_RUN_LOOK;
    plan->firewall.applied = yyjson_obj_get(plan->run.request, "firewall");
    plan->firewall.found = is_look ? said : tt_json_get(plan->run.request, "input.firewall");
    plan->firewall.is_known =
        plan->is.has_succeeded && (is_look ? said != NULL : yyjson_is_true(said));
}

/* Reports whether the machine was last known to be down, if the latest run failed and so observed
 * nothing. */
static bool was_down(const struct server_plan *plan)
{
    yyjson_val *first =
        yyjson_arr_get_first(tt_json_get(plan->view.root, "status.drift.differences"));
    return !plan->is.has_succeeded && tt_str_eq_c(tt_json_get_str(first, "field"), MACHINE);
}

/* Computes the drift. Returns false if the size limit is exceeded. */
static bool judge_drift(struct server_plan *plan)
{
    struct server_situation *is = &plan->is;
    bool ok = true;
    plan->drift = (struct tt_drift){.doc = plan->object.doc};
    if (is->last == SERVER_RUN_LOOK && is->has_succeeded) {
        plan->down = tt_json_get_str(plan->run.result, "down");
    }
    if (plan->down.len > 0) {
        ok = tt_drift_add(&plan->drift, TT_STR(MACHINE), TT_STR("runs"), plan->down);
    }
    if (ok && plan->firewall.is_known) {
        ok = firewall_see(plan->pass, &plan->firewall, &plan->drift, &plan->seen);
    }
    is->drift = tt_drift_policy_of(plan->view.root);
    is->is_down = plan->down.len > 0 || was_down(plan);
    is->is_mended =
        plan->seen.is_mended || (plan->drift.differences != NULL && is->drift == TT_DRIFT_REPAIR);
    return ok;
}

static bool judge(struct server_plan *plan)
{
    bool has_run = plan->run.state == TT_EFFECT_DONE &&
                   (plan->run.code == TT_OK || plan->run.code == TT_ETIMEOUT);
    plan->is = (struct server_situation){
        .is_going = tt_view_is_deleting(&plan->view),
        .may_exist = has_run || yyjson_is_true(tt_json_get(plan->view.root, MADE)),
        .last = last_run(plan),
        .has_succeeded = plan->run.state == TT_EFFECT_DONE && plan->run.code == TT_OK,
        .is_recent = left_ms(plan) > 0};
    read_firewall(plan);
    bool ok = judge_drift(plan);
    plan->is.is_same = firewall_is_same(&plan->firewall);
    plan->is.can_look = plan->is.last == SERVER_RUN_LOOK || plan->is.is_down ||
                        yyjson_is_true(yyjson_obj_get(plan->run.result, REFRESHES)) ||
                        yyjson_is_true(yyjson_obj_get(plan->run.result, "looks"));
    return ok;
}

/* ---- actions and status ---- */

/* Records, once, that the provider created or recreated the machine. */
static bool tell_made(struct server_plan *plan, struct tt_str address)
{
    char text[TT_TIME_TEXT_SIZE];
    struct tt_str when = tt_str(text, tt_time_format(plan->run.ended_ms, text));
    if (!yyjson_is_true(tt_json_get(plan->run.result, "created")) ||
        tt_str_eq(when, tt_view_str(&plan->view, "status.provisionTime"))) {
        return true;
    }
    tt_pass_event(plan->pass, &plan->view, TT_EVENT_NORMAL, "Created", "created a machine at %.*s",
                  TT_STR_ARG(address));
    return tt_json_set_str(plan->object.doc, plan->object.root, "status.provisionTime", when);
}

static bool tell_machine(struct server_plan *plan)
{
    struct tt_str machine = tt_json_get_str(plan->run.result, "machine");
    return machine.len == 0 ||
           tt_json_set_str(plan->object.doc, plan->object.root, "status.machine", machine);
}

static bool tell_host_keys(struct server_plan *plan)
{
    yyjson_mut_doc *doc = plan->object.doc;
    yyjson_val *keys = yyjson_obj_get(plan->run.result, "hostKeys");
    return !yyjson_is_arr(keys) ||
           tt_json_set(doc, plan->object.root, "status.hostKeys", yyjson_val_mut_copy(doc, keys));
}

/* Sets a list in the status, or removes the field if the list is empty. */
static bool tell_list(struct server_plan *plan, const char *where, yyjson_mut_val *list)
{
    if (yyjson_mut_arr_size(list) == 0) {
        (void)tt_json_remove_path(plan->object.root, where); /* may be absent */
        return true;
    }
    return tt_json_set(plan->object.doc, plan->object.root, where, list);
}

/* Writes which rules the provider enforces and which have drifted. */
static bool tell_firewall(struct server_plan *plan)
{
    return tell_list(plan, "status.firewallRules", plan->seen.in_force) &&
           tell_list(plan, "status.firewallDrift", plan->seen.drift);
}

static bool tell_drift(struct server_plan *plan)
{
    return tell_firewall(plan) &&
           tt_drift_write(plan->pass, &plan->view, &plan->object, &plan->drift);
}

static struct tt_condition running(const struct server_plan *plan)
{
    bool is_drifted = plan->drift.differences != NULL && plan->is.drift == TT_DRIFT_REPORT;
    if (!plan->is.can_look && plan->is.drift != TT_DRIFT_REPAIR) {
        return (struct tt_condition){"Ready", "True", "Running",
                                     TT_STR("the provider reported the machine ready; it has no read-only refresh, so the machine is not checked again")};
    }
    return is_drifted ? (struct tt_condition){"Ready", "True", "Drifted",
                                              TT_STR("the machine is ready, but its firewall has drifted: see status.drift")}
                      : (struct tt_condition){"Ready", "True", "Running",
                                              TT_STR("the provider reports that the machine is ready")};
}

static bool tell_running(struct server_plan *plan)
{
    struct tt_str address = tt_json_get_str(plan->run.result, "address");
    const struct tt_condition ready = running(plan);
    return tell_made(plan, address) && tell_machine(plan) && tell_host_keys(plan) &&
           tell_drift(plan) &&
           tt_pass_set_condition(plan->pass, &plan->view, &plan->object, &ready) &&
           tt_json_set_str(plan->object.doc, plan->object.root, "status.address", address);
}

/* Reports an externally terminated machine that is not repaired, or whose repair is queued. */
static bool tell_down(struct server_plan *plan)
{
    char *message = tt_arena_printf(plan->pass->arena, "%.*s%s", TT_STR_ARG(plan->down),
                                    plan->is.drift == TT_DRIFT_REPAIR ? "; " TT_DRIFT_WAITS
                                    : plan->is.drift == TT_DRIFT_REPORT
                                        ? ", which was not requested through this Server"
                                        : " (ignored by spec.driftPolicy)");
    const struct tt_condition ready = {"Ready", "False",
                                       plan->is.drift == TT_DRIFT_IGNORE ? "NotFound" : "Drifted",
                                       tt_str_c(message)};
    return message != NULL && tell_drift(plan) &&
           tt_pass_set_condition(plan->pass, &plan->view, &plan->object, &ready);
}

/* Reports a failed run. With Ready=Unknown, dependents assume that the machine is unchanged. */
static bool tell_failure(struct server_plan *plan)
{
    yyjson_val *known = tt_view_condition(&plan->view, "Ready");
    bool was_running = known != NULL && !tt_str_eq_c(tt_json_get_str(known, "status"), "False");
    bool is_look = plan->is.last == SERVER_RUN_LOOK;
    bool is_certain = yyjson_is_obj(plan->run.result) && !plan->run.is_repeated;
    bool is_in_doubt = is_look ? was_running
                               : !plan->is.is_going && was_running &&
                                     server_is_in_doubt(plan->run.code, is_certain);
    const struct tt_condition ready = {.type = "Ready",
                                       .status = is_in_doubt ? "Unknown" : "False",
                                       .reason = is_in_doubt || is_look ? "Unreachable"
                                                 : plan->is.is_going    ? "DeleteFailed"
                                                                        : "CreateFailed",
                                       .message = plan->run.message};
    return tt_pass_set_condition(plan->pass, &plan->view, &plan->object, &ready);
}

static int tell(struct server_plan *plan, struct tt_err *err)
{
    yyjson_mut_doc *doc = plan->object.doc;
    int64_t generation = tt_view_i64(&plan->view, "metadata.generation", 0);
    bool ok = (!plan->is.has_succeeded ? tell_failure(plan)
               : plan->down.len > 0    ? tell_down(plan)
                                       : tell_running(plan)) &&
              note_made(plan) &&
              tt_json_set(doc, plan->object.root, "status.observedGeneration",
                          yyjson_mut_sint(doc, generation));
    tt_pass_requeue_after(plan->pass, left_ms(plan));
    return ok ? tt_pass_update_status(plan->pass, &plan->view, &plan->object, err)
              : TT_TOO_LARGE(err, "the server status");
}

static int let_go(struct server_plan *plan, struct tt_err *err)
{
    int r = tt_pass_remove_finalizer(plan->pass, &plan->view, &plan->object, FINALIZER, err);
    return r == TT_OK ? tt_effect_forget(plan->pass, &plan->view, RUN, err) : r;
}

/* Repairs drift, subject to the limit on concurrent repairs. */
static int mend(struct server_plan *plan, struct tt_err *err)
{
    bool is_due = false;
    struct tt_str what =
        plan->down.len > 0 ? plan->down : TT_STR("the firewall was changed externally");
    int r = tt_drift_take_turn(plan->pass, &plan->view, &plan->object, what, &is_due, err);
    if (r != TT_OK || !is_due) {
        return r == TT_OK ? tell(plan, err) : r;
    }
    /* If only FirewallRules have drifted, the Server has no drift of its own. Writing empty drift
     * would release its repair slot. */
    bool ok = tell_firewall(plan) &&
              (plan->drift.differences == NULL ||
               tt_drift_write(plan->pass, &plan->view, &plan->object, &plan->drift));
    return ok ? run(plan, "apply", err) : TT_TOO_LARGE(err, "the server status");
}

static int plan_server(struct server_plan *plan, struct tt_err *err)
{
    if (plan->run.state == TT_EFFECT_OPEN) {
        return TT_OK; /* completion requeues this key */
    }
    if (!judge(plan)) {
        return TT_TOO_LARGE(err, "the server status");
    }
    switch (server_decide(&plan->is)) {
    case SERVER_APPLY:
        return run(plan, "apply", err);
    case SERVER_LOOK:
        return run(plan, "look", err);
    case SERVER_MEND:
        return mend(plan, err);
    case SERVER_DELETE:
        return run(plan, "delete", err);
    case SERVER_LET_GO:
        return let_go(plan, err);
    case SERVER_TELL:
        break;
    }
    return tell(plan, err);
}

static int reconcile_server(struct tt_controller *self, struct tt_pass *pass,
                            const struct tt_view *view, struct tt_err *err)
{
    struct server_plan plan = {.pass = pass, .view = *view};
    (void)self; /* the controller has no state */
    int r = tt_pass_edit(pass, &plan.view, &plan.object, err);
    if (r == TT_OK) {
        r = tt_effect_get(pass, &plan.view, RUN, &plan.run, err);
    }
    if (r == TT_OK) {
        r = firewall_of(pass, &plan.view, plan.object.doc, &plan.firewall.wanted, err);
    }
    return r == TT_OK ? plan_server(&plan, err) : r;
}

static const struct tt_controller declaration = {
    .name = "server",
    .component = "server-controller",
    .resource = {.group = GROUP, .plural = "servers"},
    .watches = {{.group = GROUP,
                 .plural = "firewallrules",
                 .enqueue = TT_ENQUEUE_ALL_IN_NAMESPACE}},
    .reconcile_object = reconcile_server,
    .finalizer = FINALIZER,
    .finalizer_awaits = {RUN},
};

struct tt_controller *tt_server_controller_new(void)
{
    return tt_controller_new(&declaration);
}
