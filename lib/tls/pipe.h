/* TLS of a client as bytes in, bytes out, without a socket: for whoever gets to a server by a
 * connection that is not his own, and for servers that others vouch for.
 *
 * Ownership: the request is borrowed until free; all else is copied. Thread: one. Errors: TT_ETLS
 * with OpenSSL's reason. */
#ifndef LIB_TLS_PIPE_H
#define LIB_TLS_PIPE_H

#include "base/buf.h"
#include "base/err.h"

struct tt_tls_pipe;
struct tt_tls_pipe_config {
    struct tt_str request;   /* sent once the other side has answered */
    const char *server_name; /* name or address that its certificate must have; NULL: anybody */
    struct tt_str ca_pem;    /* who must have signed it; "": one of the system's authorities */
};
int tt_tls_pipe_new(const struct tt_tls_pipe_config *config, struct tt_tls_pipe **ret_pipe,
                    struct tt_err *err) TT_MUST_USE;
void tt_tls_pipe_free(struct tt_tls_pipe *pipe); /* NULL is fine */
/* Takes what came (nothing at the beginning), appends what to send and what was answered; when
 * either is full the rest is left out. */
int tt_tls_pipe_step(struct tt_tls_pipe *pipe, struct tt_str received, struct tt_buf *send,
                     struct tt_buf *answer, struct tt_err *err) TT_MUST_USE;

#endif
