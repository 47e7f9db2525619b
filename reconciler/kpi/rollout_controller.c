/* Records the rollouts and the availability of each namespace for the KPIs.
 *
 * Observing parses nothing. It queues the last version of each spec of an object, so that a change
 * is not lost if the next one follows before the pass. A pass advances the objects' trackers
 * (model/kpi/rollout.h) and writes them, the days and the head in one transaction. The head stores
 * the pass's revision, from which the next pass knows which entries are committed.
 *
 * A new leader starts from the current objects, whose trackers show what is already counted. While
 * it catches up, it can also observe older versions, and skips those that the head covers. */
#include "reconciler/kpi/kpi.h"

#include <stdio.h>

#include "base/intmath.h"
#include "base/map.h"
#include "model/kpi/rollout.h"
#include "model/object/renames.h"
#include "reconciler/engine/engine.h"
#include "reconciler/engine/observer.h"
#include "reconciler/kpi/journal.h"

enum {
    NAMESPACES_MAX = 1 << 20,
    ENTRIES_MAX = 1 << 20,          /* per namespace */
    SUPERSEDED_SIZE_MAX = 16 << 20, /* per namespace; beyond it, only newest versions are queued */
    OBJECTS_MAX = TT_PASS_WRITES_MAX - KPI_JOURNAL_WRITES_MAX - 1, /* per pass */
    TEXT_SIZE_MAX = 2 << 20, /* of the objects that one pass parses; the last may exceed it */
    RECHECK_MS = 60000,
    ID_SIZE = 320,
};

/* One version of an object that awaits a pass. */
struct entry {
    struct entry *next;
    const struct tt_item *item; /* referenced; NULL: deleted */
    enum tt_kpi_source source;
    uint64_t since_ms, at_ms;
    uint64_t revision;      /* of the change */
    bool is_proposed;       /* a pass has included it */
    size_t superseded_size; /* its part of the queue's */
    char id[];              /* of the tracker */
};

struct queue {
    struct entry *first, **end;
    struct tt_map *newest; /* id → borrowed entry */
    size_t count, superseded_size;
    uint64_t proposed_revision; /* of the last pass that wrote */
    uint64_t head_revision;     /* as last read */
    uint64_t foreign_revision;  /* of the last head that this queue did not write */
    uint64_t sweep_ms;          /* when to compare the trackers with their objects; 0: never */
};

struct tracked {
    const char *id; /* borrowed from an entry */
    int64_t stored[TT_KPI_TRACKER_COUNT], tracker[TT_KPI_TRACKER_COUNT];
};

struct recorder {
    struct tt_controller controller;
    struct tt_map *queues;               /* namespace → owned struct queue */
    struct tracked objects[OBJECTS_MAX]; /* of the running pass */
};

/* ---- Queues ---- */

static void drop_first(struct queue *queue)
{
    struct entry *entry = queue->first;
    queue->first = entry->next;
    queue->end = queue->first == NULL ? &queue->first : queue->end;
    queue->count--;
    queue->superseded_size -= entry->superseded_size;
    if (tt_map_get(queue->newest, tt_str_c(entry->id)) == entry) {
        (void)tt_map_remove(queue->newest, tt_str_c(entry->id)); /* it exists */
    }
    tt_item_unref(entry->item);
    tt_free(entry);
}

static void queue_free(void *value)
{
    struct queue *queue = value;
    while (queue->first != NULL) {
        drop_first(queue);
    }
    tt_map_free(queue->newest);
    tt_free(queue);
}

static struct queue *queue_of(struct recorder *self, struct tt_str ns)
{
    struct queue *queue = tt_map_get(self->queues, ns);
    if (queue == NULL) {
        queue = TT_NEW(struct queue);
        queue->end = &queue->first;
        queue->newest = tt_map_new(ENTRIES_MAX, NULL);
        if (tt_map_set(self->queues, ns, queue, NULL) != TT_OK) {
            queue_free(TT_TAKE(queue));
        }
    }
    return queue;
}

