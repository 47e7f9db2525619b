/* The flag is cleared before `run` reads the state, so a later fire posts again. No update is
 * missed, and at most one message is queued. */
#include "base/poke.h"

#include "base/mem.h"

static void poke_run(struct tt_msg *msg)
{
    struct tt_poke *poke = TT_CONTAINER_OF(msg, struct tt_poke, msg);
    atomic_store(&poke->posted, false);
    poke->run(poke);
}

void tt_poke_init(struct tt_poke *poke, struct tt_mailbox *box, void (*run)(struct tt_poke *poke))
{
    poke->msg.next = NULL;
    poke->msg.run = poke_run;
    atomic_init(&poke->posted, false);
    poke->box = box;
    poke->run = run;
}

void tt_poke_fire(struct tt_poke *poke)
{
    if (!atomic_exchange(&poke->posted, true)) {
        /* Posted as a response because there is at most one message per poke. A closed mailbox runs
         * nothing more, so the error is ignored. */
        TT_IGNORE(tt_mailbox_post_response(poke->box, &poke->msg));
    }
}
