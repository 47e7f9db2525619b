/* Tests the action chosen for each state of a record set. */
#include "reconciler/infrastructure/record_decide.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

static const struct {
    const char *what;
    struct record_state input;
    enum record_action expected;
} cases[] = {
    {"a new name is written", {.is_changed = true}, RECORD_WRITE},
    {"an answer may come from a wildcard, so a conditional write checks it",
     {.exists = true, .is_changed = true},
     RECORD_WRITE},
    {"unowned records are unchanged",
     {.exists = true, .is_confirmed = true, .is_changed = true},
     RECORD_REJECT},
    {"unowned records are not adopted even if they match",
     {.exists = true, .is_confirmed = true, .matches = true, .is_changed = true},
     RECORD_REJECT},
    {"unowned records are adopted if allowed",
     {.exists = true, .may_adopt = true, .is_changed = true},
     RECORD_WRITE},
    {"nothing to do", {.exists = true, .matches = true, .is_owned = true}, RECORD_IN_SYNC},
    {"a changed spec is written",
     {.exists = true, .is_owned = true, .is_changed = true, .drift = TT_DRIFT_REPORT},
     RECORD_WRITE},
    {"externally changed records are repaired", {.exists = true, .is_owned = true}, RECORD_REPAIR},
    {"externally removed records are repaired", {.is_owned = true}, RECORD_REPAIR},
    {"drift is reported instead",
     {.exists = true, .is_owned = true, .drift = TT_DRIFT_REPORT},
     RECORD_REPORT},
    {"drift is ignored",
     {.exists = true, .is_owned = true, .drift = TT_DRIFT_IGNORE},
     RECORD_IN_SYNC},
    {"owned records are deleted with the object",
     {.exists = true,
      .is_owned = true,
      .is_intact = true,
      .is_deleting = true,
      .drift = TT_DRIFT_IGNORE},
     RECORD_REMOVE},
    {"including external additions, if those would have been repaired",
     {.exists = true, .is_owned = true, .has_applied = true, .is_deleting = true},
     RECORD_REMOVE},
    {"external additions are kept without drift repair",
     {.exists = true,
      .is_owned = true,
      .has_applied = true,
      .is_deleting = true,
      .drift = TT_DRIFT_REPORT},
     RECORD_ABANDON},
    {"records that replaced the owned ones are kept",
     {.exists = true, .is_owned = true, .is_deleting = true},
     RECORD_ABANDON},
    {"unowned records are kept", {.exists = true, .is_deleting = true}, RECORD_RELEASE},
    {"unowned records are kept even if adoption is allowed",
     {.exists = true, .is_deleting = true, .may_adopt = true},
     RECORD_RELEASE},
    {"retained records are kept",
     {.exists = true, .is_owned = true, .is_deleting = true, .keeps_records = true},
     RECORD_RELEASE},
    {"a conditional removal confirms that nothing is left",
     {.is_owned = true, .is_deleting = true},
     RECORD_REMOVE},
};

static void each_state_has_its_action(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        enum record_action action = record_decide(&cases[i].input);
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
