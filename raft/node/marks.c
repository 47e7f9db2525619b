/* The file has a fixed size and is replaced as a whole:
 *   u64 magic | cluster ID | {u64 member ID, ballot, index} per peer |
 *   {u64 0, election ID, commit index} | u32 CRC-32C of the rest
 * The commit index has the form of a free slot, so that a release that does not know it can read
 * the file after a rollback. Such a release can also have stored a peer in that slot. */
#include "raft/node/marks.h"

#include <stdio.h>

#include "base/crc32c.h"
#include "base/intmath.h"

enum {
    MARKS_ID_SIZE = 40, /* cluster ID, zero-padded */
    MARKS_HEAD_SIZE = 8 + MARKS_ID_SIZE,
    MARK_SIZE = 24,
    COMMIT_OFFSET = MARKS_HEAD_SIZE + TT_MARKS_MAX * MARK_SIZE,
    MARKS_SIZE = COMMIT_OFFSET + MARK_SIZE + 4,
};
#define MARKS_MAGIC UINT64_C(0x312d6b726d747574) /* "tutmrk-1" */

const struct tt_mark *tt_marks_find(const struct tt_marks *marks, uint64_t member_id)
{
    for (size_t i = 0; i < TT_MARKS_MAX; i++) {
        if (marks->list[i].member_id == member_id) {
            return member_id != 0 ? &marks->list[i] : NULL;
        }
    }
    return NULL;
}

/* Returns a free slot, or the slot of the oldest former member. */
static struct tt_mark *claim_slot(struct tt_marks *marks,
                                  bool (*is_member)(const void *ctx, uint64_t member_id),
                                  const void *ctx)
{
    struct tt_mark *slot = NULL;
    for (size_t i = 0; i < TT_MARKS_MAX; i++) {
        struct tt_mark *other = &marks->list[i];
        bool before = !slot || other->member_id < slot->member_id;
        if (before && (other->member_id == 0 || !is_member(ctx, other->member_id))) {
            slot = other;
        }
    }
    TT_ASSERT(slot); /* there are more slots than members */
    return slot;
}

void tt_marks_raise(struct tt_marks *marks, const struct tt_mark *mark,
                    bool (*is_member)(const void *ctx, uint64_t member_id), const void *ctx)
{
    size_t at = 0;
    TT_ASSERT(mark->member_id != 0);
    while (at < TT_MARKS_MAX && marks->list[at].member_id != mark->member_id) {
        at++;
    }
    struct tt_mark *slot = at < TT_MARKS_MAX ? &marks->list[at] : claim_slot(marks, is_member, ctx);
    if (at == TT_MARKS_MAX) {
        *slot = (struct tt_mark){.member_id = mark->member_id};
    }
    slot->ballot = tt_u64_max(slot->ballot, mark->ballot);
    slot->index = tt_u64_max(slot->index, mark->index);
}

static void head_put(uint8_t out[MARKS_HEAD_SIZE], const char *cluster_id)
{
    TT_ASSERT(strlen(cluster_id) < MARKS_ID_SIZE);
    memset(out, 0, MARKS_HEAD_SIZE);
    tt_le64_put(out, MARKS_MAGIC);
    (void)snprintf((char *)out + 8, MARKS_ID_SIZE, "%s", cluster_id);
}

static void marks_decode(const uint8_t *in, struct tt_marks *ret)
{
    for (size_t i = 0; i < TT_MARKS_MAX; i++) {
        const uint8_t *at = in + MARKS_HEAD_SIZE + i * MARK_SIZE;
        ret->list[i] = (struct tt_mark){tt_le64_get(at), tt_le64_get(at + 8), tt_le64_get(at + 16)};
    }
    const uint8_t *commit = in + COMMIT_OFFSET;
    if (tt_le64_get(commit) == 0) {
        ret->committed.election_id = tt_le64_get(commit + 8);
        ret->committed.index = tt_le64_get(commit + 16);
    }
}

int tt_marks_load(const struct tt_disk *disk, const char *dir, const char *cluster_id,
                  struct tt_marks *ret_marks, struct tt_err *err)
{
    TT_AUTO_FREE char *path = tt_xasprintf("%s/marks", dir);
    TT_AUTO_BUF struct tt_buf bytes;
    uint8_t head[MARKS_HEAD_SIZE];
    struct tt_err cause;
    tt_err_init(&cause);
    memset(ret_marks, 0, sizeof *ret_marks);
    int r = tt_disk_load(disk, path, MARKS_SIZE, &bytes, &cause);
    if (r == TT_ENOTFOUND) {
        return TT_OK; /* no watermarks yet */
    }
    if (r != TT_OK && r != TT_ETOOLARGE) {
        return TT_FAIL(err, r, "%s", tt_err_cause(&cause));
    }
    const uint8_t *in = (const uint8_t *)bytes.ptr;
    if (r != TT_OK || bytes.len != MARKS_SIZE || tt_le64_get(in) != MARKS_MAGIC ||
        tt_le32_get(in + MARKS_SIZE - 4) != tt_crc32c(0, in, MARKS_SIZE - 4)) {
        return TT_FAIL(err, TT_ECORRUPT, "%s is corrupt", path);
    }
    head_put(head, cluster_id);
    if (memcmp(in, head, sizeof head) == 0) {
        marks_decode(in, ret_marks);
    }
    return TT_OK;
}

int tt_marks_save(const struct tt_disk *disk, const char *dir, const char *cluster_id,
                  const struct tt_marks *marks, struct tt_err *err)
{
    uint8_t bytes[MARKS_SIZE];
    head_put(bytes, cluster_id);
    for (size_t i = 0; i < TT_MARKS_MAX; i++) {
        uint8_t *at = bytes + MARKS_HEAD_SIZE + i * MARK_SIZE;
        tt_le64_put(at, marks->list[i].member_id);
        tt_le64_put(at + 8, marks->list[i].ballot);
        tt_le64_put(at + 16, marks->list[i].index);
    }
    tt_le64_put(bytes + COMMIT_OFFSET, 0);
    tt_le64_put(bytes + COMMIT_OFFSET + 8, marks->committed.election_id);
    tt_le64_put(bytes + COMMIT_OFFSET + 16, marks->committed.index);
    tt_le32_put(bytes + MARKS_SIZE - 4, tt_crc32c(0, bytes, MARKS_SIZE - 4));
    return tt_disk_replace(disk, dir, "marks", tt_str((const char *)bytes, sizeof bytes), err);
}
