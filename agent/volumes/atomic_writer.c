/* VOLUME/..data is a symlink to ..N, and each VOLUME/NAME is a symlink to ..data/NAME, so replacing
 * one link switches all files. N is a hash of the content: an unchanged volume is not rewritten,
 * and a directory that a killed agent left incomplete is written again. */
#include "agent/volumes/atomic_writer.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/volumes/regular_file.h"
#include "base/buf.h"
#include "base/file.h"
#include "base/hash.h"
#include "base/mem.h"

enum { PATH_SIZE = 1024, LINK_SIZE = 64, DIR_MODE = 0755 };
#define DATA_LINK "..data"

bool atomic_writer_path_valid(const char *path)
{
    struct tt_str rest = tt_str_c(path);
    struct tt_str part;
    if (rest.len == 0) {
        return false;
    }
    while (rest.ptr != NULL && tt_str_cut(&rest, '/', &part)) {
        if (part.len == 0 || tt_str_eq_c(part, ".") || tt_str_starts(part, TT_STR(".."))) {
            return false;
        }
    }
    return true;
}

static void content_name(const struct atomic_writer_file *files, size_t count, char out[LINK_SIZE])
{
    uint64_t hash = TT_FNV_OFFSET_BASIS;
    for (size_t i = 0; i < count; i++) {
        uint64_t size = files[i].bytes.len;
        hash = tt_fnv1a(hash, files[i].path, strlen(files[i].path) + 1);
        hash = tt_fnv1a(hash, &size, sizeof size);
        hash = tt_fnv1a(hash, files[i].bytes.ptr, files[i].bytes.len);
        hash = tt_fnv1a(hash, &files[i].mode, sizeof files[i].mode);
        hash = tt_fnv1a(hash, &files[i].group, sizeof files[i].group);
        if (files[i].owner != 0) { /* other volumes keep the name that older agents gave them */
            hash = tt_fnv1a(hash, &files[i].owner, sizeof files[i].owner);
        }
    }
    (void)snprintf(out, LINK_SIZE, "..%016llx", (unsigned long long)hash);
}

static int path_of(char out[PATH_SIZE], struct tt_err *err, const char *directory, const char *name)
{
    int size = snprintf(out, PATH_SIZE, "%s/%s", directory, name);
    return size < PATH_SIZE ? TT_OK : TT_FAIL(err, TT_EBADREQUEST, "the path %s is too long", name);
}

static int write_file_at(int parent, const char *path, const struct atomic_writer_file *file,
                         struct tt_err *err)
{
    int fd = regular_file_open(parent, path, O_WRONLY | O_CREAT | O_TRUNC, file->mode);
    if (fd < 0) {
        return TT_FAIL_ERRNO(err, errno, "%s", path);
    }
    size_t done = 0;
    bool has_group = file->group == 0 || fchown(fd, (uid_t)-1, file->group) == 0;
    bool has_owner = file->owner == 0 || fchown(fd, file->owner, (gid_t)-1) == 0;
    int failed = has_group && has_owner && fchmod(fd, file->mode) == 0 ? 0 : errno;
    while (failed == 0 && done < file->bytes.len) {
        ssize_t n = write(fd, file->bytes.ptr + done, file->bytes.len - done);
        if (n < 0) {
            failed = errno;
        } else {
            done += (size_t)n;
        }
    }
    (void)close(fd); /* no fsync; see volumes.h */
    return failed == 0 ? TT_OK : TT_FAIL_ERRNO(err, failed, "%s", path);
}

int atomic_writer_write_file(const char *path, const struct atomic_writer_file *file,
                             struct tt_err *err)
{
    return write_file_at(AT_FDCWD, path, file, err);
}

/* Opens the directory `name` without following a symlink, and creates it if it is missing. */
static int open_directory(int parent, const char *name, int *ret_fd, struct tt_err *err)
{
    bool exists = mkdirat(parent, name, DIR_MODE) == 0 || errno == EEXIST;
    *ret_fd = exists ? openat(parent, name, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC) : -1;
    return *ret_fd >= 0 ? TT_OK : TT_FAIL_ERRNO(err, errno, "create %s", name);
}

/* Writes a file and its parents. A pod can plant symlinks in `directory` (ADR 0778). */
static int write_beneath(const char *directory, const struct atomic_writer_file *file,
                         struct tt_err *err)
{
    char path[PATH_SIZE];
    int parent = -1;
    int r = path_of(path, err, directory, file->path);
    if (r != TT_OK) {
        return r;
    }
    char *name = path + strlen(directory) + 1;
    r = open_directory(AT_FDCWD, directory, &parent, err);
    for (char *slash; r == TT_OK && (slash = strchr(name, '/')) != NULL; name = slash + 1) {
        int previous = parent;
        *slash = '\0';
        r = open_directory(previous, name, &parent, err);
        (void)close(previous); /* O_PATH only */
    }
    if (r == TT_OK) {
        r = write_file_at(parent, name, file, err);
        (void)close(parent); /* O_PATH only */
    }
    return r == TT_OK ? TT_OK : TT_WRAP(err, r, "write %s/%s", directory, file->path);
}

