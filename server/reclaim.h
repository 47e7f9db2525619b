/* Memory that is not needed: dead versions of the store are freed on the pool, so that neither the
 * core nor an API thread pays for what a large batch left behind; what is over of workflows lies on
 * the disk (ADR 0193); what only a start needed leaves the process (ADR 0280).
 *
 * Ownership: embedded in the server; must outlive the store and its versions, and the pool must
 * outlive them too. Thread: handed to from any. Errors: a full pool makes the caller free. */
#ifndef SERVER_RECLAIM_H
#define SERVER_RECLAIM_H

#include "base/pace.h"
#include "base/work.h"
#include "store/store.h"

struct server_reclaimer {
    struct tt_store_reclaimer base; /* what the store holds; its `cold` is owned */
    struct tt_pool *pool;           /* keeps */
    struct tt_pace *pace; /* owned: the pool's threads rest between pieces of a large one */
    uint64_t trim_ms;     /* monotonic: when what was read of the cold values leaves memory */
    bool is_settled;      /* settle was called */
};
void server_reclaimer_init(struct server_reclaimer *reclaimer, struct tt_pool *pool,
                           const char *data_dir);
/* About once a second, always on the same thread. */
void server_reclaimer_tick(struct server_reclaimer *reclaimer);
/* The start is over: sheds what it needed. Nothing, when told again. */
void server_reclaimer_settle(struct server_reclaimer *reclaimer);
/* Free blocks, and pages of programs and libraries, leave memory; those that are used come back. */
void server_shed(void);
/* The server stops: no more rests. Fine before init too, as fini is: all zeros. */
void server_reclaimer_hurry(struct server_reclaimer *reclaimer);
/* When the pool is gone. */
void server_reclaimer_fini(struct server_reclaimer *reclaimer);

#endif
