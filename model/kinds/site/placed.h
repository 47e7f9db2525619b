/* The kinds that can be placed at other clusters. The hub, which delivers them, and the site, which
 * applies them, share this list.
 *
 * Ownership: static and immutable.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_SITE_PLACED_H
#define MODEL_KINDS_SITE_PLACED_H

#include <stdbool.h>

#include "base/str.h"

/* Annotation that names the hub that delivered an object. An object without it is local to the
 * site. */
#define TT_PLACED_BY "site.tutti.dev/home"

/* When a placed object counts as ready at the site. */
enum tt_placed_readiness {
    TT_PLACED_APPLIED, /* data only; ready once applied */
    TT_PLACED_PODS,    /* all pods are updated and ready */
    TT_PLACED_READY,   /* its Ready condition is True */
};
struct tt_placed {
    const char *api_version, *kind;       /* as in manifests */
    const char *group, *version, *plural; /* as in API paths */
    enum tt_placed_readiness readiness;   /* what the site waits for */
    bool is_workload; /* selected by Placements; false: delivered as a dependency */
};
enum {
    TT_PLACED_COUNT = 8,
    /* Maximum sites that a Placement may name. Each may be authorized by a binding and a role, and
     * the write depends on all of them (TT_ADMISSION_COMPARES_MAX). */
    TT_PLACED_SITES_MAX = 64,
};
extern const struct tt_placed tt_placed[TT_PLACED_COUNT];
/* Returns the tt_placed entry for an apiVersion and kind, or NULL if a hub cannot place objects of
 * that kind at sites. */
const struct tt_placed *tt_placed_kind(struct tt_str api_version, struct tt_str kind);
/* Returns the tt_placed entry with this plural resource name (plurals are unique), or NULL if a hub
 * cannot place such objects at sites. */
const struct tt_placed *tt_placed_plural(struct tt_str plural);
/* Reports whether a site may own `field` of a placed object of this kind. The hub authorizes the
 * spec of a Stack or StateMachine as a whole, so a site must not combine parts of two specs: only
 * fields that affect neither the object's identity nor its actions can be site-local. */
bool tt_placed_may_be_local(struct tt_str kind, struct tt_str field);

#endif
