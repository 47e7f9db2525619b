/* Tests the action chosen for each state of a provider's resource. */
#include "reconciler/terraform/resource_decide.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#define SUCCEEDED .has_succeeded = true, .is_same_request = true, .is_recent = true
#define FAILED    .is_same_request = true, .is_recent = true

static const struct {
    const char *what;
    struct resource_state input;
    enum resource_action expected;
} cases[] = {
    {"a new resource is refreshed first", {.last = RUN_NONE}, RESOURCE_REFRESH},
    {"then made", {.last = RUN_REFRESH, SUCCEEDED, .pending = PENDING_CREATE}, RESOURCE_APPLY},
    {"and reported", {.last = RUN_APPLY, SUCCEEDED, .exists = true}, RESOURCE_REPORT},
    {"and refreshed periodically",
     {.last = RUN_APPLY, .has_succeeded = true, .is_same_request = true, .exists = true},
     RESOURCE_REFRESH},
    {"a changed spec is refreshed", {.last = RUN_APPLY, .is_recent = true}, RESOURCE_REFRESH},
    {"what differs is changed",
     {.last = RUN_REFRESH, SUCCEEDED, .exists = true, .pending = PENDING_UPDATE},
     RESOURCE_APPLY},
    {"also when others have changed it",
     {.last = RUN_REFRESH,
      SUCCEEDED,
      .exists = true,
      .pending = PENDING_UPDATE,
      .is_applied = true},
     RESOURCE_APPLY},
    {"unless that is to stay",
     {.last = RUN_REFRESH,
      SUCCEEDED,
      .exists = true,
      .pending = PENDING_UPDATE,
      .is_applied = true,
      .drift = TT_DRIFT_REPORT},
     RESOURCE_REPORT},
    {"as does what others have removed",
     {.last = RUN_REFRESH,
      SUCCEEDED,
      .pending = PENDING_CREATE,
      .is_applied = true,
      .drift = TT_DRIFT_IGNORE},
     RESOURCE_REPORT},
    {"but a changed spec is applied",
     {.last = RUN_REFRESH,
      SUCCEEDED,
      .exists = true,
      .pending = PENDING_UPDATE,
      .drift = TT_DRIFT_REPORT},
     RESOURCE_APPLY},
    {"what was not found may be there all the same, and is deleted",
     {.is_deleting = true,
      .last = RUN_REFRESH,
      SUCCEEDED,
      .existed = true,
      .pending = PENDING_CREATE},
     RESOURCE_DELETE},
    {"what cannot be changed stays",
     {.last = RUN_REFRESH, SUCCEEDED, .exists = true, .pending = PENDING_REPLACE},
     RESOURCE_REPORT},
    {"unless it may be replaced",
     {.last = RUN_REFRESH,
      SUCCEEDED,
      .exists = true,
      .pending = PENDING_REPLACE,
      .may_replace = true},
     RESOURCE_DELETE},
    {"the second half of which begins with a look",
     {.last = RUN_DELETE, SUCCEEDED},
     RESOURCE_REFRESH},
    {"a failure is reported", {.last = RUN_APPLY, FAILED}, RESOURCE_REPORT},
    {"and tried again", {.last = RUN_APPLY, .is_same_request = true}, RESOURCE_REFRESH},
    {"what may have been made is not made again",
     {.last = RUN_APPLY, .is_same_request = true, .is_unconfirmed = true},
     RESOURCE_REPORT},
    {"until the user specifies an import ID",
     {.last = RUN_APPLY, .is_unconfirmed = true, .has_import = true},
     RESOURCE_REFRESH},
    {"which is not the one that has gone before",
     {.last = RUN_REFRESH,
      SUCCEEDED,
      .is_unconfirmed = true,
      .has_import = true,
      .pending = PENDING_CREATE},
     RESOURCE_REPORT},
    {"or that it may be there twice",
     {.last = RUN_REFRESH,
      SUCCEEDED,
      .is_unconfirmed = true,
      .may_repeat = true,
      .pending = PENDING_CREATE},
     RESOURCE_APPLY},
    {"or that there is none",
     {.last = RUN_APPLY, .is_unconfirmed = true, .may_repeat = true},
     RESOURCE_REFRESH},
    {"what never was lets go", {.is_deleting = true}, RESOURCE_RELEASE},
    {"what is there goes first",
     {.is_deleting = true, .last = RUN_APPLY, SUCCEEDED, .exists = true},
     RESOURCE_DELETE},
    {"unless it is to stay",
     {.is_deleting = true, .is_retained = true, .last = RUN_APPLY, SUCCEEDED, .exists = true},
     RESOURCE_RELEASE},
    {"a failed deletion is reported",
     {.is_deleting = true, .last = RUN_DELETE, FAILED, .exists = true},
     RESOURCE_REPORT},
    {"and tried again", {.is_deleting = true, .last = RUN_DELETE, .exists = true}, RESOURCE_DELETE},
    {"what may be there is not forgotten",
     {.is_deleting = true, .last = RUN_APPLY, FAILED, .is_unconfirmed = true},
     RESOURCE_REPORT},
    {"but refreshed, once the user specifies an import ID",
     {.is_deleting = true, .last = RUN_APPLY, FAILED, .is_unconfirmed = true, .has_import = true},
     RESOURCE_REFRESH},
    {"without haste when it is not found",
     {.is_deleting = true, .last = RUN_REFRESH, FAILED, .is_unconfirmed = true, .has_import = true},
     RESOURCE_REPORT},
    {"nor when there is another answer",
     {.is_deleting = true,
      .last = RUN_REFRESH,
      SUCCEEDED,
      .is_unconfirmed = true,
      .has_import = true},
     RESOURCE_REPORT},
};

static void each_state_has_its_action(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        enum resource_action action = resource_decide(&cases[i].input);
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
