/* What is done about a Server, case by case. */
#include "reconciler/infrastructure/server_decide.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/err.h"

static const struct {
    const char *what;
    struct server_state is;
    enum server_action expected;
} cases[] = {
    {"a new one is made", {.last = SERVER_RUN_NONE}, SERVER_APPLY},
    {"it is told how that went",
     {.last = SERVER_RUN_APPLY, .has_succeeded = true, .is_recent = true, .is_applied = true},
     SERVER_REPORT},
    {"and looked after from time to time",
     {.last = SERVER_RUN_APPLY, .has_succeeded = true, .is_applied = true, .can_refresh = true},
     SERVER_REFRESH},
    {"by a provider that cannot look, too",
     {.last = SERVER_RUN_APPLY, .has_succeeded = true, .is_applied = true},
     SERVER_APPLY},
    {"unless what others change is to stay",
     {.last = SERVER_RUN_APPLY, .has_succeeded = true, .is_applied = true, .drift = TT_DRIFT_REPORT},
     SERVER_REPORT},
    {"a failure is told",
     {.last = SERVER_RUN_APPLY, .is_recent = true, .is_applied = true},
     SERVER_REPORT},
    {"and tried again", {.last = SERVER_RUN_APPLY, .is_applied = true}, SERVER_APPLY},
    {"also where others' changes stay: it was never made",
     {.last = SERVER_RUN_APPLY, .is_applied = true, .drift = TT_DRIFT_REPORT},
     SERVER_APPLY},
    {"another firewall is put in force at once",
     {.last = SERVER_RUN_REFRESH, .has_succeeded = true, .is_recent = true, .can_refresh = true},
     SERVER_APPLY},
    {"a machine that somebody has ended is made anew",
     {.last = SERVER_RUN_REFRESH,
      .has_succeeded = true,
      .is_recent = true,
      .is_applied = true,
      .can_refresh = true,
      .is_down = true,
      .needs_repair = true},
     SERVER_REPAIR},
    {"in its turn, also when its firewall is to be another one",
     {.last = SERVER_RUN_REFRESH,
      .has_succeeded = true,
      .is_recent = true,
      .can_refresh = true,
      .is_down = true,
      .needs_repair = true},
     SERVER_REPAIR},
    {"or stays ended",
     {.last = SERVER_RUN_REFRESH,
      .has_succeeded = true,
      .is_recent = true,
      .is_applied = true,
      .can_refresh = true,
      .is_down = true,
      .drift = TT_DRIFT_REPORT},
     SERVER_REPORT},
    {"whatever becomes of its firewall",
     {.last = SERVER_RUN_REFRESH,
      .has_succeeded = true,
      .can_refresh = true,
      .is_down = true,
      .drift = TT_DRIFT_IGNORE},
     SERVER_REFRESH},
    {"an attempt to make it anew that failed is none to repeat once it may stay ended",
     {.last = SERVER_RUN_APPLY,
      .is_applied = true,
      .can_refresh = true,
      .is_down = true,
      .drift = TT_DRIFT_REPORT},
     SERVER_REFRESH},
    {"what was never made lets go", {.is_deleting = true}, SERVER_RELEASE},
    {"also when its provider could not run",
     {.is_deleting = true, .last = SERVER_RUN_APPLY, .is_recent = true},
     SERVER_RELEASE},
    {"a machine goes first, at once",
     {.is_deleting = true,
      .may_exist = true,
      .last = SERVER_RUN_APPLY,
      .has_succeeded = true,
      .is_recent = true},
     SERVER_DELETE},
    {"one that may be there, too",
     {.is_deleting = true, .may_exist = true, .last = SERVER_RUN_APPLY, .is_recent = true},
     SERVER_DELETE},
    {"a deletion that failed keeps the object, and is told",
     {.is_deleting = true, .may_exist = true, .last = SERVER_RUN_DELETE, .is_recent = true},
     SERVER_REPORT},
    {"and tried again",
     {.is_deleting = true, .may_exist = true, .last = SERVER_RUN_DELETE},
     SERVER_DELETE},
    {"then the object goes",
     {.is_deleting = true, .may_exist = true, .last = SERVER_RUN_DELETE, .has_succeeded = true},
     SERVER_RELEASE},
};

static void each_situation_has_its_action(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        enum server_action action = server_decide(&cases[i].is);
        if (action != cases[i].expected) {
            fail_msg("%s: %d instead of %d", cases[i].what, action, cases[i].expected);
        }
    }
}

static void who_cannot_ask_has_not_learnt_that_a_machine_is_gone(void **state)
{
    (void)state;
    assert_true(server_is_in_doubt(TT_EUNAVAILABLE, false)); /* AWS does not answer */
    assert_true(server_is_in_doubt(TT_EFORBIDDEN, false));   /* the key has expired */
    assert_true(server_is_in_doubt(TT_ENOTFOUND, false));    /* this leader lacks the program */
    assert_false(server_is_in_doubt(TT_ETIMEOUT, true));     /* the program ran, and failed */
    assert_true(server_is_in_doubt(TT_ETIMEOUT, false));  /* it hung, or the leader has changed */
    assert_false(server_is_in_doubt(TT_EINVALID, false)); /* AWS refuses to make it */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_situation_has_its_action),
        cmocka_unit_test(who_cannot_ask_has_not_learnt_that_a_machine_is_gone)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
