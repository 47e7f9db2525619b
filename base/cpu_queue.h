/* Defers the steps of an account that has used its time slice or its share of a loop's CPU time
 * (cpu_share.h), so that many steps that become ready together do not block the other accounts.
 *
 * Ownership: the caller embeds the structs; the loop, the share and its clock are borrowed.
 * Thread: the loop's.
 * Errors: none. The caller bounds the number of deferred steps. */
#ifndef BASE_CPU_QUEUE_H
#define BASE_CPU_QUEUE_H

#include "base/cpu_share.h"
#include "base/loop.h"
#include "base/queue.h"

struct tt_cpu_deferred {
    struct tt_list link; /* initialize it; tt_list_remove cancels the step */
    uint64_t account;
    void (*run)(struct tt_cpu_deferred *step); /* charges its own time to the share */
};
struct tt_cpu_queue {
    struct tt_cpu_share *share;
    const struct tt_clock *clock; /* that of `share` */
    struct tt_list deferred;      /* oldest first */
    struct tt_timer timer;        /* begins the next turn while steps are deferred */
    bool is_turn_due;             /* the timer has the shortest delay, and must not be postponed */
};

void tt_cpu_queue_open(struct tt_cpu_queue *queue, struct tt_loop *loop, struct tt_cpu_share *share,
                       const struct tt_clock *clock);
/* Closes queue->timer like tt_timer_close. No step may be deferred. */
void tt_cpu_queue_close(struct tt_cpu_queue *queue, void (*closed)(struct tt_timer *timer));
/* Queues the step, and calls step->run in a later turn of the loop, once its account may run. */
void tt_cpu_queue_push(struct tt_cpu_queue *queue, struct tt_cpu_deferred *step);
/* Returns false if the step's account may run now. Otherwise calls tt_cpu_queue_push. */
TT_MUST_USE bool tt_cpu_queue_defer(struct tt_cpu_queue *queue, struct tt_cpu_deferred *step);
/* Reports whether the step is in a queue. */
static inline bool tt_cpu_is_deferred(const struct tt_cpu_deferred *step)
{
    return !tt_list_empty(&step->link);
}

#endif
