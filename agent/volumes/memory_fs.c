/* Mounts are always nodev and nosuid, and noswap where the kernel supports it (since 6.4). */
#include "agent/volumes/memory_fs.h"

#include <errno.h>
#include <inttypes.h>
#include <linux/magic.h>
#include <stdio.h>
#include <sys/mount.h>
#include <sys/vfs.h>

#include "base/file.h"

enum { TEXT_SIZE = 128 };

static bool is_in_memory(const char *directory)
{
    struct statfs fs;
    return statfs(directory, &fs) == 0 && (fs.f_type == TMPFS_MAGIC || fs.f_type == RAMFS_MAGIC);
}

static int mount_with(const char *directory, const struct memory_fs_options *options,
                      const char *more)
{
    char text[TEXT_SIZE];
    char size[32] = "";
    unsigned long flags = MS_NODEV | MS_NOSUID | (options->no_exec ? MS_NOEXEC : 0UL);
    if (options->size_max > 0) {
        (void)snprintf(size, sizeof size, ",size=%" PRIu64, options->size_max);
    }
    (void)snprintf(text, sizeof text, "mode=%o%s%s", options->mode, size, more);
    return mount("tmpfs", directory, "tmpfs", flags, text) == 0 ? 0 : errno;
}

int memory_fs_mount(const char *directory, const struct memory_fs_options *options,
                    struct tt_err *err)
{
    if (is_in_memory(directory)) {
        return TT_OK;
    }
    int r = tt_dir_remove_tree(directory, err);
    if (r == TT_OK) {
        r = tt_dir_create(directory, options->mode, err);
    }
    if (r != TT_OK) {
        return r;
    }
    int failed = mount_with(directory, options, ",noswap");
    if (failed == EINVAL) {
        failed = mount_with(directory, options, "");
    }
    return failed == 0 ? TT_OK : TT_FAIL_ERRNO(err, failed, "mount tmpfs on %s", directory);
}
