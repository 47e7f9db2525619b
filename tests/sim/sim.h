/* The deterministic simulator. It runs the production replica (replica core, node, log engine,
 * snapshot files, store) without its threads, on a simulated disk and network, with a virtual clock
 * and a single seed.
 *
 *   sim_world.c     events in virtual time, server timers
 *   sim_server.c    starts and crashes one server
 *   sim_env.c       the environment of a replica core
 *   sim_disk.c      the log executor, on a disk that can crash
 *   sim_lying.c     a disk that ignores syncs
 *   sim_net.c       drops, delays, duplicates and reorders frames; cuts links
 *   sim_client.c    writers and readers
 *   sim_admin.c     membership changes
 *   sim_check.c     safety invariants; sim_invariants.h names all invariants
 *   sim_once.c      invariants of individual writes
 *   sim_conduct.c   invariants of the protocol between servers
 *   sim_nemesis.c   fault injection and the final healing phase
 *   sim_rot.c       bit rot, and the replacement of damaged members
 *   sim_copy.c      disks that are reverted to an older state
 *   sim_bugs.c      injected bugs; sim_find.c checks that they are detected
 *
 * Ownership: struct sim owns everything.
 * Thread: single-threaded.
 * Errors: the first violated invariant ends the run (sim_fail). */
#ifndef TESTS_SIM_SIM_H
#define TESTS_SIM_SIM_H

#include "base/rng.h"
#include "raft/node/node_parts.h"
#include "raft/replica_core.h"
#include "raft/storage/disk_memory.h"
#include "tests/sim/sim_bugs.h"
#include "tests/sim/sim_copy.h"
#include "tests/sim/sim_faults.h"
#include "tests/sim/sim_invariants.h"

enum {
    SIM_SERVERS_MAX = 10,
    SIM_CLIENTS_MAX = 12,
    SIM_KEYS = 12,
    SIM_MS = 1000, /* virtual time is in microseconds */
    SIM_TEXT_SIZE = 400,
};

struct sim;
struct sim_event {
    uint64_t at_us;
    uint64_t order; /* scheduling order; breaks ties */
    void (*run)(struct sim *sim, struct sim_event *event);
    int server;           /* slot; -1 if not tied to a server */
    uint32_t incarnation; /* at scheduling; stale events are dropped */
    uint64_t a;
    uint64_t b;
    struct tt_bytes *bytes; /* owned reference, or NULL */
};

/* A model of a server's log and hard state, maintained independently of the code under test. */
struct sim_shadow {
    uint64_t *terms; /* entry terms, by index */
    uint64_t cap;
    uint64_t last_index;
    uint64_t snapshot_index; /* last index covered by a snapshot */
    uint64_t term;
    uint64_t vote;
};

struct sim_server {
    struct sim *sim;
    int slot;
    uint64_t id;
    char name[TT_NAME_SIZE];
    bool used;
    bool running;
    bool removed;                        /* left the cluster; never restarted */
    uint32_t incarnation;                /* incremented by each start and stop */
    const struct tt_membership *initial; /* initial membership, during creation only */
    struct tt_node *node;                /* same as core.node */
    struct tt_clock clock;
    uint64_t clock_offset_ms;
    uint64_t timer_us; /* UINT64_MAX if no timer is set */
    uint64_t paused_until_us;
    bool dirty; /* received input since its last turn */

    struct tt_disk_memory *memory;
    struct tt_disk disk;           /* wraps `memory`; may ignore syncs */
    struct tt_disk_file_ops lying; /* file operations that ignore syncs */
    struct tt_wal *wal;
    struct tt_msg *log_first; /* queued requests, in order */
    struct tt_msg **log_last;
    struct tt_msg *sync_first; /* written requests awaiting sync */
    struct tt_msg **sync_last;
    bool log_busy;
    uint64_t sync_us; /* typical sync time; higher on slow disks */
    struct sim_shadow durable;
    struct sim_shadow memory_log; /* all appended state, durable or not */

    struct replica_core core;
    struct tt_mailbox *core_box;        /* mailbox of the core thread */
    struct tt_mailbox *api_box;         /* mailbox of an API thread */
    struct tt_fsm fsm;                  /* production callbacks into the store */
    struct tt_node_snapshots snapshots; /* production snapshot callbacks */
    struct tt_leadership_listener leadership;
    uint64_t reported_term; /* term reported to the listener, or 0 */
    uint64_t installs_seen; /* snapshots installed by this incarnation */

    size_t applied_position;   /* index into sim.applied */
    uint64_t rolling;          /* hash of all applied commands */
    uint64_t state;            /* expected store hash; 0 if unknown */
    uint64_t checked_revision; /* last revision checked against the history */
    uint64_t commit_checked;
    bool fault_expected;       /* a disk failure was injected */
    bool corrupted;            /* disk damaged since the last start */
    bool quarantined;          /* detected the damage; never restarted */
    struct sim_copy copy;      /* earlier copy of its disk */
    uint32_t leaderless_count; /* consecutive housekeeping runs with no leader */
};

