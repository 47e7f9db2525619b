/* Aggregates the status that sites report in Deliveries into a Placement's status.
 *
 * Ownership: messages are allocated in the given arena.
 * Thread: the reconciling thread.
 * Errors: a message that does not fit is omitted; writing the status fails like any write of a
 * pass. */
#ifndef RECONCILER_SITES_TALLY_H
#define RECONCILER_SITES_TALLY_H

#include "reconciler/engine/condition.h"
#include "reconciler/sites/settled.h"
#include "reconciler/sites/unreachable.h"

/* The aggregate for one Placement. Each message is in the arena, or NULL if it does not apply. */
struct tally {
    int64_t sites, objects, applied, replicas, ready; /* as in the status */
    int64_t withheld;                                 /* as in the status */
    size_t wave;                       /* the first unsettled wave; later ones wait */
    const char *failure;               /* why the namespace is blocked */
    const char *paused;                /* which permission its identity lacks */
    const char *blocked;               /* an update that another, paused Placement withholds */
    const char *missing;               /* the first required dependency that the hub lacks */
    const char *rejection;             /* the first object that a site rejected */
    const char *lagging;               /* an object that is not up to date yet */
    size_t lagging_order;              /* its position in the rollout */
    const char *halted;                /* a lost site that blocks the rollout */
    const char *unreachable;           /* an unreachable site */
    const char *lost;                  /* a site that has failed over */
    const char *stranded;              /* a lost site without a substitute */
    const char *dynamic;               /* dependencies that are known only at run time */
    const char *unknown;               /* a name in spec.siteNames without a Site */
    bool tolerates_hold;               /* a held withdrawal leaves it Ready */
    bool has_waiting_sites;            /* a change waits for its wave */
    bool has_no_site;                  /* it selects objects, but no site */
    struct tt_str last_heartbeat;      /* of the longest unreachable site; "" if none */
    yyjson_mut_val *unreachable_sites; /* status.unreachableSites; NULL: none */
    yyjson_mut_val *observed;          /* status.observedObjects; NULL: none */
};
/* A binding and its Delivery's status. */
struct tally_report {
    const struct placement_binding *binding; /* borrowed */
    const struct tt_view *delivery;          /* borrowed; item is NULL if it does not exist yet */
    bool is_current;                         /* the Delivery's spec is up to date */
    int64_t replicas;                        /* desired replicas at the site */
};
/* All Sites, sorted by name. */
struct tally_sites {
    const struct tt_view *views; /* borrowed, like all members */
    size_t count;
    const struct unreachable_clock *clock;
    struct tt_arena *arena; /* for messages */
    yyjson_mut_doc *doc;    /* for lists */
};
/* Allocates `count` empty tallies, each of which accumulates the status of one Placement. Returns
 * NULL if the arena is full. */
struct tally *tally_begin(struct tt_arena *arena, size_t count);
/* Adds the reported status of one object at one site to a Placement's totals. Returns SETTLED_SENT
 * if the Delivery is current but the site has not observed it, SETTLED_DONE if the site reports it
 * applied and ready, and otherwise SETTLED_NOT. The first two may be cached (settled.h). */
enum settled_state tally_add(struct tally *tally, struct tt_arena *arena,
                             const struct tally_report *report);
/* Adds a dependency (such as a ConfigMap) at one site to a Placement's totals, using its cached
 * delivery state, which must not be SETTLED_NOT. */
void tally_add_known(struct tally *tally, struct tt_arena *arena,
                     const struct placement_binding *binding, enum settled_state state);
/* Records a dependency for which there is nothing to deliver. Sets tally->missing, which makes the
 * Placement not ready, if the dependency is the first that is required and `is_missing` on the hub.
 * Changes no totals. */
void tally_add_absent(struct tally *tally, struct tt_arena *arena,
                      const struct placement_binding *binding, bool is_missing);
/* Adds an object that cannot be delivered, because its Delivery name belongs to another object. */
void tally_add_collision(struct tally *tally, struct tt_arena *arena,
                         const struct placement_binding *binding);
/* Records a message for a Placement's status that the report's site has failed over, and whether
 * other sites run its workloads. It replaces an earlier message of the same kind and changes no
 * totals. */
void tally_add_lost(struct tally *tally, struct tt_arena *arena, const struct tally_report *report);
/* Records in `tally` the number of sites that the Placement selects, the unreachable ones among
 * them (listing up to 32), and the first name in spec.siteNames that matches no Site. */
int tally_count(struct tally *tally, const struct tally_sites *sites, yyjson_val *placement,
                struct tt_err *err) TT_MUST_USE;
/* Adds the update of the Placement's status, from the totals and messages in `tally`, to the pass.
 * Call tally_count first. If tally->failure is set, the previous object and replica counts are
 * kept. `held` is the message of a change that awaits confirmation, or NULL. */
int tally_update_status(const struct tally *tally, struct tt_pass *pass,
                        const struct tt_view *placement, const char *held,
                        struct tt_err *err) TT_MUST_USE;
/* Returns the message for a pass that has failed as a whole with `code`, or NULL if its arena is
 * full. For TT_ETOOLARGE, also records it as an Event about each Placement of pass->ns. */
const char *tally_explain_failure(struct tt_pass *pass, int code, const struct tt_err *err);

#endif
