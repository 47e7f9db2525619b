/* A TLS client that works on byte buffers instead of a socket. Used by callers that reach a server
 * through a connection they do not own, and for servers certified by external CAs.
 *
 * Ownership: the request is borrowed until tt_tls_pipe_free; everything else is copied.
 * Thread: one.
 * Errors: TT_ETLS with OpenSSL's reason. */
#ifndef LIB_TLS_PIPE_H
#define LIB_TLS_PIPE_H

#include "base/buf.h"
#include "base/err.h"

struct tt_tls_pipe;
struct tt_tls_pipe_config {
    struct tt_str request; /* sent after the handshake */
    /* Required name or address in the certificate; NULL: no verification. */
    const char *server_name;
    struct tt_str ca_pem;            /* trusted CAs; "": the system's CAs */
    struct tt_str cert_pem, key_pem; /* the client certificate; "": none */
};
int tt_tls_pipe_new(const struct tt_tls_pipe_config *config, struct tt_tls_pipe **ret_pipe,
                    struct tt_err *err) TT_MUST_USE;
void tt_tls_pipe_free(struct tt_tls_pipe *pipe); /* accepts NULL */
/* Advances a TLS client that works on buffers instead of a socket. Processes the bytes `received`
 * from the server (empty in the first call), appends bytes for the server to `send` and appends
 * decrypted data to `response`. A buffer that overflows has its `failed` flag set. Only a failed
 * handshake, a failure to buffer `received`, or a flood of unreadable bytes or handshake messages
 * is an error; TT_OK does not mean that the response is complete. */
int tt_tls_pipe_step(struct tt_tls_pipe *pipe, struct tt_str received, struct tt_buf *send,
                     struct tt_buf *response, struct tt_err *err) TT_MUST_USE;
/* Reports whether a step has output the request, which happens when the handshake completes. */
bool tt_tls_pipe_has_written(const struct tt_tls_pipe *pipe);

#endif
