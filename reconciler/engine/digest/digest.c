/* Chains truncated SHA-256 hashes, so that a digest needs no context to free. */
#include "reconciler/engine/digest/digest.h"

#include <openssl/sha.h>
#include <string.h>

#include "base/str.h"

void tt_digest_add(struct tt_digest *digest, struct tt_str item)
{
    uint8_t input[TT_DIGEST_SIZE + SHA256_DIGEST_LENGTH], hash[SHA256_DIGEST_LENGTH];
    memcpy(input, digest->bytes, TT_DIGEST_SIZE);
    (void)SHA256((const uint8_t *)item.ptr, item.len, input + TT_DIGEST_SIZE); /* cannot fail */
    (void)SHA256(input, sizeof input, hash);
    memcpy(digest->bytes, hash, TT_DIGEST_SIZE);
}

bool tt_digest_is_empty(const struct tt_digest *digest)
{
    static const struct tt_digest empty;
    return memcmp(digest->bytes, empty.bytes, TT_DIGEST_SIZE) == 0;
}

void tt_digest_format(const struct tt_digest *digest, char ret_text[TT_DIGEST_TEXT_SIZE])
{
    (void)tt_hex_encode(digest->bytes, TT_DIGEST_SIZE, ret_text); /* the size is fixed */
    ret_text[TT_DIGEST_TEXT_SIZE - 1] = '\0';
}
