/* Allocates a secret to be filled in place. Used only for decryption.
 *
 * Ownership: as in seal.h.
 * Thread: as in seal.h.
 * Errors: as in seal.h. */
#ifndef LIB_TLS_SECRET_INTERNAL_H
#define LIB_TLS_SECRET_INTERNAL_H

#include "lib/tls/seal.h"

struct tt_secret *tt_secret_new_uninit(size_t size, uint8_t **ret_bytes);

#endif
