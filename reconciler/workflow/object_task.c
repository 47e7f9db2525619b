/* Tasks that create, update or delete an API object in the execution's namespace:
 *
 *   object:create   creates the object in Parameters; it must not exist
 *   object:apply    creates the object or merges into the existing one
 *   object:delete   deletes the object
 *   object:run      creates a Job or Software that the execution owns, and waits for its end
 *   with .sync      waits until the object is ready (model/object/ready.h) or deleted; a
 *                   failed Job fails the state
 *
 * Each task is authorized for the state machine's identity before it is executed (pause.c). A
 * rejected write fails the task and is not retried automatically. */
#include "api/admission/deputy.h"
#include "lib/json/build.h"
#include "model/crd/conversion.h"
#include "model/kinds/workflow/resource.h"
#include "model/object/ready.h"
#include "model/object/ready_text.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/pass_convert.h"
#include "reconciler/engine/pass_derive.h"
#include "reconciler/workflow/step.h"

enum { POLL_MS = 500, NAME_KEPT = 36 };

static const struct tt_kind *kind_of(const struct execution_step *step, yyjson_mut_val *task)
{
    return tt_kinds_kind(step->pass->kinds, tt_json_mut_get_str(task, "apiVersion"),
                         tt_json_mut_get_str(task, "of"));
}

struct tt_object_ref object_task_ref(const struct execution_step *step, yyjson_mut_val *task)
{
    const struct tt_kind *kind = kind_of(step, task);
    return (struct tt_object_ref){.group =
                                      kind != NULL ? tt_kind_stored(kind)->group : TT_STR("none"),
                                  .resource = kind != NULL ? kind->plural : TT_STR("none"),
                                  .ns = step->view.ref.ns,
                                  .name = tt_json_mut_get_str(task, "name")};
}

static bool is_run(yyjson_mut_val *task)
{
    return tt_str_eq_c(tt_json_mut_get_str(task, "do"), "run");
}

static bool is_software(const struct tt_kind *kind)
{
    return kind != NULL && tt_str_eq_c(kind->group, "infra.tutti.dev") &&
           tt_str_eq_c(kind->kind, "Software");
}

/* Returns the start of the execution's name, up to any dot, because a Job's name is a label. */
static struct tt_str name_head(const struct execution_step *step)
{
    struct tt_str head = tt_str_head(step->view.ref.name, NAME_KEPT);
    ptrdiff_t dot = tt_str_find(head, '.');
    return dot < 0 ? head : tt_str_head(head, (size_t)dot);
}

/* Returns the object's name. That of object:run defaults to one that is unique to the attempt. */
static struct tt_str name_of(const struct execution_step *step, const struct tt_asl_task *task)
{
    struct tt_str name = tt_json_mut_get_str(task->input, "metadata.name");
    if (name.len > 0 || !tt_str_eq_c(tt_object_task_action(task->resource), "run")) {
        return name;
    }
    const char *unique = tt_arena_printf(
        step->pass->arena, "%.*s-%.*s-%llu", TT_STR_ARG(name_head(step)),
        TT_STR_ARG(tt_str_head(tt_view_uid(&step->view), 8)), (unsigned long long)task->number);
    return tt_str_c(unique != NULL ? unique : "");
}

yyjson_mut_val *object_task_record(const struct execution_step *step,
                                   const struct tt_asl_task *task)
{
    yyjson_mut_doc *doc = step->object.doc;
    bool is_sync = tt_str_ends(task->resource, TT_STR(".sync"));
    return TT_JSON_BUILD(doc,
                         "{number: %, kind: %, name: %, apiVersion: %, of: %, do: %, sync: %?, "
                         "make: %}",
                         TT_IN((int64_t)task->number), TT_IN("Object"), TT_IN(name_of(step, task)),
                         TT_IN(tt_json_mut_get_str(task->input, "apiVersion")),
                         TT_IN(tt_json_mut_get_str(task->input, "kind")),
                         TT_IN(tt_object_task_action(task->resource)),
                         TT_IN(is_sync ? ".sync" : ""), TT_IN(tt_json_copy(doc, task->input)));
}

/* ---- executing ---- */

