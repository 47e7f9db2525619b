/* What can be placed at other clusters: one list for home, which gives it, and for the site, which
 * makes it.
 *
 * Ownership: static, immutable. Thread: any. Errors: none. */
#ifndef MODEL_KINDS_SITE_PLACED_H
#define MODEL_KINDS_SITE_PLACED_H

#include <stdbool.h>

#include "base/str.h"

/* The annotation of what a site was given: by whom. Without it, an object is the site's own. */
#define TT_PLACED_BY "site.tutti.dev/home"

/* When the site has it as it is wanted. */
enum tt_placed_end {
    TT_PLACED_AT_ONCE, /* it is only data */
    TT_PLACED_PODS,    /* all its pods are new and ready */
    TT_PLACED_READY,   /* its condition Ready says so */
};
struct tt_placed {
    const char *api_version, *kind;       /* as manifests say it */
    const char *group, *version, *plural; /* as paths do */
    enum tt_placed_end end;               /* what the site waits for */
    bool is_work; /* Placements select it; else it goes along with what names it */
};
enum {
    TT_PLACED_COUNT = 8,
    /* That a Placement may name: a binding and a role may give the right to each, and the write
     * relies on all of them (TT_ADMISSION_COMPARES_MAX). */
    TT_PLACED_SITES_MAX = 64,
};
extern const struct tt_placed tt_placed[TT_PLACED_COUNT];
const struct tt_placed *tt_placed_kind(struct tt_str api_version,
                                       struct tt_str kind);     /* NULL: not to be placed */
const struct tt_placed *tt_placed_plural(struct tt_str plural); /* likewise; no two are equal */

#endif
