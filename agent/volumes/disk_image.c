/* Shares are computed from the images on the disk, so they include retained volumes and do not
 * depend on the servers. Pods get a subdirectory of the file system, because databases refuse to
 * initialize a directory that contains lost+found. */
#include "agent/volumes/disk_image.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <spawn.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <unistd.h>

#include "agent/volumes/loop_device.h"
#include "agent/volumes/unmount.h"
#include "base/file.h"
#include "base/mem.h"

#define MKE2FS "/sbin/mke2fs"
#define IMAGES ".images"

enum {
    MIB = 1 << 20,
    JOURNAL_MIB = 4, /* the smallest journal, which is added to the capacity */
    IMAGE_MIB_MIN = 8,
    IMAGES_MAX = 256, /* per namespace; each has a mount, a device and a kernel thread */
    NAMESPACE_SIZE_MAX = 256,
    BLOCK_BYTES = 512,
    PRIVATE_MODE = 0700,
    FILE_MODE = 0600,
    SHARED_MODE = 0777,
};

struct image {
    const char *path; /* borrowed; the volume */
    const char *name; /* its last segment */
    char *parent;     /* owned, as are the following; volumes */
    char *images;     /* volumes/.images */
    char *home;       /* volumes/.images/NAME */
    char *file, *mount, *data;
    DIR *lock; /* `images`, while it is locked */
};
struct share {
    size_t count;
    int64_t size_mib, allocated_mib; /* these differ if the images have holes */
};

static struct image image_of(const char *path)
{
    struct image image = {.path = path, .name = strrchr(path, '/') + 1};
    image.parent = tt_xstrndup(path, (size_t)(image.name - 1 - path));
    image.images = tt_xasprintf("%s/" IMAGES, image.parent);
    image.home = tt_xasprintf("%s/%s", image.images, image.name);
    image.file = tt_xasprintf("%s/image", image.home);
    image.mount = tt_xasprintf("%s/mount", image.home);
    image.data = tt_xasprintf("%s/data", image.mount);
    return image;
}

static void image_fini(struct image *image)
{
    if (image->lock != NULL) {
        (void)closedir(image->lock);
    }
    tt_free(image->parent);
    tt_free(image->images);
    tt_free(image->home);
    tt_free(image->file);
    tt_free(image->mount);
    tt_free(image->data);
}

/* Waits for the lock, which image_fini releases. */
static int lock_images(struct image *image, struct tt_err *err)
{
    image->lock = opendir(image->images);
    return image->lock != NULL && flock(dirfd(image->lock), LOCK_EX) == 0
               ? TT_OK
               : TT_FAIL_ERRNO(err, errno, "lock %s", image->images);
}

/* Unmounts the image. Removing the mount point also does so in other mount namespaces. */
static int unmount_image(const struct image *image, struct tt_err *err)
{
    int r = tt_path_exists(image->mount) ? unmount_all_at(image->mount, err) : TT_OK;
    return r == TT_OK ? tt_dir_remove_tree(image->mount, err) : r;
}

static int discard(const struct image *image, struct tt_err *err)
{
    int r = unmount_image(image, err);
    return r == TT_OK ? tt_dir_remove_tree(image->home, err) : r;
}

/* ---- the share of a namespace ---- */

/* Adds the image in `home` to `share` if it belongs to `ns`. */
static int count_image(const char *home, const char *ns, struct share *share, struct tt_err *err)
{
    TT_AUTO_FREE char *label = tt_xasprintf("%s/namespace", home);
    TT_AUTO_FREE char *file = tt_xasprintf("%s/image", home);
    struct stat st;
    if (!tt_path_exists(label) || stat(file, &st) != 0) {
        return TT_OK;
    }
    TT_AUTO_BUF struct tt_buf owner;
    int r = tt_file_read(label, NAMESPACE_SIZE_MAX, &owner, err);
    if (r == TT_OK && tt_str_eq_c(tt_str_trim(tt_buf_view(&owner)), ns)) {
        share->count++;
        share->size_mib += st.st_size / MIB;
        share->allocated_mib += st.st_blocks / (MIB / BLOCK_BYTES);
    }
    return r;
}

/* Checks that the namespace's images, with a new one, fit into its share of the space that it could
 * use without causing disk pressure. */
