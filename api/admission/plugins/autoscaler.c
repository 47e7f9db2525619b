/* Records the author of a HorizontalPodAutoscaler or MetricSource, whose permissions its controller
 * uses. The controller checks them each time it acts; an autoscaler's target may not exist yet. */
#include "api/admission/deputy.h"
#include "api/admission/plugin.h"

static bool is_same(const struct tt_object *object, const struct tt_object *old, const char *path)
{
    yyjson_mut_val *a = tt_json_mut_get(object->root, path), *b = tt_json_mut_get(old->root, path);
    return a == NULL || b == NULL ? a == b : tt_json_equal(a, b);
}

static int autoscaler_update(struct tt_admission *admission, struct tt_object *object,
                             const struct tt_object *old, struct tt_err *err)
{
    /* autoscaling/v1 keeps a part of the spec in annotations. */
    bool keeps_author =
        is_same(object, old, "spec") &&
        (object->kind->alias == NULL || is_same(object, old, "metadata.annotations")) &&
        tt_json_mut_get(old->root, "status.author") != NULL &&
        !admission_is_reauthorized(admission, object, old);
    return keeps_author ? TT_OK : admission_record_author(admission, object, err);
}

static int autoscaler_status_update(struct tt_admission *admission, struct tt_object *object,
                                    const struct tt_object *old, struct tt_err *err)
{
    yyjson_mut_val *author = tt_json_mut_get(old->root, "status.author");
    (void)admission;
    (void)tt_json_remove_path(object->root, "status.author"); /* may be absent */
    return author == NULL || tt_json_set(object->doc, object->root, "status.author",
                                         tt_json_copy(object->doc, author))
               ? TT_OK
               : TT_TOO_LARGE(err, "the request");
}

const struct tt_admission_plugin admission_autoscaler_plugin = {
    .name = "HorizontalPodAutoscaler",
    .resources = {ADMISSION_RESOURCE("autoscaling", "horizontalpodautoscalers"),
                  ADMISSION_RESOURCE("cost.tutti.dev", "metricsources")},
    .on_create = admission_record_author,
    .on_update = autoscaler_update,
    .on_status_update = autoscaler_status_update,
};
