/* A poke is a coalescing notification for the owner of a mailbox: however often it is fired, at
 * most one message is queued. It carries no data; `run` reads the current state.
 *
 * Ownership: the owner keeps the poke alive until the mailbox is closed and drained.
 * Thread: fire from any thread; `run` executes on the mailbox's thread.
 * Errors: none; firing at a closed mailbox has no effect. */
#ifndef BASE_POKE_H
#define BASE_POKE_H

#include <stdatomic.h>

#include "base/queue.h"

struct tt_poke {
    struct tt_msg msg;                 /* in the mailbox while posted */
    atomic_bool posted;                /* set by any thread; cleared just before `run` */
    struct tt_mailbox *box;            /* retained */
    void (*run)(struct tt_poke *poke); /* firing during `run` posts again */
};
void tt_poke_init(struct tt_poke *poke, struct tt_mailbox *box, void (*run)(struct tt_poke *poke));
void tt_poke_fire(struct tt_poke *poke);

#endif
