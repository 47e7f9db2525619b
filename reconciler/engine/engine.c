/* The engine's loop.
 *
 *   follower ──gained──▶ listing: all rows in steps ──▶ following: history ──▶ dispatch
 *      ◀──────lost────────┘            ▲                               │
 *                                      └─────── queue overflow ────────┘
 *
 * The loop runs between the steps of a listing. It follows history for the rows already listed
 * (later rows are listed in their state at that time) and runs the controllers that have no cache.
 * Controllers with a cache wait for the end, because a partial index would mislead them.
 *
 * Store and leadership callbacks arrive on the core thread and only post messages. A run is one key
 * going through reconcile, commit and done; each controller has a limit of runs in flight. Runs are
 * never cancelled: a commit in flight when leadership is lost either fails its compares or is
 * correct. */
#include "reconciler/engine/engine.h"

#include "api/admission/definitions.h"
#include "base/cpu_share.h"
#include "base/intmath.h"
#include "base/log.h"
#include "base/map.h"
#include "reconciler/engine/admission/waitlist.h"
#include "reconciler/engine/backpressure/backpressure.h"
#include "reconciler/engine/contention.h"
#include "reconciler/engine/effects/effects.h"
#include "reconciler/engine/engine_internal.h"
#include "reconciler/engine/fanout/fanout.h"
#include "reconciler/engine/pass_capacity.h"
#include "reconciler/engine/recorder.h"

enum {
    RUNS_MAX = 16,      /* default limit of commits in flight per controller */
    KEYS_MAX = 1400000, /* per controller; one namespace can have three quarters */
    MAILBOX_MAX = 4096,
    BACKOFF_MS_MIN = 20,
    BACKOFF_MS_MAX = 30000,
    RESYNC_AFTER_OVERFLOW_MS = 1000,
    /* Both sides of a change, parsed. Observers take a side that does not fit for absent. */
    SCRATCH_MAX = 2 * TT_PASS_ARENA_MAX,
    YIELD_MS_MAX = 1000,   /* for which a lane yields after a slow pass */
    TIME_SLICE_MS = 5,     /* time slice of dispatch before it yields */
    KINDS_WAIT_MS = 20,    /* requeue delay while kind definitions compile */
    REVIEW_MS_MAX = 60000, /* deadline for all webhook calls of one key */
    WAITING_KEYS_MAX = 48, /* per controller, waiting for webhooks; divided among namespaces */
    CPU_QUIET_FACTOR = 1,  /* covers the commit between two passes of another namespace */
    /* After this many consecutive versions that caused no write, the engine assumes that the
     * traffic belongs to other engines, and reads new versions only once per interval. */
    IDLE_SYNCS_MIN = 64,
    IDLE_SYNC_INTERVAL_MS = 10,
};

/* Notifies the loop of a leadership change. */
struct leadership_msg {
    struct tt_msg msg;        /* runs on_leadership, which frees it */
    struct tt_engine *engine; /* borrowed */
    uint64_t term;            /* 0 = lost */
};

enum {
    CLOCK_CHECK_MS = 1000,
    CLOCK_RECHECK_MS = 25, /* for a while after a step */
};

struct run {
    struct tt_propose_op op;  /* the commit; completes once, on the loop */
    struct tt_engine *engine; /* borrowed */
    struct lane *lane;        /* borrowed */
    char *key;                /* owned */
    size_t key_size;          /* bytes */
    size_t append_size;       /* its part of engine->appending */
    uint64_t requeue_after_ms;
    uint64_t stepped_ms;              /* the engine's, when the pass ran */
    bool requeue;                     /* the pass was full: requeue after the commit */
    struct tt_pass *event_pass;       /* owned; Events to record on commit; NULL: none */
    struct contention_writes *writes; /* owned */
};

/* A key whose pass waits for webhooks. The key stays active, and then takes its turn in the queue
 * again. Its pass is replayed with the same random state, so it produces the same objects and finds
 * their responses. */
struct waiting {
    struct tt_async_review review;      /* webhook requests and responses */
    struct tt_list link;                /* in engine->waiting, or lane->answered */
    struct tt_engine *engine;           /* borrowed */
    struct lane *lane;                  /* borrowed */
    struct tt_str key;                  /* borrowed from the lane's queue */
    struct tt_share *share;             /* its slot of lane->waitlist until the next pass */
    uint64_t term;                      /* Raft term of its first pass */
    struct tt_pass_replay_state replay; /* shared by all its passes */
};

