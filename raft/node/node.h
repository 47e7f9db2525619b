/* The Raft node: libraft's step core, driven according to the rules in docs/internals/raft.md. It
 * has no threads or I/O, and the caller supplies the clock and the seed. Production (replica.c) and
 * the simulator (tests/sim) run this same code.
 * Its inputs are the functions below. Its outputs are the vtables passed at creation: the log
 * queue, struct tt_node_io (network, timer, responses), struct tt_fsm (the state machine) and
 * struct tt_node_snapshots (files and background work). An output never calls back into the node;
 * slow work completes through a later input.
 * Happy path of a write:
 *   tt_node_propose → batched into one entry → log and peers → committed
 *   → tt_fsm.apply, publish → outbox (held until term and vote are durable) → propose_done
 *
 * Ownership: the node borrows the vtables' contexts, the queue and the clock. The caller owns each
 * op and keeps it in place until it completes; the node takes its payload.
 * Thread: core only.
 * Errors: a fatal error (rule 10) is reported once to tt_node_io.fault. The node then ignores all
 * inputs and only completes pending ops. The process must exit and restart from disk. */
#ifndef RAFT_NODE_NODE_H
#define RAFT_NODE_NODE_H

#include "base/clock.h"
#include "raft/node/marks.h"
#include "raft/wal/log_queue.h"
#include "store/proposer.h"
#include "store/store.h"

enum {
    TT_NODE_BATCH_SIZE_MAX = 1 << 20, /* bytes of commands batched into one entry */
    /* A command above the batch size gets its own entry. */
    TT_NODE_COMMAND_SIZE_MAX = TT_TXN_SIZE_MAX,
    TT_NODE_ENTRIES_IN_FLIGHT_MAX = 2,       /* batches appended and not yet committed */
    TT_NODE_OPS_MAX = 16384,                 /* proposals queued or in flight */
    TT_NODE_OPS_BYTES_MAX = 64 << 20,        /* total size of their commands */
    TT_NODE_READS_MAX = 16384,               /* pending linearizable reads */
    TT_NODE_SNAPSHOT_CHUNK_SIZE = 512 << 10, /* bytes of a snapshot per message */
};

/* Snapshot metadata. Self-contained, so it can be copied freely. */
enum { TT_SNAPSHOT_CONFIG_SIZE_MAX = 4096 };
struct tt_node_snapshot {
    uint64_t index;                              /* last included index; 0 = no snapshot */
    uint64_t term;                               /* last included term */
    uint64_t config_index;                       /* index of the configuration entry */
    uint32_t config_size;                        /* bytes used in `config` */
    uint8_t config[TT_SNAPSHOT_CONFIG_SIZE_MAX]; /* encoded by libraft */
    uint64_t file_size;                          /* bytes */
    uint8_t sha256[32];                          /* hash of the file */
};

struct tt_membership;
/* Network, timer and responses. */
struct tt_node_io {
    /* Sends one frame (peer_codec.h) to a peer. The parts are borrowed, and the callee may take
     * references. A frame may be lost, delayed or reordered, but never duplicated. `bulk` marks a
     * snapshot chunk, which must not delay other frames. */
    void (*send)(void *ctx, uint64_t peer_id, struct tt_bytes *const *parts, size_t part_count,
                 bool bulk);
    /* Schedules tt_node_tick at or soon after this monotonic time, replacing the previous timer. A
     * time in the past means as soon as possible after returning to the loop. */
    void (*set_timer)(void *ctx, uint64_t at_ms);
    /* Reports a new set of servers to connect to and accept frames from. `members` is borrowed,
     * includes this server and has at most 2 * TT_MEMBERS_MAX entries. */
    void (*peers_changed)(void *ctx, const struct tt_member *members, size_t count);
    /* Reports the newest configuration known to be committed (borrowed) and its index. May be
     * NULL. */
    void (*committed)(void *ctx, uint64_t index, const struct tt_membership *membership);
    /* Reports, once, that this server was removed and that peers will reject it. May be NULL. */
    void (*removed)(void *ctx, uint64_t index);
    /* propose_done, read_done and change_done complete an op and return it to the caller. They are
     * never called from within the submitting call. */
    void (*propose_done)(void *ctx, struct tt_propose_op *op);
    void (*read_done)(void *ctx, struct tt_read_op *op);
    void (*change_done)(void *ctx, struct tt_change_op *op);
    /* Reports that this server is the leader of `term` and has published all earlier entries. A
     * `term` of 0 means that it is not the leader. */
    void (*leading)(void *ctx, uint64_t term);
    void (*fault)(void *ctx, const struct tt_err *err); /* once */
    void *ctx;                                          /* borrowed; passed to every callback */
};

