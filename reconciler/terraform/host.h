/* Hosts the running providers. There is one process (a session) per executable and configuration.
 * It is shared by its members and stopped when idle.
 *
 *   tf_session_join → process, schema, configuration → member.ready, once
 *   independent calls → tf_session_leave
 *
 * Ownership: the caller owns a member from join to leave.
 * Thread: the loop's.
 * Errors: passed to `ready`; a provider that exits fails its pending calls. */
#ifndef RECONCILER_TERRAFORM_HOST_H
#define RECONCILER_TERRAFORM_HOST_H

#include "lib/http/unary.h"
#include "reconciler/terraform/schema.h"

enum tf_rpc {
    TF_RPC_SCHEMA,
    TF_RPC_VALIDATE_CONFIG,
    TF_RPC_CONFIGURE,
    TF_RPC_VALIDATE,
    TF_RPC_VALIDATE_DATA,
    TF_RPC_UPGRADE,
    TF_RPC_READ,
    TF_RPC_PLAN,
    TF_RPC_APPLY,
    TF_RPC_IMPORT,
    TF_RPC_DATA,
    TF_RPC_COUNT
};

struct tf_host;
struct tf_host *tf_host_new(struct tt_loop *loop);
/* Stops all providers and frees the host once they have exited. No session may have members. */
void tf_host_close(struct tf_host *host);

struct tf_session_config {
    const char *path;       /* the executable; see provider/installed.h */
    struct tt_str sha256;   /* its required checksum */
    struct tt_str settings; /* the configuration as JSON, including secrets */
};
struct tf_member {
    struct tt_list link;        /* in the session's waiting list */
    struct tf_session *session; /* valid from join to leave */
    /* May be called from within tf_session_join. `err` is set if the session is unusable; its
     * schema may still be available from tf_session_description. */
    void (*ready)(struct tf_member *member, const struct tt_err *err);
};
/* Joins or starts the session. On failure, `ready` is not called and there is nothing to leave. */
int tf_session_join(struct tf_host *host, const struct tf_session_config *desired,
                    struct tf_member *member, struct tt_err *err) TT_MUST_USE;
/* Leaves the session. If `ready` has not been called yet, it never will be. */
void tf_session_leave(struct tf_member *member);
/* Stops the process after a call ended without a response. `ready` is called again, with the
 * reason. */
void tf_session_abort(struct tf_member *member);
/* Retires the session after a call timed out. New members get a new process, and this one stops
 * with its last member. */
void tf_session_retire(struct tf_session *session);

const struct tf_description *tf_session_description(const struct tf_session *session);
/* Starts an RPC like tt_unary_start. The caller sets call->done and call->ctx. */
int tf_session_call(struct tf_session *session, enum tf_rpc rpc, const ProtobufCMessage *request,
                    struct tt_unary *call, struct tt_err *err) TT_MUST_USE;

#endif
