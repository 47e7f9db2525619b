/* Runs the audit log (audit/log.h) in a server: expires records, fetches missing ones from the
 * other members, and logs checkpoints.
 *
 * Ownership: borrows the options and the replica.
 * Thread: the main loop, unless noted; the blocking work runs on a thread of its own.
 * Errors: only opening fails. Maintenance logs its failures and retries. */
#ifndef SERVER_AUDIT_H
#define SERVER_AUDIT_H

#include "audit/log.h"
#include "raft/replica.h"
#include "server/server_options.h"

/* The audit log's directory in the data directory. It moves with a member that is quarantined. */
#define SERVER_AUDIT_DIR "member/audit"

struct server_audit_config {
    const struct server_options *options;
    struct tt_replica *replica; /* not yet started */
    void (*fatal)(void *ctx, const struct tt_err *err);
};
struct server_audit;
int server_audit_new(const struct server_audit_config *config, struct server_audit **ret_audit,
                     struct tt_err *err) TT_MUST_USE;
/* Frees the audit log. Call it after the replica has stopped, and before the replica is freed.
 * Accepts NULL. */
void server_audit_free(struct server_audit *audit);
struct tt_audit_log *server_audit_log(struct server_audit *audit);
/* Proposes the expiry of records that the last maintenance run planned (on the leader only), or
 * else starts a run on the audit thread. Does nothing while either is in progress. Call it every
 * second. `reply` is the main loop's mailbox, which receives the proposal's result. */
void server_audit_tick(struct server_audit *audit, struct tt_mailbox *reply);
/* Returns the monotonic start of the maintenance run in progress, or 0. Any thread may call it. */
uint64_t server_audit_started_ms(struct server_audit *audit);
/* Appends the tutti_audit_* metrics in the Prometheus text format. Sizes and missing records are
 * those of the last maintenance run. Any thread may call it. */
void server_audit_write_metrics(struct server_audit *audit, struct tt_buf *buf);

#endif
