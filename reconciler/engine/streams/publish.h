/* Publishes events from a reconcile pass. They commit with the pass's other writes or not at all,
 * and tt_pass_truncate discards them too.
 *
 * Ownership: arguments are copied into the pass.
 * Thread: the engine's loop.
 * Errors: a failure adds no write. */
#ifndef RECONCILER_ENGINE_STREAMS_PUBLISH_H
#define RECONCILER_ENGINE_STREAMS_PUBLISH_H

#include "model/events/topic.h"
#include "reconciler/engine/pass.h"

/* Adds the append of `records` (tt_event_encode) to a Topic (tt_topic_find), and makes the commit
 * conditional on the Topic. The caller must have authorized it. Returns TT_EUNAVAILABLE if the
 * Topic is full, TT_EBUSY if the pass is full, and other errors as tt_topic_plan_append does. */
int tt_pass_publish(struct tt_pass *pass, const struct tt_topic *topic, struct tt_str records,
                    struct tt_err *err) TT_MUST_USE;
/* Adds a write that removes the stream's batches whose records all precede `offset`, oldest first
 * and at most TT_STREAM_TRIM_BATCHES_MAX. Returns TT_EBUSY if the pass is full. */
int tt_pass_trim(struct tt_pass *pass, struct tt_str stream, uint64_t offset,
                 struct tt_err *err) TT_MUST_USE;

#endif
