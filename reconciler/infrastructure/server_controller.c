/* The Server controller runs the provider executable (effect class "program") or calls AWS (class
 * "aws", with the same input and result), and reports the result.
 *
 *   no run yet, or a new desired state → apply, which creates the machine if it is missing
 *   the last run is stale → refresh (read-only) → no drift
 *                                               → drift: apply, if the policy is Repair
 *   should be stopped → stop, repeated under the Repair policy → should run again → apply
 *   deleted → delete → remove the finalizer
 *
 * The provider's input includes the FirewallRules, so a rule change triggers a run immediately. A
 * provider that cannot refresh is run with apply instead, but only under the Repair policy;
 * otherwise the machine is not checked again.
 *
 * A stop or a deletion must work against the will of the Server's owner. Its request therefore
 * contains no field that the owner can change, and spec.timeoutSeconds cannot shorten it.
 *
 * Failure: the provider's error appears in the Ready condition and in an Event. Retries back off
 * from RETRY_MS. status.provisioned records that a machine may exist, even after an interrupted
 * run, so that it is deleted before the object. A Server whose provider never ran, because it is
 * not installed, is deleted immediately. */
#include "lib/json/build.h"
#include "model/cost/scaling.h"
#include "model/kinds/infra/node_pool.h"
#include "model/kinds/infra/power.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/effects/effect.h"
#include "reconciler/engine/engine.h"
#include "reconciler/infrastructure/firewall.h"
#include "reconciler/infrastructure/infrastructure.h"
#include "reconciler/infrastructure/server_decide.h"
#include "reconciler/infrastructure/server_status.h"
#include "reconciler/infrastructure/server_tags.h"

enum {
    REFRESH_MS = 30000,
    SPOT_REFRESH_MS = 10000, /* an interruption notice gives as little as two minutes */
    RETRY_MS = 10000,
    TIMEOUT_S = 600,            /* provisioning is slow */
    REFRESH_TIMEOUT_MS = 60000, /* short: a hung refresh hides the machine's state */
};
#define GROUP        "infra.tutti.dev"
#define FINALIZER    "infra.tutti.dev/server"
#define RUN          "run"
#define PROVISIONED  "status.provisioned"
#define UNCONFIRMED  "status.unconfirmed"
#define INTERRUPTION "status.interruptionTime"
#define REFRESHES    "refreshes"
#define STOPS        "stops"
#define RETRY        "retry" /* in a request: see record_retry */
#define POWER        "status.powerState"
#define MACHINE      "machine" /* drift field of a machine that is not running */

struct server_pass {
    struct tt_pass *pass; /* borrowed */
    struct tt_view view;
    struct tt_view pool;      /* the ServerPool that it claims to belong to; root may be NULL */
    struct tt_object object;  /* mutable copy, for status and finalizers */
    struct tt_effect_row run; /* latest run */
    struct server_state state;
    struct firewall firewall;   /* desired, applied and observed rules */
    struct firewall_diff rules; /* valid if firewall.is_known */
    struct tt_drift drift;      /* drift that belongs to no FirewallRule */
    struct tt_str down;         /* why the last refresh found it not running */
};

static bool has_flag(const struct server_pass *server, const char *path)
{
    return yyjson_is_true(tt_json_get(server->view.root, path));
}

static bool may_exist(const struct server_pass *server)
{
    return has_flag(server, PROVISIONED) ||
           (server->run.state == TT_EFFECT_DONE &&
            (server->run.code == TT_OK || server->run.code == TT_ETIMEOUT));
}

static enum server_run last_run(const struct server_pass *server)
{
    struct tt_str verb = tt_json_get_str(server->run.request, "do");
    return server->run.state == TT_EFFECT_NONE     ? SERVER_RUN_NONE
           : tt_str_starts(verb, TT_STR("delete")) ? SERVER_RUN_DELETE
           : tt_str_starts(verb, TT_STR("stop"))   ? SERVER_RUN_STOP
           : tt_str_starts(verb, TT_STR("look"))   ? SERVER_RUN_REFRESH
                                                   : SERVER_RUN_APPLY;
}

/* Reports whether a failed creation has probably left a machine running: it ended without a
 * response, or its response says so. A change of leader is no evidence, because it makes every
 * failure a TT_ETIMEOUT. */
static bool is_unconfirmed(const struct server_pass *server)
{
    const struct tt_effect_row *run = &server->run;
    bool has_failed = run->state == TT_EFFECT_DONE && run->code == TT_ETIMEOUT &&
                      last_run(server) == SERVER_RUN_APPLY;
    bool may_run = yyjson_is_obj(run->result)
                       ? yyjson_is_true(yyjson_obj_get(run->result, "running"))
                       : !run->is_repeated;
    return tt_view_str(&server->view, "status.address").len == 0 &&
           (has_flag(server, UNCONFIRMED) ||
            (has_failed && (may_run || tt_effect_is_omitted(run))));
}