static int write_all(const char *directory, const struct atomic_writer_file *files, size_t count,
                     struct tt_err *err)
{
    int r = tt_dir_create(directory, DIR_MODE, err);
    for (size_t i = 0; r == TT_OK && i < count; i++) {
        r = write_beneath(directory, &files[i], err);
    }
    return r;
}

/* Reports whether the top-level entry `name` at `path` belongs to a nested mount. Removing or
 * replacing it would detach that mount from running containers. */
static bool is_mount_point(const char *path, const char *name)
{
    struct stat st;
    return strncmp(name, "..", 2) != 0 && lstat(path, &st) == 0 && !S_ISLNK(st.st_mode);
}

/* Creates or replaces a symlink atomically, unless a mount point has its name. */
static int link_to(const char *directory, const char *name, const char *target, struct tt_err *err)
{
    char path[PATH_SIZE];
    char temp_path[PATH_SIZE];
    char current[LINK_SIZE * 4];
    int r = path_of(path, err, directory, name);
    if (r == TT_OK) {
        r = path_of(temp_path, err, directory, "..new");
    }
    if (r != TT_OK) {
        return r;
    }
    ssize_t size = readlink(path, current, sizeof current);
    if (size > 0 ? tt_str_eq_c(tt_str(current, (size_t)size), target)
                 : is_mount_point(path, name)) {
        return TT_OK;
    }
    (void)unlink(temp_path); /* left by a killed agent */
    if (symlink(target, temp_path) != 0 || rename(temp_path, path) != 0) {
        return TT_FAIL_ERRNO(err, errno, "%s", path);
    }
    return TT_OK;
}

bool atomic_writer_has_content(const char *directory)
{
    char link[PATH_SIZE];
    char target[LINK_SIZE];
    return path_of(link, NULL, directory, DATA_LINK) == TT_OK &&
           readlink(link, target, sizeof target) > 0;
}

/* Creates a top-level symlink for the first component of each path. */
static int link_top(const char *directory, const struct atomic_writer_file *files, size_t count,
                    struct tt_err *err)
{
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < count; i++) {
        size_t size = strcspn(files[i].path, "/");
        char name[256];
        char target[256 + sizeof DATA_LINK];
        if (size >= sizeof name) {
            return TT_FAIL(err, TT_EBADREQUEST, "the name %s is too long", files[i].path);
        }
        (void)snprintf(name, sizeof name, "%.*s", (int)size, files[i].path);
        (void)snprintf(target, sizeof target, DATA_LINK "/%s", name);
        r = link_to(directory, name, target, err);
    }
    return r;
}

static bool is_current(const char *entry, const char *data, const struct atomic_writer_file *files,
                       size_t count)
{
    if (strcmp(entry, ".") == 0 || strcmp(entry, "..") == 0 || strcmp(entry, DATA_LINK) == 0 ||
        strcmp(entry, data) == 0) {
        return true;
    }
    for (size_t i = 0; i < count; i++) {
        size_t size = strcspn(files[i].path, "/");
        if (strlen(entry) == size && memcmp(entry, files[i].path, size) == 0) {
            return true;
        }
    }
    return false;
}

/* Removes entries of earlier content. On failure, they remain until the next change. */
static void remove_stale(const char *directory, const char *data,
                         const struct atomic_writer_file *files, size_t count)
{
    DIR *dir = opendir(directory);
    if (dir == NULL) {
        return;
    }
    for (struct dirent *entry = readdir(dir); entry != NULL; entry = readdir(dir)) {
        char path[PATH_SIZE];
        if (!is_current(entry->d_name, data, files, count) &&
            path_of(path, NULL, directory, entry->d_name) == TT_OK &&
            !is_mount_point(path, entry->d_name)) {
            TT_IGNORE(entry->d_type == DT_DIR ? tt_dir_remove_tree(path, NULL) : unlink(path));
        }
    }
    (void)closedir(dir);
}

int atomic_writer_commit(const char *directory, const struct atomic_writer_file *files,
                         size_t count, struct tt_err *err)
{
    char name[LINK_SIZE];
    char data[PATH_SIZE];
    char link[PATH_SIZE];
    char current[LINK_SIZE];
    for (size_t i = 0; i < count; i++) {
        if (!atomic_writer_path_valid(files[i].path)) {
            return TT_FAIL(err, TT_EBADREQUEST, "the path \"%s\" escapes its volume",
                           files[i].path);
        }
    }
    content_name(files, count, name);
    int r = tt_dir_create(directory, DIR_MODE, err);
    if (r == TT_OK) {
        r = path_of(data, err, directory, name);
    }
    if (r == TT_OK) {
        r = path_of(link, err, directory, DATA_LINK);
    }
    if (r != TT_OK) {
        return r;
    }
    ssize_t size = readlink(link, current, sizeof current);
    if (size > 0 && tt_str_eq_c(tt_str(current, (size_t)size), name)) {
        return link_top(directory, files, count, err);
    }
    r = write_all(data, files, count, err);
    if (r == TT_OK) {
        r = link_to(directory, DATA_LINK, name, err);
    }
    if (r != TT_OK) {
        TT_IGNORE(tt_dir_remove_tree(data, NULL)); /* or each failed version would remain */
        return r;
    }
    r = link_top(directory, files, count, err);
    remove_stale(directory, name, files, count);
    return r;
}
