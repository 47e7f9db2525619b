/* The name is validated as well as the file, so that an object cannot refer to a path outside the
 * directory. */
#include "reconciler/provider/installed.h"

#include <sys/stat.h>
#include <unistd.h>

enum { NAME_SIZE_MAX = 63 };

/* Reports whether `path` has the given type, has a trusted owner and is writable only by that
 * owner. */
static bool is_trusted(const char *path, mode_t kind)
{
    struct stat info;
    return stat(path, &info) == 0 && (info.st_mode & S_IFMT) == kind &&
           (info.st_uid == 0 || info.st_uid == geteuid()) &&
           (info.st_mode & (S_IWGRP | S_IWOTH)) == 0;
}

static bool is_plain(struct tt_str name)
{
    for (size_t i = 0; i < name.len; i++) {
        char c = name.ptr[i];
        if (!((c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || (c == '-' && i > 0))) {
            return false;
        }
    }
    return name.len > 0 && name.len <= NAME_SIZE_MAX;
}

int tt_installed_find(const char *dir, struct tt_str name, struct tt_arena *arena,
                      const char **ret_path, struct tt_err *err)
{
    struct stat info;
    if (dir == NULL) {
        return TT_FAIL(err, TT_ENOTFOUND,
                       "the servers have no providers: start them with --providers DIR");
    }
    const char *path =
        is_plain(name) ? tt_arena_printf(arena, "%s/%.*s", dir, TT_STR_ARG(name)) : NULL;
    if (path == NULL || stat(path, &info) != 0) {
        return TT_FAIL(err, TT_ENOTFOUND, "the provider %.*s is not installed on this server",
                       TT_STR_ARG(tt_utf8_head(name, NAME_SIZE_MAX)));
    }
    if (!is_trusted(dir, S_IFDIR) || !is_trusted(path, S_IFREG)) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "the provider %.*s and its directory must be owned by root or the server's "
                       "user, and writable only by their owner",
                       TT_STR_ARG(name));
    }
    *ret_path = path;
    return TT_OK;
}
