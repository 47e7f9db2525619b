#include "lib/tls/openssl_err.h"

#include <openssl/err.h>
#include <stdarg.h>
#include <stdio.h>

/* Uses the oldest queue entry, which is the cause; the newest only names the attempted operation.
 * Avoids ERR_error_string because its numeric codes do not help users. */
int tt_err_ssl(struct tt_err *err, const char *file, int line, int code, const char *fmt, ...)
{
    char what[TT_ERR_MSG_SIZE];
    va_list args;
    va_start(args, fmt);
    (void)vsnprintf(what, sizeof what, fmt, args); /* truncation is acceptable */
    va_end(args);
    unsigned long cause = ERR_get_error();
    const char *reason = cause != 0 ? ERR_reason_error_string(cause) : NULL;
    ERR_clear_error();
    if (reason == NULL) {
        return tt_err_fail(err, file, line, code, "%s", what);
    }
    return tt_err_fail(err, file, line, code, "%s: %s", what, reason);
}
