/* Derives and compares the IDs of recovered clusters, and reads and writes the fence files. A fence
 * file that cannot be read also keeps the member from starting. */
#include "raft/storage/fence.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/rng.h"

enum {
    LINEAGE_SIZE = 8, /* the next group is random, because store IDs use only the first half */
    VERSION_AT = 14,
    COUNT_DIGITS = 3,
    COUNT_MAX = 0xfff,
    FILE_SIZE_MAX = 256,
};
/* The ID of a bootstrapped cluster is a hash, with any version digit. */
#define MARKER        "-8000-"
#define FILE_NAME     "fenced"
#define DIVERGED_NAME "diverged"

static unsigned recovery_count(struct tt_str id)
{
    char digits[COUNT_DIGITS + 1] = {0};
    if (id.len != TT_UUID_TEXT_SIZE - 1 || id.ptr[VERSION_AT] != '8' ||
        !tt_str_starts(tt_str_skip(id, VERSION_AT + 1 + COUNT_DIGITS), TT_STR(MARKER))) {
        return 0;
    }
    memcpy(digits, id.ptr + VERSION_AT + 1, COUNT_DIGITS);
    return (unsigned)strtoul(digits, NULL, 16) & COUNT_MAX;
}

void tt_cluster_id_advance(char cluster_id[TT_DATADIR_UUID_SIZE])
{
    char next[TT_UUID_TEXT_SIZE];
    char version[1 + COUNT_DIGITS + sizeof MARKER];
    unsigned count = recovery_count(tt_str_c(cluster_id));
    tt_uuid_v4(next);
    if (strlen(cluster_id) == TT_UUID_TEXT_SIZE - 1 && count < COUNT_MAX) {
        (void)snprintf(version, sizeof version, "8%03x" MARKER, (count + 1) & COUNT_MAX);
        memcpy(next, cluster_id, LINEAGE_SIZE);
        memcpy(next + VERSION_AT, version, sizeof version - 1);
    }
    memcpy(cluster_id, next, sizeof next);
}

bool tt_cluster_id_supersedes(struct tt_str newer, struct tt_str older)
{
    return recovery_count(newer) > recovery_count(older) &&
           tt_str_starts(older, tt_str_head(newer, LINEAGE_SIZE));
}

int tt_fence_member(const struct tt_disk *disk, const char *dir, const char *successor,
                    struct tt_err *err)
{
    int r = tt_disk_replace(disk, dir, FILE_NAME, tt_str_c(successor), err);
    if (r != TT_OK) {
        return TT_WRAP(err, r, "record that cluster %s has replaced this one", successor);
    }
    return tt_fence_check(disk, dir, err);
}

int tt_fence_check(const struct tt_disk *disk, const char *dir, struct tt_err *err)
{
    TT_AUTO_FREE char *path = tt_xasprintf("%s/" FILE_NAME, dir);
    TT_AUTO_BUF struct tt_buf successor;
    int r = tt_disk_load(disk, path, FILE_SIZE_MAX, &successor, NULL);
    if (r == TT_ENOTFOUND) {
        return TT_OK;
    }
    if (r != TT_OK) {
        return TT_FAIL(err, r, "cannot read %s", path);
    }
    return TT_FAIL(err, TT_ECONFLICT,
                   "this server is fenced: a recovery replaced its cluster with %.*s; empty its "
                   "data directory and add it to that cluster (docs/ops/recovery.md)",
                   TT_STR_ARG(tt_buf_view(&successor)));
}

static int fail_diverged(struct tt_err *err)
{
    return TT_FAIL(err, TT_ECONFLICT,
                   "diverged log: this server has committed writes that a leader lacks, probably "
                   "after another server was reverted; keep this data directory, which may be "
                   "their only copy (docs/ops/recovery.md)");
}

int tt_fence_diverged(const struct tt_disk *disk, const char *dir, const char *cluster_id,
                      struct tt_err *err)
{
    int r = tt_disk_replace(disk, dir, DIVERGED_NAME, tt_str_c(cluster_id), err);
    return r != TT_OK ? TT_WRAP(err, r, "record a diverged log; copy this data directory now")
                      : fail_diverged(err);
}

int tt_fence_check_diverged(const struct tt_disk *disk, const char *dir, const char *cluster_id,
                            struct tt_err *err)
{
    TT_AUTO_FREE char *path = tt_xasprintf("%s/" DIVERGED_NAME, dir);
    TT_AUTO_BUF struct tt_buf recorded;
    int r = tt_disk_load(disk, path, FILE_SIZE_MAX, &recorded, NULL);
    if (r != TT_OK) {
        return r == TT_ENOTFOUND ? TT_OK : TT_FAIL(err, r, "cannot read %s", path);
    }
    return tt_str_eq_c(tt_buf_view(&recorded), cluster_id) ? fail_diverged(err) : TT_OK;
}
