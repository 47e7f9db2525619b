/* Who is revoked: rows t/revocations/<id>, replicated like everything else, taken over by every
 * worker of every server. The id is a certificate's serial, or "<role>.<name>" of an identity
 * (lib/tls/revocation.h).
 *
 * Ownership: what is returned is the caller's. Thread: the worker's. Errors: as named. */
#ifndef API_SERVE_REVOCATIONS_H
#define API_SERVE_REVOCATIONS_H

#include "base/buf.h"
#include "lib/tls/revocation.h"
#include "store/store.h"

struct api_request;
struct tt_api;
struct tt_api_worker;

/* What of the rows a worker has taken over. */
struct api_revocations {
    uint64_t revision;   /* of the newest version looked at */
    uint64_t count;      /* rows seen at the last look */
    uint64_t checked_ms; /* monotonic: when */
};

/* Takes over the rows when their number changed or when they were not looked at for a while, and
 * cuts their connections. */
void api_revocations_refresh(struct tt_api_worker *worker, struct tt_version *version);
/* Whose revisions the version has: what certificates and revocations are told apart by. Another one
 * after a recovery or a restore (the cluster's id changes), and in a cluster that was made anew
 * under the same authority (kube-system has another uid). */
void api_store_id(const struct tt_api *api, struct tt_version *version, char out[TT_STORE_ID_SIZE]);
/* Is the certificate revoked in this version, by serial or by identity? */
bool api_is_revoked(struct tt_version *version, const char *store_id,
                    const struct tt_peer_identity *peer);
/* Revision of the identity's revocation; 0: there is none. */
uint64_t api_revoked_at(struct tt_version *version, enum tt_role role, const char *name);
/* The keys of all rows: from the prefix to the first behind them. Both buffers are made. */
int api_revocations_range(struct tt_buf *from, struct tt_buf *to) TT_MUST_USE;
/* The row as stored; id: what its key says. */
struct tt_revocation api_revocation_of(const struct tt_item *item, struct tt_str id);
/* What revokes the id now, in the name of who asks; for the proposer. */
int api_revocation_command(struct api_request *rq, const char *id, struct tt_bytes **ret_command,
                           struct tt_err *err) TT_MUST_USE;

#endif