/* Creates the task's object. tutti's kinds get a derived uid, because providers and the recipients
 * of tasks recognize a repeated request by it. Nodes expect that a pod's uid is never reused. */
static int create(const struct execution_step *step, const struct tt_kind *kind,
                  yyjson_mut_val *task, struct tt_err *err)
{
    yyjson_mut_val *desired = tt_json_member(task, TT_STR("make"));
    yyjson_mut_doc *doc = tt_json_new(step->pass->arena);
    yyjson_mut_val *root = doc != NULL ? tt_json_copy(doc, desired) : NULL;
    if (root == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the object is too large");
    }
    yyjson_mut_doc_set_root(doc, root);
    if (!tt_str_ends(kind->group, TT_STR(".tutti.dev"))) {
        return tt_pass_create(step->pass, kind, step->view.ref.ns, doc, err);
    }
    TT_AUTO_BUF struct tt_buf seed;
    tt_buf_init(&seed, 2 * TT_OBJECT_SIZE_MAX);
    tt_buf_printf(&seed, "%.*s\nobject %lld\n", TT_STR_ARG(tt_view_uid(&step->view)),
                  (long long)tt_json_mut_get_i64(task, "number", 0));
    tt_json_mut_write(&seed, desired);
    return tt_buf_ok(&seed) ? tt_pass_create_derived(step->pass, kind, step->view.ref.ns, doc,
                                                     tt_buf_view(&seed), err)
                            : TT_FAIL(err, TT_ETOOLARGE, "the object is too large");
}

static int update(const struct execution_step *step, const struct tt_view *view,
                  const struct tt_kind *kind, yyjson_mut_val *desired, struct tt_err *err)
{
    struct tt_object object;
    struct tt_issues issues;
    TT_AUTO_BUF struct tt_buf patch;
    tt_buf_init(&patch, TT_OBJECT_SIZE_MAX);
    tt_json_mut_write(&patch, desired);
    tt_issues_init(&issues, step->pass->arena);
    int r = tt_pass_edit_as(step->pass, view, kind, &object, err);
    if (r == TT_OK) {
        r = tt_object_patch(&object, TT_PATCH_MERGE_JSON, tt_buf_view(&patch), TT_FIELDS_STRICT,
                            &issues, err);
    }
    return r == TT_OK ? tt_pass_apply(step->pass, view, &object, desired, err) : r;
}

static int delete_object(const struct execution_step *step, const struct tt_view *view,
                         struct tt_err *err)
{
    int r = tt_pass_check_protection(step->pass, view, err);
    if (r == TT_OK) {
        r = tt_pass_check_delete(step->pass, &view->ref, err);
    }
    if (r == TT_OK) {
        r = tt_pass_review_delete(step->pass, view, step->pass->deputy, err);
    }
    return r == TT_OK ? tt_pass_delete(step->pass, view, -1, err) : r;
}

/* Creates the object of an object:run task, with the execution as its owner. */
static int start_run(const struct execution_step *step, const struct tt_kind *kind,
                     const struct tt_view *view, yyjson_mut_val *task, struct tt_err *err)
{
    yyjson_mut_doc *doc = step->object.doc;
    yyjson_mut_val *desired = tt_json_member(task, TT_STR("make"));
    struct tt_str name = tt_json_mut_get_str(task, "name");
    if (!is_software(kind) && !tt_kind_runs_to_completion(kind->group, kind->kind)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "a %.*s does not run to completion: use a Job or Software with object:run",
                       TT_STR_ARG(kind->kind));
    }
    if (view->item != NULL) {
        return TT_FAIL(err, TT_EEXISTS, "%.*s \"%.*s\" already exists", TT_STR_ARG(kind->plural),
                       TT_STR_ARG(name));
    }
    yyjson_mut_val *owners = TT_JSON_BUILD(
        doc, "[{apiVersion: %, kind: %, name: %, uid: %, controller: true}]", TT_IN(WORKFLOW_API),
        TT_IN("Execution"), TT_IN(step->view.ref.name), TT_IN(tt_view_uid(&step->view)));
    if (!tt_json_set_str(doc, desired, "metadata.name", name) ||
        !tt_json_set(doc, desired, "metadata.ownerReferences", owners)) {
        return TT_FAIL(err, TT_EBADREQUEST, "metadata must be an object");
    }
    return create(step, kind, task, err);
}

