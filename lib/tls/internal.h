/* Private interface between context.c and stream.c.
 *
 * Ownership: as in context.h.
 * Thread: as in context.h.
 * Errors: as in context.h. */
#ifndef LIB_TLS_INTERNAL_H
#define LIB_TLS_INTERNAL_H

#include "lib/tls/context.h"

/* Attaches the TLS connection to a non-blocking socket. Borrows `fd`. */
int tt_tls_context_attach(struct tt_tls_context *context, SSL *ssl, int fd,
                          struct tt_err *err) TT_MUST_USE;
bool tt_tls_context_is_server(const struct tt_tls_context *context);

#endif