/* Appends an entry. If the queue is full, a sweep corrects the tracker later. */
static void push(struct queue *queue, enum tt_kpi_source source, struct tt_str id,
                 const struct tt_change *change, uint64_t wall_ms)
{
    struct entry *entry = tt_xcalloc(1, sizeof *entry + id.len + 1);
    if (queue->count == ENTRIES_MAX || tt_map_set(queue->newest, id, entry, NULL) != TT_OK) {
        tt_free(entry);
        queue->sweep_ms = 1;
        return;
    }
    entry->item = change->item != NULL ? tt_item_ref(change->item) : NULL;
    entry->revision = change->revision;
    entry->source = source;
    entry->since_ms = entry->at_ms = wall_ms;
    memcpy(entry->id, id.ptr, id.len);
    *queue->end = entry;
    queue->end = &entry->next;
    queue->count++;
}

/* ---- Observing ---- */

static enum tt_kpi_source source_of(struct tt_str plural)
{
    enum tt_kpi_source source = 0;
    while (source < TT_KPI_SOURCE_COUNT && !tt_str_eq_c(plural, tt_kpi_sources[source].plural)) {
        source++;
    }
    return source;
}

static void observe_object(struct queue *queue, enum tt_kpi_source source,
                           const struct tt_change *change, const struct tt_object_ref *ref,
                           struct tt_observer *observer)
{
    char id[ID_SIZE];
    snprintf(id, sizeof id, "object:%s:%.*s", tt_kpi_sources[source].plural, TT_STR_ARG(ref->name));
    struct entry *last = tt_map_get(queue->newest, tt_str_c(id));
    if (last != NULL && !last->is_proposed &&
        (queue->superseded_size > SUPERSEDED_SIZE_MAX ||
         tt_observe_same_metadata(observer, change->prev, change->item))) {
        tt_item_unref(last->item);
        last->item = change->item != NULL ? tt_item_ref(change->item) : NULL;
        last->revision = change->revision;
        last->at_ms = observer->wall_ms;
        return;
    }
    if (last != NULL && last->item != NULL && last->superseded_size == 0) {
        last->superseded_size = last->item->value.bytes.len;
        queue->superseded_size += last->superseded_size;
    }
    push(queue, source, tt_str_c(id), change, observer->wall_ms);
}

static void observe(struct tt_controller *controller, const struct tt_change *change,
                    const struct tt_object_ref *ref, struct tt_observer *observer)
{
    struct recorder *self = (struct recorder *)controller;
    if (ref->group.len == 0) {
        /* Objects may have been deleted just before this server became the leader. */
        bool is_listed = change->prev == NULL && tt_str_eq(ref->resource, TT_STR("namespaces"));
        struct queue *queue = is_listed ? queue_of(self, ref->name) : NULL;
        if (queue != NULL) {
            queue->sweep_ms = 1;
            tt_observe_add(observer, ref->name, TT_KPI_BATCH_MS);
        }
        return;
    }
    enum tt_kpi_source source = source_of(ref->resource);
    if (source == TT_KPI_SOURCE_COUNT || !tt_str_eq_c(ref->group, tt_kpi_sources[source].group)) {
        return;
    }
    struct queue *queue = queue_of(self, ref->ns);
    if (queue != NULL) {
        observe_object(queue, source, change, ref, observer);
        tt_observe_add(observer, ref->ns, TT_KPI_BATCH_MS);
    }
}

/* ---- Reconciling ---- */

struct batch {
    struct kpi_journal *journal;
    struct queue *queue;
    struct tt_arena *scratch;
    int64_t head[TT_KPI_HEAD_COUNT];
    struct tracked *objects; /* borrowed from the recorder */
    size_t object_count;
};

