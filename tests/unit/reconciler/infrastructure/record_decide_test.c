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
    {"an answer may be a wildcard's: the server is asked by a write that expects none",
     {.exists = true, .is_changed = true},
     RECORD_WRITE},
    {"records of others are left alone",
     {.exists = true, .is_confirmed = true, .is_changed = true},
     RECORD_REJECT},
    {"also when they are what we want",
     {.exists = true, .is_confirmed = true, .matches = true, .is_changed = true},
     RECORD_REJECT},
    {"they are taken over when that is allowed",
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
    {"or ignored", {.exists = true, .is_owned = true, .drift = TT_DRIFT_IGNORE}, RECORD_IN_SYNC},
    {"ours go with the object",
     {.exists = true,
      .is_owned = true,
      .is_intact = true,
      .is_deleting = true,
      .drift = TT_DRIFT_IGNORE},
     RECORD_REMOVE},
    {"including external additions, if those would have been repaired",
     {.exists = true, .is_owned = true, .has_applied = true, .is_deleting = true},
     RECORD_REMOVE},
    {"but not where it was allowed to stay",
     {.exists = true,
      .is_owned = true,
      .has_applied = true,
      .is_deleting = true,
      .drift = TT_DRIFT_REPORT},
     RECORD_ABANDON},
    {"what has taken the place of ours stays",
     {.exists = true, .is_owned = true, .is_deleting = true},
     RECORD_ABANDON},
    {"those of others stay", {.exists = true, .is_deleting = true}, RECORD_RELEASE},
    {"also when they might be taken over",
     {.exists = true, .is_deleting = true, .may_adopt = true},
     RECORD_RELEASE},
    {"retained ones stay",
     {.exists = true, .is_owned = true, .is_deleting = true, .keeps_records = true},
     RECORD_RELEASE},
    {"nothing is left to remove", {.is_owned = true, .is_deleting = true}, RECORD_RELEASE},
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
