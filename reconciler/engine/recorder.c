/* Events pass through the aggregator and are written FLUSH_MS later, up to BATCH per transaction.
 *
 * A batch of several namespaces that conflicts or cannot be built is written again, one namespace
 * after another, so that a tenant whose Events keep changing or are large affects only its own. A
 * conflict within one namespace defers its Events to the next flush, and an Event whose write
 * cannot be built is dropped. The engine records the Events of a successful pass only after its
 * commit, so they never describe a change that did not happen. */
#include "reconciler/engine/recorder.h"

#include "base/cell.h"
#include "base/log.h"
#include "reconciler/engine/pass.h"

enum { FLUSH_MS = 200, BATCH = 64, TEXT_MAX = 32 << 10 };

struct tt_recorder {
    struct tt_recorder_config config;       /* immutable */
    struct tt_event_aggregator *aggregator; /* owned */
    struct tt_cell *stats;                  /* owned; aggregator statistics for other threads */
    struct tt_timer timer;                  /* one-shot, FLUSH_MS after an Event is queued */
    struct tt_propose_op op;                /* one at a time */
    /* The batch, borrowed from the aggregator until settled. */
    const struct tt_event *batch[BATCH];
    size_t batch_count;
    size_t part_count; /* the first Events of the batch, which are written together */
    bool is_running;   /* between start and stop */
    bool is_armed;     /* the timer is started and has not fired */
};

static void flush(struct tt_recorder *recorder);

static void arm(struct tt_recorder *recorder)
{
    if (recorder->is_running && !recorder->is_armed && recorder->part_count == 0 &&
        (recorder->batch_count > 0 || tt_event_aggregator_has_pending(recorder->aggregator))) {
        recorder->is_armed = true;
        tt_timer_start(&recorder->timer, recorder->batch_count > 0 ? 1 : FLUSH_MS, 0);
    }
}

static void publish_stats(struct tt_recorder *recorder)
{
    struct tt_event_stats stats = tt_event_aggregator_stats(recorder->aggregator);
    tt_cell_write(recorder->stats, &stats);
}

void tt_recorder_record(struct tt_recorder *recorder, const struct tt_pass *pass)
{
    for (size_t i = 0; i < pass->event_count; i++) {
        tt_event_aggregator_record(recorder->aggregator, &pass->events[i], pass->now_ms);
    }
    publish_stats(recorder);
    arm(recorder);
}

/* Completes the Event at `index` of the current part, and removes it from the batch. */
static void complete(struct tt_recorder *recorder, size_t index, enum tt_event_outcome outcome)
{
    tt_event_aggregator_complete(recorder->aggregator, recorder->batch[index], outcome);
    recorder->part_count--;
    recorder->batch_count--;
    for (size_t i = index; i < recorder->batch_count; i++) {
        recorder->batch[i] = recorder->batch[i + 1];
    }
}

static bool is_mixed(const struct tt_recorder *recorder)
{
    for (size_t i = 1; i < recorder->part_count; i++) {
        if (!tt_str_eq(recorder->batch[i]->ns, recorder->batch[0]->ns)) {
            return true;
        }
    }
    return false;
}

/* Completes the current part. A failed part of several namespaces stays in the batch instead. */
static void settle(struct tt_recorder *recorder, enum tt_event_outcome outcome)
{
    if (outcome != TT_EVENT_WRITTEN && is_mixed(recorder)) {
        recorder->part_count = 0;
    }
    while (recorder->part_count > 0) {
        complete(recorder, 0, outcome);
    }
    publish_stats(recorder);
    arm(recorder);
}

/* ---- one Event ---- */

static int create_event(struct tt_pass *pass, const struct tt_event_aggregator *aggregator,
                        const struct tt_event *event, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    yyjson_mut_doc *doc = NULL;
    tt_buf_init(&text, TEXT_MAX);
    tt_event_write(aggregator, event, &text);
    if (!tt_buf_ok(&text)) {
        return TT_FAIL(err, TT_ETOOLARGE, "the Event exceeds the size limit");
    }
    const struct tt_kind *kind = tt_kinds_kind(pass->kinds, TT_STR("v1"), TT_STR("Event"));
    TT_ASSERT(kind != NULL);
    int r =
        tt_json_parse(pass->arena, tt_buf_view(&text), TT_JSON_DUPLICATES_REJECT, NULL, &doc, err);
    return r == TT_OK ? tt_pass_create(pass, kind, event->ns, doc, err) : r;
}

static int update_event(struct tt_pass *pass, const struct tt_view *existing,
                        const struct tt_event *event, struct tt_err *err)
{
    struct tt_object object;
    char text[TT_TIME_TEXT_SIZE];
    int r = tt_pass_edit(pass, existing, &object, err);
    if (r != TT_OK) {
        return r;
    }
    struct tt_str last = tt_str(text, tt_time_format(event->last_ms, text));
    if (!tt_json_put_i64(object.doc, object.root, TT_STR("count"), (int64_t)event->count) ||
        !tt_json_put_str(object.doc, object.root, TT_STR("lastTimestamp"), last)) {
        return TT_FAIL(err, TT_ETOOLARGE, "update Event: memory limit exceeded");
    }
    return tt_pass_update(pass, existing, &object, TT_PART_MAIN, err);
}

