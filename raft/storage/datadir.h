/* The data directory of one Raft member: identity, lock, log and snapshots. A member is created
 * atomically.
 *   DIR/lock               held (flock) while a process uses the directory
 *   DIR/member/identity    cluster ID, member ID, name, incarnation
 *   DIR/member/peers       peer_directory.h
 *   DIR/member/marks       marks.h
 *   DIR/member/fenced      fence.h, like DIR/member/diverged; usually absent
 *   DIR/member/log/        log.h
 *   DIR/member/snapshots/  snapshot_file.h
 *   DIR/quarantine-N/      a corrupt member directory, kept for inspection
 * Bootstrap builds and syncs DIR/member.tmp and then renames it, so `member` is always complete.
 * Quarantine moves `member` aside, and the server must rejoin with a new member ID. Bootstrap
 * rejects the ID of a quarantined member (TT_ECONFLICT), because a member that has lost its state
 * must not vote.
 *
 * Ownership: owns the lock.
 * Thread: startup, before other threads exist; any for the paths and the free space.
 * Errors: TT_EBUSY if another process holds the lock; TT_ENOTFOUND if there is no member yet;
 * TT_EEXISTS if there already is one; TT_ECORRUPT. */
#ifndef RAFT_STORAGE_DATADIR_H
#define RAFT_STORAGE_DATADIR_H

#include "raft/wal/log.h"

enum { TT_DATADIR_NAME_SIZE = 256, TT_DATADIR_UUID_SIZE = 37 };

struct tt_datadir_identity {
    char cluster_id[TT_DATADIR_UUID_SIZE]; /* changes after recovery from quorum loss */
    uint64_t member_id;                    /* never 0, never reused */
    char name[TT_DATADIR_NAME_SIZE];       /* server name */
    /* Random ID of this directory, by which peers recognise the member (peer_directory.h).
     * Bootstrap generates one if it is 0; a directory from an older build reads as 0. */
    uint64_t incarnation;
};

struct tt_datadir;
/* Opens the server's data directory `dir`, creating it (but not its parents) if needed, locks it
 * and removes the leftovers of an interrupted bootstrap. Pass lock = false for a simulated disk. */
int tt_datadir_open(const struct tt_disk *disk, const char *dir, bool lock, struct tt_datadir **ret,
                    struct tt_err *err) TT_MUST_USE;
/* Releases the lock and frees the struct. Accepts NULL. */
void tt_datadir_free(struct tt_datadir *datadir);
TT_DEFINE_AUTO(tt_datadir)
/* Reports whether the `member` subdirectory exists. Returns false if the listing fails. */
bool tt_datadir_has_member(const struct tt_datadir *datadir);
/* A new member and the initial entries of its log (none for a joining server). */
struct tt_datadir_bootstrap {
    struct tt_datadir_identity identity; /* incarnation 0: generate one */
    const struct tt_wal_entry *entries;  /* borrowed */
    size_t count;
    uint64_t segment_size; /* log segment size; 0 = default */
    uint64_t log_id;       /* 0 = random */
};
int tt_datadir_bootstrap(struct tt_datadir *datadir, const struct tt_datadir_bootstrap *bootstrap,
                         struct tt_err *err) TT_MUST_USE;
int tt_datadir_identity(const struct tt_datadir *datadir, struct tt_datadir_identity *ret,
                        struct tt_err *err) TT_MUST_USE;
/* Atomically and durably replaces the member identity stored in the data directory. Recovery uses
 * it to assign a new cluster ID. Returns TT_ENOTFOUND if the directory has no member. */
int tt_datadir_set_identity(struct tt_datadir *datadir, const struct tt_datadir_identity *identity,
                            struct tt_err *err) TT_MUST_USE;
/* Returns the borrowed path of the member directory. */
const char *tt_datadir_member_dir(const struct tt_datadir *datadir);
/* Returns the borrowed path of the log directory. */
const char *tt_datadir_log_dir(const struct tt_datadir *datadir);
/* Returns the borrowed path of the snapshot directory. */
const char *tt_datadir_snapshot_dir(const struct tt_datadir *datadir);
/* Renames DIR/member to the first unused DIR/quarantine-N and writes up to 4096 bytes of `reason`
 * to a file in it. The rename may have happened even on failure. On success, *ret_path (unless
 * NULL) receives the new path, which the caller frees with tt_free. No log or snapshot file may be
 * open. */
int tt_datadir_quarantine(struct tt_datadir *datadir, const char *reason, char **ret_path,
                          struct tt_err *err) TT_MUST_USE;
/* Stores the bytes that an unprivileged process can allocate on the data directory's file system in
 * *ret_bytes. */
int tt_datadir_free_space(const struct tt_datadir *datadir, uint64_t *ret_bytes,
                          struct tt_err *err) TT_MUST_USE;

#endif