/* Running. */

static void run_free(struct run *run)
{
    tt_pass_free(run->event_pass);
    tt_free(run->writes);
    tt_free(run->key);
    tt_free(run);
}

static void finish(struct tt_engine *engine, struct lane *lane, struct tt_str key,
                   const struct run *run, int code)
{
    uint64_t now = now_ms(engine);
    tt_crash_leave(); /* the site borrows the key, which may be freed below */
    if (code != TT_OK && code != TT_ECONFLICT) {
        tt_key_queue_done(lane->queue, key, TT_KEY_RETRY, now);
        return;
    }
    bool again = code == TT_ECONFLICT || (run != NULL && run->requeue);
    if (again && !tt_key_queue_add(lane->queue, key, now)) {
        engine->resync_due = true;
    }
    if (!again && run != NULL && run->requeue_after_ms > 0 &&
        !tt_key_queue_add_at(lane->queue, key, now + run->requeue_after_ms)) {
        engine->resync_due = true;
    }
    tt_key_queue_done(lane->queue, key, TT_KEY_DONE, now);
}

static void log_failure(struct lane *lane, struct tt_str key, const struct tt_err *err)
{
    atomic_fetch_add(&lane->error_count, 1);
    TT_LOG(TT_LOG_WARN, "reconciler", "reconcile failed; retrying with backoff",
           TT_F_C("controller", lane->controller->name),
           TT_F_STR("namespace", tt_key_queue_namespace(key)), TT_F_STR("name", key),
           TT_F_ERR(err));
}

static void record_writes(const struct run *run)
{
    uint64_t until_ms = contention_record(run->engine->contention, run->writes,
                                          run->op.revision_first, now_ms(run->engine));
    if (until_ms > atomic_load(&run->lane->contested_until_ms)) {
        atomic_store(&run->lane->contested_until_ms, until_ms);
    }
}

static void committed(struct tt_propose_op *op)
{
    struct run *run = op->ctx;
    struct tt_engine *engine = run->engine;
    int code = op->code;
    backpressure_release(engine, tt_str(run->key, run->key_size), run->append_size);
    if (code != TT_OK && code != TT_ECONFLICT && code != TT_ENOTLEADER) {
        struct tt_err err;
        tt_err_init(&err);
        (void)TT_FAIL(&err, code, "commit: %s", tt_err_name(code));
        log_failure(run->lane, tt_str(run->key, run->key_size), &err);
    }
    if (code == TT_OK) {
        record_writes(run);
    }
    if (code == TT_OK && run->event_pass != NULL) {
        tt_recorder_record(engine->recorder, run->event_pass);
    }
    if (run->requeue_after_ms > 0) { /* see engine_follow_wall_clock */
        run->requeue_after_ms -=
            tt_u64_min(engine->stepped_ms - run->stepped_ms, run->requeue_after_ms - 1);
    }
    finish(engine, run->lane, tt_str(run->key, run->key_size), run, code);
    engine_follow_commit(engine, run->lane, tt_str(run->key, run->key_size),
                         code == TT_OK ? op->revision_first : 0);
    run_free(run);
    /* Running passes here would delay the results of other namespaces' commits, which are in the
     * same mailbox, by one time slice for each earlier result. */
    tt_poke_fire(&engine->more);
}

/* Proposes the writes of the pass, or requeues the key if they are contested. Takes *pass_ref if it
 * has Events to record after the commit. */
