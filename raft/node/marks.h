/* High-water marks: how far each member was heard to have come.
 *
 * A member must never forget what it voted and acknowledged. Its disk can make it: a virtual
 * machine that was set back, a copy of the data directory that was put back. The copy is intact, so
 * the member itself cannot tell; the others can, since neither its term and vote nor the committed
 * part of its log ever go back (node_marks.c). They write down how far it was, so that they know
 * even when all of them start at once. DIR/member/marks holds it.
 *
 * Ownership: plain struct. Thread: any. Errors: load: TT_ECORRUPT; else of the disk. */
#ifndef RAFT_NODE_MARKS_H
#define RAFT_NODE_MARKS_H

#include "base/mem.h"
#include "raft/storage/disk.h"

/* Members ever heard; beyond it those that have left make room. Known at one time are fewer. */
enum { TT_MARKS_MAX = 64 };

struct tt_mark {
    uint64_t member_id; /* 0: the place is free */
    uint64_t ballot;    /* twice its term, and one more when it has voted in that */
    uint64_t index;     /* committed, and durable in its log or snapshot */
};
struct tt_marks {
    struct tt_mark list[TT_MARKS_MAX]; /* in no order */
};

/* NULL: never heard. */
const struct tt_mark *tt_marks_find(const struct tt_marks *marks, uint64_t member_id);
/* Only ever raises. is_member(ctx, id): what is known of that one still counts. */
void tt_marks_raise(struct tt_marks *marks, const struct tt_mark *mark,
                    bool (*is_member)(const void *ctx, uint64_t member_id), const void *ctx);
/* dir: the member's directory. No file, or one of another cluster id (a recovery begins ids anew):
 * no marks. */
int tt_marks_load(const struct tt_disk *disk, const char *dir, const char *cluster_id,
                  struct tt_marks *ret_marks, struct tt_err *err) TT_MUST_USE;
int tt_marks_save(const struct tt_disk *disk, const char *dir, const char *cluster_id,
                  const struct tt_marks *marks, struct tt_err *err) TT_MUST_USE;

#endif
