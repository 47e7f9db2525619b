/* An in-memory disk with realistic crash behaviour, for simulation, fault sweeps and fuzzing.
 * It tracks durable and merely written state separately. A crash keeps a random subset of the
 * unsynced 512-byte sectors, either the old or the new size of each file, and a random prefix of
 * the unsynced directory changes. File systems journal those changes in order, so sync_dir makes
 * all of them durable up to the last one in that directory.
 *
 * Ownership: owns everything; open files must be closed before the disk is freed.
 * Thread: one.
 * Errors: as injected by tt_disk_memory_fail_at; TT_ENOTFOUND, TT_EEXISTS. */
#ifndef RAFT_STORAGE_DISK_MEMORY_H
#define RAFT_STORAGE_DISK_MEMORY_H

#include "base/mem.h"
#include "base/rng.h"
#include "raft/storage/disk.h"

struct tt_disk_memory;
struct tt_disk_memory *tt_disk_memory_new(void);
/* Frees the disk. No file may be open. */
void tt_disk_memory_free(struct tt_disk_memory *memory);
TT_DEFINE_AUTO(tt_disk_memory)
const struct tt_disk *tt_disk_memory_disk(struct tt_disk_memory *memory);

/* Returns the number of mutating operations attempted so far (write, sync, drain, create, rename,
 * unlink, mkdir, sync_dir), excluding those between an injected failure and the crash. */
uint64_t tt_disk_memory_op_count(const struct tt_disk_memory *memory);
/* Makes the `nth` mutating operation from now (1-based; 0 = never) fail with `code` (0 = TT_EIO);
 * it may or may not take effect. All later operations fail until tt_disk_memory_crash. */
void tt_disk_memory_fail_at(struct tt_disk_memory *memory, uint64_t nth, int code);
/* Simulates a power loss and restart: `rng` selects which unsynced changes survive, and any
 * injected failure is cleared. The only valid operation on a file that was open is to close it. */
void tt_disk_memory_crash(struct tt_disk_memory *memory, struct tt_rng *rng);
void tt_disk_memory_set_free_space(struct tt_disk_memory *memory, uint64_t bytes);

/* Copies the currently visible state into a new disk, where all of it is durable. For tests that
 * corrupt files. */
struct tt_disk_memory *tt_disk_memory_clone(const struct tt_disk_memory *memory);
/* Returns a file's visible bytes, borrowed until its size changes, and stores that size in
 * *ret_size. Returns NULL if there is no such file; may also return NULL for an empty one. */
uint8_t *tt_disk_memory_bytes(struct tt_disk_memory *memory, const char *path, size_t *ret_size);
/* Simulates bit rot: flips the bits of `mask` in the byte at `offset`, in both the visible and the
 * durable copy. The file and the offset must exist. */
void tt_disk_memory_rot(struct tt_disk_memory *memory, const char *path, size_t offset,
                        uint8_t mask);
/* Creates or replaces a file with a copy of `bytes`, which is durable immediately. Does not create
 * its parent directories and ignores injected failures. */
void tt_disk_memory_put(struct tt_disk_memory *memory, const char *path, const void *bytes,
                        size_t size);
/* Returns the borrowed full path of file `i` in creation order, or NULL after the last file. `i`
 * starts at 0, and directories are skipped. */
const char *tt_disk_memory_path(const struct tt_disk_memory *memory, size_t i);

#endif