static int submit(struct tt_engine *engine, struct lane *lane, struct tt_str key,
                  struct tt_pass **pass_ref, bool again, struct tt_err *err)
{
    struct tt_pass *pass = *pass_ref;
    struct contention_writes *writes = NULL;
    uint64_t wait_ms = contention_review(pass, &writes);
    if (wait_ms > 0) {
        tt_pass_requeue_after(pass, wait_ms);
        const struct run later = {.requeue_after_ms = pass->requeue_after_ms};
        finish(engine, lane, key, &later, TT_OK);
        return TT_OK;
    }
    struct tt_bytes *command = NULL;
    int r = tt_pass_encode(pass, engine->config.actor, &command, err);
    if (r != TT_OK) {
        tt_free(writes);
        return r;
    }
    struct run *run = TT_NEW(struct run);
    run->engine = engine;
    run->lane = lane;
    run->writes = writes;
    run->key = tt_str_xdup(key);
    run->key_size = key.len;
    run->requeue_after_ms = pass->requeue_after_ms;
    run->stepped_ms = engine->stepped_ms;
    run->requeue = again;
    run->op.command = command;
    run->op.term = engine->term;
    run->op.reply = tt_loop_mailbox(engine->loop);
    run->op.done = committed;
    run->op.ctx = run;
    r = engine->config.proposer->propose(engine->config.proposer, &run->op);
    if (r != TT_OK) {
        run_free(run);
        return TT_FAIL(err, r, "propose: %s", tt_err_name(r));
    }
    engine->idle_sync_count = 0;
    run->append_size = backpressure_charge(lane, key, pass);
    if (pass->event_count > 0) {
        run->event_pass = TT_TAKE(*pass_ref); /* done runs later, on this loop */
        tt_pass_keep_events(run->event_pass);
    }
    return TT_OK;
}

/* Waiting for webhooks. */

static void waiting_free(struct waiting *waiting)
{
    if (waiting != NULL) {
        tt_list_remove(&waiting->link);
        tt_share_release(waiting->share);
        tt_reviews_fini(&waiting->review.reviews);
        tt_free(waiting);
    }
}

static void waiting_free_all(struct tt_list *list)
{
    while (!tt_list_empty(list)) {
        waiting_free(TT_CONTAINER_OF(list->next, struct waiting, link));
    }
}

static void on_webhooks_done(struct tt_async_review *review)
{
    struct waiting *waiting = TT_CONTAINER_OF(review, struct waiting, review);
    struct tt_engine *engine = waiting->engine;
    struct lane *lane = waiting->lane;
    TT_ASSERT(lane->waiting_count > 0);
    lane->waiting_count--;
    if (engine->term != waiting->term || review->is_busy) {
        finish(engine, lane, waiting->key, NULL, TT_EBUSY);
        waiting_free(waiting);
    } else {
        tt_list_remove(&waiting->link);
        tt_list_push_back(&lane->answered, &waiting->link);
        tt_key_queue_done(lane->queue, waiting->key, TT_KEY_RESUME, now_ms(engine));
    }
    tt_poke_fire(&engine->more); /* see committed */
}

/* Returns the webhook responses that the key has waited for, or NULL. */
static struct waiting *take_answered(struct lane *lane, struct tt_str key)
{
    for (struct tt_list *at = lane->answered.next; at != &lane->answered; at = at->next) {
        struct waiting *waiting = TT_CONTAINER_OF(at, struct waiting, link);
        if (tt_str_eq(waiting->key, key)) {
            tt_list_remove(at);
            tt_list_push_back(&lane->engine->waiting, at);
            tt_share_release(TT_TAKE(waiting->share));
            return waiting;
        }
    }
    return NULL;
}

/* Prepares *waiting, which holds the webhook responses for the key's passes. Leaves it NULL if the
 * controller skips webhooks. It is needed even if no admission webhook is registered, because
 * custom kinds may use conversion webhooks. */
static int waiting_get(struct tt_engine *engine, struct lane *lane, struct tt_str key,
                       struct waiting **waiting, struct tt_err *err)
{
    if (engine->config.webhooks == NULL || lane->controller->skips_webhooks) {
        return TT_OK;
    }
    int r = tt_webhooks_refresh(&engine->webhooks, engine->seen, err);
    if (r == TT_OK && *waiting == NULL) {
        *waiting = TT_NEW(struct waiting);
        (*waiting)->review.caller = engine->config.webhooks;
        (*waiting)->review.reply = tt_loop_mailbox(engine->loop);
        (*waiting)->review.clock = engine->config.clock;
        (*waiting)->review.deadline_ms = now_ms(engine) + REVIEW_MS_MAX;
        (*waiting)->review.done = on_webhooks_done;
        (*waiting)->engine = engine;
        (*waiting)->lane = lane;
        (*waiting)->key = key;
        (*waiting)->term = engine->term;
        tt_list_push_back(&engine->waiting, &(*waiting)->link);
    }
    if (*waiting != NULL) {
        tt_reviews_begin(&(*waiting)->review.reviews, &engine->webhooks);
    }
    return r;
}

/* Sends the pending webhook requests. On TT_OK, takes `waiting`, and on_webhooks_done or the
 * waitlist continues the key. Waiting keys do not count against runs_max, so a hung webhook blocks
 * only the keys that need it. */
