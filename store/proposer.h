/* The two interfaces to the replicated log: tt_proposer commits commands, and tt_cluster provides
 * ReadIndex, membership and leadership transfer. They are declared here so that api/ and
 * reconciler/ never include raft/.
 * Both are asynchronous. The caller submits an op, and `done` runs once on the thread that drains
 * `reply`, never inside the submitting call.
 *
 * Ownership: the caller owns the op and keeps it valid until `done`; submitting takes `command`.
 * Thread: submit from any thread.
 * Errors: submitting fails with TT_EBUSY or TT_ECLOSED, and `done` is then not called. All other
 * errors arrive in op->code:
 *   TT_ECONFLICT     a compare failed (see failed_compare); run admission again
 *   TT_ENOSPACE      the disk reserve is reached; deletes still work
 *   TT_EUNAVAILABLE  no leader before the deadline; nothing was proposed
 *   TT_ETIMEOUT      proposed, but the outcome is unknown (deadline passed, or hidden
 *                    by a snapshot); the command may or may not commit
 */
#ifndef STORE_PROPOSER_H
#define STORE_PROPOSER_H

#include "base/queue.h"
#include "store/txn.h"

struct tt_propose_op {
    struct tt_msg msg;        /* used by the proposer, then by the reply */
    struct tt_bytes *command; /* encoded Command; taken at submit */
    uint64_t deadline_ms;     /* monotonic; 0 = 10 s from submit */
    /* If not 0, only this server may append the command, and only as the leader of this term;
     * otherwise the op fails with TT_ENOTLEADER. For commands that are valid only under the
     * leadership that decided them. */
    uint64_t term;
    struct tt_mailbox *reply; /* borrowed */
    /* called once, on the thread that drains `reply`; the op may then be freed */
    void (*done)(struct tt_propose_op *op);
    void *ctx; /* for the caller's use */
    /* Results, set before `done`: */
    int code;                /* 0 or a TT_E* code */
    uint64_t revision_first; /* one revision per operation, in order; 0 if none */
    uint64_t revision_last;  /* published locally before `done` (read-your-writes) */
    int32_t failed_compare;  /* index of the failed compare, or -1 */
    void *handler;           /* internal: the handler that received the op */
    void *internal[6];       /* reserved for the proposer */
};
struct tt_proposer {
    /* submits a proposal; any thread */
    int (*propose)(struct tt_proposer *proposer, struct tt_propose_op *op) TT_MUST_USE;
};

/* A linearizable read. After `done` with code 0, the newest published local version contains
 * everything committed before the op was submitted. The exception is a version behind `revision`: a
 * snapshot install began after the response was sent, and a new read waits for it to finish. */
struct tt_read_op {
    struct tt_msg msg;        /* used by the proposer, then by the reply */
    uint64_t deadline_ms;     /* monotonic; 0 = 10 s from submit */
    struct tt_mailbox *reply; /* borrowed */
    /* called once, on the thread that drains `reply`; the op may then be freed */
    void (*done)(struct tt_read_op *op);
    void *ctx;         /* for the caller's use */
    int code;          /* set before `done`: 0 or a TT_E* code */
    uint64_t revision; /* if code is 0: the minimum revision to read */
    void *handler;     /* internal: the handler that received the op */
    void *internal[6]; /* reserved for the proposer */
};

enum { TT_MEMBERS_MAX = 16, TT_NAME_SIZE = 64, TT_ADDRESS_SIZE = 128 };
enum tt_member_role { TT_ROLE_SPARE, TT_ROLE_STANDBY, TT_ROLE_VOTER };
struct tt_member {
    uint64_t id;                        /* never 0; never reused */
    char name[TT_NAME_SIZE];            /* the name in its certificate */
    char peer_address[TT_ADDRESS_SIZE]; /* host:port */
    char api_address[TT_ADDRESS_SIZE];  /* host:port, as last advertised */
    enum tt_member_role role;           /* only voters count towards the quorum */
    bool reachable;                     /* as seen by the responding server */
    uint64_t last_index;                /* 0 = unknown to this server */
    bool disk_short;                    /* it reported low disk space to the leader */
    uint32_t feature_level;             /* highest level its binary supports; 0: unknown */
};
enum tt_server_state {
    TT_STATE_STARTING,
    TT_STATE_FOLLOWER,
    TT_STATE_CANDIDATE,
    TT_STATE_LEADER,
    TT_STATE_INSTALLING,
    TT_STATE_FAULTED,
    TT_STATE_REMOVED, /* no longer a member of the cluster */
    TT_STATE_STALLED  /* set by the reader of a status that is TT_STALL_MS old */
};
/* Returns the display name of a state ("leader", "follower", ...). The string is static and never
 * NULL. */
