/* The declaration of a controller, and the dispatch that interprets it.
 *
 * A controller declares what it reconciles (`resource`, like For() in controller-runtime), which
 * objects it controls (`owns`), which other objects concern it (`watches`) and its `finalizer`. The
 * dispatch filters changes, enqueues keys, loads the object and adds the finalizer. A controller
 * with its own cache or key format implements `observe` or `reconcile` as well.
 *
 * Ownership: a controller belongs to the caller until tt_controller_free. All strings are static.
 * Thread: the engine's loop.
 * Errors: the engine logs a failed reconcile function and retries its key with backoff. */
#ifndef RECONCILER_ENGINE_CONTROLLER_H
#define RECONCILER_ENGINE_CONTROLLER_H

#include "reconciler/engine/pass.h"
#include "store/store.h"

struct tt_index;
struct tt_loop;
struct tt_observer;
struct tt_ownership;
struct tt_poke;

enum { TT_OWNS_MAX = 4, TT_WATCHES_MAX = 6, TT_AWAITED_EFFECTS_MAX = 2 };

/* The resource that a controller reconciles. The key of an object is "<namespace>/<name>", or
 * "<name>" if the resource is cluster-scoped. */
struct tt_primary_resource {
    const char *group;  /* NULL: the core group */
    const char *plural; /* NULL: the controller has no primary resource */
    const char *kind;   /* as in owner references; required with `owns` */
    bool is_cluster_scoped;
    bool is_namespace; /* cluster-scoped, but its key is "<name>/", which charges that namespace */
    /* Returns whether a change enqueues the object. NULL: every change does. */
    bool (*predicate)(const struct tt_change *change, const struct tt_object_ref *ref,
                      struct tt_observer *observer);
};

/* A resource whose changes enqueue the primary object named in the controller owner reference. */
struct tt_owned_resource {
    const char *group; /* NULL: the core group */
    const char *plural;
    /* Indexes the objects for tt_controller_each_owned. A new or relabelled orphan enqueues every
     * primary object of its namespace. At most one entry of a controller sets this. */
    bool adopts;
};

enum tt_enqueue {
    TT_ENQUEUE_KEY = 1,          /* the fixed key `key` */
    TT_ENQUEUE_NAMESPACE,        /* the name of the changed object's namespace */
    TT_ENQUEUE_FIELD,            /* the primary object named by the changed object's `field` */
    TT_ENQUEUE_ALL_IN_NAMESPACE, /* every primary object in the changed object's namespace */
    TT_ENQUEUE_ALL,              /* every primary object */
};

#define TT_ANY_RESOURCE "*"

/* Another resource whose changes enqueue keys. */
struct tt_watched_resource {
    const char *group;  /* NULL: the core group */
    const char *plural; /* TT_ANY_RESOURCE matches every resource of every group */
    enum tt_enqueue enqueue;
    const char *key;   /* for TT_ENQUEUE_KEY */
    const char *field; /* for TT_ENQUEUE_FIELD: a dotted path */
    uint32_t delay_ms; /* batches the changes within this time into one pass */
    /* Returns whether a change enqueues anything. NULL: every change does. */
    bool (*predicate)(const struct tt_change *change, const struct tt_object_ref *ref,
                      struct tt_observer *observer);
};

/* A controller with state embeds this struct. The state may cache observations but never
 * decisions, which are read back from the store. */
struct tt_controller {
    const char *name;      /* for logs and metrics; also stored in effect rows */
    const char *component; /* the source of its Events; NULL: "tutti-server" */

