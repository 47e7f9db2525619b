/* Operations on the data directory of a stopped server: `tuttid restore` and `tuttid recover`.
 *
 * Both start a new cluster with a new ID, so every member rejects returning servers of the old one.
 * Terms and revisions jump past anything that the old cluster, or an earlier restore of the same
 * backup, can have reached. No fencing token is therefore reissued, and a client that watches from
 * a lost revision must relist. Join tokens are invalidated, because one that was used after the
 * backup would be valid again.
 *
 * Ownership: arguments are borrowed.
 * Thread: single-threaded.
 * Errors: either nothing was changed, or the message explains what to do. */
#ifndef SERVER_OFFLINE_H
#define SERVER_OFFLINE_H

#include "store/store.h"

/* Returns the first Raft term of a recovered or restored cluster: the larger of `last_term` (the
 * old cluster's last known term) plus one million, and the Unix time in seconds. */
uint64_t offline_term(uint64_t last_term);
/* Returns the first store command of a recovered or restored cluster, which advances the revision
 * by at least 10^12 and deletes all join tokens. The caller releases it with tt_bytes_unref. */
struct tt_bytes *offline_bump_command(void);
/* Encodes the command that follows the bump, and starts new epochs of audit IDs and event offsets.
 * `version` includes the bump. `last_id` is the stored ID of the last surviving audit record. */
int offline_epoch_command(const struct tt_version *version, uint64_t last_id,
                          struct tt_bytes **ret_command, struct tt_err *err) TT_MUST_USE;

/* Fails if `data_dir` holds a member that is not named `name`. Peers would reject the server, but
 * a single one could otherwise run until it needs them. Leaves other failures to the replica. */
int offline_check_name(const char *data_dir, const char *name, struct tt_err *err) TT_MUST_USE;

int offline_restore(int argc, char **argv, struct tt_err *err) TT_MUST_USE;
int offline_recover(int argc, char **argv, struct tt_err *err) TT_MUST_USE;

#endif
