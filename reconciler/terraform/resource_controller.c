/* Reconciles managed resources: objects that represent a provider's resource or data source (effect
 * class "terraform").
 *
 *   no refresh, a stale one, or a new desired state → effect "run": refresh
 *   a pending action → effect "run": apply, or delete as part of a replacement
 *   deleted → effect "run": delete → remove the finalizer
 *
 * The effect row is the only persistent state: each request carries the encrypted state of the
 * previous result. A result without a state means that the resource does not exist, although the
 * next refresh retries the previous state. Without a result, the request's state still applies. The
 * flags `unsure` (a create got no response) and `flaw` (a create partly failed) are carried the
 * same way. A server can therefore stop between any two steps.
 *
 * Failure: the provider's error appears in the Ready condition and in an Event. Retries back off
 * from RETRY_MS. If the Provider is deleted, deletion uses the configuration in the last request.
 */
#include "api/admission/plugins/infra/retention.h"
#include "lib/json/build.h"
#include "model/stack/provider/plan.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/effects/effect.h"
#include "reconciler/engine/index.h"
#include "reconciler/terraform/claim.h"
#include "reconciler/terraform/connection_secret.h"
#include "reconciler/terraform/definition.h"
#include "reconciler/terraform/resource.h"
#include "reconciler/terraform/terraform.h"

#include "base/crash.h"

enum {
    CHECK_S = 60,            /* default of the Provider's spec.checkSeconds */
    REFRESH_TIMEOUT_S = 300, /* default of its spec.timeoutSeconds */
    RETRY_MS = 10000,
    APPLY_MS = 7200000, /* applies can be slow, as for databases */
    APPLIES_MAX = 4,    /* of one spec without a refresh that finds no difference */
    RESOURCES_MAX = 1 << 20,
    FORCES_SIZE_MAX = 1024, /* for attribute names in a condition */
};
#define FINALIZER TT_TERRAFORM_FINALIZER
#define ALL_KEYS  "*" /* the index's only key */

struct resource_controller {
    struct tt_controller base; /* the embedded engine controller */
    struct tt_index *keys;     /* owned; keys of all managed resources */
    struct tt_rbac *rbac;      /* owned; may be NULL */
};

static struct resource_controller *self_of(struct tt_controller *base)
{
    return TT_CONTAINER_OF(base, struct resource_controller, base);
}

static bool field_equals(const struct resource_pass *res, const char *field, const char *value)
{
    return tt_str_eq_c(tt_view_str(&res->view, field), value);
}

/* ---- desired state ---- */

/* Finds the Provider that created the resource, if the spec now names another and the creator still
 * exists. Switching would orphan the resource or confuse it with another. */
static int find_creator(const struct resource_pass *res, struct tt_view *ret_creator,
                        struct tt_err *err)
{
    const struct tt_object_ref ref = {.group = TT_STR("infra.tutti.dev"),
                                      .resource = TT_STR("providers"),
                                      .name = tt_json_get_str(res->run.request, "by")};
    *ret_creator = (struct tt_view){.item = NULL};
    return resource_is_moving(res) ? tt_pass_get(res->pass, &ref, ret_creator, err) : TT_OK;
}

static bool is_same_request(const struct resource_pass *res)
{
    static const char *const parts[] = {"provider", "arguments", "argumentSecrets", "import",
                                        "importSecret"};
    if (yyjson_obj_get(res->run.request, "proposal") != NULL ||
        (res->state.must_find && !resource_has_same_provider(res))) {
        return false;
    }
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        yyjson_mut_val *now = yyjson_mut_obj_get(res->request, parts[i]);
        yyjson_val *was = yyjson_obj_get(res->run.request, parts[i]);
        bool is_import = i >= 3; /* omitted once the import is done */
        if (now == NULL && (was == NULL || is_import)) {
            continue;
        }
        if (now == NULL || was == NULL ||
            !tt_json_equal(now, yyjson_val_mut_copy(res->object.doc, was))) {
            return false;
        }
    }
    return true;
}

/* ---- observed state ---- */

/* Returns the milliseconds until the latest run becomes stale. */
static uint64_t left_ms(const struct resource_pass *res)
{
    uint64_t now = res->pass->now_ms;
    uint64_t check_ms = (uint64_t)tt_view_i64(&res->provider, "spec.checkSeconds", CHECK_S) * 1000;
    uint64_t keep_ms =
        res->run.code == TT_OK || res->run.code == TF_ECLAIMED || resource_is_mismatched(res)
            ? check_ms
            : tt_effect_backoff_ms(&res->run, RETRY_MS);
    uint64_t age_ms = now >= res->run.ended_ms ? now - res->run.ended_ms : keep_ms;
    return res->run.state == TT_EFFECT_DONE && age_ms < keep_ms ? keep_ms - age_ms : 0;
}

