/* Generates a Job's selector and pod labels from its uid, unless spec.manualSelector is set. */
#include "api/admission/plugin.h"

static int job_create(struct tt_admission *admission, struct tt_object *job, struct tt_err *err)
{
    static const char *const uid_labels[] = {"batch.kubernetes.io/controller-uid",
                                             "controller-uid"};
    static const char *const name_labels[] = {"batch.kubernetes.io/job-name", "job-name"};
    yyjson_mut_val *template = tt_json_mut_get(job->root, "spec.template");
    yyjson_mut_val *labels = tt_json_mut_get(template, "metadata.labels");
    yyjson_mut_val *selector = yyjson_mut_obj(job->doc);
    (void)admission;
    bool ok = selector != NULL;
    if (template == NULL || yyjson_mut_is_true(tt_json_mut_get(job->root, "spec.manualSelector"))) {
        return TT_OK;
    }
    if (labels == NULL) {
        labels = yyjson_mut_obj(job->doc);
        ok = ok && tt_json_set(job->doc, template, "metadata.labels", labels);
    }
    for (size_t i = 0; ok && i < 2; i++) {
        ok = tt_json_put_str(job->doc, labels, tt_str_c(uid_labels[i]), tt_object_uid(job)) &&
             tt_json_put_str(job->doc, labels, tt_str_c(name_labels[i]), tt_object_name(job));
    }
    ok = ok && tt_json_put_str(job->doc, selector, tt_str_c(uid_labels[0]), tt_object_uid(job)) &&
         tt_json_set(job->doc, job->root, "spec.selector.matchLabels", selector);
    return ok ? TT_OK : TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
}

const struct tt_admission_plugin admission_job_plugin = {
    .name = "JobSelector",
    .resources = {ADMISSION_RESOURCE("batch", "jobs")},
    .on_create = job_create,
};
