/* Finds the orphan inodes of a mounted ext4 file system: files without a link, which the kernel
 * keeps because something still refers to them. Source: Linux, Documentation/filesystems/ext4.
 *
 * Ownership: arguments are borrowed.
 * Thread: any; blocks. Requires read access to the block device, and CAP_DAC_READ_SEARCH.
 * Errors: a file system of another type, or one that cannot be read, has no orphans. */
#ifndef AGENT_EVICTION_EXT4_H
#define AGENT_EVICTION_EXT4_H

#include <stdatomic.h>
#include <stdint.h>

struct ext4_inode {
    uint32_t number;
    uint32_t generation; /* 0 matches any */
};
typedef void ext4_visit(void *ctx, struct ext4_inode inode);

/* Calls `visit` for each orphan on the file system of the open `directory`. The file system can
 * change meanwhile, so the caller must check the inode again. Returns early once `cancel` is
 * set. */
void ext4_each_orphan(int directory, const atomic_bool *cancel, ext4_visit *visit, void *ctx);
/* Returns an O_PATH descriptor for the inode, in the mount of `directory`, or -1. */
int ext4_open(int directory, struct ext4_inode inode);

#endif
