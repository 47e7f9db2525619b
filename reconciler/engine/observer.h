/* The context of an observe call: the controller's queue and the parsed change. Internal to the
 * engine and its tests.
 *
 * Ownership: borrows the queue and the change cache.
 * Thread: the engine's loop.
 * Errors: a full queue sets `overflow`, and the engine later lists everything again. */
#ifndef RECONCILER_ENGINE_OBSERVER_H
#define RECONCILER_ENGINE_OBSERVER_H

#include "base/mem.h"
#include "reconciler/engine/key_queue.h"
#include "reconciler/engine/pass.h"

/* One side of a change, decrypted and parsed once for all controllers. */
struct tt_cached_item {
    const struct tt_item *item; /* borrowed; NULL: not in use */
    bool is_opened, is_parsed;  /* `text` and `view` were attempted */
    struct tt_str text;         /* "": unreadable */
    struct tt_str metadata;     /* part of `text`; "": not searched yet */
    struct tt_view view;        /* root NULL: unreadable */
};
struct tt_change_cache {
    struct tt_arena *arena;          /* borrowed; reset after each change */
    const struct tt_pass_seal *seal; /* borrowed; NULL: encrypted objects are opaque */
    struct tt_cached_item items[2];  /* both sides of the change, in no order */
};
/* Discards the cached text and views of the observed change and resets the cache's arena, which
 * wipes decrypted text. Call it after all controllers have observed the change. */
void tt_change_cache_clear(struct tt_change_cache *cache);

struct tt_observer {
    struct tt_key_queue *queue;           /* of the observing controller */
    struct tt_change_cache *change_cache; /* of the current change */
    struct tt_version *version;   /* borrowed; contains the change and possibly later ones */
    uint64_t now_ms;              /* monotonic */
    uint64_t wall_ms;             /* Unix time at now_ms */
    struct tt_key_queue *fanouts; /* see fanout.h; NULL: they run immediately */
    struct tt_str ns;             /* of the changed object; a poll sets it for a fan-out */
    bool overflow;                /* the queue rejected a key */
};

#endif
