/* Enqueues all keys of an index term for one change (ADR 0418).
 *
 * A tenant chooses both the number of keys and the rate of changes. A large fan-out is therefore
 * queued and deduplicated like a key, and runs on the CPU account of the change's namespace.
 *
 * Ownership: a queued fan-out borrows the index and the controller's queue. A controller may free
 * the index only in its `reset`, before which the engine drops all queued fan-outs.
 * Thread: the engine's loop.
 * Errors: a full queue sets the observer's `overflow`. */
#ifndef RECONCILER_ENGINE_FANOUT_FANOUT_H
#define RECONCILER_ENGINE_FANOUT_FANOUT_H

#include "base/str.h"

struct tt_index;
struct tt_observer;

/* Calls each(observer, key) for every key that `index` lists under `term`: immediately for up to 8
 * keys, and otherwise normally later from the engine's queue. `each` receives a temporary observer
 * and may only enqueue keys, which become due `delay_ms` later than it requests. */
void tt_observe_each(struct tt_observer *observer, const struct tt_index *index, struct tt_str term,
                     void (*each)(void *observer, struct tt_str key), uint64_t delay_ms);
/* Enqueues "<ns>/", the key of a pass over a whole namespace, which is charged to it. */
void tt_observe_namespace(struct tt_observer *observer, struct tt_str ns, uint64_t delay_ms);
/* Runs the fan-out that tt_observe_each queued as `key`. Returns false if a queue overflowed.
 * Attributes a crash to the whole controller that queued it, at the store's `revision`. */
bool tt_fanout_run(struct tt_str key, uint64_t revision, uint64_t now_ms, uint64_t wall_ms);

#endif
