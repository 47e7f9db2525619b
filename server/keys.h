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

/* Checks that this server has the root keys of the first Secret, the first Stack and the first
 * StackRevision in the store `version`; decrypts nothing. Returns false if a key is missing, and
 * stores its ID in *ret_missing. *ret_any reports whether any such object exists. */
bool server_keys_match(const struct server_keys *keys, struct tt_version *version, bool *ret_any,
                       uint64_t *ret_missing);

#endif