/* Queues the objects of the trackers whose object is gone or whose rollout may have stalled. */
static void sweep(struct batch *batch, struct tt_str ns)
{
    const struct kpi_journal *journal = batch->journal;
    TT_AUTO(tt_scan) scan = tt_kpi_scan_new(journal->pass->version, journal->prefix, "object:");
    batch->queue->sweep_ms = 0;
    for (const struct tt_item *row; (row = tt_scan_next(scan)) != NULL;) {
        struct tt_str id = tt_str_skip(row->key, strlen(journal->prefix)), plural;
        struct tt_str name = tt_str_skip(id, strlen("object:"));
        tt_str_cut(&name, ':', &plural);
        enum tt_kpi_source source = source_of(plural);
        if (source == TT_KPI_SOURCE_COUNT || tt_map_get(batch->queue->newest, id) != NULL) {
            continue;
        }
        char key[TT_OBJECT_KEY_SIZE_MAX];
        snprintf(key, sizeof key, "o/%s/%.*s/%.*s/%.*s", tt_kpi_sources[source].group,
                 TT_STR_ARG(plural), TT_STR_ARG(ns), TT_STR_ARG(name));
        const struct tt_item *item = tt_version_get(journal->pass->version, tt_str_c(key));
        tt_arena_reset(batch->scratch);
        if (item == NULL ||
            tt_json_get_i64(tt_kpi_parse(batch->scratch, row), tt_kpi_tracker_names[TT_KPI_PHASE],
                            0) == TT_KPI_ROLLING) {
            const struct tt_change change = {tt_version_revision(journal->pass->version), item,
                                             NULL};
            push(batch->queue, source, id, &change, journal->pass->now_ms);
        }
    }
}

/* Returns the tracker of the entry's object, or NULL if the pass has no room for it. */
static int64_t *tracker_of(struct batch *batch, const struct entry *entry)
{
    for (size_t i = 0; i < batch->object_count; i++) {
        if (strcmp(batch->objects[i].id, entry->id) == 0) {
            return batch->objects[i].tracker;
        }
    }
    if (batch->object_count == OBJECTS_MAX) {
        return NULL;
    }
    struct tracked *object = &batch->objects[batch->object_count++];
    const struct tt_item *row =
        tt_kpi_row(batch->journal->pass->version, batch->journal->prefix, entry->id);
    object->id = entry->id;
    tt_kpi_fields_read(tt_kpi_parse(batch->scratch, row), tt_kpi_tracker_names, object->stored,
                       TT_KPI_TRACKER_COUNT);
    memcpy(object->tracker, object->stored, sizeof object->tracker);
    return object->tracker;
}

static void book_outcome(struct kpi_journal *journal, const struct tt_kpi_outcome *outcome,
                         uint64_t at_ms)
{
    if (outcome->reverted_ms != 0) {
        kpi_journal_day(journal, (uint64_t)outcome->reverted_ms)->counters[TT_KPI_FAILED]++;
    }
    if (outcome->changes == 0 && outcome->deployed == 0 && outcome->restore_ms < 0) {
        return;
    }
    struct tt_kpi_day *day = kpi_journal_day(journal, at_ms);
    day->counters[TT_KPI_DEPLOYED] += outcome->deployed;
    day->counters[TT_KPI_CHANGES] += outcome->changes;
    day->counters[TT_KPI_FAILED] += outcome->failed;
    if (outcome->lead_ms >= 0) {
        tt_kpi_histogram_observe(&day->durations[TT_KPI_LEAD_TIMES], (uint64_t)outcome->lead_ms);
    }
    if (outcome->restore_ms >= 0) {
        tt_kpi_histogram_observe(&day->durations[TT_KPI_RESTORE_TIMES],
                                 (uint64_t)outcome->restore_ms);
    }
}

static void book_availability(struct batch *batch, int64_t before, int64_t after, uint64_t at_ms)
{
    int available = (after == TT_KPI_UP) - (before == TT_KPI_UP);
    int unavailable = (after == TT_KPI_DOWN) - (before == TT_KPI_DOWN);
    if (available != 0 || unavailable != 0) {
        tt_kpi_day_accrue(kpi_journal_day(batch->journal, at_ms), batch->head, at_ms);
        batch->head[TT_KPI_HEAD_AVAILABLE] += available;
        batch->head[TT_KPI_HEAD_MEASURED] += available + unavailable;
    }
}