const char *tt_server_state_name(enum tt_server_state state);
/* A server is stalled if its status is this old, or if its sync_wait_ms is this long. */
enum { TT_STALL_MS = 10000 };
struct tt_cluster_status {
    char cluster_id[40];        /* UUID format; changes on restore or recovery */
    uint64_t self_id;           /* member ID of the responding server */
    enum tt_server_state state; /* state of the responding server */
    uint64_t leader_id;         /* 0 = no known leader */
    uint64_t term;              /* highest term seen */
    uint64_t commit_index;      /* highest index known to be committed */
    uint64_t applied_index;     /* applied to its store; may not be published yet */
    uint64_t last_index;        /* last in-memory log entry, committed or not */
    uint64_t config_index;      /* index of the configuration in `members`; 0: none */
    uint64_t removed_index;     /* index of a configuration that removed it, or 0 */
    uint64_t revision;          /* newest locally published revision */
    uint64_t state_hash;        /* tt_store_hash; equal at equal applied_index */
    uint64_t disk_free;         /* free bytes on its data disk; 0 = unknown */
    uint64_t updated_ms;        /* monotonic; the core thread updates this status every second */
    uint64_t sync_wait_ms;      /* how long its log has had unsynced entries and synced none */
    uint32_t feature_level;     /* highest level that commands may use */
    uint32_t member_count;
    /* Voters, standbys and spares, including this server. */
    struct tt_member members[TT_MEMBERS_MAX];
};
enum { TT_CHANGE_COMMAND_SIZE_MAX = 4096 };
enum tt_change_kind {
    TT_CHANGE_ADD,
    TT_CHANGE_PROMOTE,
    TT_CHANGE_REMOVE,
    TT_CHANGE_TRANSFER,
    TT_CHANGE_SNAPSHOT
};
struct tt_change_op {
    struct tt_msg msg;        /* used by the proposer, then by the reply */
    enum tt_change_kind kind; /* determines which fields of `member` are read */
    /* ADD: name, peer_address; others: id (TRANSFER: 0 = the leader chooses). */
    struct tt_member member;
    /* REMOVE: a transaction applied atomically with the removal, at most TT_CHANGE_COMMAND_SIZE_MAX
     * bytes; NULL: none. Borrowed until `done`. */
    struct tt_bytes *command;
    uint64_t deadline_ms;     /* monotonic; 0 = 30 s from submit */
    struct tt_mailbox *reply; /* borrowed */
    /* called once, on the thread that drains `reply`; the op may then be freed */
    void (*done)(struct tt_change_op *op);
    void *ctx;         /* for the caller's use */
    int code;          /* set before `done`: 0 or a TT_E* code */
    struct tt_err err; /* details of a failure */
    void *handler;     /* internal: the handler that received the op */
    void *internal[6]; /* reserved for the proposer */
};
/* Notifies controllers of leadership changes. `lost` cancels the work of the term. */
struct tt_leadership_listener {
    struct tt_list link; /* used by the cluster after `listen` */
    /* Core thread: only post messages. */
    void (*gained)(struct tt_leadership_listener *listener, uint64_t term);
    void (*lost)(struct tt_leadership_listener *listener); /* core thread: only post messages */
};
struct tt_cluster {
    /* submits a linearizable read; any thread */
    int (*read_index)(struct tt_cluster *cluster, struct tt_read_op *op) TT_MUST_USE;
    /* submits a cluster change; any thread */
    int (*change)(struct tt_cluster *cluster, struct tt_change_op *op) TT_MUST_USE;
    /* Copies this server's cached status, which can be about a second old; any thread. */
    void (*status)(struct tt_cluster *cluster, struct tt_cluster_status *ret_status);
    /* Registers a leadership listener, which is borrowed. Call it before the cluster starts. */
    void (*listen)(struct tt_cluster *cluster, struct tt_leadership_listener *listener);
};

#endif
