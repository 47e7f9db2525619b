/* Limits each namespace's use of the node's DNS server, connection tracking table (ADR 0486),
 * SNAT ports (snat.h) and memory for IP reassembly (ADR 0879).
 *
 * A pod is identified by its IPv4 address, in host byte order. All other addresses, such as the
 * node's own, share one account, which has no nftables limits.
 *
 * Ownership: borrows the loop. Call throttle_close on the loop, and throttle_free after its exit.
 * Thread: the loop thread. Any thread may call throttle_account and the functions after it.
 * Errors: as in ruleset.h. If the kernel rejects a namespace's limits, its traffic is unlimited. */
#ifndef AGENT_NETWORK_THROTTLE_H
#define AGENT_NETWORK_THROTTLE_H

#include "agent/network/ruleset.h"
#include "base/buf.h"
#include "base/loop.h"

enum {
    THROTTLE_CPU_BURST_MS = 100,
    THROTTLE_CPU_DIVISOR = 4, /* a namespace earns 1 ms of the server's time in this many ms */
};
enum throttle_limit {
    THROTTLE_DNS_RATE,
    THROTTLE_CONNECTION_RATE,
    THROTTLE_CONNTRACK,
    THROTTLE_FRAGMENT_RATE,
    THROTTLE_SNAT_PORTS,
    THROTTLE_DNS_CPU, /* the first limit that nftables does not enforce */
    THROTTLE_DNS_FORWARDS,
    THROTTLE_DNS_CONNECTIONS,
    THROTTLE_LIMITS
};

struct throttle;
struct peers;
/* Creates a throttle that borrows `peers`, the nodes of the cluster. */
struct throttle *throttle_new(struct peers *peers);
/* Starts a check, once a second, of the drop counters in the nftables table `table` (borrowed) and
 * of the connection tracking table. A check calls `changed` if throttle_apply has new rules to
 * record; throttle_add_pod and throttle_remove_pod do not call it. */
void throttle_start(struct throttle *throttle, struct tt_loop *loop, const char *table,
                    void (*changed)(void *ctx), void *ctx);
void throttle_close(struct throttle *throttle);
void throttle_free(struct throttle *throttle); /* accepts NULL */

/* Assigns `address` to the namespace of the pod `name` (namespace/name). Ignores a name without a
 * namespace. */
void throttle_add_pod(struct throttle *throttle, uint32_t address, struct tt_str name);
/* Releases `address`, and deletes the pod's connection tracking entries within about a second. */
void throttle_remove_pod(struct throttle *throttle, uint32_t address);
/* Records the nftables limits of all namespaces for the next ruleset_commit. Set `is_new` if
 * `rules` has none of them yet. */
int throttle_apply(struct throttle *throttle, struct ruleset *rules, bool is_new,
                   struct tt_err *err) TT_MUST_USE;

/* Returns the ID of the account that `address` is charged to: one per namespace, and 0 for all
 * addresses that belong to no pod. */
uint64_t throttle_account(struct throttle *throttle, uint32_t address);
/* Returns how many milliseconds the DNS server must wait before it serves the namespace of
 * `address` again, because the namespace has used up its share of the server's time
 * (throttle_charge). Returns 0 if it has time left. `now_ms` is monotonic. */
uint64_t throttle_wait_ms(struct throttle *throttle, uint32_t address, uint64_t now_ms);
/* Deducts `cpu_ns` of DNS server time from the token bucket of the namespace of `address`. The
 * bucket holds THROTTLE_CPU_BURST_MS and can go into debt. `now_ms` is monotonic. */
void throttle_charge(struct throttle *throttle, uint32_t address, uint64_t cpu_ns, uint64_t now_ms);
/* Returns the time since the monotonic time `began_ns`, for throttle_charge. It is elapsed time,
 * because on a busy node a flood saturates the thread with little CPU time. It is capped at half of
 * THROTTLE_CPU_BURST_MS, so that one suspension of the thread does not empty a bucket. */
uint64_t throttle_elapsed_ns(uint64_t began_ns);
/* Counts a query or connection of `address` that `limit` has dropped or delayed. */
void throttle_count(struct throttle *throttle, uint32_t address, enum throttle_limit limit);
/* Reports whether a namespace with `own` of the `total` entries of a connection tracking table with
 * `size` slots must not open further connections: it holds more entries than remain free, and more
 * than 1/16 of `size`. Returns false if `size` is 0. The same rule divides the SNAT ports. */
bool throttle_exceeds_share(uint64_t own, uint64_t total, uint64_t size);

/* Appends tutti_network_throttled_total in the Prometheus text format: what each limit has dropped
 * or delayed, or confined to the shared range of SNAT ports, by namespace. The counts are up to a
 * second old. Omits zero counts and namespaces beyond the first 255. */
void throttle_write_metrics(struct throttle *throttle, struct tt_buf *out);

#endif