static bool set_provisioned(struct server_pass *server)
{
    yyjson_mut_doc *doc = server->object.doc;
    yyjson_mut_val *root = server->object.root;
    if (!is_unconfirmed(server)) {
        (void)tt_json_remove_path(root, UNCONFIRMED); /* may be absent */
    } else if (!tt_json_set(doc, root, UNCONFIRMED, yyjson_mut_true(doc))) {
        return false;
    }
    return tt_json_set(doc, root, PROVISIONED, yyjson_mut_bool(doc, may_exist(server)));
}

/* Reports whether the provider has ever confirmed that the machine exists. */
static bool is_confirmed(const struct server_pass *server)
{
    return tt_view_str(&server->view, "status.address").len > 0 ||
           tt_json_get_str(server->run.result, "address").len > 0;
}

/* Reports whether the only remaining operation is a stop or a deletion. */
static bool is_shutting_down(const struct server_pass *server)
{
    return server->state.is_deleting || (server->state.should_stop && server->state.can_stop);
}

/* ---- effects ---- */

static yyjson_val *aws_of(const struct server_pass *server)
{
    return tt_json_get(server->view.root, "spec.aws");
}

/* Reports whether the provider takes the argument `refresh` instead of the deprecated `look`. The
 * result of a successful apply declares that, and each request passes it on to the next one. */
static bool knows_refresh(const struct server_pass *server)
{
    bool is_applied = server->state.last == SERVER_RUN_APPLY && server->state.has_succeeded;
    return yyjson_is_true(
        yyjson_obj_get(is_applied ? server->run.result : server->run.request, REFRESHES));
}

/* Reports whether the provider has the operation `stop`. Any response can declare that, even
 * that of a failed apply, and each request passes it on to the next one. */
static bool knows_stop(const struct server_pass *server)
{
    bool is_applied = server->state.last == SERVER_RUN_APPLY && server->state.has_succeeded;
    return aws_of(server) != NULL || yyjson_is_true(yyjson_obj_get(server->run.result, STOPS)) ||
           (!is_applied && yyjson_is_true(yyjson_obj_get(server->run.request, STOPS)));
}

static yyjson_val *applied_tags(const struct server_pass *server)
{
    return tt_json_get(server->run.request, "input.tags");
}

/* Returns the tags for the provider's input. A refresh checks the tags that were applied. */
static yyjson_val *input_tags(const struct server_pass *server, bool is_refresh)
{
    if (is_shutting_down(server)) {
        return NULL;
    }
    return is_refresh ? applied_tags(server) : tt_json_get(server->view.root, "spec.tags");
}

/* Builds the request for `verb`: apply, refresh, stop or delete. The provider reads `input` on
 * standard input. A refresh receives the applied rules, not the current ones, and reports which of
 * them remain. */
static yyjson_mut_val *request_of(const struct server_pass *server, const char *verb)
{
    yyjson_val *spec = yyjson_obj_get(server->view.root, "spec"), *aws = aws_of(server);
    yyjson_mut_doc *doc = server->object.doc;
    yyjson_mut_val *input = TT_JSON_BUILD(
        doc,
        "{uid: %, namespace: %, name: %, settings: %?, authorizedKeys: %?, aws: %?, machine: %?,"
        " purchaseOption: %?, instanceType: %?, accountId: %?}",
        TT_IN(tt_view_uid(&server->view)), TT_IN(server->view.ref.ns), TT_IN(server->view.ref.name),
        TT_IN(yyjson_obj_get(spec, "settings")), TT_IN(yyjson_obj_get(spec, "authorizedKeys")),
        TT_IN(aws), TT_IN(tt_view_str(&server->view, "status.machine")),
        TT_IN(yyjson_obj_get(spec, "purchaseOption")),
        TT_IN(tt_view_str(&server->view, "status.instanceType")),
        TT_IN(tt_view_str(&server->view, "status.accountId")));
    bool is_refresh = strcmp(verb, "look") == 0;
    yyjson_val *tags = input_tags(server, is_refresh);
    if (input != NULL && tags != NULL &&
        !tt_json_set(doc, input, "tags", yyjson_val_mut_copy(doc, tags))) {
        return NULL;
    }
    bool has_rules =
        is_refresh ? server->firewall.applied != NULL : server->firewall.desired != NULL;
    if (input != NULL && has_rules &&
        !tt_json_set(doc, input, "firewall",
                     is_refresh ? yyjson_val_mut_copy(doc, server->firewall.applied)
                                : firewall_provider_rules(&server->firewall, doc))) {
        return NULL;
    }
    if (aws == NULL) {
        yyjson_mut_val *request =
            TT_JSON_BUILD(doc, "{program: %, do: %, input: %}",
                          TT_IN(yyjson_obj_get(spec, "provider")), TT_IN(verb), TT_IN(input));
        bool ok = (!knows_refresh(server) || yyjson_mut_obj_add_true(doc, request, REFRESHES)) &&
                  (!knows_stop(server) || yyjson_mut_obj_add_true(doc, request, STOPS));
        return ok ? request : NULL;
    }
    const char *order = tt_arena_printf(server->pass->arena, "%s server", verb);
    return TT_JSON_BUILD(doc, "{do: %, region: %, secret: {namespace: %, name: %}, input: %}",
                         TT_IN(order), TT_IN(yyjson_obj_get(aws, "region")),
                         TT_IN(server->view.ref.ns),
                         TT_IN(tt_json_get(aws, "credentialsSecretRef.name")), TT_IN(input));
}