struct sim_applied {
    uint64_t sequence;
    uint64_t rolling;
    uint64_t state; /* store hash after the command */
};
struct sim_change {
    uint64_t revision;
    uint64_t hash; /* covers key, value and deletion flag */
};

struct sim_link {
    uint64_t cut_until_us;
};

struct sim_options {
    uint64_t seed;
    const struct sim_bug *bug; /* NULL for none */
    bool trace;
    uint64_t chaos_ms;  /* 0 to derive it from the seed */
    size_t voter_count; /* 0 to derive it from the seed */
};

struct sim_client;
struct sim_admin;
struct sim_once;
struct sim {
    struct sim_options options;
    struct tt_rng rng;
    uint64_t now_us;
    uint64_t end_us;
    bool healing;
    enum sim_invariant violated; /* 0 until an invariant is violated */
    bool failed;
    char text[SIM_TEXT_SIZE]; /* failure message */
    struct sim_event *heap;
    size_t heap_count;
    size_t heap_cap;
    uint64_t order;
    uint64_t event_count;
    uint64_t trace_hash; /* covers all events; equal for equal seeds */
    uint64_t faults[SIM_FAULT_COUNT];

    struct sim_server servers[SIM_SERVERS_MAX];
    size_t voter_count; /* initial number of voters */
    /* Enables bit rot, on one disk at a time. The membership then changes only to replace damaged
     * members. */
    bool has_bit_rot;
    uint64_t quarantined_count;
    uint64_t intact_count; /* damaged members that started with all data */
    uint64_t next_id;
    struct sim_link links[SIM_SERVERS_MAX][SIM_SERVERS_MAX]; /* indexed [from][to] */
    double drop;
    double duplicate;
    double delay_chance; /* probability of a long delay */
    uint64_t delay_us;   /* maximum normal delay */
    uint64_t nemesis_gap_ms;
    unsigned election_timeout_ms; /* for all servers; 10 heartbeat intervals */

    struct sim_client *clients;
    struct sim_admin *admin;
    uint64_t value_count; /* number of unique values written */

    /* The reference history, which every server must match. */
    struct sim_applied *applied;
    size_t applied_count;
    size_t applied_cap;
    struct sim_change *changes;
    size_t change_count;
    size_t change_cap;
    uint64_t completed_revision; /* highest revision acknowledged to a client */
    uint64_t acked_count;
    uint64_t unknown_count;   /* writes with an unknown outcome */
    uint64_t installed_count; /* snapshots installed by past incarnations */
    uint64_t read_count;
    uint64_t *leaders; /* by term: slot + 1 and incarnation */
    uint64_t leader_cap;
    struct sim_entry_map *entries; /* (index, term) -> payload hash */
    struct sim_once *once;         /* outcome of each write */
    struct sim_conduct *conduct;   /* pre-votes and leadership transfers */
};

/* sim_world.c */
void sim_trace(struct sim *sim, const char *fmt, ...) TT_PRINTF(2, 3);
void sim_schedule(struct sim *sim, uint64_t delay_us, struct sim_event event);
void sim_run(struct sim *sim, uint64_t until_us);
uint64_t sim_between(struct sim *sim, uint64_t low, uint64_t high);
struct sim_server *sim_pick(struct sim *sim); /* random running server, or NULL */
struct sim_server *sim_by_id(struct sim *sim, uint64_t id);
struct sim_server *sim_leader(struct sim *sim);

/* sim_server.c */
void sim_server_create(struct sim *sim, int slot, uint64_t id, const struct tt_membership *first);
void sim_server_start(struct sim_server *server);
void sim_server_crash(struct sim_server *server, uint64_t restart_after_ms);
void sim_server_stop(struct sim_server *server, uint64_t restart_after_ms);
void sim_server_turn(struct sim_server *server);
void sim_server_retire(struct sim_server *server); /* frees its slot */
void sim_server_fini(struct sim_server *server);

void sim_disk_open(struct sim_server *server); /* sim_lying.c: sets server->disk */

/* sim_disk.c */
struct tt_wal_queue sim_disk_queue(struct sim_server *server);
bool sim_disk_has_shadow(const struct sim_shadow *shadow, uint64_t index, uint64_t term);
void sim_shadow_load(struct sim_shadow *shadow, const struct tt_node_disk *disk);

/* sim_env.c */
struct replica_env sim_env(struct sim_server *server);
void sim_env_open(struct sim_server *server);  /* creates the mailboxes; call before the core */
void sim_env_close(struct sim_server *server); /* after a crash; delivers no responses */

/* sim_rot.c */
void sim_rot_step(struct sim *sim); /* damages a disk or continues a replacement */
/* NULL unless all members are caught up. */
const struct tt_membership *sim_rot_healthy_members(struct sim *sim);
void sim_rot_heal(struct sim *sim);
void sim_rot_record_start(struct sim_server *server, bool refused);

/* sim_net.c */
void sim_net_send(struct sim_server *from, uint64_t to_id, struct tt_bytes *frame);
/* Notifies a random subset of the other servers, after a short delay, that no process listens at
 * this server's address. */
void sim_net_report_down(const struct sim_server *server);

#endif
