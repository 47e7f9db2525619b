/* Where the runtime's network plugin (agent/cni) gets its answers: a unix socket of the agent.
 *
 * One connection a call: a JSON object with what the runtime said, to its end; back come the digit
 * of the exit code and what the plugin prints. Ownership: the caller's struct, until closed.
 * Thread: that of the loop; handle may wait. Errors: of start-up; a request that cannot be read is
 * answered. Source: CNI specification 1.0.0. */
#ifndef AGENT_NETWORK_CNI_SERVER_H
#define AGENT_NETWORK_CNI_SERVER_H

#include "base/loop.h"
#include "lib/json/json.h"

enum { CNI_CONNECTIONS_MAX = 64 };

/* All borrowed. */
struct cni_request {
    struct tt_str command;   /* "ADD", "DEL", "CHECK" */
    struct tt_str sandbox;   /* id at the runtime */
    struct tt_str namespace; /* path of the pod's network namespace; may be empty for DEL */
    struct tt_str interface; /* its name inside */
    struct tt_str pod;       /* namespace/name */
    struct tt_str uid;       /* of the pod; empty: the runtime does not tell it */
    yyjson_val *ports;       /* portMappings; NULL: none */
};
struct cni_server {
    /* What ADD prints goes to answer; a failure is told in the words of CNI. */
    int (*handle)(void *ctx, const struct cni_request *request, struct tt_buf *answer,
                  struct tt_err *err);
    void *ctx; /* of handle */
    /* While it runs. */
    uv_pipe_t listener;         /* open from start to close */
    size_t connection_count;    /* at most CNI_CONNECTIONS_MAX */
    struct tt_list connections; /* all of them */
    char path[108];             /* of the socket */
};
/* The socket replaces one that an earlier agent left. handle and ctx are set by the caller. */
int cni_server_start(struct cni_server *server, struct tt_loop *loop, const char *path,
                     struct tt_err *err) TT_MUST_USE;
void cni_server_close(struct cni_server *server); /* all handles; the loop's end says when */

#endif
