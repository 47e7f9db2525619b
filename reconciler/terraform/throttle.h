/* Delays the provider calls of a namespace that has exceeded its share of the CPU time of the
 * thread on which all effects run (base/cpu_share.h).
 *
 * Ownership: the caller embeds the structs; the loop and the CPU share are borrowed.
 * Thread: the loop's.
 * Errors: none. */
#ifndef RECONCILER_TERRAFORM_THROTTLE_H
#define RECONCILER_TERRAFORM_THROTTLE_H

#include "base/cpu_share.h"
#include "base/loop.h"
#include "base/queue.h"

struct tf_throttled {
    struct tt_list link; /* initialize it; tt_list_remove cancels the wait */
    uint64_t account;
    void (*start)(struct tf_throttled *call);
};
struct tf_throttle {
    const struct tt_cpu_share *cpu;
    const struct tt_clock *clock;
    struct tt_list waiting; /* oldest first */
    struct tt_timer timer;  /* runs while calls wait */
};

void tf_throttle_open(struct tf_throttle *throttle, struct tt_loop *loop,
                      const struct tt_cpu_share *cpu);
/* Closes the timer. No call may be waiting. */
void tf_throttle_close(struct tf_throttle *throttle);
/* Calls call->start, immediately if the account is within its share and none of its calls waits.
 * `clock` is that of the CPU share. */
void tf_throttle_submit(struct tf_throttle *throttle, const struct tt_clock *clock,
                        struct tf_throttled *call);
/* Queues a call that has been started and cannot proceed yet, so that it is started again later. */
void tf_throttle_defer(struct tf_throttle *throttle, struct tf_throttled *call);

#endif
