/* Tests base/file: whole-file reads, atomic replacement and directories. */
#include "base/file.h"
#include "base/mem.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cmocka.h>

enum { PATH_SIZE = 512 };

/* Creates a temporary directory. The test removes it with drop_dir. */
static void create_temp_dir(char dir[PATH_SIZE])
{
    const char *base = getenv("TMPDIR");
    int len = snprintf(dir, PATH_SIZE, "%s/tutti-file-XXXXXX", base ? base : "/tmp");
    assert_in_range(len, 1, PATH_SIZE - 1);
    assert_non_null(mkdtemp(dir));
}

static void drop_dir(const char *dir)
{
    assert_int_equal(tt_dir_remove_tree(dir, NULL), TT_OK);
    assert_false(tt_path_exists(dir));
}

static void path_in(char out[PATH_SIZE], const char *dir, const char *name)
{
    int len = snprintf(out, PATH_SIZE, "%.400s/%.100s", dir, name);
    assert_in_range(len, 1, PATH_SIZE - 1);
}

static size_t entry_count(const char *path)
{
    size_t count = 0;
    DIR *dir = opendir(path);
    assert_non_null(dir);
    while (readdir(dir)) {
        count++;
    }
    closedir(dir);
    return count - 2; /* "." and ".." */
}

static void atomic_replace_leaves_no_temporary_file(void **state)
{
    (void)state; /* no fixture */
    char dir[PATH_SIZE];
    char path[PATH_SIZE];
    struct stat info;
    struct tt_buf buf;
    create_temp_dir(dir);
    path_in(path, dir, "f");
    assert_int_equal(tt_file_write_atomic(path, TT_STR("old"), 0644, NULL), TT_OK);
    assert_int_equal(tt_file_write_atomic(path, TT_STR("new bytes"), 0600, NULL), TT_OK);
    assert_int_equal(tt_file_read(path, 100, &buf, NULL), TT_OK);
    assert_true(tt_str_eq_c(tt_buf_view(&buf), "new bytes"));
    tt_buf_fini(&buf);
    assert_int_equal(stat(path, &info), 0);
    assert_int_equal(info.st_mode & 0777, 0600);
    assert_int_equal(entry_count(dir), 1);
    drop_dir(dir);
}

static void read_rejects_oversized_and_missing_files(void **state)
{
    (void)state; /* no fixture */
    char dir[PATH_SIZE];
    char path[PATH_SIZE];
    struct tt_buf buf;
    struct tt_err err;
    tt_err_init(&err);
    create_temp_dir(dir);
    path_in(path, dir, "f");
    assert_int_equal(tt_file_read(path, 100, &buf, &err), TT_ENOTFOUND);
    assert_int_equal(tt_file_write_atomic(path, TT_STR("12345"), 0600, NULL), TT_OK);
    assert_int_equal(tt_file_read(path, 4, &buf, &err), TT_ETOOLARGE);
    tt_buf_fini(&buf);
    assert_int_equal(tt_file_read(path, 5, &buf, &err), TT_OK);
    tt_buf_fini(&buf);
    drop_dir(dir);
}

static void a_failed_replacement_keeps_the_old_file(void **state)
{
    (void)state; /* no fixture */
    char dir[PATH_SIZE];
    char path[PATH_SIZE];
    create_temp_dir(dir);
    path_in(path, dir, "sub/f");
    assert_int_equal(tt_file_write_atomic(path, TT_STR("x"), 0600, NULL), TT_ENOTFOUND);
    path_in(path, dir, "sub");
    assert_int_equal(tt_dir_create(path, 0700, NULL), TT_OK);
    /* A directory cannot be replaced by a file: the rename fails after the write. */
    assert_true(tt_file_write_atomic(path, TT_STR("x"), 0600, NULL) < 0);
    assert_int_equal(entry_count(dir), 1);
    drop_dir(dir);
}

static void directories_are_created_with_parents(void **state)
{
    (void)state; /* no fixture */
    char dir[PATH_SIZE];
    char path[PATH_SIZE];
    create_temp_dir(dir);
    path_in(path, dir, "a/b/c");
    assert_int_equal(tt_dir_create(path, 0700, NULL), TT_OK);
    assert_int_equal(tt_dir_create(path, 0700, NULL), TT_OK);
    assert_true(tt_path_exists(path));
    path_in(path, dir, "file");
    assert_int_equal(tt_file_write_atomic(path, TT_STR("x"), 0600, NULL), TT_OK);
    assert_int_equal(tt_dir_create(path, 0700, NULL), TT_EEXISTS);
    drop_dir(dir);
}

