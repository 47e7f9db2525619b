/* Keeps a daemon's secrets out of core dumps, debuggers and swap. This file is separate from
 * secret.c because it needs Linux. Any failure is returned, and the daemon does not start. */
#include <errno.h>
#include <openssl/crypto.h>
#include <sys/prctl.h>
#include <sys/resource.h>

#include "lib/tls/openssl_err.h"
#include "lib/tls/seal.h"
#include "lib/tls/secret_internal.h"

enum { SECURE_BLOCK_SIZE = 32 };

/* Allocates OpenSSL's ordinary memory. Returns NULL for size 0, as OpenSSL's own allocator does. */
static void *crypto_alloc(size_t size, const char *file, int line)
{
    (void)file, (void)line;
    return size > 0 ? tt_xmalloc(size) : NULL;
}

static void crypto_release(void *p, const char *file, int line)
{
    (void)file, (void)line;
    tt_free(p);
}

static void *crypto_resize(void *p, size_t size, const char *file, int line)
{
    if (size == 0) {
        crypto_release(p, file, line);
        return NULL;
    }
    return tt_xrealloc(p, size);
}

int tt_process_harden(struct tt_err *err)
{
    struct rlimit none = {0, 0};
    /* A repeated call sets the same functions. */
    (void)CRYPTO_set_mem_functions(crypto_alloc, crypto_resize, crypto_release);
    if (prctl(PR_SET_DUMPABLE, 0) != 0) {
        return TT_FAIL_ERRNO(err, errno, "make the process not dumpable");
    }
    if (setrlimit(RLIMIT_CORE, &none) != 0) {
        return TT_FAIL_ERRNO(err, errno, "turn off core files");
    }
    /* A result of 2 is accepted: the heap works but is unlocked, because the locked-memory limit is
     * too low. */
    if (CRYPTO_secure_malloc_initialized() == 0 &&
        CRYPTO_secure_malloc_init(SECURE_HEAP_SIZE, SECURE_BLOCK_SIZE) == 0) {
        return TT_FAIL_SSL(err, TT_ENOMEM, "set up secure memory");
    }
    return 0;
}
