/* Limits the total memory and disk space that Terraform states use on every server.
 *
 * A lock holder must be able to save the resources that it creates, so each lock reserves space for
 * a full state, and the limit is enforced when the lock is requested. A write that does not grow a
 * state always succeeds, so that infrastructure can always be destroyed.
 *
 * Each namespace has a limit of its own, so that it cannot reach the cluster's limits alone.
 *
 * Ownership: none.
 * Thread: any.
 * Errors: documented per function. */
#ifndef API_ROUTES_TERRAFORM_TERRAFORM_QUOTA_H
#define API_ROUTES_TERRAFORM_TERRAFORM_QUOTA_H

#include "api/admission/object.h"

enum {
    TERRAFORM_REVISIONS_MAX = 10,             /* per state: the current one and its history */
    TERRAFORM_SOFT_SIZE_MAX = 256 << 20,      /* bytes; above it, no history and no new states */
    TERRAFORM_TOTAL_SIZE_MAX = 512 << 20,     /* bytes; above it, no new locks */
    TERRAFORM_NAMESPACE_SIZE_MAX = 128 << 20, /* bytes, unless its share of the store is larger */
};

struct terraform_usage {
    uint64_t stored;                 /* bytes of all states, with their history */
    uint64_t reserved;               /* bytes reserved for lock holders */
    uint64_t ns_stored, ns_reserved; /* the parts of these that belong to the request's namespace */
    uint64_t ns_limit;               /* of their sum; half of it for ns_reserved */
};
/* Computes the bytes that all Terraform states use and that their locks reserve, in the store
 * snapshot admission->version, in total and for the namespace `ns`. */
int terraform_usage_read(const struct tt_admission *admission, struct tt_str ns,
                         struct terraform_usage *ret_usage, struct tt_err *err) TT_MUST_USE;
/* Returns TT_ENOSPACE if the stored and reserved bytes plus `growth` bytes exceed
 * TERRAFORM_TOTAL_SIZE_MAX, or those of the namespace exceed its limit. For a state that was never
 * written (`is_new`), the limits are TERRAFORM_SOFT_SIZE_MAX and three quarters of the namespace's
 * limit. A `growth` of 0 always passes. */
int terraform_usage_check(const struct terraform_usage *usage, bool is_new, uint64_t growth,
                          struct tt_err *err) TT_MUST_USE;
/* Returns TT_ENOSPACE if another lock would raise the namespace's reserved bytes above half of its
 * limit. */
int terraform_usage_check_lock(const struct terraform_usage *usage, struct tt_err *err) TT_MUST_USE;
/* Returns the number of revisions that each Terraform state may keep: TERRAFORM_REVISIONS_MAX, or 1
 * once all states together have reached TERRAFORM_SOFT_SIZE_MAX, or those of the namespace
 * three quarters of its limit. For a namespace that stores little, the cluster's limit is three
 * quarters of TERRAFORM_TOTAL_SIZE_MAX instead. */
size_t terraform_usage_revisions(const struct terraform_usage *usage);

#endif
