/* Epochs are delimited by time, so that one row covers all streams, including the stream of a Topic
 * that the backup lacks. Before the first epoch, public and stored offsets are equal. */
#include "model/events/offsets.h"

#include <inttypes.h>

#include "base/intmath.h"

struct epoch {
    uint64_t start_ms, base;
};

/* Returns the elements of the stored array, or "". */
static struct tt_str get_epochs(const struct tt_version *version)
{
    const struct tt_item *row = tt_version_get(version, TT_STR(TT_OFFSET_EPOCHS_KEY));
    return row != NULL && row->value.bytes.len > 2
               ? tt_str(row->value.bytes.ptr + 1, row->value.bytes.len - 2)
               : TT_STR("");
}

/* Removes the newest epoch from *epochs. Returns zeros if there is none. */
static struct epoch take_epoch(struct tt_str *epochs)
{
    struct tt_str start, base;
    struct epoch epoch = {0};
    return tt_str_cut(epochs, ',', &start) && tt_str_to_u64(start, &epoch.start_ms) &&
                   tt_str_cut(epochs, ',', &base) && tt_str_to_u64(base, &epoch.base)
               ? epoch
               : (struct epoch){0};
}

static uint64_t base_at(const struct tt_version *version, uint64_t time_ms)
{
    struct tt_str epochs = get_epochs(version);
    struct epoch epoch = take_epoch(&epochs);
    while (time_ms < epoch.start_ms) {
        epoch = take_epoch(&epochs);
    }
    return epoch.base;
}

char *tt_offset_add_epoch(const struct tt_version *version, uint64_t start_ms, uint64_t base)
{
    struct tt_str older = get_epochs(version);
    return tt_xasprintf("[%" PRIu64 ",%" PRIu64 "%s%.*s]", start_ms, base, older.len > 0 ? "," : "",
                        TT_STR_ARG(older));
}

uint64_t tt_offset_of_record(const struct tt_version *version,
                             const struct tt_stream_record *record)
{
    return base_at(version, record->time_ms) + record->offset;
}

uint64_t tt_offset_to_position(const struct tt_version *version, uint64_t stored)
{
    return base_at(version, UINT64_MAX) + stored;
}

uint64_t tt_offset_to_stored(const struct tt_version *version, struct tt_str stream,
                             uint64_t offset)
{
    struct tt_str epochs = get_epochs(version);
    struct epoch epoch = take_epoch(&epochs);
    uint64_t end = UINT64_MAX;
    for (; offset < epoch.base; epoch = take_epoch(&epochs)) {
        end = tt_stream_find_time(version, stream, epoch.start_ms);
    }
    return tt_u64_min(offset - epoch.base, end);
}
