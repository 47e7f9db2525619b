/* Takes backups on the schedule in the server's options, and reports their state as metrics.
 *
 * Ownership: borrows the options, the replica and the mailbox.
 * Thread: the main loop; server_backups_write_metrics on any thread. Backups run on a thread of
 * their own.
 * Errors: logged; a failed backup is retried with backoff. */
#ifndef SERVER_BACKUP_SCHEDULE_H
#define SERVER_BACKUP_SCHEDULE_H

#include "raft/replica.h"
#include "server/server_options.h"

struct server_backups;
struct tt_api;
struct server_backups *server_backups_new(const struct server_options *options,
                                          struct tt_replica *replica, struct tt_mailbox *reply);
/* Starts a backup if one is due and the leader confirms that this server's data is current, and
 * processes the result of a finished one. Does nothing if backups are disabled or stopped. Call it
 * about once a second, once the bootstrap objects exist. */
void server_backups_tick(struct server_backups *backups, const struct tt_api *api);
void server_backups_write_metrics(struct server_backups *backups, struct tt_buf *buf);
/* Cancels a running backup and waits for it. Call it before the replica is freed. Accepts NULL. */
void server_backups_stop(struct server_backups *backups);
/* Frees the stopped schedule. Call it after the mailbox has been drained. Accepts NULL. */
void server_backups_free(struct server_backups *backups);

#endif
