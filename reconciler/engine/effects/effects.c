/* Each intent has one run:
 *
 *   WAITING ──▶ CLAIMING ──▶ CONFIRMING ──▶ RUNNING ──▶ RECORDING ──▶ ENDED
 *      ▲ └──────────────────────▲  │            │           │  ▲
 *      └── no response ────────────┘            │           ▼  │
 *                                               │         DELAYED
 *   any state ── leadership lost, row changed ──┴──────────────▶ ENDED
 *
 * Only the leader whose term is in the row executes an intent, so a new leader first writes its own
 * term there. A linearizable read shortly before the call lets a paused or partitioned leader
 * notice that it has lost leadership or the row. A call that was running when its leader died can
 * still run twice; is_repeated makes the next effector check the target first.
 *
 * While there are runs, a timer starts queued calls, cancels overdue ones and retries failed result
 * writes with exponential backoff. */
#include "reconciler/engine/effects/effects.h"

#include "base/elide.h"
#include "base/intmath.h"
#include "base/log.h"
#include "reconciler/engine/effects/crash.h"
#include "reconciler/engine/effects/run.h"
#include "reconciler/engine/pass_capacity.h"
#include "reconciler/engine/quarantine.h"
#include "store/pause.h"
#include "store/txn.h"
#include "store/usage.h"

enum {
    RUNS_MAX = 65536, /* intents in memory; a later scan finds the others */
    LANE_MAX = 4096,  /* per class, so a slow class cannot starve the others */
    SCAN_EVERY_MS = 1000,
    SCAN_STEP = 1024, /* rows per loop iteration */
    MAILBOX_MAX = 16384,
    TICK_MS = 20,
    BACKOFF_MS_MAX = 5000, /* between writes of a result; it doubles from TICK_MS */
    ARENA_CHUNK = 16 << 10,
    ARENA_MAX = 8 << 20,
    SHARE_DIVISOR = 32,
    SHARE_SIZE_MIN = 4 << 20,
    CPU_QUIET_FACTOR = 10,
    CONFIRMATION_MS = 250, /* a start that waits longer for CPU time needs a new read index */
    CANCEL_MS = 2000,      /* a cancelled call that takes longer is logged */
};

/* Checks the invariant that a run holds a slot of its lane exactly from CLAIMING to RUNNING. */
static bool run_is_valid(const struct tt_sm *sm, uint32_t state)
{
    const struct run *run = TT_CONTAINER_OF(sm, const struct run, sm);
    return run->lane == NULL || run->entry.is_running == (state > WAITING && state < RECORDING);
}

#define TO(state) TT_SM_BIT(state)
static const struct tt_sm_state run_states[] = {
    [WAITING] = {"waiting", TO(CLAIMING) | TO(CONFIRMING) | TO(ENDED), false},
    [CLAIMING] = {"claiming", TO(WAITING) | TO(CONFIRMING) | TO(ENDED), false},
    [CONFIRMING] = {"confirming", TO(WAITING) | TO(RUNNING) | TO(ENDED), false},
    [RUNNING] = {"running", TO(RECORDING) | TO(ENDED), false},
    [RECORDING] = {"recording", TO(DELAYED) | TO(ENDED), false},
    [DELAYED] = {"delayed", TO(RECORDING) | TO(ENDED), false},
    [ENDED] = {"ended", 0, true},
};
static const struct tt_sm_def run_def = {"effect", run_states, 7, run_is_valid};

static void offer(struct tt_effects *effects, struct tt_str key);
static void pump(struct tt_effects *effects, struct class_lane *lane);
static void maybe_close(struct tt_effects *effects);

static uint64_t now_ms(const struct tt_effects *effects)
{
    return tt_clock_ms(effects->config.clock);
}

static bool is_current_term(const struct run *run)
{
    return run->term == run->effects->term;
}

static struct tt_crash_handler *crash_handler_of(const struct tt_effects *effects)
{
    return effects->config.crash_guard != NULL ? &effects->config.crash_guard->handler : NULL;
}

