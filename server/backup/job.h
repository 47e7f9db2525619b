/* Takes one scheduled backup: writes it, verifies it, stores it and applies the retention.
 *
 * Ownership: the job takes `version`; everything else is borrowed.
 * Thread: a pool thread; backup_job_run blocks.
 * Errors: returned; existing backups are deleted only after a new one has been verified. */
#ifndef SERVER_BACKUP_JOB_H
#define SERVER_BACKUP_JOB_H

#include <stdatomic.h>

#include "lib/tls/identity.h"
#include "server/server_options.h"
#include "store/store.h"

struct backup_job {
    const struct server_options *options;
    const atomic_bool *is_stopping; /* cancels the job */
    struct tt_version *version;
    struct tt_cluster_status status; /* read after `version` */
    char store_id[TT_STORE_ID_SIZE];
    uint64_t now_s;       /* Unix time */
    uint64_t scheduled_s; /* Unix time; no backup is taken if one exists from then to `now_s` */
    /* Results, which are also valid after a failure. */
    uint64_t newest_s; /* Unix time of the newest stored backup; 0 if unknown */
    bool is_stored;    /* the backup for `scheduled_s` exists; only the retention can have failed */
};
int backup_job_run(struct backup_job *job, struct tt_err *err) TT_MUST_USE;

#endif
