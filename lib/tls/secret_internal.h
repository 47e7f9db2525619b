/* Filling a secret in place, for unsealing only.
 *
 * Ownership, thread, errors: as in seal.h. */
#ifndef LIB_TLS_SECRET_INTERNAL_H
#define LIB_TLS_SECRET_INTERNAL_H

#include "lib/tls/seal.h"

struct tt_secret *tt_secret_new_uninit(size_t size, uint8_t **ret_bytes);

#endif
