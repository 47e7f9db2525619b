/* The server's Event recorder. It writes the Events of passes to the store in delayed batches,
 * through the ordinary proposal path.
 *
 * One commit is in flight at a time. Events in a deleted or terminating namespace are dropped.
 * Callers never wait: Events that exceed the limits or cannot be committed are dropped and counted.
 *
 * Ownership: borrows everything in the config until it is freed.
 * Thread: the loop's; any thread may call tt_recorder_stats.
 * Errors: none. */
#ifndef RECONCILER_ENGINE_RECORDER_H
#define RECONCILER_ENGINE_RECORDER_H

#include "base/clock.h"
#include "base/loop.h"
#include "model/kinds/core/event_aggregator.h"
#include "model/schema/registry.h"
#include "store/proposer.h"
#include "store/store.h"

struct tt_pass;
struct tt_recorder;
struct tt_recorder_config {
    struct tt_loop *loop;         /* borrowed, like all pointers here */
    struct tt_store *store;       /* source of namespaces and existing Events */
    struct tt_proposer *proposer; /* commits the batches */
    struct tt_registry *registry; /* read again for each batch */
    const struct tt_clock *clock;
    struct tt_str actor; /* SPIFFE identity that commits; borrowed */
    uint64_t seed;       /* for Event names */
};
struct tt_recorder *tt_recorder_new(const struct tt_recorder_config *config);
/* Frees the Event recorder. Call it after its event loop has ended. Accepts NULL. */
void tt_recorder_free(struct tt_recorder *recorder);
/* Initializes the recorder's timer, so that later calls of tt_recorder_record schedule writes to
 * the store. Call it on the event loop. */
void tt_recorder_start(struct tt_recorder *recorder);
/* Closes the recorder's timer without writing the Events that are still pending. Call it on the
 * event loop. */
void tt_recorder_stop(struct tt_recorder *recorder);
/* Copies the Events of a pass and returns without waiting. They are written later in a batch, and
 * only between tt_recorder_start and tt_recorder_stop. */
void tt_recorder_record(struct tt_recorder *recorder, const struct tt_pass *pass);
struct tt_event_stats tt_recorder_stats(const struct tt_recorder *recorder);
/* Adds the creation of an Event to the pass or, if it exists, the update of its count and
 * lastTimestamp. Adds nothing and sets *ret_is_added to false if its namespace is missing or
 * terminating. Exported so that tests can call it without a loop. */
int tt_recorder_add_write(struct tt_pass *pass, const struct tt_event_aggregator *aggregator,
                          const struct tt_event *event, bool *ret_is_added,
                          struct tt_err *err) TT_MUST_USE;

#endif