static int call_webhooks(struct lane *lane, struct waiting *waiting, struct tt_pass *pass,
                         struct tt_err *err)
{
    TT_ASSERT(waiting != NULL); /* a pass without it is never pending */
    waiting->replay = pass->replay;
    pass->event_count = 0; /* this pass is discarded */
    uint64_t now = now_ms(waiting->engine);
    waiting->share = tt_waitlist_acquire(lane->waitlist, waiting->key, now);
    if (waiting->share == NULL) {
        tt_key_queue_done(lane->queue, waiting->key, TT_KEY_DEFERRED, now);
        waiting_free(waiting);
        return TT_OK;
    }
    int r = tt_async_review_start(&waiting->review, err);
    lane->waiting_count += r == TT_OK;
    return r;
}

/* Passes. */

static struct tt_pass *new_pass(struct tt_engine *engine, const struct lane *lane,
                                struct tt_str key, struct waiting *waiting)
{
    TT_AUTO(tt_kinds) kinds = tt_registry_get(engine->config.registry);
    struct tt_pass *pass = tt_pass_new(engine->seen, kinds, engine->config.clock, tt_random_u64());
    pass->component = lane->controller->component;
    pass->controller = lane->controller->name;
    pass->key = key;
    pass->term = engine->term;
    pass->cpu_ns = tt_clock_thread_ns;
    tt_downtime_update(&engine->downtime, engine->term, pass->now_ms);
    pass->active_since_ms = tt_u64_max(
        engine->downtime.end_ms, tt_quarantine_downtime_end(&lane->quarantined, key, pass->now_ms));
    pass->contention = engine->contention;
    pass->seal = engine->config.seal;
    pass->reviews = waiting != NULL ? &waiting->review.reviews : NULL;
    if (waiting != NULL && waiting->replay.now_ms != 0) {
        tt_pass_replay(pass, &waiting->replay);
    }
    return pass;
}

/* Submits the writes of a pass, or finishes the key if there are none. */
static void commit_pass(struct tt_engine *engine, struct lane *lane, struct tt_str key,
                        struct tt_pass **pass, int r)
{
    struct tt_err err;
    tt_err_init(&err);
    if ((*pass)->write_count == 0) {
        tt_recorder_record(engine->recorder, *pass);
        const struct run idle = {.requeue_after_ms = (*pass)->requeue_after_ms};
        finish(engine, lane, key, &idle, TT_OK);
        return;
    }
    r = submit(engine, lane, key, pass, r == TT_EBUSY, &err);
    if (r == TT_EFORBIDDEN || r == TT_ENOSPACE) {
        pass_capacity_report(*pass, &err);
        tt_recorder_record(engine->recorder, *pass);
    }
    if (r != TT_OK) {
        log_failure(lane, key, &err);
        finish(engine, lane, key, NULL, r);
    }
}

/* Reports whether the pause after a restore or a Quarantine keeps the key from being reconciled. */
static bool is_suspended(const struct tt_engine *engine, const struct lane *lane, struct tt_str key)
{
    return (engine->is_paused && lane->controller->is_pausable) ||
           tt_quarantine_blocks(&lane->quarantined, key);
}

/* Runs one pass for `key`. Takes `waiting`, the webhook responses so far, which is NULL on the
 * first attempt. */
