/* How far a Placement is: what its sites said of what they are to have, summed up.
 *
 * Ownership: texts are in the arena that was given. Thread: the plan's. Errors: without room for
 * a text there is none; telling fails as other writes of a plan do. */
#ifndef RECONCILER_SITES_TALLY_H
#define RECONCILER_SITES_TALLY_H

#include "reconciler/engine/condition.h"
#include "reconciler/sites/settled.h"
#include "reconciler/sites/unreachable.h"

/* Of one Placement. */
struct tally {
    int64_t sites, objects, applied, replicas, ready; /* as in the status */
    size_t wave;         /* the first one that has not settled; later ones wait */
    const char *failure; /* in the arena: why nothing of the namespace is placed; NULL: it is */
    const char *refusal; /* likewise: the first thing that a site refused; NULL: nothing */
    const char *lagging; /* likewise: what is not as it is wanted yet */
    const char *silent;  /* likewise: a site that is not heard */
    const char *lost;    /* likewise: one whose work others do */
    const char *left;    /* likewise: one whose work nobody does */
    const char *open;    /* likewise: what nobody can know to send along */
    const char *unknown; /* likewise: a name that no site has */
    struct tt_str heard; /* when the site was heard that is silent longest; "": all are heard */
    yyjson_mut_val *silences; /* status.unreachableSites; NULL: none */
};
/* A wish beside what its site said. */
struct tally_said {
    const struct placement_wish *wish; /* borrowed */
    const struct tt_view *delivery;    /* likewise; item NULL: there is none yet */
    bool is_same;                      /* it says what is wanted now */
    int64_t replicas;                  /* that are wanted there */
};
/* All there are, by name. */
struct tally_sites {
    const struct tt_view *views;    /* borrowed, as all */
    size_t count;                   /* of views */
    const struct lost_clock *clock; /* by which they are silent */
    struct tt_arena *arena;         /* for texts */
    yyjson_mut_doc *doc;            /* for lists */
};
/* So many, in the arena; NULL: no room. */
struct tally *tally_begin(struct tt_arena *arena, size_t count);
/* Returns what stays so until one of the two changes. */
enum settled_state tally_add(struct tally *tally, struct tt_arena *arena,
                             const struct tally_said *said);
/* The same for a copy of which only that is known, and not SETTLED_NOT. */
void tally_add_known(struct tally *tally, struct tt_arena *arena, const struct placement_wish *wish,
                     enum settled_state state);
/* The same where others do the work, or would if there were some. */
void tally_lose(struct tally *tally, struct tt_arena *arena, const struct tally_said *said);
/* Which sites the Placement has, who of them is silent, and names without a site. */
int tally_count(struct tally *tally, const struct tally_sites *sites, yyjson_val *placement,
                struct tt_err *err) TT_MUST_USE;
/* Plans the status; after a failure, that keeps what was counted last. held: what waits for people;
 * NULL: nothing. */
int tally_tell(const struct tally *tally, struct tt_pass *pass, const struct tt_view *placement,
               const char *held, struct tt_err *err) TT_MUST_USE;

#endif
