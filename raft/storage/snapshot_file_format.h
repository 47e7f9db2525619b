/* Definitions shared by the snapshot file writer and reader. Private to snapshot_file*.c;
 * snapshot_file.c describes the format.
 *
 * Ownership: everything is borrowed, except the results of snapshot_hash_new and snapshot_path.
 * Thread: any.
 * Errors: false for malformed bytes. */
#ifndef RAFT_STORAGE_SNAPSHOT_FILE_FORMAT_H
#define RAFT_STORAGE_SNAPSHOT_FILE_FORMAT_H

#include <openssl/evp.h>

#include "raft/storage/snapshot_file.h"

enum {
    SNAPSHOT_HEADER_SIZE = 56,
    SNAPSHOT_CHUNK_HEADER_SIZE = 12,
    SNAPSHOT_VERSION = 1,
    SNAPSHOT_LEVEL = 1,             /* zstd level; the worker shares two cores with the server */
    SNAPSHOT_DRAIN_EVERY = 1 << 20, /* bytes received */
    SNAPSHOT_BLOCK = 1 << 20,       /* bytes per write */
    SNAPSHOT_SHRINK = 8 << 20,      /* bytes truncated per step when removing a file */
    SNAPSHOT_SHRINK_WEIGHT = 3, /* pacing weight of a step, which blocks all writes to the device */
    SNAPSHOT_SIZE_MIN = SNAPSHOT_HEADER_SIZE + SNAPSHOT_CHUNK_HEADER_SIZE + TT_SNAPSHOT_HASH_SIZE,
};
#define SNAPSHOT_MAGIC UINT64_C(0x746f68732d747574) /* "tut-shot" */

/* Returns the path in `dir` of the snapshot file for (index, term), followed by `suffix` ("" for
 * the final name). The caller frees it with tt_free. */
char *snapshot_path(const char *dir, uint64_t index, uint64_t term, const char *suffix);
/* Decodes a snapshot file's fixed header into *ret, and stores the size of the Raft configuration
 * that follows it in *ret_configuration_size. Returns false for a wrong magic number, version or
 * configuration size. Does not verify the CRC; snapshot_header_check does. */
bool snapshot_header_decode(const uint8_t in[SNAPSHOT_HEADER_SIZE], struct tt_snapshot_meta *ret,
                            uint32_t *ret_configuration_size);
bool snapshot_header_check(const uint8_t in[SNAPSHOT_HEADER_SIZE], struct tt_str configuration);
/* Creates an initialised SHA-256 context, which the caller frees with EVP_MD_CTX_free. */
EVP_MD_CTX *snapshot_hash_new(void);
void snapshot_hash_add(EVP_MD_CTX *hash, const void *bytes, size_t size);
void snapshot_hash_end(EVP_MD_CTX *hash, uint8_t out[TT_SNAPSHOT_HASH_SIZE]);

#endif
