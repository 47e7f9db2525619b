/* Quarantines keep a controller away from work that crashed a server (docs/ops/quarantine.md).
 *
 * A Quarantine object with a key blocks the passes for that key. One without a key hides its object
 * from the controller's observe path.
 *
 * Ownership: a set owns its entries; a struct tt_crash borrows its strings.
 * Thread: a set belongs to one engine.
 * Errors: an unreadable Quarantine is ignored. */
#ifndef RECONCILER_ENGINE_QUARANTINE_H
#define RECONCILER_ENGINE_QUARANTINE_H

#include "base/crash.h"
#include "reconciler/engine/controller.h"

#define TT_QUARANTINE_GROUP      "infra.tutti.dev"
#define TT_QUARANTINE_PLURAL     "quarantines"
#define TT_QUARANTINE_PREFIX     "o/" TT_QUARANTINE_GROUP "/" TT_QUARANTINE_PLURAL "/"
#define TT_QUARANTINE_PREFIX_END "o/" TT_QUARANTINE_GROUP "/" TT_QUARANTINE_PLURAL "0"

/* Connects the engines to the component that records their crashes. */
struct tt_crash_guard {
    struct tt_crash_handler handler;
    /* A crash of this server's previous process that is not in the store yet, or NULL. The engines
     * treat it as a Quarantine. */
    _Atomic(const struct tt_crash_site *) unrecorded;
};

struct tt_crash {
    struct tt_crash_site site;
    const struct tt_controller *controller; /* the one named by `site`; NULL: not running here */
    const char *server;
    const char *signal;
    bool is_past; /* a previous process crashed, so the object may have been changed since */
};
/* Adds the creation of the Quarantine for `crash` to the pass, unless it exists. */
int tt_quarantine_create(struct tt_pass *pass, const struct tt_crash *crash,
                         struct tt_err *err) TT_MUST_USE;
/* Creates the controller that reports each Quarantine in a warning Event. It deletes the Quarantine
 * when the quarantined object is created, deleted or recreated, or its spec changes. */
struct tt_controller *tt_quarantine_controller_new(void);

/* The Quarantines of one controller. A zeroed struct is empty. */
struct tt_quarantine_set {
    struct tt_map *keys;    /* work queue keys; NULL: none */
    struct tt_map *objects; /* store keys; NULL: none */
};
/* Replaces the set with the Quarantines of `controller` in `version`, plus `unrecorded`, which may
 * be NULL. Logs each of them. */
void tt_quarantine_set_load(struct tt_quarantine_set *set, const struct tt_controller *controller,
                            struct tt_version *version, const struct tt_crash_site *unrecorded);
void tt_quarantine_set_fini(struct tt_quarantine_set *set);
/* Reports whether `controller` must not reconcile `key`: the key is quarantined, or the controller
 * sets needs_all_objects and any object is hidden from it. */
bool tt_quarantine_blocks(const struct tt_quarantine_set *set,
                          const struct tt_controller *controller, struct tt_str key);
/* Reports whether the controller must not observe the object with this store key. */
bool tt_quarantine_hides(const struct tt_quarantine_set *set, struct tt_str object);

#endif
