/* Certificate revocations: the replicated rows t/revocations/<id>, which every worker of every
 * server loads. The ID is a certificate's serial, or "<role>.<name>" for an identity
 * (lib/tls/revocation.h).
 *
 * Ownership: the caller owns the results.
 * Thread: the worker's.
 * Errors: documented per function. */
#ifndef API_SERVE_REVOCATIONS_H
#define API_SERVE_REVOCATIONS_H

#include "base/buf.h"
#include "lib/tls/revocation.h"
#include "store/store.h"

struct api_request;
struct tt_api;
struct tt_api_worker;
struct tt_txn_op;

/* The state of a worker's last load. */
struct api_revocations {
    uint64_t revision;   /* of the newest version checked */
    uint64_t count;      /* rows at the last load */
    uint64_t checked_ms; /* monotonic time of the last load */
};

/* Reloads the certificate revocations from `version` into the server's TLS contexts and closes this
 * worker's connections of revoked clients. Does so only if their number has changed, or every 2 s
 * while there are any. Ignores a version older than the last one checked. */
void api_revocations_refresh(struct tt_api_worker *worker, struct tt_version *version);
/* Loads the revocations and sets worker->caught_up, once `version` has reached the first read index
 * of any worker, and thus contains all commits from before the server's start. */
void api_revocations_catch_up(struct tt_api_worker *worker, struct tt_version *version);
/* Computes the ID of the store's revision history, which scopes the revisions in certificates and
 * revocations. It changes after a recovery or restore (new cluster ID), and when a cluster is
 * recreated with the same CA (new uid of kube-system). */
void api_store_id(const struct tt_api *api, struct tt_version *version, char out[TT_STORE_ID_SIZE]);
/* Reports whether `version` revokes `serial`, which is in lower-case hex. Returns false for "". */
bool api_is_serial_revoked(struct tt_version *version, const char *serial);
/* Reports whether a revocation in `version` covers the certificate (tt_revocation_covers).
 * `store_id` is the result of api_store_id. */
bool api_is_revoked(struct tt_version *version, const char *store_id,
                    const struct tt_peer_identity *peer);
/* Returns TT_EUNAUTHORIZED if the client certificate of the request is revoked in `version`. */
int api_certificate_confirm(struct api_request *rq, struct tt_version *version,
                            struct tt_err *err) TT_MUST_USE;
/* Returns TT_EUNAUTHORIZED if the request's credential is no longer valid in `version`. */
int api_identity_confirm(struct api_request *rq, struct tt_version *version,
                         struct tt_err *err) TT_MUST_USE;
/* Returns the store revision at which the identity (`role`, `name`) was last revoked, or 0 if it is
 * not revoked. Ignores revocations by serial. */
uint64_t api_revoked_at(struct tt_version *version, enum tt_role role, const char *name);
/* Initializes the buffers `from` and `to` (exclusive) with the range of store keys that holds all
 * certificate revocations. The caller must release both with tt_buf_fini. */
int api_revocations_range(struct tt_buf *from, struct tt_buf *to) TT_MUST_USE;
/* Parses and returns the certificate revocation stored in `item`. `id` is the serial or
 * "<role>.<name>" from its key. */
struct tt_revocation api_revocation_of(const struct tt_item *item, struct tt_str id);
/* Builds the operation that revokes `id`. It borrows from the request's arena. */
int api_revocation_op(struct api_request *rq, const char *id, struct tt_txn_op *ret_op,
                      struct tt_err *err) TT_MUST_USE;
/* Builds, but does not propose, the store command that revokes `id`, a certificate serial or
 * "<role>.<name>", on behalf of the request's caller. The caller owns *ret_command. */
int api_revocation_command(struct api_request *rq, const char *id, struct tt_bytes **ret_command,
                           struct tt_err *err) TT_MUST_USE;

#endif
