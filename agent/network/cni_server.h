/* The Unix socket server that handles calls from the CNI plugin (agent/cni).
 *
 * Each call uses one connection. The request is a JSON object with the runtime's parameters, ended
 * by EOF. The response is the exit code as one digit, followed by the plugin's output.
 * After a call that took CNI_SLOW_MS, the server pauses briefly so that the loop's other work runs,
 * and then prefers the calls of other Kubernetes namespaces.
 * Source: CNI specification 1.0.0.
 *
 * Ownership: the caller owns the struct and keeps it until it is closed.
 * Thread: the loop thread; `handle` may block.
 * Errors: only from startup; a malformed request gets an error response. */
#ifndef AGENT_NETWORK_CNI_SERVER_H
#define AGENT_NETWORK_CNI_SERVER_H

#include "agent/network/pod_link.h"
#include "base/loop.h"
#include "lib/json/json.h"

enum { CNI_CONNECTIONS_MAX = 64, CNI_SLOW_MS = 100 };

/* One CNI call. All fields are borrowed. */
struct cni_request {
    struct tt_str command;   /* "ADD", "DEL", "CHECK" */
    struct tt_str sandbox;   /* the runtime's sandbox ID */
    struct tt_str namespace; /* network namespace path; may be empty for DEL */
    struct tt_str interface; /* interface name in the pod */
    struct tt_str pod;       /* namespace/name */
    struct tt_str uid;       /* pod UID; empty if the runtime omits it */
    yyjson_val *ports;       /* portMappings; NULL = none */
};
struct cni_server {
    /* Handles a call and appends the result of ADD to `response`. An error becomes a CNI error. */
    int (*handle)(void *ctx, const struct cni_request *request, struct tt_buf *respond,
                  struct tt_err *err);
    void *ctx;
    /* Internal state: */
    uv_pipe_t listener;
    unsigned closing_count;  /* handles that await their close callback */
    size_t connection_count; /* at most CNI_CONNECTIONS_MAX */
    struct tt_list connections;
    struct tt_timer pause; /* active after a slow call */
    uint64_t slow_tenant;  /* hash of that call's Kubernetes namespace */
    char path[108];        /* socket path */
};
/* Starts listening for CNI plugin calls on the Unix socket `path`, replacing any stale socket. Set
 * server->handle and server->ctx first. Returns TT_EBUSY until the loop has completed a previous
 * close, which a failed start also begins. */
int cni_server_start(struct cni_server *server, struct tt_loop *loop, const char *path,
                     struct tt_err *err) TT_MUST_USE;
/* Closes the CNI server's listener and connections. Call only if cni_server_start succeeded.
 * Closing is asynchronous, so `server` must stay valid until the loop exits. */
void cni_server_close(struct cni_server *server);
/* Appends the result of an ADD call that has connected the pod through `link`. */
void cni_write_result(const struct cni_request *request, const struct pod_link *link,
                      struct tt_buf *out);

#endif
