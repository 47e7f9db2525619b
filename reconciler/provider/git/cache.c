/* A repository's directory is named after the SHA-256 hashes of its namespace and its key. It has
 * the file "url" only while it is idle and intact, so the lock files and partial packs of an
 * interrupted fetch are never reused. Git stores every download as one pack, which makes the size
 * easy to measure. An index of the idle repositories keeps the cost of a fetch independent of their
 * number. */
#include "reconciler/provider/git/cache.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <openssl/sha.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/map.h"
#include "base/mem.h"
#include "base/queue.h"

enum {
    NAME_SIZE = 2 * SHA256_DIGEST_LENGTH + 1,
    PREFIX_SIZE = 32, /* the characters of a name that identify its namespace */
    SHARE_DIVISOR = 4,
    URL_SIZE_MAX = 4096,
    EMPTY_SIZE = 64 << 10, /* the disk usage of a repository without packs */
    PACK_FILES_MAX = 128,  /* a fetch adds up to four */
    IDLE_S_MAX = 7 * 24 * 3600,
    SCAN_INTERVAL_MS = 3600 * 1000, /* a scan retries the removals that failed */
};

struct git_cache {
    char *dir;
    uint64_t size_max, repository_size_max;
    struct tt_list reserved;     /* struct repository */
    struct tt_list idle;         /* struct repository; the least recently used one is first */
    struct tt_map *idle_by_name; /* owns the entries of `idle`; eviction bounds their number */
    uint64_t idle_size;
    uint64_t next_scan_ms; /* monotonic; when to rebuild the index from the directory */
};

struct repository {
    struct tt_list link; /* in `reserved` or `idle` */
    char name[NAME_SIZE];
    uint64_t size;   /* for eviction */
    int64_t used_ms; /* for eviction; Unix time */
};

struct git_cache *git_cache_new(const char *dir, uint64_t size_max, uint64_t repository_size_max)
{
    struct git_cache *cache = TT_NEW(struct git_cache);
    cache->dir = tt_xstrdup(dir);
    cache->size_max = size_max;
    cache->repository_size_max = repository_size_max;
    tt_list_init(&cache->reserved);
    tt_list_init(&cache->idle);
    cache->idle_by_name = tt_map_new(UINT32_MAX, tt_free);
    return cache;
}

void git_cache_free(struct git_cache *cache)
{
    TT_ASSERT(tt_list_empty(&cache->reserved));
    tt_map_free(cache->idle_by_name);
    tt_free(cache->dir);
    tt_free(cache);
}

static void hash_key(struct tt_str key, char name[NAME_SIZE])
{
    unsigned char digest[SHA256_DIGEST_LENGTH], of_namespace[SHA256_DIGEST_LENGTH];
    struct tt_str rest = key, ns = key;
    (void)tt_str_cut(&rest, '/', &ns);
    (void)SHA256((const unsigned char *)key.ptr, key.len, digest);
    (void)SHA256((const unsigned char *)ns.ptr, ns.len, of_namespace);
    memcpy(digest, of_namespace, PREFIX_SIZE / 2);
    (void)tt_hex_encode(digest, sizeof digest, name);
}

static struct repository *find_reserved(struct git_cache *cache, const char *name)
{
    for (struct tt_list *at = cache->reserved.next; at != &cache->reserved; at = at->next) {
        struct repository *repository = TT_CONTAINER_OF(at, struct repository, link);
        if (strcmp(repository->name, name) == 0) {
            return repository;
        }
    }
    return NULL;
}

/* Removes a repository from the index of the idle ones. `name` may belong to its entry. */
static void unindex(struct git_cache *cache, const char *name)
{
    const struct tt_str key = tt_str(name, NAME_SIZE - 1);
    struct repository *repository = tt_map_get(cache->idle_by_name, key);
    if (repository != NULL) {
        cache->idle_size -= repository->size;
        tt_list_remove(&repository->link);
        (void)tt_map_remove(cache->idle_by_name, key);
    }
}

static void remove_repository(struct git_cache *cache, const char *name)
{
    TT_AUTO_FREE char *path = tt_xasprintf("%s/%s", cache->dir, name);
    TT_IGNORE(tt_dir_remove_tree(path, NULL)); /* see the header */
    unindex(cache, name);
}

