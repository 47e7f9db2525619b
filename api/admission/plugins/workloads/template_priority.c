/* Authorizes the PriorityClass in a workload's pod template. Controllers create pods on their own
 * behalf, so the template is checked when it is written (ADR 0367). Failure: 403 names the class
 * that is not granted. */
#include "api/admission/plugin.h"
#include "api/admission/plugins/core/priority.h"

static int template_create(struct tt_admission *admission, struct tt_object *object,
                           struct tt_err *err)
{
    return admission_check_priority_use(admission, object, admission_pod_template(object), err);
}

static int template_update(struct tt_admission *admission, struct tt_object *object,
                           const struct tt_object *old, struct tt_err *err)
{
    yyjson_mut_val *pod = admission_pod_template(object), *was = admission_pod_template(old);
    if (!tt_str_eq(tt_json_mut_get_str(pod, "spec.priorityClassName"),
                   tt_json_mut_get_str(was, "spec.priorityClassName"))) {
        return template_create(admission, object, err);
    }
    bool has_left = false;
    int r = admission_leaves_priority_quota(admission, tt_object_namespace(object), pod, was,
                                            &has_left, err);
    return r == TT_OK && has_left ? template_create(admission, object, err) : r;
}

const struct tt_admission_plugin admission_template_priority_plugin = {
    .name = "TemplatePriority",
    .resources = {ADMISSION_RESOURCE("", "replicationcontrollers"), ADMISSION_RESOURCE("apps", "*"),
                  ADMISSION_RESOURCE("batch", "*")},
    .on_create = template_create,
    .on_update = template_update,
};

void tt_admission_warn_priority(const struct tt_admission *admission,
                                const struct tt_object *object, struct tt_issues *warnings)
{
    if (admission_plugin_applies(&admission_template_priority_plugin, object->kind)) {
        admission_warn_unlimited_class(admission, object, warnings);
    }
}