static enum resource_run last_run(const struct resource_pass *res)
{
    struct tt_str verb = tt_json_get_str(res->run.request, "do");
    return res->run.state != TT_EFFECT_DONE ? RUN_NONE
           : tt_str_eq_c(verb, "apply")     ? RUN_APPLY
           : tt_str_eq_c(verb, "delete")    ? RUN_DELETE
                                            : RUN_REFRESH;
}

static enum resource_pending pending(const struct resource_pass *res)
{
    struct tt_str action = tt_json_get_str(res->run.result, "action");
    return tt_str_eq_c(action, "Create")    ? PENDING_CREATE
           : tt_str_eq_c(action, "Update")  ? PENDING_UPDATE
           : tt_str_eq_c(action, "Replace") ? PENDING_REPLACE
                                            : PENDING_NOTHING;
}

/* Returns the provider's error if the resource exists but its create failed (it is tainted),
 * otherwise "". A refresh cannot detect this. Replacing or importing the resource clears it. */
static struct tt_str taint_of(const struct resource_pass *res)
{
    yyjson_val *request = res->run.request;
    bool is_creation = last_run(res) == RUN_APPLY && tt_json_get_str(request, "state").len == 0;
    if (res->tf_state.len == 0 || resource_import(res, "spec.import").len > 0) {
        return TT_STR("");
    }
    return is_creation && res->run.code != TT_OK ? res->run.message
                                                 : tt_json_get_str(request, "flaw");
}

/* Returns the Provider's configuration. It is part of the desired state, so changing it does not
 * count as drift. */
static yyjson_val *configuration_of(const struct resource_pass *res)
{
    yyjson_val *configuration = tt_json_get(res->provider.root, "spec.configuration");
    if (res->scheduled.value == NULL) {
        return configuration;
    }
    /* A scheduled value is part of the desired state, so its change is not drift. */
    yyjson_mut_doc *doc = tt_json_new(res->pass->arena);
    yyjson_mut_val *both =
        TT_JSON_BUILD(doc, "{configuration: %?, path: %, value: %}", TT_IN(configuration),
                      TT_IN(res->scheduled.path), TT_IN(res->scheduled.value));
    return both != NULL ? yyjson_doc_get_root(yyjson_mut_val_imut_copy(both, &doc->alc)) : NULL;
}

/* Counts the applies of the current spec since a refresh last found no difference. A new object
 * continues the count of the one that it replaces. */
static int64_t count_applies(const struct resource_pass *res)
{
    yyjson_val *request = res->run.request;
    bool is_ok = res->run.code == TT_OK;
    uint64_t inherited = 0;
    if (last_run(res) == RUN_NONE) {
        bool is_set =
            tt_str_to_u64(tt_managed_annotation(res->view.root, TT_APPLY_COUNT), &inherited);
        return is_set && inherited <= APPLIES_MAX ? (int64_t)inherited : 0;
    }
    bool is_in_sync = last_run(res) == RUN_REFRESH && is_ok && pending(res) == PENDING_NOTHING &&
                      res->taint.len == 0 && yyjson_obj_get(request, "proposal") == NULL;
    yyjson_val *scheduled = yyjson_obj_get(request, "scheduled");
    bool is_switched = /* a start or a stop is a new desired state, like a new spec */
        scheduled != res->scheduled.value && !tt_json_iequal(scheduled, res->scheduled.value);
    if (is_in_sync || is_switched ||
        tt_json_get_i64(request, "generation", 0) !=
            tt_view_i64(&res->view, "metadata.generation", 0)) {
        return 0;
    }
    return tt_json_get_i64(request, "applies", 0) +
           (last_run(res) == RUN_APPLY && (is_ok || res->taint.len > 0));
}

