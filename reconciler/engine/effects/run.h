/* The state of the effect dispatcher and its runs, private to effects.c and run_metrics.c.
 *
 * Ownership: the dispatcher owns its lanes and runs.
 * Thread: the dispatcher's, unless a member says otherwise.
 * Errors: none. */
#ifndef RECONCILER_ENGINE_EFFECTS_RUN_H
#define RECONCILER_ENGINE_EFFECTS_RUN_H

#include <stdatomic.h>

#include "base/sm.h"
#include "reconciler/engine/effects/effects.h"
#include "reconciler/engine/effects/lane.h"
#include "reconciler/engine/effects/preview.h"
#include "reconciler/engine/metrics.h"

enum run_state { WAITING, CLAIMING, CONFIRMING, RUNNING, RECORDING, DELAYED, ENDED };

struct class_lane {
    struct tt_effector *effector; /* owned */
    struct lane queue;            /* its queued and running runs */
    uint64_t next_start_ms;       /* monotonic; earliest start of the next call */
    struct effect_metrics metrics;
};

struct run {
    struct tt_list link;        /* in effects->runs */
    struct lane_entry entry;    /* queued in WAITING; running from CLAIMING to RUNNING */
    struct tt_sm sm;            /* enum run_state */
    struct tt_effects *effects; /* borrowed */
    struct class_lane *lane;    /* borrowed; NULL: no effector for this class */
    struct tt_arena *arena;     /* owned; the row and effector data; empty while queued */
    struct tt_str key;          /* of the row; the map's copy once queued */
    uint64_t mod_revision;      /* compared by the claim and the result */
    struct tt_effect_row row;   /* in the arena; its item is unused */
    uint64_t term;              /* the leader's term when it was offered */
    bool is_offered_again;      /* the row changed: read it again when the run ends */
    bool is_cancelled;          /* `cancel` was called */
    struct effect_times times;
    uint64_t deadline_ms;            /* monotonic; of the read index, the call or the backoff */
    uint64_t backoff_ms;             /* after the latest write of the result began */
    struct tt_effect_call call;      /* lent to the effector while RUNNING */
    struct tt_msg ended;             /* posted by tt_effect_done */
    atomic_bool is_ended;            /* set by tt_effect_done, on any thread */
    int code;                        /* the loop may read it after `ended` has run */
    struct tt_str message;           /* like `code`; in the arena */
    struct tt_buf result;            /* like `code` */
    struct tt_propose_op propose;    /* the claim, then the result */
    struct tt_read_op read;          /* confirms leadership */
    struct tt_cpu_deferred deferred; /* in CONFIRMING, while its namespace waits for CPU time */
};

struct tt_effects {
    struct tt_effects_config config;           /* immutable */
    struct tt_loop *loop;                      /* owned */
    struct class_lane lanes[TT_EFFECTORS_MAX]; /* one per effector, in config order */
    struct tt_list runs;                       /* all runs that have not ended */
    struct tt_map *by_key;                     /* owned; key to run */
    uint64_t term;                             /* 0: not leading */
    bool is_scan_due;                          /* the store may hold open intents without a run */
    uint64_t next_scan_ms;                     /* monotonic; earliest next scan */
    struct tt_buf scanned;                     /* next key of the current scan; empty: no scan */
    bool is_stopping;                          /* stops when the last call has ended */
    struct tt_timer tick;                      /* runs while there is work */
    bool is_ticking;                           /* `tick` is started */
    atomic_size_t running;                     /* running calls, for other threads */
    _Atomic uint64_t offered_since_ms;         /* monotonic; an offer has waited since; 0: none */
    struct preview_runner previews;
    struct tt_cpu_queue cpu; /* its share is owned; effectors charge their own steps to it */
};

/* Publishes the counts and ages of the unfinished runs in the metrics of their classes. */
void effects_publish_metrics(struct tt_effects *effects, uint64_t now);

#endif
