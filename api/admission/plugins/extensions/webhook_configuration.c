/* Admits webhook configurations, admission policies and their bindings. Every server keeps all of
 * them in memory, so their total size is limited and each must be loadable. */
#include "api/admission/plugin.h"
#include "api/admission/policy/type_check.h"
#include "api/admission/webhooks.h"

struct sum {
    const struct tt_object *excluded; /* excluded, because it is being written */
    size_t size;                      /* total bytes of the other objects */
};

static int add_size(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    struct sum *sum = ctx;
    struct tt_object_ref ref;
    (void)err;
    bool is_other = !tt_key_parse(item->key, &ref) ||
                    !tt_str_eq(ref.name, tt_object_name(sum->excluded)) ||
                    !tt_str_eq(ref.resource, sum->excluded->kind->plural);
    sum->size += is_other ? item->value.bytes.len : 0;
    return TT_OK;
}

/* Reserves the maximum object size for the new object, so that the total stays below
 * TT_WEBHOOKS_SIZE_MAX. */
static int check_size(struct tt_admission *admission, const struct tt_object *object,
                      struct tt_err *err)
{
    static const char *const resources[] = {
        "mutatingadmissionpolicies",         "mutatingadmissionpolicybindings",
        "mutatingwebhookconfigurations",     "validatingadmissionpolicies",
        "validatingadmissionpolicybindings", "validatingwebhookconfigurations"};
    struct sum sum = {.excluded = object};
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < sizeof resources / sizeof resources[0]; i++) {
        const struct tt_object_ref all = {.group = TT_STR(TT_REVIEW_GROUP),
                                          .resource = tt_str_c(resources[i])};
        r = admission_each(admission, &all, add_size, &sum, err);
    }
    if (r == TT_OK && sum.size > TT_WEBHOOKS_SIZE_MAX - TT_OBJECT_SIZE_MAX) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "%s is forbidden: webhooks and policies must not exceed %d MiB in total",
                       admission_title(object, admission->arena), TT_WEBHOOKS_SIZE_MAX >> 20);
    }
    return r;
}

static int webhooks_create(struct tt_admission *admission, struct tt_object *object,
                           struct tt_err *err)
{
    int r = check_size(admission, object, err);
    r = r ? r : admission_policy_check_types(admission->kinds, object, NULL, err);
    return r ? r : admission_policy_authorize(admission, object, err);
}

static int webhooks_update(struct tt_admission *admission, struct tt_object *object,
                           const struct tt_object *old, struct tt_err *err)
{
    yyjson_mut_val *spec = yyjson_mut_obj_get(object->root, "spec");
    yyjson_mut_val *before = yyjson_mut_obj_get(old->root, "spec");
    bool is_same = spec != NULL && before != NULL && tt_json_equal(spec, before);
    int r = check_size(admission, object, err);
    r = r ? r : admission_policy_check_types(admission->kinds, object, NULL, err);
    return r || is_same ? r : admission_policy_authorize(admission, object, err);
}

const struct tt_admission_plugin admission_webhook_configuration_plugin = {
    .name = "WebhookConfiguration",
    .resources = {ADMISSION_RESOURCE(TT_REVIEW_GROUP, "mutatingadmissionpolicies"),
                  ADMISSION_RESOURCE(TT_REVIEW_GROUP, "mutatingadmissionpolicybindings"),
                  ADMISSION_RESOURCE(TT_REVIEW_GROUP, "mutatingwebhookconfigurations"),
                  ADMISSION_RESOURCE(TT_REVIEW_GROUP, "validatingadmissionpolicies"),
                  ADMISSION_RESOURCE(TT_REVIEW_GROUP, "validatingadmissionpolicybindings"),
                  ADMISSION_RESOURCE(TT_REVIEW_GROUP, "validatingwebhookconfigurations")},
    .on_create = webhooks_create,
    .on_update = webhooks_update,
    .validate = admission_webhooks_try,
};