/* Decrypts and parses an object. Returns NULL if `item` is NULL or unreadable. */
static yyjson_val *read_object(const struct batch *batch, const struct tt_item *item)
{
    struct tt_str text;
    yyjson_doc *doc;
    return tt_item_json(batch->journal->pass->seal, item, batch->scratch, &text) &&
                   tt_renames_read(batch->scratch, text, &doc, NULL) == TT_OK
               ? yyjson_doc_get_root(doc)
               : NULL;
}

static void advance(struct batch *batch, const struct entry *entry, int64_t *tracker)
{
    uint64_t at_ms = kpi_journal_clamp(batch->journal, entry->at_ms);
    int64_t before = tracker[TT_KPI_UPTIME], day = (int64_t)(at_ms / TT_DAY_MS);
    int64_t *first_day = &batch->head[TT_KPI_HEAD_FIRST_DAY];
    yyjson_val *object = read_object(batch, entry->item);
    if (object == NULL && entry->item != NULL) {
        return; /* its state is unknown, so the last one stands */
    }
    if (object == NULL || entry->item->create_revision < batch->journal->created_revision ||
        tt_json_get(object, "metadata.deletionTimestamp") != NULL) {
        memset(tracker, 0, TT_KPI_TRACKER_COUNT * sizeof tracker[0]);
    } else {
        struct tt_kpi_observation seen = tt_kpi_observe(entry->source, object);
        seen.identity = (int64_t)entry->item->create_revision;
        seen.since_ms = (int64_t)tt_u64_min(entry->since_ms, at_ms);
        seen.at_ms = (int64_t)at_ms;
        struct tt_kpi_outcome outcome = tt_kpi_advance(tracker, &seen);
        book_outcome(batch->journal, &outcome, at_ms);
        if (seen.fingerprint != 0 && (*first_day == 0 || day < *first_day)) {
            *first_day = day;
        }
    }
    book_availability(batch, before, tracker[TT_KPI_UPTIME], at_ms);
}

/* Advances the trackers by as many entries as fit in the pass. Returns the first that does not. */
static const struct entry *advance_all(struct batch *batch)
{
    struct entry *entry = batch->queue->first;
    for (size_t size = 0; entry != NULL && size < TEXT_SIZE_MAX; entry = entry->next) {
        tt_arena_reset(batch->scratch);
        int64_t *tracker = tracker_of(batch, entry);
        if (tracker == NULL) {
            break;
        }
        if (entry->revision > batch->queue->foreign_revision ||
            tt_map_get(batch->queue->newest, tt_str_c(entry->id)) == entry) {
            advance(batch, entry, tracker);
        }
        size += entry->item != NULL ? entry->item->value.bytes.len : 0;
        entry->is_proposed = true;
    }
    return entry;
}

/* Reports whether a tracker holds anything that a missing row would not. */
static bool is_needed(const int64_t *tracker)
{
    return tracker[TT_KPI_CURRENT] != 0 || tracker[TT_KPI_UPTIME] != TT_KPI_STARTING;
}

static int write_batch(struct batch *batch, struct tt_err *err)
{
    struct kpi_journal *journal = batch->journal;
    uint64_t *sweep_ms = &batch->queue->sweep_ms;
    int r = kpi_journal_write(journal, err);
    for (size_t i = 0; r == TT_OK && i < batch->object_count; i++) {
        const struct tracked *object = &batch->objects[i];
        if (object->tracker[TT_KPI_PHASE] == TT_KPI_ROLLING) {
            uint64_t due_ms = (uint64_t)object->tracker[TT_KPI_STARTED_MS] + TT_KPI_STALLED_MS;
            /* An overdue rollout is still rolling if its object was unreadable. */
            due_ms = tt_u64_max(due_ms, journal->pass->now_ms + RECHECK_MS);
            *sweep_ms = *sweep_ms == 0 ? due_ms : tt_u64_min(*sweep_ms, due_ms);
        }
        if (memcmp(object->tracker, object->stored, sizeof object->stored) != 0) {
            r = kpi_journal_put(journal, object->id, tt_kpi_tracker_names,
                                is_needed(object->tracker) ? object->tracker : NULL,
                                TT_KPI_TRACKER_COUNT, err);
        }
    }
    if (r != TT_OK || journal->pass->write_count == 0) {
        return r;
    }
    batch->queue->proposed_revision = tt_version_revision(journal->pass->version);
    batch->head[TT_KPI_HEAD_REVISION] = (int64_t)batch->queue->proposed_revision;
    return kpi_journal_put(journal, "head", tt_kpi_head_names, batch->head, TT_KPI_HEAD_COUNT, err);
}

