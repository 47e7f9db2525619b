/* Records the author of a HorizontalPodAutoscaler or MetricSource, whose permissions its controller
 * uses. The controller checks them each time it acts; an autoscaler's target may not exist yet. */
#include "api/admission/deputy.h"
#include "api/admission/plugin.h"

static int autoscaler_update(struct tt_admission *admission, struct tt_object *object,
                             const struct tt_object *old, struct tt_err *err)
{
    /* autoscaling/v1 keeps a part of the spec in annotations. */
    bool keeps_author = admission_keeps_author(admission, object, old) &&
                        (object->kind->alias == NULL ||
                         tt_json_equal(tt_json_mut_get(object->root, "metadata.annotations"),
                                       tt_json_mut_get(old->root, "metadata.annotations"))) &&
                        tt_json_mut_get(old->root, "status.author") != NULL;
    return keeps_author ? TT_OK : admission_record_author(admission, object, err);
}

static int autoscaler_status_update(struct tt_admission *admission, struct tt_object *object,
                                    const struct tt_object *old, struct tt_err *err)
{
    (void)admission;
    return admission_keep_field(object, old, "status.author", err);
}

const struct tt_admission_plugin admission_autoscaler_plugin = {
    .name = "HorizontalPodAutoscaler",
    .resources = {ADMISSION_RESOURCE("autoscaling", "horizontalpodautoscalers"),
                  ADMISSION_RESOURCE("cost.tutti.dev", "metricsources")},
    .on_create = admission_record_author,
    .on_update = autoscaler_update,
    .on_status_update = autoscaler_status_update,
};
