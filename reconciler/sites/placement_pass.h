/* The state of one pass over a namespace's Placements, which the steps of the pass share.
 *
 * Ownership: as documented for each member.
 * Thread: the engine's.
 * Errors: those of the pass. */
#ifndef RECONCILER_SITES_PLACEMENT_PASS_H
#define RECONCILER_SITES_PLACEMENT_PASS_H

#include "base/map.h"
#include "reconciler/sites/hold.h"
#include "reconciler/sites/placement_read.h"
#include "reconciler/sites/tally.h"

/* The removal of the retention finalizer may start no pass, as when no Placement is left. */
enum { PLACEMENT_RETENTION_POLL_MS = 500 };

/* A Delivery that is no longer desired and not yet withdrawn. */
struct orphan {
    struct orphan *next;
    const struct hold *hold;      /* of its site */
    const struct tt_item *item;   /* the Delivery */
    const struct tt_item *source; /* its indirect_source_of; may be NULL */
    bool is_exempt; /* only a mass change holds it: a permission or a deleted workload */
};
/* Identifies a binding's Delivery. */
struct location {
    struct tt_object_ref ref; /* in the arena */
    struct tt_str key;        /* the store key; in the arena */
    bool is_taken;            /* another object has a Delivery of the same name */
};
enum comparison {
    NOT_COMPARED = 0, /* not compared yet */
    UP_TO_DATE,       /* up to date, or nothing to deliver */
    OUT_OF_DATE,      /* must be written */
    DELETES_DATA,     /* must be written once a user has confirmed it */
};
struct placement_pass {
    struct tt_pass *pass;           /* borrowed */
    struct tt_str ns;               /* the key; borrowed */
    struct unreachable_clock clock; /* for site reachability */
    struct placement_rows rows;     /* the stored objects */
    yyjson_mut_doc *doc;            /* holds the workloads' manifests */
    struct tt_arena *scratch;       /* owned; holds one dependency's manifest */
    /* Owned. Holds large, mostly empty lists. The pass's arena is wiped at its end, which would
     * touch their unused pages. */
    struct tt_arena *lists;
    struct placement_bindings bindings; /* the desired state */
    struct location *locations;         /* by binding */
    struct settled *settled;            /* borrowed; bindings that can be skipped */
    struct tt_rbac **rbac;              /* borrowed; for pause_evaluate */
    size_t cursor;                      /* cursor; from cursor_end on, all were visited */
    struct tally *tallies;              /* by Placement */
    enum comparison *results;           /* by binding */
    bool *is_ready;                     /* by binding: a workload and all that it needs are ready */
    struct waves *waves;                /* in `lists`; NULL: there is only one wave */
    struct hold *holds;                 /* by site */
    struct tt_map *holds_by_site;       /* owned; holds by site name */
    struct tt_map *returned;            /* owned; bindings that fail back, by Delivery name */
    struct tt_map *stacks;              /* owned; the set of "SITE/NAME" of the bound Stacks */
    size_t pause_steps;                 /* the work of pause_keeps so far */
    struct orphan *orphans;             /* in the arena */
    const char *held;                   /* message of a held change, or NULL; in the arena */
    bool has_tenants;                   /* of the namespace */
    bool selects_by_label;              /* some Placement has terms in spec.sites */
    bool holds_mass_change;             /* at any site */
    bool is_over_share;                 /* an Event reports an omitted Delivery */
};

/* Returns the reference of a site's Delivery. Its namespace is empty if the arena is full. */
struct tt_object_ref placement_delivery_ref(const struct placement_pass *run, struct tt_str site,
                                            const char *name);
/* Sets run->results for a binding that differs from its Delivery, and adds the effects of the
 * update to the hold of its site. */
void placement_record_update(struct placement_pass *run, size_t at, const struct tt_view *delivery);
/* Finds the Deliveries that are no longer desired. Deletes withdrawn ones whose object the site has
 * removed, and withdraws stateless substitutes whose original site is back. Keeps those of paused
 * Placements, and dependencies at a site where an update waits for its wave. Adds the others to
 * run->orphans. Then decides whether each site's change is held for confirmation (hold.h), and
 * removes from run->orphans the held ones and those that await retention settings. */
int placement_sweep(struct placement_pass *run, struct tt_err *err) TT_MUST_USE;
/* Sets spec.remove in the Deliveries of run->orphans. */
int placement_withdraw_all(struct placement_pass *run, struct tt_err *err) TT_MUST_USE;
/* Removes the namespace's confirmation from each Site at which no disruption is left, so that it
 * cannot approve a later change. Call it after placement_sweep. */
int placement_remove_confirmations(struct placement_pass *run, struct tt_err *err) TT_MUST_USE;

#endif
