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
    const Tutti__Cri__ContainerConfig *container = cri_container_config(arena, &config);
    assert_true(is_masked(container, "/proc/interrupts"));
    assert_true(is_masked(container, "/sys/devices/virtual/powercap"));
    for (int cpu = 0; cpu < 64; cpu++) { /* most virtual machines have none of these */
        char path[64];
        (void)snprintf(path, sizeof path, "/sys/devices/system/cpu/cpu%d/thermal_throttle", cpu);
        assert_int_equal(is_masked(container, path), access(path, F_OK) == 0);
    }
    pod_unref(pod);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(side_channels_are_masked)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
