/* A collision-resistant digest of a sequence of texts that tenants control (ADR 0678).
 *
 * Ownership: plain values.
 * Thread: any.
 * Errors: none. */
#ifndef RECONCILER_ENGINE_DIGEST_DIGEST_H
#define RECONCILER_ENGINE_DIGEST_DIGEST_H

#include "base/str.h"

enum { TT_DIGEST_SIZE = 16, TT_DIGEST_TEXT_SIZE = 2 * TT_DIGEST_SIZE + 1 };
struct tt_digest {
    uint8_t bytes[TT_DIGEST_SIZE]; /* all zero for the empty sequence */
};
/* Appends an item to the sequence. The order and the boundaries of the items matter. */
void tt_digest_add(struct tt_digest *digest, struct tt_str item);
bool tt_digest_is_empty(const struct tt_digest *digest);
/* Writes the digest as a hexadecimal C string. */
void tt_digest_format(const struct tt_digest *digest, char ret_text[TT_DIGEST_TEXT_SIZE]);

#endif
