/* Tests that each problem in a definition is reported once, with its line, its path and the
 * reason. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/asl/asl.h"
#include "tests/support/golden.h"

static void diagnostics_have_line_and_path(void **state)
{
    static const char *const names[] = {"pass",    "task",     "choice", "wait", "fan",
                                        "machine", "repeated", "syntax", "good", "jsonata"};
    (void)state;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, 64 << 20);
        TT_AUTO(tt_asl_machine) machine = NULL;
        TT_AUTO_BUF struct tt_buf definition;
        TT_AUTO_BUF struct tt_buf report;
        struct tt_asl_diagnostics diagnostics = {.arena = arena};
        golden_read("definitions", names[i], ".json", &definition);
        int r = tt_asl_machine_new(tt_buf_view(&definition), &diagnostics, &machine, NULL);
        assert_int_equal(r == TT_OK, diagnostics.count == 0);
        tt_buf_init(&report, 1 << 20);
        tt_buf_c(&report, "");
        for (size_t f = 0; f < diagnostics.count; f++) {
            const struct tt_asl_diagnostic *diagnostic = &diagnostics.items[f];
            tt_buf_printf(&report, "%zu %.*s: %.*s\n", diagnostic->line,
                          TT_STR_ARG(diagnostic->path), TT_STR_ARG(diagnostic->message));
        }
        golden_assert("definitions", names[i], &report);
    }
}

/* Each definition is invalid now but was accepted when it was stored. */
static void stored_definitions_stay_valid(void **state)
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
        TT_AUTO(tt_asl_machine) stored = NULL;
        struct tt_str text = tt_str_c(definitions[i]);
        struct tt_asl_diagnostics new_diagnostics = {.arena = arena},
                                  stored_diagnostics = {.arena = arena};
        assert_int_equal(tt_asl_machine_new(text, &new_diagnostics, &machine, NULL), TT_EINVALID);
        assert_int_equal(tt_asl_machine_load(text, &stored_diagnostics, &stored, NULL), TT_OK);
    }
}

/* A definition that no version could run is rejected even when it is already stored. */
static void unrunnable_stored_definition_is_rejected(void **state)
{
    static const char text[] = "{\"StartAt\":\"A\",\"States\":{\"A\":{\"Type\":\"None\"}}}";
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, 64 << 20);
    TT_AUTO(tt_asl_machine) machine = NULL;
    struct tt_asl_diagnostics diagnostics = {.arena = arena};
    (void)state;
    assert_int_equal(tt_asl_machine_load(tt_str_c(text), &diagnostics, &machine, NULL),
                     TT_EINVALID);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(diagnostics_have_line_and_path),
        cmocka_unit_test(stored_definitions_stay_valid),
        cmocka_unit_test(unrunnable_stored_definition_is_rejected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
