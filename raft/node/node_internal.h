/* The node's state. Private to the node's source files, which include it through node_parts.h.
 *   node.c          lifecycle, inputs, the turn
 *   node_step.c     raft_step and the handling of its updates (rules 2, 3, 4, 6, 10)
 *   node_start.c    starts the core from the state on disk (rules 3, 7)
 *   node_log.c      log requests and their completions (rule 2)
 *   node_config.c   configurations in the log (rule 9)
 *   node_members.c  which peers may send which messages
 *   node_status.c   status and statistics
 *   node_send.c, node_window.c   outgoing messages, entries in flight, the outbox (rule 6)
 *   node_space.c    low disk space (rule 8)
 *   node_marks.c    detects members whose disk was rolled back
 *   node_announce.c notifies followers of a commit immediately
 *   node_election.c early election when the leader's process has exited
 *   node_recv.c     incoming frames (rule 1)
 *   node_apply.c    applies committed entries; state hashes (rules 5, 7)
 *   node_snapshot.c, node_stream.c   takes, transfers and installs snapshots (rules 5, 7, 9)
 *   proposals.c, read_index.c, membership_op.c   client requests
 *
 * Ownership: as in node.h.
 * Thread: as in node.h.
 * Errors: as in node.h. */
#ifndef RAFT_NODE_NODE_INTERNAL_H
#define RAFT_NODE_NODE_INTERNAL_H

#include <raft.h>

#include "base/intmath.h"
#include "base/mem.h"
#include "base/rng.h"
#include "base/sm.h"
#include "raft/node/burst.h"
#include "raft/node/membership.h"
#include "raft/node/membership_op.h"
#include "raft/node/node.h"
#include "raft/node/node_faults.h"
#include "raft/node/node_window.h"
#include "raft/node/proposals.h"
#include "raft/node/read_index.h"
#include "raft/transport/peer_codec.h"
#include "raft/wal/log_cache.h"

enum {
    NODE_PEERS_MAX = 2 * TT_MEMBERS_MAX,
    NODE_CONFIGS_MAX = 8, /* logged configurations not known to be committed */
    NODE_FEED_MAX = PEER_ENTRIES_MAX,
    NODE_HASHES_MAX = 4,
    NODE_TRAILING_MAX = 4096, /* maximum trailing entries; a power of two */
    NODE_TICK_MS = 50,        /* deadlines, retries */
    NODE_INFO_INTERVAL_MS = 2000,
    NODE_READ_SIZE_MAX = 4 << 20,
    NODE_STREAM_RETRY_MS = 1000,
    NODE_STREAM_TIMEOUT_MS = 10000,
};

enum node_state {
    NODE_NEW,        /* before tt_node_start */
    NODE_ELECTING,   /* a sole voter persists its next term and vote (rule 3) */
    NODE_RUNNING,    /* the core is running */
    NODE_INSTALLING, /* the core runs while its log and state are replaced (rule 5) */
    NODE_FAULTED,    /* after a fatal error (rule 10); inputs are ignored */
    NODE_STOPPED,
};

/* A snapshot transfer to a follower. There is one per peer, and its index pins the file. */
enum node_stream_state { STREAM_IDLE, STREAM_OFFERED, STREAM_READING, STREAM_WAITING, STREAM_DONE };
struct node_stream {
    enum node_stream_state state;      /* if STREAM_IDLE, the other members are unused */
    struct tt_node_snapshot *snapshot; /* owned; NULL when idle */
    uint64_t offset;                   /* offset of the next chunk to read or be acknowledged */
    uint64_t active_ms;                /* time of the peer's last response */
    uint64_t sent_ms;                  /* time of the last frame sent, for retries */
    uint32_t start_count;              /* how often the transfer started from offset 0 */
};

struct node_peer {
    uint64_t id;           /* 0: free slot */
    bool disk_low;         /* as reported by the peer */
    uint64_t matched;      /* match index, from its responses in matched_term */
    uint64_t matched_term; /* the term in which matched and commit_sent are valid */
    uint64_t commit_sent;  /* highest commit index sent in matched_term */
    struct node_window window;
    bool reading;             /* a log read for this peer is in flight */
    uint64_t last_contact_ms; /* time of its last frame; 0 = never */
    uint64_t info_ms;         /* time of its last MemberInfo; 0 = never */
    uint64_t info_last_index; /* from MemberInfo: its last log index */
    uint32_t feature_level;   /* from MemberInfo: highest supported level; 0 = unknown */
    uint64_t known_index;     /* from MemberInfo: index of its newest committed configuration */
    char api_address[TT_ADDRESS_SIZE]; /* from MemberInfo: host:port; "" = unknown */
    struct node_stream stream;         /* snapshot transfer to this peer */
    uint64_t hash_index;               /* index of its newest state hash */
    uint64_t hash;                     /* its state hash at hash_index */
};

