/* Gives every namespace a turn at allocating Service addresses and node ports (ADR 0489).
 *
 * All allocations write one row, and the clients of the leader always win its conflicts. A write
 * that keeps losing therefore commits a reservation, which cannot conflict. Namespaces without a
 * reservation then wait until that write commits, or for at most 5 seconds.
 *
 * Ownership: borrows its arguments; results are in admission->arena.
 * Thread: any.
 * Errors: TT_EBUSY if the namespace must wait. */
#ifndef API_ADMISSION_NETWORK_RESERVATION_H
#define API_ADMISSION_NETWORK_RESERVATION_H

#include "api/admission/object.h"

/* The row that each allocation writes. It starts with the allocating namespace and a space. */
#define TT_ALLOCATION_ROW_KEY TT_STR("t/network/services")

/* The history of a write whose proposals have all ended in a conflict. */
struct tt_write_history {
    unsigned attempts;      /* proposals so far */
    uint64_t seen_revision; /* of the version that the last proposal was admitted against */
};

/* Adds the deletion of the reservation of `ns`, if it has one, to a client's write. Otherwise, if
 * `must_wait` is set, fails while another namespace has a reservation. */
int tt_reservation_use(struct tt_admission *admission, struct tt_str ns, bool must_wait,
                       struct tt_err *err) TT_MUST_USE;
/* Reports whether the write that was just admitted in `ns` keeps losing the allocation to other
 * namespaces, and the hash bucket of `ns` has no valid reservation. If so, the caller commits the
 * reservation *ret_put alone and unconditionally, and then admits the write again. */
bool tt_reservation_prepare(const struct tt_admission *admission, struct tt_str ns,
                            struct tt_write_history history, struct tt_txn_op *ret_put);

#endif
