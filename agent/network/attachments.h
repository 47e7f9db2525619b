/* Tracks the pod IP and host ports that are allocated to each sandbox on this node (IPAM).
 *
 * Each sandbox has a file in a directory, so allocations survive an agent restart. An allocation
 * whose network interface no longer exists, as after a reboot, is discarded. Addresses are
 * allocated round-robin, so a released address is reused as late as possible. They are IPv4
 * addresses in host byte order.
 *
 * Ownership: the table owns its entries.
 * Thread: a single thread that may block on small files.
 * Errors: TT_EBUSY if no address is free; TT_EEXISTS if a host port is in use. */
#ifndef AGENT_NETWORK_ATTACHMENTS_H
#define AGENT_NETWORK_ATTACHMENTS_H

#include "base/cidr.h"
#include "lib/json/json.h"

enum { ATTACHMENT_ID_SIZE = 129, ATTACHMENT_UID_SIZE = 64, ATTACHMENT_PORTS_MAX = 256 };

struct attachment_port {
    uint32_t node_address; /* hostIP; 0 = all node addresses */
    uint16_t node_port;    /* hostPort */
    uint16_t port;         /* containerPort */
    char protocol[5];      /* "tcp", "udp", "sctp" */
};
struct attachment {
    char sandbox[ATTACHMENT_ID_SIZE]; /* the runtime's sandbox ID */
    char name[384];                   /* the pod's namespace/name */
    char uid[ATTACHMENT_UID_SIZE];    /* pod UID; "" if the runtime omits it */
    uint32_t address;                 /* in the node's current or a previous CIDR */
    struct attachment_port *ports;    /* owned */
    size_t port_count;                /* at most ATTACHMENT_PORTS_MAX */
    uint64_t netns;                   /* inode of the network namespace; 0 = unknown */
    uint64_t collect_at_ms;           /* earliest garbage collection; monotonic */
    char *record;                     /* owned; content of the file */
};
struct attachment_pod {
    struct tt_str name; /* namespace/name */
    struct tt_str uid;  /* may be empty */
    uint64_t netns;     /* as in struct attachment */
};
struct attachments;
/* Creates the table of pod IP and host port allocations, loading those stored in `directory`, which
 * is created if necessary. */
int attachments_new(const char *directory, struct attachments **ret_table,
                    struct tt_err *err) TT_MUST_USE;
/* Frees the table of pod IP allocations but keeps its files on disk. Accepts NULL. */
void attachments_free(struct attachments *table);
/* Sets the CIDR from which new pod IPs are allocated; existing allocations are kept. Its first host
 * address is reserved for the node. `range` must have at least four addresses. */
void attachments_set_range(struct attachments *table, struct tt_cidr range);
/* Returns the pods' gateway, which is the first host address of the node's pod CIDR, as an IPv4
 * address in host byte order. Returns 0 if no CIDR is set. */
uint32_t attachments_gateway(const struct attachments *table);
/* Allocates an address and host ports for `sandbox`, or returns its existing entry. `ports` is
 * CNI's portMappings, or NULL. *ret_entry is borrowed until the sandbox is removed. A new
 * allocation fails with TT_EUNAVAILABLE until attachments_set_range has been called. */
int attachments_add(struct attachments *table, struct tt_str sandbox,
                    const struct attachment_pod *pod, yyjson_val *ports,
                    const struct attachment **ret_entry, struct tt_err *err) TT_MUST_USE;
const struct attachment *attachments_get(const struct attachments *table, struct tt_str sandbox);
/* Releases the pod IP and host ports allocated to `sandbox`, if any, and deletes their file. */
void attachments_remove(struct attachments *table, struct tt_str sandbox);
/* Returns the next sandbox's IP and host port allocation, or NULL after the last. Start with
 * *cursor set to 0. The order is unspecified; do not remove entries while iterating. */
const struct attachment *attachments_next(const struct attachments *table, size_t *cursor);
/* Reports whether pod interfaces without an allocation existed when the table was created. */
bool attachments_has_unknown(const struct attachments *table);
/* Rewrites the files of allocations that another program has removed. Returns true if any were
 * rewritten. Logs a failed write, which the next call retries. */
bool attachments_restore(const struct attachments *table);
/* Reports whether a sandbox that the runtime did not list at `listed_ms` (monotonic) has lost its
 * interface or all of its processes. Returns false if that is unknown, and for 10 seconds after the
 * allocation or the previous check. */
bool attachments_check_stale(struct attachments *table, struct tt_str sandbox, uint64_t listed_ms);

#endif