/* Returns the disk usage of a repository, and stores the number of its pack files in *ret_count. */
static uint64_t measure(const char *path, size_t *ret_count)
{
    TT_AUTO_FREE char *packs = tt_xasprintf("%s/objects/pack", path);
    TT_AUTO_FREE char *shallow = tt_xasprintf("%s/shallow", path);
    struct stat info;
    uint64_t size = EMPTY_SIZE + (stat(shallow, &info) == 0 ? (uint64_t)info.st_size : 0);
    DIR *dir = opendir(packs);
    *ret_count = 0;
    if (dir == NULL) {
        return size;
    }
    for (const struct dirent *entry; (entry = readdir(dir)) != NULL;) {
        if (fstatat(dirfd(dir), entry->d_name, &info, AT_SYMLINK_NOFOLLOW) == 0 &&
            S_ISREG(info.st_mode)) {
            size += (uint64_t)info.st_size;
            ++*ret_count;
        }
    }
    (void)closedir(dir);
    return size;
}

/* Creates a file without syncing it: a repository that a power failure damages is recreated. */
static int write_file(const char *dir, const char *name, struct tt_str text, struct tt_err *err)
{
    TT_AUTO_FREE char *path = tt_xasprintf("%s/%s", dir, name);
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR);
    if (fd < 0) {
        return TT_FAIL_ERRNO(err, errno, "create %s in the Git cache", name);
    }
    ssize_t size = write(fd, text.ptr, text.len);
    int cause = size < 0 ? errno : ENOSPC;
    (void)close(fd);
    return size == (ssize_t)text.len ? TT_OK
                                     : TT_FAIL_ERRNO(err, cause, "write %s in the Git cache", name);
}

/* Replaces `path` with an empty bare repository; see gitrepository-layout(5). */
static int create(const char *path, struct tt_err *err)
{
    TT_AUTO_FREE char *objects = tt_xasprintf("%s/objects", path);
    TT_AUTO_FREE char *refs = tt_xasprintf("%s/refs", path);
    int r = tt_dir_remove_tree(path, err);
    if (r != TT_OK) {
        return r;
    }
    if (mkdir(path, S_IRWXU) != 0 || mkdir(objects, S_IRWXU) != 0 || mkdir(refs, S_IRWXU) != 0) {
        return TT_FAIL_ERRNO(err, errno, "create a repository in the Git cache");
    }
    r = write_file(path, "HEAD", TT_STR("ref: refs/heads/unused\n"), err);
    if (r != TT_OK) {
        return r;
    }
    return write_file(path, "config", TT_STR("[core]\nrepositoryformatversion = 1\nbare = true\n"),
                      err);
}

/* Reports whether the repository is intact and belongs to `url`, and marks it as being in use. */
static bool claim(const char *path, struct tt_str url)
{
    TT_AUTO_FREE char *marker = tt_xasprintf("%s/url", path);
    TT_AUTO_BUF struct tt_buf stored = {.ptr = NULL};
    return tt_file_read(marker, URL_SIZE_MAX, &stored, NULL) == TT_OK && unlink(marker) == 0 &&
           tt_str_eq(tt_buf_view(&stored), url);
}

int git_cache_acquire(struct git_cache *cache, struct tt_str key, struct tt_str url,
                      char **ret_path, struct tt_err *err)
{
    char real[PATH_MAX];
    TT_AUTO_FREE struct repository *repository = TT_NEW(struct repository);
    hash_key(key, repository->name);
    if (find_reserved(cache, repository->name) != NULL) {
        return TT_FAIL(err, TT_EBUSY, "an earlier fetch of this repository is still running");
    }
    if (tt_dir_create(cache->dir, S_IRWXU, NULL) != TT_OK || realpath(cache->dir, real) == NULL) {
        return TT_FAIL(err, TT_EIO, "cannot create the Git cache in the server's data directory");
    }
    TT_AUTO_FREE char *path = tt_xasprintf("%s/%s", real, repository->name);
    unindex(cache, repository->name);
    int r = claim(path, url) ? TT_OK : create(path, err);
    if (r != TT_OK) {
        return r;
    }
    tt_list_push_back(&cache->reserved, &TT_TAKE(repository)->link);
    *ret_path = TT_TAKE(path);
    return TT_OK;
}

/* Measures an idle repository. Its `used_ms` is 0 if it must not be reused. */
static struct repository inspect(const struct git_cache *cache, const char *name)
{
    TT_AUTO_FREE char *path = tt_xasprintf("%s/%s", cache->dir, name);
    TT_AUTO_FREE char *marker = tt_xasprintf("%s/url", path);
    size_t count;
    struct stat info;
    struct repository idle = {.size = measure(path, &count)};
    memcpy(idle.name, name, NAME_SIZE);
    if (stat(marker, &info) == 0 && count <= PACK_FILES_MAX &&
        idle.size <= cache->repository_size_max) {
        idle.used_ms = info.st_mtim.tv_sec * 1000 + info.st_mtim.tv_nsec / 1000000;
    }
    return idle;
}

