/* Maintains this node's Node object and heartbeat.
 *
 * Creates or adopts the Node, and writes its status on every change and every 5 minutes. Renews the
 * Lease kube-node-lease/NAME every 3 s (valid for 10 s). A watch on the Node detects external
 * changes: a node that was marked unreachable reports its recovery immediately, and a deleted Node
 * is recreated.
 *
 * Ownership: borrows the loop and the client.
 * Thread: the loop thread.
 * Errors: logged and retried. */
#ifndef AGENT_NODE_H
#define AGENT_NODE_H

#include "agent/pod/sync.h"
#include "api/client/api_client.h"

struct node;
struct node_config {
    struct tt_loop *loop;         /* borrowed */
    struct tt_api_client *client; /* borrowed */
    struct events *events;        /* borrowed */
    const struct tt_clock *clock; /* borrowed */
    const char *name;             /* borrowed, as are all strings */
    const char *address;          /* advertised address */
    uint16_t port;                /* log server port */
    const char *labels;           /* extra labels, "a=b,c=d"; NULL = none */
    const char *root;             /* its file system is the ephemeral storage */
    struct devices *devices;      /* borrowed */
    struct sync_limits capacity;
    struct sync_limits limits; /* allocatable resources */
};
/* Reads this machine's capacity: online CPUs, total memory and the size of the file system at
 * `root`. Memory and storage are 0 if unreadable. The pod limit is always 110. */
void node_read_limits(const char *root, struct sync_limits *ret_limits);
struct node *node_new(const struct node_config *config);
/* Records the container runtime's state as the Node's Ready condition, which is written to the
 * servers asynchronously. `reason` explains why the runtime is not ready; `version` is the
 * runtime's version, or "" if unknown. Both are copied and must not be NULL. */
void node_runtime_condition(struct node *node, bool ready, const char *reason, const char *version);
/* Sets the Node's memory, disk or PID pressure condition: true with the explanation `cause`
 * (copied), or false if `cause` is "". A transition records an Event and is written to the servers
 * asynchronously. A new `cause` is ignored while the condition stays true. */
void node_set_pressure(struct node *node, enum tt_pressure pressure, const char *cause);
/* Sets the condition OrphanedPodsPresent with the message `names` (copied), or removes the
 * condition if `names` is empty. A change is written to the servers asynchronously. */
void node_set_orphans(struct node *node, struct tt_str names);
/* Sets or removes the condition NamespaceBackOff in the same way. */
void node_set_backoff(struct node *node, struct tt_str namespaces);
/* Records a Warning Event for the Node, unless `message` is NULL. */
void node_warn(struct node *node, const char *reason, const char *message);
/* Reports the node as not ready from now on, because it is shutting down. */
void node_shut_down(struct node *node);
/* Stops maintaining the Node object and its heartbeat; the Node is not deleted. Frees `node` and
 * calls `closed` once its in-flight requests have finished. */
void node_close(struct node *node, void (*closed)(void *ctx), void *ctx);

#endif
