/* Tests the CRI configuration that the agent derives from a pod. */
#include "agent/runtime/cri_config.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

#include <cmocka.h>

static bool is_masked(const Tutti__Cri__ContainerConfig *container, const char *path)
{
    const Tutti__Cri__LinuxContainerSecurityContext *security = container->linux_->security_context;
    bool found = false;
    for (size_t i = 0; i < security->n_masked_paths; i++) {
        found |= strcmp(security->masked_paths[i], path) == 0;
    }
    return found;
}

static void side_channels_are_masked(void **state)
{
    static const char json[] = "{\"metadata\":{\"name\":\"p\",\"namespace\":\"n\",\"uid\":\"u\"},"
                               "\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}";
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, 16 << 20);
    struct pod *pod = NULL;
    (void)state;
    assert_int_equal(pod_new(tt_str_c(json), &pod, NULL), TT_OK);
    const struct rt_container_config config = {.pod = pod};
    const Tutti__Cri__ContainerConfig *container =
        cri_container_config(arena, &config, &(struct rt_image){0});
    assert_true(is_masked(container, "/proc/interrupts"));
    assert_true(is_masked(container, "/sys/devices/virtual/powercap"));
    for (int cpu = 0; cpu < 64; cpu++) { /* most virtual machines have none of these */
        char path[64];
        (void)snprintf(path, sizeof path, "/sys/devices/system/cpu/cpu%d/thermal_throttle", cpu);
        assert_int_equal(is_masked(container, path), access(path, F_OK) == 0);
    }
    pod_unref(pod);
}

/* Checks the user that is sent for a securityContext and an image. A `uid` of -1 means none. */
static void assert_user(const char *context, struct rt_image image, int64_t uid, const char *name)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, 16 << 20);
    TT_AUTO_FREE char *json =
        tt_xasprintf("{\"metadata\":{\"name\":\"p\",\"namespace\":\"n\",\"uid\":\"u\"},\"spec\":{"
                     "\"securityContext\":{%s},\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}",
                     context);
    struct pod *pod = NULL;
    assert_int_equal(pod_new(tt_str_c(json), &pod, NULL), TT_OK);
    const struct rt_container_config config = {.pod = pod};
    const Tutti__Cri__LinuxContainerSecurityContext *security =
        cri_container_config(arena, &config, &image)->linux_->security_context;
    assert_true((security->run_as_user != NULL ? security->run_as_user->value : -1) == uid);
    assert_string_equal(security->run_as_username, name);
    pod_unref(pod);
}

static void group_is_sent_with_the_user_of_the_image(void **state)
{
    (void)state;
    assert_user("\"runAsGroup\":5", (struct rt_image){.uid = 0}, 0, "");
    assert_user("\"runAsGroup\":5", (struct rt_image){.uid = 7}, 7, "");
    assert_user("\"runAsGroup\":5", (struct rt_image){.user = "app"}, -1, "app");
    assert_user("\"runAsGroup\":5,\"runAsUser\":9", (struct rt_image){.user = "app"}, 9, "");
    assert_user("", (struct rt_image){.uid = 7}, -1, "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(side_channels_are_masked),
        cmocka_unit_test(group_is_sent_with_the_user_of_the_image),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
