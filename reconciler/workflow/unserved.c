/* Reports on an Execution that one of its Tasks has not been claimed. A Task that is claimed soon
 * after its creation causes no write. */
#include "model/integration/unserved.h"

#include "reconciler/engine/condition.h"
#include "reconciler/workflow/aws_task.h"

enum {
    GRACE_MS = 4000, /* from creationTimestamp, which is rounded down to seconds */
    NAME_SIZE_MAX = 200,
};
#define CONDITION "TaskUnserved"

void unserved_examine(struct execution_step *step, const struct tt_view *task)
{
    struct tt_pass *pass = step->pass;
    uint64_t created_ms = 0;
    if (step->unserved_reason != NULL || task->item == NULL ||
        !tt_str_eq_c(task->ref.resource, "tasks") || tt_view_str(task, "status.phase").len > 0 ||
        !tt_time_parse(tt_view_str(task, "metadata.creationTimestamp"), &created_ms)) {
        return;
    }
    struct tt_str resource = tt_view_str(task, "spec.resource");
    if (tt_str_eq_c(resource, "arn:aws:states:::states:startExecution.waitForTaskToken")) {
        return; /* the Task only holds the token of a child execution */
    }
    if (pass->now_ms < created_ms + GRACE_MS) {
        tt_pass_requeue_after(pass, created_ms + GRACE_MS - pass->now_ms);
        return;
    }
    const struct tt_task_scope scope = {pass->arena, pass->version, task->ref.ns};
    struct tt_unserved found =
        tt_task_unserved(&scope, resource, tt_json_get(task->root, "spec.input"));
    if (found.reason == NULL && aws_lacks_grant(pass, task)) {
        found = (struct tt_unserved){
            "Forbidden", TT_STR("the task was created without permission to use an AWSAccount; "
                                "grant it, then stop and redrive the execution")};
    } else if (found.reason == NULL) {
        found = (struct tt_unserved){"NoWorker", TT_STR("start a worker for that resource")};
    }
    step->unserved_reason = found.reason;
    step->unserved = tt_str_c(tt_arena_printf(
        pass->arena, "state \"%.*s\" is waiting, because nothing has claimed its task %.*s: %.*s",
        TT_STR_ARG(tt_utf8_head(tt_view_str(task, "spec.state"), NAME_SIZE_MAX)),
        TT_STR_ARG(tt_utf8_head(resource, NAME_SIZE_MAX)), TT_STR_ARG(found.message)));
}

bool unserved_report(struct execution_step *step)
{
    struct tt_str message = step->now.status == TT_ASL_RUNNING ? step->unserved : TT_STR("");
    const struct tt_condition condition = {CONDITION, "True", step->unserved_reason, message};
    if (tt_str_eq(message, tt_json_get_str(tt_view_condition(&step->view, CONDITION), "message"))) {
        return true;
    }
    step->has_stepped = true;
    if (message.len == 0) {
        tt_object_remove_condition(&step->object, CONDITION);
        return true;
    }
    tt_pass_event(step->pass, &step->view, TT_EVENT_WARNING, CONDITION, "%.*s",
                  TT_STR_ARG(message));
    return tt_object_set_condition(&step->object, &condition, step->pass->now_ms, false);
}
