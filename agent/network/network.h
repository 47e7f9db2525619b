/* The pod network of a node: addresses, interfaces and packet filter rules. See README.md for a
 * diagram.
 *
 * It runs on a dedicated thread with its own API connection, because netlink and nftables calls
 * block. The CNI plugin calls it for each pod.
 *
 * Ownership: borrows what the config points to; owns its thread.
 * Thread: call these functions from other threads, one call at a time.
 * Errors: network_new reports permanent errors; others are logged and retried while pods wait. */
#ifndef AGENT_NETWORK_NETWORK_H
#define AGENT_NETWORK_NETWORK_H

#include "api/client/api_client.h"
#include "base/buf.h"
#include "base/loop.h"
#include "base/queue.h"

struct network;
struct peers;
struct services;
struct network_config {
    const char *root;                  /* the agent's directory; absolute */
    const char *node_name;             /* Node that supplies the podCIDR */
    const char *node_address;          /* advertised address of this node */
    const struct tt_endpoint *servers; /* API servers */
    uint32_t server_count;
    struct tt_tls_context *tls; /* for API connections */
};
int network_new(const struct network_config *config, struct network **ret_network,
                struct tt_err *err) TT_MUST_USE;
/* Sets the container runtime's CNI plugin and configuration directories, where the pod network then
 * installs its files asynchronously. Unless pods are already attached, the network is not set up
 * before the first call. Call whenever the runtime becomes ready. The strings are copied. */
void network_set_cni_dirs(struct network *network, const char *plugin_dir, const char *config_dir);
/* A request from a pod sync step. The caller owns it again once `done` is called. */
struct network_request {
    struct tt_loop *loop;                          /* borrowed; the caller's loop */
    void (*done)(struct network_request *request); /* once, on that loop, never synchronously */
    const char *namespace;   /* borrowed; of the requesting pod; "" = API Service only */
    uint32_t address;        /* for network_wait_drained; host byte order */
    struct tt_buf variables; /* result of services_variables; caller frees */
    size_t omitted;          /* result: Services over the limit */
    bool is_complete;        /* result: all Services have been listed */
    struct network *network; /* internal until done, as are those below */
    struct tt_msg msg;       /* carries the request and the response */
    struct tt_list link;     /* in the list of drain requests */
    bool is_old;             /* has waited through one tick */
    struct tt_timer wait;    /* keeps the caller's loop alive; logs delays */
};
/* Requests from the network thread the Service environment variables for containers in
 * request->namespace. Set that, request->loop and request->done first. Later calls `done` with the
 * result in request->variables, which the caller frees with tt_buf_fini. The result may be partial
 * or empty unless request->is_complete is set. */
void network_get_env(struct network *network, struct network_request *request);
enum { NETWORK_DRAIN_S = 4 };
/* Calls request->done once no Service routes to the pod IP request->address any more, or after at
 * most NETWORK_DRAIN_S seconds. Does not block. Does not wait if the network thread's mailbox is
 * full. Set request->loop, done, namespace and address first. */
void network_wait_drained(struct network *network, struct network_request *request);
/* Releases the addresses and host ports of vanished sandboxes asynchronously (ADR 0802). `valid` is
 * copied. It has a line for each sandbox ID of a successful list that began at `listed_ms`
 * (monotonic), and for the UID of each pod with a sandbox operation in progress. */
void network_collect(struct network *network, struct tt_str valid, uint64_t listed_ms);
struct network_tables {
    const struct services *services;
    struct peers *peers;
};
/* Returns the node's tables of Services and nodes, which are borrowed until network_free. */
struct network_tables network_tables(const struct network *network);
/* Appends the counters of the namespaces' network limits in the Prometheus text format. */
void network_write_metrics(struct network *network, struct tt_buf *out);
/* Returns the static Event message for an external change to the node's network configuration that
 * has not been returned yet, or NULL. Accepts NULL. */
const char *network_take_drift(struct network *network);
/* Removes tutti's CNI configuration file from `config_dir`, if it exists, so that the container
 * runtime falls back to its other configurations. The plugin binary is kept. */
void network_uninstall(const char *config_dir);
/* Stops the network thread, waits for it to exit and frees `network`. Running pods keep their
 * connectivity. Accepts NULL. */
void network_free(struct network *network);

#endif
