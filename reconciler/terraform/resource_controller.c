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
#include "lib/json/build.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/effects/effect.h"
#include "reconciler/engine/index.h"
#include "reconciler/terraform/definition.h"
#include "reconciler/terraform/resource.h"
#include "reconciler/terraform/terraform.h"

enum {
    CHECK_S = 60, /* default of the Provider's spec.checkSeconds */
    LOOK_S = 300, /* default of its spec.timeoutSeconds */
    RETRY_MS = 10000,
    APPLY_MS = 7200000, /* applies can be slow, as for databases */
    RESOURCES_MAX = 1 << 20,
    FORCES_SIZE_MAX = 1024, /* for attribute names in a condition */
};
#define FINALIZER "terraform.tutti.dev/resource"
#define EVERYONE  "*" /* the index's only key */

struct resource_controller {
    struct tt_controller base; /* the embedded engine controller */
    struct tt_index *keys;     /* owned; keys of all managed resources */
};

static bool says(const struct resource_plan *plan, const char *field, const char *value)
{
    return tt_str_eq_c(tt_view_str(&plan->view, field), value);
}

/* ---- desired state ---- */

/* Finds the Provider that created the resource, if the spec now names another and the creator still
 * exists. Switching would orphan the resource or confuse it with another. */
static int find_maker(const struct resource_plan *plan, struct tt_view *ret_maker,
                      struct tt_err *err)
{
    const struct tt_object_ref ref = {.group = TT_STR("infra.tutti.dev"),
                                      .resource = TT_STR("providers"),
                                      .name = tt_json_get_str(plan->run.request, "by")};
    bool is_other =
        plan->is.is_there && ref.name.len > 0 && !tt_str_eq(ref.name, resource_provider_name(plan));
    *ret_maker = (struct tt_view){.item = NULL};
    return is_other ? tt_pass_get(plan->pass, &ref, ret_maker, err) : TT_OK;
}

static bool is_same_wish(const struct resource_plan *plan)
{
    static const char *const parts[] = {"provider", "arguments", "argumentSecrets", "import",
                                        "importSecret"};
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        yyjson_mut_val *now = yyjson_mut_obj_get(plan->wish, parts[i]);
        yyjson_val *was = yyjson_obj_get(plan->run.request, parts[i]);
        bool is_import = i >= 3; /* omitted once the import is done */
        if (now == NULL && (was == NULL || is_import)) {
            continue;
        }
        if (now == NULL || was == NULL ||
            !tt_json_equal(now, yyjson_val_mut_copy(plan->object.doc, was))) {
            return false;
        }
    }
    return true;
}

/* ---- observed state ---- */

/* Returns the milliseconds until the latest run becomes stale. */
static uint64_t left_ms(const struct resource_plan *plan)
{
    uint64_t now = plan->pass->now_ms;
    uint64_t check_ms = (uint64_t)tt_view_i64(&plan->provider, "spec.checkSeconds", CHECK_S) * 1000;
    uint64_t keep_ms =
        plan->run.code == TT_OK ? check_ms : tt_effect_pause_ms(&plan->run, RETRY_MS);
    uint64_t age_ms = now >= plan->run.ended_ms ? now - plan->run.ended_ms : keep_ms;
    return plan->run.state == TT_EFFECT_DONE && age_ms < keep_ms ? keep_ms - age_ms : 0;
}

static enum resource_run last_run(const struct resource_plan *plan)
{
    struct tt_str what = tt_json_get_str(plan->run.request, "do");
    return plan->run.state != TT_EFFECT_DONE ? RUN_NONE
           : tt_str_eq_c(what, "apply")      ? RUN_APPLY
           : tt_str_eq_c(what, "delete")     ? RUN_DELETE
                                             : RUN_LOOK;
}

static enum resource_pending pending(const struct resource_plan *plan)
{
    struct tt_str action = tt_json_get_str(plan->run.result, "action");
    return tt_str_eq_c(action, "Create")    ? PENDING_CREATE
           : tt_str_eq_c(action, "Update")  ? PENDING_UPDATE
           : tt_str_eq_c(action, "Replace") ? PENDING_REPLACE
                                            : PENDING_NOTHING;
}