/* A log request in flight. */
struct node_write {
    struct tt_wal_req req; /* used by the log queue until done */
    struct tt_list link;   /* node.writes */
    struct tt_node *node;  /* NULL: the node was freed, so only free the request */
    uint64_t first;        /* APPEND: first index */
    uint64_t valid_last;   /* APPEND: last index not truncated since this write (rule 2) */
    uint64_t peer_id;      /* READ: destination peer; 0 = for apply */
    uint64_t prev_term;    /* READ for a peer: term of the preceding entry */
    uint64_t entry_limit;  /* READ: number of entries requested */
    struct tt_wal_snapshot snapshot; /* SNAPSHOT, INSTALL: what req.snapshot points to */
    struct tt_err err;               /* what req.err points to */
    struct tt_wal_entry entries[];   /* APPEND: references; READ: output buffer */
};

/* An output that is held until the term and vote that it depends on are durable (rule 6). */
enum node_out_kind { OUT_FRAME, OUT_PROPOSE, OUT_READ, OUT_CHANGE };
struct node_out {
    struct tt_list link;     /* node.outbox */
    enum node_out_kind kind; /* selects the frame members or a member of `op` */
    uint64_t hold;           /* released when node.hold_done reaches this value */
    uint64_t peer_id;        /* OUT_FRAME: destination */
    bool bulk;               /* OUT_FRAME: a snapshot chunk */
    union {
        struct tt_propose_op *propose; /* OUT_PROPOSE */
        struct tt_read_op *read;       /* OUT_READ */
        struct tt_change_op *change;   /* OUT_CHANGE */
    } op;                              /* the caller's op, with its code set */
    size_t part_count;                 /* 0 unless OUT_FRAME */
    struct tt_bytes *parts[];          /* references to the frame's parts */
};

/* An early election, triggered by a refused connection. */
struct node_early_election {
    uint64_t at_ms;     /* when to fire the core's timer; 0 = none scheduled */
    uint64_t leader_id; /* the lost leader */
    uint64_t since_ms;  /* when the loss was detected */
    unsigned tries;     /* attempts remaining */
};

struct node_config_entry {
    uint64_t index;         /* entry index; 0: no configuration yet */
    struct tt_bytes *bytes; /* a reference */
};

struct tt_node {
    struct tt_node_config config; /* its strings point to the copies below */
    char name[TT_NAME_SIZE];
    char api_address[TT_ADDRESS_SIZE]; /* host:port for clients */
    char cluster_id[40];
    uint64_t cluster; /* hash of cluster_id */
    struct tt_sm sm;  /* enum node_state */
    struct raft raft; /* libraft's core; valid when raft_open */
    bool raft_open;
    uint64_t now_ms;        /* time of the current input; never decreases */
    uint64_t core_ahead_ms; /* offset of libraft's clock, for early elections; only grows */
    struct node_early_election early;
    struct tt_rng rng;     /* jitter and the first request ID; seeded from config */
    uint64_t next_request; /* last ID used for a request to a peer */
    struct tt_node_stats stats;
#ifdef TT_SIM
    struct tt_node_faults faults; /* all false unless the simulator injects one */
#endif

    /* The log. */
    struct tt_wal_cache *cache;
    uint64_t epoch;                     /* incremented on truncation and install */
    uint64_t last_index;                /* last index of the in-memory log */
    uint64_t first_index;               /* first index of the log on disk, for reads */
    struct tt_list writes;              /* node_write, in order of submission */
    uint64_t log_bytes;                 /* since the last snapshot */
    struct burst burst;                 /* growth of log_bytes */
    struct tt_node_disk start;          /* used during NODE_ELECTING; entries are copied */
    struct tt_wal_entry *start_entries; /* owned storage of start.entries, or NULL */

    /* Rule 6. */
    uint64_t hold_seq;     /* sequence of the last hard state submitted */
    uint64_t hold_done;    /* sequence of the last durable hard state */
    uint64_t hard_term;    /* as last submitted */
    uint64_t hard_vote;    /* as last submitted; 0 = no vote */
    struct tt_list outbox; /* node_out, oldest first; `hold` never decreases */

