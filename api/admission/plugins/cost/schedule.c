/* Authorizes writes of Schedules and Budgets, and records their authors. Failure: 403 names the
 * missing permission. */
#include "api/admission/deputy.h"
#include "api/admission/plugin.h"
#include "api/admission/plugins/cost/scaling.h"

static int authorize_schedule(struct tt_admission *admission, const struct tt_object *object,
                              struct tt_err *err)
{
    yyjson_mut_val *spec = yyjson_mut_obj_get(object->root, "spec");
    const struct tt_object_ref reports = {TT_STR(TT_COST_GROUP), TT_STR("costreports"),
                                          tt_object_namespace(object), TT_STR("")};
    if (tt_str_eq_c(object->kind->kind, "Budget") && admission->subject != NULL &&
        !admission_allows_verb(admission, "get", &reports)) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "a Budget shows spending, which requires permission to get "
                       "costreports.cost.tutti.dev in %.*s",
                       TT_STR_ARG(reports.ns));
    }
    yyjson_val *frozen = spec != NULL ? admission_freeze(admission, spec) : NULL;
    return spec != NULL && frozen == NULL
               ? TT_TOO_LARGE(err, "the request")
               : tt_authorize_schedule(admission, tt_object_namespace(object), frozen, err);
}

static int schedule_create(struct tt_admission *admission, struct tt_object *schedule,
                           struct tt_err *err)
{
    return admission_authorize_author(admission, schedule, authorize_schedule, err);
}

static int schedule_update(struct tt_admission *admission, struct tt_object *schedule,
                           const struct tt_object *old, struct tt_err *err)
{
    return admission_keeps_author(admission, schedule, old)
               ? TT_OK
               : schedule_create(admission, schedule, err);
}

const struct tt_admission_plugin admission_schedule_plugin = {
    .name = "Schedule",
    .resources = {ADMISSION_RESOURCE(TT_COST_GROUP, "schedules"),
                  ADMISSION_RESOURCE(TT_COST_GROUP, "budgets") /* has the same targets */},
    .on_create = schedule_create,
    .on_update = schedule_update,
};
