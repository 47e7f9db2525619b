/* Guards certificate and key files against being overwritten.
 *
 * Ownership: arguments are borrowed.
 * Thread: one at a time.
 * Errors: TT_EEXISTS, naming the conflicting file. */
#ifndef CTL_PKI_PKI_FILES_H
#define CTL_PKI_PKI_FILES_H

#include "lib/tls/pki.h"

/* Checks that NAME.crt and NAME.key may be written to `dir`: either neither exists, or NAME.crt is
 * a certificate with this role and name. Returns TT_EEXISTS otherwise, as for a CA's files or a key
 * without a certificate. Writes nothing. */
int ctl_pki_may_write(const char *dir, enum tt_role role, const char *name,
                      struct tt_err *err) TT_MUST_USE;
/* Checks that the CA with this fingerprint may be written to `dir` as ca.crt. Returns TT_EEXISTS if
 * `dir` holds a different CA together with its ca.key. Writes nothing. */
int ctl_pki_may_trust(const char *dir, const char *fingerprint, struct tt_err *err) TT_MUST_USE;

#endif
