/* Counts finished executions for the KPIs.
 *
 * Observing keeps a sample of each execution that finishes. One pass for the whole cluster adds the
 * samples to their days, and stores for each namespace the revision up to which it has counted. A
 * sample is dropped once that revision covers it, so a failed commit loses nothing.
 *
 * A new leader counts the listed executions that changed after that revision and also finished
 * after the last one counted, because a finished execution can still be edited. It misses those
 * that were deleted before the previous leader had counted them. */
#include "reconciler/kpi/kpi.h"

#include "base/intmath.h"
#include "base/map.h"
#include "reconciler/engine/engine.h"
#include "reconciler/engine/observer.h"
#include "reconciler/kpi/journal.h"

#define KEY "count"
#define ROW "workflows"
enum { NAMESPACES_MAX = 1 << 20, SAMPLES_MAX = 1 << 20 /* per namespace */ };

enum { MARK_REVISION, MARK_END_MS, MARK_COUNT };
static const char *const MARK_NAMES[MARK_COUNT] = {"revision", "completionTime"};

struct sample {
    uint64_t revision, end_ms;
    int64_t duration_ms; /* negative: unknown */
    bool has_succeeded;
    bool may_be_edited; /* `revision` may be later than the write that finished it */
};

struct batch {
    int64_t mark[MARK_COUNT]; /* as last read from the store */
    struct sample *samples;   /* owned */
    size_t count, capacity;
};

struct counter {
    struct tt_controller controller;
    struct tt_map *batches; /* namespace → owned struct batch */
};

static void batch_free(void *value)
{
    struct batch *batch = value;
    tt_free(batch->samples);
    tt_free(batch);
}

static void read_mark(struct batch *batch, const struct tt_version *version, struct tt_str ns)
{
    char prefix[TT_KPI_PREFIX_SIZE];
    TT_AUTO(tt_arena) arena = tt_arena_new(4 << 10, 64 << 10);
    const struct tt_item *item =
        tt_kpi_prefix(version, ns, prefix) ? tt_kpi_row(version, prefix, ROW) : NULL;
    tt_kpi_fields_read(tt_kpi_parse(arena, item), MARK_NAMES, batch->mark, MARK_COUNT);
}

static bool is_counted(const struct batch *batch, const struct sample *sample)
{
    return sample->revision <= (uint64_t)batch->mark[MARK_REVISION] ||
           (sample->may_be_edited && sample->end_ms <= (uint64_t)batch->mark[MARK_END_MS]);
}

/* ---- Observing ---- */

/* Reads the execution that `change` finished. Returns false if there is none, or it was aborted or
 * is a test of an inline definition. */
static bool read_sample(const struct tt_change *change, struct tt_observer *observer,
                        struct sample *ret_sample)
{
    struct tt_view view;
    if (!tt_observe_view(observer, change->item, &view)) {
        return false;
    }
    yyjson_val *status = yyjson_obj_get(view.root, "status");
    struct tt_str end = tt_json_str_of(yyjson_obj_get(status, "completionTime"));
    if (end.len == 0 || !tt_time_parse(end, &ret_sample->end_ms) ||
        tt_str_eq(end, tt_observe_text(observer, change->prev, TT_STR("status"),
                                       TT_STR("completionTime")))) {
        return false;
    }
    struct tt_str phase = tt_json_get_str(status, "phase");
    struct tt_str redrive = tt_json_get_str(status, "redriveTime");
    uint64_t start_ms;
    bool has_start =
        tt_time_parse(redrive.len > 0 ? redrive : tt_json_get_str(status, "startTime"), &start_ms);
    ret_sample->revision = change->revision;
    ret_sample->duration_ms = has_start ? (int64_t)ret_sample->end_ms - (int64_t)start_ms : -1;
    ret_sample->has_succeeded = tt_str_eq_c(phase, "Succeeded");
    ret_sample->may_be_edited =
        change->prev == NULL && change->item->create_revision != change->item->mod_revision;
    return !tt_str_eq_c(phase, "Aborted") && tt_json_get(view.root, "spec.definition") == NULL;
}

