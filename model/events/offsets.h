/* Translates between the stored offsets of events and the public offsets that clients see.
 * Stored offsets are consecutive, so a restore or a recovery reuses them. Each therefore starts an
 * epoch, in which a public offset is the stored one plus the epoch's base (ADR 0647).
 *
 * Ownership: borrows.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_EVENTS_OFFSETS_H
#define MODEL_EVENTS_OFFSETS_H

#include "store/stream.h"

/* Holds the JSON array [START, BASE, START, BASE, ...], newest epoch first. An epoch has the events
 * that were appended at or after START, a time of the store's clock in milliseconds. */
#define TT_OFFSET_EPOCHS_KEY "t/cluster/offset-epochs"

/* Returns the value of TT_OFFSET_EPOCHS_KEY with another epoch. The caller frees it. */
char *tt_offset_add_epoch(const struct tt_version *version, uint64_t start_ms, uint64_t base);
/* Returns the public offset of an event, which never changes. */
uint64_t tt_offset_of_record(const struct tt_version *version,
                             const struct tt_stream_record *record);
/* Returns a stored offset as a position in the current epoch. Positions are consecutive even if the
 * events are from several epochs, so clients can subtract them. */
uint64_t tt_offset_to_position(const struct tt_version *version, uint64_t stored);
/* Returns the stored offset for a public offset or a position in `stream`. For a lost event,
 * returns that of the first event after the loss. */
uint64_t tt_offset_to_stored(const struct tt_version *version, struct tt_str stream,
                             uint64_t offset);

#endif