/* The state machine. In both production and simulation it is the store (node_store.h). */
struct tt_fsm {
    /* Writes the timestamp into a command within its entry, which is not shared yet. Called on the
     * leader just before appending. */
    int (*stamp)(void *ctx, uint8_t *command, size_t size, uint64_t wall_ms, struct tt_err *err);
    /* Reports whether the leader may append a command below disk_free_growth_min (rule 8), and if
     * so charges it to its writer. `now_ms` is monotonic. */
    bool (*admit_low_space)(void *ctx, struct tt_str command, uint64_t now_ms);
    /* Verifies that a forwarded command is a transaction that every member can apply; any other
     * command would stop them all. Called on the leader before it accepts the command. */
    int (*check)(void *ctx, struct tt_str command, struct tt_err *err);
    /* Applies a committed command, exactly once and in log order. `position` is its position within
     * the entry. An error stops the member. */
    int (*apply)(void *ctx, uint64_t index, uint32_t position, struct tt_str command,
                 struct tt_apply_result *ret, struct tt_err *err);
    void (*publish)(void *ctx, uint64_t index); /* called after each run of entries */
    uint64_t (*hash)(void *ctx);                /* of all that was applied */
    void *ctx;                                  /* borrowed; passed to every callback */
};

/* Snapshot files and their background work. Each call completes through the named input. */
struct tt_node_snapshots {
    /* Pins the published state immediately and writes it to a durable file in the background.
     * Completes with tt_node_snapshot_taken, with file_size and sha256 filled in. */
    void (*take)(void *ctx, const struct tt_node_snapshot *meta);
    /* Reads a chunk of the snapshot at `index` for a peer. Completes with
     * tt_node_snapshot_chunk. */
    void (*read)(void *ctx, uint64_t peer_id, uint64_t index, uint64_t offset);
    /* Appends a chunk to the staged file; offset 0 starts a new file. After the last chunk,
     * verifies the size and hash and makes the file durable. Takes the reference. Completes with
     * tt_node_snapshot_staged. */
    void (*stage)(void *ctx, const struct tt_node_snapshot *meta, uint64_t offset,
                  struct tt_bytes *chunk);
    /* Replaces the state machine's state with the staged file, which becomes the server's snapshot.
     * Completes with tt_node_snapshot_installed. */
    void (*install)(void *ctx, const struct tt_node_snapshot *meta);
    void *ctx; /* borrowed; passed to every callback */
};

