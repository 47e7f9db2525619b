#include "agent/volumes/fs_group.h"

#include <errno.h>
#include <glob.h>
#include <limits.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/log.h"
#include "base/mem.h"

int fs_group_apply(const char *directory, unsigned group, struct tt_err *err)
{
    struct stat st;
    if (group == 0) {
        return TT_OK;
    }
    bool ok = stat(directory, &st) == 0 &&
              (st.st_gid == group || chown(directory, (uid_t)-1, group) == 0) &&
              chmod(directory, (st.st_mode & 07777) | S_ISGID | S_IRWXG) == 0;
    return ok ? TT_OK : TT_FAIL_ERRNO(err, errno, "%s", directory);
}

/* Reports whether the volume of any pod is a symlink to `directory`. */
static bool is_in_use(const char *directory, const char *pod_directory)
{
    glob_t found = {0};
    bool is_linked = false;
    TT_AUTO_FREE char *pattern = tt_xasprintf("%s/../*/volumes/*", pod_directory);
    (void)glob(pattern, GLOB_NOSORT, NULL, &found); /* no match is fine */
    for (size_t i = 0; !is_linked && i < found.gl_pathc; i++) {
        char target[PATH_MAX];
        ssize_t size = readlink(found.gl_pathv[i], target, sizeof target);
        is_linked = size > 0 && tt_str_eq_c(tt_str(target, (size_t)size), directory);
    }
    globfree(&found);
    return is_linked;
}

void fs_group_apply_static(const char *directory, unsigned group, const char *pod_directory)
{
    struct tt_err err;
    tt_err_init(&err);
    if (group != 0 && !is_in_use(directory, pod_directory) &&
        fs_group_apply(directory, group, &err) != TT_OK) {
        TT_LOG(TT_LOG_WARN, "volumes", "failed to apply fsGroup", TT_F_ERR(&err));
    }
}
