/* The servers publish the events of any Task that has spec.publisher, including one that a user
 * creates without a workflow. Its writer must therefore be that publisher and be allowed to
 * publish. Failure: 403. */
#include "api/admission/plugins/events/put_events.h"

#include "api/admission/deputy.h"
#include "api/admission/plugin.h"
#include "api/admission/plugins/events/subscription.h"
#include "model/events/put_events.h"
#include "model/kinds/workflow/lookup.h"

int tt_authorize_put_events(struct tt_admission *admission, struct tt_str ns, yyjson_mut_val *input,
                            struct tt_err *err)
{
    yyjson_mut_val *given = tt_json_mut_get(input, "Entries");
    yyjson_val *entries = given != NULL ? admission_freeze(admission, given) : NULL;
    if (given != NULL && entries == NULL) {
        return TT_TOO_LARGE(err, "the task");
    }
    /* A task with more entries fails without publishing. */
    for (size_t i = 0; i < yyjson_arr_size(entries) && i < TT_PUT_ENTRIES_MAX; i++) {
        char name[TT_PUT_TOPIC_SIZE];
        struct tt_str topic = tt_put_entry_topic(yyjson_arr_get(entries, i), name);
        int r = topic.len > 0 ? tt_authorize_publish(admission, ns, topic, err) : TT_OK;
        if (r != TT_OK) {
            return r;
        }
    }
    return TT_OK;
}

static int authorize(struct tt_admission *admission, const struct tt_object *task,
                     struct tt_err *err)
{
    if (admission->subject == NULL) {
        return TT_OK;
    }
    if (!tt_str_eq(tt_json_mut_get_str(task->root, "spec.publisher.user"),
                   admission->subject->user)) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "spec.publisher.user must be the user who creates the Task");
    }
    return tt_authorize_put_events(admission, tt_object_namespace(task),
                                   tt_json_mut_get(task->root, "spec.input"), err);
}

static int task_create(struct tt_admission *admission, struct tt_object *task, struct tt_err *err)
{
    return tt_json_mut_get(task->root, "spec.publisher") != NULL
               ? admission_authorize_deputy(admission, task, authorize, err)
               : TT_OK;
}

/* Rejects the removal of the phase, which would publish the events again with the same IDs. The
 * executions that they start would then reuse their uids (ADR 0627). */
static int task_status(struct tt_admission *admission, struct tt_object *task,
                       const struct tt_object *old, struct tt_err *err)
{
    bool is_reset = tt_json_mut_get(old->root, "spec.publisher") != NULL &&
                    tt_json_mut_get_text(old->root, "status.phase").len > 0 &&
                    tt_json_mut_get_text(task->root, "status.phase").len == 0;
    return is_reset ? TT_FAIL(err, TT_EFORBIDDEN, "%s has published its events: keep status.phase",
                              admission_title(task, admission->arena))
                    : TT_OK;
}

const struct tt_admission_plugin admission_put_events_plugin = {
    .name = "PutEvents",
    .resources = {ADMISSION_RESOURCE(TT_WORKFLOW_GROUP, "tasks")},
    .on_create = task_create,
    .on_status_update = task_status,
};
