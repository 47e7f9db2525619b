/* Finds the streams that have changed between two versions. Streams leave no history, so this walks
 * the nodes that the copy-on-write tree has created since. Unchanged streams cost nothing.
 *
 * Ownership: names borrow from the version. A mark holds no reference.
 * Thread: any.
 * Errors: none. */
#ifndef STORE_STREAMS_CHANGES_H
#define STORE_STREAMS_CHANGES_H

#include "store/stream.h"

/* Calls each(ctx, name) for the streams of `version` that were appended to or trimmed after the
 * version for which this function returned `mark`, and returns the mark of `version`. Start with 0,
 * also after the store has loaded a snapshot. A mark is local to this server. Streams that were
 * removed are not reported. */
uint64_t tt_stream_each_changed(const struct tt_version *version, uint64_t mark,
                                void (*each)(void *ctx, struct tt_str name), void *ctx);

#endif