/* Reports whether the run must be dropped. The engine offers its row again after a release. */
static bool is_quarantined(const struct run *run)
{
    const struct tt_effects_config *config = &run->effects->config;
    return tt_quarantine_blocks_effect(config->store, config->crash_guard, run->row.controller,
                                       run->row.key) ||
           (run->lane != NULL &&
            effect_is_shared_owner_quarantined(config, run->lane->effector, run->row.request));
}

/* ---- run lifecycle ---- */

static void keep_ticking(struct tt_effects *effects)
{
    if (!effects->is_ticking && !effects->is_stopping) {
        effects->is_ticking = true;
        tt_timer_start(&effects->tick, TICK_MS, TICK_MS);
    }
}

/* Returns the namespace of "ns/name", or the whole key if it has none. */
static struct tt_str namespace_of(const struct run *run)
{
    ptrdiff_t slash = tt_str_find(run->row.key, '/');
    return slash >= 0 ? tt_str_head(run->row.key, (size_t)slash) : run->row.key;
}

static void end(struct run *run)
{
    struct tt_effects *effects = run->effects;
    char *key = run->is_offered_again ? tt_str_xdup(run->key) : NULL;
    if (run->lane != NULL) {
        lane_leave(&run->entry);
    }
    tt_sm_move(&run->sm, ENDED);
    effect_crash_contexts_fini(&run->call);
    tt_sm_fini(&run->sm);
    tt_list_remove(&run->link);
    tt_list_remove(&run->deferred.link);
    (void)tt_map_remove(effects->by_key, run->key); /* always present */
    tt_buf_fini(&run->result);
    tt_arena_free(run->arena);
    tt_free(run);
    if (key != NULL) {
        offer(effects, tt_str_c(key));
        tt_free(key);
    }
}

static struct class_lane *lane_of(struct tt_effects *effects, struct tt_str class)
{
    for (size_t i = 0; i < effects->config.effector_count; i++) {
        if (tt_str_eq_c(class, effects->lanes[i].effector->class)) {
            return &effects->lanes[i];
        }
    }
    return NULL;
}

/* ---- the row: claims and results ---- */

/* Proposes the row as `run` holds it. `done` receives the outcome. No limit applies, because
 * a deletion may need the call, and a lost result could leak an external resource. */
static int put_row(struct run *run, void (*done)(struct tt_propose_op *op), struct tt_err *err)
{
    struct tt_effects *effects = run->effects;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_VALUE_SIZE_MAX);
    tt_effect_write(&run->row, tt_buf_view(&run->result), &text);
    const struct tt_compare compare = {.key = run->key, .mod_revision = run->mod_revision};
    const struct tt_txn_op put = {.kind = TT_OP_PUT,
                                  .key = run->key,
                                  .value = {.codec = TT_CODEC_JSON,
                                            .key_id = namespace_of(run),
                                            .bytes = tt_buf_view(&text)}};
    const struct tt_txn txn = {.compares = &compare,
                               .compare_count = 1,
                               .ops = &put,
                               .op_count = 1,
                               .actor = effects->config.actor,
                               .verb = TT_STR(TT_TXN_VERB_ESSENTIAL)};
    struct tt_bytes *command = NULL;
    int r = tt_buf_ok(&text) ? tt_txn_encode(&txn, &command, err)
                             : TT_FAIL(err, TT_ETOOLARGE, "the effect row exceeds the size limit");
    if (r != TT_OK) {
        return r;
    }
    run->propose = (struct tt_propose_op){.command = command,
                                          .term = run->term,
                                          .reply = tt_loop_mailbox(effects->loop),
                                          .done = done,
                                          .ctx = run};
    r = effects->config.proposer->propose(effects->config.proposer, &run->propose);
    return r != TT_OK ? TT_FAIL(err, r, "propose: %s", tt_err_name(r)) : TT_OK;
}

/* Reports whether `code` means that the row or the leadership was lost, so a retry is pointless. */
static bool is_final(int code)
{
    return code == TT_ECONFLICT || code == TT_ENOTLEADER || code == TT_ECLOSED;
}