static void evaluate(struct resource_pass *res)
{
    res->tf_state = resource_state(&res->run);
    res->lost_state = resource_lost_state(res, last_run(res));
    res->taint = taint_of(res);
    res->applies = count_applies(res);
    bool is_lost = last_run(res) == RUN_APPLY && res->run.code == TT_ETIMEOUT;
    bool was_unconfirmed = yyjson_is_true(yyjson_obj_get(res->run.request, "unsure"));
    res->state = (struct resource_state){
        .is_deleting = tt_view_is_deleting(&res->view),
        .is_retained = resource_is_data(res) || field_equals(res, "spec.deletionPolicy", "Retain"),
        .exists = res->tf_state.len > 0,
        .existed = res->lost_state.len > 0,
        .is_unconfirmed = res->tf_state.len == 0 && (is_lost || was_unconfirmed),
        .has_import =
            resource_import(res, "spec.import").len > 0 || resource_import_secret(res).len > 0,
        .may_repeat = field_equals(res, "spec.unconfirmedCreatePolicy", "Create"),
        /* Stopping must never lose data. */
        .may_replace = field_equals(res, "spec.replace", "WhenNeeded") && !res->scheduled.is_stop &&
                       (res->scheduled.value == NULL || res->scheduled.is_reached),
        .has_stack = resource_has_stack(res),
        .is_repeating = res->applies >= APPLIES_MAX,
        .last = last_run(res),
        .has_succeeded = res->run.state == TT_EFFECT_DONE && res->run.code == TT_OK,
        .is_recent = left_ms(res) > 0,
        .pending = res->taint.len > 0 ? PENDING_REPLACE : pending(res),
        .is_applied = tt_drift_is_applied(res->pass, &res->view, configuration_of(res)),
        .drift = tt_drift_policy_of(res->view.root)};
    resource_check_provider(res);
}

/* ---- actions ---- */

/* Records a successful import so that it is not repeated, even if the resource is replaced next. */
static bool record_import(struct resource_pass *res)
{
    struct tt_str id = tt_json_get_str(res->run.request, "import");
    struct tt_str import = id.len > 0 ? id : tt_json_get_str(res->run.request, "importSecret");
    return import.len == 0 || !res->state.exists ||
           tt_json_set_str(res->object.doc, res->object.root, "status.imported", import);
}

/* Carries the state and flags into the next request, which is the only place that stores them. */
static bool carry_state(struct resource_pass *res, bool is_refresh)
{
    yyjson_mut_doc *doc = res->object.doc;
    bool is_creation = res->tf_state.len == 0 && !is_refresh && !res->state.is_deleting;
    struct tt_str state = res->tf_state.len > 0 ? res->tf_state : res->lost_state;
    return resource_carry_ownership(res, res->request) &&
           (state.len == 0 ||
            tt_json_set_str(doc, res->request, is_creation ? "lostState" : "state", state)) &&
           (res->taint.len == 0 || tt_json_set_str(doc, res->request, "flaw", res->taint)) &&
           (!res->state.is_unconfirmed ||
            tt_json_set(doc, res->request, "unsure", yyjson_mut_true(doc))) &&
           (!res->state.may_repeat ||
            tt_json_set(doc, res->request, "again", yyjson_mut_true(doc)));
}

/* Carries the sensitive attributes into the next request, so that Stacks can read them while it
 * runs. Their version continues from the status after a replacement. */
static bool carry_sensitive(struct resource_pass *res)
{
    yyjson_val *last = yyjson_is_obj(res->run.result) ? res->run.result : res->run.request;
    struct tt_str sensitive = tt_json_get_str(last, "sensitive");
    int64_t version = tt_json_get_i64(last, "sensitiveVersion",
                                      tt_view_i64(&res->view, "status.sensitiveVersion", 0));
    yyjson_mut_doc *doc = res->object.doc;
    return (sensitive.len == 0 || tt_json_set_str(doc, res->request, "sensitive", sensitive)) &&
           (version == 0 ||
            tt_json_put_i64(doc, res->request, TT_STR("sensitiveVersion"), version));
}

/* Records the count of applies in the next request, with the desired state that it refers to. */
static bool carry_applies(struct resource_pass *res)
{
    yyjson_mut_doc *doc = res->object.doc;
    return tt_json_put_i64(doc, res->request, TT_STR("applies"), res->applies) &&
           tt_json_put_i64(doc, res->request, TT_STR("generation"),
                           tt_view_i64(&res->view, "metadata.generation", 0)) &&
           (res->scheduled.value == NULL ||
            tt_json_set(doc, res->request, "scheduled",
                        yyjson_val_mut_copy(doc, res->scheduled.value)));
}

