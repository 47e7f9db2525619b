/* Converts OpenSSL's error queue to a struct tt_err at the call site.
 *
 * Ownership: none.
 * Thread: the queue is per thread, and is empty afterwards.
 * Errors: returns `code`, which allows `return TT_FAIL_SSL(...)`. */
#ifndef LIB_TLS_OPENSSL_ERR_H
#define LIB_TLS_OPENSSL_ERR_H

#include "base/err.h"

/* Records the error "<fmt>: <OpenSSL's reason>" in `err` and returns `code`. Omits the reason if
 * OpenSSL's error queue is empty. */
int tt_err_ssl(struct tt_err *err, const char *file, int line, int code, const char *fmt, ...)
    TT_PRINTF(5, 6);
#define TT_FAIL_SSL(err, code, ...) tt_err_ssl((err), __FILE__, __LINE__, (code), __VA_ARGS__)

#endif