static bool is_data(const struct resource_plan *plan)
{
    return tt_str_starts(tt_view_str(&plan->view, "spec.type"), TT_STR(TF_DATA_PREFIX));
}

/* Returns the provider's error if the resource exists but its create failed (it is tainted),
 * otherwise "". A refresh cannot detect this. Replacing or importing the resource clears it. */
static struct tt_str flaw_of(const struct resource_plan *plan)
{
    yyjson_val *request = plan->run.request;
    bool is_creation = last_run(plan) == RUN_APPLY && tt_json_get_str(request, "state").len == 0;
    if (plan->state.len == 0 || resource_import(plan, "spec.import").len > 0) {
        return TT_STR("");
    }
    return is_creation && plan->run.code != TT_OK ? plan->run.message
                                                  : tt_json_get_str(request, "flaw");
}

/* Returns the Provider's configuration. It is part of the desired state, so changing it does not
 * count as drift. */
static yyjson_val *configuration_of(const struct resource_plan *plan)
{
    return tt_json_get(plan->provider.root, "spec.configuration");
}

/* Returns the previous state after a refresh found nothing, which may be transient. The next
 * refresh, or a deletion, uses it again. Only the Provider that created a state can read it. */
static struct tt_str lost_of(const struct resource_plan *plan)
{
    yyjson_val *request = plan->run.request;
    bool is_same = tt_str_eq(tt_json_get_str(request, "by"), resource_provider_name(plan));
    return last_run(plan) == RUN_LOOK && plan->state.len == 0 && is_same
               ? tt_json_get_str(request, "state")
               : TT_STR("");
}

static void judge(struct resource_plan *plan)
{
    plan->state = resource_state(&plan->run);
    plan->lost = lost_of(plan);
    plan->flaw = flaw_of(plan);
    bool is_lost = last_run(plan) == RUN_APPLY && plan->run.code == TT_ETIMEOUT;
    bool was_unsure = yyjson_is_true(yyjson_obj_get(plan->run.request, "unsure"));
    plan->is = (struct resource_situation){
        .is_going = tt_view_is_deleting(&plan->view),
        .is_kept = is_data(plan) || says(plan, "spec.deletionPolicy", "Retain"),
        .is_there = plan->state.len > 0,
        .was_there = plan->lost.len > 0,
        .is_unsure = plan->state.len == 0 && (is_lost || was_unsure),
        .has_import =
            resource_import(plan, "spec.import").len > 0 || resource_import_secret(plan).len > 0,
        .may_repeat = says(plan, "spec.unconfirmedCreatePolicy", "Create"),
        .may_replace = says(plan, "spec.replace", "WhenNeeded"),
        .last = last_run(plan),
        .has_succeeded = plan->run.state == TT_EFFECT_DONE && plan->run.code == TT_OK,
        .is_recent = left_ms(plan) > 0,
        .pending = plan->flaw.len > 0 ? PENDING_REPLACE : pending(plan),
        .is_applied = tt_drift_is_applied(plan->pass, &plan->view, configuration_of(plan)),
        .drift = tt_drift_policy_of(plan->view.root)};
}

/* ---- actions ---- */

/* Records a successful import so that it is not repeated, even if the resource is replaced next. */
static bool note_import(struct resource_plan *plan)
{
    struct tt_str id = tt_json_get_str(plan->run.request, "import");
    struct tt_str import = id.len > 0 ? id : tt_json_get_str(plan->run.request, "importSecret");
    return import.len == 0 || !plan->is.is_there ||
           tt_json_set_str(plan->object.doc, plan->object.root, "status.imported", import);
}