static int run(struct resource_pass *res, const char *verb, struct tt_err *err)
{
    yyjson_mut_doc *doc = res->object.doc;
    bool is_refresh = strcmp(verb, "look") == 0 || strcmp(verb, "read") == 0;
    bool ok = tt_json_set_str(doc, res->request, "do", tt_str_c(verb)) &&
              tt_json_set_str(doc, res->request, "by", resource_provider_name(res)) &&
              carry_applies(res) && carry_state(res, is_refresh) && carry_sensitive(res) &&
              resource_record_provider(res) && record_import(res) && resource_record_origin(res);
    if (ok && strcmp(verb, "apply") == 0 && !res->state.exists) {
        ok = tt_json_set_str(doc, res->object.root, "status.pending", TT_STR("Create"));
    }
    int64_t timeout_s = tt_view_i64(&res->provider, "spec.timeoutSeconds", REFRESH_TIMEOUT_S);
    const struct tt_effect effect = {.name = TF_RUN,
                                     .class = "terraform",
                                     .request = res->request,
                                     .timeout_ms =
                                         is_refresh ? (uint32_t)(timeout_s * 1000) : APPLY_MS};
    int r = ok ? tt_effect_begin(res->pass, &res->view, &effect, err)
               : TT_TOO_LARGE(err, "the resource status");
    /* The pass relies on the object, so nothing is created for one that is deleted concurrently. */
    return r == TT_OK ? tt_pass_update_status(res->pass, &res->view, &res->object, err) : r;
}

/* Keeps the object of a retained resource, so that the resource still counts toward its quota. */
static int report_retained(struct resource_pass *res, struct tt_err *err)
{
    const struct tt_condition ready = {
        .type = "Ready",
        .status = "False",
        .reason = "Retained",
        .message = TT_STR("the retained resource counts toward the namespace's quota until an "
                          "administrator removes the finalizer " FINALIZER)};
    tt_pass_requeue_after(res->pass, RETRY_MS); /* the quota may be deleted */
    return tt_pass_set_condition(res->pass, &res->view, &res->object, &ready)
               ? tt_pass_update_status(res->pass, &res->view, &res->object, err)
               : TT_TOO_LARGE(err, "the resource status");
}

static int release(struct resource_pass *res, struct tt_err *err)
{
    bool may_exist = res->state.exists || res->state.existed || res->state.is_unconfirmed;
    if (res->state.is_retained && may_exist && !resource_is_data(res) &&
        tt_retention_is_counted(res->pass->version, &res->view.ref)) {
        return report_retained(res, err);
    }
    int r = tt_pass_remove_finalizer(res->pass, &res->view, &res->object, FINALIZER, err);
    if (r == TT_OK) {
        r = resource_remove_claim(res->pass, &res->view.ref, err);
    }
    return r == TT_OK ? tt_effect_remove(res->pass, &res->view, TF_RUN, err) : r;
}

/* ---- status ---- */

/* Formats the result's list of attribute names, as in "name, size". */
static struct tt_str names_of(const struct resource_pass *res, const char *list,
                              struct tt_buf *text)
{
    size_t i, n;
    yyjson_val *name;
    yyjson_arr_foreach(yyjson_obj_get(res->run.result, list), i, n, name)
    {
        tt_buf_printf(text, "%s%.*s", i > 0 ? ", " : "", TT_STR_ARG(tt_json_str_of(name)));
    }
    return tt_buf_view(text);
}

static struct tt_condition perpetual_diff(const struct resource_pass *res)
{
    TT_AUTO_BUF struct tt_buf names;
    bool is_replaced = res->state.pending == PENDING_REPLACE;
    tt_buf_init(&names, FORCES_SIZE_MAX);
    struct tt_str cause =
        res->taint.len > 0 ? res->taint : names_of(res, is_replaced ? "forces" : "changes", &names);
    const char *text = tt_arena_printf(
        res->pass->arena,
        "stopped after %d consecutive applies, because the provider still plans %s (%.*s): correct "
        "the arguments or stop what else changes the resource; any change to the spec resumes",
        APPLIES_MAX, is_replaced ? "a replacement" : "an update", TT_STR_ARG(cause));
    return (struct tt_condition){"Ready", "False", "PerpetualDiff", tt_str_c(text)};
}

static struct tt_condition needs_replacement(const struct resource_pass *res)
{
    if (res->state.may_replace && res->state.has_stack) {
        return (struct tt_condition){
            "Ready", "False", TT_REASON_REPLACEMENT_PENDING,
            TT_STR("the provider requires a replacement (see "
                   "status.changes): waiting for the stack to perform it")};
    }
    TT_AUTO_BUF struct tt_buf forces;
    tt_buf_init(&forces, FORCES_SIZE_MAX);
    struct tt_str names = names_of(res, "forces", &forces);
    const char *text =
        tt_arena_printf(res->pass->arena,
                        "the resource cannot be updated in place (see status.changes): %.*s forces "
                        "a replacement. Set spec.replace: WhenNeeded to allow it",
                        TT_STR_ARG(names));
    char *taint =
        res->taint.len == 0
            ? NULL
            : tt_arena_printf(
                  res->pass->arena,
                  "the resource was only partly created. Set spec.replace: WhenNeeded to recreate "
                  "it or, if it is healthy, set spec.import to its ID. Provider error: %.*s",
                  TT_STR_ARG(res->taint));
    return (struct tt_condition){.type = "Ready",
                                 .status = "False",
                                 .reason = "NeedsReplacement",
                                 .message = tt_str_c(taint != NULL ? taint : text)};
}

