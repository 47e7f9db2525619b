/* The text of a Terraform state: what it says of itself, and the packed form it is stored in.
 *
 * Nothing else of it is understood, so that states of later versions and encrypted ones are kept
 * just the same. Ownership: results live in the arena. Thread: any.
 * Errors: TT_EBADREQUEST for what is no state, TT_ETOOLARGE, TT_ECORRUPT for what does not unpack.
 */
#ifndef API_ROUTES_TERRAFORM_TERRAFORM_TEXT_H
#define API_ROUTES_TERRAFORM_TERRAFORM_TEXT_H

#include "base/mem.h"
#include "base/str.h"

enum {
    TERRAFORM_PACKED_SIZE_MAX = 1000000, /* likewise, of text; the object around it has to fit */
};

struct terraform_head {
    int64_t serial;         /* 0 when absent */
    struct tt_str lineage;  /* "" likewise */
    struct tt_str version;  /* of Terraform; "" likewise */
    int64_t resource_count; /* instances that are managed; -1: it is encrypted */
};
int terraform_head_read(struct tt_arena *arena, struct tt_str state,
                        struct terraform_head *ret_head, struct tt_err *err) TT_MUST_USE;

/* zstd, then base64. */
int terraform_pack(struct tt_arena *arena, struct tt_str state, struct tt_str *ret_packed,
                   struct tt_err *err) TT_MUST_USE;
int terraform_unpack(struct tt_arena *arena, struct tt_str packed, struct tt_str *ret_state,
                     struct tt_err *err) TT_MUST_USE;

#endif
