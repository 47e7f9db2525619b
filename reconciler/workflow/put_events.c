/* The built-in worker for events:putEvents tasks (ADR 0460).
 *
 * The execution authorizes the Topics and records spec.publisher, which is immutable like the
 * input. The events then commit together with the Task's phase, so they are published exactly once.
 * Their IDs are derived from the Task's uid, which a restore preserves.
 * An entry that fails, also because its Topic is missing or full, fails the task. */
#include "reconciler/workflow/put_events.h"

#include "api/admission/plugins/events/put_events.h"
#include "base/hash.h"
#include "lib/json/build.h"
#include "model/events/put_events.h"
#include "reconciler/engine/engine.h"
#include "reconciler/engine/streams/publish.h"
#include "reconciler/workflow/workflow.h"

#define RESOURCE "arn:aws:states:::events:putEvents"
#define CALLBACK RESOURCE ".waitForTaskToken"

bool put_events_is_task(yyjson_mut_val *task)
{
    struct tt_str resource = tt_json_mut_get_str(task, "make.resource");
    return tt_str_eq_c(resource, RESOURCE) || tt_str_eq_c(resource, CALLBACK);
}

static int64_t hops_in(const struct tt_view *execution)
{
    yyjson_val *annotations = tt_json_get(execution->root, "metadata.annotations");
    struct tt_str text = tt_json_str_of(yyjson_obj_get(annotations, TT_EVENT_HOPS_ANNOTATION));
    int64_t hops = 0;
    return tt_str_to_i64(text, &hops) && hops > 0 && hops <= INT32_MAX ? hops : 0;
}

/* Returns the hop count of the event that started the execution or its root, or 0. */
static int64_t hops_of(const struct execution_step *step)
{
    struct tt_object_ref ref = step->view.ref;
    struct tt_view root;
    ref.name = step_root_name(&step->view);
    return hops_in(&step->view) > 0 || tt_pass_get(step->pass, &ref, &root, NULL) != TT_OK
               ? hops_in(&step->view)
               : hops_in(&root);
}

bool put_events_inherit_hops(const struct execution_step *step, yyjson_mut_doc *doc,
                             yyjson_mut_val *child)
{
    int64_t hops = hops_of(step);
    if (hops == 0) {
        return true;
    }
    char digits[TT_U64_DIGITS_MAX];
    struct tt_str text = tt_str(digits, tt_u64_digits((uint64_t)hops, digits));
    yyjson_mut_val *annotations = yyjson_mut_obj(doc);
    return tt_json_put_str(doc, annotations, TT_STR(TT_EVENT_HOPS_ANNOTATION), text) &&
           tt_json_set(doc, child, "metadata.annotations", annotations);
}

int put_events_authorize(const struct execution_step *step, yyjson_mut_val *task,
                         struct tt_identity *identity, struct tt_err *err)
{
    yyjson_mut_doc *doc = step->object.doc;
    int r = identity->is_restricted
                ? tt_authorize_put_events(&identity->admission, step->view.ref.ns,
                                          tt_json_mut_get(task, "make.input"), err)
                : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    const struct tt_asl_execution_info info = tt_journal_context(&step->object, step->source);
    struct tt_str user = identity->deputy != NULL ? identity->deputy->subject.user : TT_STR("");
    yyjson_mut_val *publisher =
        TT_JSON_BUILD(doc, "{user: %?, hops: %?, resources: [%, %]}", TT_IN(user),
                      TT_IN(hops_of(step)), TT_IN(info.machine_id), TT_IN(info.id));
    return publisher != NULL && tt_json_set(doc, task, "make.publisher", publisher)
               ? TT_OK
               : TT_TOO_LARGE(err, "the task list");
}

/* ---- the Task ---- */