/* Records in the request, outside the provider's input, which rules this run applies. A refresh
 * carries the applied rules forward. */
static bool record_firewall(const struct server_pass *server, yyjson_mut_val *request,
                            bool is_refresh)
{
    yyjson_mut_doc *doc = server->object.doc;
    yyjson_mut_val *applied = is_refresh ? yyjson_val_mut_copy(doc, server->firewall.applied)
                                         : firewall_copy_desired(&server->firewall, doc);
    bool has_none =
        (is_refresh ? server->firewall.applied == NULL : server->firewall.desired == NULL);
    return has_none || tt_json_put(doc, request, TT_STR("firewall"), applied);
}

/* Marks the refresh after a failed update, and the apply that follows if that refresh succeeds. */
static bool record_retry(const struct server_pass *server, yyjson_mut_val *request, bool is_refresh)
{
    const struct server_state *state = &server->state;
    bool is_retry = state->has_failed_update && !state->is_down && !is_shutting_down(server) &&
                    (is_refresh ? !state->has_succeeded
                                : state->last == SERVER_RUN_REFRESH && state->has_succeeded);
    return !is_retry || yyjson_mut_obj_add_true(server->object.doc, request, RETRY);
}

static uint32_t timeout_ms(const struct server_pass *server, bool is_refresh)
{
    uint32_t all_ms = (uint32_t)tt_view_i64(&server->view, "spec.timeoutSeconds", TIMEOUT_S) * 1000;
    /* A Server that should stop may first need an apply, which declares the operation `stop`. */
    if (!is_refresh && (server->state.is_deleting || server->state.should_stop)) {
        return all_ms > TIMEOUT_S * 1000 ? all_ms : TIMEOUT_S * 1000;
    }
    return is_refresh && all_ms > REFRESH_TIMEOUT_MS ? REFRESH_TIMEOUT_MS : all_ms;
}

/* Starts a run, replacing the previous effect row; the status preserves whether a machine may
 * exist. The pass relies on the object, so no machine is created for a Server that is deleted
 * concurrently. */
static int run(struct server_pass *server, const char *verb, struct tt_err *err)
{
    bool is_refresh = strcmp(verb, "look") == 0;
    yyjson_mut_val *request = request_of(server, verb);
    if (request == NULL || !set_provisioned(server) ||
        !record_firewall(server, request, is_refresh) ||
        !record_retry(server, request, is_refresh)) {
        return TT_TOO_LARGE(err, "the server status");
    }
    const struct tt_effect effect = {.name = RUN,
                                     .class = aws_of(server) != NULL ? "aws" : "program",
                                     .request = request,
                                     .timeout_ms = timeout_ms(server, is_refresh)};
    int r = tt_effect_begin(server->pass, &server->view, &effect, err);
    return r == TT_OK ? tt_pass_update_status(server->pass, &server->view, &server->object, err)
                      : r;
}

/* ---- observed state ---- */

static bool was_retry(const struct server_pass *server)
{
    return yyjson_is_true(yyjson_obj_get(server->run.request, RETRY));
}

/* Reports whether an update of the running machine was rejected or has an unknown result. */
static bool has_failed_update(const struct server_pass *server)
{
    struct tt_str ready = tt_json_get_str(tt_view_condition(&server->view, "Ready"), "status");
    bool is_in_doubt = server->state.last == SERVER_RUN_APPLY && !server->state.has_succeeded &&
                       tt_str_eq_c(ready, "Unknown") &&
                       (aws_of(server) != NULL || knows_refresh(server));
    return server_update_has_failed(&server->view) || is_in_doubt ||
           (server->state.last == SERVER_RUN_REFRESH && was_retry(server));
}

