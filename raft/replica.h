/* The replica: one Raft member in production. It connects the pure node to its log thread,
 * transport, snapshot files and store on the core thread, and exposes them as a proposer and a
 * cluster (store/proposer.h).
 *   new (blocks: lock, recover the log, restore the snapshot) → start → ... → stop → free
 *
 * Ownership: owns the data directory, log, store, node, transport and core thread.
 * Thread: new, start, stop and free from the composition root; ops from any thread.
 * Errors: tt_replica_new returns TT_ECORRUPT for a corrupt directory, which it quarantines; the
 * server must then rejoin. Later fatal errors are reported once through `fatal`. */
#ifndef RAFT_REPLICA_H
#define RAFT_REPLICA_H

#include "base/buf.h"
#include "base/clock.h"
#include "base/loop.h"
#include "base/work.h"
#include "raft/node/node.h"
#include "raft/transport/transport.h"
#include "raft/wal/log_thread.h"
#include "store/write_rate.h"

struct tt_replica_config {
    const char *data_dir;                 /* all strings are copied */
    const char *name;                     /* this server's name, as in its certificate */
    const char *cluster;                  /* SPIFFE trust domain */
    const char *api_address;              /* host:port for clients, advertised to the members */
    const char *peer_host;                /* numeric listen address */
    uint16_t peer_port;                   /* listen port; 0 = any free port */
    struct tt_tls_context *server_tls;    /* takes a reference; ALPN TT_TRANSPORT_ALPN */
    struct tt_tls_context *client_tls;    /* takes a reference */
    struct tt_pool *pool;                 /* borrowed: log reads, segment preallocation, freeing */
    struct tt_pool *slow_pool;            /* borrowed: snapshots (niced) */
    const struct tt_clock *clock;         /* borrowed */
    struct tt_store_reclaimer *reclaimer; /* borrowed while any version lives; NULL: free inline */
    uint64_t snapshot_log_size_min;       /* bytes; 0 = default */
    uint32_t snapshot_trailing;           /* trailing entries kept after a snapshot; 0 = default */
    tt_write_meter_fn *low_space_meter;   /* called on the core thread; NULL: no rate limits */
    /* Used only if the data directory has no member yet: */
    const char *cluster_id;          /* identical on all members */
    uint64_t member_id;              /* this server's ID */
    const struct tt_member *initial; /* all initial members, including this one; borrowed */
    size_t initial_count;            /* 0: joins an existing cluster with an empty log */
    /* Joining: peers to accept until the log has a configuration; borrowed. */
    const struct tt_member *known;
    size_t known_count;
    uint64_t known_index; /* index of the configuration that `known` is from */
    /* Called once, on any thread; must exit the process. */
    void (*fatal)(void *ctx, const struct tt_err *err);
    /* Called on a pool thread before a snapshot replaces log entries, to make everything that was
     * derived from them durable. An error fails the snapshot, which is retried. May be NULL. */
    int (*before_snapshot)(void *ctx, struct tt_err *err);
    void *ctx; /* passed to the callbacks */
};

struct tt_replica;
int tt_replica_new(const struct tt_replica_config *config, struct tt_replica **ret_replica,
                   struct tt_err *err) TT_MUST_USE;
int tt_replica_start(struct tt_replica *replica, struct tt_err *err) TT_MUST_USE;
/* Shuts Raft down cleanly and blocks until the core thread has exited. Pending ops fail with
 * TT_ECLOSED, or with TT_ETIMEOUT if they are appended or forwarded writes that may still take
 * effect. Exception: a membership change that this server appended fails with TT_ECLOSED, although
 * it may still commit. Does nothing if the replica was never started. */
void tt_replica_stop(struct tt_replica *replica);
void tt_replica_free(struct tt_replica *replica);
TT_DEFINE_AUTO(tt_replica)

struct tt_store *tt_replica_store(struct tt_replica *replica);
struct tt_proposer *tt_replica_proposer(struct tt_replica *replica);
struct tt_cluster *tt_replica_cluster(struct tt_replica *replica);
uint64_t tt_replica_member_id(const struct tt_replica *replica);
/* Allows `members`, the configuration at log index `index` as another server reported it, to
 * connect until a committed configuration at least as new is known (tt_node_introduce). Copies
 * `members` (at most TT_MEMBERS_MAX) and takes effect asynchronously. Has no effect if the replica
 * is stopping or its mailbox is full. Callable from any thread. */
void tt_replica_introduce(struct tt_replica *replica, uint64_t index,
                          const struct tt_member *members, size_t count);
/* Returns the percentage of a CPU core that taking a snapshot may use: 15 until `log_size`, the
 * bytes logged since the last snapshot, reaches four times the snapshot threshold `due_size`, then
 * rising linearly to 100 at six times. */
unsigned tt_replica_snapshot_share(uint64_t log_size, uint64_t due_size);
/* Metrics, copied about every 100 ms, or once a second while idle. */
struct tt_replica_stats {
    struct tt_node_stats node;           /* cumulative since process start */
    struct tt_transport_stats transport; /* up to a second old */
};
void tt_replica_stats(struct tt_replica *replica, struct tt_replica_stats *ret_stats);
/* Returns the monotonic time since which the log has been far larger than a snapshot should let it
 * grow, or 0. Any thread. */
uint64_t tt_replica_snapshot_overdue_ms(const struct tt_replica *replica);
/* Appends the fsync and commit latency histograms in the Prometheus text format. Any thread. */
void tt_replica_write_metrics(const struct tt_replica *replica, struct tt_buf *buf);

#endif
