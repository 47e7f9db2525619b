/* A call is charged only after it has started. Waiting calls therefore start one at a time, so that
 * an account that has just repaid its debt cannot start all of them at once. The limits of the
 * dispatcher and of previews bound the list. */
#include "reconciler/terraform/throttle.h"

#include "base/mem.h"

enum { TICK_MS = 20 };

static bool must_wait(const struct tf_throttle *throttle, uint64_t account)
{
    return tt_cpu_share_wait_ms(throttle->cpu, account, 0, tt_clock_ms(throttle->clock)) > 0;
}

static void on_tick(struct tt_timer *timer)
{
    struct tf_throttle *throttle = TT_CONTAINER_OF(timer, struct tf_throttle, timer);
    for (struct tt_list *at = throttle->waiting.next; at != &throttle->waiting; at = at->next) {
        struct tf_throttled *call = TT_CONTAINER_OF(at, struct tf_throttled, link);
        if (!must_wait(throttle, call->account)) {
            tt_list_remove(at);
            call->start(call);
            return;
        }
    }
    if (tt_list_empty(&throttle->waiting)) {
        tt_timer_stop(timer);
    }
}

void tf_throttle_open(struct tf_throttle *throttle, struct tt_loop *loop,
                      const struct tt_cpu_share *cpu)
{
    throttle->cpu = cpu;
    tt_list_init(&throttle->waiting);
    tt_timer_init(&throttle->timer, loop, on_tick);
}

void tf_throttle_close(struct tf_throttle *throttle)
{
    tt_timer_close(&throttle->timer, NULL);
}

static bool has_waiting(const struct tf_throttle *throttle, uint64_t account)
{
    const struct tt_list *all = &throttle->waiting;
    for (const struct tt_list *at = all->next; at != all; at = at->next) {
        if (TT_CONTAINER_OF(at, struct tf_throttled, link)->account == account) {
            return true;
        }
    }
    return false;
}

void tf_throttle_submit(struct tf_throttle *throttle, const struct tt_clock *clock,
                        struct tf_throttled *call)
{
    throttle->clock = clock;
    if (!must_wait(throttle, call->account) && !has_waiting(throttle, call->account)) {
        call->start(call);
    } else {
        tf_throttle_defer(throttle, call);
    }
}

void tf_throttle_defer(struct tf_throttle *throttle, struct tf_throttled *call)
{
    if (tt_list_empty(&throttle->waiting)) {
        tt_timer_start(&throttle->timer, TICK_MS, TICK_MS);
    }
    tt_list_push_back(&throttle->waiting, &call->link);
}