/* Returns the milliseconds until the latest run becomes stale. */
static uint64_t left_ms(const struct server_pass *server)
{
    uint64_t now = server->pass->now_ms;
    uint64_t period_ms =
        tt_server_is_spot(tt_json_get(server->view.root, "spec")) ? SPOT_REFRESH_MS : REFRESH_MS;
    uint64_t keep_ms =
        server->run.code == TT_OK || server_update_has_failed(&server->view) || was_retry(server)
            ? period_ms
            : tt_effect_backoff_ms(&server->run, RETRY_MS);
    uint64_t age_ms = now >= server->run.ended_ms ? now - server->run.ended_ms : keep_ms;
    return server->run.state == TT_EFFECT_DONE && age_ms < keep_ms ? keep_ms - age_ms : 0;
}

/* Loads the observed rules: the result of a refresh, or the input of an apply. */
static void read_firewall(struct server_pass *server)
{
    yyjson_val *reported = yyjson_obj_get(server->run.result, "firewall");
    bool is_refresh = server->state.last == SERVER_RUN_REFRESH;
    server->firewall.applied = yyjson_obj_get(server->run.request, "firewall");
    server->firewall.observed =
        is_refresh ? reported : tt_json_get(server->run.request, "input.firewall");
    server->firewall.is_known =
        server->state.has_succeeded && (is_refresh ? reported != NULL : yyjson_is_true(reported));
}

/* Reports whether the machine was last known to be down, if the latest run failed and so observed
 * nothing. */
static bool was_down(const struct server_pass *server)
{
    yyjson_val *first =
        yyjson_arr_get_first(tt_json_get(server->view.root, "status.drift.differences"));
    return !server->state.has_succeeded && tt_str_eq_c(tt_json_get_str(first, "field"), MACHINE);
}

static enum tt_drift_policy drift_policy(const struct server_pass *server)
{
    /* The stop is repeated, because the machine may not have been visible yet. */
    if (server->state.last == SERVER_RUN_STOP && is_unconfirmed(server)) {
        return TT_DRIFT_REPAIR;
    }
    enum tt_drift_policy policy = tt_drift_policy_of(server->view.root);
    if (policy == TT_DRIFT_REPAIR && tt_view_str(&server->view, INTERRUPTION).len > 0 &&
        yyjson_obj_get(tt_json_get(server->view.root, "metadata.labels"), GROUP "/pool") != NULL) {
        return TT_DRIFT_REPORT; /* its pool replaces the reclaimed machine */
    }
    return policy;
}

/* Computes the drift. Returns false if the size limit is exceeded. */
static bool evaluate_drift(struct server_pass *server)
{
    struct server_state *state = &server->state;
    bool ok = true;
    server->drift = (struct tt_drift){.doc = server->object.doc};
    /* A stop may find no machine because none was ever created, which is not drift. */
    bool is_stop = state->last == SERVER_RUN_STOP && is_confirmed(server);
    if ((state->last == SERVER_RUN_REFRESH || is_stop) && state->has_succeeded) {
        server->down = tt_json_get_str(server->run.result, "down");
    }
    if (server->down.len > 0) {
        ok = tt_drift_add(&server->drift, TT_STR(MACHINE),
                          tt_str_c(state->last == SERVER_RUN_STOP ? "stopped" : "running"),
                          server->down);
    }
    if (ok && server->firewall.is_known) {
        ok = firewall_compare(server->pass, &server->firewall, &server->drift, &server->rules);
    }
    if (ok && state->last == SERVER_RUN_REFRESH) {
        ok = server_tags_compare(server->pass, applied_tags(server),
                                 yyjson_obj_get(server->run.result, "tags"), &server->drift);
    }
    state->drift = drift_policy(server);
    state->is_down = server->down.len > 0 || was_down(server);
    state->needs_repair = server->rules.needs_repair ||
                          (server->drift.differences != NULL && state->drift == TT_DRIFT_REPAIR);
    return ok;
}

static int read_pool(struct server_pass *server, struct tt_err *err)
{
    struct tt_object_ref ref = {TT_STR(GROUP), TT_STR("serverpools"), server->view.ref.ns, {0}};
    struct tt_str uid;
    return tt_server_claimed_pool(server->view.root, &ref.name, &uid) &&
                   tt_object_name_is_possible(ref.name)
               ? tt_pass_get(server->pass, &ref, &server->pool, err)
               : TT_OK;
}

