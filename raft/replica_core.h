/* The thread-free part of a replica: connects the node to its store, snapshot files, data directory
 * and callers. Production (replica.c) adds a loop, a log thread, a transport and pools; the
 * simulator (tests/sim) adds events in virtual time. Both run this same code.
 *   replica_core.c       ops, the node's outputs, responses, leadership, housekeeping
 *   replica_disk.c       loads a data directory into struct tt_node_disk
 *   replica_space.c      handles low disk space
 *   replica_marks.c      persists the watermarks
 *   replica_snapshots.c  implements struct tt_node_snapshots as pool jobs
 *
 *   init → open → (the owner takes wal and creates the node) → start → ... → stop → fini
 *
 * Ownership: owns the directory, store and node, and the log until the owner takes it.
 * Thread: core, except for submitting ops and reading the two cells; a job's `work` runs on a pool.
 * Errors: as in replica.h. */
#ifndef RAFT_REPLICA_CORE_H
#define RAFT_REPLICA_CORE_H

#include "base/cell.h"
#include "base/metrics.h"
#include "base/pace.h"
#include "base/work.h"
#include "raft/node/membership.h"
#include "raft/node/node_load.h"
#include "raft/node/node_store.h"
#include "raft/replica.h"
#include "raft/replica_faults.h"
#include "raft/storage/datadir.h"
#include "raft/storage/snapshot_file.h"
#include "raft/transport/peer_directory.h"

enum { REPLICA_REPLY_BOXES_MAX = 64 }; /* distinct reply mailboxes per turn */
enum { REPLICA_RECENT_STEPS = 6 };

/* The environment, which production and simulation implement differently. */
struct replica_env {
    const struct tt_disk *disk;   /* borrowed */
    bool lock;                    /* lock the directory; false for a simulated disk */
    uint64_t log_segment_size;    /* for a new log; 0 = default */
    uint64_t log_id;              /* for a new log; 0 = random */
    uint32_t snapshot_chunk_size; /* bytes read, sent or restored per step; 0 = defaults */
    struct tt_pace *pace;         /* throttles the snapshot worker; borrowed; NULL = none */
    struct tt_mailbox *box;       /* borrowed; drained on the core thread */
    /* send, set_timer and peers_changed: see struct tt_node_io */
    void (*send)(void *ctx, uint64_t peer_id, struct tt_bytes *const *parts, size_t part_count,
                 bool bulk);
    void (*set_timer)(void *ctx, uint64_t at_ms);
    void (*peers_changed)(void *ctx, const struct tt_member *members, size_t count);
    /* see struct tt_node_io; may be NULL */
    void (*committed)(void *ctx, uint64_t index, const struct tt_membership *membership);
    void (*removed)(void *ctx, uint64_t index); /* see struct tt_node_io; may be NULL */
    /* see struct tt_node_io; called once, and the process must then exit */
    void (*fault)(void *ctx, const struct tt_err *err);
    /* Runs work->work off the core thread, then work->done through `box`. `slow` work may take
     * minutes. */
    int (*run)(void *ctx, struct tt_work *work, bool slow);
    void (*idle)(void *ctx); /* a job completed after stop */
    void *ctx;               /* borrowed; passed to every callback */
};

/* The responses of one turn for one mailbox, posted as one chain. */
struct reply_chain {
    struct tt_mailbox *box; /* destination; borrowed */
    struct tt_msg *first;   /* oldest response */
    struct tt_msg *last;    /* newest response */
};

/* State shared by the snapshot jobs; see replica_snapshots.c. */
struct snapshot_stage {
    struct tt_snapshot_file_receiver *receiver; /* owned; used by the pool while a job runs */
};

/* The watermarks being persisted; see replica_marks.c. */
struct replica_marks {
    struct tt_marks written; /* as stored on disk */
    struct tt_marks writing; /* used by the pool while in flight */
    struct tt_work work;     /* one at a time */
    uint64_t started_ms;     /* start time of the last write */
    int code;                /* result of the last write */
    bool in_flight;          /* `work` has not completed */
};

/* The leadership state last published in the status. */
struct leader_status {
    uint64_t leader_id;         /* 0 = unknown */
    uint64_t term;              /* highest seen */
    enum tt_server_state state; /* this member's state */
};