static void recorded(struct tt_propose_op *op)
{
    struct run *run = op->ctx;
    if (op->code == TT_OK || is_final(op->code) || !is_current_term(run)) {
        end(run);
        return;
    }
    tt_sm_move(&run->sm, DELAYED); /* full disk or commit timeout: a later tick retries */
}

static void record(struct run *run)
{
    struct tt_err err;
    tt_err_init(&err);
    tt_sm_move(&run->sm, RECORDING);
    run->backoff_ms = tt_u64_min(tt_u64_max(2 * run->backoff_ms, TICK_MS), BACKOFF_MS_MAX);
    run->deadline_ms = now_ms(run->effects) + run->backoff_ms;
    int r = put_row(run, recorded, &err);
    if (r != TT_OK) {
        TT_LOG(TT_LOG_WARN, "effects", "cannot write an effect's result; retrying",
               TT_F_STR("name", run->key), TT_F_ERR(&err));
        tt_sm_move(&run->sm, DELAYED);
    }
}

/* ---- the call ---- */

static void call_ended(struct tt_msg *msg)
{
    struct run *run = TT_CONTAINER_OF(msg, struct run, ended);
    struct tt_effects *effects = run->effects;
    struct class_lane *lane = run->lane;
    lane_release(&run->entry);
    atomic_fetch_sub(&effects->running, 1);
    tt_histogram_observe(&lane->metrics.duration,
                         (now_ms(effects) - run->times.started_ms) * 1000000);
    run->row.state = TT_EFFECT_DONE;
    run->row.code = run->code;
    run->row.message = run->message;
    if (is_current_term(run)) {
        effect_metrics_end(&lane->metrics, run->code != TT_OK, now_ms(effects));
        run->row.ended_ms = tt_clock_wall_ms(effects->config.clock);
        record(run);
    } else {
        end(run);
    }
    pump(effects, lane);
}

static void on_call_done(struct tt_effect_call *call, const struct tt_effect_end *outcome)
{
    struct run *run = TT_CONTAINER_OF(call, struct run, call);
    TT_ASSERT(tt_sm_state(&run->sm) == RUNNING);
    TT_ASSERT(!atomic_exchange(&run->is_ended, true)); /* tt_effect_done is called once */
    bool fits = outcome->result.len <= TT_EFFECT_RESULT_SIZE_MAX;
    struct tt_str message = fits ? outcome->message : TT_STR("the result exceeds the size limit");
    run->code = fits ? outcome->code : TT_ETOOLARGE;
    message = tt_elide_copy(run->arena, message, TT_MESSAGE_SIZE);
    run->message = tt_utf8_head(message, message.len);
    if (fits) {
        tt_buf_str(&run->result, outcome->result);
    }
    run->ended.run = call_ended;
    int r = tt_mailbox_post_response(tt_loop_mailbox(run->effects->loop), &run->ended);
    TT_ASSERT(r == TT_OK); /* the loop outlives running calls */
}

static void start(struct run *run, uint64_t revision)
{
    struct tt_effects *effects = run->effects;
    tt_sm_move(&run->sm, RUNNING);
    effect_metrics_start(&run->lane->metrics, &run->times, now_ms(effects), run->row.timeout_ms);
    run->deadline_ms = run->times.started_ms + run->row.timeout_ms;
    run->call.token = run->row.token;
    run->call.request = run->row.request;
    run->call.is_repeated = run->row.is_repeated;
    run->call.arena = run->arena;
    run->call.config = &effects->config;
    run->call.key = run->key;
    run->call.ns = namespace_of(run);
    /* The key of a cluster-scoped object can equal the name of a namespace. */
    run->call.may_omit_result = run->call.ns.len < run->row.key.len &&
                                !run->lane->effector->waits_for_room &&
                                !run->lane->effector->keeps_results;
    run->call.is_teardown = run->row.is_teardown;
    run->call.done = on_call_done;
    effect_crash_contexts_init(&run->call, run->lane->effector, &run->row, revision);
    atomic_fetch_add(&effects->running, 1);
    tt_loop_mark(effects->loop, run->lane->effector->class);
    struct tt_effector *effector = run->lane->effector;
    const struct tt_cpu_step step = tt_cpu_share_begin(effects->cpu.share, run->deferred.account);
    tt_cpu_share_record(effects->cpu.share, step, 0, step.began_ms); /* the thread is contended */
    TT_CRASH_SCOPE(run->call.crash_context);
    effector->start(effector, &run->call);
    if (effector->is_cpu_metered) {
        tt_cpu_share_end(effects->cpu.share, step);
    }
}

