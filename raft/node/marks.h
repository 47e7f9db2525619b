/* Watermarks: the furthest progress that each member has reported.
 * A member must never forget its votes and acknowledgements, but its disk can be rolled back, for
 * example by reverting a VM or restoring a copy of the data directory. The copy is intact, so the
 * member cannot detect this. Its peers can, because a member's term, vote and committed log never
 * regress (node_marks.c). They persist the watermarks in DIR/member/marks, so detection works even
 * if all members restart together. The file also holds the member's own commit index, which Raft
 * does not persist.
 *
 * Ownership: plain struct.
 * Thread: any.
 * Errors: TT_ECORRUPT from tt_marks_load; otherwise the disk's errors. */
#ifndef RAFT_NODE_MARKS_H
#define RAFT_NODE_MARKS_H

#include "base/mem.h"
#include "raft/storage/disk.h"

/* Capacity, larger than any configuration. When it is reached, former members are evicted. */
enum { TT_MARKS_MAX = 63 };

struct tt_mark {
    uint64_t member_id; /* 0: free slot */
    uint64_t ballot;    /* 2 * term, plus 1 if it voted in that term */
    uint64_t index;     /* committed, and durable in its log or snapshot */
};
/* One server's victory in an election. Only a reverted disk allows two for the same term. */
struct tt_election {
    uint64_t term;
    uint64_t id; /* unique; 0: unknown */
};
/* The last entry of the local log that is known to be both committed and durable. */
struct tt_commit_mark {
    uint64_t index;       /* 0: none */
    uint64_t election_id; /* identifies the election that began that entry's term; 0: unknown */
};
struct tt_marks {
    struct tt_mark list[TT_MARKS_MAX]; /* the peers, unordered */
    struct tt_commit_mark committed;
    uint64_t diverged_from; /* the leader whose log has stopped this server, or 0; not saved */
};

/* Returns the highest term, vote and committed log position that a member has reported, or NULL if
 * none was recorded. */
const struct tt_mark *tt_marks_find(const struct tt_marks *marks, uint64_t member_id);
/* Records the term, vote and committed log position that a member reported in `mark`, keeping any
 * higher recorded values. mark->member_id must not be 0. If the table is full, evicts the lowest ID
 * for which `is_member` returns false; there must be one. */
void tt_marks_raise(struct tt_marks *marks, const struct tt_mark *mark,
                    bool (*is_member)(const void *ctx, uint64_t member_id), const void *ctx);
/* Loads the watermarks from the member directory `dir`. *ret_marks is empty if the file is missing
 * or belongs to another cluster ID (member IDs restart after a recovery). */
int tt_marks_load(const struct tt_disk *disk, const char *dir, const char *cluster_id,
                  struct tt_marks *ret_marks, struct tt_err *err) TT_MUST_USE;
int tt_marks_save(const struct tt_disk *disk, const char *dir, const char *cluster_id,
                  const struct tt_marks *marks, struct tt_err *err) TT_MUST_USE;

#endif
