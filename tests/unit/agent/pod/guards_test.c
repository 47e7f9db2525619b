/* Tests that a pod's security settings are enforced, or else the pod is rejected with a reason,
 * and the values that the agent derives from a pod's spec. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>

#include "agent/pod/guards.h"
#include "base/file.h"

struct fixture {
    char root[64]; /* the agent's data directory */
    struct tt_arena *arena;
    struct tt_err err;
};

static int setup(void **state)
{
    struct fixture *f = tt_xcalloc(1, sizeof *f);
    char path[128];
    (void)snprintf(f->root, sizeof f->root, "/tmp/tutti-guards-XXXXXX");
    assert_non_null(mkdtemp(f->root));
    (void)snprintf(path, sizeof path, "%s/seccomp/team", f->root);
    assert_int_equal(tt_dir_create(path, 0700, NULL), TT_OK);
    (void)snprintf(path, sizeof path, "%s/seccomp/team/web.json", f->root);
    assert_int_equal(tt_file_write_atomic(path, TT_STR("{}"), 0600, NULL), TT_OK);
    f->arena = tt_arena_new(4096, 1 << 20);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    TT_IGNORE(tt_dir_remove_tree(f->root, NULL));
    tt_arena_free(f->arena);
    tt_free(f);
    return 0;
}

/* Creates a pod with the additional spec members `spec` and the container securityContext
 * `context`. */
static struct pod *pod_of(const char *spec, const char *context)
{
    char json[1024];
    struct pod *pod = NULL;
    int size =
        snprintf(json, sizeof json,
                 "{\"metadata\":{\"uid\":\"u\",\"namespace\":\"d\",\"name\":\"p\"},\"spec\":{"
                 "%s\"containers\":[{\"name\":\"c\",\"securityContext\":{%s}}]}}",
                 spec, context);
    assert_int_equal(pod_new(tt_str(json, (size_t)size), &pod, NULL), TT_OK);
    return pod;
}

static void assert_result(struct fixture *f, int r, const char *why)
{
    char text[512] = "";
    assert_int_equal(r, why == NULL ? TT_OK : TT_EBADREQUEST);
    if (why != NULL) {
        (void)tt_err_format(&f->err, text, sizeof text);
        if (strstr(text, why) == NULL) {
            fail_msg("\"%s\" is not in \"%s\"", why, text);
        }
    }
}

