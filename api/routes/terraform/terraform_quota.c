/* Scans the rows of all states, which number a few thousand at most. Failure: concurrent
 * writes may all get the last free space; the limits leave headroom for that. */
#include "api/routes/terraform/terraform_quota.h"

#include "api/admission/capacity.h"
#include "api/admission/context.h"
#include "api/routes/terraform/terraform.h"
#include "api/routes/terraform/terraform_text.h"
#include "base/intmath.h"
#include "lib/json/find.h"

enum {
    SMALL_NAMESPACE_SIZE = 8 << 20,
    SMALL_HISTORY_SIZE_MAX = TERRAFORM_TOTAL_SIZE_MAX / 4 * 3, /* bytes of all states */
};

static int add_size(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    struct terraform_usage *usage = ctx;
    (void)err;
    usage->stored += item->value.bytes.len;
    return TT_OK;
}

static int add_reservation(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    struct terraform_usage *usage = ctx;
    (void)err;
    struct tt_str status = tt_json_find_value(item->value.bytes, TT_STR("status"));
    if (tt_str_starts(tt_json_find_value(status, TT_STR("lock")), TT_STR("{"))) {
        usage->reserved += TERRAFORM_PACKED_SIZE_MAX;
    }
    return TT_OK;
}

static int read_in(const struct tt_admission *admission, struct tt_str ns,
                   struct terraform_usage *ret_usage, struct tt_err *err)
{
    const struct tt_object_ref revisions = {TT_STR(TERRAFORM_GROUP), TT_STR(TERRAFORM_REVISION), ns,
                                            TT_STR("")};
    const struct tt_object_ref states = {TT_STR(TERRAFORM_GROUP), TT_STR(TERRAFORM_STATE), ns,
                                         TT_STR("")};
    *ret_usage = (struct terraform_usage){0};
    int r = admission_each(admission, &revisions, add_size, ret_usage, err);
    return r ? r : admission_each(admission, &states, add_reservation, ret_usage, err);
}

int terraform_usage_read(const struct tt_admission *admission, struct tt_str ns,
                         struct terraform_usage *ret_usage, struct tt_err *err)
{
    struct terraform_usage own;
    int r = read_in(admission, ns, &own, err);
    if (r != TT_OK) {
        return r;
    }
    r = read_in(admission, TT_STR(""), ret_usage, err);
    ret_usage->ns_stored = own.stored;
    ret_usage->ns_reserved = own.reserved;
    ret_usage->ns_limit =
        tt_u64_max(TERRAFORM_NAMESPACE_SIZE_MAX, tt_capacity_share(admission->version, ns));
    return r;
}

static uint64_t ns_soft_limit(const struct terraform_usage *usage)
{
    return usage->ns_limit / 4 * 3;
}

int terraform_usage_check_lock(const struct terraform_usage *usage, struct tt_err *err)
{
    if (usage->ns_reserved + TERRAFORM_PACKED_SIZE_MAX <= usage->ns_limit / 2) {
        return TT_OK;
    }
    return TT_FAIL(
        err, TT_ENOSPACE,
        "this namespace has reached its limit of %llu locked Terraform states: wait for other "
        "runs to finish, or remove stale locks (tuttictl get terraformstates)",
        (unsigned long long)(usage->ns_limit / 2 / TERRAFORM_PACKED_SIZE_MAX));
}

int terraform_usage_check(const struct terraform_usage *usage, bool is_new, uint64_t growth,
                          struct tt_err *err)
{
    uint64_t ns_max = is_new ? ns_soft_limit(usage) : usage->ns_limit;
    if (growth > 0 && usage->ns_stored + usage->ns_reserved + growth > ns_max) {
        return TT_FAIL(
            err, TT_ENOSPACE,
            "the Terraform states and locks of this namespace have reached its limit of %llu "
            "MiB%s: delete unused states, or ask an administrator to raise the annotation %s",
            (unsigned long long)(ns_max >> 20), is_new ? " for new states" : "",
            TT_STORE_LIMIT_ANNOTATION);
    }
    uint64_t max = is_new ? TERRAFORM_SOFT_SIZE_MAX : TERRAFORM_TOTAL_SIZE_MAX;
    if (growth == 0 || usage->stored + usage->reserved + growth <= max) {
        return TT_OK;
    }
    return TT_FAIL(
        err, TT_ENOSPACE,
        "Terraform states use %llu MiB and locks reserve %llu MiB more, of a limit of %llu MiB%s: "
        "delete unused states and remove stale locks (tuttictl get terraformstates -A)",
        (unsigned long long)(usage->stored >> 20), (unsigned long long)(usage->reserved >> 20),
        (unsigned long long)(max >> 20), is_new ? " for new states" : "");
}

size_t terraform_usage_revisions(const struct terraform_usage *usage)
{
    /* Two namespaces can reach the soft limit, which must not cost the others their history. */
    uint64_t max =
        usage->ns_stored < SMALL_NAMESPACE_SIZE ? SMALL_HISTORY_SIZE_MAX : TERRAFORM_SOFT_SIZE_MAX;
    return usage->stored < max && usage->ns_stored < ns_soft_limit(usage) ? TERRAFORM_REVISIONS_MAX
                                                                          : 1;
}