static void run_pass(struct tt_engine *engine, struct lane *lane, struct tt_str key,
                     struct waiting *waiting)
{
    struct tt_err err;
    tt_err_init(&err);
    tt_loop_mark(engine->loop, lane->controller->name);
    if (is_suspended(engine, lane, key)) {
        finish(engine, lane, key, NULL, TT_OK); /* the listing after its release enqueues it */
        waiting_free(waiting);
        return;
    }
    if (lane->controller->needs_all_kinds &&
        !tt_definitions_are_loaded(engine->config.registry, engine->seen)) {
        const struct run later = {.requeue_after_ms = KINDS_WAIT_MS};
        finish(engine, lane, key, &later, TT_OK);
        waiting_free(waiting);
        return;
    }
    int r = waiting_get(engine, lane, key, &waiting, &err);
    TT_AUTO(tt_pass) pass = new_pass(engine, lane, key, waiting);
    tt_crash_enter((struct tt_crash_site){.controller = lane->controller->name,
                                          .key = key,
                                          .revision = tt_version_revision(engine->seen)});
    if (r == TT_OK) {
        uint64_t began_ns = tt_clock_ns(engine->config.clock);
        r = tt_controller_reconcile(lane->controller, pass, key, &err);
        tt_histogram_observe(&lane->duration, tt_clock_ns(engine->config.clock) - began_ns);
    }
    if (pass->is_pending && (r == TT_OK || r == TT_EBUSY)) {
        r = call_webhooks(lane, waiting, pass, &err);
        if (r == TT_OK) {
            tt_crash_leave();
            return;
        }
    }
    bool is_partial = r == TT_EBUSY && pass->write_count > 0 && !pass->is_pending;
    if (r == TT_EFORBIDDEN && pass->ns_is_terminating) {
        finish(engine, lane, key, NULL, TT_OK); /* the object is deleted with its namespace */
    } else if (r != TT_OK && !is_partial) {
        log_failure(lane, key, &err);
        tt_recorder_record(engine->recorder, pass);
        finish(engine, lane, key, NULL, r);
    } else {
        commit_pass(engine, lane, key, &pass, r);
    }
    tt_crash_leave();
    waiting_free(waiting);
}

/* Reports whether the lane is below its limit of runs and its controller's cache is complete. */
static bool can_run(const struct tt_engine *engine, const struct lane *lane)
{
    uint32_t runs_max = lane->controller->runs_max;
    size_t runs = tt_key_queue_active_count(lane->queue) - lane->waiting_count;
    return runs < (runs_max > 0 ? runs_max : RUNS_MAX) &&
           (!engine->is_listing || !tt_controller_has_cache(lane->controller));
}

static void arm_timer(struct tt_engine *engine)
{
    uint64_t now = now_ms(engine);
    uint64_t due = tt_key_queue_next_due_ms(engine->fanouts, now);
    for (size_t i = 0; i < engine->config.controller_count; i++) {
        struct lane *lane = &engine->lanes[i];
        if (can_run(engine, lane)) {
            uint64_t lane_due = tt_key_queue_next_due_ms(lane->queue, now);
            due = lane_due < due ? lane_due : due;
        }
    }
    if (engine->resync_due && due > now + RESYNC_AFTER_OVERFLOW_MS) {
        due = now + RESYNC_AFTER_OVERFLOW_MS;
    }
    if (engine->term == 0 || (due == UINT64_MAX && !engine->is_listing)) {
        engine->downtime.wall_ms = 0; /* idle time is not downtime */
        tt_timer_stop(&engine->timer);
        return;
    }
    if (engine->is_listing || due <= now) { /* a timer would fire before pending messages run */
        tt_poke_fire(&engine->more);
        return;
    }
    uint64_t check_ms = now < engine->unsteady_until_ms ? CLOCK_RECHECK_MS : CLOCK_CHECK_MS;
    tt_timer_start(&engine->timer, tt_u64_min(due - now, check_ms), 0);
}

/* Runs one pass of the lane if it has a ready key and capacity, and is not yielding. Returns
 * whether it ran one. */
static bool step(struct tt_engine *engine, struct lane *lane, uint64_t now)
{
    struct tt_str key;
    tt_waitlist_resume(lane->waitlist, lane->queue, now);
    if (now < lane->yield_until_ms || !can_run(engine, lane) ||
        !tt_key_queue_take(lane->queue, now, &key)) {
        return false;
    }
    struct tt_cpu_step pass =
        tt_cpu_share_begin(engine->cpu, tt_controller_account(lane->controller, key));
    run_pass(engine, lane, key, take_answered(lane, key));
    tt_cpu_share_end(engine->cpu, pass);
    uint64_t end = now_ms(engine);
    lane->yield_until_ms =
        end > now + TIME_SLICE_MS ? end + tt_u64_min(end - now, YIELD_MS_MAX) : 0;
    return true;
}

/* Runs one fan-out if one is due, and charges it like a pass. Returns whether it ran one. */
static bool step_fanout(struct tt_engine *engine)
{
    struct tt_str key;
    uint64_t now = now_ms(engine);
    if (!tt_key_queue_take(engine->fanouts, now, &key)) {
        return false;
    }
    tt_loop_mark(engine->loop, "reconcile: fan out");
    struct tt_cpu_step fanout = tt_cpu_share_begin(engine->cpu, tt_controller_account(NULL, key));
    engine->resync_due |= !tt_fanout_run(key, tt_version_revision(engine->seen), now,
                                         tt_clock_wall_ms(engine->config.clock));
    tt_cpu_share_end(engine->cpu, fanout);
    tt_key_queue_done(engine->fanouts, key, TT_KEY_DONE, now);
    return true;
}

