/* What is done about a resource of a provider, case by case. */
#include "reconciler/terraform/resource_decide.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#define WELL .has_succeeded = true, .is_same_request = true, .is_recent = true
#define ILL  .is_same_request = true, .is_recent = true

static const struct {
    const char *what;
    struct resource_state is;
    enum resource_action expected;
} cases[] = {
    {"a new one is looked at first", {.last = RUN_NONE}, RESOURCE_REFRESH},
    {"then made", {.last = RUN_REFRESH, WELL, .pending = PENDING_CREATE}, RESOURCE_APPLY},
    {"and told", {.last = RUN_APPLY, WELL, .exists = true}, RESOURCE_REPORT},
    {"and looked at from time to time",
     {.last = RUN_APPLY, .has_succeeded = true, .is_same_request = true, .exists = true},
     RESOURCE_REFRESH},
    {"another wish is looked at", {.last = RUN_APPLY, .is_recent = true}, RESOURCE_REFRESH},
    {"what differs is changed",
     {.last = RUN_REFRESH, WELL, .exists = true, .pending = PENDING_UPDATE},
     RESOURCE_APPLY},
    {"also when others have changed it",
     {.last = RUN_REFRESH, WELL, .exists = true, .pending = PENDING_UPDATE, .is_applied = true},
     RESOURCE_APPLY},
    {"unless that is to stay",
     {.last = RUN_REFRESH,
      WELL,
      .exists = true,
      .pending = PENDING_UPDATE,
      .is_applied = true,
      .drift = TT_DRIFT_REPORT},
     RESOURCE_REPORT},
    {"as does what others have removed",
     {.last = RUN_REFRESH,
      WELL,
      .pending = PENDING_CREATE,
      .is_applied = true,
      .drift = TT_DRIFT_IGNORE},
     RESOURCE_REPORT},
    {"but not another wish",
     {.last = RUN_REFRESH,
      WELL,
      .exists = true,
      .pending = PENDING_UPDATE,
      .drift = TT_DRIFT_REPORT},
     RESOURCE_APPLY},
    {"what was not found may be there all the same, and is deleted",
     {.is_deleting = true, .last = RUN_REFRESH, WELL, .existed = true, .pending = PENDING_CREATE},
     RESOURCE_DELETE},
    {"what cannot be changed stays",
     {.last = RUN_REFRESH, WELL, .exists = true, .pending = PENDING_REPLACE},
     RESOURCE_REPORT},
    {"unless it may be replaced",
     {.last = RUN_REFRESH, WELL, .exists = true, .pending = PENDING_REPLACE, .may_replace = true},
     RESOURCE_DELETE},
    {"the second half of which begins with a look", {.last = RUN_DELETE, WELL}, RESOURCE_REFRESH},
    {"a failure is told", {.last = RUN_APPLY, ILL}, RESOURCE_REPORT},
    {"and tried again", {.last = RUN_APPLY, .is_same_request = true}, RESOURCE_REFRESH},
    {"what may have been made is not made again",
     {.last = RUN_APPLY, .is_same_request = true, .is_unconfirmed = true},
     RESOURCE_REPORT},
    {"until somebody says which it is",
     {.last = RUN_APPLY, .is_unconfirmed = true, .has_import = true},
     RESOURCE_REFRESH},
    {"which is not the one that has gone before",
     {.last = RUN_REFRESH, WELL, .is_unconfirmed = true, .has_import = true, .pending = PENDING_CREATE},
     RESOURCE_REPORT},
    {"or that it may be there twice",
     {.last = RUN_REFRESH, WELL, .is_unconfirmed = true, .may_repeat = true, .pending = PENDING_CREATE},
     RESOURCE_APPLY},
    {"or that there is none",
     {.last = RUN_APPLY, .is_unconfirmed = true, .may_repeat = true},
     RESOURCE_REFRESH},
    {"what never was lets go", {.is_deleting = true}, RESOURCE_RELEASE},
    {"what is there goes first",
     {.is_deleting = true, .last = RUN_APPLY, WELL, .exists = true},
     RESOURCE_DELETE},
    {"unless it is to stay",
     {.is_deleting = true, .is_retained = true, .last = RUN_APPLY, WELL, .exists = true},
     RESOURCE_RELEASE},
    {"a deletion that failed is told",
     {.is_deleting = true, .last = RUN_DELETE, ILL, .exists = true},
     RESOURCE_REPORT},
    {"and tried again", {.is_deleting = true, .last = RUN_DELETE, .exists = true}, RESOURCE_DELETE},
    {"what may be there is not forgotten",
     {.is_deleting = true, .last = RUN_APPLY, ILL, .is_unconfirmed = true},
     RESOURCE_REPORT},
    {"but looked for, once somebody says which it is",
     {.is_deleting = true, .last = RUN_APPLY, ILL, .is_unconfirmed = true, .has_import = true},
     RESOURCE_REFRESH},
    {"without haste when it is not found",
     {.is_deleting = true, .last = RUN_REFRESH, ILL, .is_unconfirmed = true, .has_import = true},
     RESOURCE_REPORT},
    {"nor when there is another answer",
     {.is_deleting = true, .last = RUN_REFRESH, WELL, .is_unconfirmed = true, .has_import = true},
     RESOURCE_REPORT},
};

static void each_situation_has_its_action(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        enum resource_action action = resource_decide(&cases[i].is);
        if (action != cases[i].expected) {
            fail_msg("%s: %d instead of %d", cases[i].what, action, cases[i].expected);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(each_situation_has_its_action)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