static int execute(const struct execution_step *step, yyjson_mut_val *task, struct tt_err *err)
{
    const struct tt_object_ref ref = object_task_ref(step, task);
    const struct tt_kind *kind = kind_of(step, task);
    yyjson_mut_val *desired = tt_json_member(task, TT_STR("make"));
    struct tt_view view;
    if (kind == NULL || ref.name.len == 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "the kind is unknown or metadata.name is missing");
    }
    /* The task was authorized in the execution's namespace only. Admission does not check the
     * definition of a StateMachine that a Stack writes for a ServiceAccount. */
    if (!kind->namespaced) {
        return TT_FAIL(err, TT_EFORBIDDEN, "workflows cannot manage %.*s: it is not namespaced",
                       TT_STR_ARG(kind->kind));
    }
    /* This pass already writes it. */
    if (tt_str_eq_c(ref.group, WORKFLOW_GROUP) && tt_str_eq_c(ref.resource, "executions") &&
        tt_str_eq(ref.name, step->view.ref.name)) {
        return TT_FAIL(err, TT_EBADREQUEST, "an execution cannot modify or delete itself");
    }
    (void)tt_json_remove_path(desired, "metadata.namespace"); /* always the execution's namespace */
    int r = tt_pass_get(step->pass, &ref, &view, err);
    if (r != TT_OK) {
        return r;
    }
    if (is_run(task)) {
        return start_run(step, kind, &view, task, err);
    }
    if (tt_str_eq_c(tt_json_mut_get_str(task, "do"), "delete")) {
        return view.item != NULL ? delete_object(step, &view, err) : TT_OK;
    }
    if (view.item != NULL && tt_str_eq_c(tt_json_mut_get_str(task, "do"), "create")) {
        return TT_FAIL(err, TT_EEXISTS, "%.*s \"%.*s\" already exists", TT_STR_ARG(ref.resource),
                       TT_STR_ARG(ref.name));
    }
    return view.item == NULL ? create(step, kind, task, err)
                             : update(step, &view, kind, desired, err);
}

/* The next pass reads the outcome. */
int object_task_execute(struct execution_step *step, yyjson_mut_val *task, struct tt_err *err)
{
    struct tt_err why;
    tt_err_init(&why);
    size_t failure_count = tt_arena_failure_count(step->pass->arena);
    int r = step->oversized_task > 0
                ? TT_FAIL(&why, TT_ETOOLARGE, "the task exceeds the memory limit")
                : execute(step, task, &why);
    if (tt_arena_failure_count(step->pass->arena) > failure_count) {
        step->oversized_task = (uint64_t)tt_json_mut_get_i64(task, "number", 0);
        return TT_TOO_LARGE(err, "the object task");
    }
    if (r == TT_EBUSY) {
        *err = why;
        return r;
    }
    bool ok = r == TT_OK || tt_json_put_str(step->object.doc, task, TT_STR("failed"),
                                            tt_str_c(tt_err_cause(&why)));
    (void)tt_json_remove(task, TT_STR("make")); /* known to exist */
    step->is_unfinished = true;
    return ok ? TT_OK
              : TT_FAIL(err, TT_ETOOLARGE, "record the execution's tasks: memory limit exceeded");
}

/* ---- results ---- */

static bool poll_later(const struct execution_step *step)
{
    uint64_t soon = step->pass->requeue_after_ms;
    step->pass->requeue_after_ms = soon == 0 || soon > POLL_MS ? POLL_MS : soon;
    return false;
}

/* Reports whether the object is ready or has failed. Sets *ret_failure only if it has failed. */
static bool is_settled(const struct execution_step *step, yyjson_mut_val *task,
                       const struct tt_view *view, struct tt_str *ret_failure)
{
    char missing[TT_MISSING_SIZE];
    const struct tt_kind *kind = kind_of(step, task);
    if (kind == NULL || tt_object_is_ready(kind->group, kind->kind, view->root, missing)) {
        return kind != NULL;
    }
    yyjson_val *ready = tt_view_condition(view, "Ready");
    if (is_run(task) && tt_str_eq_c(tt_json_get_str(ready, "reason"), "InstallFailed")) {
        const char *text = tt_arena_printf(step->pass->arena, "%s\n%.*s", missing,
                                           TT_STR_ARG(tt_view_str(view, "status.output")));
        *ret_failure = tt_str_c(text != NULL ? text : "the playbook has failed");
        return true;
    }
    if (!tt_object_has_failed(kind->group, kind->kind, view->root)) {
        return false;
    }
    struct tt_str rest = tt_missing_rest(view->root, missing);
    const char *text = tt_arena_printf(step->pass->arena, "%s%.*s", missing, TT_STR_ARG(rest));
    *ret_failure = text != NULL ? tt_str_c(text) : TT_STR("the object has failed");
    return true;
}