/* Carries the state and flags into the next request, which is the only place that stores them. */
static bool add_known(struct resource_plan *plan, bool is_look)
{
    yyjson_mut_doc *doc = plan->object.doc;
    bool was_lost = plan->state.len == 0 && (is_look || plan->is.is_going);
    struct tt_str state = was_lost ? plan->lost : plan->state;
    return (state.len == 0 || tt_json_set_str(doc, plan->wish, "state", state)) &&
           (plan->flaw.len == 0 || tt_json_set_str(doc, plan->wish, "flaw", plan->flaw)) &&
           (!plan->is.is_unsure || tt_json_set(doc, plan->wish, "unsure", yyjson_mut_true(doc))) &&
           (!plan->is.may_repeat || tt_json_set(doc, plan->wish, "again", yyjson_mut_true(doc)));
}

static int run(struct resource_plan *plan, const char *what, struct tt_err *err)
{
    yyjson_mut_doc *doc = plan->object.doc;
    bool is_look = strcmp(what, "look") == 0 || strcmp(what, "read") == 0;
    bool ok = tt_json_set_str(doc, plan->wish, "do", tt_str_c(what)) &&
              tt_json_set_str(doc, plan->wish, "by", resource_provider_name(plan)) &&
              add_known(plan, is_look) && note_import(plan);
    int64_t look_s = tt_view_i64(&plan->provider, "spec.timeoutSeconds", LOOK_S);
    const struct tt_effect effect = {.name = TF_RUN,
                                     .class = "terraform",
                                     .request = plan->wish,
                                     .timeout_ms = is_look ? (uint32_t)(look_s * 1000) : APPLY_MS};
    int r = ok ? tt_effect_begin(plan->pass, &plan->view, &effect, err)
               : TT_TOO_LARGE(err, "the resource status");
    /* The pass relies on the object, so nothing is created for one that is deleted concurrently. */
    return r == TT_OK ? tt_pass_update_status(plan->pass, &plan->view, &plan->object, err) : r;
}

static int let_go(struct resource_plan *plan, struct tt_err *err)
{
    int r = tt_pass_remove_finalizer(plan->pass, &plan->view, &plan->object, FINALIZER, err);
    return r == TT_OK ? tt_effect_forget(plan->pass, &plan->view, TF_RUN, err) : r;
}

/* ---- status ---- */

/* Lists the attributes that force a replacement, as in "name, size". */
static struct tt_str forces_of(const struct resource_plan *plan, struct tt_buf *text)
{
    size_t i, n;
    yyjson_val *name;
    yyjson_arr_foreach(yyjson_obj_get(plan->run.result, "forces"), i, n, name)
    {
        tt_buf_printf(text, "%s%.*s", i > 0 ? ", " : "", TT_STR_ARG(tt_json_str_of(name)));
    }
    return tt_buf_view(text);
}

static struct tt_condition needs_replacement(const struct resource_plan *plan)
{
    TT_AUTO_BUF struct tt_buf forces;
    tt_buf_init(&forces, FORCES_SIZE_MAX);
    const char *text = tt_arena_printf(plan->pass->arena,
                                       "the resource cannot be updated in place (see status.changes): %.*s forces a replacement. Set spec.replace: WhenNeeded to allow it",
                                       TT_STR_ARG(forces_of(plan, &forces)));
    char *flaw = plan->flaw.len == 0
                     ? NULL
                     : tt_arena_printf(plan->pass->arena,
                                       "the resource was only partly created. Set spec.replace: WhenNeeded to recreate it or, if it is healthy, set spec.import to its ID. Provider error: %.*s",
                                       TT_STR_ARG(plan->flaw));
    return (struct tt_condition){.type = "Ready",
                                 .status = "False",
                                 .reason = "NeedsReplacement",
                                 .message = tt_str_c(flaw != NULL ? flaw : text)};
}

/* Returns the condition for drift that is not repaired, or whose repair is queued. */
static struct tt_condition drifted(const struct resource_plan *plan)
{
    bool is_gone = plan->is.pending == PENDING_CREATE,
         is_ignored = plan->is.drift == TT_DRIFT_IGNORE;
    return (struct tt_condition){"Ready", is_ignored && !is_gone ? "True" : "False",
                                 !is_ignored ? "Drifted"
                                 : is_gone   ? "NotFound"
                                             : "Synced",
                                 is_gone ? TT_STR("the resource was deleted externally")
                                         : TT_STR("the resource was changed externally: see status.drift")};
}

