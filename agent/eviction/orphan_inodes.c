/* Opens each orphan by its inode number, and reads its former path from /proc/self/fd. A pod cannot
 * move a file out of its directories, so the path identifies the pod. A file whose path is unknown
 * is left alone. */
#include "agent/eviction/orphan_inodes.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/eviction/ext4.h"
#include "agent/runtime/own_layers.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/map.h"

enum { BLOCK_BYTES = 512, LINK_SIZE = 32, OWNERS_MAX = 1 << 20 };
enum {
    LOW_ADDRESS = 1 << 20, /* below the program's own mappings */
    LONG_PATHS_MS = 2000,  /* per scan, because a pod decides their length */
};
enum { NODEFS, IMAGEFS, PLACES };
static const char *const runtime_kinds[] = {USAGE_SANDBOXES, USAGE_CONTAINERS, USAGE_SNAPSHOTS};
enum { PARENTS = 1 + sizeof runtime_kinds / sizeof runtime_kinds[0] };

struct search {
    char paths[PLACES][PATH_MAX];    /* of the data directory and the snapshotter, resolved */
    int directories[PLACES];         /* the same, open; may be -1 */
    char parents[PARENTS][PATH_MAX]; /* each has a directory per pod, sandbox or container */
    struct tt_map *owners;           /* owned; such a directory -> borrowed struct disk_usage */
    size_t place;                    /* whose mount shows the orphans */
    uint64_t long_paths_ns;          /* spent on them so far */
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

/* Reads the beginning of a regular file's path that is too long for readlink(2). /proc/self/maps
 * has no such limit, and lists the lowest mapping first. Returns false on failure. */
static bool read_long_path(const char *link, char path[PATH_MAX + 1])
{
    int file = open(link, O_RDONLY | O_NOATIME | O_NONBLOCK | O_CLOEXEC); /* a lease would block */
    if (file < 0) {
        return false;
    }
    void *low = (void *)LOW_ADDRESS; /* NOLINT(performance-no-int-to-ptr) */
    void *mapping = mmap(low, 1, PROT_NONE, MAP_PRIVATE | MAP_FIXED_NOREPLACE, file, 0);
    (void)close(file); /* read-only */
    int maps = mapping == low ? open("/proc/self/maps", O_RDONLY | O_CLOEXEC) : -1;
    ssize_t length = maps >= 0 ? read(maps, path, PATH_MAX) : 0;
    if (maps >= 0) {
        (void)close(maps); /* read-only */
    }
    if (mapping != MAP_FAILED) {
        (void)munmap(mapping, 1); /* the arguments are valid */
    }
    path[length > 0 ? length : 0] = '\0';
    const char *start = strchr(path, '/');
    if (start == NULL || strtoul(path, NULL, 16) != LOW_ADDRESS) {
        return false;
    }
    memmove(path, start, strlen(start) + 1);
    return true;
}

/* Charges the file to its pod. Returns true if it was in a pod or a container of this agent that
 * has been removed. */
static bool charge(struct search *search, const char *link, const struct stat *file)
{
    char path[PATH_MAX + 1] = "";
    struct stat st;
    struct disk_usage used = {file->st_blocks * BLOCK_BYTES, 1};
    if (readlink(link, path, PATH_MAX) < 0) {
        bool is_long = errno == ENAMETOOLONG;
        uint64_t began_ns = tt_clock_thread_ns();
        bool is_read = is_long && S_ISREG(file->st_mode) && used.bytes > 0 &&
                       search->long_paths_ns / 1000000 < LONG_PATHS_MS &&
                       read_long_path(link, path);
        search->long_paths_ns += tt_clock_thread_ns() - began_ns;
        if (!is_read) {
            return false;
        }
        used = (struct disk_usage){USAGE_UNMEASURED, USAGE_UNMEASURED}; /* others may be skipped */
    }
    size_t size = search->place == NODEFS ? owner_size(search, path, 0, 1)
                                          : owner_size(search, path, 1, PARENTS);
    path[size] = '\0';
    struct disk_usage *sum = tt_map_get(search->owners, tt_str_c(path));
    if (sum != NULL) {
        usage_add(sum, used);
        return false;
    }
    bool is_layer = tt_str_starts(tt_str_c(path), tt_str_c(search->parents[PARENTS - 1]));
    return size > 0 && lstat(path, &st) != 0 && errno == ENOENT &&
           (!is_layer || own_layers_has(path));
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
    if (fstat(fd, &st) == 0 && st.st_nlink == 0 && charge(search, link, &st) &&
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
    usage->deleted_bytes += found.bytes < USAGE_UNMEASURED ? found.bytes : 0;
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
        TT_LOG(TT_LOG_WARN, "eviction", "truncated deleted files of removed pods and containers",
               TT_F_I64("bytes", search->truncated_bytes));
    }
}
