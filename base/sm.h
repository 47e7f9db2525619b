/* State machines with a table of legal transitions and an invariant that is checked on every
 * transition. Each asynchronous operation embeds one struct tt_sm.
 *
 * Ownership: embedded in the operation; `def` is static.
 * Thread: the operation's.
 * Errors: none; an illegal transition or a violated invariant is a bug and asserts. */
#ifndef BASE_SM_H
#define BASE_SM_H

#include <stdbool.h>
#include <stdint.h>

struct tt_sm;
struct tt_sm_state {
    const char *name;      /* static; returned by tt_sm_name */
    uint32_t next_allowed; /* one bit per legal successor state */
    bool final;            /* tt_sm_fini is legal in this state */
};
struct tt_sm_def {
    const char *name;                 /* static; name of the operation */
    const struct tt_sm_state *states; /* indexed by state */
    uint32_t state_count;             /* 1 to 32 */
    /* Reports whether the operation's data is consistent with `state`. Required. */
    bool (*invariant)(const struct tt_sm *sm, uint32_t state);
};
struct tt_sm {
    const struct tt_sm_def *def; /* static */
    uint32_t state;              /* current state, an index into def->states */
};
#define TT_SM_BIT(state) (UINT32_C(1) << (state))
void tt_sm_init(struct tt_sm *sm, const struct tt_sm_def *def, uint32_t state);
void tt_sm_move(struct tt_sm *sm, uint32_t state);
/* Asserts that the state machine is in a final state and that its invariant holds. */
void tt_sm_fini(const struct tt_sm *sm);
static inline uint32_t tt_sm_state(const struct tt_sm *sm)
{
    return sm->state;
}
const char *tt_sm_name(const struct tt_sm *sm);

#endif
