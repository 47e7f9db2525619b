/* Orders the updates of a TLS context's revocations when several threads supply them.
 *
 * Ownership: the arguments are copied.
 * Thread: any.
 * Errors: none. */
#ifndef LIB_TLS_CONTEXT_REVISION_H
#define LIB_TLS_CONTEXT_REVISION_H

#include "lib/tls/context.h"

/* Replaces the revocations like tt_tls_context_revoke with those of the store's `revision`, unless
 * the context already has those of a later revision. A `revision` of 0 always replaces them and
 * resets the recorded revision, so that the next call also does. */
void tt_tls_context_revoke_at(struct tt_tls_context *context, uint64_t revision,
                              const char *store_id, const struct tt_revocation *revocations,
                              size_t count);

#endif