/* Returns the condition for drift that is not repaired, or whose repair is queued. */
static struct tt_condition drifted(const struct resource_pass *res)
{
    bool is_missing = res->state.pending == PENDING_CREATE,
         is_ignored = res->state.drift == TT_DRIFT_IGNORE;
    return (struct tt_condition){
        "Ready", is_ignored && !is_missing ? "True" : "False",
        !is_ignored  ? "Drifted"
        : is_missing ? "NotFound"
                     : "Synced",
        is_missing ? TT_STR("the resource was deleted externally")
                   : TT_STR("the resource was changed externally: see status.drift")};
}

static struct tt_condition ready_condition(const struct resource_pass *res)
{
    enum tt_drift_action drift = resource_drift_action(&res->state);
    if (res->state.is_unconfirmed) {
        return (struct tt_condition){
            .type = "Ready",
            .status = "Unknown",
            .reason = "CreateUnconfirmed",
            .message = TT_STR(
                "the provider did not confirm the creation, so the resource may exist; if it "
                "does, set spec.import to its ID, otherwise set spec.unconfirmedCreatePolicy to "
                "Create")};
    }
    if (res->run.code == TF_ECLAIMED) {
        return (struct tt_condition){"Ready", "False", "ManagementConflict",
                                     resource_conflict_message(res)};
    }
    if (!res->state.has_succeeded && !resource_is_mismatched(res)) {
        return (struct tt_condition){.type = "Ready",
                                     .status = "False",
                                     .reason = res->state.is_deleting ? "DeleteFailed" : "Failed",
                                     .message = res->run.message};
    }
    if (res->is_provider_changed) {
        return (struct tt_condition){"Ready", "False", "ProviderChanged",
                                     resource_provider_message(res)};
    }
    if (drift == TT_DRIFT_ACTION_REPORT || drift == TT_DRIFT_ACTION_IGNORE || res->is_waiting) {
        return drifted(res);
    }
    if (resource_has_perpetual_diff(&res->state)) {
        return perpetual_diff(res);
    }
    if (res->state.pending == PENDING_REPLACE) {
        return needs_replacement(res);
    }
    if (res->secret_problem.len > 0) {
        return (struct tt_condition){"Ready", "False", "Failed", res->secret_problem};
    }
    return (struct tt_condition){.type = "Ready",
                                 .status = "True",
                                 .reason = "Synced",
                                 .message = TT_STR("the resource matches the spec")};
}

/* Copies a field of the result to the status, or removes it. */
static bool copy_result(struct resource_pass *res, const char *from, const char *to)
{
    yyjson_mut_doc *doc = res->object.doc;
    yyjson_val *part = yyjson_obj_get(res->run.result, from);
    if (part == NULL) {
        (void)tt_json_remove_path(res->object.root, to); /* may be absent */
        return true;
    }
    return tt_json_set(doc, res->object.root, to, yyjson_val_mut_copy(doc, part));
}

/* Writes the arguments derived from an imported resource to the spec, where the user can edit
 * them. */
static int write_arguments(struct resource_pass *res, yyjson_val *derived, struct tt_err *err)
{
    yyjson_mut_doc *doc = res->object.doc;
    /* The update requeues it. */
    return tt_json_set(doc, res->object.root, "spec.arguments", yyjson_val_mut_copy(doc, derived))
               ? tt_pass_update_admitted(res->pass, &res->view, &res->object, err)
               : TT_TOO_LARGE(err, "the resource status");
}

