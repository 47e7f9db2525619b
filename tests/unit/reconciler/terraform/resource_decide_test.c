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
    {"the resource is then created",
     {.last = RUN_REFRESH, SUCCEEDED, .pending = PENDING_CREATE},
     RESOURCE_APPLY},
    {"the result is reported", {.last = RUN_APPLY, SUCCEEDED, .exists = true}, RESOURCE_REPORT},
    {"the resource is refreshed periodically",
     {.last = RUN_APPLY, .has_succeeded = true, .is_same_request = true, .exists = true},
     RESOURCE_REFRESH},
    {"a changed spec is refreshed", {.last = RUN_APPLY, .is_recent = true}, RESOURCE_REFRESH},
    {"a difference is applied",
     {.last = RUN_REFRESH, SUCCEEDED, .exists = true, .pending = PENDING_UPDATE},
     RESOURCE_APPLY},
    {"a Stack performs the replacements of its resources",
     {.last = RUN_REFRESH,
      SUCCEEDED,
      .exists = true,
      .pending = PENDING_REPLACE,
      .may_replace = true,
      .has_stack = true},
     RESOURCE_REPORT},
    {"a perpetual diff is not applied again",
     {.last = RUN_REFRESH,
      SUCCEEDED,
      .exists = true,
      .pending = PENDING_UPDATE,
      .is_repeating = true},
     RESOURCE_REPORT},
    {"a deleted resource is recreated despite a perpetual diff",
     {.last = RUN_REFRESH, SUCCEEDED, .pending = PENDING_CREATE, .is_repeating = true},
     RESOURCE_APPLY},
    {"an external change is repaired",
     {.last = RUN_REFRESH,
      SUCCEEDED,
      .exists = true,
      .pending = PENDING_UPDATE,
      .is_applied = true},
     RESOURCE_APPLY},
    {"an external change is kept without drift repair",
     {.last = RUN_REFRESH,
      SUCCEEDED,
      .exists = true,
      .pending = PENDING_UPDATE,
      .is_applied = true,
      .drift = TT_DRIFT_REPORT},
     RESOURCE_REPORT},
    {"an external deletion is kept without drift repair",
     {.last = RUN_REFRESH,
      SUCCEEDED,
      .pending = PENDING_CREATE,
      .is_applied = true,
      .drift = TT_DRIFT_IGNORE},
     RESOURCE_REPORT},
    {"a changed spec is applied without drift repair",
     {.last = RUN_REFRESH,
      SUCCEEDED,
      .exists = true,
      .pending = PENDING_UPDATE,
      .drift = TT_DRIFT_REPORT},
     RESOURCE_APPLY},
    {"a resource that was not found may still exist, and is deleted",
     {.is_deleting = true,
      .last = RUN_REFRESH,
      SUCCEEDED,
      .existed = true,
      .pending = PENDING_CREATE},
     RESOURCE_DELETE},
    {"an immutable change is not applied",
     {.last = RUN_REFRESH, SUCCEEDED, .exists = true, .pending = PENDING_REPLACE},
     RESOURCE_REPORT},
    {"an immutable change replaces the resource if allowed",
     {.last = RUN_REFRESH,
      SUCCEEDED,
      .exists = true,
      .pending = PENDING_REPLACE,
      .may_replace = true},
     RESOURCE_DELETE},
    {"the create step of a replacement starts with a refresh",
     {.last = RUN_DELETE, SUCCEEDED},
     RESOURCE_REFRESH},
    {"a failure is reported", {.last = RUN_APPLY, FAILED}, RESOURCE_REPORT},
    {"a failure is retried", {.last = RUN_APPLY, .is_same_request = true}, RESOURCE_REFRESH},
    {"a creation with an unknown outcome is not repeated",
     {.last = RUN_APPLY, .is_same_request = true, .is_unconfirmed = true},
     RESOURCE_REPORT},
    {"an import ID resolves an unknown outcome",
     {.last = RUN_APPLY, .is_unconfirmed = true, .has_import = true},
     RESOURCE_REFRESH},
    {"the import ID of the previous resource does not resolve it",
     {.last = RUN_REFRESH,
      SUCCEEDED,
      .is_unconfirmed = true,
      .has_import = true,
      .pending = PENDING_CREATE},
     RESOURCE_REPORT},
    {"the user accepts a possible duplicate",
     {.last = RUN_REFRESH,
      SUCCEEDED,
      .is_unconfirmed = true,
      .may_repeat = true,
      .pending = PENDING_CREATE},
     RESOURCE_APPLY},
    {"the user confirms that no resource exists",
     {.last = RUN_APPLY, .is_unconfirmed = true, .may_repeat = true},
     RESOURCE_REFRESH},
    {"a resource that was never created is released", {.is_deleting = true}, RESOURCE_RELEASE},
    {"an existing resource is deleted first",
     {.is_deleting = true, .last = RUN_APPLY, SUCCEEDED, .exists = true},
     RESOURCE_DELETE},
    {"a retained resource is not deleted",
     {.is_deleting = true, .is_retained = true, .last = RUN_APPLY, SUCCEEDED, .exists = true},
     RESOURCE_RELEASE},
    {"a failed deletion is reported",
     {.is_deleting = true, .last = RUN_DELETE, FAILED, .exists = true},
     RESOURCE_REPORT},
    {"a failed deletion is retried",
     {.is_deleting = true, .last = RUN_DELETE, .exists = true},
     RESOURCE_DELETE},
    {"a resource that may exist is not released",
     {.is_deleting = true, .last = RUN_APPLY, FAILED, .is_unconfirmed = true},
     RESOURCE_REPORT},
    {"it is refreshed once the user specifies an import ID",
     {.is_deleting = true, .last = RUN_APPLY, FAILED, .is_unconfirmed = true, .has_import = true},
     RESOURCE_REFRESH},
    {"the refresh backs off if it is not found",
     {.is_deleting = true, .last = RUN_REFRESH, FAILED, .is_unconfirmed = true, .has_import = true},
     RESOURCE_REPORT},
    {"the refresh backs off after any other response",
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