static int evaluate(struct server_pass *server, struct tt_err *err)
{
    int r = read_pool(server, err);
    if (r != TT_OK) {
        return r;
    }
    server->state = (struct server_state){
        .is_deleting = tt_view_is_deleting(&server->view),
        .may_exist = may_exist(server),
        .last = last_run(server),
        .should_stop = tt_server_should_stop(server->view.root, server->pool.root),
        .can_stop = knows_stop(server) && (may_exist(server) || is_confirmed(server)),
        .has_succeeded = server->run.state == TT_EFFECT_DONE && server->run.code == TT_OK,
        .is_recent = left_ms(server) > 0};
    server->state.has_failed_update = has_failed_update(server);
    read_firewall(server);
    if (!is_shutting_down(server)) {
        r = firewall_desired_rules(server->pass, &server->view, server->firewall.applied,
                                   server->object.doc, &server->firewall.desired, err);
    }
    if (r != TT_OK) {
        return r;
    }
    bool ok = evaluate_drift(server);
    server->state.is_applied = firewall_is_applied(&server->firewall) &&
                               server_tags_are_applied(&server->view, applied_tags(server));
    server->state.can_refresh = server->state.last == SERVER_RUN_REFRESH || server->state.is_down ||
                                yyjson_is_true(yyjson_obj_get(server->run.result, REFRESHES)) ||
                                yyjson_is_true(yyjson_obj_get(server->run.result, "looks"));
    return ok ? TT_OK : TT_TOO_LARGE(err, "the server status");
}

/* ---- actions and status ---- */

/* Records, once, that the provider created or recreated the machine. */
static bool report_created(struct server_pass *server, struct tt_str address)
{
    char text[TT_TIME_TEXT_SIZE];
    struct tt_str when = tt_str(text, tt_time_format(server->run.ended_ms, text));
    if (!yyjson_is_true(tt_json_get(server->run.result, "created")) ||
        tt_str_eq(when, tt_view_str(&server->view, "status.provisionTime"))) {
        return true;
    }
    tt_pass_event(server->pass, &server->view, TT_EVENT_NORMAL, "Created",
                  "created a machine at %.*s", TT_STR_ARG(address));
    return tt_json_set_str(server->object.doc, server->object.root, "status.provisionTime", when);
}

/* Records the provider's interruption notice, or that the running machine has none. */
static bool set_interruption(struct server_pass *server)
{
    char text[TT_TIME_TEXT_SIZE];
    uint64_t at_ms;
    if (!tt_time_parse(tt_json_get_str(server->run.result, "interruptionTime"), &at_ms)) {
        (void)tt_json_remove_path(server->object.root, INTERRUPTION); /* may be absent */
        return true;
    }
    struct tt_str when = tt_str(text, tt_time_format(at_ms, text));
    if (tt_view_str(&server->view, INTERRUPTION).len == 0) {
        tt_pass_event(server->pass, &server->view, TT_EVENT_WARNING, "Interrupted",
                      "the provider will reclaim the machine at %.*s", TT_STR_ARG(when));
    }
    return tt_json_set_str(server->object.doc, server->object.root, INTERRUPTION, when);
}

/* Sets a list in the status, or removes the field if the list is empty. */
static bool set_list(struct server_pass *server, const char *where, yyjson_mut_val *list)
{
    if (yyjson_mut_arr_size(list) == 0) {
        (void)tt_json_remove_path(server->object.root, where); /* may be absent */
        return true;
    }
    return tt_json_set(server->object.doc, server->object.root, where, list);
}

static bool set_rules(struct server_pass *server, yyjson_mut_val *enforced, yyjson_mut_val *drift)
{
    return set_list(server, "status.firewallRules", enforced) &&
           set_list(server, "status.firewallDrift", drift);
}

/* Writes which rules the provider enforces and which have drifted. Omits them if the object would
 * exceed its size limit, because the reserve above it must hold its bounds and its power state. */
static bool set_firewall(struct server_pass *server)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_OBJECT_SIZE_MAX);
    if (!set_rules(server, server->rules.enforced, server->rules.drift)) {
        return false;
    }
    if (yyjson_mut_arr_size(server->rules.enforced) + yyjson_mut_arr_size(server->rules.drift) >
        0) {
        tt_json_mut_write(&text, server->object.root);
    }
    return tt_buf_ok(&text) || set_rules(server, NULL, NULL);
}

static bool set_drift(struct server_pass *server)
{
    return set_firewall(server) &&
           tt_drift_write(server->pass, &server->view, &server->object, &server->drift);
}

static struct tt_condition running_condition(const struct server_pass *server)
{
    bool is_drifted = server->drift.differences != NULL && server->state.drift == TT_DRIFT_REPORT;
    if (!server->state.can_refresh && server->state.drift != TT_DRIFT_REPAIR) {
        return (struct tt_condition){
            "Ready", "True", "Running",
            TT_STR("the provider reported the machine ready; it has no read-only refresh, so the "
                   "machine is not checked again")};
    }
    return is_drifted
               ? (struct tt_condition){"Ready", "True", "Drifted",
                                       TT_STR("the machine is ready, but its firewall or tags have "
                                              "drifted: "
                                              "see status.drift")}
               : (struct tt_condition){"Ready", "True", "Running",
                                       TT_STR("the provider reports that the machine is ready")};
}

