/* Tests the action chosen for each state of a Server. */
#include "reconciler/infrastructure/server_decide.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/err.h"

static const struct {
    const char *what;
    struct server_state input;
    enum server_action expected;
} cases[] = {
    {"a new server is created", {.last = SERVER_RUN_NONE}, SERVER_APPLY},
    {"the result is reported",
     {.last = SERVER_RUN_APPLY, .has_succeeded = true, .is_recent = true, .is_applied = true},
     SERVER_REPORT},
    {"the server is refreshed periodically",
     {.last = SERVER_RUN_APPLY, .has_succeeded = true, .is_applied = true, .can_refresh = true},
     SERVER_REFRESH},
    {"a provider without refresh support also runs periodically",
     {.last = SERVER_RUN_APPLY, .has_succeeded = true, .is_applied = true},
     SERVER_APPLY},
    {"no periodic run if external changes are not repaired",
     {.last = SERVER_RUN_APPLY,
      .has_succeeded = true,
      .is_applied = true,
      .drift = TT_DRIFT_REPORT},
     SERVER_REPORT},
    {"a failure is reported",
     {.last = SERVER_RUN_APPLY, .is_recent = true, .is_applied = true},
     SERVER_REPORT},
    {"a failed creation is retried", {.last = SERVER_RUN_APPLY, .is_applied = true}, SERVER_APPLY},
    {"a first creation is retried under any drift policy",
     {.last = SERVER_RUN_APPLY, .is_applied = true, .drift = TT_DRIFT_REPORT},
     SERVER_APPLY},
    {"a changed firewall is applied immediately",
     {.last = SERVER_RUN_REFRESH, .has_succeeded = true, .is_recent = true, .can_refresh = true},
     SERVER_APPLY},
    {"an externally terminated machine is recreated",
     {.last = SERVER_RUN_REFRESH,
      .has_succeeded = true,
      .is_recent = true,
      .is_applied = true,
      .can_refresh = true,
      .is_down = true,
      .needs_repair = true},
     SERVER_REPAIR},
    {"recreation waits its turn even if the firewall changed",
     {.last = SERVER_RUN_REFRESH,
      .has_succeeded = true,
      .is_recent = true,
      .can_refresh = true,
      .is_down = true,
      .needs_repair = true},
     SERVER_REPAIR},
    {"a terminated machine is not recreated without drift repair",
     {.last = SERVER_RUN_REFRESH,
      .has_succeeded = true,
      .is_recent = true,
      .is_applied = true,
      .can_refresh = true,
      .is_down = true,
      .drift = TT_DRIFT_REPORT},
     SERVER_REPORT},
    {"a firewall change does not recreate a terminated machine",
     {.last = SERVER_RUN_REFRESH,
      .has_succeeded = true,
      .can_refresh = true,
      .is_down = true,
      .drift = TT_DRIFT_IGNORE},
     SERVER_REFRESH},
    {"a failed recreation is not retried once drift is only reported",
     {.last = SERVER_RUN_APPLY,
      .is_applied = true,
      .can_refresh = true,
      .is_down = true,
      .drift = TT_DRIFT_REPORT},
     SERVER_REFRESH},
    {"an unprovisioned server is released", {.is_deleting = true}, SERVER_RELEASE},
    {"an unprovisioned server is released if its provider could not run",
     {.is_deleting = true, .last = SERVER_RUN_APPLY, .is_recent = true},
     SERVER_RELEASE},
    {"the machine is deleted first, immediately",
     {.is_deleting = true,
      .may_exist = true,
      .last = SERVER_RUN_APPLY,
      .has_succeeded = true,
      .is_recent = true},
     SERVER_DELETE},
    {"a machine that may exist is also deleted",
     {.is_deleting = true, .may_exist = true, .last = SERVER_RUN_APPLY, .is_recent = true},
     SERVER_DELETE},
    {"a failed deletion keeps the object and is reported",
     {.is_deleting = true, .may_exist = true, .last = SERVER_RUN_DELETE, .is_recent = true},
     SERVER_REPORT},
    {"a failed deletion is retried",
     {.is_deleting = true, .may_exist = true, .last = SERVER_RUN_DELETE},
     SERVER_DELETE},
    {"the object is released after the deletion",
     {.is_deleting = true, .may_exist = true, .last = SERVER_RUN_DELETE, .has_succeeded = true},
     SERVER_RELEASE},
};

static void each_state_has_its_action(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        enum server_action action = server_decide(&cases[i].input);
        if (action != cases[i].expected) {
            fail_msg("%s: %d instead of %d", cases[i].what, action, cases[i].expected);
        }
    }
}

static void provider_outage_does_not_prove_machine_loss(void **state)
{
    (void)state;
    assert_true(server_is_in_doubt(TT_EUNAVAILABLE, false)); /* AWS does not respond */
    assert_true(server_is_in_doubt(TT_EFORBIDDEN, false));   /* the key has expired */
    assert_true(server_is_in_doubt(TT_ENOTFOUND, false));    /* this leader lacks the executable */
    assert_false(server_is_in_doubt(TT_ETIMEOUT, true));     /* the provider ran and failed */
    assert_true(server_is_in_doubt(TT_ETIMEOUT, false));     /* it hung, or the leader changed */
    assert_false(server_is_in_doubt(TT_EINVALID, false));    /* AWS rejects the creation */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_state_has_its_action),
        cmocka_unit_test(provider_outage_does_not_prove_machine_loss)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
