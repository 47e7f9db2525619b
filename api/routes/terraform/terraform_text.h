/* Reads the header fields of a Terraform state, and converts a state to and from its packed storage
 * form.
 *
 * The rest of a state is opaque, so that states from later versions and encrypted states are stored
 * unchanged.
 *
 * Ownership: results live in the arena.
 * Thread: any.
 * Errors: TT_EBADREQUEST if the text is not a state; TT_ETOOLARGE; TT_ECORRUPT if it cannot be
 * unpacked. */
#ifndef API_ROUTES_TERRAFORM_TERRAFORM_TEXT_H
#define API_ROUTES_TERRAFORM_TERRAFORM_TEXT_H

#include "base/mem.h"
#include "base/str.h"

enum {
    TERRAFORM_PACKED_SIZE_MAX = 1000000, /* bytes of packed text; its object must fit too */
};

struct terraform_head {
    int64_t serial;         /* 0 if absent */
    struct tt_str lineage;  /* "" if absent */
    struct tt_str version;  /* of Terraform; "" if absent */
    int64_t resource_count; /* managed instances; -1 if encrypted */
};
int terraform_head_read(struct tt_arena *arena, struct tt_str state,
                        struct terraform_head *ret_head, struct tt_err *err) TT_MUST_USE;

/* Compresses a Terraform state with zstd and encodes it as base64 for storage. terraform_unpack
 * reverses it. Returns TT_ETOOLARGE if the result exceeds TERRAFORM_PACKED_SIZE_MAX. */
int terraform_pack(struct tt_arena *arena, struct tt_str state, struct tt_str *ret_packed,
                   struct tt_err *err) TT_MUST_USE;
int terraform_unpack(struct tt_arena *arena, struct tt_str packed, struct tt_str *ret_state,
                     struct tt_err *err) TT_MUST_USE;

#endif
