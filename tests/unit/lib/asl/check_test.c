/* Tests that each problem in a definition is reported once, with its line, its path and the
 * reason. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/asl/asl.h"
#include "tests/support/golden.h"

static void faults_are_told_with_line_and_place(void **state)
{
    static const char *const names[] = {"pass",    "task",     "choice", "wait", "fan",
                                        "machine", "repeated", "syntax", "good"};
    (void)state;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, 64 << 20);
        TT_AUTO(tt_asl_machine) machine = NULL;
        TT_AUTO_BUF struct tt_buf definition;
        TT_AUTO_BUF struct tt_buf told;
        struct tt_asl_faults faults = {.arena = arena};
        golden_read("definitions", names[i], ".json", &definition);
        int r = tt_asl_machine_new(tt_buf_view(&definition), &faults, &machine, NULL);
        assert_int_equal(r == TT_OK, faults.count == 0);
        tt_buf_init(&told, 1 << 20);
        tt_buf_c(&told, "");
        for (size_t f = 0; f < faults.count; f++) {
            const struct tt_asl_fault *fault = &faults.items[f];
            tt_buf_printf(&told, "%zu %.*s: %.*s\n", fault->line, TT_STR_ARG(fault->place),
                          TT_STR_ARG(fault->message));
        }
        golden_assert("definitions", names[i], &told);
    }
}

/* Each definition is invalid now but was accepted when it was stored. */
static void what_was_accepted_once_runs_on(void **state)
{
    static const char *const definitions[] = {
        "{\"Version\":\"0.9\",\"StartAt\":\"A\",\"States\":{\"A\":{\"Type\":\"Succeed\"}}}",
        "{\"StartAt\":\"A\",\"States\":{\"A\":{\"Type\":\"Task\",\"Resource\":\"w\",\"End\":true,"
        "\"TimeoutSeconds\":5,\"HeartbeatSeconds\":5}}}",
        "{\"StartAt\":\"A\",\"States\":{\"A\":{\"Type\":\"Task\",\"Resource\":\"w\",\"End\":true,"
        "\"Retry\":[{\"ErrorEquals\":[\"States.ALL\"],\"MaxDelaySeconds\":31622400}]}}}",
        "{\"StartAt\":\"A\",\"States\":{\"A\":{\"Type\":\"Map\",\"End\":true,\"ItemProcessor\":{"
        "\"ProcessorConfig\":{\"Mode\":1,\"ExecutionType\":\"FAST\",\"Other\":{}},"
        "\"StartAt\":\"B\",\"States\":{\"B\":{\"Type\":\"Succeed\"}}}}}}",
    };
    (void)state;
    for (size_t i = 0; i < sizeof definitions / sizeof definitions[0]; i++) {
        TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, 64 << 20);
        TT_AUTO(tt_asl_machine) machine = NULL;
        TT_AUTO(tt_asl_machine) kept = NULL;
        struct tt_str text = tt_str_c(definitions[i]);
        struct tt_asl_faults now = {.arena = arena}, then = {.arena = arena};
        assert_int_equal(tt_asl_machine_new(text, &now, &machine, NULL), TT_EINVALID);
        assert_int_equal(tt_asl_machine_kept(text, &then, &kept, NULL), TT_OK);
    }
}

/* A definition that no version could run is rejected even when it is already stored. */
static void what_cannot_run_is_refused_in_any_case(void **state)
{
    static const char text[] = "{\"StartAt\":\"A\",\"States\":{\"A\":{\"Type\":\"None\"}}}";
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, 64 << 20);
    TT_AUTO(tt_asl_machine) machine = NULL;
    struct tt_asl_faults faults = {.arena = arena};
    (void)state;
    assert_int_equal(tt_asl_machine_kept(tt_str_c(text), &faults, &machine, NULL), TT_EINVALID);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(faults_are_told_with_line_and_place),
        cmocka_unit_test(what_was_accepted_once_runs_on),
        cmocka_unit_test(what_cannot_run_is_refused_in_any_case),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
