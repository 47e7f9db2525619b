/* Turns a change in the store's history into the event of an ObjectSource.
 *
 * Ownership: borrows its arguments.
 * Thread: the engine's loop.
 * Errors: as documented. */
#ifndef RECONCILER_EVENTS_OBJECT_EVENT_H
#define RECONCILER_EVENTS_OBJECT_EVENT_H

#include "model/events/object_source.h"
#include "reconciler/engine/pass.h"

/* The events that one pass publishes for an ObjectSource. */
struct object_batch {
    struct tt_pass *pass;
    const struct tt_view *source;
    struct tt_object_selection selection;
    struct tt_str publisher;
    struct tt_arena *scratch; /* reset for each event */
    struct tt_buf records;
    int64_t count;
};
/* Adds the event for a change of an object of the watched kind, unless the selectors exclude it. If
 * the event is too large, omits the old object and then all but the object's identity. An event of
 * an encrypted kind has only the identity. */
int object_batch_add(struct object_batch *batch, const struct tt_change *change,
                     struct tt_err *err) TT_MUST_USE;
/* Adds a "gap" event to batch->records, which reports that the changes after the store revision
 * `from`, up to the revision `to`, are unknown. */
int object_batch_add_gap(struct object_batch *batch, uint64_t from, uint64_t to,
                         struct tt_err *err) TT_MUST_USE;

#endif