static void run_as_non_root_is_enforced(void **state)
{
    struct fixture *f = *state;
    static const struct {
        const char *spec, *context;
        struct rt_image image;
        const char *why; /* NULL if the pod may start */
    } cases[] = {
        {"", "", {"i", 0, ""}, NULL},
        {"", "\"runAsNonRoot\":false", {"i", 0, ""}, NULL},
        {"", "\"runAsNonRoot\":true", {"i", 1000, ""}, NULL},
        {"", "\"runAsNonRoot\":true", {"i", 0, ""}, "image will run as root"},
        {"", "\"runAsNonRoot\":true", {"i", 0, "www"}, "non-numeric user (www)"},
        {"", "\"runAsNonRoot\":true", {"i", INT32_MAX, ""}, NULL},
        {"", "\"runAsNonRoot\":true", {"i", INT64_C(1) << 32, ""}, "invalid user ID (4294967296)"},
        {"", "\"runAsNonRoot\":true", {"i", -1, ""}, "invalid user ID (-1)"},
        {"", "\"runAsNonRoot\":true,\"runAsUser\":7", {"i", 0, ""}, NULL},
        {"", "\"runAsNonRoot\":true,\"runAsUser\":0", {"i", 7, ""}, "breaks non-root policy"},
        {"\"securityContext\":{\"runAsNonRoot\":true},", "", {"i", 0, ""}, "as root"},
        {"\"securityContext\":{\"runAsNonRoot\":true,\"runAsUser\":7},", "", {"i", 0, ""}, NULL},
        {"\"securityContext\":{\"runAsNonRoot\":true},",
         "\"runAsNonRoot\":false",
         {"i", 0, ""},
         NULL},
        {"\"securityContext\":{\"runAsUser\":7},",
         "\"runAsNonRoot\":true,\"runAsUser\":0",
         {"i", 7, ""},
         "breaks non-root policy"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct guards guards = {.root = f->root};
        struct pod *pod = pod_of(cases[i].spec, cases[i].context);
        struct rt_container_config config = {.pod = pod};
        tt_err_init(&f->err);
        int r = guards_container(&guards, &cases[i].image, &config, f->arena, &f->err);
        assert_result(f, r, cases[i].why);
        pod_unref(pod);
    }
}

/* These labels are also accepted on a node without SELinux. */
static void non_confining_selinux_label_is_accepted(void **state)
{
    struct fixture *f = *state;
    static const char *const labels[] = {"\"level\":\"s0:c0,c1\"", "\"type\":\"spc_t\""};
    for (size_t i = 0; i < sizeof labels / sizeof labels[0]; i++) {
        const struct guards guards = {.root = f->root};
        const struct rt_image image = {.id = "i"};
        char context[128];
        (void)snprintf(context, sizeof context, "\"seLinuxOptions\":{%s}", labels[i]);
        struct pod *pod = pod_of("", context);
        struct rt_container_config config = {.pod = pod};
        assert_result(f, guards_container(&guards, &image, &config, f->arena, &f->err), NULL);
        pod_unref(pod);
    }
}

static void seccomp_profiles_stay_in_their_directory(void **state)
{
    struct fixture *f = *state;
    static const char *const cases[][2] = {
        {"team/web.json", NULL},         {"absent.json", "does not exist on this node"},
        {"../agent.key", "not a path"},  {"/etc/passwd", "not a path"},
        {"team/../../x", "not a path"},  {"", "not a path"},
        {"team//web.json", "not a path"}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct guards guards = {.root = f->root};
        const struct rt_image image = {.id = "i"};
        char context[256];
        char expected[128];
        (void)snprintf(context, sizeof context,
                       "\"seccompProfile\":{\"type\":\"Localhost\",\"localhostProfile\":\"%s\"}",
                       cases[i][0]);
        (void)snprintf(expected, sizeof expected, "%s/seccomp/%s", f->root, cases[i][0]);
        struct pod *pod = pod_of("", context);
        struct rt_container_config config = {.pod = pod};
        tt_err_init(&f->err);
        assert_result(f, guards_container(&guards, &image, &config, f->arena, &f->err),
                      cases[i][1]);
        if (cases[i][1] == NULL) {
            assert_string_equal(config.seccomp_profile, expected);
        } else {
            assert_null(config.seccomp_profile);
        }
        pod_unref(pod);
    }
}

static void unsafe_sysctls_and_user_namespaces_are_rejected(void **state)
{
    struct fixture *f = *state;
    static const struct {
        const char *spec, *sysctl;
        const char *why; /* NULL if the pod may start */
    } cases[] = {
        {"", "kernel.shm_rmid_forced", NULL},
        {"", "net.ipv4.tcp_syncookies", NULL},
        {"", "kernel.msgmax", NULL}, /* allowed by the operator's pattern */
        {"", "net.core.somaxconn", NULL},
        {"", "net.core.somaxconn2", "--allowed-unsafe-sysctls"},
        {"", "kernel.sem", "--allowed-unsafe-sysctls"},
        {"", "vm.swappiness", "it is not namespaced"},
        {"", "kernel/shm_rmid_forced", "dots"},
        {"\"hostNetwork\":true,", "net.ipv4.tcp_syncookies", "hostNetwork"},
        {"\"hostNetwork\":true,", "kernel.shm_rmid_forced", NULL},
        {"\"hostIPC\":true,", "kernel.shm_rmid_forced", "hostIPC"},
        {"\"hostUsers\":false,", "kernel.shm_rmid_forced", "no user namespaces"},
        {"\"hostUsers\":true,", "kernel.shm_rmid_forced", NULL},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct guards guards = {.root = f->root,
                                      .unsafe_sysctls = "kernel.msg*,net.core.somaxconn"};
        char spec[512];
        (void)snprintf(spec, sizeof spec,
                       "%s\"securityContext\":{\"sysctls\":[{\"name\":\"%s\",\"value\":\"1\"}]},",
                       cases[i].spec, cases[i].sysctl);
        struct pod *pod = pod_of(spec, "");
        tt_err_init(&f->err);
        assert_result(f, guards_pod(&guards, pod, &f->err), cases[i].why);
        pod_unref(pod);
    }
}

static void requests_include_the_overhead(void **state)
{
    (void)state;
    struct pod *pod = pod_of("\"overhead\":{\"cpu\":\"250m\",\"memory\":\"1Ki\"},", "");
    assert_int_equal(pod_requests(pod).cpu_milli, 250);
    assert_int_equal(pod_requests(pod).memory, 1024);
    pod_unref(pod);
}

static void truncated_hostname_ends_with_a_letter_or_digit(void **state)
{
    (void)state;
    static const char *const tails[] = {"---b", "00.b"};
    for (size_t i = 0; i < 2; i++) {
        struct pod *pod = NULL;
        TT_AUTO_FREE char *json =
            tt_xasprintf("{\"metadata\":{\"uid\":\"u\",\"namespace\":\"d\",\"name\":\"%060d%s\"},"
                         "\"spec\":{\"containers\":[{\"name\":\"c\"}]}}",
                         0, tails[i]);
        assert_int_equal(pod_new(tt_str_c(json), &pod, NULL), TT_OK);
        assert_int_equal(pod_hostname(pod).len, 60 + 2 * i);
        pod_unref(pod);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(run_as_non_root_is_enforced, setup, teardown),
        cmocka_unit_test_setup_teardown(non_confining_selinux_label_is_accepted, setup, teardown),
        cmocka_unit_test_setup_teardown(seccomp_profiles_stay_in_their_directory, setup, teardown),
        cmocka_unit_test_setup_teardown(unsafe_sysctls_and_user_namespaces_are_rejected, setup,
                                        teardown),
        cmocka_unit_test(requests_include_the_overhead),
        cmocka_unit_test(truncated_hostname_ends_with_a_letter_or_digit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
