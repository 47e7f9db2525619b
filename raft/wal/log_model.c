/* The semantics of the log's records.
 * Happy path: an entry extends the log, a truncation drops its end, a local snapshot drops its
 * beginning and an installed snapshot drops everything.
 * Failure modes: a record that contradicts the state (a gap, a decreasing term, a truncation into a
 * snapshot) is a bug when writing and corruption when reading. Both callers receive the reason. */
#include "raft/wal/log_model.h"

#include "base/intmath.h"

enum { LOG_LOCATIONS_MIN = 256 };

void log_model_fini(struct log_model *model)
{
    tt_free(model->locations);
    memset(model, 0, sizeof *model);
}

static void locations_reset(struct log_model *model, uint64_t first)
{
    model->head = 0;
    model->count = 0;
    model->locations_first = first;
}

void log_model_begin(struct log_model *model, const struct log_state *base)
{
    model->state = *base;
    locations_reset(model, base->last_index + 1);
}

static void locations_push(struct log_model *model, const struct log_location *location)
{
    if (model->head + model->count == model->capacity) {
        if (model->head > model->capacity / 2) {
            TT_ASSERT(model->locations != NULL);
            memmove(model->locations, model->locations + model->head,
                    model->count * sizeof *location);
            model->head = 0;
        } else {
            size_t bytes = 0;
            size_t capacity = tt_size_max(LOG_LOCATIONS_MIN, model->capacity * 2);
            TT_ASSERT(tt_size_mul(capacity, sizeof *location, &bytes));
            model->locations = tt_xrealloc(model->locations, bytes);
            model->capacity = capacity;
        }
    }
    TT_ASSERT(model->locations != NULL && model->head + model->count < model->capacity);
    model->locations[model->head + model->count++] = *location;
}

static void locations_truncate(struct log_model *model, uint64_t from)
{
    if (from <= model->locations_first) {
        locations_reset(model, from);
    } else if (from - model->locations_first < model->count) {
        model->count = (size_t)(from - model->locations_first);
    }
}

static void locations_trim(struct log_model *model, uint64_t first)
{
    if (first <= model->locations_first) {
        return;
    }
    uint64_t drop = first - model->locations_first;
    if (drop >= model->count) {
        locations_reset(model, first);
        return;
    }
    model->head += (size_t)drop;
    model->count -= (size_t)drop;
    model->locations_first = first;
}

struct log_location *log_model_locate(const struct log_model *model, uint64_t index)
{
    if (index < model->locations_first || index - model->locations_first >= model->count) {
        return NULL;
    }
    return &model->locations[model->head + (size_t)(index - model->locations_first)];
}

bool log_model_complete(const struct log_model *model)
{
    return model->locations_first <= model->state.first_index;
}

static const char *apply_entry(struct log_model *model, const struct log_record *record,
                               uint64_t address)
{
    if (record->a != model->state.last_index + 1) {
        return "an entry does not follow the previous one";
    }
    const struct log_location *last = log_model_locate(model, model->state.last_index);
    if (record->b == 0 || (last && record->b < last->term)) {
        return "an entry's term is below the previous entry's";
    }
    struct log_location location = {
        .position = address, .term = record->b, .size = record->size, .type = record->type};
    locations_push(model, &location);
    model->state.last_index = record->a;
    return NULL;
}

static const char *apply_hard_state(struct log_model *model, const struct log_record *record)
{
    if (record->a < model->state.term) {
        return "the term went backwards";
    }
    model->state.term = record->a;
    model->state.voted_for = record->b;
    return NULL;
}

static const char *apply_truncate(struct log_model *model, const struct log_record *record)
{
    struct log_state *state = &model->state;
    if (record->a > state->last_index || record->a < state->first_index ||
        record->a <= state->snapshot.index) {
        return "a truncation is outside the retained entries";
    }
    locations_truncate(model, record->a);
    state->last_index = record->a - 1;
    return NULL;
}

static const char *apply_snapshot(struct log_model *model, const struct log_record *record,
                                  const uint8_t *bytes)
{
    struct log_state *state = &model->state;
    bool install = record->type == 1;
    if (record->size < 8 || record->size > 8 + TT_WAL_SNAPSHOT_HANDLE_SIZE_MAX ||
        record->type > 1) {
        return "a snapshot record is malformed";
    }
    uint64_t keep_from = tt_le64_get(bytes);
    if (record->a == 0 || record->a < state->snapshot.index || keep_from > record->a + 1) {
        return "a snapshot is older than the previous one";
    }
    if (!install && (record->a > state->last_index || keep_from == 0)) {
        return "a snapshot is ahead of the log";
    }
    state->snapshot = (struct tt_wal_snapshot){
        .index = record->a, .term = record->b, .handle_size = record->size - 8};
    memcpy(state->snapshot.handle, bytes + 8, record->size - 8);
    if (install) {
        state->last_index = record->a;
        state->first_index = record->a + 1;
        locations_reset(model, record->a + 1);
    } else {
        state->first_index = tt_u64_max(state->first_index, keep_from);
        locations_trim(model, state->first_index);
    }
    return NULL;
}

const char *log_model_apply(struct log_model *model, const struct log_record *record,
                            const uint8_t *bytes, uint64_t address)
{
    switch ((enum log_kind)record->kind) {
    case LOG_KIND_ENTRY:
        return apply_entry(model, record, address);
    case LOG_KIND_HARD_STATE:
        return apply_hard_state(model, record);
    case LOG_KIND_TRUNCATE:
        return apply_truncate(model, record);
    case LOG_KIND_SNAPSHOT:
        return apply_snapshot(model, record, bytes);
    case LOG_KIND_SEGMENT:
        break;
    }
    return "a record of this kind is not allowed here";
}
