#include <errno.h>
#include <openssl/crypto.h>
#include <openssl/err.h>

#include "lib/tls/openssl_err.h"
#include "lib/tls/seal.h"
#include "lib/tls/secret_internal.h"

/* Secrets are allocated in OpenSSL's secure heap (locked and excluded from core dumps) once
 * tt_process_harden has set it up. Before that, or beyond their share of the heap, they use
 * ordinary memory. Both kinds are wiped when freed.
 *
 * OpenSSL has no such fallback: while the heap is full, every signature and handshake fails.
 * Secrets, whose number and size tenants control, therefore leave most of it free. */

enum {
    SECURE_SIZE_MAX = 8 << 10, /* of one secret, so that concurrent threads overshoot little */
    SECURE_USED_MAX = SECURE_HEAP_SIZE / 4,
    SECURE_USED_MAX_FOR_KEYS = SECURE_HEAP_SIZE / 2, /* other secrets do not displace root keys */
};

struct tt_secret {
    size_t size;  /* excluding the NUL */
    char bytes[]; /* NUL-terminated */
};

static bool fits_secure_heap(size_t size)
{
    size_t used_max = size <= TT_SEAL_KEY_SIZE ? SECURE_USED_MAX_FOR_KEYS : SECURE_USED_MAX;
    return size <= SECURE_SIZE_MAX && CRYPTO_secure_malloc_initialized() == 1 &&
           CRYPTO_secure_used() < used_max;
}

struct tt_secret *tt_secret_new_uninit(size_t size, uint8_t **ret_bytes)
{
    struct tt_secret *secret = NULL;
    if (fits_secure_heap(size)) {
        secret = OPENSSL_secure_malloc(sizeof *secret + size + 1);
        if (secret == NULL) {
            ERR_clear_error(); /* the secure heap is full */
        }
    }
    if (secret == NULL) {
        secret = OPENSSL_malloc(sizeof *secret + size + 1);
    }
    TT_ASSERT(secret != NULL); /* abort when out of memory, as tt_xmalloc does */
    secret->size = size;
    secret->bytes[size] = '\0';
    *ret_bytes = (uint8_t *)secret->bytes;
    return secret;
}

struct tt_secret *tt_secret_new(struct tt_str bytes)
{
    uint8_t *fill = NULL;
    struct tt_secret *secret = tt_secret_new_uninit(bytes.len, &fill);
    if (bytes.len > 0) {
        memcpy(fill, bytes.ptr, bytes.len);
    }
    return secret;
}

struct tt_secret *tt_secret_take(char *bytes, size_t size)
{
    struct tt_secret *secret = tt_secret_new(tt_str(bytes, size));
    OPENSSL_cleanse(bytes, size);
    return secret;
}

void tt_secret_free(struct tt_secret *secret)
{
    if (secret != NULL) { /* OpenSSL derives the heap from the address */
        OPENSSL_secure_clear_free(secret, sizeof *secret + secret->size + 1);
    }
}

struct tt_str tt_secret_reveal(const struct tt_secret *secret)
{
    return tt_str(secret->bytes, secret->size);
}

bool tt_secret_equal(const struct tt_secret *a, const struct tt_secret *b)
{
    return a->size == b->size && CRYPTO_memcmp(a->bytes, b->bytes, a->size) == 0;
}
