/* Mounts tmpfs for data that must never be written to disk.
 *
 * Ownership: paths are borrowed.
 * Thread: any; blocks.
 * Errors: errno with the path. */
#ifndef AGENT_VOLUMES_MEMORY_FS_H
#define AGENT_VOLUMES_MEMORY_FS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

struct memory_fs_options {
    uint64_t size_max; /* bytes; 0 = the kernel's default, half of RAM */
    unsigned mode;     /* mode of the root directory */
    bool no_exec;      /* mount with noexec */
};
/* Mounts a tmpfs on the existing `directory`, unless it is already on a memory file system. Before
 * mounting, deletes the directory's content. An existing mount keeps its options. */
int memory_fs_mount(const char *directory, const struct memory_fs_options *options,
                    struct tt_err *err) TT_MUST_USE;

#endif
