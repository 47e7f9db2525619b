/* Applies a pod's ServiceAccount to the pod. A rejection is only reported from an up-to-date store
 * version (api/routes/objects/write.h), so the account may be created just before its pods. */
#include "api/admission/plugin.h"
#include "api/admission/token.h"
#include "model/kinds/core/pod_account.h"

/* Derives a number from the pod's random uid, so that a retried create produces the same pod. */
static uint64_t random_of(struct tt_str uid)
{
    uint64_t random = 0;
    (void)tt_hex_decode(tt_str_skip(uid, 24), &random, sizeof random); /* the last 12 digits */
    return random;
}

static int pod_create(struct tt_admission *admission, struct tt_object *object, struct tt_err *err)
{
    const struct tt_token_source source = {admission->version, NULL, admission->arena,
                                           admission->now_ms};
    struct tt_pod_account account = {
        .has_tokens = tt_version_get(admission->version, TT_STR(TT_TOKEN_KEYS_ROW)) != NULL,
        .ns = tt_object_namespace(object),
        .volume_random = random_of(tt_object_uid(object))};
    int r = tt_token_find(&source, "serviceaccounts", account.ns, tt_pod_account_name(object->root),
                          &account.object, err);
    if (r == TT_OK) {
        r = tt_pod_apply_account(object->doc, object->root, &account, err);
    }
    if (r == TT_EFORBIDDEN) {
        return TT_WRAP(err, r, "pods \"%.*s\" is forbidden", TT_STR_ARG(tt_object_name(object)));
    }
    return r;
}

const struct tt_admission_plugin admission_service_account_plugin = {
    .name = "ServiceAccount",
    .resources = {ADMISSION_RESOURCE("", "pods")},
    .on_create = pod_create,
};
