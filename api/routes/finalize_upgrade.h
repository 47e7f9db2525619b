/* Determines the feature level that a cluster can be raised to. The function is pure.
 *
 * Ownership: retains nothing.
 * Thread: any.
 * Errors: the message describes what blocks the upgrade. */
#ifndef API_ROUTES_FINALIZE_UPGRADE_H
#define API_ROUTES_FINALIZE_UPGRADE_H

#include "store/proposer.h"

/* Sets *ret_level to the highest feature level that every cluster member supports. Returns
 * TT_ENOTLEADER if this server is not the leader. Returns TT_EUNAVAILABLE if a member does not
 * support the current level, or is unreachable, because it might return with any release. */
int api_upgrade_level(const struct tt_cluster_status *status, uint32_t *ret_level,
                      struct tt_err *err) TT_MUST_USE;

#endif