struct tt_node_config {
    uint64_t id;                        /* > 0 */
    const char *name;                   /* copied */
    const char *api_address;            /* host:port, advertised to the members; copied */
    uint32_t feature_level;             /* highest level that this build supports; advertised */
    const char *cluster_id;             /* frames from other clusters are dropped; copied */
    uint64_t seed;                      /* must differ per server and per start */
    uint32_t election_timeout_ms;       /* 0 = 500 (rule 11) */
    uint32_t heartbeat_ms;              /* 0 = 50 */
    uint64_t cache_size_max;            /* bytes of log entries in memory; 0 = 16 MiB */
    uint64_t snapshot_log_size_min;     /* bytes of log before a snapshot; 0 = 256 MiB */
    uint32_t snapshot_trailing;         /* trailing entries kept; 0 = 4096, the maximum */
    uint64_t snapshot_trailing_size;    /* maximum bytes of trailing entries; 0 = 64 MiB */
    uint64_t hash_interval_ms;          /* between state hash exchanges; 0 = 60 s */
    uint64_t disk_free_growth_min;      /* bytes; below it, growth is rejected; 0 = 256 MiB */
    uint64_t disk_free_any_min;         /* bytes; below it, all writes are rejected; 0 = 64 MiB */
    const struct tt_clock *clock;       /* borrowed */
    struct tt_wal_queue log;            /* context is borrowed */
    struct tt_node_io io;               /* context is borrowed */
    struct tt_fsm fsm;                  /* context is borrowed */
    struct tt_node_snapshots snapshots; /* context is borrowed */
};

/* The state loaded from disk. The snapshot must already be restored into the state machine. */
struct tt_node_disk {
    uint64_t term;                    /* hard state */
    uint64_t voted_for;               /* in `term`; 0 = no vote */
    struct tt_node_snapshot snapshot; /* index 0 = none */
    uint64_t first_index; /* index of entries[0]; snapshot.index + 1 if there are none */
    const struct tt_wal_entry *entries; /* borrowed; contiguous; only RAFT_CHANGE needs a payload */
    size_t entry_count;
};

struct tt_node;
struct tt_node *tt_node_new(const struct tt_node_config *config);
/* Frees the node immediately, as in a crash, without completing pending ops. Log requests in flight
 * must have completed or must never complete. */
void tt_node_free(struct tt_node *node);
TT_DEFINE_AUTO(tt_node)
/* Fails pending ops with TT_ECLOSED, or TT_ETIMEOUT for appended or forwarded writes, and rejects
 * new ones. A membership change appended here gets TT_ECLOSED although it may still commit. The
 * caller then stops the log queue and frees the node. */
void tt_node_stop(struct tt_node *node);

/* Starts Raft from the persisted state `disk`; call it once, before any other input. Returns
 * TT_ECORRUPT if `disk` is inconsistent, or TT_EPROTO for an invalid snapshot configuration. */
int tt_node_start(struct tt_node *node, const struct tt_node_disk *disk,
                  struct tt_err *err) TT_MUST_USE;
/* Restores the persisted watermarks (marks.h), before tt_node_start. */
void tt_node_set_marks(struct tt_node *node, const struct tt_marks *marks);
/* Returns the current watermarks (borrowed), which the caller persists. */
const struct tt_marks *tt_node_marks(const struct tt_node *node);
void tt_node_tick(struct tt_node *node);
/* Adds peers to accept until a member reports a configuration at least as new. `members` is the
 * configuration at `index` as another server knows it, and is copied; it is ignored unless it is
 * newer than the known committed one. Used by a server that is joining, or that was offline until
 * all peers known to it were replaced. Call it after tt_node_start. */
void tt_node_introduce(struct tt_node *node, uint64_t index, const struct tt_member *members,
                       size_t count);
/* Reports whether the newest committed or a newer configuration has member `id` named `name`. */
bool tt_node_is_member(const struct tt_node *node, uint64_t id, const char *name);
/* Handles a frame from an authenticated peer; the caller keeps its reference. The frame must be
 * immutable, because the node may add references to it. Frames that are undecodable or not
 * permitted for the peer are dropped and counted. */
void tt_node_receive(struct tt_node *node, uint64_t peer_id, struct tt_bytes *frame);
/* Handles a new transport connection by sending this server's MemberInfo to the peer. */
void tt_node_peer_reachable(struct tt_node *node, uint64_t peer_id);
/* Reports that the peer's address refuses connections, which suggests that its process has exited.
 * If the peer is the leader and this server is a voter, schedules an election ahead of the normal
 * timeout. */