/* Writes status.drift with attribute names only, because values may be secret. */
static bool write_drift(struct resource_pass *res)
{
    enum tt_drift_action action = resource_drift_action(&res->state);
    struct tt_drift drift = {.doc = res->object.doc};
    size_t i, n;
    yyjson_val *name, *changes = yyjson_obj_get(res->run.result, "changes");
    bool is_drift = action != TT_DRIFT_ACTION_NONE && action != TT_DRIFT_ACTION_APPLY, ok = true;
    if (!res->state.has_succeeded || resource_is_data(res)) {
        return res->state.has_succeeded ? resource_record_read(res) : resource_record_identity(res);
    }
    if (action == TT_DRIFT_ACTION_NONE) {
        ok = tt_drift_set_applied(res->pass, &res->view, &res->object, configuration_of(res));
    }
    if (is_drift && (res->state.pending == PENDING_CREATE || yyjson_arr_size(changes) == 0)) {
        ok = tt_drift_add(&drift, TT_STR("resource"), TT_STR("there"), TT_STR(""));
    }
    yyjson_arr_foreach(is_drift && drift.differences == NULL ? changes : NULL, i, n, name)
    {
        ok = ok && tt_drift_add(&drift, tt_json_str_of(name), TT_STR(""), TT_STR(""));
    }
    return ok && tt_drift_write(res->pass, &res->view, &res->object, &drift);
}

/* Copies the result's deprecation warning to the status, and records a new one in an Event. */
static bool write_warning(struct resource_pass *res)
{
    struct tt_str warning = tt_json_get_str(res->run.result, "warning");
    if (warning.len > 0 && !tt_str_eq(warning, tt_view_str(&res->view, "status.warning"))) {
        tt_pass_event(res->pass, &res->view, TT_EVENT_WARNING, "Deprecated", "%.*s",
                      TT_STR_ARG(warning));
    }
    return copy_result(res, "warning", "status.warning");
}

static int update_status(struct resource_pass *res, struct tt_err *err)
{
    yyjson_mut_doc *doc = res->object.doc;
    int64_t generation = tt_view_i64(&res->view, "metadata.generation", 0);
    int r = resource_write_secret(res, &res->secret_problem, err);
    if (r != TT_OK) {
        return r;
    }
    const struct tt_condition ready = ready_condition(res);
    bool ok = tt_json_set(doc, res->object.root, "status.observedGeneration",
                          yyjson_mut_sint(doc, generation));
    if (ok && yyjson_is_obj(res->run.result) && !resource_keeps_attributes(res)) {
        ok = copy_result(res, "attributes", "status.attributes") &&
             copy_result(res, "sensitiveVersion", "status.sensitiveVersion") &&
             copy_result(res, "changes", "status.changes") &&
             copy_result(res, "action", "status.pending") && write_warning(res);
    }
    ok = ok && record_import(res) && write_drift(res) &&
         tt_pass_set_condition(res->pass, &res->view, &res->object, &ready);
    tt_pass_requeue_after(res->pass, left_ms(res));
    return ok ? tt_pass_update_status(res->pass, &res->view, &res->object, err)
              : TT_TOO_LARGE(err, "the resource status");
}

/* ---- reconciling ---- */

/* Acquires a repair slot if the change repairs drift. *ret_may is false if it must wait. */
static int acquire_slot(struct resource_pass *res, bool *ret_may, struct tt_err *err)
{
    *ret_may = true;
    if (res->state.last == RUN_DELETE ||
        resource_drift_action(&res->state) != TT_DRIFT_ACTION_REPAIR) {
        return TT_OK;
    }
    int r = tt_drift_acquire_slot(res->pass, &res->view, &res->object, drifted(res).message,
                                  ret_may, err);
    if (r == TT_OK && *ret_may) {
        return write_drift(res) ? TT_OK : TT_TOO_LARGE(err, "the resource status");
    }
    res->is_waiting = r == TT_OK;
    return r;
}

/* Starts an apply or a delete, which may be the first half of a replacement. */
static int change(struct resource_pass *res, const char *verb, struct tt_err *err)
{
    bool may_change = false;
    int r = res->state.is_deleting ? TT_OK : acquire_slot(res, &may_change, err);
    if (r != TT_OK) {
        return r;
    }
    /* The resource may have reappeared while the repair waited for a slot or for a request. */
    if (may_change && res->state.existed &&
        resource_drift_action(&res->state) == TT_DRIFT_ACTION_REPAIR &&
        !tt_drift_has_slot(&res->view, res->pass->now_ms)) {
        return run(res, "look", err);
    }
    if (may_change && !res->state.is_applied && !tt_drift_invalidate_applied(&res->object)) {
        return TT_TOO_LARGE(err, "the resource status");
    }
    return may_change || res->state.is_deleting ? run(res, verb, err) : update_status(res, err);
}

static int act(struct resource_pass *res, struct tt_err *err)
{
    yyjson_val *derived = yyjson_obj_get(res->run.result, "arguments");
    if (derived != NULL && !res->state.is_deleting &&
        tt_json_get(res->view.root, "spec.arguments") == NULL) {
        return write_arguments(res, derived, err);
    }
    switch (resource_decide(&res->state)) {
    case RESOURCE_REFRESH:
        return run(res, resource_is_data(res) ? "read" : "look", err);
    case RESOURCE_APPLY:
        return change(res, "apply", err);
    case RESOURCE_DELETE:
        return change(res, "delete", err);
    case RESOURCE_RELEASE: /* handled earlier: needs no provider */
    case RESOURCE_REPORT:
        break;
    }
    return update_status(res, err);
}

