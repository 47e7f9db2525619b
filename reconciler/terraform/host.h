/* Hosts the running providers. There is one process (a session) per Provider and configuration.
 * It is shared by its members and stopped when idle. Providers never share a process, because their
 * grants can differ, and its users can read its working directory and crash it. For the same
 * reason, a namespace with tenants gets a dedicated process (ADR 0582).
 *
 *   tf_session_join → process, schema, configuration → member.ready, once
 *   independent calls → tf_session_leave
 *
 * Ownership: the caller owns a member from join to leave.
 * Thread: the loop's.
 * Errors: passed to `ready`; a provider that exits fails its pending calls. Its crash message is
 * omitted if it may quote the values of another member or namespace. */
#ifndef RECONCILER_TERRAFORM_HOST_H
#define RECONCILER_TERRAFORM_HOST_H

#include "base/crash.h"
#include "lib/http/unary.h"
#include "reconciler/terraform/plugin.h"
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
struct tt_sandbox;
/* Creates a host whose providers run in `sandbox`, which must outlive it. `memory_size` is the
 * number of bytes that the server may use. */
struct tf_host *tf_host_new(struct tt_loop *loop, const struct tt_sandbox *sandbox,
                            uint64_t memory_size);
/* Stops all provider processes and returns without waiting; the host frees itself once they have
 * exited. Every caller of tf_session_join must have called tf_session_leave. */
void tf_host_close(struct tf_host *host);

struct tf_session_config {
    struct tf_launch launch;
    struct tt_str provider;                 /* the name of the Provider */
    struct tt_str settings;                 /* the configuration as JSON, including secrets */
    struct tt_str ns;                       /* of the member's resource; empty if it has none */
    bool needs_isolation;                   /* `ns` has tenants, and shares the Provider */
    struct tt_crash_context *crash_context; /* of the Provider; may be NULL */
    /* If the process serves one namespace with tenants, the revision of its creation; otherwise 0.
     * A recreated namespace thus gets a new process and working directory (ADR 0912). */
    uint64_t ns_revision;
};
struct tf_member {
    struct tt_list link;        /* in the session's waiting list */
    struct tf_session *session; /* valid from join to leave */
    /* May be called from within tf_session_join. `err` is set if the session is unusable; its
     * schema may still be available from tf_session_description. */
    void (*ready)(struct tf_member *member, const struct tt_err *err);
};
/* Reports whether a member may join now. Returns false if it needs a new dedicated process while
 * those with members exceed their memory budget; the caller then tries again later. Admits any
 * configuration if the namespace already has a process of the Provider. */
bool tf_host_admit(struct tf_host *host, const struct tf_session_config *desired);
/* Attaches `member` to the Terraform provider process for this Provider and configuration,
 * starting one if necessary. member->ready is called once it is usable or has failed, which is
 * before this function returns if the process is already usable. If this function fails, `ready` is
 * not called and tf_session_leave is not needed. */
int tf_session_join(struct tf_host *host, const struct tf_session_config *desired,
                    struct tf_member *member, struct tt_err *err) TT_MUST_USE;
/* Detaches `member` from its shared provider process. If member->ready has not been called yet, it
 * never will be. */
void tf_session_leave(struct tf_member *member);
/* Stops the member's provider process, which other members may share, after a call ended without a
 * response. member->ready is called again with the reason once the process has exited, which may be
 * before this function returns. Call it only after member->ready has been called once. The member
 * must still call tf_session_leave. */
void tf_session_abort(struct tf_member *member);
/* Stops the reuse of a provider process after a call timed out. Later calls of tf_session_join get
 * a new process, and this one stops when its last member leaves. Does nothing if the process has
 * other members and two of its predecessors are still running. */
void tf_session_retire(struct tf_session *session);

/* Returns the provider's schemas, which the session owns, or NULL if they are not known yet. */
const struct tf_description *tf_session_description(const struct tf_session *session);
/* Starts a unary gRPC call to the session's Terraform provider, like tt_unary_start. The session
 * must be ready. The caller sets call->done and call->ctx beforehand. Returns TT_EUNAVAILABLE if
 * the provider has exited. */
int tf_session_call(struct tf_session *session, enum tf_rpc rpc, const ProtobufCMessage *request,
                    struct tt_unary *call, struct tt_err *err) TT_MUST_USE;

#endif