static struct tt_condition ready_of(const struct resource_plan *plan)
{
    enum tt_drift_action drift = resource_judge(&plan->is);
    if (plan->is.is_unsure) {
        return (struct tt_condition){
            .type = "Ready",
            .status = "Unknown",
            .reason = "CreateUnconfirmed",
            .message = TT_STR(
                "it was to be made, and no answer came. Look whether it is there: if "
                "so, set spec.import to its ID, if not, spec.unconfirmedCreatePolicy to Create")};
    }
    if (!plan->is.has_succeeded) {
        return (struct tt_condition){.type = "Ready",
                                     .status = "False",
                                     .reason = plan->is.is_going ? "DeleteFailed" : "Failed",
                                     .message = plan->run.message};
    }
    if (drift == TT_DRIFT_TELL || drift == TT_DRIFT_LEAVE || plan->is_waiting) {
        return drifted(plan);
    }
    if (plan->is.pending == PENDING_REPLACE) {
        return needs_replacement(plan);
    }
    return (struct tt_condition){.type = "Ready",
                                 .status = "True",
                                 .reason = "Synced",
                                 .message = TT_STR("the resource matches the spec")};
}

/* Copies a field of the result to the status, or removes it. */
static bool tell_part(struct resource_plan *plan, const char *from, const char *to)
{
    yyjson_mut_doc *doc = plan->object.doc;
    yyjson_val *part = yyjson_obj_get(plan->run.result, from);
    if (part == NULL) {
        (void)tt_json_remove_path(plan->object.root, to); /* may be absent */
        return true;
    }
    return tt_json_set(doc, plan->object.root, to, yyjson_val_mut_copy(doc, part));
}

/* Writes the arguments derived from an imported resource to the spec, where the user can edit
 * them. */
static int write_arguments(struct resource_plan *plan, yyjson_val *taken, struct tt_err *err)
{
    yyjson_mut_doc *doc = plan->object.doc;
    return tt_json_set(doc, plan->object.root, "spec.arguments", yyjson_val_mut_copy(doc, taken))
               ? tt_pass_change(plan->pass, &plan->view, &plan->object, err)
               : TT_TOO_LARGE(err, "the resource status"); /* the update requeues it */
}

/* Writes status.drift with attribute names only, because values may be secret. A failed run changes
 * nothing. */
static bool tell_drift(struct resource_plan *plan)
{
    enum tt_drift_action action = resource_judge(&plan->is);
    struct tt_drift drift = {.doc = plan->object.doc};
    size_t i, n;
    yyjson_val *name, *changes = yyjson_obj_get(plan->run.result, "changes");
    bool is_drift = action != TT_DRIFT_NOTHING && action != TT_DRIFT_APPLY, ok = true;
    if (!plan->is.has_succeeded || is_data(plan)) {
        return true;
    }
    if (action == TT_DRIFT_NOTHING) {
        ok = tt_drift_note_applied(plan->pass, &plan->view, &plan->object, configuration_of(plan));
    }
    if (is_drift && (plan->is.pending == PENDING_CREATE || yyjson_arr_size(changes) == 0)) {
        ok = tt_drift_add(&drift, TT_STR("resource"), TT_STR("there"), TT_STR(""));
    }
    yyjson_arr_foreach(is_drift && drift.differences == NULL ? changes : NULL, i, n, name)
    {
        ok = ok && tt_drift_add(&drift, tt_json_str_of(name), TT_STR(""), TT_STR(""));
    }
    return ok && tt_drift_write(plan->pass, &plan->view, &plan->object, &drift);
}

