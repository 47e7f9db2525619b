/* Preserves status.scaling when a client updates the status of a scaling target. */
#include "api/admission/deputy.h"
#include "api/admission/plugin.h"

static int keep_scaling(struct tt_admission *admission, struct tt_object *object,
                        const struct tt_object *old, struct tt_err *err)
{
    (void)admission;
    return admission_keep_field(object, old, "status.scaling", err);
}

/* Clients cannot write a Stack's status at all. */
const struct tt_admission_plugin admission_scaling_status_plugin = {
    .name = "ScalingStatus",
    .resources = {ADMISSION_RESOURCE("apps", "deployments"),
                  ADMISSION_RESOURCE("apps", "statefulsets"),
                  ADMISSION_RESOURCE("batch", "cronjobs"),
                  ADMISSION_RESOURCE("infra.tutti.dev", "servers"),
                  ADMISSION_RESOURCE("infra.tutti.dev", "serverpools")},
    .on_status_update = keep_scaling,
};
