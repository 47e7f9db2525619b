/* Loads the root key that encrypts Secrets at rest, and exposes it to admission and controllers.
 *
 * Ownership: struct server_keys owns everything that it returns.
 * Thread: created at startup; encryption may run on any API thread.
 * Errors: the error for a missing file names its option. */
#ifndef SERVER_KEYS_H
#define SERVER_KEYS_H

#include "api/admission/seal.h"
#include "lib/tls/pki.h"
#include "lib/tls/seal.h"
#include "reconciler/engine/pass.h"
#include "server/server_options.h"

struct server_keys;
int server_keys_new(const struct server_options *options, struct server_keys **ret_keys,
                    struct tt_err *err) TT_MUST_USE;
void server_keys_free(struct server_keys *keys); /* accepts NULL */
/* Returns the interface that encrypts Secrets, or NULL if the server has no root key. */
const struct tt_sealer *server_keys_sealer(const struct server_keys *keys);
/* Returns the interface with which controllers encrypt and decrypt stored values, or NULL if the
 * server has no root key. It is borrowed from `keys`. */
const struct tt_pass_seal *server_keys_pass_seal(const struct server_keys *keys);
/* Returns the root keys, borrowed from `keys`, or NULL if the server has none. */
struct tt_seal_ring *server_keys_ring(const struct server_keys *keys);

/* Makes the encryption of objects fail with TT_EUNAVAILABLE whenever `store` uses a root key that
 * this server lacks. Keeps `store`. Call it before other threads use `keys`. */
void server_keys_set_store(struct server_keys *keys, struct tt_store *store);
/* Logs an error once if this server lacks the cluster's key. Call it periodically on the main
 * loop. */
void server_keys_tick(struct server_keys *keys, struct tt_cluster *cluster);
void server_keys_write_metrics(const struct server_keys *keys, struct tt_buf *buf);

#endif
