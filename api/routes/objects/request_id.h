/* Accounts the idempotency keys (Tutti-Request-Id) of ServiceAccounts by namespace. The store
 * limits the keys of each actor and then evicts the oldest of all (store/once.h), and a tenant can
 * create any number of ServiceAccounts. Also detects a key that belongs to another request.
 *
 * Ownership: the transaction borrows from its previous actor and from `storage`.
 * Thread: any.
 * Errors: TT_EINVALID for a reused key. */
#ifndef API_ROUTES_OBJECTS_REQUEST_ID_H
#define API_ROUTES_OBJECTS_REQUEST_ID_H

#include "model/schema/registry.h"
#include "store/store.h"
#include "store/txn.h"

enum { API_REQUEST_ID_SIZE = 32 };

/* Replaces the actor of a ServiceAccount's keyed transaction with one for its namespace, and the
 * request ID with a hash of the original actor and ID. Leaves other transactions unchanged. A
 * transaction that writes must carry an audit event, because only that still names the caller. */
void api_request_id_share(struct tt_txn *txn, uint8_t storage[API_REQUEST_ID_SIZE]);
/* Fails if `user` is a ServiceAccount whose namespace is newer than the key's write, which has
 * `revision`, or 0 if that is unknown (ADR 0912). */
int api_request_id_check_caller(struct tt_str user, const struct tt_version *version,
                                uint64_t revision, struct tt_err *err) TT_MUST_USE;
/* Fails unless `change`, the key's write, concerns an object of `kind`. */
int api_request_id_check_kind(const struct tt_change *change, const struct tt_kind *kind,
                              struct tt_err *err) TT_MUST_USE;

#endif
