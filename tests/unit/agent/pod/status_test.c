/* Tests the status that the agent reports for a pod. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "agent/pod/status.h"

/* Checks the status of a pod whose container's instance `attempt` has not started yet. */
static void assert_status(uint32_t attempt, const char *expected)
{
    static const char json[] = "{\"metadata\":{\"name\":\"p\",\"namespace\":\"d\",\"uid\":\"u\"},"
                               "\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}";
    const struct rt_container created = {.id = "c1",
                                         .sandbox_id = "s",
                                         .pod_uid = "u",
                                         .name = "c",
                                         .attempt = attempt,
                                         .state = RT_CREATED,
                                         .reason = "",
                                         .message = "",
                                         .image_ref = ""};
    struct pod *pod;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 1 << 16);
    assert_int_equal(pod_new(tt_str_c(json), &pod, NULL), TT_OK);
    const struct status_input input = {.pod = pod,
                                       .observed = {.containers = &created, .container_count = 1},
                                       .containers = &(struct status_container){.ready = false},
                                       .host_ip = "192.0.2.1"};
    status_write(&input, &text);
    pod_unref(pod);
    assert_true(tt_str_find_str(tt_buf_view(&text), tt_str_c(expected)) >= 0);
}

static void a_restarting_pod_does_not_return_to_pending(void **state)
{
    (void)state;
    assert_status(0, "\"phase\":\"Pending\"");
    assert_status(1, "\"phase\":\"Running\"");
}

static void a_restart_counts_only_after_the_container_has_started(void **state)
{
    (void)state;
    assert_status(0, "\"restartCount\":0,");
    assert_status(2, "\"restartCount\":1,");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_restarting_pod_does_not_return_to_pending),
        cmocka_unit_test(a_restart_counts_only_after_the_container_has_started)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
