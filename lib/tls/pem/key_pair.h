/* Validates the certificate chain and private key that a user supplied for a TLS server.
 *
 * Ownership: arguments are borrowed.
 * Thread: any.
 * Errors: TT_EINVALID with the reason, which never contains the input. */
#ifndef LIB_TLS_PEM_KEY_PAIR_H
#define LIB_TLS_PEM_KEY_PAIR_H

#include "base/buf.h"

enum { TT_KEY_PAIR_SIZE_MAX = 128 << 10 };

/* Checks a base64-encoded PEM chain and key, as a Secret holds them: each has at most 36 KiB, they
 * meet OpenSSL security level 2, and the key is unencrypted, has at most 4096 bits and matches the
 * first certificate. The limits of key_limits.h also apply. Does not check expiry, host names or
 * trust. Unless `ret_pem` is NULL, appends both to it, re-encoded and without any other PEM
 * block. */
int tt_key_pair_read(struct tt_str chain_base64, struct tt_str key_base64, struct tt_buf *ret_pem,
                     struct tt_err *err) TT_MUST_USE;

#endif
