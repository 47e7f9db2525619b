/* What a pod gets of its ServiceAccount, its RuntimeClass and the LimitRanges of its namespace,
 * from the version it is admitted against, and whether the namespace allows what comes out. A
 * refusal is only told from a version that is up to date (api/routes/objects/write.h), so an account may be
 * made a moment before its pods. */
#include "api/admission/hooks.h"
#include "api/admission/plugins/token.h"
#include "model/kinds/core/pod_account.h"

/* Of the pod's uid, which is random: another attempt to create it gives the same pod. */
static uint64_t random_of(struct tt_str uid)
{
    uint64_t random = 0;
    (void)tt_hex_decode(tt_str_skip(uid, 24), &random, sizeof random); /* the last 12 digits */
    return random;
}

int admission_pod_create(struct tt_admission *admission, struct tt_object *object,
                         struct tt_err *err)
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
        r = tt_pod_take_account(object->doc, object->root, &account, err);
    }
    if (r == TT_EFORBIDDEN) {
        return TT_WRAP(err, r, "pods \"%.*s\" is forbidden", TT_STR_ARG(tt_object_name(object)));
    }
    if (r == TT_OK) {
        r = admission_runtime_class(admission, object, err);
    }
    if (r == TT_OK) {
        r = admission_priority(admission, object, err);
    }
    r = r != TT_OK ? r : admission_limits(admission, object, err);
    return r != TT_OK ? r : admission_pod_security(admission, object, err);
}
