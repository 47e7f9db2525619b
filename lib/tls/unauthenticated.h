/* The connections of a listener that have not shown yet who they are, bounded for all together.
 *
 * A newcomer is always let in. When there are too many, one goes for it, of the half that got on
 * least recently: one that never said a word, else one of the network that has most of them, and
 * among these the oldest. So idle ones cost nobody a place but each other, a flood from one network
 * hardly touches those from elsewhere, and who begins at once has the time that a handshake takes.
 * Networks are counted, not addresses: who has an IPv6 address has the 2^64 of its /64. Handshakes
 * are spread, too: only some steps are done per millisecond, the others wait in their sockets, so
 * that open connections get their turn.
 * Ownership: each connection embeds its struct tt_stranger and removes it before it is freed.
 * Thread: that of the loop. Errors: none. */
#ifndef LIB_TLS_UNAUTHENTICATED_H
#define LIB_TLS_UNAUTHENTICATED_H

#include "base/queue.h"

struct tt_strangers;
struct tt_stranger {
    struct tt_list link;      /* in the strangers' list */
    struct tt_strangers *all; /* kept; NULL: it is none (any more) */
    struct crowd *crowd;      /* of its network; valid with all */
    bool has_spoken;          /* a byte of its handshake has come */
};

struct tt_strangers *tt_strangers_new(uint32_t count_max);
void tt_strangers_free(struct tt_strangers *strangers); /* after the last one was removed */
uint32_t tt_strangers_count(const struct tt_strangers *strangers);
/* remote: as text, with its port. Returns who has to go for it and was removed, or NULL. */
struct tt_stranger *tt_strangers_add(struct tt_strangers *strangers, struct tt_stranger *stranger,
                                     const char *remote);
/* The next three do nothing for one that is none. It got on: opened, or was answered. */
void tt_stranger_progress(struct tt_stranger *stranger);
/* It is known now, or gone. */
void tt_stranger_remove(struct tt_stranger *stranger);
/* A byte of its handshake is there: may it be looked at in this millisecond? */
bool tt_stranger_may_step(struct tt_stranger *stranger, uint64_t now_ms);

#endif
