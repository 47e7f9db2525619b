/* Examines the descriptors and mappings of every process in a container's cgroup, and counts each
 * file without links once per pod. No file is opened, so a FIFO or a device cannot block the scan.
 * A thread is examined only if it has its own descriptor table, or if the main thread has exited.
 */
#include "agent/eviction/deleted_files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/kcmp.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/map.h"
#include "base/mem.h"

enum { PATH_SIZE = 512, BLOCK_BYTES = 512 };

struct search {
    const struct deleted_files_query *query;
    dev_t nodefs, imagefs;
    size_t entries;          /* examined in the current namespace */
    struct pod_usage *usage; /* the current pod */
    struct tt_map *seen;     /* owned; the device and inode numbers of its deleted files */
};

void deleted_files_add_container(struct pod_usage *usage, const char *id)
{
    usage->running = tt_xrealloc(usage->running, (usage->running_count + 1) * RT_ID_SIZE);
    (void)snprintf(usage->running[usage->running_count++], RT_ID_SIZE, "%s", id);
}

/* Returns the name of the next entry, or NULL at the end or once the search must stop. */
static const char *next_entry(struct search *search, DIR *dir)
{
    while (search->entries <= search->query->entries_max && !atomic_load(search->query->cancel)) {
        const struct dirent *entry = readdir(dir);
        if (entry == NULL) {
            break;
        }
        if (entry->d_name[0] != '.') {
            search->entries++;
            return entry->d_name;
        }
    }
    return NULL;
}

/* Returns the sum to which a file on `device` belongs, or NULL if it is on neither disk. */
static struct disk_usage *sum_of(const struct search *search, const char *path, dev_t device)
{
    struct statfs fs;
    if (device == search->nodefs) {
        return &search->usage->files;
    }
    bool is_layer =
        device == search->imagefs || (statfs(path, &fs) == 0 && fs.f_type == OVERLAYFS_SUPER_MAGIC);
    return is_layer ? &search->usage->layers : NULL;
}

static void count_file(struct search *search, const char *path)
{
    struct statx st;
    if (statx(AT_FDCWD, path, AT_STATX_DONT_SYNC, STATX_NLINK | STATX_INO | STATX_BLOCKS, &st) !=
            0 ||
        st.stx_nlink > 0) {
        return;
    }
    const uint64_t id[2] = {makedev(st.stx_dev_major, st.stx_dev_minor), st.stx_ino};
    const struct tt_str key = tt_str((const char *)id, sizeof id);
    if (tt_map_get(search->seen, key) != NULL ||
        tt_map_set(search->seen, key, search, NULL) != TT_OK) {
        return;
    }
    struct disk_usage *sum = sum_of(search, path, id[0]);
    if (sum != NULL) {
        usage_add(sum, (struct disk_usage){(int64_t)(st.stx_blocks * BLOCK_BYTES), 1});
        search->usage->deleted_bytes += (int64_t)(st.stx_blocks * BLOCK_BYTES);
    }
}

/* Counts the files in /proc/THREAD/`table`. Returns true if the table has any entry. */
static bool search_table(struct search *search, long thread, const char *table)
{
    char path[PATH_SIZE];
    size_t before = search->entries;
    size_t size = (size_t)snprintf(path, sizeof path, "/proc/%ld/%s/", thread, table);
    DIR *dir = opendir(path);
    if (dir == NULL) {
        return false;
    }
    for (const char *name; (name = next_entry(search, dir)) != NULL;) {
        (void)snprintf(path + size, sizeof path - size, "%s", name);
        count_file(search, path);
    }
    (void)closedir(dir);
    return search->entries > before;
}

/* Reports whether two threads share their descriptors, which is assumed without kcmp(2). */
static bool shares_descriptors(long a, long b)
{
    long order = syscall(SYS_kcmp, a, b, KCMP_FILES, 0L, 0L);
    return order == 0 || (order < 0 && errno != ESRCH);
}

static void search_process(struct search *search, long pid)
{
    char path[PATH_SIZE];
    long examined = 0; /* the last thread that had descriptors */
    bool has_mappings = false;
    (void)snprintf(path, sizeof path, "/proc/%ld/task", pid);
    DIR *dir = opendir(path);
    if (dir == NULL) {
        return;
    }
    for (const char *name; (name = next_entry(search, dir)) != NULL;) {
        long thread = strtol(name, NULL, 10);
        has_mappings = has_mappings || search_table(search, thread, "map_files");
        if ((examined == 0 || !shares_descriptors(examined, thread)) &&
            search_table(search, thread, "fd")) {
            examined = thread;
        }
    }
    (void)closedir(dir);
}

static void search_container(struct search *search, const char *id)
{
    const struct counters_host *host = search->query->host;
    TT_AUTO_FREE char *cgroup = counters_find_cgroup(host, search->usage->pod->namespace, id);
    TT_AUTO_FREE char *path = cgroup != NULL ? counters_procs_path(host, cgroup) : NULL;
    FILE *procs = path != NULL ? fopen(path, "re") : NULL;
    if (procs == NULL) {
        return;
    }
    for (char line[32]; fgets(line, sizeof line, procs) != NULL;) {
        search_process(search, strtol(line, NULL, 10));
    }
    (void)fclose(procs); /* read-only */
}

/* Searches the pods that are in the namespace of usages[0]. */
static void search_namespace(struct search *search, struct pod_usage *usages, size_t count)
{
    struct pod_usage *largest = &usages[0];
    size_t largest_entries = 0;
    search->entries = 0;
    for (size_t i = 0; i < count && search->entries <= search->query->entries_max; i++) {
        if (strcmp(usages[i].pod->namespace, usages[0].pod->namespace) != 0) {
            continue;
        }
        size_t before = search->entries;
        search->usage = &usages[i];
        search->seen = tt_map_new(search->query->entries_max, NULL);
        for (size_t k = 0; k < usages[i].running_count; k++) {
            search_container(search, usages[i].running[k]);
        }
        tt_map_free(TT_TAKE(search->seen));
        if (search->entries - before > largest_entries) {
            largest = &usages[i];
            largest_entries = search->entries - before;
        }
    }
    if (search->entries > search->query->entries_max) {
        usage_add(&largest->files, (struct disk_usage){USAGE_UNMEASURED, USAGE_UNMEASURED});
        usage_add(&largest->layers, (struct disk_usage){USAGE_UNMEASURED, USAGE_UNMEASURED});
    }
}

/* Returns the device of `path`, or 0, which no file system has. */
static dev_t device_of(const char *path)
{
    struct stat st;
    return stat(path, &st) == 0 ? st.st_dev : 0;
}

void deleted_files_measure(struct pod_usage *usages, size_t count,
                           const struct deleted_files_query *query)
{
    struct search search = {
        .query = query, .nodefs = device_of(query->root), .imagefs = device_of(query->image_fs)};
    for (size_t i = 0; i < count; i++) {
        size_t first = 0;
        while (strcmp(usages[first].pod->namespace, usages[i].pod->namespace) != 0) {
            first++;
        }
        if (first == i) {
            search_namespace(&search, usages + i, count - i);
        }
    }
}
