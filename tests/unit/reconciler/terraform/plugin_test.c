/* Tests stopping a provider before its process starts. */
#include "reconciler/terraform/plugin.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <unistd.h>

enum { HANG_S = 60 };

static void on_ended(void *ctx, const struct tt_err *err)
{
    assert_null(err);
    *(bool *)ctx = true;
}

static void stop_interrupts_the_checksum(void **state)
{
    bool has_ended = false;
    const struct tf_plugin_config config = {
        .loop = tt_loop_new(&(struct tt_loop_config){.name = "test", .mailbox_max = 4}, NULL),
        .launch = {.path = "/dev/zero", .sha256 = TT_STR("0")},
        .ended = on_ended,
        .ctx = &has_ended};
    (void)state;
    (void)alarm(HANG_S);
    tf_plugin_stop(tf_plugin_new(&config));
    tt_loop_free(config.loop);
    assert_true(has_ended);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(stop_interrupts_the_checksum),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