/* Drops the entries of the last pass if `revision`, that of the stored head, shows its commit. */
static void drop_recorded(struct queue *queue, uint64_t revision)
{
    if (revision == queue->head_revision) {
        return;
    }
    queue->head_revision = revision;
    if (revision != queue->proposed_revision) {
        queue->foreign_revision = revision;
        return;
    }
    while (queue->first != NULL && queue->first->is_proposed) {
        drop_first(queue);
    }
}

static int record(struct recorder *self, struct kpi_journal *journal, struct queue *queue,
                  struct tt_str ns, struct tt_err *err)
{
    struct tt_pass *pass = journal->pass;
    TT_AUTO(tt_arena) scratch = tt_arena_new(16 << 10, TT_PASS_ARENA_MAX);
    struct batch batch = {
        .journal = journal, .queue = queue, .scratch = scratch, .objects = self->objects};
    tt_kpi_fields_read(tt_kpi_parse(scratch, tt_kpi_row(pass->version, journal->prefix, "head")),
                       tt_kpi_head_names, batch.head, TT_KPI_HEAD_COUNT);
    drop_recorded(queue, (uint64_t)batch.head[TT_KPI_HEAD_REVISION]);
    if (queue->sweep_ms != 0 && queue->sweep_ms <= pass->now_ms) {
        sweep(&batch, ns);
    }
    const struct entry *rest = advance_all(&batch);
    int r = write_batch(&batch, err);
    if (r != TT_OK) {
        tt_pass_truncate(pass, 0); /* the engine would commit a part of a full pass */
        return r;
    }
    while (pass->write_count == 0 && queue->first != rest) {
        drop_first(queue);
    }
    if (queue->first != NULL) {
        tt_pass_requeue_after(pass, rest != NULL ? 1 : TT_KPI_BATCH_MS);
    } else if (queue->sweep_ms != 0) {
        tt_pass_requeue_after(pass, tt_u64_max(queue->sweep_ms, pass->now_ms + 1) - pass->now_ms);
    }
    return TT_OK;
}

/* Reconciles the namespace `key`. */
static int reconcile(struct tt_controller *controller, struct tt_pass *pass, struct tt_str key,
                     struct tt_err *err)
{
    struct recorder *self = (struct recorder *)controller;
    struct queue *queue = tt_map_get(self->queues, key);
    KPI_AUTO_JOURNAL struct kpi_journal journal;
    bool exists = kpi_journal_init(&journal, pass, key);
    if (queue == NULL) {
        return TT_OK;
    }
    int r = exists ? record(self, &journal, queue, key, err) : TT_OK;
    if (!exists || (queue->first == NULL && queue->sweep_ms == 0)) {
        (void)tt_map_remove(self->queues, key); /* it exists */
    }
    return r;
}

static void reset(struct tt_controller *controller)
{
    struct recorder *self = (struct recorder *)controller;
    tt_map_free(self->queues);
    self->queues = tt_map_new(NAMESPACES_MAX, queue_free);
}

static void free_controller(struct tt_controller *controller)
{
    tt_map_free(((struct recorder *)controller)->queues);
    tt_free(controller);
}

static const struct tt_controller declaration = {
    .name = "kpi-rollouts",
    .observe = observe,
    .reconcile = reconcile,
    .reset = reset,
    .free = free_controller,
};

struct tt_controller *tt_kpi_rollout_controller_new(void)
{
    struct recorder *self = TT_NEW(struct recorder);
    tt_controller_init(&self->controller, &declaration);
    reset(&self->controller);
    return &self->controller;
}
