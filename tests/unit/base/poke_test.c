/* Tests base/poke: at most one message is pending, and no notification is lost. */
#include "base/poke.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "base/mem.h"

struct receiver {
    struct tt_poke poke;
    unsigned calls;
    bool again; /* fire again during the callback */
};

static void on_poke(struct tt_poke *poke)
{
    struct receiver *receiver = TT_CONTAINER_OF(poke, struct receiver, poke);
    receiver->calls++;
    if (receiver->again) {
        receiver->again = false;
        tt_poke_fire(poke);
    }
}

static void box_end(struct tt_mailbox *box)
{
    tt_mailbox_close(box);
    tt_mailbox_drain(box);
    tt_mailbox_free(box);
}

static void many_fires_cause_one_callback(void **state)
{
    (void)state; /* no fixture */
    struct tt_mailbox *box = tt_mailbox_new(1, NULL, NULL);
    struct receiver receiver = {.calls = 0};
    tt_poke_init(&receiver.poke, box, on_poke);
    for (unsigned i = 0; i < 10; i++) {
        tt_poke_fire(&receiver.poke);
    }
    assert_int_equal(tt_mailbox_drain(box), 1);
    assert_int_equal(receiver.calls, 1);
    box_end(box);
}

static void fire_during_callback_is_not_lost(void **state)
{
    (void)state; /* no fixture */
    struct tt_mailbox *box = tt_mailbox_new(1, NULL, NULL);
    struct receiver receiver = {.again = true};
    tt_poke_init(&receiver.poke, box, on_poke);
    tt_poke_fire(&receiver.poke);
    assert_int_equal(tt_mailbox_drain(box), 1);
    assert_int_equal(tt_mailbox_drain(box), 1);
    assert_int_equal(receiver.calls, 2);
    box_end(box);
}

static void a_closed_box_ignores_fires(void **state)
{
    (void)state; /* no fixture */
    struct tt_mailbox *box = tt_mailbox_new(1, NULL, NULL);
    struct receiver receiver = {.calls = 0};
    tt_poke_init(&receiver.poke, box, on_poke);
    tt_mailbox_close(box);
    tt_poke_fire(&receiver.poke);
    box_end(box);
    assert_int_equal(receiver.calls, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(many_fires_cause_one_callback),
        cmocka_unit_test(fire_during_callback_is_not_lost),
        cmocka_unit_test(a_closed_box_ignores_fires),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
