/* The options and the certificate of the console listener (--console-*).
 *
 * Ownership: option strings are borrowed; the caller owns the TLS context.
 * Thread: the main thread.
 * Errors: TT_EBADREQUEST for invalid options; TT_ETLS for an invalid certificate or key. */
#ifndef SERVER_CONSOLE_H
#define SERVER_CONSOLE_H

#include "api/browser/guard.h"

struct console_options {
    const char *listen;           /* host:port; NULL: no listener */
    const char *url, *cert, *key; /* required with `listen` */
    /* Derived from the options above. */
    char host[64];
    uint16_t port;
    struct tt_browser_origin origin;
};
/* Validates the options and sets the derived members. The four options must be all set or all NULL.
 * `listen` needs a nonzero port, and `url` must be https://HOST[:PORT]. Reads no files. */
int console_options_check(struct console_options *options, struct tt_err *err) TT_MUST_USE;
/* Creates the listener's TLS context, which requests no client certificate, from options->cert and
 * options->key. Returns TT_OK and leaves *ret_tls unchanged if options->listen is NULL. */
int console_tls_new(const struct console_options *options, struct tt_tls_context **ret_tls,
                    struct tt_err *err) TT_MUST_USE;
/* Appends the certificate's expiry to /metrics. `tls` may be NULL. */
void console_write_metrics(struct tt_tls_context *tls, struct tt_buf *buf);

#endif
