/* The layout of the commands in an entry's payload, with all integers little-endian:
 *   {size u32, command}                                      proposed on the leader
 *   {size u32 | 1 << 31, member u64, request u64, command}   forwarded by `member`
 * The member and request IDs let a follower recognise the commands that it forwarded
 * (raft/node/forwarded.h).
 *
 * Ownership: views into the payload.
 * Thread: any.
 * Errors: TT_ECORRUPT for a malformed payload. */
#ifndef RAFT_NODE_PACKING_H
#define RAFT_NODE_PACKING_H

#include "base/str.h"

struct packed_command {
    struct tt_str command; /* view into the payload; not empty */
    uint64_t member;       /* forwarding member; 0 = not forwarded */
    uint64_t request;      /* that member's request ID */
};

/* Returns the bytes that the command `packed` takes in a Raft entry, including its header. */
size_t packing_size(const struct packed_command *packed);
/* Writes a command and its header into a Raft entry's payload at `to`, which must have space for
 * packing_size bytes. The command must not be empty. Returns a pointer to the command's own bytes,
 * which follow the header. */
uint8_t *packing_put(uint8_t *to, const struct packed_command *packed);
/* Consumes the next command from *rest, the unread part of a Raft entry's payload, into *ret.
 * Returns 1 on success, 0 at the end, or TT_ECORRUPT. */
int packing_next(struct tt_str *rest, struct packed_command *ret) TT_MUST_USE;

#endif
