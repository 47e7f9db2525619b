/* Private interface between context.c and stream.c.
 *
 * Ownership: as in context.h.
 * Thread: as in context.h.
 * Errors: as in context.h. */
#ifndef LIB_TLS_INTERNAL_H
#define LIB_TLS_INTERNAL_H

#include "lib/tls/context.h"
#include "lib/tls/proxy.h"

/* Makes `ssl` read and write the non-blocking socket `fd` without raising SIGPIPE. Borrows `fd`,
 * which the caller closes. */
int tt_tls_context_attach(struct tt_tls_context *context, SSL *ssl, int fd,
                          struct tt_err *err) TT_MUST_USE;
bool tt_tls_context_is_server(const struct tt_tls_context *context);
/* Returns the proxy through which the context's clients connect, or NULL. */
const struct tls_proxy *tt_tls_context_proxy(const struct tt_tls_context *context);
/* Reports whether the peer of `ssl` must have a tutti identity. Returns false only for a context
 * from tt_tls_client_context_new that has is_insecure, or that verified the peer with a CA without
 * a SPIFFE trust domain. */
bool tt_tls_context_needs_identity(const struct tt_tls_context *context, const SSL *ssl);

#endif
