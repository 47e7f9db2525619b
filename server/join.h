/* Fetches what a new server needs in order to join: the cluster ID, the members, and the ID under
 * which it was added. Any server of the cluster provides this through its API. A server that has
 * lost contact with the members fetches it again (introduce.h).
 *
 * Ownership: plain values.
 * Thread: any; blocks.
 * Errors: TT_ENOTFOUND if the cluster has no member of this name yet, with the command that adds
 * it; those of the connection. */
#ifndef SERVER_JOIN_H
#define SERVER_JOIN_H

#include "server/server_options.h"

struct join_response {
    char cluster_id[40];                      /* UUID format; "" if member_count is 0 */
    uint64_t member_id;                       /* ID of this server */
    struct tt_member members[TT_MEMBERS_MAX]; /* including this server */
    size_t member_count;                      /* 0: nothing was fetched */
    uint64_t config_index;                    /* log index of this configuration */
};
/* Fetches the cluster ID, the members and this server's member ID from the servers in
 * options->join, a comma-separated list of https URLs; blocks. `timeout_ms` covers all of them; 0
 * selects the client's default. Returns TT_ENOTFOUND if no member is named options->name. */
int join_fetch(const struct server_options *options, uint64_t timeout_ms,
               struct join_response *ret_response, struct tt_err *err) TT_MUST_USE;

#endif