int tt_recorder_add_write(struct tt_pass *pass, const struct tt_event_aggregator *aggregator,
                          const struct tt_event *event, bool *ret_is_added, struct tt_err *err)
{
    const struct tt_object_ref ns_ref = {.resource = TT_STR("namespaces"), .name = event->ns};
    const struct tt_object_ref ref = {
        .resource = TT_STR("events"), .ns = event->ns, .name = tt_str_c(event->name)};
    struct tt_view ns;
    struct tt_view existing;
    *ret_is_added = false;
    int r = tt_pass_get(pass, &ns_ref, &ns, err);
    if (r == TT_OK && (ns.item == NULL || tt_view_is_deleting(&ns))) {
        return TT_OK;
    }
    if (r == TT_OK) {
        r = tt_pass_rely(pass, &ns, err);
    }
    if (r == TT_OK) {
        r = tt_pass_get(pass, &ref, &existing, err);
    }
    if (r == TT_OK && existing.item != NULL && existing.item->value.bytes.len > TEXT_MAX) {
        return TT_OK; /* a tenant has enlarged it, and no write rate applies here */
    }
    if (r == TT_OK) {
        r = existing.item == NULL ? create_event(pass, aggregator, event, err)
                                  : update_event(pass, &existing, event, err);
    }
    *ret_is_added = r == TT_OK;
    return r;
}

/* ---- a batch ---- */

static void committed(struct tt_propose_op *op)
{
    struct tt_recorder *recorder = op->ctx;
    settle(recorder, op->code == TT_OK ? TT_EVENT_WRITTEN : TT_EVENT_RETRY);
}

/* Selects a new batch as the next part, or else the rest of the batch's first namespace. */
static void select_part(struct tt_recorder *recorder)
{
    const struct tt_event **batch = recorder->batch, *event;
    for (size_t i = 0; i < recorder->batch_count; i++) {
        event = batch[i];
        if (tt_str_eq(event->ns, batch[0]->ns)) {
            batch[i] = batch[recorder->part_count];
            batch[recorder->part_count++] = event;
        }
    }
    if (recorder->part_count > 0) {
        return;
    }
    while (recorder->batch_count < BATCH &&
           (event = tt_event_aggregator_take(recorder->aggregator)) != NULL) {
        batch[recorder->batch_count++] = event;
    }
    recorder->part_count = recorder->batch_count;
}

/* Adds the part to the pass, and drops the Events whose write cannot be built. Returns false
 * instead if another namespace may be the cause. */
static bool add_part(struct tt_recorder *recorder, struct tt_pass *pass)
{
    bool is_shared = is_mixed(recorder);
    for (size_t i = 0; i < recorder->part_count;) {
        const struct tt_event *event = recorder->batch[i];
        struct tt_err err;
        bool is_added;
        tt_err_init(&err);
        if (tt_recorder_add_write(pass, recorder->aggregator, event, &is_added, &err) != TT_OK) {
            if (is_shared) {
                return false;
            }
            TT_LOG(TT_LOG_WARN, "reconciler", "cannot write an Event", TT_F_C("name", event->name),
                   TT_F_ERR(&err));
        }
        if (is_added) {
            i++;
        } else {
            complete(recorder, i, TT_EVENT_DROPPED);
        }
    }
    return true;
}

static void flush(struct tt_recorder *recorder)
{
    struct tt_err err;
    tt_err_init(&err);
    TT_AUTO(tt_version) version = tt_store_version(recorder->config.store);
    TT_AUTO(tt_kinds) kinds = tt_registry_get(recorder->config.registry);
    TT_AUTO(tt_pass)
    pass = tt_pass_new(version, kinds, recorder->config.clock, recorder->config.seed);
    struct tt_bytes *command = NULL;
    select_part(recorder);
    if (!add_part(recorder, pass)) {
        settle(recorder, TT_EVENT_RETRY);
        return;
    }
    if (pass->write_count == 0) {
        settle(recorder, TT_EVENT_WRITTEN); /* the stored Events are up to date */
        return;
    }
    if (tt_pass_encode(pass, recorder->config.actor, &command, &err) != TT_OK) {
        TT_LOG(TT_LOG_WARN, "reconciler", "cannot write a batch of Events", TT_F_ERR(&err));
        settle(recorder, TT_EVENT_DROPPED);
        return;
    }
    recorder->op = (struct tt_propose_op){.command = command,
                                          .reply = tt_loop_mailbox(recorder->config.loop),
                                          .done = committed,
                                          .ctx = recorder};
    if (recorder->config.proposer->propose(recorder->config.proposer, &recorder->op) != TT_OK) {
        settle(recorder, TT_EVENT_RETRY); /* retried at the next flush */
    }
}

static void timer_fired(struct tt_timer *timer)
{
    struct tt_recorder *recorder = TT_CONTAINER_OF(timer, struct tt_recorder, timer);
    recorder->is_armed = false;
    if (recorder->part_count == 0) {
        flush(recorder);
    }
}

/* ---- lifecycle ---- */

struct tt_recorder *tt_recorder_new(const struct tt_recorder_config *config)
{
    struct tt_recorder *recorder = TT_NEW(struct tt_recorder);
    recorder->config = *config;
    recorder->aggregator = tt_event_aggregator_new(TT_STR_NONE, config->seed);
    recorder->stats = tt_cell_new(sizeof(struct tt_event_stats));
    return recorder;
}

void tt_recorder_free(struct tt_recorder *recorder)
{
    if (recorder != NULL) {
        tt_event_aggregator_free(recorder->aggregator);
        tt_cell_free(recorder->stats);
        tt_free(recorder);
    }
}

void tt_recorder_start(struct tt_recorder *recorder)
{
    tt_timer_init(&recorder->timer, recorder->config.loop, timer_fired);
    recorder->is_running = true;
}

void tt_recorder_stop(struct tt_recorder *recorder)
{
    recorder->is_running = false;
    tt_timer_close(&recorder->timer, NULL);
}

struct tt_event_stats tt_recorder_stats(const struct tt_recorder *recorder)
{
    struct tt_event_stats stats;
    tt_cell_read(recorder->stats, &stats);
    return stats;
}