void tt_node_peer_absent(struct tt_node *node, uint64_t peer_id);
/* Records that the configuration committed at `index` excludes this server: calls io.removed and
 * rejects new reads and writes. Ignored if a committed one at least as new includes the server. */
void tt_node_report_removed(struct tt_node *node, uint64_t index);
/* Records the free disk space, which limits writes when low (rule 8). Call it periodically. */
void tt_node_disk_free(struct tt_node *node, uint64_t free_bytes);
/* Returns the most up-to-date reachable voter with enough disk space, to take over leadership.
 * Returns 0 if there is none, or unless this server is the leader and low on space. */
uint64_t tt_node_successor(const struct tt_node *node);

/* Queues a command for replication and takes op->command. As with tt_node_read and tt_node_change,
 * the op completes later through tt_node_io, even if it is rejected. */
void tt_node_propose(struct tt_node *node, struct tt_propose_op *op);
void tt_node_read(struct tt_node *node, struct tt_read_op *op);
void tt_node_change(struct tt_node *node, struct tt_change_op *op);
/* Applies committed entries, submits queued work, takes a due snapshot, flushes probes and other
 * output, and sets the timer. Call it after each batch of inputs (a loop iteration); it is cheap
 * when idle. */
void tt_node_turn(struct tt_node *node);

/* Reports to the node that the snapshot it requested (tt_node_snapshots.take) has been written
 * (`code` is 0) or has failed (a TT_E* code). Ignores a snapshot that is not being taken. */
void tt_node_snapshot_taken(struct tt_node *node, const struct tt_node_snapshot *meta, int code);
/* Passes the chunk requested for a peer (tt_node_snapshots.read) and takes its reference. NULL, a
 * failed read, aborts the transfer and, for the newest snapshot, triggers a new snapshot. */
void tt_node_snapshot_chunk(struct tt_node *node, uint64_t peer_id, uint64_t index, uint64_t offset,
                            struct tt_bytes *chunk);
/* Reports the result of writing a received snapshot chunk that ends at `offset` (snapshots.stage).
 * `code` is 0, TT_EBUSY to retry the chunk later, or another error, which aborts the transfer. */
void tt_node_snapshot_staged(struct tt_node *node, uint64_t index, uint64_t offset, int code);
void tt_node_snapshot_installed(struct tt_node *node, uint64_t index, int code);

/* A summary of the node's current state. */
struct tt_node_view {
    enum tt_server_state state; /* TT_STATE_STARTING until the core runs */
    uint64_t term;              /* last submitted to the log; may not be durable yet */
    uint64_t leader_id;         /* 0 = unknown */
    uint64_t commit_index;      /* highest seen */
    uint64_t applied_index;     /* in the state machine */
    uint64_t last_index;        /* last in-memory entry, durable or not */
    uint64_t stored_index;      /* last locally durable entry */
    bool ready;                 /* leader whose barrier is applied */
    uint64_t snapshot_index;    /* durably recorded in the log; its file must be kept */
    uint64_t log_size;          /* bytes since that snapshot */
    uint64_t snapshot_due_size; /* log bytes that trigger the next snapshot */
};
void tt_node_view(const struct tt_node *node, struct tt_node_view *ret);
void tt_node_status(const struct tt_node *node, struct tt_cluster_status *ret);

struct tt_node_stats {
    uint64_t step_count;               /* events passed to libraft's core */
    uint64_t entry_count;              /* entries appended as leader */
    uint64_t command_count;            /* commands in those entries */
    uint64_t frame_dropped_count;      /* undecodable, foreign or unexpected */
    uint64_t read_round_count;         /* probes sent */
    uint64_t read_count;               /* reads served by those probes */
    uint64_t snapshot_sent_count;      /* transfers that a peer completed */
    uint64_t snapshot_installed_count; /* received from a leader and installed */
};
void tt_node_stats(const struct tt_node *node, struct tt_node_stats *ret);

#endif