    /* Sources of keys. A change is offered to `resource`, `observe`, `owns` and `watches`, in this
     * order. Each is optional. An array ends at the first entry without a plural. */
    struct tt_primary_resource resource;
    struct tt_owned_resource owns[TT_OWNS_MAX];
    struct tt_watched_resource watches[TT_WATCHES_MAX];
    const char *always_key; /* enqueued whenever the engine lists all objects */
    /* Receives every change of every object and enqueues keys with tt_observe_add. Either
     * change->item or change->prev may be NULL. */
    void (*observe)(struct tt_controller *self, const struct tt_change *change,
                    const struct tt_object_ref *ref, struct tt_observer *observer);
    /* Receives the uid of an object whose effect row (effect.h) was written. */
    void (*observe_effect)(struct tt_controller *self, struct tt_str uid,
                           struct tt_observer *observer);
    /* Enqueues keys for input that is not an object, such as streams. The engine calls it after it
     * has observed the changes up to `version`, and after the `wake` of `attach` is fired. */
    void (*poll)(struct tt_controller *self, struct tt_version *version,
                 struct tt_observer *observer);
    /* Receives the engine's loop when that starts, and NULL for both when it stops. Only the
     * delivery of events sets it, because an effect for each event is too slow (ADR 0453). */
    void (*attach)(struct tt_controller *self, struct tt_loop *loop, struct tt_poke *wake);

    /* Exactly one of these two is set. It adds the required writes to the pass, does no I/O and
     * changes nothing else but `self`. reconcile_object receives the loaded primary object. */
    int (*reconcile_object)(struct tt_controller *self, struct tt_pass *pass,
                            const struct tt_view *view, struct tt_err *err);
    int (*reconcile)(struct tt_controller *self, struct tt_pass *pass, struct tt_str key,
                     struct tt_err *err);

    /* Options of reconcile_object. By default it is called only for an object that exists and is
     * not being deleted. */
    bool reconciles_missing;  /* also call it with view->item NULL */
    bool reconciles_deleting; /* implied by `finalizer` */
    /* Added in a pass of its own before reconcile_object sees the object, unless the object is
     * being deleted. The controller calls tt_pass_remove_finalizer after its cleanup. */
    const char *finalizer;
    /* Names of effects. While one of them is open, a finalizer that a user removed is not added
     * again; the end of the effect enqueues the object. */
    const char *finalizer_awaits[TT_AWAITED_EFFECTS_MAX];

    /* Delays passes until the registry has every kind defined in the observed version. A
     * controller that handles arbitrary kinds would otherwise overlook objects. */
    bool needs_all_kinds;
    /* Set by the engine before `reset`: a Quarantine keeps some objects from being observed. */
    bool has_hidden_objects;
    /* Returns whether it must observe a change although a Quarantine hides the namespace, because
     * its decisions for other namespaces depend on the object. NULL: it observes none. */
    bool (*needs_change)(const struct tt_change *change, const struct tt_object_ref *ref,
                         struct tt_observer *observer);
    /* Exempts its writes from admission webhooks. Set it for a controller that an unavailable
     * webhook needs in order to recover. */
    bool skips_webhooks;
    /* Suspends all its passes while the cluster is paused after a restore. Set it if a pass starts
     * external work, so that the pass sees the corrections that an operator makes meanwhile. */
    bool is_pausable;
    uint16_t runs_max; /* commits in flight; 0: 16 */
    /* Exempts its keys without a namespace from the CPU share (ADR 0498). Set it only if a delay of
     * those passes would endanger the cluster. */
    bool is_cpu_exempt;
    /* Limits its write rate separately from that of the namespace's other controllers, so that
     * neither delays the other. Set it if changes in other namespaces can cause its writes. */
    bool has_own_write_rate;

    /* Clears the controller's own cache before the engine lists all objects. NULL: no cache. */
    void (*reset)(struct tt_controller *self);
    void (*free)(struct tt_controller *self); /* NULL: tt_free(self) */

    /* Private to the dispatch; NULL unless `owns` or `watches` needs them. */
    struct tt_index *primary_keys;
    struct tt_ownership *ownership;
    uint64_t ignored; /* private; the complement of a Bloom filter of the declared plurals */
};

/* Creates a controller without state of its own from a declaration, which is copied. */
struct tt_controller *tt_controller_new(const struct tt_controller *declaration);
/* Initializes an embedded controller with a copy of `declaration`. Does not call its `reset`. */
void tt_controller_init(struct tt_controller *controller, const struct tt_controller *declaration);
void tt_controller_free(struct tt_controller *controller); /* accepts NULL */