/* ---- claiming and confirming ---- */

/* Reads the current row, and charges it if the run has a slot. Returns false unless it is open. */
static bool read_row(struct run *run)
{
    TT_AUTO(tt_version) version = tt_store_version(run->effects->config.store);
    const struct tt_item *item = tt_version_get(version, run->key);
    run->mod_revision = item != NULL ? item->mod_revision : 0;
    bool is_open = item != NULL && tt_effect_read(run->arena, item, &run->row) &&
                   run->row.state == TT_EFFECT_OPEN;
    if (is_open && run->entry.is_running) {
        /* The store's limit stands in for the memory. The effector also encodes the request. */
        run->lane->queue.share_size_max =
            tt_u64_max(tt_usage_limits(version).total / SHARE_DIVISOR, SHARE_SIZE_MIN);
        lane_charge(&run->entry, tt_arena_used(run->arena) + item->value.bytes.len);
    }
    return is_open;
}

/* Queues the run. Thousands of large rows may be queued, so only the key is kept and the row is
 * read again later. */
static void enqueue_run(struct run *run)
{
    run->key = tt_map_key(run->effects->by_key, run->key);
    tt_arena_free(run->arena);
    run->arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    lane_enqueue(&run->entry);
}

static void requeue_run(struct run *run)
{
    lane_release(&run->entry);
    if (is_current_term(run)) {
        enqueue_run(run);
        tt_sm_move(&run->sm, WAITING);
    } else {
        end(run);
    }
}

/* Starts the call if this server still leads and the row is unchanged. After the read index, the
 * newest version contains everything committed before it. */
static void try_start(struct run *run)
{
    struct tt_effects *effects = run->effects;
    struct tt_cluster_status status;
    effects->config.cluster->status(effects->config.cluster, &status);
    bool leads = status.state == TT_STATE_LEADER && status.term == run->term;
    if (run->read.code != TT_OK || !is_current_term(run) || !leads) {
        requeue_run(run);
        return;
    }
    TT_AUTO(tt_version) version = tt_store_version(effects->config.store);
    const struct tt_item *item = tt_version_get(version, run->key);
    if (item == NULL || item->mod_revision != run->mod_revision || is_quarantined(run)) {
        end(run);
        return;
    }
    run->deferred.account = tt_cpu_account(namespace_of(run));
    if (!run->lane->effector->is_cpu_metered ||
        !tt_cpu_queue_defer(&effects->cpu, &run->deferred)) {
        start(run, tt_version_revision(version));
    }
}

static void confirmed(struct tt_read_op *op)
{
    struct run *run = op->ctx;
    run->deadline_ms = now_ms(run->effects) + CONFIRMATION_MS;
    try_start(run);
}

static void read_index(struct run *run)
{
    struct tt_effects *effects = run->effects;
    run->read =
        (struct tt_read_op){.reply = tt_loop_mailbox(effects->loop), .done = confirmed, .ctx = run};
    if (effects->config.cluster->read_index(effects->config.cluster, &run->read) != TT_OK) {
        requeue_run(run);
    }
}

static void confirm(struct run *run)
{
    tt_sm_move(&run->sm, CONFIRMING);
    read_index(run);
}

/* Continues a start that has waited for CPU time, with a new read index if its own has expired. */
static void resume(struct tt_cpu_deferred *deferred)
{
    struct run *run = TT_CONTAINER_OF(deferred, struct run, deferred);
    if (now_ms(run->effects) < run->deadline_ms) {
        try_start(run);
    } else {
        read_index(run);
    }
}

