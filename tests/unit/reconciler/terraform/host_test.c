/* Tests the rate at which dedicated provider processes start beyond their memory budget. */
#include "reconciler/terraform/host.h"

#include "tests/unit/lib/tls/fixture.h"

static bool admits(struct tf_host *host, const char *ns, bool needs_isolation)
{
    const struct tf_session_config config = {.launch.path = "/bin/sh",
                                             .provider = TT_STR("p"),
                                             .ns = tt_str_c(ns),
                                             .needs_isolation = needs_isolation};
    return tf_host_admit(host, &config);
}

static void namespaces_take_turns_beyond_the_budget(void **state)
{
    struct tt_loop *loop =
        tt_loop_new(&(struct tt_loop_config){.name = "test", .mailbox_max = 64}, NULL);
    struct tf_host *large = tf_host_new(loop, NULL, 1 << 30), *small = tf_host_new(loop, NULL, 1);
    (void)state;
    assert_true(admits(large, "a", true) && admits(large, "b", true));
    assert_true(admits(small, "a", true));
    assert_false(admits(small, "b", true));
    assert_true(admits(small, "b", false));
    for (uint64_t until_ms = tt_loop_now_ms(loop) + 1000; tt_loop_now_ms(loop) < until_ms;) {
        (void)uv_run(tt_loop_uv(loop), UV_RUN_ONCE); /* the hosts' timers wake it */
    }
    assert_true(admits(small, "b", true));
    assert_false(admits(small, "a", true));
    tf_host_close(large);
    tf_host_close(small);
    (void)uv_run(tt_loop_uv(loop), UV_RUN_NOWAIT);
    tt_loop_free(loop);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(namespaces_take_turns_beyond_the_budget)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
