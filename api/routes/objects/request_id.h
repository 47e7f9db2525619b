/* Accounts the idempotency keys (Tutti-Request-Id) of ServiceAccounts by namespace. The store
 * limits the keys of each actor and then evicts the oldest of all (store/once.h), and a tenant can
 * create any number of ServiceAccounts.
 *
 * Ownership: the transaction borrows from its previous actor and from `storage`.
 * Thread: any.
 * Errors: none. */
#ifndef API_ROUTES_OBJECTS_REQUEST_ID_H
#define API_ROUTES_OBJECTS_REQUEST_ID_H

#include "store/txn.h"

enum { API_REQUEST_ID_SIZE = 32 };

/* Replaces the actor of a ServiceAccount's keyed transaction with one for its namespace, and the
 * request ID with a hash of the original actor and ID. Leaves other transactions unchanged. A
 * transaction that writes must carry an audit event, because only that still names the caller. */
void api_request_id_share(struct tt_txn *txn, uint8_t storage[API_REQUEST_ID_SIZE]);

#endif