static void claimed(struct tt_propose_op *op)
{
    struct run *run = op->ctx;
    if (op->code == TT_OK && is_current_term(run)) {
        run->mod_revision = op->revision_last;
        confirm(run);
    } else if (is_final(op->code) || !is_current_term(run)) {
        end(run);
    } else {
        requeue_run(run); /* it may still commit; the retry reads the row again */
    }
}

/* Writes this leader's term to the row and marks it as repeated, because an earlier leader may have
 * started the call. */
static void claim(struct run *run)
{
    tt_sm_move(&run->sm, CLAIMING);
    run->row.term = run->term;
    run->row.is_repeated = true;
    if (put_row(run, claimed, NULL) != TT_OK) {
        requeue_run(run);
    }
}

static void pump(struct tt_effects *effects, struct class_lane *lane)
{
    uint64_t now = now_ms(effects);
    struct lane_entry *next;
    while (effects->term != 0 && now >= lane->next_start_ms &&
           (next = lane_take(&lane->queue)) != NULL) {
        struct run *run = TT_CONTAINER_OF(next, struct run, entry);
        if (!read_row(run)) {
            end(run);
            continue;
        }
        if (lane->effector->waits_for_room &&
            !tt_effect_has_room(effects->config.store, namespace_of(run))) {
            effects->is_scan_due = true; /* the next scan finds the row again */
            keep_ticking(effects);
            run->is_offered_again = false;
            end(run);
            continue;
        }
        uint64_t interval_ms = 1000 / lane->effector->starts_per_s;
        /* Starts that were allowed since the last tick may be used now. */
        lane->next_start_ms =
            tt_u64_max(lane->next_start_ms, now - tt_u64_min(now, TICK_MS)) + interval_ms;
        if (run->row.term == run->term) {
            confirm(run);
        } else {
            claim(run);
        }
    }
}

/* Cancels the running call of a run, at most once. */
static void cancel(struct run *run)
{
    if (tt_sm_state(&run->sm) == RUNNING && !atomic_load(&run->is_ended) && !run->is_cancelled) {
        run->is_cancelled = true;
        run->deadline_ms = now_ms(run->effects);
        TT_CRASH_SCOPE(run->call.crash_context);
        run->lane->effector->cancel(run->lane->effector, &run->call);
    }
}

/* ---- finding work ---- */

static struct run *new_run(struct tt_effects *effects, const struct tt_item *item)
{
    struct run *run = TT_NEW(struct run);
    run->effects = effects;
    run->arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    run->term = effects->term;
    run->times.queued_ms = now_ms(effects);
    run->deferred.run = resume;
    tt_list_init(&run->deferred.link);
    tt_buf_init(&run->result, TT_EFFECT_RESULT_SIZE_MAX);
    char *key = tt_arena_strndup(run->arena, item->key.ptr, item->key.len);
    run->key = tt_str(key, item->key.len);
    bool is_open = key != NULL && read_row(run);
    run->lane = is_open ? lane_of(effects, run->row.class) : NULL;
    if (!is_open || is_quarantined(run)) {
        tt_arena_free(run->arena);
        tt_free(run);
        return NULL;
    }
    return run;
}

/* Fails an effect whose class has no effector, so that its object does not wait forever. */
static void reject_run(struct run *run)
{
    char *text = tt_arena_printf(run->arena, "this server has no effector for class %.*s",
                                 TT_STR_ARG(run->row.class));
    run->row.state = TT_EFFECT_DONE;
    run->row.code = TT_EINVALID;
    run->row.message = tt_str_c(text != NULL ? text : "");
    run->row.ended_ms = tt_clock_wall_ms(run->effects->config.clock);
    tt_sm_init(&run->sm, &run_def, DELAYED);
    keep_ticking(run->effects);
    record(run);
}

