/* CRC-32C (Castagnoli, RFC 3720 appendix B.4). Uses SSE4.2 and PCLMULQDQ if the CPU supports them
 * and a lookup table otherwise.
 *
 * Ownership: borrows the bytes.
 * Thread: any.
 * Errors: none. */
#ifndef BASE_CRC32C_H
#define BASE_CRC32C_H

#include <stddef.h>
#include <stdint.h>

/* Updates the running CRC-32C checksum `crc` with `bytes` and returns the result. Pass 0 for the
 * first chunk. */
uint32_t tt_crc32c(uint32_t crc, const void *bytes, size_t size);

/* Updates the running CRC-32C `crc` with `bytes` and returns the result, using a lookup table
 * instead of CPU instructions. Tests use it as the reference. */
uint32_t tt_crc32c_portable(uint32_t crc, const void *bytes, size_t size);

#endif