static void observe(struct tt_controller *controller, const struct tt_change *change,
                    const struct tt_object_ref *ref, struct tt_observer *observer)
{
    struct counter *self = (struct counter *)controller;
    struct sample sample;
    if (!tt_str_eq(ref->resource, TT_STR("executions")) ||
        !tt_str_eq(ref->group, TT_STR("workflow.tutti.dev")) ||
        !read_sample(change, observer, &sample)) {
        return;
    }
    struct batch *batch = tt_map_get(self->batches, ref->ns);
    if (batch == NULL) {
        batch = TT_NEW(struct batch);
        if (tt_map_set(self->batches, ref->ns, batch, NULL) != TT_OK) {
            batch_free(batch);
            return;
        }
        read_mark(batch, observer->version, ref->ns);
    }
    tt_observe_add(observer, TT_STR(KEY), TT_KPI_BATCH_MS);
    if (is_counted(batch, &sample) || batch->count == SAMPLES_MAX) {
        return;
    }
    if (batch->count == batch->capacity) {
        batch->capacity = tt_size_max(16, 2 * batch->capacity);
        batch->samples = tt_xrealloc(batch->samples, batch->capacity * sizeof sample);
    }
    batch->samples[batch->count++] = sample;
}

/* ---- Reconciling ---- */

/* Drops the samples that are counted, too old for the journal, or of an earlier namespace. */
static void drop_counted(struct batch *batch, const struct kpi_journal *journal)
{
    size_t kept = 0;
    for (size_t i = 0; i < batch->count; i++) {
        const struct sample *sample = &batch->samples[i];
        if (!is_counted(batch, sample) && sample->revision > journal->created_revision &&
            sample->end_ms >= kpi_journal_clamp(journal, 0)) {
            batch->samples[kept++] = *sample;
        }
    }
    batch->count = kept;
}

static int count_batch(struct tt_pass *pass, struct tt_str ns, struct batch *batch,
                       struct tt_err *err)
{
    KPI_AUTO_JOURNAL struct kpi_journal journal;
    if (!kpi_journal_init(&journal, pass, ns)) {
        batch->count = 0;
    }
    read_mark(batch, pass->version, ns);
    drop_counted(batch, &journal);
    if (batch->count == 0) {
        return TT_OK;
    }
    int64_t mark[MARK_COUNT] = {(int64_t)tt_version_revision(pass->version), 0};
    for (size_t i = 0; i < batch->count; i++) {
        const struct sample *sample = &batch->samples[i];
        struct tt_kpi_day *day = kpi_journal_day(&journal, sample->end_ms);
        day->counters[TT_KPI_EXECUTIONS]++;
        day->counters[TT_KPI_SUCCEEDED] += sample->has_succeeded;
        if (sample->has_succeeded && sample->duration_ms >= 0) {
            tt_kpi_histogram_observe(&day->durations[TT_KPI_EXECUTION_TIMES],
                                     (uint64_t)sample->duration_ms);
        }
        mark[MARK_END_MS] = (int64_t)tt_u64_max((uint64_t)mark[MARK_END_MS], sample->end_ms);
    }
    size_t write_count = pass->write_count;
    int r = kpi_journal_put(&journal, ROW, MARK_NAMES, mark, MARK_COUNT, err);
    if (r == TT_OK) {
        r = kpi_journal_write(&journal, err);
    }
    if (r != TT_OK) {
        tt_pass_truncate(pass, write_count);
    }
    return r;
}

static int reconcile(struct tt_controller *controller, struct tt_pass *pass, struct tt_str key,
                     struct tt_err *err)
{
    (void)key;
    struct counter *self = (struct counter *)controller;
    struct tt_str ns;
    void *value;
    for (size_t cursor = 0; tt_map_next(self->batches, &cursor, &ns, &value);) {
        struct batch *batch = value;
        int r = count_batch(pass, ns, batch, err);
        if (r != TT_OK) {
            return r;
        }
        if (batch->count == 0) {
            (void)tt_map_remove(self->batches, ns); /* it exists */
        } else {
            tt_pass_requeue_after(pass, TT_KPI_BATCH_MS);
        }
    }
    return TT_OK;
}

static void reset(struct tt_controller *controller)
{
    struct counter *self = (struct counter *)controller;
    tt_map_free(self->batches);
    self->batches = tt_map_new(NAMESPACES_MAX, batch_free);
}

static void free_controller(struct tt_controller *controller)
{
    tt_map_free(((struct counter *)controller)->batches);
    tt_free(controller);
}

static const struct tt_controller declaration = {
    .name = "kpi-workflows",
    .observe = observe,
    .reconcile = reconcile,
    .reset = reset,
    .free = free_controller,
};

struct tt_controller *tt_kpi_workflow_controller_new(void)
{
    struct counter *self = TT_NEW(struct counter);
    tt_controller_init(&self->controller, &declaration);
    reset(&self->controller);
    return &self->controller;
}