/* Drops a run that exceeds the limits. The row stays in the store, and a later scan finds it. */
static void defer_run(struct run *run)
{
    run->effects->is_scan_due = true;
    keep_ticking(run->effects);
    tt_buf_fini(&run->result);
    tt_arena_free(run->arena);
    tt_free(run);
}

static void offer(struct tt_effects *effects, struct tt_str key)
{
    struct run *known = tt_map_get(effects->by_key, key);
    if (effects->term == 0 || effects->is_stopping) {
        return;
    }
    TT_AUTO(tt_version) version = tt_store_version(effects->config.store);
    const struct tt_item *item = tt_version_get(version, key);
    if (known != NULL) {
        known->is_offered_again = true;
        if (item == NULL || item->create_revision > known->mod_revision) {
            cancel(known); /* its row was removed, and may already exist again */
        }
        return;
    }
    /* The engine lists all rows, and so offers this one again, when the cluster is resumed. */
    struct run *run =
        item != NULL && !tt_version_is_paused(version) ? new_run(effects, item) : NULL;
    if (run == NULL) {
        return;
    }
    if (tt_map_count(effects->by_key) == RUNS_MAX ||
        (run->lane != NULL && !lane_join(&run->lane->queue, &run->entry, namespace_of(run)))) {
        defer_run(run);
        return;
    }
    int r = tt_map_set(effects->by_key, run->key, run, NULL);
    TT_ASSERT(r == TT_OK); /* the limit was checked above */
    tt_list_push_back(&effects->runs, &run->link);
    if (run->lane == NULL) {
        reject_run(run);
        return;
    }
    enqueue_run(run);
    tt_sm_init(&run->sm, &run_def, WAITING);
    keep_ticking(effects);
    pump(effects, run->lane);
}

/* Scans the next chunk of effect rows. The scan pauses at RUNS_MAX and later resumes at the same
 * key. */
static void scan(struct tt_effects *effects)
{
    TT_AUTO(tt_version) version = tt_store_version(effects->config.store);
    TT_AUTO(tt_scan) rows = NULL;
    if (effects->scanned.len == 0) {
        effects->is_scan_due = false; /* a run deferred from now on requests another scan */
        tt_buf_c(&effects->scanned, "t/" TT_EFFECT_TABLE "/");
    }
    int r = tt_scan_new(version, tt_buf_view(&effects->scanned), TT_STR("t/" TT_EFFECT_TABLE "0"),
                        0, &rows, NULL);
    TT_ASSERT(r == TT_OK); /* a version's own revision is always readable */
    tt_loop_mark(effects->loop, "effects: scan");
    for (size_t i = 0; i < SCAN_STEP && tt_map_count(effects->by_key) < RUNS_MAX; i++) {
        const struct tt_item *item = tt_scan_next(rows);
        tt_buf_reset(&effects->scanned);
        if (item == NULL) {
            return;
        }
        tt_buf_str(&effects->scanned, item->key);
        tt_buf_char(&effects->scanned, '\0'); /* the smallest key after it */
        offer(effects, item->key);
    }
}

/* ---- time ---- */

static void check_run(struct run *run, uint64_t now)
{
    uint32_t state = tt_sm_state(&run->sm);
    bool is_called = state == RUNNING && !atomic_load(&run->is_ended);
    if (is_called && now >= run->deadline_ms && !run->is_cancelled) {
        cancel(run);
    } else if (is_called && run->is_cancelled && now > run->deadline_ms + CANCEL_MS) {
        run->deadline_ms = now; /* rate-limits the warning */
        TT_LOG(TT_LOG_WARN, "effects", "a cancelled call has not ended",
               TT_F_C("class", run->lane->effector->class), TT_F_STR("name", run->key));
    } else if (state == DELAYED && now >= run->deadline_ms) {
        record(run);
    }
}

