/* Allocates a secret to be filled in place, for decryption, and sizes the heap of secrets.
 *
 * Ownership: as in seal.h.
 * Thread: as in seal.h.
 * Errors: as in seal.h. */
#ifndef LIB_TLS_SECRET_INTERNAL_H
#define LIB_TLS_SECRET_INTERNAL_H

#include "lib/tls/seal.h"

enum { SECURE_HEAP_SIZE = 1 << 20 }; /* bytes of OpenSSL's secure heap */

struct tt_secret *tt_secret_new_uninit(size_t size, uint8_t **ret_bytes);

#endif