/* Runs one pass of a lane that is yielding, because no other has work. Returns whether it did. */
static bool step_yielding(struct tt_engine *engine, uint64_t now)
{
    struct lane *first = NULL;
    for (size_t i = 0; i < engine->config.controller_count; i++) {
        struct lane *lane = &engine->lanes[i];
        if (now < lane->yield_until_ms && can_run(engine, lane) &&
            (first == NULL || lane->yield_until_ms < first->yield_until_ms) &&
            tt_key_queue_next_due_ms(lane->queue, now) <= now) {
            first = lane;
        }
    }
    if (first == NULL) {
        return false;
    }
    first->yield_until_ms = 0;
    return step(engine, first, now);
}

/* Runs the lanes round-robin, one pass each, for one time slice. The fan-outs take the turn after
 * the last lane. The next call resumes at the following turn. After a slow pass, a lane yields for
 * as long as that pass took. Otherwise each key of the other lanes would wait for one slow pass. */
static void dispatch(struct tt_engine *engine)
{
    size_t count = engine->config.controller_count + 1;
    uint64_t now = now_ms(engine), until_ms = now + tt_u64_max(TIME_SLICE_MS, engine->follow_ms);
    size_t idle = 0; /* consecutive lanes without work */
    engine_follow_wall_clock(engine);
    tt_downtime_update(&engine->downtime, engine->term, tt_clock_wall_ms(engine->config.clock));
    while (engine->term != 0 && idle < count && now < until_ms) {
        bool has_run = engine->next_lane + 1 < count
                           ? step(engine, &engine->lanes[engine->next_lane], now)
                           : step_fanout(engine);
        has_run = has_run || (idle + 1 == count && step_yielding(engine, now));
        idle = has_run ? 0 : idle + 1;
        now = has_run ? now_ms(engine) : now;
        engine->next_lane = (engine->next_lane + 1) % count;
    }
    arm_timer(engine);
}

static void timer_fired(struct tt_timer *timer)
{
    struct tt_engine *engine = TT_CONTAINER_OF(timer, struct tt_engine, timer);
    engine_follow(engine); /* starts a resync if one is due */
    dispatch(engine);
}

static void on_more(struct tt_poke *poke)
{
    struct tt_engine *engine = TT_CONTAINER_OF(poke, struct tt_engine, more);
    if (engine->is_listing) {
        engine_list_step(engine);
    }
    dispatch(engine);
}

/* Messages from the core thread. */

static void sync_store(struct tt_engine *engine)
{
    engine_follow(engine);
    atomic_store(&engine->unobserved_since_ms, 0);
    engine->idle_sync_count++;
    dispatch(engine);
    uint64_t interval_ms = engine->config.sync_interval_ms;
    if (engine->idle_sync_count >= IDLE_SYNCS_MIN) {
        interval_ms = tt_u64_max(interval_ms, IDLE_SYNC_INTERVAL_MS);
    }
    if (engine->term != 0 && interval_ms > 0) {
        atomic_store(&engine->is_throttled, true);
        tt_timer_start(&engine->sync_timer, interval_ms, 0);
    }
}

static void on_published(struct tt_poke *poke)
{
    sync_store(TT_CONTAINER_OF(poke, struct tt_engine, published));
}

/* Ends the sync interval. Later publications wake the loop; earlier ones show in the newest
 * version. */
static void on_sync_timer(struct tt_timer *timer)
{
    struct tt_engine *engine = TT_CONTAINER_OF(timer, struct tt_engine, sync_timer);
    atomic_store(&engine->is_throttled, false);
    atomic_store(&engine->unobserved_since_ms, 0);
    if (engine->term == 0) {
        return;
    }
    TT_AUTO(tt_version) newest = tt_store_version(engine->config.store);
    if (tt_version_index(newest) != tt_version_index(engine->seen)) {
        sync_store(engine);
    } else {
        engine->idle_sync_count = 0; /* the traffic has paused */
    }
}

