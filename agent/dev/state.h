/* The data directory and the ports of a development cluster.
 *
 * Ownership: the state owns every string that its functions return.
 * Thread: the only thread; calls block.
 * Errors: name the path or port, and the option that selects another. */
#ifndef AGENT_DEV_STATE_H
#define AGENT_DEV_STATE_H

#include <sys/types.h>

#include "base/buf.h"
#include "base/mem.h"

#define DEV_NAME     "dev" /* of the server and of the node */
#define DEV_LOOPBACK "127.0.0.1"
#define DEV_POD_CIDR "10.244.0.0/16"
#define DEV_NODE_IP  "10.244.255.254" /* in the last /24 of the pod CIDR, which no node uses */

/* Offsets from the API port. */
enum dev_port { DEV_PORT_API, DEV_PORT_WORKFLOW, DEV_PORT_PEER, DEV_PORT_AGENT, DEV_PORT_COUNT };

struct dev_state {
    struct tt_arena *arena; /* owned; formatted paths and arguments */
    const char *dir;        /* absolute */
    const char *programs;   /* the directory of this executable */
    unsigned port;          /* of the API */
    int lock_fd;            /* -1: not locked */
};

/* Creates and locks the data directory `dir`, or the default one if it is NULL. Fails if a cluster
 * is running in it, or if another user owns it or it is world-writable. Waits up to 30 seconds for
 * a cluster that is stopping. Call dev_state_close afterwards, even on failure. */
int dev_state_open(struct dev_state *state, const char *dir, struct tt_err *err) TT_MUST_USE;
void dev_state_close(struct dev_state *state);
/* Sets state->port to `port` or, if that is 0, to the first of 6443, 6453, ... that starts
 * DEV_PORT_COUNT free loopback ports. Fails if one of the ports is in use. Does not reserve
 * them. */
int dev_state_select_ports(struct dev_state *state, unsigned port, struct tt_err *err) TT_MUST_USE;

const char *dev_format(const struct dev_state *state, const char *fmt, ...) TT_PRINTF(2, 3);
/* Returns the absolute path of `name` in the data directory. */
const char *dev_path(const struct dev_state *state, const char *name);
/* Returns HOST:PORT for one of the cluster's ports. */
const char *dev_address(const struct dev_state *state, const char *host, enum dev_port port);
/* Returns `word`, quoted for a POSIX shell if necessary. `word` must not contain a single quote. */
const char *dev_quote(const struct dev_state *state, const char *word);
/* Returns the ID of the user who ran sudo, or else the effective user ID. */
uid_t dev_invoking_user(void);

#endif
