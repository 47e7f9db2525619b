/* The providers that run here: one process for each program and configuration, shared by all who
 * need it, ended when nobody has for a while.
 *
 *   tf_session_join → process, schema, configuration → member.ready, once
 *   then calls, each for itself → tf_session_leave
 *
 * Ownership: a member is the caller's from join to leave. Thread: the loop's. Errors: told to
 * `ready`; a provider that has ended fails the calls under way. */
#ifndef RECONCILER_TERRAFORM_HOST_H
#define RECONCILER_TERRAFORM_HOST_H

#include "lib/http/unary.h"
#include "reconciler/terraform/schema.h"

enum tf_rpc {
    TF_RPC_SCHEMA,
    TF_RPC_CHECK_CONFIGURATION,
    TF_RPC_CONFIGURE,
    TF_RPC_CHECK,
    TF_RPC_CHECK_DATA,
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
/* Ends every provider; the host is freed when they are gone. No session has a member. */
void tf_host_close(struct tf_host *host);

struct tf_session_wish {
    const char *path;       /* of the program: provider/installed.h */
    struct tt_str sha256;   /* that it must have */
    struct tt_str settings; /* its configuration as JSON, secrets included */
};
struct tf_member {
    struct tt_list link;        /* of the session's, until ready */
    struct tf_session *session; /* from join to leave */
    /* Also inside join. err: why it cannot be used; its schema is known even then when
     * tf_session_description is not NULL. */
    void (*ready)(struct tf_member *member, const struct tt_err *err);
};
/* Failure: `ready` is not called, and there is nothing to leave. */
int tf_session_join(struct tf_host *host, const struct tf_session_wish *wish,
                    struct tf_member *member, struct tt_err *err) TT_MUST_USE;
/* Also before it is ready: then it never will be. */
void tf_session_leave(struct tf_member *member);
/* A call has ended without an answer, so the process has, or must: `ready` is called once more,
 * with the reason. */
void tf_session_give_up(struct tf_member *member);
/* A call was not answered in time: whoever comes next gets another process, and this one ends with
 * its last member. */
void tf_session_retire(struct tf_session *session);

const struct tf_description *tf_session_description(const struct tf_session *session);
/* As tt_unary_start, with call->done and call->ctx set. */
int tf_session_call(struct tf_session *session, enum tf_rpc rpc, const ProtobufCMessage *request,
                    struct tt_unary *call, struct tt_err *err) TT_MUST_USE;

#endif
