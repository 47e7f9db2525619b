/* A collision-resistant digest of a sequence of texts that tenants control (ADR 0678).
 *
 * Ownership: plain values.
 * Thread: any.
 * Errors: none. */
#ifndef RECONCILER_SITES_DIGEST_H
#define RECONCILER_SITES_DIGEST_H

#include "base/str.h"

enum { SITES_DIGEST_SIZE = 16, SITES_DIGEST_TEXT_SIZE = 2 * SITES_DIGEST_SIZE + 1 };
struct sites_digest {
    uint8_t bytes[SITES_DIGEST_SIZE]; /* all zero for the empty sequence */
};
/* Appends an item to the sequence. The order and the boundaries of the items matter. */
void sites_digest_add(struct sites_digest *digest, struct tt_str item);
bool sites_digest_is_empty(const struct sites_digest *digest);
/* Writes the digest as a hexadecimal C string. */
void sites_digest_format(const struct sites_digest *digest, char ret_text[SITES_DIGEST_TEXT_SIZE]);

#endif
