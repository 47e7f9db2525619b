/* Opens each orphan by its inode number, and reads its former path from /proc/self/fd. A pod cannot
 * move a file out of its directories, so the path identifies the pod. */
#include "agent/eviction/orphan_inodes.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/eviction/ext4.h"
#include "base/log.h"
#include "base/map.h"

enum { BLOCK_BYTES = 512, LINK_SIZE = 32, OWNERS_MAX = 1 << 20 };
enum { NODEFS, IMAGEFS, PLACES };
static const char *const runtime_kinds[] = {USAGE_SANDBOXES, USAGE_CONTAINERS, USAGE_SNAPSHOTS};
enum { PARENTS = 1 + sizeof runtime_kinds / sizeof runtime_kinds[0] };

struct search {
    char paths[PLACES][PATH_MAX];    /* of the data directory and the snapshotter, resolved */
    int directories[PLACES];         /* the same, open; may be -1 */
    char parents[PARENTS][PATH_MAX]; /* each has a directory per pod, sandbox or container */
    struct tt_map *owners;           /* owned; such a directory -> borrowed struct disk_usage */
    size_t place;                    /* whose mount shows the orphans */
    bool is_whole_mount;             /* otherwise files outside the mount have no path either */
    int64_t truncated_bytes;
};

/* Returns the length of the prefix of `path` that is a directory in search->parents[first] to
 * search->parents[end - 1], or 0. */
static size_t owner_size(const struct search *search, const char *path, size_t first, size_t end)
{
    for (size_t i = first; i < end; i++) {
        size_t size = strlen(search->parents[i]);
        if (size > 0 && strncmp(path, search->parents[i], size) == 0) {
            const char *slash = strchr(path + size, '/');
            return slash != NULL ? (size_t)(slash - path) : 0;
        }
    }
    return 0;
}

/* Charges the file to its pod, if it has one. Returns true if it must be truncated instead. */
static bool charge(const struct search *search, const char *link, struct disk_usage used)
{
    char path[PATH_MAX + 1];
    struct stat st;
    ssize_t length = readlink(link, path, PATH_MAX);
    if (length < 0) {
        return errno == ENAMETOOLONG;
    }
    path[length] = '\0';
    if (strcmp(path, "/") == 0) {
        return search->is_whole_mount; /* it has no directory entry in memory, so it is not open */
    }
    size_t size = search->place == NODEFS ? owner_size(search, path, 0, 1)
                                          : owner_size(search, path, 1, PARENTS);
    path[size] = '\0';
    struct disk_usage *sum = tt_map_get(search->owners, tt_str_c(path));
    if (sum != NULL) {
        usage_add(sum, used);
        return false;
    }
    return size > 0 && lstat(path, &st) != 0 && errno == ENOENT;
}

static void visit(void *ctx, struct ext4_inode inode)
{
    struct search *search = ctx;
    char link[LINK_SIZE];
    struct stat st;
    int fd = ext4_open(search->directories[search->place], inode);
    if (fd < 0) {
        return;
    }
    (void)snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    if (fstat(fd, &st) == 0 && st.st_nlink == 0 &&
        charge(search, link, (struct disk_usage){st.st_blocks * BLOCK_BYTES, 1}) &&
        S_ISREG(st.st_mode) && st.st_blocks > 0) {
        int file =
            open(link, O_WRONLY | O_TRUNC | O_NONBLOCK | O_CLOEXEC); /* a lease would block */
        if (file >= 0) {
            search->truncated_bytes += st.st_blocks * BLOCK_BYTES;
            (void)close(file); /* nothing was written */
        }
    }
    (void)close(fd); /* O_PATH only */
}

static void open_place(struct search *search, size_t place, const char *path)
{
    bool exists = realpath(path, search->paths[place]) != NULL;
    search->directories[place] = exists ? open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
}

static void add_owners(struct search *search, const struct pod_usage *usage,
                       struct disk_usage sums[PLACES])
{
    char path[PATH_MAX];
    TT_AUTO_FREE char *pod = tt_xasprintf("%s%s", search->parents[0], usage->pod->uid);
    TT_IGNORE(tt_map_set(search->owners, tt_str_c(pod), &sums[NODEFS], NULL)); /* all fit */
    for (size_t i = 0; i < usage->directory_count; i++) {
        usage_runtime_path(search->paths[IMAGEFS], usage->directories[i].name, path);
        TT_IGNORE(tt_map_set(search->owners, tt_str_c(path), &sums[IMAGEFS], NULL));
    }
}

/* Adds `found` to `sum`, except for the *counted bytes, which it reduces. */
static void add_rest(struct pod_usage *usage, struct disk_usage *sum, struct disk_usage found,
                     int64_t *counted)
{
    int64_t both = found.bytes < *counted ? found.bytes : *counted;
    *counted -= both;
    found.bytes -= both;
    usage_add(sum, found);
    usage->deleted_bytes += found.bytes;
}

void orphan_inodes_measure(struct pod_usage *usages, size_t count, const struct usage_scan *scan)
{
    TT_AUTO_FREE struct search *search = TT_NEW(struct search);
    TT_AUTO_FREE struct disk_usage *sums = tt_xcalloc(count * PLACES + 1, sizeof *sums);
    open_place(search, NODEFS, scan->root);
    open_place(search, IMAGEFS, scan->image_fs);
    (void)snprintf(search->parents[0], PATH_MAX, "%.4000s/pods/", search->paths[NODEFS]);
    for (size_t i = 1; i < PARENTS; i++) {
        usage_runtime_path(search->paths[IMAGEFS], runtime_kinds[i - 1], search->parents[i]);
    }
    search->owners = tt_map_new(OWNERS_MAX, NULL);
    for (size_t i = 0; i < count; i++) {
        add_owners(search, &usages[i], &sums[i * PLACES]);
    }
    /* One file system is read twice, because the two places can be in different mounts of it. */
    for (search->place = 0; search->place < PLACES; search->place++) {
        int directory = search->directories[search->place];
        if (directory >= 0) {
            search->is_whole_mount = ext4_is_whole_mount(directory);
            ext4_each_orphan(directory, scan->cancel, visit, search);
            (void)close(directory); /* read-only */
        }
    }
    tt_map_free(search->owners);
    for (size_t i = 0; i < count; i++) {
        int64_t counted = usages[i].deleted_bytes;
        add_rest(&usages[i], &usages[i].files, sums[i * PLACES + NODEFS], &counted);
        add_rest(&usages[i], &usages[i].layers, sums[i * PLACES + IMAGEFS], &counted);
    }
    if (search->truncated_bytes > 0) {
        TT_LOG(TT_LOG_WARN, "eviction", "truncated deleted files that belong to no pod",
               TT_F_I64("bytes", search->truncated_bytes));
    }
}