/* Indexes a repository as the most recently used one, or removes it if it must not be reused. */
static void keep(struct git_cache *cache, const struct repository *idle)
{
    if (idle->used_ms == 0) {
        remove_repository(cache, idle->name);
        return;
    }
    unindex(cache, idle->name);
    struct repository *copy = TT_NEW(struct repository);
    *copy = *idle;
    int r = tt_map_set(cache->idle_by_name, tt_str_c(copy->name), copy, NULL);
    TT_ASSERT(r == TT_OK); /* eviction keeps the map far below its limit */
    tt_list_push_back(&cache->idle, &copy->link);
    cache->idle_size += copy->size;
}

static int oldest_first(const void *a, const void *b)
{
    const struct repository *left = a, *right = b;
    return (left->used_ms > right->used_ms) - (left->used_ms < right->used_ms);
}

/* Indexes every repository in the directory that is not reserved. */
static void scan(struct git_cache *cache)
{
    DIR *dir = opendir(cache->dir);
    if (dir == NULL) {
        return;
    }
    TT_AUTO_BUF struct tt_buf list = {.ptr = NULL};
    tt_buf_init(&list, 2 * (cache->size_max / EMPTY_SIZE + 1024) * sizeof(struct repository));
    for (const struct dirent *entry; (entry = readdir(dir)) != NULL;) {
        if (strlen(entry->d_name) == NAME_SIZE - 1 && find_reserved(cache, entry->d_name) == NULL) {
            struct repository idle = inspect(cache, entry->d_name);
            tt_buf_append(&list, &idle, sizeof idle);
        }
    }
    (void)closedir(dir);
    struct repository *idle = (struct repository *)(void *)list.ptr;
    size_t count = list.len / sizeof *idle;
    if (count > 0) {
        qsort(idle, count, sizeof *idle, oldest_first);
    }
    for (size_t i = 0; i < count; i++) {
        keep(cache, &idle[i]);
    }
}

/* Makes room for the repository `name` at the expense of the other ones of its namespace, while
 * that namespace exceeds its share. */
static void evict_own(struct git_cache *cache, const char *name)
{
    uint64_t own_size = 0;
    if (cache->idle_size <= cache->size_max) {
        return;
    }
    for (struct tt_list *at = cache->idle.next; at != &cache->idle; at = at->next) {
        const struct repository *one = TT_CONTAINER_OF(at, struct repository, link);
        own_size += memcmp(one->name, name, PREFIX_SIZE) == 0 ? one->size : 0;
    }
    struct tt_list *at = cache->idle.next;
    while (at != &cache->idle && cache->idle_size > cache->size_max &&
           own_size > cache->size_max / SHARE_DIVISOR) {
        const struct repository *one = TT_CONTAINER_OF(at, struct repository, link);
        at = at->next;
        if (memcmp(one->name, name, PREFIX_SIZE) == 0 && strcmp(one->name, name) != 0) {
            own_size -= one->size;
            remove_repository(cache, one->name);
        }
    }
}

/* Enforces the limits after the repository `name` has been released. */
static void evict(struct git_cache *cache, const char *name)
{
    uint64_t now_ms = tt_clock_ms(tt_clock_real());
    if (now_ms >= cache->next_scan_ms) {
        cache->next_scan_ms = now_ms + SCAN_INTERVAL_MS;
        scan(cache);
    }
    evict_own(cache, name);
    int64_t expired_ms = (int64_t)tt_clock_wall_ms(tt_clock_real()) - INT64_C(1000) * IDLE_S_MAX;
    while (!tt_list_empty(&cache->idle)) {
        const struct repository *oldest =
            TT_CONTAINER_OF(cache->idle.next, struct repository, link);
        if (cache->idle_size <= cache->size_max && oldest->used_ms >= expired_ms) {
            return;
        }
        remove_repository(cache, oldest->name);
    }
}

void git_cache_release(struct git_cache *cache, struct tt_str key, struct tt_str url)
{
    char name[NAME_SIZE];
    hash_key(key, name);
    struct repository *repository = find_reserved(cache, name);
    TT_ASSERT(repository != NULL);
    tt_list_remove(&repository->link);
    tt_free(repository);
    TT_AUTO_FREE char *path = tt_xasprintf("%s/%s", cache->dir, name);
    if (url.len == 0 || write_file(path, "url", url, NULL) != TT_OK) {
        remove_repository(cache, name);
    } else {
        struct repository idle = inspect(cache, name);
        keep(cache, &idle);
    }
    evict(cache, name);
}

void git_cache_remove(struct git_cache *cache, struct tt_str key)
{
    char name[NAME_SIZE];
    hash_key(key, name);
    if (find_reserved(cache, name) == NULL) {
        remove_repository(cache, name);
    }
}