static void removing_a_tree_does_not_follow_links(void **state)
{
    (void)state; /* no fixture */
    char dir[PATH_SIZE];
    char kept[PATH_SIZE];
    char link_path[PATH_SIZE];
    create_temp_dir(dir);
    path_in(kept, dir, "kept/inner");
    assert_int_equal(tt_dir_create(kept, 0700, NULL), TT_OK);
    path_in(link_path, dir, "tree/deep");
    assert_int_equal(tt_dir_create(link_path, 0700, NULL), TT_OK);
    path_in(link_path, dir, "tree/deep/link");
    assert_int_equal(symlink(kept, link_path), 0);
    path_in(link_path, dir, "tree");
    assert_int_equal(tt_dir_remove_tree(link_path, NULL), TT_OK);
    assert_int_equal(tt_dir_remove_tree(link_path, NULL), TT_OK); /* removal is idempotent */
    assert_true(tt_path_exists(kept));
    drop_dir(dir);
}

static void touch_at(int dir_fd, const char *name)
{
    int fd = openat(dir_fd, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    assert_true(fd >= 0);
    close(fd);
}

/* Enough files that a subdirectory is rarely the last entry, in any readdir order. */
enum { AFTER_COUNT = 16 };

/* Creates path/d/d/... with `levels` levels. Each has a sibling directory, a symlink, and files
 * created before and after the next level. */
static void create_deep_tree(const char *path, unsigned levels, const char *link_target)
{
    assert_int_equal(mkdir(path, 0700), 0);
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    for (unsigned i = 0; i < levels; i++) {
        assert_true(fd >= 0);
        touch_at(fd, "before");
        assert_int_equal(mkdirat(fd, "d", 0700), 0);
        assert_int_equal(mkdirat(fd, "sibling", 0700), 0);
        assert_int_equal(symlinkat(link_target, fd, "link"), 0);
        for (unsigned k = 0; k < AFTER_COUNT; k++) {
            char name[16];
            (void)snprintf(name, sizeof name, "after%u", k);
            touch_at(fd, name);
        }
        int next = openat(fd, "d", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        close(fd);
        fd = next;
    }
    assert_true(fd >= 0);
    close(fd);
}

/* Lowers RLIMIT_NOFILE so that `count` descriptors remain. Returns the previous limit. */
static struct rlimit limit_descriptors(unsigned count)
{
    struct rlimit before;
    int lowest = dup(STDOUT_FILENO);
    assert_true(lowest >= 0);
    close(lowest);
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &before), 0);
    const struct rlimit few = {(rlim_t)lowest + count, before.rlim_max};
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &few), 0);
    return before;
}

static void a_tree_of_any_depth_is_removed_with_few_descriptors(void **state)
{
    (void)state; /* no fixture */
    char dir[PATH_SIZE];
    char kept[PATH_SIZE];
    char path[PATH_SIZE];
    create_temp_dir(dir);
    path_in(kept, dir, "kept/inner");
    assert_int_equal(tt_dir_create(kept, 0700, NULL), TT_OK);
    path_in(path, dir, "tree");
    create_deep_tree(path, 300, kept);
    path_in(kept, dir, "kept");
    struct rlimit before = limit_descriptors(48);
    int r = tt_dir_remove_tree(path, NULL);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &before), 0);
    assert_int_equal(r, TT_OK);
    assert_int_equal(entry_count(dir), 1);
    assert_int_equal(entry_count(kept), 1);
    drop_dir(dir);
}

static void a_removal_that_fails_removes_the_rest_and_can_be_repeated(void **state)
{
    (void)state; /* no fixture */
    char dir[PATH_SIZE];
    char path[PATH_SIZE];
    char sub[PATH_SIZE];
    struct tt_err err;
    tt_err_init(&err);
    create_temp_dir(dir);
    path_in(path, dir, "tree");
    create_deep_tree(path, 20, dir);
    struct rlimit before = limit_descriptors(8); /* too few to open all levels */
    int r = tt_dir_remove_tree(path, &err);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &before), 0);
    assert_true(r < 0);
    assert_string_not_equal(tt_err_cause(&err), "");
    assert_int_equal(entry_count(path), 1); /* only the path to the failure remains */
    path_in(sub, path, "d/d");
    assert_int_equal(entry_count(sub), 1);
    assert_int_equal(tt_dir_remove_tree(path, NULL), TT_OK);
    assert_false(tt_path_exists(path));
    drop_dir(dir);
}

