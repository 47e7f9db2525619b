/* Fencing stops the members of a cluster that a recovery has replaced (docs/adr/0330).
 *
 * A recovered cluster's ID records its ancestry. It is a version 8 UUID,
 *   LLLLLLLL-....-8GGG-8000-............
 * where L is copied from the previous ID and G counts the recoveries. Any other ID has the count 0.
 * A member that learns of a successor writes DIR/member/fenced and does not start again.
 *
 * A member whose log conflicts with the leader's writes DIR/member/diverged, and does not start
 * again in that cluster (docs/adr/0842). It can still be recovered into a new one.
 *
 * Ownership: everything is borrowed.
 * Thread: any.
 * Errors: documented per function. */
#ifndef RAFT_STORAGE_FENCE_H
#define RAFT_STORAGE_FENCE_H

#include "raft/storage/datadir.h"

/* Replaces `cluster_id` with the ID of a new cluster that supersedes it. If it is not 36 characters
 * long or already counts 4095 recoveries, the new ID is random and does not supersede it. */
void tt_cluster_id_advance(char cluster_id[TT_DATADIR_UUID_SIZE]);
/* Reports whether the cluster `newer` descends from the same cluster as `older`, through more
 * recoveries. Accepts any text. */
bool tt_cluster_id_supersedes(struct tt_str newer, struct tt_str older);
/* Durably records in the member directory `dir` that the cluster `successor` has replaced the
 * member's cluster. Always fails: returns the error of tt_fence_check, or the disk's. */
int tt_fence_member(const struct tt_disk *disk, const char *dir, const char *successor,
                    struct tt_err *err) TT_MUST_USE;
/* Returns TT_OK if the member directory `dir` has no `fenced` file, TT_ECONFLICT with recovery
 * instructions if it has one, and the read error if that file cannot be read. */
int tt_fence_check(const struct tt_disk *disk, const char *dir, struct tt_err *err) TT_MUST_USE;
/* Durably records in the member directory `dir` that the member's log has diverged from that of
 * the cluster `cluster_id`. Always fails: returns TT_ECONFLICT with instructions, or the disk's
 * error. */
int tt_fence_diverged(const struct tt_disk *disk, const char *dir, const char *cluster_id,
                      struct tt_err *err) TT_MUST_USE;
/* Returns TT_ECONFLICT with instructions if tt_fence_diverged was called for `cluster_id`, the read
 * error if its file cannot be read, and otherwise TT_OK. */
int tt_fence_check_diverged(const struct tt_disk *disk, const char *dir, const char *cluster_id,
                            struct tt_err *err) TT_MUST_USE;

#endif