static int check_share(const struct image *image, const struct disk_image_spec *spec,
                       int64_t size_mib, struct tt_err *err)
{
    const struct eviction_options *options = spec->options;
    struct share share = {0};
    struct statvfs fs;
    int r = TT_OK;
    for (const struct dirent *entry; r == TT_OK && (entry = readdir(image->lock)) != NULL;) {
        TT_AUTO_FREE char *home = tt_xasprintf("%s/%s", image->images, entry->d_name);
        r = entry->d_name[0] != '.' ? count_image(home, spec->namespace, &share, err) : TT_OK;
    }
    if (r != TT_OK || statvfs(image->images, &fs) != 0) {
        return r != TT_OK ? r : TT_FAIL_ERRNO(err, errno, "%s", image->images);
    }
    if (share.count >= IMAGES_MAX) {
        return TT_FAIL(err, TT_ENOSPACE,
                       "namespace %s has reached the limit of %d volumes per node", spec->namespace,
                       IMAGES_MAX);
    }
    int64_t total = (int64_t)(fs.f_blocks * fs.f_frsize);
    int64_t nodefs = thresholds_value(&options->hard[EVICTION_NODEFS], total);
    int64_t imagefs = thresholds_value(&options->hard[EVICTION_IMAGEFS], total);
    int64_t spare = (int64_t)(fs.f_bavail * fs.f_frsize) - (nodefs > imagefs ? nodefs : imagefs);
    int64_t limit_mib =
        (spare / MIB + share.allocated_mib) * (int64_t)options->volume_percent / 100;
    int64_t left_mib = limit_mib > share.size_mib ? limit_mib - share.size_mib : 0;
    return size_mib <= left_mib
               ? TT_OK
               : TT_FAIL(err, TT_ENOSPACE,
                         "the claim needs %" PRId64 " MiB, but only %" PRId64
                         " MiB remain of the share of namespace %s on this node (request less, "
                         "delete claims, or change the agent's --volume-namespace-share)",
                         size_mib, left_mib, spec->namespace);
}

/* ---- creating ---- */

/* Creates the file system. mke2fs gets the open file instead of its path, so that one that outlives
 * the agent cannot overwrite a later image. The image has only zeros, so nothing is cleared. */
static int run_mke2fs(int fd, struct tt_err *err)
{
    static const char *const argv[] = {MKE2FS,
                                       "-qF",
                                       "-text4",
                                       "-Tdefault",
                                       "-b4096",
                                       "-I256",
                                       "-i16384",
                                       "-m0",
                                       "-O^resize_inode",
                                       "-Enodiscard,lazy_itable_init=1,lazy_journal_init=1",
                                       "/proc/self/fd/0",
                                       NULL};
    char *const environment[] = {NULL};
    posix_spawn_file_actions_t actions;
    int status = -1;
    pid_t pid = 0;
    (void)posix_spawn_file_actions_init(&actions); /* cannot fail in glibc */
    bool ok = posix_spawn_file_actions_adddup2(&actions, fd, STDIN_FILENO) == 0 &&
              posix_spawn_file_actions_addclosefrom_np(&actions, 3) == 0;
    int failed =
        ok ? posix_spawn(&pid, MKE2FS, &actions, NULL, (char *const *)(uintptr_t)argv, environment)
           : ENOMEM;
    (void)posix_spawn_file_actions_destroy(&actions);
    if (failed != 0) {
        return failed == ENOENT
                   ? TT_FAIL(err, TT_EUNAVAILABLE, MKE2FS " is missing: install e2fsprogs")
                   : TT_FAIL_ERRNO(err, failed, "run " MKE2FS);
    }
    while (waitpid(pid, &status, 0) < 0 && errno == EINTR) {
    }
    return status == 0 ? TT_OK : TT_FAIL(err, TT_EIO, MKE2FS " failed: see the agent's log");
}

/* Writes and mounts the image. Its blocks are allocated now, because a full disk would otherwise
 * fail writes that the file system in the image has already accepted. */
static int write_image(const struct image *image, off_t size, struct tt_err *err)
{
    int fd = open(image->file, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, FILE_MODE);
    if (fd < 0) {
        return TT_FAIL_ERRNO(err, errno, "%s", image->file);
    }
    int r = ftruncate(fd, size) == 0 ? run_mke2fs(fd, err)
                                     : TT_FAIL_ERRNO(err, errno, "%s", image->file);
    if (r == TT_OK && (fallocate(fd, 0, 0, size) != 0 || fsync(fd) != 0)) {
        r = errno == EOPNOTSUPP
                ? TT_FAIL(err, TT_EUNAVAILABLE, "the node's file system cannot preallocate files")
                : TT_FAIL_ERRNO(err, errno, "%s", image->file);
    }
    r = r == TT_OK ? loop_device_mount(fd, image->mount, err) : r;
    (void)close(fd); /* it was synced */
    return r;
}