/* Copies the machine's identity from the result of an apply or a refresh to the status. */
static bool set_identity(struct server_pass *server)
{
    struct tt_str address = tt_json_get_str(server->run.result, "address");
    return report_created(server, address) &&
           server_status_set_machine(&server->object, server->run.result) &&
           set_interruption(server) &&
           server_status_set_aws(server->pass, &server->view, &server->object,
                                 server->run.result) &&
           tt_json_set_str(server->object.doc, server->object.root, "status.address", address);
}

static bool has_power_state(const struct server_pass *server, const char *state)
{
    return tt_str_eq_c(tt_view_str(&server->view, POWER), state);
}

/* Sets the power state and, if it is a change, its time, which the savings ledger books. */
static bool set_power(struct server_pass *server, const char *state)
{
    char now[TT_TIME_TEXT_SIZE];
    return tt_json_set_str(server->object.doc, server->object.root, POWER, tt_str_c(state)) &&
           (has_power_state(server, state) ||
            tt_json_set_str(server->object.doc, server->object.root, "status.powerStateTime",
                            tt_str(now, tt_time_format(server->pass->now_ms, now))));
}

static bool report_running(struct server_pass *server)
{
    const struct tt_condition ready = running_condition(server);
    return set_identity(server) && set_drift(server) &&
           tt_pass_set_condition(server->pass, &server->view, &server->object, &ready) &&
           set_power(server, "Running");
}

/* Sets the power state, which is also the reason of Ready=False. The Event is not a warning,
 * because the change was requested. */
static bool report_power(struct server_pass *server, const char *state, const char *message)
{
    const struct tt_condition ready = {"Ready", "False", state, tt_str_c(message)};
    if (!has_power_state(server, state)) {
        tt_pass_event(server->pass, &server->view, TT_EVENT_NORMAL, state, "%s", message);
    }
    return tt_object_set_condition(&server->object, &ready, server->pass->now_ms, false) &&
           set_power(server, state);
}

/* Reports a stopped machine. Its firewall status stays as it was. */
static bool report_stopped(struct server_pass *server)
{
    return tt_drift_write(server->pass, &server->view, &server->object, &server->drift) &&
           server_status_set_aws(server->pass, &server->view, &server->object,
                                 server->run.result) &&
           report_power(server, "Stopped", "the machine is stopped and keeps its disk");
}

/* Sets the condition Stopped while the provider cannot stop a machine that should be stopped. */
static bool report_unstoppable(struct server_pass *server)
{
    const struct tt_condition stopped = {
        "Stopped", "False", "NotSupported",
        TT_STR("the machine keeps running because its provider has no stop operation; ask the "
               "cluster operator to add one")};
    yyjson_mut_val *known = tt_object_condition(&server->object, stopped.type);
    if (server->state.should_stop && !knows_stop(server)) {
        return !server->state.has_succeeded ||
               tt_pass_set_condition(server->pass, &server->view, &server->object, &stopped);
    }
    yyjson_mut_val *all = tt_json_mut_get(server->object.root, "status.conditions");
    for (size_t i = 0; known != NULL && i < yyjson_mut_arr_size(all); i++) {
        if (yyjson_mut_arr_get(all, i) == known) {
            (void)yyjson_mut_arr_remove(all, i); /* the index is valid */
        }
    }
    return true;
}

/* Reports a failed stop or start. */
static bool report_power_failure(struct server_pass *server)
{
    bool is_stop = server->state.last == SERVER_RUN_STOP;
    const struct tt_condition ready = {"Ready", "False", is_stop ? "StopFailed" : "StartFailed",
                                       server->run.message};
    return tt_pass_set_condition(server->pass, &server->view, &server->object, &ready) &&
           set_power(server, is_stop ? "Stopping" : "Starting");
}

/* Reports an externally terminated machine that is not repaired, or whose repair is queued. */
static bool report_down(struct server_pass *server)
{
    char *message = tt_arena_printf(
        server->pass->arena, "%.*s%s", TT_STR_ARG(server->down),
        server->state.drift == TT_DRIFT_REPAIR   ? "; " TT_DRIFT_QUEUED_MESSAGE
        : server->state.drift == TT_DRIFT_REPORT ? ", which was not requested through this Server"
                                                 : " (ignored by spec.driftPolicy)");
    const struct tt_condition ready = {
        "Ready", "False", server->state.drift == TT_DRIFT_IGNORE ? "NotFound" : "Drifted",
        tt_str_c(message)};
    return message != NULL && set_drift(server) &&
           tt_pass_set_condition(server->pass, &server->view, &server->object, &ready);
}