/* Starts the refresh for a Stack's plan request, or responds if none is outstanding. */
static int serve_plan(struct resource_pass *res, yyjson_val *request, struct tt_err *err)
{
    if (tt_str_eq(tt_json_get_str(request, "id"), tt_json_get_str(res->run.request, "proposal"))) {
        return resource_respond(res, request,
                                res->state.has_succeeded ? TT_STR("") : res->run.message, err);
    }
    if (!res->state.exists) {
        return resource_respond(res, request, TT_STR(""), err);
    }
    return resource_propose(res, request) ? run(res, "look", err)
                                          : TT_TOO_LARGE(err, "the plan request");
}

/* Reports whether the next step only deletes the resource. A namespace that has lost access may do
 * that, but may not import a resource to delete it. */
static bool is_cleanup(const struct resource_pass *res)
{
    return res->state.is_deleting && resource_decide(&res->state) != RESOURCE_REFRESH &&
           !resource_is_cleanup_denied(res);
}

/* Runs the actions that need the Provider, which must exist and allow this namespace and type. */
static int act_with_provider(struct resource_pass *res, struct tt_err *err)
{
    yyjson_mut_val *provider = resource_provider(res);
    yyjson_val *plan_request = resource_plan_request(res);
    struct tt_view creator;
    int r = find_creator(res, &creator, err);
    if (r != TT_OK) {
        return r;
    }
    bool is_allowed = resource_is_allowed(res) && !resource_is_import_denied(res) &&
                      !resource_is_move_denied(res) &&
                      resource_is_exposed(res, tt_view_str(&res->view, "spec.type"));
    if (provider == NULL || creator.item != NULL || (!is_allowed && !is_cleanup(res))) {
        /* A Provider change requeues this key. */
        return plan_request != NULL
                   ? resource_respond(res, plan_request, TT_STR("its Provider is not ready"), err)
                   : resource_report_no_provider(res, &creator, err);
    }
    res->request = resource_request(res, provider);
    if (res->request == NULL) {
        return TT_TOO_LARGE(err, "the resource status");
    }
    res->state.is_same_request = is_same_request(res);
    if (plan_request != NULL) { /* admission has authorized its writer for the Secrets */
        return serve_plan(res, plan_request, err);
    }
    bool waits = false;
    r = resource_check_author(res, &waits, err);
    return r != TT_OK || waits ? r : act(res, err);
}

static int sync_resource(struct resource_pass *res, struct tt_err *err)
{
    if (res->run.state == TT_EFFECT_OPEN) {
        return TT_OK; /* completion requeues this key */
    }
    evaluate(res);
    bool has_finalizer = tt_object_has_finalizer(&res->object, TT_STR(FINALIZER));
    if (res->state.is_deleting && !has_finalizer) {
        return TT_OK; /* only other finalizers remain */
    }
    if (!has_finalizer) {
        return tt_pass_add_finalizer(res->pass, &res->view, &res->object, FINALIZER, err);
    }
    bool waits = false;
    int r = res->state.is_deleting ? resource_check_shared(res, &waits, err)
                                   : resource_store_claim(res, err);
    if (r != TT_OK || waits) {
        return r;
    }
    return resource_decide(&res->state) == RESOURCE_RELEASE ? release(res, err)
                                                            : act_with_provider(res, err);
}

/* Finds the argument that a Schedule sets. It is not in the spec, so admission has not seen it. */
static int read_scheduled(struct resource_pass *res, struct tt_err *err)
{
    int r = tt_pass_scheduled_field(res->pass, &res->view, &res->scheduled, err);
    return r != TT_OK || res->run.state == TT_EFFECT_OPEN || tt_view_is_deleting(&res->view)
               ? r
               : tt_pass_admit_scheduled_field(res->pass, res->rbac, &res->view, &res->scheduled,
                                               err);
}