static void on_tick(struct tt_timer *timer)
{
    struct tt_effects *effects = TT_CONTAINER_OF(timer, struct tt_effects, tick);
    uint64_t now = now_ms(effects);
    struct tt_list *next;
    for (struct tt_list *at = effects->runs.next; at != &effects->runs; at = next) {
        next = at->next;
        check_run(TT_CONTAINER_OF(at, struct run, link), now);
    }
    for (size_t i = 0; i < effects->config.effector_count; i++) {
        pump(effects, &effects->lanes[i]);
    }
    if (effects->scanned.len > 0 || (effects->is_scan_due && now >= effects->next_scan_ms &&
                                     tt_map_count(effects->by_key) <= RUNS_MAX / 2)) {
        effects->next_scan_ms = now + SCAN_EVERY_MS;
        scan(effects);
    }
    effects_publish_metrics(effects, now);
    bool is_scanning = effects->is_scan_due || effects->scanned.len > 0;
    if (tt_list_empty(&effects->runs) && !is_scanning && !effects->is_stopping) {
        tt_timer_stop(&effects->tick);
        effects->is_ticking = false;
    }
    maybe_close(effects);
}

/* ---- leadership ---- */

/* Ends the queued and delayed runs and cancels the running calls, after a change of leadership. */
static void release_runs(struct tt_effects *effects)
{
    struct tt_list *next;
    for (struct tt_list *at = effects->runs.next; at != &effects->runs; at = next) {
        next = at->next;
        struct run *run = TT_CONTAINER_OF(at, struct run, link);
        uint32_t state = tt_sm_state(&run->sm);
        run->is_offered_again = false;
        if (state == WAITING || state == DELAYED || tt_cpu_is_deferred(&run->deferred)) {
            end(run);
        } else {
            cancel(run);
        }
    }
}

struct leadership_msg {
    struct tt_msg msg;          /* runs on_leadership, which frees it */
    struct tt_effects *effects; /* borrowed */
    uint64_t term;              /* 0: lost */
};

static void on_leadership(struct tt_msg *msg)
{
    struct leadership_msg *lead = TT_CONTAINER_OF(msg, struct leadership_msg, msg);
    struct tt_effects *effects = lead->effects;
    effects->term = lead->term;
    tt_free(lead);
    release_runs(effects);
    tt_buf_reset(&effects->scanned);
    effects->is_scan_due = effects->term != 0;
    keep_ticking(effects);
}

void tt_effects_set_term(struct tt_effects *effects, uint64_t term)
{
    struct leadership_msg *lead = TT_NEW(struct leadership_msg);
    lead->msg.run = on_leadership;
    lead->effects = effects;
    lead->term = term;
    if (tt_mailbox_post_response(tt_loop_mailbox(effects->loop), &lead->msg) != TT_OK) {
        tt_free(lead); /* the dispatcher is stopping */
    }
}

struct offer_msg {
    struct tt_msg msg;          /* runs on_offer, which frees it */
    struct tt_effects *effects; /* borrowed */
    size_t key_size;            /* bytes */
    char key[];                 /* of the row; not NUL-terminated */
};

static void on_offer(struct tt_msg *msg)
{
    struct offer_msg *offered = TT_CONTAINER_OF(msg, struct offer_msg, msg);
    atomic_store(&offered->effects->offered_since_ms, 0);
    offer(offered->effects, tt_str(offered->key, offered->key_size));
    tt_free(offered);
}

void tt_effects_offer(struct tt_effects *effects, struct tt_str key)
{
    struct offer_msg *offered = tt_xmalloc(sizeof *offered + key.len);
    offered->msg.run = on_offer;
    offered->effects = effects;
    offered->key_size = key.len;
    memcpy(offered->key, key.ptr, key.len);
    uint64_t none = 0;
    (void)atomic_compare_exchange_strong(&effects->offered_since_ms, &none, now_ms(effects));
    if (tt_mailbox_post_response(tt_loop_mailbox(effects->loop), &offered->msg) != TT_OK) {
        tt_free(offered); /* the dispatcher is stopping */
    }
}

struct tt_previewer *tt_effects_previewer(struct tt_effects *effects)
{
    return &effects->previews.previewer;
}

size_t tt_effects_running(const struct tt_effects *effects)
{
    return atomic_load(&effects->running);
}

/* ---- lifecycle ---- */

