/* Authorizes writes of WorkflowSchedules, records their authors, and fixes the time after which
 * ticks count, so that it does not depend on when the controller sees the write. Failure: 403 names
 * the missing permission. */
#include "api/admission/plugins/events/workflow_schedule.h"

#include "api/admission/deputy.h"
#include "api/admission/plugin.h"
#include "api/admission/plugins/events/subscription.h"
#include "base/clock.h"
#include "model/events/event.h"
#include "model/kinds/workflow/lookup.h"

int tt_authorize_workflow_schedule(struct tt_admission *admission, struct tt_str ns,
                                   yyjson_val *spec, struct tt_err *err)
{
    const struct tt_object_ref executions = {TT_STR(TT_WORKFLOW_GROUP), TT_STR("executions"), ns,
                                             TT_STR("")};
    if (admission->subject != NULL && tt_str_eq_c(tt_json_get_str(spec, "overlap"), "Replace") &&
        !admission_allows_verb(admission, "patch", &executions)) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "spec.overlap: permission to patch executions is required");
    }
    return tt_authorize_subscription(admission, ns, spec, err); /* the targets have its fields */
}

static int authorize(struct tt_admission *admission, const struct tt_object *schedule,
                     struct tt_err *err)
{
    yyjson_val *root = admission_freeze(admission, schedule->root);
    return root != NULL ? tt_authorize_workflow_schedule(admission, tt_object_namespace(schedule),
                                                         yyjson_obj_get(root, "spec"), err)
                        : TT_TOO_LARGE(err, "the request");
}

/* Sets status.processedTime to the present. */
static int restart(const struct tt_admission *admission, struct tt_object *schedule,
                   struct tt_err *err)
{
    char text[TT_TIME_TEXT_SIZE];
    struct tt_str now = tt_str(text, tt_time_format(admission->now_ms, text));
    return tt_json_set_str(schedule->doc, schedule->root, "status.processedTime", now)
               ? TT_OK
               : TT_TOO_LARGE(err, "the request");
}

static int schedule_create(struct tt_admission *admission, struct tt_object *schedule,
                           struct tt_err *err)
{
    int r = admission_authorize_author(admission, schedule, authorize, err);
    return r == TT_OK ? restart(admission, schedule, err) : r;
}

static int schedule_update(struct tt_admission *admission, struct tt_object *schedule,
                           const struct tt_object *old, struct tt_err *err)
{
    static const char *const fields[] = {"spec.cron", "spec.timeZone", "spec.every", "spec.at"};
    if (admission_keeps_author(admission, schedule, old)) {
        return TT_OK;
    }
    bool has_new_times = yyjson_mut_is_true(tt_json_mut_get(old->root, "spec.suspend"));
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        has_new_times |= !tt_str_eq(tt_json_mut_get_str(schedule->root, fields[i]),
                                    tt_json_mut_get_str(old->root, fields[i]));
    }
    /* This server's clock may be behind the leader's, which must not repeat a tick. */
    uint64_t processed_ms = 0;
    (void)tt_time_parse(tt_json_mut_get_str(old->root, "status.processedTime"), &processed_ms);
    int r = admission_authorize_author(admission, schedule, authorize, err);
    return r == TT_OK && has_new_times && admission->now_ms > processed_ms
               ? restart(admission, schedule, err)
               : r;
}

const struct tt_admission_plugin admission_workflow_schedule_plugin = {
    .name = "WorkflowSchedule",
    .resources = {ADMISSION_RESOURCE(TT_EVENTS_GROUP, "workflowschedules")},
    .on_create = schedule_create,
    .on_update = schedule_update,
};