static int tell(struct resource_plan *plan, struct tt_err *err)
{
    yyjson_mut_doc *doc = plan->object.doc;
    int64_t generation = tt_view_i64(&plan->view, "metadata.generation", 0);
    const struct tt_condition ready = ready_of(plan);
    bool ok = tt_json_set(doc, plan->object.root, "status.observedGeneration",
                          yyjson_mut_sint(doc, generation));
    if (ok && plan->run.result != NULL && yyjson_is_obj(plan->run.result)) {
        ok = tell_part(plan, "attributes", "status.attributes") &&
             tell_part(plan, "changes", "status.changes") &&
             tell_part(plan, "action", "status.pending");
    }
    ok = ok && note_import(plan) && tell_drift(plan) &&
         tt_pass_set_condition(plan->pass, &plan->view, &plan->object, &ready);
    tt_pass_requeue_after(plan->pass, left_ms(plan));
    return ok ? tt_pass_update_status(plan->pass, &plan->view, &plan->object, err)
              : TT_TOO_LARGE(err, "the resource status");
}

/* Reports a missing, disallowed or changed Provider. `creator` is from find_creator. */
static int tell_no_provider(struct resource_plan *plan, const struct tt_view *maker,
                            struct tt_err *err)
{
    bool is_there = plan->provider.item != NULL, is_made = maker->item != NULL;
    char *message =
        tt_arena_printf(plan->pass->arena,
                        is_made    ? "the Provider %.*s created this resource: specify that Provider, or import it into another object"
                        : is_there ? "the Provider %.*s does not allow this namespace"
                                   : "the Provider %.*s does not exist",
                        TT_STR_ARG(is_made ? maker->ref.name : resource_provider_name(plan)));
    const struct tt_condition ready = {.type = "Ready",
                                       .status = "False",
                                       .reason = "ProviderNotReady",
                                       .message = tt_str_c(message)};
    return message != NULL && tt_pass_set_condition(plan->pass, &plan->view, &plan->object, &ready)
               ? tt_pass_update_status(plan->pass, &plan->view, &plan->object, err)
               : TT_TOO_LARGE(err, "the resource status");
}

/* ---- reconciling ---- */

/* Acquires a repair slot if the change repairs drift. *ret_may is false if it must wait. */
static int take_turn(struct resource_plan *plan, bool *ret_may, struct tt_err *err)
{
    *ret_may = true;
    if (plan->is.last == RUN_DELETE || resource_judge(&plan->is) != TT_DRIFT_MEND) {
        return TT_OK;
    }
    int r = tt_drift_take_turn(plan->pass, &plan->view, &plan->object, drifted(plan).message,
                               ret_may, err);
    if (r == TT_OK && *ret_may) {
        return tell_drift(plan) ? TT_OK : TT_TOO_LARGE(err, "the resource status");
    }
    plan->is_waiting = r == TT_OK;
    return r;
}

/* Starts an apply or a delete, which may be the first half of a replacement. */
static int change(struct resource_plan *plan, const char *what, struct tt_err *err)
{
    bool may_change = false;
    int r = plan->is.is_going ? TT_OK : take_turn(plan, &may_change, err);
    if (r != TT_OK) {
        return r;
    }
    return may_change || plan->is.is_going ? run(plan, what, err) : tell(plan, err);
}

static int act(struct resource_plan *plan, struct tt_err *err)
{
    yyjson_val *taken = yyjson_obj_get(plan->run.result, "arguments");
    if (taken != NULL && !plan->is.is_going &&
        tt_json_get(plan->view.root, "spec.arguments") == NULL) {
        return write_arguments(plan, taken, err);
    }
    switch (resource_decide(&plan->is)) {
    case RESOURCE_LOOK:
        return run(plan, is_data(plan) ? "read" : "look", err);
    case RESOURCE_APPLY:
        return change(plan, "apply", err);
    case RESOURCE_DELETE:
        return change(plan, "delete", err);
    case RESOURCE_LET_GO: /* handled earlier: needs no provider */
    case RESOURCE_TELL:
        break;
    }
    return tell(plan, err);
}

