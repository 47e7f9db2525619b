/* The mount outlives the agent, so shippers keep reading while it restarts. */
#include "agent/server/log_links.h"

#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/file.h"
#include "base/mem.h"

int log_links_open(const char *root, const char *dir, struct tt_err *err)
{
    TT_AUTO_FREE char *logs = tt_xasprintf("%s/logs", root);
    TT_AUTO_FREE char *pods = tt_xasprintf("%s/pods", dir);
    TT_AUTO_FREE char *containers = tt_xasprintf("%s/containers", dir);
    struct stat own, published;
    int r = tt_dir_create(logs, 0700, err);
    if (r != TT_OK) {
        return r;
    }
    r = tt_dir_create(containers, 0755, err);
    if (r != TT_OK || (stat(logs, &own) == 0 && stat(pods, &published) == 0 &&
                       own.st_dev == published.st_dev && own.st_ino == published.st_ino)) {
        return r;
    }
    if (stat(pods, &published) == 0 && published.st_nlink == 0) {
        (void)umount2(pods, MNT_DETACH); /* the data directory was deleted */
    }
    if (rmdir(pods) != 0 && (errno == ENOTEMPTY || errno == EEXIST)) {
        return TT_FAIL(err, TT_EEXISTS, "%s contains the logs of another program; remove them",
                       pods);
    }
    r = tt_dir_create(pods, 0700, err);
    if (r == TT_OK && mount(logs, pods, NULL, MS_BIND, NULL) != 0) {
        r = TT_FAIL_ERRNO(err, errno, "mount %s on %s", logs, pods);
    }
    return r;
}

bool log_links_update(const char *dir, const struct tt_map *links)
{
    TT_AUTO_FREE char *containers = tt_xasprintf("%s/containers", dir);
    TT_AUTO_FREE char *pods = tt_xasprintf("%s/pods/", dir);
    DIR *listing = opendir(containers);
    if (listing == NULL) {
        return false;
    }
    int fd = dirfd(listing);
    for (struct dirent *entry = readdir(listing); entry != NULL; entry = readdir(listing)) {
        char target[PATH_MAX];
        ssize_t size = tt_map_get(links, tt_str_c(entry->d_name)) == NULL
                           ? readlinkat(fd, entry->d_name, target, sizeof target)
                           : 0;
        if (size > 0 && tt_str_starts(tt_str(target, (size_t)size), tt_str_c(pods))) {
            (void)unlinkat(fd, entry->d_name, 0);
        }
    }
    struct tt_str name;
    void *target;
    bool is_complete = true;
    for (size_t cursor = 0; tt_map_next(links, &cursor, &name, &target);) {
        TT_AUTO_FREE char *file = tt_str_xdup(name);
        is_complete &= symlinkat(target, fd, file) == 0 || errno == EEXIST;
    }
    (void)closedir(listing);
    return is_complete;
}