/* Returns the object as the task's result, which the history stores unencrypted and shows to every
 * reader of the execution. For a kind that may contain Secrets, this omits the spec and the
 * annotations, which hold a copy of it. */
static struct tt_str result_of(const struct execution_step *step, const struct tt_kind *kind,
                               const struct tt_view *view)
{
    if (kind != NULL && !tt_kind_is_sealed(kind)) {
        yyjson_val *root = tt_versions_view(kind, step->pass->arena, view->root);
        return step_json(step, root != NULL ? root : view->root); /* may need a webhook */
    }
    yyjson_alc alc;
    tt_json_alc(step->pass->arena, &alc);
    yyjson_mut_val *summary = TT_JSON_BUILD(
        step->object.doc,
        "{apiVersion: %, kind: %, metadata: {name: %, namespace: %, uid: %, generation: %, "
        "labels: %?}, status: {observedGeneration: %?, progress: %?, outputs: %?}}",
        TT_IN(tt_view_str(view, "apiVersion")), TT_IN(tt_view_str(view, "kind")),
        TT_IN(view->ref.name), TT_IN(view->ref.ns), TT_IN(tt_view_uid(view)),
        TT_IN(tt_view_i64(view, "metadata.generation", 0)),
        TT_IN(tt_json_get(view->root, "metadata.labels")),
        TT_IN(tt_view_i64(view, "status.observedGeneration", 0)),
        TT_IN(tt_view_str(view, "status.progress")),
        TT_IN(tt_json_get(view->root, "status.outputs")));
    return step_json(step, yyjson_doc_get_root(yyjson_mut_val_imut_copy(summary, &alc)));
}

bool object_task_poll(const struct execution_step *step, yyjson_mut_val *task,
                      const struct tt_view *view, struct tt_asl_signal *signal)
{
    struct tt_str failed = tt_json_mut_get_str(task, "failed");
    bool is_delete = tt_str_eq_c(tt_json_mut_get_str(task, "do"), "delete");
    bool is_sync = tt_json_mut_get_str(task, "sync").len > 0 || is_run(task);
    if (failed.len == 0 && view->item == NULL && !is_delete) {
        failed = TT_STR("the object was deleted before the task finished");
    }
    if (failed.len == 0 && is_sync &&
        (is_delete ? view->item != NULL : !is_settled(step, task, view, &failed))) {
        return poll_later(step);
    }
    if (failed.len > 0) {
        signal->kind = TT_ASL_TASK_FAILED;
        signal->error = TT_STR("States.TaskFailed");
        signal->cause = failed;
        return true;
    }
    signal->kind = TT_ASL_TASK_SUCCEEDED;
    signal->output =
        is_delete || view->root == NULL ? TT_STR("{}") : result_of(step, kind_of(step, task), view);
    return true;
}

int object_task_end(const struct execution_step *step, yyjson_mut_val *task,
                    const struct tt_view *view, struct tt_err *err)
{
    struct tt_str kind, name, uid, failure;
    bool is_own = is_run(task) && tt_json_member(task, TT_STR("failed")) == NULL &&
                  tt_view_controller(view, &kind, &name, &uid) &&
                  tt_str_eq(uid, tt_view_uid(&step->view));
    /* A finished Job keeps its logs. Software would run its playbook again. */
    if (!is_own || (!is_software(kind_of(step, task)) && is_settled(step, task, view, &failure)) ||
        tt_pass_check_protection(step->pass, view, NULL) != TT_OK) {
        return TT_OK;
    }
    return tt_pass_delete(step->pass, view, -1, err);
}
