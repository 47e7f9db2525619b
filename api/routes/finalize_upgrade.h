/* Which feature level a cluster can be raised to.
 *
 * Pure. Ownership: nothing is kept. Thread: any. Errors: what is in the way. */
#ifndef API_ROUTES_FINALIZE_UPGRADE_H
#define API_ROUTES_FINALIZE_UPGRADE_H

#include "store/proposer.h"

/* The newest level that every member understands, at least the present one. Fails with what is
 * missing: TT_ENOTLEADER when this server does not lead, TT_EUNAVAILABLE for a member that is not
 * heard now, since it may come back with any program. */
int api_raise_level(const struct tt_cluster_status *status, uint32_t *ret_level,
                    struct tt_err *err) TT_MUST_USE;

#endif