/* Reports a failed run. With Ready=Unknown, dependents assume that the machine is unchanged. */
static bool report_failure(struct server_pass *server)
{
    yyjson_val *known = tt_view_condition(&server->view, "Ready");
    bool was_running = known != NULL && !tt_str_eq_c(tt_json_get_str(known, "status"), "False");
    bool is_refresh = server->state.last == SERVER_RUN_REFRESH;
    bool is_certain = yyjson_is_obj(server->run.result) && !server->run.is_repeated &&
                      !tt_effect_is_omitted(&server->run);
    /* Without a refresh, a failed apply is the only evidence of a lost machine. */
    bool is_update = server->state.last == SERVER_RUN_APPLY && was_running &&
                     !server->state.is_down && (aws_of(server) != NULL || knows_refresh(server));
    bool is_in_doubt = is_refresh
                           ? was_running
                           : !server->state.is_deleting && was_running && !server->state.is_down &&
                                 server_is_in_doubt(server->run.code, is_certain);
    const struct tt_condition ready = {
        "Ready", is_in_doubt || is_update ? "Unknown" : "False",
        server_failure_reason(&server->state, is_in_doubt, is_update), server->run.message};
    return tt_pass_set_condition(server->pass, &server->view, &server->object, &ready);
}

static bool report_run(struct server_pass *server)
{
    const struct server_state *state = &server->state;
    bool is_start = state->last == SERVER_RUN_APPLY && has_power_state(server, "Starting");
    if (!state->has_succeeded) {
        return is_start || state->last == SERVER_RUN_STOP ? report_power_failure(server)
                                                          : report_failure(server);
    }
    return state->last == SERVER_RUN_STOP ? report_stopped(server)
           : server->down.len > 0         ? report_down(server)
                                          : report_running(server);
}

static int update_status(struct server_pass *server, struct tt_err *err)
{
    yyjson_mut_doc *doc = server->object.doc;
    int64_t generation = tt_view_i64(&server->view, "metadata.generation", 0);
    bool ok = report_run(server) && report_unstoppable(server) && set_provisioned(server) &&
              tt_json_set(doc, server->object.root, "status.observedGeneration",
                          yyjson_mut_sint(doc, generation));
    tt_pass_requeue_after(server->pass, left_ms(server));
    return ok ? tt_pass_update_status(server->pass, &server->view, &server->object, err)
              : TT_TOO_LARGE(err, "the server status");
}

static int release(struct server_pass *server, struct tt_err *err)
{
    int r = tt_pass_remove_finalizer(server->pass, &server->view, &server->object, FINALIZER, err);
    return r == TT_OK ? tt_effect_remove(server->pass, &server->view, RUN, err) : r;
}

/* Repairs drift, subject to the limit on concurrent repairs. */
static int repair(struct server_pass *server, struct tt_err *err)
{
    bool is_due = false;
    struct tt_str cause =
        server->down.len > 0 ? server->down : TT_STR("the firewall was changed externally");
    int r =
        tt_drift_acquire_slot(server->pass, &server->view, &server->object, cause, &is_due, err);
    if (r != TT_OK || !is_due) {
        return r == TT_OK ? update_status(server, err) : r;
    }
    /* If only FirewallRules have drifted, the Server has no drift of its own. Writing empty drift
     * would release its repair slot. */
    bool ok = set_firewall(server) &&
              (server->drift.differences == NULL ||
               tt_drift_write(server->pass, &server->view, &server->object, &server->drift));
    return ok ? run(server, "apply", err) : TT_TOO_LARGE(err, "the server status");
}

/* Reports whether only the effect row records the machine that the last apply created or found. */
static bool is_identity_unsaved(const struct server_pass *server)
{
    char text[TT_TIME_TEXT_SIZE];
    struct tt_str when = tt_str(text, tt_time_format(server->run.ended_ms, text));
    struct tt_str address = tt_json_get_str(server->run.result, "address");
    bool is_created = yyjson_is_true(yyjson_obj_get(server->run.result, "created"));
    return server->run.state == TT_EFFECT_DONE && server->run.code == TT_OK &&
           last_run(server) == SERVER_RUN_APPLY && address.len > 0 &&
           (is_created ? !tt_str_eq(when, tt_view_str(&server->view, "status.provisionTime"))
                       : tt_view_str(&server->view, "status.address").len == 0);
}

/* Saves only the machine's identity or that it may exist, and leaves the rest to the next pass. */
static int save_identity(struct server_pass *server, struct tt_err *err)
{
    tt_pass_requeue_after(server->pass, 1);
    return (!is_identity_unsaved(server) || set_identity(server)) && set_provisioned(server)
               ? tt_pass_update_status(server->pass, &server->view, &server->object, err)
               : TT_TOO_LARGE(err, "the server status");
}