/* Enters a private mount namespace, or skips the test if that is not possible. */
static void needs_mounts(void)
{
    if (unshare(CLONE_NEWNS) != 0 || mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0) {
        print_message("skipped: no mount namespace of the test's own\n");
        skip();
    }
}

static void tree_removal_does_not_cross_mounts(void **state)
{
    (void)state; /* no fixture */
    char dir[PATH_SIZE];
    char kept[PATH_SIZE];
    char mount_point[PATH_SIZE];
    char path[PATH_SIZE];
    struct tt_err err;
    tt_err_init(&err);
    needs_mounts();
    create_temp_dir(dir);
    path_in(kept, dir, "kept/inner");
    assert_int_equal(tt_dir_create(kept, 0700, NULL), TT_OK);
    path_in(kept, dir, "kept");
    path_in(mount_point, dir, "tree/deep/place");
    assert_int_equal(tt_dir_create(mount_point, 0700, NULL), TT_OK);
    path_in(path, dir, "tree");
    /* On the same file system. */
    assert_int_equal(mount(kept, mount_point, NULL, MS_BIND, NULL), 0);
    assert_int_equal(tt_dir_remove_tree(path, &err), TT_EBUSY);
    assert_non_null(strstr(tt_err_cause(&err), "place is a mount point"));
    assert_int_equal(tt_dir_remove_tree(mount_point, NULL), TT_EBUSY);
    assert_int_equal(entry_count(kept), 1);
    assert_int_equal(umount2(mount_point, 0), 0);
    assert_int_equal(tt_dir_remove_tree(path, NULL), TT_OK);
    assert_int_equal(entry_count(kept), 1);
    drop_dir(dir);
}

static void owner_removes_a_tree_without_permissions(void **state)
{
    char root[] = "/tmp/tutti-locked-XXXXXX";
    uid_t user = geteuid();
    (void)state;
    if (user == 0 && seteuid(65534) != 0) {
        print_message("this user namespace has no unprivileged user\n");
        skip();
    }
    assert_non_null(mkdtemp(root));
    TT_AUTO_FREE char *outer = tt_xasprintf("%s/a", root);
    TT_AUTO_FREE char *inner = tt_xasprintf("%s/a/b", root);
    bool is_created = mkdir(outer, 0300) == 0 && mkdir(inner, 0) == 0 && chmod(root, 0500) == 0;
    int r = tt_dir_remove_tree(root, NULL);
    assert_int_equal(seteuid(user), 0);
    assert_true(is_created);
    assert_int_equal(r, TT_OK);
    assert_int_equal(access(root, F_OK), -1);
}

/* Disables openat2 as systemd's RestrictSUIDSGID= does. The filter is permanent, so this test runs
 * last. */
static void trees_are_removed_without_openat2(void **state)
{
    struct sock_filter code[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_openat2, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | ENOSYS),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    const struct sock_fprog program = {sizeof code / sizeof code[0], code};
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0 ||
        prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) != 0) {
        skip();
    }
    removing_a_tree_does_not_follow_links(state);
    owner_removes_a_tree_without_permissions(state);
    tree_removal_does_not_cross_mounts(state);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(owner_removes_a_tree_without_permissions),
        cmocka_unit_test(atomic_replace_leaves_no_temporary_file),
        cmocka_unit_test(read_rejects_oversized_and_missing_files),
        cmocka_unit_test(a_failed_replacement_keeps_the_old_file),
        cmocka_unit_test(directories_are_created_with_parents),
        cmocka_unit_test(removing_a_tree_does_not_follow_links),
        cmocka_unit_test(a_tree_of_any_depth_is_removed_with_few_descriptors),
        cmocka_unit_test(a_removal_that_fails_removes_the_rest_and_can_be_repeated),
        cmocka_unit_test(tree_removal_does_not_cross_mounts),
        cmocka_unit_test(trees_are_removed_without_openat2),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
