/* Reads the cluster IPs and node ports that stored Services hold. Every allocation needs those of
 * all Services, so they are cached: another tenant's large Services must not slow it down.
 *
 * Ownership: the cache belongs to the kind registry.
 * Thread: any; concurrent scans wait for each other.
 * Errors: those of a scan. */
#ifndef API_ADMISSION_NETWORK_ALLOCATIONS_H
#define API_ADMISSION_NETWORK_ALLOCATIONS_H

#include "api/admission/context.h"
#include "model/kinds/core/service_range.h"

enum { TT_SERVICE_ADDRESSES = 1 << (32 - TT_SERVICE_RANGE_BITS) };

struct tt_allocation_visitor {
    /* Receives an offset in the Service range, or TT_SERVICE_ADDRESSES plus one in the range of
     * node ports. It must not call this module. */
    void (*each)(void *ctx, uint64_t value);
    void *ctx;
};
/* Visits the values of the stored Service `json`. */
void tt_allocations_read(struct tt_str json, const struct tt_allocation_visitor *visitor);
/* Visits the values of the Services in `ns` ("": all namespaces), except the one whose store key is
 * `skipped`. Adds only the Services that it reads to admission->scanned_size. */
int tt_allocations_each(const struct tt_admission *admission, struct tt_str ns,
                        struct tt_str skipped, const struct tt_allocation_visitor *visitor,
                        struct tt_err *err) TT_MUST_USE;

#endif
