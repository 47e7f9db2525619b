/* Connects to the leader or, failing that, to a server that knows which server is the leader.
 *
 * Ownership: the caller owns the session and the response.
 * Thread: one at a time.
 * Errors: those of the kubeconfig and the first request; having no leader is not an error. */
#ifndef CTL_CLUSTER_LEADER_H
#define CTL_CLUSTER_LEADER_H

#include "ctl/common/session.h"

/* Opens a session to the leader, or to another server if no leader is reachable. *ret_status
 * receives that server's parsed response for /tutti/v1/cluster. On success, the caller frees
 * both. */
int ctl_leader_open(const struct ctl_common *common, struct ctl_session **ret_session,
                    struct ctl_response *ret_status, struct tt_err *err) TT_MUST_USE;
/* Returns "host:port" for ctl_session_open_at. The caller frees it. */
char *ctl_endpoint_address(const struct tt_endpoint *endpoint);

#endif
