/* Pauses workflows whose identity lacks a permission (reconciler/engine/deputy.h).
 *
 * An execution authorizes each task that needs a permission when the task is about to start, with
 * its actual input, and waits while that is denied. A separate controller reports on a StateMachine
 * that its object tasks would be denied. */
#include "reconciler/engine/condition.h"
#include "reconciler/workflow/aws_task.h"
#include "reconciler/workflow/function.h"
#include "reconciler/workflow/put_events.h"
#include "reconciler/workflow/step.h"
#include "reconciler/workflow/workflow.h"

enum { RESYNC_MS = 30000 }; /* notices a revoked certificate, which is not an object */

static struct function_task function_of(yyjson_mut_val *task)
{
    return function_task_parse(tt_json_mut_get_str(task, "make.resource"),
                               tt_json_mut_get_str(task, "make.input.FunctionName"));
}

/* Authorizes the use of the Secret of the Function that serves a task, if there is one. */
static int authorize_function(const struct execution_step *step, yyjson_mut_val *task,
                              struct tt_admission *admission, struct tt_err *err)
{
    const struct function_task function = function_of(task);
    const struct tt_object_ref machines = {TT_STR(WORKFLOW_GROUP), TT_STR("statemachines"),
                                           step->view.ref.ns, TT_STR("")};
    struct tt_view endpoint;
    /* An identity that may create workflows may invoke the namespace's Functions (ADR 0895). */
    if (function.name.len == 0 || admission_allows_verb(admission, "create", &machines)) {
        return TT_OK;
    }
    int r = function_find_endpoint(step->pass, machines.ns, &function, &endpoint, err);
    if (r != TT_OK || endpoint.item == NULL) {
        return r;
    }
    const struct tt_object_ref secret = {TT_STR(""), TT_STR("secrets"), machines.ns,
                                         tt_view_str(&endpoint, "spec.secret")};
    return secret.name.len == 0 || admission_allows_verb(admission, "get", &secret)
               ? TT_OK
               : TT_FAIL(err, TT_EFORBIDDEN,
                         "calling the Function %.*s requires permission to get secrets \"%.*s\" "
                         "in %.*s",
                         TT_STR_ARG(endpoint.ref.name), TT_STR_ARG(secret.name),
                         TT_STR_ARG(secret.ns));
}

static int authorize(const struct execution_step *step, yyjson_mut_val *task,
                     struct tt_admission *admission, struct tt_err *err)
{
    struct tt_object_ref ref = executor_ref(step, task);
    if (executor_is_builtin(task)) {
        const struct tt_kind *kind = tt_pass_kind(step->pass, &ref);
        struct tt_str action = tt_json_mut_get_str(task, "do");
        if (kind == NULL) {
            return TT_OK; /* the task fails */
        }
        int r =
            tt_authorize_object_task(admission, ref.ns, kind, tt_str_eq_c(action, "delete"), err);
        return r == TT_OK && tt_str_eq_c(action, "run") /* it also deletes its object */
                   ? tt_authorize_object_task(admission, ref.ns, kind, true, err)
                   : r;
    }
    if (tt_str_eq_c(ref.resource, "executions")) {
        return admission_allows_verb(admission, "create", &ref)
                   ? TT_OK
                   : TT_FAIL(err, TT_EFORBIDDEN,
                             "its task requires permission to create executions in %.*s",
                             TT_STR_ARG(ref.ns));
    }
    int r = tt_authorize_connection(admission, ref.ns, tt_json_mut_get(task, "make.input"), err);
    return r == TT_OK ? authorize_function(step, task, admission, err) : r;
}

/* The result of tt_pass_identity. */
struct step_identity {
    struct tt_identity identity;
    int code;
    struct tt_err cause;
};

/* Finds the state machine's identity, like tt_pass_identity. Resolves it only once per pass,
 * because that can compare a large definition with every resource of a Stack. */
static int find_identity(struct execution_step *step, struct tt_identity *ret_identity,
                         struct tt_err *err)
{
    struct step_identity *found = step->identity;
    if (found == NULL) {
        found = step->identity = tt_arena_alloc(step->pass->arena, sizeof *found);
        if (found == NULL) {
            *ret_identity = (struct tt_identity){.deputy = NULL};
            return TT_TOO_LARGE(err, "the pass");
        }
        tt_err_init(&found->cause);
        found->code = tt_pass_identity(step->pass, step->rbac, step->view.ref.ns, step->source,
                                       &found->identity, &found->cause);
    }
    *ret_identity = found->identity;
    *err = found->cause;
    return found->code;
}

