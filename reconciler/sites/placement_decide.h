/* Which site is to have what: a pure function of the Placements of one namespace, of the work in it
 * (Deployments and what else model/kinds/site/placed.h lists), and of the sites.
 *
 * Ownership: all in the arena of doc; what is read is borrowed. Thread: any. Errors: TT_EBADREQUEST
 * for a selector or patch that cannot be used, TT_ETOOLARGE. */
#ifndef RECONCILER_SITES_PLACEMENT_DECIDE_H
#define RECONCILER_SITES_PLACEMENT_DECIDE_H

#include "lib/json/json.h"
#include "model/kinds/site/placed.h"
#include "model/schema/registry.h"

enum { PLACEMENT_WISHES_MAX = 16384 };

/* Objects as they are stored, in the order of their names. */
struct placement_list {
    yyjson_val *const *items; /* count of them */
    size_t count;             /* of items */
};
/* How a site stands to a workload that it is chosen for. */
struct placement_standing {
    bool has_it;       /* it was told to run it, and not to remove it */
    uint64_t since_ms; /* when that was */
    int64_t replicas;  /* how many it was told to run */
    int64_t ready;     /* how many of them are, as it said last */
    bool is_settled;   /* it said that this is as it was told */
    int64_t merit;     /* by what the Placement prefers; larger is better; CPU in billionths */
    bool is_lost;      /* others do its work: it is silent for too long, or refuses */
};
struct placement_input {
    struct tt_arena *arena;           /* borrowed, as all below */
    struct tt_arena *lists;           /* for the wishes' own list; may be the same */
    yyjson_mut_doc *doc;              /* where manifests are made; in the arena */
    const struct tt_kinds *kinds;     /* for patches */
    struct placement_list sites;      /* all there are */
    struct placement_list placements; /* of the namespace */
    struct placement_list works;      /* likewise: what Placements may select */
    struct placement_list functions;  /* likewise, by name: Functions, which may name Secrets */
    /* Asked where a Placement divides work, lets it move, or wants it at some of its sites only.
     * Not 0: there is no room; TT_EUNAVAILABLE: what the site was told does not open. */
    int (*stand)(void *ctx, yyjson_val *placement, yyjson_val *site, yyjson_val *work,
                 struct placement_standing *ret_standing);
    /* Asked for a Function that is not here: the Secret that goes with it, as the site was told
     * last; in the arena, empty when there is none. Fails as stand does. */
    int (*told_secret)(void *ctx, yyjson_val *site, struct tt_str function,
                       struct tt_str *ret_secret);
    void *ctx; /* of both */
};
struct placement_wish {
    struct tt_str site;     /* who is to have it */
    const char *resource;   /* "deployments", "configmaps" …; static */
    struct tt_str name;     /* of the object */
    size_t placement;       /* index of who wants it */
    size_t wave;            /* its site's turn among those of the Placement; 0: first */
    bool is_lost;           /* the site keeps it, and others do the work meanwhile */
    bool is_left;           /* with is_lost: there are no others */
    bool is_open;           /* a part of what it names is known only when it runs */
    bool is_spared;         /* there are fewer replicas than sites, and it has none of them */
    yyjson_mut_val *object; /* the manifest of work; NULL: a copy of what is stored */
};
struct placement_wishes {
    struct placement_wish *items; /* no object twice for a site */
    size_t count;                 /* of items */
    size_t wave_count;            /* no item's wave is as high */
    bool has_stacks;              /* among them */
    /* Placements that were followed; set on failure, too: the next one is what is wrong. */
    size_t followed;
};
int placement_decide(const struct placement_input *input, struct placement_wishes *ret_wishes,
                     struct tt_err *err) TT_MUST_USE;
/* Whether the Placement chooses the site, by its labels and its name. */
int placement_chooses(struct tt_arena *arena, yyjson_val *placement, yyjson_val *site,
                      bool *ret_chooses, struct tt_err *err) TT_MUST_USE;
/* Whether the Placement is about such work at all. */
bool placement_takes(yyjson_val *placement, const struct tt_placed *placed);
/* Whether the fields that a site has the say in (spec.local) are its replicas, among others. */
bool placement_leaves_replicas(yyjson_val *local);
/* What of a stored object belongs into a manifest for others: no identity, status or history. NULL:
 * no room. */
yyjson_mut_val *placement_manifest(yyjson_mut_doc *doc, yyjson_val *object);

#endif