/* The key is "NAMESPACE/PLURAL/NAME". */
static int reconcile_resource(struct tt_controller *self, struct tt_pass *pass, struct tt_str key,
                              struct tt_err *err)
{
    struct resource_pass res = {.pass = pass, .rbac = &self_of(self)->rbac};
    struct tt_object_ref ref = {.group = TT_STR(TF_GROUP)};
    struct tt_str rest = key;
    if (!tt_str_cut(&rest, '/', &ref.ns) || !tt_str_cut(&rest, '/', &ref.resource)) {
        return TT_OK;
    }
    ref.name = rest;
    int r = tt_pass_get(pass, &ref, &res.view, err);
    if (r != TT_OK || res.view.item == NULL) { /* a user may have removed the finalizer */
        return r != TT_OK ? r : resource_remove_claim(pass, &ref, err);
    }
    tt_crash_set_object(res.view.item->key);
    r = tt_pass_edit(pass, &res.view, &res.object, err);
    if (r == TT_OK) {
        r = tt_effect_get(pass, &res.view, TF_RUN, &res.run, err);
    }
    const struct tt_object_ref provider = {.group = TT_STR("infra.tutti.dev"),
                                           .resource = TT_STR("providers"),
                                           .name = resource_provider_name(&res)};
    if (r == TT_OK) {
        r = tt_pass_get(pass, &provider, &res.provider, err);
    }
    if (r == TT_OK) {
        r = read_scheduled(&res, err);
    }
    return r == TT_OK && !pass->is_pending ? sync_resource(&res, err) : r;
}

/* ---- the controller ---- */

static void enqueue(void *ctx, struct tt_str key)
{
    tt_observe_add(ctx, key, 0);
}

/* Enqueues the resources that a version of a Schedule lists. */
static void observe_schedule(struct tt_observer *observer, const struct tt_item *item)
{
    struct tt_view view;
    yyjson_val *entry;
    size_t i, count;
    if (!tt_observe_view(observer, item, &view)) {
        return;
    }
    yyjson_arr_foreach(tt_json_get(view.root, "status.instances"), i, count, entry)
    {
        TT_AUTO_BUF struct tt_buf key;
        tt_buf_init(&key, 2 * TT_OBJECT_KEY_SIZE_MAX);
        tt_buf_printf(&key, "%.*s/%.*s/%.*s", TT_STR_ARG(view.ref.ns),
                      TT_STR_ARG(tt_json_get_str(entry, "resource")),
                      TT_STR_ARG(tt_json_get_str(entry, "name")));
        if (yyjson_obj_get(entry, "resource") != NULL) {
            tt_observe_add(observer, tt_buf_view(&key), 0);
        }
    }
}

static void resource_observe(struct tt_controller *base, const struct tt_change *change,
                             const struct tt_object_ref *ref, struct tt_observer *observer)
{
    struct tt_index *keys = self_of(base)->keys;
    TT_AUTO_BUF struct tt_buf key = {.ptr = NULL};
    if (tt_str_eq_c(ref->group, "infra.tutti.dev") && tt_str_eq_c(ref->resource, "providers")) {
        tt_index_each(keys, TT_STR(ALL_KEYS), enqueue, observer);
    } else if (tt_str_eq_c(ref->group, "cost.tutti.dev") &&
               tt_str_eq_c(ref->resource, "schedules")) {
        observe_schedule(observer, change->prev);
        observe_schedule(observer, change->item);
    } else if (tt_str_eq_c(ref->group, TF_GROUP)) {
        tt_buf_init(&key, 2 * TT_OBJECT_KEY_SIZE_MAX);
        tt_buf_printf(&key, "%.*s/%.*s/%.*s", TT_STR_ARG(ref->ns), TT_STR_ARG(ref->resource),
                      TT_STR_ARG(ref->name));
        (change->item != NULL ? tt_index_add : tt_index_remove)(keys, TT_STR(ALL_KEYS),
                                                                tt_buf_view(&key));
        tt_observe_add(observer, tt_buf_view(&key), 0);
    }
}

static void resource_reset(struct tt_controller *base)
{
    tt_index_free(self_of(base)->keys);
    self_of(base)->keys = tt_index_new("resources of providers", RESOURCES_MAX);
}

static void resource_free(struct tt_controller *base)
{
    tt_index_free(self_of(base)->keys);
    tt_rbac_unref(self_of(base)->rbac);
    tt_free(self_of(base));
}

static const struct tt_controller declaration = {
    .name = "terraform",
    .is_pausable = true,
    .component = "terraform-controller",
    .observe = resource_observe,
    .reconcile = reconcile_resource,
    .needs_all_kinds = true,
    .reset = resource_reset,
    .free = resource_free,
};

struct tt_controller *tt_resource_controller_new(void)
{
    struct resource_controller *self = TT_NEW(struct resource_controller);
    self->keys = tt_index_new("resources of providers", RESOURCES_MAX);
    tt_controller_init(&self->base, &declaration);
    return &self->base;
}