static void store_published(struct tt_store_listener *listener, uint64_t revision)
{
    struct tt_engine *engine = TT_CONTAINER_OF(listener, struct tt_engine, store_listener);
    (void)revision; /* the newest version is read when the poke runs */
    if (engine->is_leader && atomic_load(&engine->unobserved_since_ms) == 0) {
        atomic_store(&engine->unobserved_since_ms, now_ms(engine));
    }
    /* A follower can ignore publications, because a new leader lists everything first. */
    if (engine->is_leader && !atomic_load(&engine->is_throttled)) {
        tt_poke_fire(&engine->published);
    }
}

static void on_leadership(struct tt_msg *msg)
{
    struct leadership_msg *lead = TT_CONTAINER_OF(msg, struct leadership_msg, msg);
    struct tt_engine *engine = lead->engine;
    engine->term = engine->config.controller_count > 0 ? lead->term : 0;
    tt_free(lead);
    if (engine->config.effects != NULL) {
        tt_effects_set_term(engine->config.effects, engine->term);
    }
    for (size_t i = 0; i < engine->config.controller_count; i++) {
        waiting_free_all(&engine->lanes[i].answered);
        tt_key_queue_clear(engine->lanes[i].queue);
        tt_waitlist_clear(engine->lanes[i].waitlist);
    }
    engine_set_seen(engine, NULL);
    engine->is_listing = false;
    if (engine->term != 0) {
        TT_LOG(TT_LOG_INFO, "reconciler", "reconciling as leader", TT_F_U64("term", engine->term));
        engine_resync(engine);
    }
    dispatch(engine);
}

static void post_leadership(struct tt_engine *engine, uint64_t term)
{
    struct leadership_msg *lead = TT_NEW(struct leadership_msg);
    lead->msg.run = on_leadership;
    lead->engine = engine;
    lead->term = term;
    if (tt_mailbox_post_response(tt_loop_mailbox(engine->loop), &lead->msg) != TT_OK) {
        tt_free(lead); /* the engine is stopping */
    }
}

static void leadership_gained(struct tt_leadership_listener *listener, uint64_t term)
{
    struct tt_engine *engine = TT_CONTAINER_OF(listener, struct tt_engine, leadership);
    engine->is_leader = true;
    post_leadership(engine, term);
}

static void leadership_lost(struct tt_leadership_listener *listener)
{
    struct tt_engine *engine = TT_CONTAINER_OF(listener, struct tt_engine, leadership);
    engine->is_leader = false;
    atomic_store(&engine->unobserved_since_ms, 0);
    post_leadership(engine, 0);
}

/* Lifecycle. */

static void attach_controllers(struct tt_engine *engine, struct tt_loop *loop, struct tt_poke *wake)
{
    for (size_t i = 0; i < engine->config.controller_count; i++) {
        struct tt_controller *controller = engine->lanes[i].controller;
        if (controller->attach != NULL) {
            controller->attach(controller, loop, wake);
        }
    }
}

static void loop_started(void *ctx)
{
    struct tt_engine *engine = ctx;
    engine->clock_offset_ms =
        (int64_t)tt_clock_wall_ms(engine->config.clock) - (int64_t)now_ms(engine);
    tt_timer_init(&engine->timer, engine->loop, timer_fired);
    tt_timer_init(&engine->sync_timer, engine->loop, on_sync_timer);
    tt_recorder_start(engine->recorder);
    attach_controllers(engine, engine->loop, &engine->published);
    struct tt_crash_guard *guard = engine->config.crash_guard;
    tt_crash_thread_start(guard != NULL ? &guard->handler : NULL);
}

static void loop_stopping(void *ctx)
{
    struct tt_engine *engine = ctx;
    engine->term = 0;
    engine->is_listing = false;
    tt_timer_close(&engine->timer, NULL);
    tt_timer_close(&engine->sync_timer, NULL);
    tt_recorder_stop(engine->recorder);
    attach_controllers(engine, NULL, NULL);
    tt_crash_thread_stop();
}

static void open_recorder(struct tt_engine *engine)
{
    const struct tt_engine_config *config = &engine->config;
    const struct tt_recorder_config recorder = {.loop = engine->loop,
                                                .store = config->store,
                                                .proposer = config->proposer,
                                                .registry = config->registry,
                                                .clock = config->clock,
                                                .actor = config->actor,
                                                .seed = tt_random_u64()};
    engine->recorder = tt_recorder_new(&recorder);
}