bool task_authorize(struct execution_step *step, yyjson_mut_val *task,
                    const struct tt_deputy **ret_deputy)
{
    *ret_deputy = NULL;
    if (!executor_is_builtin(task) && strcmp(executor_kind(task), "Execution") != 0 &&
        tt_json_mut_get(task, "make.input.Authentication") == NULL && !aws_is_task(task) &&
        !put_events_is_task(task) && function_of(task).name.len == 0) {
        return true;
    }
    struct tt_identity identity;
    struct tt_err cause;
    tt_err_init(&cause);
    int r = find_identity(step, &identity, &cause);
    if (r == TT_OK && identity.is_restricted) {
        r = authorize(step, task, &identity.admission, &cause);
    }
    if (r == TT_OK) {
        r = put_events_is_task(task) ? put_events_authorize(step, task, &identity, &cause)
                                     : aws_grant_accounts(step, task, &identity, &cause);
    }
    if (r != TT_OK) {
        step->paused = tt_pass_pause_with_advice(
            step->pass, &identity, &cause,
            "stop this execution, take over its StateMachine and start a new execution");
    }
    *ret_deputy = identity.deputy;
    return r == TT_OK;
}

/* ---- the condition of a StateMachine ---- */

struct pause_controller {
    struct tt_controller base; /* first member */
    struct tt_rbac *rbac;      /* owned; for tt_pass_identity */
};

/* Records since which revision the spec is unchanged, so that earlier executions still find it
 * after this status write (tt_workflow_spec_revision). */
static bool keep_spec_revision(const struct tt_view *view, struct tt_object *object)
{
    uint64_t since = tt_workflow_spec_revision(view->root, view->item->mod_revision);
    int64_t generation = tt_view_i64(view, "metadata.generation", 1);
    return tt_json_set(object->doc, object->root, "status.specGeneration",
                       yyjson_mut_sint(object->doc, generation)) &&
           tt_json_set(object->doc, object->root, "status.specRevision",
                       yyjson_mut_sint(object->doc, (int64_t)since));
}

static int reconcile_pause(struct tt_controller *base, struct tt_pass *pass,
                           const struct tt_view *view, struct tt_err *err)
{
    struct pause_controller *self = TT_CONTAINER_OF(base, struct pause_controller, base);
    struct tt_str definition = tt_view_str(view, "spec.definition");
    struct tt_identity identity = {0};
    struct tt_object object;
    struct tt_err cause;
    bool is_changed = false;
    int r = TT_OK;
    tt_err_init(&cause);
    if (tt_str_find_str(definition, TT_STR("object:")) >= 0) {
        tt_pass_requeue_after(pass, RESYNC_MS);
        r = tt_pass_identity(pass, &self->rbac, view->ref.ns, view->root, &identity, &cause);
        if (r == TT_OK && identity.is_restricted) {
            r = tt_authorize_definition(&identity.admission, view->ref.ns, definition, &cause);
        }
    }
    struct tt_str message = r == TT_OK ? TT_STR("") : tt_pass_pause(pass, &identity, &cause);
    r = tt_pass_edit_status(pass, view, &object, err);
    if (r == TT_OK && (!tt_pass_set_paused(pass, view, &object, message, &is_changed) ||
                       !keep_spec_revision(view, &object))) {
        return TT_TOO_LARGE(err, "the state machine's status");
    }
    return r == TT_OK && is_changed ? tt_pass_put_status(pass, view, &object, err) : r;
}

static void pause_free(struct tt_controller *base)
{
    struct pause_controller *self = TT_CONTAINER_OF(base, struct pause_controller, base);
    tt_rbac_unref(self->rbac);
    tt_free(self);
}

static const struct tt_controller declaration = {
    .name = "machine-pause",
    .component = "workflow-controller",
    .resource = {.group = WORKFLOW_GROUP, .plural = "statemachines"},
    .watches = {TT_WATCH_REVOCATIONS},
    .reconcile_object = reconcile_pause,
    .free = pause_free,
};

struct tt_controller *tt_machine_pause_controller_new(void)
{
    struct pause_controller *self = TT_NEW(struct pause_controller);
    tt_controller_init(&self->base, &declaration);
    return &self->base;
}
