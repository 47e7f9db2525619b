/* Tests the action chosen for each state of an S3Bucket. */
#include "reconciler/infrastructure/bucket_decide.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

static const struct {
    const char *what;
    struct bucket_state input;
    enum bucket_action expected;
} cases[] = {
    {"the name of a new bucket is checked", {.last = BUCKET_RUN_NONE}, BUCKET_APPLY},
    {"a free name is claimed",
     {.last = BUCKET_RUN_APPLY, .has_succeeded = true, .is_recent = true, .is_absent = true},
     BUCKET_CLAIM},
    {"another owner is reported",
     {.last = BUCKET_RUN_APPLY, .has_succeeded = true, .is_recent = true},
     BUCKET_REPORT},
    {"the bucket is synced",
     {.last = BUCKET_RUN_APPLY, .has_succeeded = true, .is_recent = true, .is_owned = true},
     BUCKET_REPORT},
    {"the bucket is refreshed periodically",
     {.last = BUCKET_RUN_APPLY, .has_succeeded = true, .is_owned = true},
     BUCKET_APPLY},
    {"a refresh does not change a synced bucket",
     {.last = BUCKET_RUN_APPLY, .has_succeeded = true, .is_owned = true, .is_applied = true},
     BUCKET_REFRESH},
    {"an external change is repaired",
     {.last = BUCKET_RUN_APPLY,
      .has_succeeded = true,
      .is_owned = true,
      .is_recent = true,
      .is_applied = true,
      .is_drifted = true},
     BUCKET_REPAIR},
    {"an external change is reported",
     {.last = BUCKET_RUN_APPLY,
      .has_succeeded = true,
      .is_owned = true,
      .is_recent = true,
      .is_applied = true,
      .is_drifted = true,
      .drift = TT_DRIFT_REPORT},
     BUCKET_REPORT},
    {"a failure is reported", {.last = BUCKET_RUN_APPLY, .is_recent = true}, BUCKET_REPORT},
    {"a failure is retried", {.last = BUCKET_RUN_APPLY}, BUCKET_APPLY},
    {"a bucket with another owner is kept",
     {.is_deleting = true, .last = BUCKET_RUN_APPLY},
     BUCKET_FINALIZE},
    {"a retained bucket is kept",
     {.is_deleting = true, .is_retained = true, .is_owned = true, .last = BUCKET_RUN_APPLY},
     BUCKET_FINALIZE},
    {"an owned bucket is deleted, even if its creation is unconfirmed",
     {.is_deleting = true, .is_owned = true, .last = BUCKET_RUN_APPLY, .is_recent = true},
     BUCKET_DELETE},
    {"a non-empty bucket keeps the object",
     {.is_deleting = true, .is_owned = true, .last = BUCKET_RUN_DELETE, .is_recent = true},
     BUCKET_REPORT},
    {"a failed deletion is retried",
     {.is_deleting = true, .is_owned = true, .last = BUCKET_RUN_DELETE},
     BUCKET_DELETE},
    {"the object is released after the deletion",
     {.is_deleting = true, .is_owned = true, .last = BUCKET_RUN_DELETE, .has_succeeded = true},
     BUCKET_FINALIZE},
};

static void each_state_has_its_action(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        enum bucket_action action = bucket_decide(&cases[i].input);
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