/* Stops the machine. The result of the previous run is saved first, because it may be the only
 * record of a new machine. */
static int stop(struct server_pass *server, struct tt_err *err)
{
    /* A full namespace must not keep its machines running. The request replaces a similar one. */
    server->pass->is_essential = server->pass->is_bounded = true;
    bool has_identity =
        server->state.has_succeeded && tt_json_get_str(server->run.result, "address").len > 0;
    bool ok = server->state.last == SERVER_RUN_STOP ||
              ((!has_identity || (set_identity(server) && set_firewall(server))) &&
               report_power(server, "Stopping", "the machine is being stopped"));
    return ok ? run(server, "stop", err) : TT_TOO_LARGE(err, "the server status");
}

/* Creates, updates or starts the machine. Like stop, it first saves the previous run's result. */
static int apply(struct server_pass *server, struct tt_err *err)
{
    bool is_start = server->state.last == SERVER_RUN_STOP;
    bool is_refreshed = server->state.last == SERVER_RUN_REFRESH && server->state.has_succeeded &&
                        tt_json_get_str(server->run.result, "address").len > 0 &&
                        !server->state.is_down;
    bool ok = (!(is_identity_unsaved(server) || is_refreshed) || set_identity(server)) &&
              (!is_start || report_power(server, "Starting", "the machine is being started"));
    return ok ? run(server, "apply", err) : TT_TOO_LARGE(err, "the server status");
}

static int reconcile_machine(struct server_pass *server, struct tt_err *err)
{
    if (server->run.state == TT_EFFECT_OPEN) {
        return TT_OK; /* completion requeues this key */
    }
    int r = evaluate(server, err);
    if (r != TT_OK) {
        return r;
    }
    switch (server_decide(&server->state)) {
    case SERVER_APPLY:
        return apply(server, err);
    case SERVER_STOP:
        return stop(server, err);
    case SERVER_REFRESH:
        if (server->state.has_failed_update && !server->state.has_succeeded) {
            server->firewall.applied = NULL; /* rejected rules could fail the refresh too */
        }
        return run(server, "look", err);
    case SERVER_REPAIR:
        return repair(server, err);
    case SERVER_DELETE:
        return run(server, "delete", err);
    case SERVER_RELEASE:
        return release(server, err);
    case SERVER_REPORT:
        break;
    }
    return update_status(server, err);
}

static int reconcile_server(struct tt_controller *self, struct tt_pass *pass,
                            const struct tt_view *view, struct tt_err *err)
{
    struct server_pass server = {.pass = pass, .view = *view};
    (void)self; /* the controller has no state */
    int r = tt_pass_edit(pass, &server.view, &server.object, err);
    if (r == TT_OK) {
        r = tt_effect_get(pass, &server.view, RUN, &server.run, err);
    }
    /* The earlier passes may have failed, for example because the next request is too large. */
    if (r == TT_OK && left_ms(&server) == 0 &&
        (is_identity_unsaved(&server) || may_exist(&server) != has_flag(&server, PROVISIONED) ||
         (is_unconfirmed(&server) && !has_flag(&server, UNCONFIRMED)))) {
        pass->is_essential = pass->is_bounded = true; /* a stop and the ledger depend on it */
        return save_identity(&server, err);
    }
    return r == TT_OK ? reconcile_machine(&server, err) : r;
}

static bool is_safety_stop(struct tt_observer *observer, const struct tt_item *pool)
{
    struct tt_view view;
    return pool != NULL && tt_observe_contains(observer, pool, "\"Safety\"") &&
           tt_observe_view(observer, pool, &view) && tt_scaling_is_safety_stop(view.root);
}

static bool changes_safety_stop(const struct tt_change *change, const struct tt_object_ref *ref,
                                struct tt_observer *observer)
{
    (void)ref;
    return is_safety_stop(observer, change->prev) != is_safety_stop(observer, change->item);
}

static const struct tt_controller declaration = {
    .name = "server",
    .is_pausable = true,
    .component = "server-controller",
    .resource = {.group = GROUP, .plural = "servers"},
    .watches = {{.group = GROUP, .plural = "firewallrules", .enqueue = TT_ENQUEUE_ALL_IN_NAMESPACE},
                {.group = GROUP,
                 .plural = "serverpools",
                 .enqueue = TT_ENQUEUE_ALL_IN_NAMESPACE,
                 .predicate = changes_safety_stop}},
    .reconcile_object = reconcile_server,
    .finalizer = FINALIZER,
    .finalizer_awaits = {RUN},
};

struct tt_controller *tt_server_controller_new(void)
{
    return tt_controller_new(&declaration);
}
