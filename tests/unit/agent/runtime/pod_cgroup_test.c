/* Checks the settings of pod cgroups against fixture trees of cgroup v1 and v2. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/runtime/pod_cgroup.h"
#include "base/file.h"

#define POD     "/k8s.io/ns-shop/pod-u"
#define LIMITED "{\"limits\":{\"cpu\":\"500m\",\"memory\":\"1Mi\"},\"requests\":{\"cpu\":\"500m\"}}"

struct setting {
    const char *file, *value;
};

/* Applies a pod whose second container has `resources`, and compares three control files. */
static void check(bool is_unified, const char *resources, const struct setting expected[3])
{
    char mount[] = "/tmp/tutti-cgroup-XXXXXX";
    struct pod *pod;
    TT_AUTO_FREE char *json = tt_xasprintf(
        "{\"metadata\":{\"uid\":\"u\",\"namespace\":\"shop\",\"name\":\"p\"},\"spec\":{"
        "\"containers\":[{\"name\":\"a\",\"resources\":" LIMITED
        "},{\"name\":\"b\",\"resources\":%s}]}}",
        resources);
    assert_int_equal(pod_new(tt_str_c(json), &pod, NULL), TT_OK);
    assert_non_null(mkdtemp(mount));
    for (size_t i = 0; i < 3; i++) {
        TT_AUTO_FREE char *path = tt_xasprintf("%s%s", mount, expected[i].file);
        for (char *slash = strchr(path + 1, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
            *slash = '\0';
            (void)mkdir(path, 0700);
            *slash = '/';
        }
        assert_int_equal(mknod(path, S_IFREG | 0600, 0), 0);
    }
    TT_AUTO_FREE char *pids = tt_xasprintf("%s/pids", mount);
    assert_int_equal(tt_dir_create(pids, 0700, NULL), TT_OK);
    assert_int_equal(pod_cgroup_apply(mount, is_unified, pod, NULL), TT_OK);
    for (size_t i = 0; i < 3; i++) {
        TT_AUTO_FREE char *path = tt_xasprintf("%s%s", mount, expected[i].file);
        struct tt_buf text;
        assert_int_equal(tt_file_read(path, 64, &text, NULL), TT_OK);
        assert_true(tt_str_eq_c(tt_buf_view(&text), expected[i].value));
        tt_buf_fini(&text);
        assert_int_equal(unlink(path), 0);
    }
    pod_cgroup_remove(mount, "u");
    TT_AUTO_FREE char *parent =
        tt_xasprintf("%s%s/k8s.io/ns-shop", mount, is_unified ? "" : "/cpu");
    assert_false(tt_path_exists(parent));
    assert_int_equal(tt_dir_remove_tree(mount, NULL), TT_OK);
    pod_unref(pod);
}

static void limits_are_summed(void **state)
{
    (void)state;
    check(true, LIMITED,
          (struct setting[]){{POD "/memory.max", "2097152"},
                             {POD "/cpu.max", "100000"},
                             {POD "/cpu.weight", "39"}});
    check(false, LIMITED,
          (struct setting[]){{"/memory" POD "/memory.limit_in_bytes", "2097152"},
                             {"/cpu" POD "/cpu.cfs_quota_us", "100000"},
                             {"/cpu" POD "/cpu.shares", "1024"}});
}

static void one_container_without_limits_lifts_them(void **state)
{
    (void)state;
    check(true, "{}",
          (struct setting[]){
              {POD "/memory.max", "max"}, {POD "/cpu.max", "max"}, {POD "/cpu.weight", "20"}});
}

static void namespace_weight_fails_only_if_the_cgroup_exists(void **state)
{
    (void)state;
    assert_int_equal(pod_cgroup_set_namespace_weight("/proc", true, "/absent", 1, NULL), TT_OK);
    assert_int_equal(pod_cgroup_set_namespace_weight("/proc", true, "/self", 1, NULL),
                     TT_ENOTFOUND);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(limits_are_summed),
        cmocka_unit_test(one_container_without_limits_lifts_them),
        cmocka_unit_test(namespace_weight_fails_only_if_the_cgroup_exists),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
