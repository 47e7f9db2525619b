/* Tests the action chosen for each state of a load balancer's server. */
#include "reconciler/infrastructure/balancer_decide.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

static const struct {
    const char *what;
    struct balancer_state input;
    enum balancer_action expected;
} cases[] = {
    {"a new one is added", {.exists = false}, BALANCER_ADD},
    {"as is one that a restart has lost", {.exists = false}, BALANCER_ADD},
    {"one as it is wanted is left alone", {.exists = true}, BALANCER_NOTHING},
    {"a changed one is put right", {.exists = true, .is_changed = true}, BALANCER_SET},
    {"first, if it gets no requests either",
     {.exists = true, .is_changed = true, .is_disabled = true},
     BALANCER_SET},
    {"an externally disabled server is enabled again",
     {.exists = true, .is_disabled = true},
     BALANCER_ENABLE},
    {"or stays out, when others may do that",
     {.exists = true, .is_disabled = true, .is_applied = true, .drift = TT_DRIFT_REPORT},
     BALANCER_NOTHING},
    {"one that others have removed, too",
     {.is_applied = true, .drift = TT_DRIFT_IGNORE},
     BALANCER_NOTHING},
    {"a changed spec is applied regardless",
     {.exists = true, .is_changed = true, .drift = TT_DRIFT_REPORT},
     BALANCER_SET},
    {"and one that leaves leaves",
     {.is_removing = true, .exists = true, .is_applied = true, .drift = TT_DRIFT_REPORT},
     BALANCER_DRAIN},
    {"one that leaves gets no more requests",
     {.is_removing = true, .exists = true},
     BALANCER_DRAIN},
    {"its connections go on",
     {.is_removing = true, .exists = true, .is_disabled = true, .is_busy = true},
     BALANCER_NOTHING},
    {"until the last has ended",
     {.is_removing = true, .exists = true, .is_disabled = true},
     BALANCER_DRAIN},
    {"or their time is over",
     {.is_removing = true,
      .exists = true,
      .is_disabled = true,
      .is_busy = true,
      .is_drain_expired = true},
     BALANCER_FORCE_REMOVE},
    {"what has gone needs nothing",
     {.is_removing = true, .is_drain_expired = true},
     BALANCER_NOTHING},
};

static void each_state_has_its_action(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        enum balancer_action action = balancer_decide(&cases[i].input);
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
