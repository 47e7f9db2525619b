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
    {"a new server is added", {.exists = false}, BALANCER_ADD},
    {"a server lost in a restart is added again", {.exists = false}, BALANCER_ADD},
    {"a server in its desired state is unchanged", {.exists = true}, BALANCER_NOTHING},
    {"an unowned target is adopted", {.exists = true, .is_unowned = true}, BALANCER_ADOPT},
    {"adoption does not repair drift",
     {.exists = true,
      .is_unowned = true,
      .is_changed = true,
      .is_applied = true,
      .drift = TT_DRIFT_REPORT},
     BALANCER_NOTHING},
    {"a changed server is repaired", {.exists = true, .is_changed = true}, BALANCER_SET},
    {"a changed and disabled server is repaired first",
     {.exists = true, .is_changed = true, .is_disabled = true},
     BALANCER_SET},
    {"an externally disabled server is enabled again",
     {.exists = true, .is_disabled = true},
     BALANCER_ENABLE},
    {"a disabled server stays disabled without drift repair",
     {.exists = true, .is_disabled = true, .is_applied = true, .drift = TT_DRIFT_REPORT},
     BALANCER_NOTHING},
    {"a removed server is not added without drift repair",
     {.is_applied = true, .drift = TT_DRIFT_IGNORE},
     BALANCER_NOTHING},
    {"a changed spec is applied regardless",
     {.exists = true, .is_changed = true, .drift = TT_DRIFT_REPORT},
     BALANCER_SET},
    {"a departing server is drained regardless",
     {.is_removing = true, .exists = true, .is_applied = true, .drift = TT_DRIFT_REPORT},
     BALANCER_DRAIN},
    {"a departing server gets no new requests",
     {.is_removing = true, .exists = true},
     BALANCER_DRAIN},
    {"its connections stay open",
     {.is_removing = true, .exists = true, .is_disabled = true, .is_busy = true},
     BALANCER_NOTHING},
    {"the drain completes after its last connection closes",
     {.is_removing = true, .exists = true, .is_disabled = true},
     BALANCER_DRAIN},
    {"it is removed after the drain timeout",
     {.is_removing = true,
      .exists = true,
      .is_disabled = true,
      .is_busy = true,
      .is_drain_expired = true},
     BALANCER_FORCE_REMOVE},
    {"a removed server needs no action",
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