    /* The entries passed to the core in the current step, and their payloads. */
    struct raft_entry feed[NODE_FEED_MAX];
    struct tt_bytes *feed_payload[NODE_FEED_MAX]; /* borrowed during the step */
    void *feed_token; /* the "batch" of received entries; freed by the core or the node */

    /* Commit and apply. */
    uint64_t commit_index;          /* highest seen; libraft's own may decrease */
    uint64_t applied_index;         /* in the state machine; at most commit_index */
    uint64_t applied_term;          /* term of the entry at applied_index */
    uint64_t published_index;       /* visible to readers; at most applied_index */
    uint64_t apply_size;            /* bytes processed by the current apply run */
    bool apply_more, apply_reading; /* the run hit its limit; a log read for apply is in flight */
    uint64_t apply_stop;            /* apply pauses here for a snapshot; 0 = no pause */

    /* Configurations: the newest in the log, and those not known to be committed. */
    struct tt_membership membership;
    uint64_t config_index; /* index of `membership` */
    /* newest known to be committed; bytes is NULL if none */
    struct node_config_entry config_committed;
    struct node_config_entry configs[NODE_CONFIGS_MAX]; /* [0, config_count), by ascending index */
    size_t config_count;    /* configurations not known to be committed */
    uint64_t removed_index; /* committed configuration that removed this server, or 0 */

    /* Peers to accept in addition to those in the local log; see node_members.c. */
    struct tt_membership known; /* newest committed configuration, local or reported by a member */
    uint64_t known_index;       /* 0 = none */
    struct tt_membership introduced; /* from the --join response; used while `known` is older */
    uint64_t introduced_index;       /* 0 = none */

    /* Leadership. */
    bool was_leader;        /* as of the last node_settle_leadership */
    uint64_t lead_term;     /* term as leader; 0 = not the leader */
    uint64_t barrier_index; /* this term's barrier; 0 = not appended yet */
    bool ready;             /* barrier applied */
    uint64_t sole_term;     /* term entered by self-vote as the sole voter (rule 3) */
    uint64_t led_by;        /* leader of led_term, confirmed by its AppendEntries */
    uint64_t led_term;      /* 0 = none yet */

    struct tt_marks marks; /* the peers' watermarks and this server's; they only grow */
    uint64_t own_stored;   /* last durable index, as reported to peers */
    struct tt_election own_election, peer_election; /* the latest won by this server, by a peer */
    struct node_peer peers[NODE_PEERS_MAX];         /* unordered; slots of non-members are reused */
    uint64_t disk_free;                             /* bytes; UINT64_MAX until first reported */

    struct proposals proposals;  /* pending writes */
    struct read_index reads;     /* pending linearizable reads */
    struct membership_op change; /* the membership change or transfer in progress */

    /* Snapshots: the newest local one, one being taken, and one being received and installed. */
    struct tt_node_snapshot *snapshot; /* owned; index 0 = none */
    uint64_t snapshot_logged;          /* index of the snapshot durably recorded in the log */
    struct tt_node_snapshot *taking;   /* owned; NULL = none */
    struct tt_node_snapshot *staging;  /* owned; being received */
    uint64_t staging_peer;             /* the sender */
    uint64_t staging_term;             /* latest term in which the peer sent it */
    uint64_t staging_offset;           /* next expected offset */
    uint64_t staged_size;              /* staged bytes on disk, which the next transfer replaces */
    uint64_t rejected_index;           /* last snapshot rejected for lack of disk space */
    bool stage_busy;                   /* a stage call is in flight */
    struct raft_snapshot_metadata installing; /* the core's metadata, during NODE_INSTALLING */
    unsigned install_parts;     /* unfinished halves of the install: state machine, log */
    bool snapshot_renew;        /* the local file appears corrupt: take a new snapshot */
    uint64_t snapshot_retry_ms; /* no automatic snapshot before this; set on failure or renewal */
    struct tt_change_op *snapshot_op; /* manual snapshot request; NULL = none */
    /* Entry sizes by index modulo the length; 0 = unknown (logged before the start). */
    uint32_t trailing_size[NODE_TRAILING_MAX];

    /* State hashes. */
    uint64_t hash_due_ms;
    uint64_t own_hash_index[NODE_HASHES_MAX]; /* newest first; 0 = none */
    uint64_t own_hash[NODE_HASHES_MAX];       /* [i] is the local state hash at own_hash_index[i] */
    uint64_t info_due_ms;                     /* time of the next MemberInfo broadcast */
};

#endif
