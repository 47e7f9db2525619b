/* Tests the names and modes of the directories that the agent creates for a pod. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/volumes/claims.h"
#include "agent/volumes/volumes.h"
#include "base/file.h"

static int setup(void **state)
{
    *state = tt_xstrdup("/tmp/tutti-directories-XXXXXX");
    return mkdtemp(*state) == NULL;
}

static int teardown(void **state)
{
    TT_AUTO_FREE char *root = *state;
    return tt_dir_remove_tree(root, NULL);
}

static int find_claim(void *ctx, struct tt_str ns, struct tt_str claim, struct claimed *ret_claimed,
                      struct tt_err *err)
{
    (void)ns, (void)claim, (void)err;
    *ret_claimed = (struct claimed){.directory = ctx, .type = "", .is_provisioned = true};
    return TT_OK;
}

/* Applies the volumes "empty" and "data" of a pod whose name has `name_size` characters. */
static void apply(const char *root, int name_size)
{
    TT_AUTO_FREE char *claimed = tt_xasprintf("%s/claimed", root);
    TT_AUTO_FREE char *json = tt_xasprintf(
        "{\"metadata\":{\"name\":\"%0*d\",\"namespace\":\"shop\",\"uid\":\"u\"},\"spec\":{"
        "\"securityContext\":{\"fsGroup\":%u},\"containers\":[{\"name\":\"c\",\"image\":\"i\"}],"
        "\"volumes\":[{\"name\":\"empty\",\"emptyDir\":{}},"
        "{\"name\":\"data\",\"persistentVolumeClaim\":{\"claimName\":\"c\"}}]}}",
        name_size, 0, getgid() > 0 ? getgid() : 5);
    struct pod *pod;
    struct volumes *plan;
    assert_int_equal(tt_dir_create(claimed, 0700, NULL), TT_OK);
    assert_int_equal(pod_new(tt_str_c(json), &pod, NULL), TT_OK);
    const struct env_context context = {.pod = pod, .claims = {find_claim, claimed}};
    assert_int_equal(volumes_plan(root, &context, &plan, NULL), TT_OK);
    assert_int_equal(volumes_apply(plan, NULL), TT_OK);
    volumes_free(plan);
    pod_unref(pod);
}

static void assert_mode(const char *path, unsigned mode)
{
    struct stat st;
    assert_int_equal(stat(path, &st), 0);
    assert_int_equal(st.st_mode & 07777, mode);
}

static void volumes_keep_the_modes_that_the_pod_sets(void **state)
{
    const char *root = *state;
    TT_AUTO_FREE char *empty = tt_xasprintf("%s/pods/u/volumes/empty", root);
    TT_AUTO_FREE char *data = tt_xasprintf("%s/pods/u/volumes/data", root);
    apply(root, 1);
    assert_mode(empty, 02777);
    assert_mode(data, 02770);
    assert_true(chmod(empty, 01777) == 0 && chmod(data, 0700) == 0);
    apply(root, 1);
    assert_mode(empty, 01777);
    assert_mode(data, 0700);
}

static void the_longest_pod_name_fits_in_the_log_directory(void **state)
{
    TT_AUTO_FREE char *logs = tt_xasprintf("%s/logs", (const char *)*state);
    apply(*state, 253);
    assert_int_equal(volumes_remove(*state, "u", NULL), TT_OK);
    assert_int_equal(rmdir(logs), 0);
}

static int find_static(void *ctx, struct tt_str ns, struct tt_str claim,
                       struct claimed *ret_claimed, struct tt_err *err)
{
    (void)ns, (void)claim, (void)err;
    *ret_claimed = *(struct claimed *)ctx;
    return TT_OK;
}

static void apply_static(const char *root, const char *uid, struct claimed claimed,
                         bool is_read_only)
{
    TT_AUTO_FREE char *json = tt_xasprintf(
        "{\"metadata\":{\"name\":\"p\",\"namespace\":\"shop\",\"uid\":\"%s\"},\"spec\":{"
        "\"securityContext\":{\"fsGroup\":%u},\"containers\":[{\"name\":\"c\",\"image\":\"i\"}],"
        "\"volumes\":[{\"name\":\"data\","
        "\"persistentVolumeClaim\":{\"claimName\":\"c\",\"readOnly\":%s}}]}}",
        uid, getgid() > 0 ? getgid() : 5, is_read_only ? "true" : "false");
    struct pod *pod;
    struct volumes *plan;
    assert_int_equal(pod_new(tt_str_c(json), &pod, NULL), TT_OK);
    const struct env_context context = {.pod = pod, .claims = {find_static, &claimed}};
    assert_int_equal(volumes_plan(root, &context, &plan, NULL), TT_OK);
    assert_int_equal(volumes_apply(plan, NULL), TT_OK);
    volumes_free(plan);
    pod_unref(pod);
}

static void fs_group_applies_to_a_writable_unused_local_volume(void **state)
{
    const char *root = *state;
    TT_AUTO_FREE char *disk = tt_xasprintf("%s/disk", root);
    struct claimed claimed = {.directory = disk, .type = "Directory"};
    assert_int_equal(mkdir(disk, 0700), 0);
    apply_static(root, "host-path", claimed, false);
    assert_int_equal(volumes_remove(root, "host-path", NULL), TT_OK);
    claimed.is_local = true;
    apply_static(root, "reader", claimed, true);
    assert_int_equal(volumes_remove(root, "reader", NULL), TT_OK);
    assert_mode(disk, 0700);
    apply_static(root, "first", claimed, false);
    assert_mode(disk, 02770);
    assert_int_equal(chmod(disk, 0700), 0);
    apply_static(root, "second", claimed, false);
    assert_mode(disk, 0700);
    claimed.directory = "/proc/self/fdinfo"; /* rejects chmod */
    apply_static(root, "immutable", claimed, false);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(fs_group_applies_to_a_writable_unused_local_volume, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(volumes_keep_the_modes_that_the_pod_sets, setup, teardown),
        cmocka_unit_test_setup_teardown(the_longest_pod_name_fits_in_the_log_directory, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