static void loop_started(void *ctx)
{
    struct tt_effects *effects = ctx;
    tt_crash_thread_start_untimed(crash_handler_of(effects));
    tt_timer_init(&effects->tick, effects->loop, on_tick);
    tt_cpu_queue_open(&effects->cpu, effects->loop, effects->cpu.share, effects->config.clock);
    preview_runner_open(&effects->previews);
    for (size_t i = 0; i < effects->config.effector_count; i++) {
        struct tt_effector *effector = effects->lanes[i].effector;
        effector->loop = effects->loop;
        effector->cpu = &effects->cpu;
        if (effector->open != NULL) {
            effector->open(effector);
        }
    }
}

/* Closes the effectors once the dispatcher is stopping and every call has ended, because calls may
 * hold loop handles. */
static void maybe_close(struct tt_effects *effects)
{
    if (!effects->is_stopping || atomic_load(&effects->running) > 0 || !effects->is_ticking ||
        !preview_runner_is_idle(&effects->previews)) {
        return;
    }
    effects->is_ticking = false;
    tt_timer_close(&effects->tick, NULL);
    tt_cpu_queue_close(&effects->cpu, NULL);
    preview_runner_close(&effects->previews);
    for (size_t i = 0; i < effects->config.effector_count; i++) {
        struct tt_effector *effector = effects->lanes[i].effector;
        if (effector->close != NULL) {
            effector->close(effector);
        }
    }
}

static void loop_stopping(void *ctx)
{
    struct tt_effects *effects = ctx;
    tt_crash_thread_stop();
    effects->term = 0;
    release_runs(effects);
    keep_ticking(effects);
    effects->is_stopping = true;
    preview_runner_stop(&effects->previews);
    maybe_close(effects);
}

int tt_effects_new(const struct tt_effects_config *config, struct tt_effects **ret_effects,
                   struct tt_err *err)
{
    struct tt_effects *effects = TT_NEW(struct tt_effects);
    TT_ASSERT(config->effector_count <= TT_EFFECTORS_MAX);
    effects->config = *config;
    effects->by_key = tt_map_new(RUNS_MAX, NULL);
    effects->cpu.share = tt_cpu_share_new(config->clock, CPU_QUIET_FACTOR);
    tt_buf_init(&effects->scanned, TT_KEY_SIZE_MAX + 1);
    tt_list_init(&effects->runs);
    for (size_t i = 0; i < config->effector_count; i++) {
        const struct tt_effector *effector = effects->lanes[i].effector = config->effectors[i];
        effects->lanes[i].metrics.class = effector->class;
        lane_init(&effects->lanes[i].queue, LANE_MAX, effector->running_max,
                  effector->namespace_max);
    }
    const struct tt_loop_config loop = {.name = config->name,
                                        .mailbox_max = MAILBOX_MAX,
                                        .on_start = loop_started,
                                        .on_stop = loop_stopping,
                                        .headroom = config->headroom,
                                        .ctx = effects};
    effects->loop = tt_loop_new(&loop, err);
    preview_runner_init(&effects->previews, &effects->config, effects->loop);
    int r = effects->loop == NULL ? TT_EINTERNAL : tt_loop_start(effects->loop, err);
    if (r != TT_OK) {
        tt_effects_free(effects);
        return TT_WRAP(err, r, "start the effect dispatcher");
    }
    *ret_effects = effects;
    return TT_OK;
}

void tt_effects_free(struct tt_effects *effects)
{
    if (effects == NULL) {
        return;
    }
    tt_loop_free(effects->loop);
    TT_ASSERT(tt_list_empty(&effects->runs));
    for (size_t i = 0; i < effects->config.effector_count; i++) {
        struct tt_effector *effector = effects->lanes[i].effector;
        if (effector->free != NULL) {
            effector->free(effector);
        } else {
            tt_free(effector);
        }
        lane_fini(&effects->lanes[i].queue);
    }
    tt_map_free(effects->by_key);
    tt_cpu_share_free(effects->cpu.share);
    tt_buf_fini(&effects->scanned);
    tt_free(effects);
}