struct replica_core {
    struct tt_replica_config config;          /* strings are owned copies */
    struct replica_env env;                   /* copied; its pointers are borrowed */
    struct tt_proposer proposer;              /* returned by tt_replica_proposer; any thread */
    struct tt_cluster cluster;                /* returned by tt_replica_cluster; any thread */
    struct tt_list leadership_listeners;      /* struct tt_leadership_listener */
    struct tt_datadir *datadir;               /* owned */
    struct tt_datadir_identity identity;      /* as stored in datadir */
    struct tt_peer_directory *peer_directory; /* owned; lent to the transport */
    struct tt_store *store;                   /* owned */
    struct tt_node_store fsm;                 /* the store as the node's state machine */
    struct tt_wal *wal;                       /* owned until the owner takes it */
    struct tt_node_disk disk;                 /* until start */
    struct tt_membership known;               /* config.known, until start */
    struct tt_node *node;                     /* owned; created by the owner */
    struct tt_cell *status;                   /* struct tt_cluster_status; owned */
    struct leader_status published;           /* a change triggers a status update */
    struct reply_chain replies[REPLICA_REPLY_BOXES_MAX]; /* [0, reply_count); one per mailbox */
    size_t reply_count;                                  /* 0 at the end of each turn */
    struct snapshot_stage stage;     /* the snapshot being received from a leader */
    struct tt_list jobs;             /* snapshot jobs in flight */
    struct replica_marks marks;      /* the watermarks */
    struct tt_list parked;           /* snapshot jobs that a full pool rejected; retried */
    struct tt_propose_op compaction; /* at most one in flight */
    bool compaction_pending;
    /* Samples of the published revision, oldest first. Changes after the first count as recent. */
    uint64_t revisions[REPLICA_RECENT_STEPS + 1];
    uint64_t sampled_ms;          /* of the last sample */
    struct tt_change_op transfer; /* leadership transfer on low disk space; at most one in flight */
    bool transfer_pending;
    uint64_t next_transfer_ms; /* earliest time of the next transfer */
    uint64_t leading_term;     /* as reported to the listeners; 0 = not the leader */
    uint64_t leader_ms;        /* monotonic; when a leader was last known, or waiting began */
    bool is_leaderless;        /* the missing leader was logged */
    uint64_t stored_index;     /* last durable entry at the last status update */
    uint64_t synced_ms;        /* monotonic; when it last changed, or no entry was waiting */
    bool is_log_stalled;       /* the stall was logged */
    uint64_t revision_floor;   /* highest revision ever published, kept during an install */
    bool stopping;             /* completed jobs are only freed */
    _Atomic uint64_t snapshot_overdue_ms; /* see tt_replica_snapshot_overdue_ms */
    struct tt_histogram commit_duration;  /* any thread may read it */
#ifdef TT_SIM
    struct replica_faults faults; /* all false unless the simulator injects one */
#endif
};

/* Initialises the core. Copies `env` and the strings of `config`, and borrows the arrays of
 * `config` until replica_core_open returns. */
void replica_core_init(struct replica_core *core, const struct tt_replica_config *config,
                       const struct replica_env *env);
/* Frees everything immediately, as in a crash. Jobs in flight must never complete afterwards. */
void replica_core_fini(struct replica_core *core);
/* Returns the node's configuration except for `log` and `seed`, which the owner sets. */
struct tt_node_config replica_core_node_config(struct replica_core *core);
/* Starts the Raft node from the state that replica_core_open loaded; the owner must have created
 * core->node. Reports a failure to the env.fault callback. */
void replica_core_start(struct replica_core *core);
/* Lets the Raft node process its queued work, then delivers the responses of completed requests.
 * Call it after each batch of inputs. */
void replica_core_turn(struct replica_core *core);
/* Checks disk space, proposes a due compaction, paces and resumes snapshot jobs, persists the
 * watermarks and updates the status for other threads. Call it every 100 ms, or once a
 * second while idle. A leader change is published earlier, by the turn that observes it. */
void replica_core_housekeeping(struct replica_core *core);
/* Reports any loss of leadership to the listeners, fails the pending ops (tt_node_stop) and rejects
 * new ones. Cancels env.pace, which aborts a snapshot that is being written. Background jobs may
 * still be in flight; each calls env.idle when it completes. */
void replica_core_stop(struct replica_core *core);
/* Reports whether no snapshot job or watermark write is in flight. Ignores parked jobs. */
bool replica_core_idle(const struct replica_core *core);

/* Opens the replica's data directory, or initialises a new one, recovers the log, restores the
 * newest recorded snapshot into the store and removes old snapshots. Blocks on the disk. Returns
 * TT_ECONFLICT if the member is fenced (fence.h), and TT_ECORRUPT if the data is damaged, after
 * attempting to move it into quarantine. */
int replica_core_open(struct replica_core *core, struct tt_err *err) TT_MUST_USE;
/* Reports the free disk space to the node. If this server is the leader and low on space, starts a
 * leadership transfer to a voter that is not, at most every 5 s. Does nothing if the free space
 * cannot be read. Part of housekeeping. */
void replica_space_check(struct replica_core *core);
/* Starts a background write of the watermarks (marks.h) if they have changed, at most once a second
 * and one write at a time. Called periodically. */
void replica_marks_write(struct replica_core *core);
/* Returns the callbacks through which the Raft node writes, reads and installs snapshots. */
struct tt_node_snapshots replica_snapshots(struct replica_core *core);
/* Sets the CPU share for writing snapshots from the bytes logged since the last snapshot
 * (tt_replica_snapshot_share). Does nothing without env.pace. Part of housekeeping. */
void replica_snapshots_pace(struct replica_core *core);
/* Resubmits the snapshot install jobs that were parked because the worker pool was full. Part of
 * housekeeping. */
void replica_snapshots_resume(struct replica_core *core);
void replica_snapshots_fini(struct replica_core *core);

#endif
