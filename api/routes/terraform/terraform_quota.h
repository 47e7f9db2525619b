/* How much Terraform states may take of every server's memory and disk, all together.
 *
 * Who has a lock has been promised that he can write what he makes, so room for a whole state is
 * set aside for each lock. Whoever would take more than there is hears so when he asks for one.
 * What does not grow is always written: so what there is can be taken down. Ownership: none.
 * Thread: any. Errors: as the functions say. */
#ifndef API_ROUTES_TERRAFORM_TERRAFORM_QUOTA_H
#define API_ROUTES_TERRAFORM_TERRAFORM_QUOTA_H

#include "api/admission/object.h"

enum {
    TERRAFORM_REVISIONS_MAX = 10,         /* of a state: itself, and the way back */
    TERRAFORM_EASY_SIZE_MAX = 256 << 20,  /* bytes: beyond it no state keeps a history or is new */
    TERRAFORM_TOTAL_SIZE_MAX = 512 << 20, /* bytes: beyond it no lock is given */
};

struct terraform_room {
    uint64_t stored;   /* bytes of all states, with their history */
    uint64_t promised; /* bytes that those who have a lock may still write */
};
/* What is taken in this version. */
int terraform_room_look(const struct tt_admission *admission, struct terraform_room *ret_room,
                        struct tt_err *err) TT_MUST_USE;
/* May a state grow by so much? is_new: nothing was ever written into it. TT_ENOSPACE. */
int terraform_room_check(const struct terraform_room *room, bool is_new, uint64_t growth,
                         struct tt_err *err) TT_MUST_USE;
/* How many revisions a state may have now. */
size_t terraform_room_revisions(const struct terraform_room *room);

#endif
