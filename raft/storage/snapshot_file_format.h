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

/* Free with tt_free. */
char *snapshot_path(const char *dir, uint64_t index, uint64_t term, const char *suffix);
/* Decodes the header, without the configuration's bytes. Returns false if it is malformed. */
bool snapshot_header_decode(const uint8_t in[SNAPSHOT_HEADER_SIZE], struct tt_snapshot_meta *ret,
                            uint32_t *ret_configuration_size);
bool snapshot_header_check(const uint8_t in[SNAPSHOT_HEADER_SIZE], struct tt_str configuration);
EVP_MD_CTX *snapshot_hash_new(void); /* SHA-256 */
void snapshot_hash_add(EVP_MD_CTX *hash, const void *bytes, size_t size);
void snapshot_hash_end(EVP_MD_CTX *hash, uint8_t out[TT_SNAPSHOT_HASH_SIZE]);

#endif