/* ---- The dispatch, called by the engine and by test harnesses ---- */

/* Reports whether the controller keeps a cache built from store changes: it has a `reset` callback,
 * adopts objects or has a TT_ENQUEUE_ALL or TT_ENQUEUE_ALL_IN_NAMESPACE watch. Such a controller
 * must not run while the engine is still listing all objects. */
bool tt_controller_has_cache(const struct tt_controller *controller);
/* Empties the controller's indexes of primary and owned objects, then calls its `reset`, if any. */
void tt_controller_reset(struct tt_controller *controller);
/* Offers one object change to the controller, which updates its indexes and enqueues the keys that
 * its declaration selects. */
void tt_controller_observe(struct tt_controller *controller, const struct tt_change *change,
                           const struct tt_object_ref *ref, struct tt_observer *observer);
/* Returns the CPU account (base/cpu_share.h) of the key's namespace. Keys without a namespace share
 * an account of the controller, or are exempt if it is NULL or sets is_cpu_exempt. */
uint64_t tt_controller_account(const struct tt_controller *controller, struct tt_str key);
/* Builds the reference of the key's primary object. Returns false if no object has this key. */
bool tt_controller_find_primary(const struct tt_controller *controller, struct tt_str key,
                                struct tt_object_ref *ret_ref);
/* Sets pass->ns from `key` and runs the controller's reconcile function. For reconcile_object,
 * first loads the object and returns TT_OK without the call if the key is malformed or, by default,
 * if the object is missing or being deleted. If an object that is not being deleted lacks the
 * controller's finalizer, only adds that, once no effect in finalizer_awaits is open. */
int tt_controller_reconcile(struct tt_controller *controller, struct tt_pass *pass,
                            struct tt_str key, struct tt_err *err) TT_MUST_USE;

/* ---- Helpers for controllers ---- */

/* Calls each(ctx, view), in no order, for the objects that `owner` controls and for the orphans in
 * its namespace, of the resource that the controller declares with `adopts`. Each view is valid
 * only until the next tt_pass_peek or call of `each`. A non-zero result ends the scan and is
 * returned. */
int tt_controller_each_owned(const struct tt_controller *controller, struct tt_pass *pass,
                             const struct tt_view *owner,
                             int (*each)(void *ctx, const struct tt_view *view, struct tt_err *err),
                             void *ctx, struct tt_err *err) TT_MUST_USE;
/* Adds a finalizer to `object`, the edited copy of `view`, and adds the update of the object
 * (without its status) to the pass. */
int tt_pass_add_finalizer(struct tt_pass *pass, const struct tt_view *view,
                          struct tt_object *object, const char *finalizer,
                          struct tt_err *err) TT_MUST_USE;
/* Removes a finalizer from `object`, the edited copy of `view`, and adds the update to the pass.
 * Removing the last finalizer of an object that is being deleted deletes the object. */
int tt_pass_remove_finalizer(struct tt_pass *pass, const struct tt_view *view,
                             struct tt_object *object, const char *finalizer,
                             struct tt_err *err) TT_MUST_USE;

/* ---- Common predicates ---- */

/* Filters watched changes: returns true for a creation or update, and false for a deletion. */
bool tt_predicate_exists(const struct tt_change *change, const struct tt_object_ref *ref,
                         struct tt_observer *observer);
/* Filters watched changes: returns true only for a creation. Every object counts as created when
 * the engine lists all objects. */
bool tt_predicate_created(const struct tt_change *change, const struct tt_object_ref *ref,
                          struct tt_observer *observer);
/* Filters watched changes: returns true for a creation, a change of metadata.generation or an
 * update that cannot be read. Returns false for other updates, such as of status, and deletions. */
bool tt_predicate_generation_changed(const struct tt_change *change,
                                     const struct tt_object_ref *ref, struct tt_observer *observer);
/* Filters out every watched change by returning false. It is for a controller whose `observe`
 * callback enqueues the objects itself. */
bool tt_predicate_never(const struct tt_change *change, const struct tt_object_ref *ref,
                        struct tt_observer *observer);

#endif