/* Runs the actions that need the Provider, which must exist and allow this namespace. */
static int act_with_provider(struct resource_plan *plan, struct tt_err *err)
{
    yyjson_mut_val *provider = resource_provider(plan);
    struct tt_view maker;
    int r = find_maker(plan, &maker, err);
    if (r != TT_OK) {
        return r;
    }
    if (provider == NULL || maker.item != NULL ||
        (!plan->is.is_going && !resource_is_allowed(plan))) {
        return tell_no_provider(plan, &maker, err); /* a Provider change requeues this key */
    }
    plan->wish = resource_wish(plan, provider);
    if (plan->wish == NULL) {
        return TT_TOO_LARGE(err, "the resource status");
    }
    plan->is.is_same_wish = is_same_wish(plan);
    return act(plan, err);
}

static int plan_resource(struct resource_plan *plan, struct tt_err *err)
{
    if (plan->run.state == TT_EFFECT_OPEN) {
        return TT_OK; /* completion requeues this key */
    }
    judge(plan);
    bool is_held = tt_object_has_finalizer(&plan->object, TT_STR(FINALIZER));
    if (plan->is.is_going && !is_held) {
        return TT_OK; /* only other finalizers remain */
    }
    if (!is_held) {
        return tt_pass_add_finalizer(plan->pass, &plan->view, &plan->object, FINALIZER, err);
    }
    return resource_decide(&plan->is) == RESOURCE_LET_GO ? let_go(plan, err)
                                                         : act_with_provider(plan, err);
}

/* The key is "NAMESPACE/PLURAL/NAME". */
static int reconcile_resource(struct tt_controller *self, struct tt_pass *pass, struct tt_str key,
                              struct tt_err *err)
{
    struct resource_plan plan = {.pass = pass};
    struct tt_object_ref ref = {.group = TT_STR(TF_GROUP)};
    struct tt_str rest = key;
    (void)self;
    if (!tt_str_cut(&rest, '/', &ref.ns) || !tt_str_cut(&rest, '/', &ref.resource)) {
        return TT_OK;
    }
    ref.name = rest;
    int r = tt_pass_get(pass, &ref, &plan.view, err);
    if (r != TT_OK || plan.view.item == NULL) {
        return r;
    }
    r = tt_pass_edit(pass, &plan.view, &plan.object, err);
    r = r == TT_OK ? tt_effect_get(pass, &plan.view, TF_RUN, &plan.run, err) : r;
    const struct tt_object_ref provider = {.group = TT_STR("infra.tutti.dev"),
                                           .resource = TT_STR("providers"),
                                           .name = resource_provider_name(&plan)};
    r = r == TT_OK ? tt_pass_get(pass, &provider, &plan.provider, err) : r;
    return r == TT_OK ? plan_resource(&plan, err) : r;
}

/* ---- the controller ---- */

static struct resource_controller *self_of(struct tt_controller *base)
{
    return TT_CONTAINER_OF(base, struct resource_controller, base);
}

static void wake(void *ctx, struct tt_str key)
{
    tt_observe_add(ctx, key, 0);
}

static void resource_observe(struct tt_controller *base, const struct tt_change *change,
                             const struct tt_object_ref *ref, struct tt_observer *observer)
{
    struct tt_index *keys = self_of(base)->keys;
    TT_AUTO_BUF struct tt_buf key = {.ptr = NULL};
    if (tt_str_eq_c(ref->group, "infra.tutti.dev") && tt_str_eq_c(ref->resource, "providers")) {
        tt_index_each(keys, TT_STR(EVERYONE), wake, observer);
    } else if (tt_str_eq_c(ref->group, TF_GROUP)) {
        tt_buf_init(&key, 2 * TT_OBJECT_KEY_SIZE_MAX);
        tt_buf_printf(&key, "%.*s/%.*s/%.*s", TT_STR_ARG(ref->ns), TT_STR_ARG(ref->resource),
                      TT_STR_ARG(ref->name));
        (change->item != NULL ? tt_index_add : tt_index_remove)(keys, TT_STR(EVERYONE),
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
    tt_free(self_of(base));
}

static const struct tt_controller declaration = {
    .name = "terraform",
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
