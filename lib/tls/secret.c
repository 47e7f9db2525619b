#include <errno.h>
#include <openssl/crypto.h>
#include <openssl/err.h>

#include "lib/tls/openssl_err.h"
#include "lib/tls/seal.h"
#include "lib/tls/secret_internal.h"

/* Secrets are allocated in OpenSSL's secure heap (locked and excluded from core dumps) once
 * tt_process_harden has set it up. Before that, or when the heap is full, they use ordinary memory.
 * Both kinds are wiped when freed. */

struct tt_secret {
    size_t size;  /* excluding the NUL */
    char bytes[]; /* NUL-terminated */
};

struct tt_secret *tt_secret_new_uninit(size_t size, uint8_t **ret_bytes)
{
    TT_ASSERT(size <= TT_SEAL_SIZE_MAX);
    struct tt_secret *secret = OPENSSL_secure_malloc(sizeof *secret + size + 1);
    if (secret == NULL) {
        ERR_clear_error(); /* the secure heap is full */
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
