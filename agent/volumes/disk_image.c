/* Shares are computed from the images on the disk, so they include retained volumes and do not
 * depend on the servers. Pods get a subdirectory of the file system, because databases refuse to
 * initialize a directory that contains lost+found. */
#include "agent/volumes/disk_image.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "agent/volumes/e2fsprogs.h"
#include "agent/volumes/loop_device.h"
#include "agent/volumes/unmount.h"
#include "base/file.h"
#include "base/mem.h"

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
    char *file, *new_file, *mount, *data;
    DIR *lock;      /* `images`, while it is locked */
    DIR *home_lock; /* `home`, while it is locked */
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
    image.new_file = tt_xasprintf("%s/image.new", image.home);
    image.mount = tt_xasprintf("%s/mount", image.home);
    image.data = tt_xasprintf("%s/data", image.mount);
    return image;
}

static void image_fini(struct image *image)
{
    if (image->home_lock != NULL) {
        (void)closedir(image->home_lock);
    }
    if (image->lock != NULL) {
        (void)closedir(image->lock);
    }
    tt_free(image->parent);
    tt_free(image->images);
    tt_free(image->home);
    tt_free(image->file);
    tt_free(image->new_file);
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

/* Locks the image until image_fini. Returns TT_EBUSY while a check or an operator has the lock. */
static int lock_home(struct image *image, struct tt_err *err)
{
    image->home_lock = opendir(image->home);
    if (image->home_lock != NULL && flock(dirfd(image->home_lock), LOCK_EX | LOCK_NB) == 0) {
        return TT_OK;
    }
    return errno == EWOULDBLOCK ? TT_FAIL(err, TT_EBUSY, "%s is being checked", image->file)
                                : TT_FAIL_ERRNO(err, errno, "lock %s", image->home);
}

/* Reports whether `path` is known not to exist, which an I/O error does not prove. */
static bool is_absent(const char *path)
{
    struct stat st;
    return lstat(path, &st) != 0 && (errno == ENOENT || errno == ENOTDIR);
}

bool disk_image_exists(const char *path)
{
    struct image image = image_of(path);
    bool exists = !is_absent(image.file);
    image_fini(&image);
    return exists;
}

/* Creates the symlink, unless it exists. */
static int link_image(const struct image *image, struct tt_err *err)
{
    TT_AUTO_FREE char *target = tt_xasprintf(IMAGES "/%s/mount/data", image->name);
    if (symlink(target, image->path) != 0) {
        return errno == EEXIST ? TT_OK : TT_FAIL_ERRNO(err, errno, "%s", image->path);
    }
    return tt_dir_sync(image->parent, err);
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

/* Reads the status of the complete or incomplete image in `home`. Returns false if it has none. */
static bool stat_image(const char *home, struct stat *ret_st)
{
    TT_AUTO_FREE char *file = tt_xasprintf("%s/image", home);
    TT_AUTO_FREE char *new_file = tt_xasprintf("%s/image.new", home);
    return stat(file, ret_st) == 0 || stat(new_file, ret_st) == 0;
}

int64_t disk_image_reserved(const char *volumes)
{
    TT_AUTO_FREE char *images = tt_xasprintf("%s/" IMAGES, volumes);
    DIR *dir = opendir(images);
    int64_t size = 0;
    if (dir == NULL) {
        return 0;
    }
    for (const struct dirent *entry; (entry = readdir(dir)) != NULL;) {
        TT_AUTO_FREE char *home = tt_xasprintf("%s/%s", images, entry->d_name);
        struct stat st;
        size += entry->d_name[0] != '.' && stat_image(home, &st) ? st.st_blocks * BLOCK_BYTES : 0;
    }
    (void)closedir(dir);
    return size;
}

/* Adds the image in `home` to `share` if it belongs to `ns`. */
static int count_image(const char *home, const char *ns, struct share *share, struct tt_err *err)
{
    TT_AUTO_FREE char *label = tt_xasprintf("%s/namespace", home);
    struct stat st;
    if (!tt_path_exists(label) || !stat_image(home, &st)) {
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

/* Writes and mounts the image. Its blocks are allocated now, because a full disk would otherwise
 * fail writes that the file system in the image has already accepted. */
static int write_image(const struct image *image, off_t size, struct tt_err *err)
{
    int fd = open(image->new_file, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, FILE_MODE);
    if (fd < 0) {
        return TT_FAIL_ERRNO(err, errno, "%s", image->new_file);
    }
    int r = ftruncate(fd, size) == 0 ? e2fsprogs_format(fd, err)
                                     : TT_FAIL_ERRNO(err, errno, "%s", image->new_file);
    if (r == TT_OK && (fallocate(fd, 0, 0, size) != 0 || fsync(fd) != 0)) {
        r = errno == EOPNOTSUPP
                ? TT_FAIL(err, TT_EUNAVAILABLE, "the node's file system cannot preallocate files")
                : TT_FAIL_ERRNO(err, errno, "%s", image->new_file);
    }
    if (r == TT_OK) {
        r = loop_device_mount(fd, image->mount, err);
    }
    (void)close(fd); /* it was synced */
    return r;
}

/* Creates and mounts image.new, durably. */
static int prepare(const struct image *image, const struct disk_image_spec *spec,
                   struct tt_err *err)
{
    TT_AUTO_FREE char *label = tt_xasprintf("%s/namespace", image->home);
    int64_t size_mib = spec->capacity / MIB + JOURNAL_MIB;
    size_mib = size_mib > IMAGE_MIB_MIN ? size_mib : IMAGE_MIB_MIN;
    int r = check_share(image, spec, size_mib, err);
    if (r == TT_OK) {
        r = tt_dir_create(image->mount, PRIVATE_MODE, err);
    }
    if (r == TT_OK) {
        r = tt_file_write_atomic(label, tt_str_c(spec->namespace), FILE_MODE, err);
    }
    if (r == TT_OK) {
        r = write_image(image, size_mib * MIB, err);
    }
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
    if (!is_absent(image->path) || !is_absent(image->file)) {
        return TT_FAIL(err, TT_EEXISTS, "%s or its image already exists", image->path);
    }
    int r = discard(image, err);
    if (r != TT_OK) {
        return r;
    }
    r = prepare(image, spec, err);
    if (r == TT_OK && rename(image->new_file, image->file) != 0) {
        r = TT_FAIL_ERRNO(err, errno, "%s", image->file);
    }
    if (r != TT_OK) {
        TT_IGNORE(discard(image, NULL)); /* the next attempt repeats it */
        return r;
    }
    r = tt_dir_sync(image->home, err);
    return r == TT_OK ? link_image(image, err) : r;
}

int disk_image_create(const char *path, const struct disk_image_spec *spec, struct tt_err *err)
{
    struct image image = image_of(path);
    int r = tt_dir_create(image.images, PRIVATE_MODE, err);
    if (r == TT_OK) {
        r = lock_images(&image, err);
    }
    if (r == TT_OK) {
        r = create(&image, spec, err);
    }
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

/* Checks the image, unless it is attached: e2fsck would corrupt a file system that is in use. */
static int check_image(struct image *image, struct tt_err *err)
{
    bool is_attached = false;
    int r = lock_home(image, err);
    if (r == TT_OK) {
        r = loop_device_is_attached(image->file, &is_attached, err);
    }
    return r == TT_OK && !is_attached ? e2fsprogs_check(image->home, dirfd(image->home_lock), err)
                                      : r;
}

static int mount_image(struct image *image, struct tt_err *err)
{
    int fd = open(image->file, O_RDWR | O_CLOEXEC);
    if (fd < 0) {
        return TT_FAIL_ERRNO(err, errno, "%s", image->file);
    }
    int r = check_image(image, err);
    if (r == TT_OK) {
        r = tt_dir_create(image->mount, PRIVATE_MODE, err);
    }
    if (r == TT_OK) {
        r = loop_device_mount(fd, image->mount, err);
    }
    (void)close(fd); /* nothing was written */
    return r;
}

/* Mounts the image if necessary, and restores a lost symlink. */
static int restore(struct image *image, struct tt_err *err)
{
    struct stat st;
    int r = lock_images(image, err);
    if (r == TT_OK && !is_mounted(image)) {
        r = mount_image(image, err);
    }
    if (r != TT_OK) {
        return r;
    }
    return stat(image->data, &st) == 0 ? link_image(image, err)
                                       : TT_FAIL_ERRNO(err, errno, "%s", image->data);
}

int disk_image_mount(const char *path, struct tt_err *err)
{
    struct image image = image_of(path);
    struct stat st;
    int r = stat(path, &st) == 0 ? TT_OK : restore(&image, err);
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
        bool is_attached = false;
        r = lock_images(&image, err);
        if (r == TT_OK) {
            r = lock_home(&image, err);
        }
        if (r == TT_OK) {
            r = unmount_image(&image, err);
        }
        /* Deleting an image in use would free no space, but hide it from its namespace's share. */
        if (r == TT_OK && loop_device_is_attached(image.file, &is_attached, NULL) == TT_OK &&
            is_attached) {
            r = TT_FAIL(err, TT_EBUSY, "%s is still in use", image.file);
        }
        if (r == TT_OK) {
            r = tt_dir_remove_tree(image.home, err);
        }
    }
    image_fini(&image);
    return r;
}
