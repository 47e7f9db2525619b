/* Limits how far in the future a PolicyException may expire. An expiry in the past is accepted, so
 * that a manifest that still lists an expired exception can be applied. */
#include "model/kinds/policy/exception.h"

#include "api/admission/plugin.h"
#include "base/clock.h"

static int exception_create(struct tt_admission *admission, struct tt_object *object,
                            struct tt_err *err)
{
    uint64_t limit_ms = admission->now_ms + TT_EXCEPTION_DAYS_MAX * UINT64_C(86400000);
    uint64_t expiry_ms = 0;
    char limit[TT_TIME_TEXT_SIZE];
    if (!tt_time_parse(tt_json_mut_get_str(object->root, "spec.expiresAt"), &expiry_ms) ||
        expiry_ms <= limit_ms) {
        return TT_OK;
    }
    return TT_FAIL(err, TT_EINVALID,
                   "%s is invalid: spec.expiresAt: an exception can last at most %d days: choose "
                   "%.*s or earlier",
                   admission_title(object, admission->arena), TT_EXCEPTION_DAYS_MAX,
                   (int)tt_time_format(limit_ms, limit), limit);
}

static int exception_update(struct tt_admission *admission, struct tt_object *object,
                            const struct tt_object *old, struct tt_err *err)
{
    (void)old;
    return exception_create(admission, object, err);
}

const struct tt_admission_plugin admission_policy_exception_plugin = {
    .name = "PolicyException",
    .resources = {ADMISSION_RESOURCE(TT_POLICY_GROUP, TT_POLICY_EXCEPTIONS)},
    .on_create = exception_create,
    .on_update = exception_update,
};