/* Creates everything except the symlink, durably. */
static int prepare(const struct image *image, const struct disk_image_spec *spec,
                   struct tt_err *err)
{
    TT_AUTO_FREE char *label = tt_xasprintf("%s/namespace", image->home);
    int64_t size_mib = spec->capacity / MIB + JOURNAL_MIB;
    size_mib = size_mib > IMAGE_MIB_MIN ? size_mib : IMAGE_MIB_MIN;
    int r = check_share(image, spec, size_mib, err);
    r = r == TT_OK ? tt_dir_create(image->mount, PRIVATE_MODE, err) : r;
    r = r == TT_OK ? tt_file_write_atomic(label, tt_str_c(spec->namespace), FILE_MODE, err) : r;
    r = r == TT_OK ? write_image(image, size_mib * MIB, err) : r;
    if (r == TT_OK &&
        (mkdir(image->data, SHARED_MODE) != 0 || chmod(image->data, SHARED_MODE) != 0)) {
        r = TT_FAIL_ERRNO(err, errno, "%s", image->data);
    }
    const char *const changed[] = {image->data, image->home, image->images, image->parent};
    for (size_t i = 0; r == TT_OK && i < sizeof changed / sizeof changed[0]; i++) {
        r = tt_dir_sync(changed[i], err);
    }
    return r;
}

static int create(const struct image *image, const struct disk_image_spec *spec, struct tt_err *err)
{
    TT_AUTO_FREE char *target = tt_xasprintf(IMAGES "/%s/mount/data", image->name);
    struct stat st;
    if (lstat(image->path, &st) == 0) {
        return TT_OK; /* another pod was first */
    }
    int r = errno == ENOENT ? discard(image, err) : TT_FAIL_ERRNO(err, errno, "%s", image->path);
    if (r != TT_OK) {
        return r;
    }
    r = prepare(image, spec, err);
    if (r == TT_OK && symlink(target, image->path) != 0) {
        r = TT_FAIL_ERRNO(err, errno, "%s", image->path);
    }
    if (r != TT_OK) {
        TT_IGNORE(discard(image, NULL)); /* the next attempt repeats it */
    }
    return r == TT_OK ? tt_dir_sync(image->parent, err) : r;
}

int disk_image_create(const char *path, const struct disk_image_spec *spec, struct tt_err *err)
{
    struct image image = image_of(path);
    int r = tt_dir_create(image.images, PRIVATE_MODE, err);
    r = r == TT_OK ? lock_images(&image, err) : r;
    r = r == TT_OK ? create(&image, spec, err) : r;
    image_fini(&image);
    return r;
}

/* ---- mounting and removing ---- */

static bool is_mounted(const struct image *image)
{
    struct stat inner, outer;
    return stat(image->mount, &inner) == 0 && stat(image->home, &outer) == 0 &&
           inner.st_dev != outer.st_dev;
}

static int mount_image(const struct image *image, struct tt_err *err)
{
    int fd = open(image->file, O_RDWR | O_CLOEXEC);
    if (fd < 0) {
        return TT_FAIL_ERRNO(err, errno, "%s", image->file);
    }
    int r = loop_device_mount(fd, image->mount, err);
    (void)close(fd); /* nothing was written */
    return r;
}

int disk_image_mount(const char *path, struct tt_err *err)
{
    struct image image = image_of(path);
    struct stat st;
    int r = TT_OK;
    if (stat(path, &st) != 0) { /* the symlink dangles */
        r = lock_images(&image, err);
        r = r == TT_OK && !is_mounted(&image) ? mount_image(&image, err) : r;
    }
    if (r == TT_OK && stat(path, &st) != 0) {
        r = TT_FAIL_ERRNO(err, errno, "%s", path);
    }
    image_fini(&image);
    return r != TT_OK ? TT_WRAP(err, r, "its data is not accessible") : TT_OK;
}

int disk_image_remove(const char *path, struct tt_err *err)
{
    struct image image = image_of(path);
    int r = TT_OK;
    if (tt_path_exists(image.home)) {
        r = lock_images(&image, err);
        r = r == TT_OK ? unmount_image(&image, err) : r;
        /* Deleting an image in use would free no space, but hide it from its namespace's share. */
        if (r == TT_OK && loop_device_is_attached(image.file)) {
            r = TT_FAIL(err, TT_EBUSY, "%s is still in use", image.file);
        }
        r = r == TT_OK ? tt_dir_remove_tree(image.home, err) : r;
    }
    image_fini(&image);
    return r;
}
