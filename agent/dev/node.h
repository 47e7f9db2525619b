/* The environment of a development node: the host's network, and private PID and mount namespaces
 * in which containerd, the agent and all containers run (ADR 0304).
 *
 * Ownership: dev_node_close undoes a successful dev_node_open.
 * Thread: the only thread; calls block.
 * Errors: the reason why this machine cannot run containers. */
#ifndef AGENT_DEV_NODE_H
#define AGENT_DEV_NODE_H

#include "agent/dev/host_network.h"
#include "agent/dev/process.h"

struct dev_node {
    struct dev_network network;
    struct dev_process init; /* process 1 of the namespaces */
    bool is_open;
};

/* Claims the host's network, removes the cgroups of a previous run, and starts node->init in new
 * namespaces. Fails without root, without mounted cgroups, or if dev_containerd_check fails. */
int dev_node_open(const struct dev_state *state, struct dev_node *node,
                  struct tt_err *err) TT_MUST_USE;
/* Stops every process in the namespaces, and removes the node's cgroups and network. The caller
 * must first stop the processes that it started there. Does nothing if the node is not open. */
void dev_node_close(const struct dev_state *state, struct dev_node *node);

#endif
