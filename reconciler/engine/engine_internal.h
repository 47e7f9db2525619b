/* The state that the files of the engine share.
 *
 * Ownership: as in engine.h.
 * Thread: the engine's loop, except where a field says otherwise.
 * Errors: none. */
#ifndef RECONCILER_ENGINE_ENGINE_INTERNAL_H
#define RECONCILER_ENGINE_ENGINE_INTERNAL_H

#include "api/admission/async.h"
#include "base/loop.h"
#include "base/metrics.h"
#include "base/poke.h"
#include "reconciler/engine/engine.h"
#include "reconciler/engine/observer.h"
#include "reconciler/engine/quarantine.h"
#include "reconciler/engine/time/downtime.h"

struct lane {
    struct tt_engine *engine;             /* borrowed */
    struct tt_controller *controller;     /* borrowed */
    struct tt_key_queue *queue;           /* owned */
    uint64_t yield_until_ms;              /* until then, it runs only if no other lane has work */
    bool publishes;                       /* a pass has appended events */
    size_t waiting_count;                 /* active keys that wait for webhooks */
    struct tt_waitlist *waitlist;         /* owned; limits those keys */
    struct tt_list answered;              /* owned list of struct waiting, whose keys are ready */
    struct tt_quarantine_set quarantined; /* as of the last listing */
    _Atomic uint64_t error_count;         /* any thread may read it, like `duration` */
    struct tt_histogram duration;
    _Atomic uint64_t contested_until_ms; /* until then, one of its objects is contested */
};

struct tt_engine {
    struct tt_engine_config config;         /* immutable */
    struct tt_loop *loop;                   /* owned */
    struct lane *lanes;                     /* owned; one per controller, in the config's order */
    struct tt_key_queue *fanouts;           /* owned; see fanout.h */
    size_t next_lane;                       /* index of the lane that runs next */
    struct tt_recorder *recorder;           /* owned */
    struct tt_contention_table *contention; /* owned */
    struct tt_cpu_share *cpu;               /* owned; the time of passes, by account */
    struct tt_map *appending;    /* owned; namespace → size_t, bytes of its appends in flight */
    struct tt_webhooks webhooks; /* those registered in `seen` */
    struct tt_list waiting;      /* owned list of struct waiting */
    struct tt_arena *scratch;    /* owned, for observe */
    struct tt_change_cache change_cache;      /* the current change, parsed in scratch */
    struct tt_timer timer;                    /* fires when the next delayed key is due */
    struct tt_store_listener store_listener;  /* called on the core thread */
    struct tt_leadership_listener leadership; /* called on the core thread */
    bool is_leader;                           /* core thread only */
    struct tt_poke published;                 /* fired by the store on the core thread */
    struct tt_timer sync_timer;               /* runs for sync_interval_ms after a sync */
    uint64_t idle_sync_count;                 /* syncs since the last proposal of a pass */
    atomic_bool is_throttled; /* set on the loop: the core thread need not wake it */
    /* When the core thread published the oldest version that is not observed yet; 0: none. */
    _Atomic uint64_t unobserved_since_ms;
    struct tt_poke more;        /* fired by dispatch when it yields with work left */
    uint64_t term;              /* 0 = not leading */
    uint64_t follow_ms;         /* duration of the last observation; passes then get as much time */
    uint64_t compared_revision; /* the newest that was observed by comparing versions */
    /* Referenced; the last observed version, which passes read; NULL: not leading. */
    struct tt_version *seen;
    int64_t clock_offset_ms;    /* the wall clock minus the monotonic one, as last accounted for */
    uint64_t stepped_ms;        /* the sum of the wall clock's forward steps */
    uint64_t unsteady_until_ms; /* until then, further steps are expected */
    bool is_listing;            /* rows from `listed` on are not observed yet */
    struct tt_buf listed;       /* while listing: the first key not yet observed */
    uint64_t listed_ms;         /* while listing: when the last step ended */
    bool is_paused;             /* after a restore; as of the last listing */
    bool resync_due;            /* a queue overflowed: list everything again */
    uint64_t resync_after_ms;   /* earliest start of the next listing for resync_due */
    /* For the active_since_ms of passes. */
    struct tt_downtime downtime;
    /* As of the last listing. */
    const struct tt_crash_site *unrecorded; /* of the crash guard */
};

static inline uint64_t now_ms(const struct tt_engine *engine)
{
    return tt_clock_ms(engine->config.clock);
}

/* Sets the version that passes read, and takes over the caller's reference. Passes must not read a
 * version newer than the observed one, or a controller's index would lack objects of that
 * version. */
void engine_set_seen(struct tt_engine *engine, struct tt_version *version);
/* Starts a new listing of all rows in the newest version; engine_list_step continues it. Resets the
 * controllers' caches, drops queued fan-outs, reloads the Quarantines and the pause state, and
 * enqueues each always_key. Keys that are already queued remain. */
void engine_resync(struct tt_engine *engine);
/* Observes the next rows of the listing (objects, then effects) as if they had been created: 256,
 * or more if other work has taken longer since the last step. Clears is_listing at the end. Effects
 * are listed because an object would otherwise wait forever for one whose change was missed. */
void engine_list_step(struct tt_engine *engine);
/* Observes the changes up to the newest version, then calls each controller's `poll`. Starts a
 * listing instead if a queue overflowed (not before resync_after_ms), or
 * a Quarantine or the pause after a restore has changed. Does nothing unless this server
 * leads. */
void engine_follow(struct tt_engine *engine);
/* Calls engine_follow after the commit of `key` at `revision`, or 0 for none, has become visible.
 * Enqueues the key if that revision was observed by comparing versions, which misses a write that
 * another writer has undone. */
void engine_follow_commit(struct tt_engine *engine, struct lane *lane, struct tt_str key,
                          uint64_t revision);
/* Brings delayed keys forward when the wall clock has jumped ahead of the monotonic one, as it does
 * when it is set or the host resumes. Most delays end at a wall time, and an early pass is
 * harmless. */
void engine_follow_wall_clock(struct tt_engine *engine);

#endif