/* Adds the current batch to the pass, or fails its entries. */
static void publish_batch(struct tt_pass *pass, const struct tt_view *task,
                          struct tt_put_events *put)
{
    struct tt_topic topic;
    struct tt_err cause;
    TT_AUTO_BUF struct tt_buf records;
    tt_buf_init(&records, TT_STREAM_APPEND_SIZE_MAX);
    tt_err_init(&cause);
    int r = tt_topic_find(pass->version, task->ref.ns, put->topic, &topic, &cause);
    for (size_t i = 0; r == TT_OK && i < put->count; i++) {
        if (tt_put_events_in_batch(put, &put->entries[i])) {
            r = tt_event_encode_derived(&records, put->entries[i].event,
                                        tt_view_str(task, "spec.publisher.user"), &cause);
        }
    }
    if (r == TT_OK) {
        r = tt_pass_publish(pass, &topic, tt_buf_view(&records), &cause);
    }
    if (r != TT_OK) {
        tt_put_events_fail(put,
                           r == TT_ENOTFOUND      ? "ResourceNotFoundException"
                           : r == TT_EUNAVAILABLE ? "ThrottlingException"
                                                  : "InternalFailure",
                           tt_str_c(tt_err_cause(&cause)));
    }
}

static yyjson_mut_val *failure(yyjson_mut_doc *doc, const char *error, struct tt_str cause)
{
    return TT_JSON_BUILD(doc, "{phase: %, error: %, cause: %}", TT_IN("Failed"), TT_IN(error),
                         TT_IN(cause));
}

/* Publishes the entries, and returns the Task's status, or NULL if the arena is full. */
static yyjson_mut_val *run(struct tt_pass *pass, const struct tt_view *task, yyjson_mut_doc *doc)
{
    struct tt_put_events put = {.arena = pass->arena,
                                .doc = doc,
                                .now_ms = pass->now_ms,
                                .seed = tt_fnv1a_str(TT_FNV_OFFSET_BASIS, tt_view_uid(task)),
                                .hops = tt_view_i64(task, "spec.publisher.hops", 0),
                                .resources = tt_json_get(task->root, "spec.publisher.resources"),
                                .accepts_values = true};
    struct tt_err cause;
    tt_err_init(&cause);
    if (tt_put_events_parse(&put, tt_json_get(task->root, "spec.input"), &cause) != TT_OK) {
        return failure(doc, "EventBridge.AmazonEventBridgeException",
                       tt_str_c(tt_err_cause(&cause)));
    }
    while (tt_put_events_next(&put)) {
        publish_batch(pass, task, &put);
    }
    yyjson_mut_val *response = tt_put_events_response(&put);
    if (tt_json_mut_get_i64(response, "FailedEntryCount", 0) > 0) {
        TT_AUTO_BUF struct tt_buf text;
        tt_buf_init(&text, TT_EVENT_SIZE_MAX);
        tt_json_mut_write(&text, response);
        return failure(doc, "EventBridge.FailedEntry", tt_buf_view(&text));
    }
    return tt_str_eq_c(tt_view_str(task, "spec.resource"), CALLBACK)
               ? TT_JSON_BUILD(doc, "{phase: %, submission: %}", TT_IN("Running"), TT_IN(response))
               : TT_JSON_BUILD(doc, "{phase: %, output: %}", TT_IN("Succeeded"), TT_IN(response));
}

static int reconcile_put(struct tt_controller *self, struct tt_pass *pass,
                         const struct tt_view *view, struct tt_err *err)
{
    struct tt_object object;
    (void)self; /* has no state */
    if (tt_json_get(view->root, "spec.publisher") == NULL ||
        tt_view_str(view, "status.phase").len > 0) {
        return TT_OK;
    }
    int r = tt_pass_edit_status(pass, view, &object, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *status = run(pass, view, object.doc);
    r = status != NULL && tt_json_set(object.doc, object.root, "status", status)
            ? tt_pass_put_status(pass, view, &object, err)
            : TT_TOO_LARGE(err, "the task status");
    if (r != TT_OK) {
        tt_pass_truncate(pass, 0); /* the events must not commit without the phase */
    }
    return r;
}

static bool may_publish(const struct tt_change *change, const struct tt_object_ref *ref,
                        struct tt_observer *observer)
{
    (void)ref; /* always a Task */
    return change->item != NULL && tt_observe_contains(observer, change->item, "\"publisher\"");
}

static const struct tt_controller declaration = {
    .name = "put-events",
    .is_pausable = true,
    .component = "workflow-controller",
    .resource = {.group = WORKFLOW_GROUP, .plural = "tasks", .predicate = may_publish},
    .reconcile_object = reconcile_put,
};

struct tt_controller *tt_put_events_controller_new(void)
{
    return tt_controller_new(&declaration);
}
