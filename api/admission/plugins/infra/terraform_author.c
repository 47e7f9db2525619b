/* Records who chose the destination of a Terraform resource's argumentSecrets. The controller sends
 * each new value of those Secrets there, so it checks that this user may still get them (ADR 0899).
 * The Infrastructure plugin authorizes the write itself. Clients cannot write these statuses. */
#include "api/admission/deputy.h"
#include "api/admission/plugin.h"
#include "model/stack/provider/plan.h"

static int record_author(struct tt_admission *admission, struct tt_object *object,
                         struct tt_err *err)
{
    if (yyjson_mut_arr_size(tt_json_mut_get(object->root, "spec.argumentSecrets")) == 0) {
        (void)tt_json_remove_path(object->root, TT_SECRETS_AUTHOR); /* may be absent */
        return TT_OK;
    }
    return admission_record_writer(admission, object, TT_SECRETS_AUTHOR, err);
}

static bool changes_destination(const struct tt_object *object, const struct tt_object *old)
{
    static const char *const paths[] = {TT_SECRETS_DESTINATION};
    bool is_changed = false;
    for (size_t i = 0; !is_changed && i < sizeof paths / sizeof paths[0]; i++) {
        is_changed = !tt_json_equal(tt_json_mut_get(object->root, paths[i]),
                                    tt_json_mut_get(old->root, paths[i]));
    }
    return is_changed;
}

static int update_author(struct tt_admission *admission, struct tt_object *object,
                         const struct tt_object *old, struct tt_err *err)
{
    if (admission_has_takeover_token(admission, object, old)) {
        int r = admission_infrastructure_plugin.on_create(admission, object, err);
        return r == TT_OK ? record_author(admission, object, err) : r;
    }
    /* The controller writes the arguments of an imported resource on its own behalf. */
    bool has_writer = admission->subject != NULL || admission->deputy != NULL;
    return has_writer && changes_destination(object, old)
               ? record_author(admission, object, err)
               : admission_keep_field(object, old, TT_SECRETS_AUTHOR, err);
}

const struct tt_admission_plugin admission_terraform_author_plugin = {
    .name = "TerraformAuthor",
    .resources = {ADMISSION_RESOURCE(TT_MANAGED_GROUP, "*")},
    .on_create = record_author,
    .on_update = update_author,
};