struct tt_event_stats tt_engine_event_stats(const struct tt_engine *engine)
{
    return tt_recorder_stats(engine->recorder);
}

int tt_engine_new(const struct tt_engine_config *config, struct tt_engine **ret_engine,
                  struct tt_err *err)
{
    struct tt_engine *engine = TT_NEW(struct tt_engine);
    engine->config = *config;
    engine->scratch = tt_arena_new(16 << 10, SCRATCH_MAX);
    engine->contention = contention_table_new();
    engine->cpu = tt_cpu_share_new(config->clock, CPU_QUIET_FACTOR);
    engine->appending = tt_map_new(KEYS_MAX, tt_free);
    tt_list_init(&engine->waiting);
    engine->change_cache = (struct tt_change_cache){.arena = engine->scratch, .seal = config->seal};
    tt_buf_init(&engine->listed, TT_KEY_SIZE_MAX + 1);
    struct tt_key_queue_limits limits = {.key_count_max = KEYS_MAX,
                                         .backoff_ms_min = BACKOFF_MS_MIN,
                                         .backoff_ms_max = BACKOFF_MS_MAX,
                                         .wait_ms = backpressure_wait_ms,
                                         .has_shares = true,
                                         .budget = config->queue_budget};
    engine->lanes = tt_xcalloc(config->controller_count + 1, sizeof *engine->lanes);
    for (size_t i = 0; i < config->controller_count; i++) {
        limits.ctx = &engine->lanes[i];
        engine->lanes[i].engine = engine;
        engine->lanes[i].controller = config->controllers[i];
        tt_list_init(&engine->lanes[i].answered);
        engine->lanes[i].queue = tt_key_queue_new(&limits);
        engine->lanes[i].waitlist = tt_waitlist_new(WAITING_KEYS_MAX, config->queue_budget);
    }
    limits.ctx = &engine->lanes[config->controller_count]; /* has no controller */
    engine->lanes[config->controller_count].engine = engine;
    engine->fanouts = tt_key_queue_new(&limits);
    engine->config.name = config->name != NULL ? config->name : "reconcile";
    const struct tt_loop_config loop_config = {.name = engine->config.name,
                                               .mailbox_max = MAILBOX_MAX,
                                               .on_start = loop_started,
                                               .on_stop = loop_stopping,
                                               .headroom = config->headroom,
                                               .ctx = engine};
    engine->loop = tt_loop_new(&loop_config, err);
    if (engine->loop != NULL) {
        open_recorder(engine);
    }
    int r = engine->loop == NULL ? TT_EINTERNAL : tt_loop_start(engine->loop, err);
    if (r != TT_OK) {
        tt_engine_free(engine);
        return TT_WRAP(err, r, "start the controllers");
    }
    tt_poke_init(&engine->published, tt_loop_mailbox(engine->loop), on_published);
    tt_poke_init(&engine->more, tt_loop_mailbox(engine->loop), on_more);
    engine->store_listener.published = store_published;
    engine->leadership.gained = leadership_gained;
    engine->leadership.lost = leadership_lost;
    tt_store_listen(config->store, &engine->store_listener);
    config->cluster->listen(config->cluster, &engine->leadership);
    *ret_engine = engine;
    return TT_OK;
}

void tt_engine_free(struct tt_engine *engine)
{
    if (engine == NULL) {
        return;
    }
    if (engine->store_listener.published != NULL) {
        tt_loop_join(engine->loop); /* the core thread has stopped publishing too */
        tt_store_unlisten(engine->config.store, &engine->store_listener);
    }
    tt_loop_free(engine->loop);
    tt_recorder_free(engine->recorder);
    waiting_free_all(&engine->waiting);
    tt_webhooks_fini(&engine->webhooks);
    for (size_t i = 0; i < engine->config.controller_count; i++) {
        waiting_free_all(&engine->lanes[i].answered);
        tt_key_queue_free(engine->lanes[i].queue);
        tt_waitlist_free(engine->lanes[i].waitlist);
        tt_quarantine_set_fini(&engine->lanes[i].quarantined);
    }
    tt_key_queue_free(engine->fanouts);
    tt_version_unref(engine->seen);
    tt_buf_fini(&engine->listed);
    tt_arena_free(engine->scratch);
    tt_free(engine->contention);
    tt_cpu_share_free(engine->cpu);
    tt_map_free(engine->appending);
    tt_free(engine->lanes);
    tt_free(engine);
}
