/* A turn begins only when a step has had to wait, so an idle queue costs nothing. */
#include "base/cpu_queue.h"

#include "base/intmath.h"
#include "base/mem.h"

/* The wait for a share can end early, when the other accounts become quiet. */
enum { DELAY_MS_MAX = 20 };

/* Returns the time until the account may run, which is 1 ms if it only needs a new time slice. */
static uint64_t wait_ms(const struct tt_cpu_queue *queue, uint64_t account)
{
    uint64_t for_share = tt_cpu_share_wait_ms(queue->share, account, 0, tt_clock_ms(queue->clock));
    return tt_cpu_share_has_slice(queue->share, account)
               ? for_share
               : tt_u64_max(for_share, 1 + tt_cpu_share_cooldown_ms(queue->share, account));
}

static void on_turn(struct tt_timer *timer)
{
    struct tt_cpu_queue *queue = TT_CONTAINER_OF(timer, struct tt_cpu_queue, timer);
    uint64_t delay_ms = DELAY_MS_MAX;
    struct tt_list due, *at; /* a step can cancel or defer others */
    queue->is_turn_due = false;
    tt_list_init(&due);
    while ((at = tt_list_pop_front(&queue->deferred)) != NULL) {
        tt_list_push_back(&due, at);
    }
    tt_cpu_share_turn(queue->share);
    while ((at = tt_list_pop_front(&due)) != NULL) {
        struct tt_cpu_deferred *step = TT_CONTAINER_OF(at, struct tt_cpu_deferred, link);
        uint64_t step_ms = wait_ms(queue, step->account);
        if (step_ms == 0) {
            step->run(step);
        } else {
            tt_list_push_back(&queue->deferred, at);
            delay_ms = tt_u64_min(delay_ms, step_ms);
        }
    }
    if (!tt_list_empty(&queue->deferred) && !queue->is_turn_due) {
        tt_timer_start(timer, delay_ms, 0);
    }
}

void tt_cpu_queue_open(struct tt_cpu_queue *queue, struct tt_loop *loop, struct tt_cpu_share *share,
                       const struct tt_clock *clock)
{
    *queue = (struct tt_cpu_queue){.share = share, .clock = clock};
    tt_list_init(&queue->deferred);
    tt_timer_init(&queue->timer, loop, on_turn);
}

void tt_cpu_queue_close(struct tt_cpu_queue *queue, void (*closed)(struct tt_timer *timer))
{
    tt_timer_close(&queue->timer, closed);
}

void tt_cpu_queue_push(struct tt_cpu_queue *queue, struct tt_cpu_deferred *step)
{
    tt_list_push_back(&queue->deferred, &step->link);
    if (!queue->is_turn_due) {
        queue->is_turn_due = true;
        tt_timer_start(&queue->timer, 1, 0);
    }
}

bool tt_cpu_queue_defer(struct tt_cpu_queue *queue, struct tt_cpu_deferred *step)
{
    bool must_wait = wait_ms(queue, step->account) > 0;
    if (must_wait) {
        tt_cpu_queue_push(queue, step);
    }
    return must_wait;
}
