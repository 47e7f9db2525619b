/* Chains truncated SHA-256 hashes, so that a digest needs no context to free. */
#include "reconciler/sites/digest.h"

#include <openssl/sha.h>
#include <string.h>

#include "base/str.h"

void sites_digest_add(struct sites_digest *digest, struct tt_str item)
{
    uint8_t input[SITES_DIGEST_SIZE + SHA256_DIGEST_LENGTH], hash[SHA256_DIGEST_LENGTH];
    memcpy(input, digest->bytes, SITES_DIGEST_SIZE);
    (void)SHA256((const uint8_t *)item.ptr, item.len, input + SITES_DIGEST_SIZE); /* cannot fail */
    (void)SHA256(input, sizeof input, hash);
    memcpy(digest->bytes, hash, SITES_DIGEST_SIZE);
}

bool sites_digest_is_empty(const struct sites_digest *digest)
{
    static const struct sites_digest empty;
    return memcmp(digest->bytes, empty.bytes, SITES_DIGEST_SIZE) == 0;
}

void sites_digest_format(const struct sites_digest *digest, char ret_text[SITES_DIGEST_TEXT_SIZE])
{
    (void)tt_hex_encode(digest->bytes, SITES_DIGEST_SIZE, ret_text); /* the size is fixed */
    ret_text[SITES_DIGEST_TEXT_SIZE - 1] = '\0';
}
