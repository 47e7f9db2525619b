/* Tests the action chosen for each state of a Software object. */
#include "reconciler/infrastructure/software_decide.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

static const struct {
    const char *what;
    struct software_state input;
    enum software_action expected;
} cases[] = {
    {"new software is installed", {.is_server_ready = true}, SOFTWARE_RUN},
    {"installation waits for the server", {.is_server_ready = false}, SOFTWARE_NO_SERVER},
    {"installations run one at a time",
     {.is_server_ready = true, .is_server_busy = true},
     SOFTWARE_WAIT},
    {"a run is waited for",
     {.is_server_ready = true, .is_server_busy = true, .is_running = true, .is_applied = true},
     SOFTWARE_WAIT},
    {"its result is reported",
     {.is_server_ready = true, .is_applied = true, .is_recent = true},
     SOFTWARE_REPORT},
    {"the result is reported during other installations",
     {.is_server_ready = true, .is_applied = true, .is_recent = true, .is_server_busy = true},
     SOFTWARE_REPORT},
    {"a changed spec or machine is applied immediately",
     {.is_server_ready = true, .is_recent = true},
     SOFTWARE_RUN},
    {"installed software is refreshed periodically",
     {.is_server_ready = true, .is_applied = true},
     SOFTWARE_RUN},
    {"deletion does not contact the server",
     {.is_deleting = true, .is_running = true},
     SOFTWARE_RELEASE},
};

static void each_state_has_its_action(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        enum software_action action = software_decide(&cases[i].input);
        if (action != cases[i].expected) {
            fail_msg("%s: %d instead of %d", cases[i].what, action, cases[i].expected);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(each_state_has_its_action)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
