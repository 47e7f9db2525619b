/* Has the questions of an admission asked and waits, without holding anybody up, until all are
 * answered: for whoever admits on a loop (api/serve/reviews.c, reconciler/engine/).
 *
 * Ownership: the user's, with its reviews, until `done`, and longer if he likes. Thread: that which
 * drains `reply`. Errors: as named. */
#ifndef API_ADMISSION_ASYNC_H
#define API_ADMISSION_ASYNC_H

#include "api/admission/review.h"
#include "base/clock.h"

struct tt_asking {
    struct tt_reviews reviews; /* questions and answers */
    /* The user's, before tt_ask. */
    struct tt_webhook_caller *caller;       /* borrowed */
    struct tt_mailbox *reply;               /* borrowed; of the thread */
    const struct tt_clock *clock;           /* borrowed */
    uint64_t until_ms;                      /* monotonic: what all of them together may take */
    void (*done)(struct tt_asking *asking); /* all are answered; never inside of tt_ask */
    /* Its own. */
    size_t out;   /* calls that are not back; else it may be freed */
    bool is_busy; /* one was not made, for others are: try again later */
};
/* Asks what reviews.wanted holds, at least one. Not TT_OK (TT_EBUSY, TT_ETIMEOUT): done is not
 * called. */
int tt_ask(struct tt_asking *asking, struct tt_err *err) TT_MUST_USE;
int tt_ask_busy(struct tt_err *err); /* TT_EBUSY, worded for the client */

#endif
