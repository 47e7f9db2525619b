/* Caches the fields of PersistentVolumeClaims that binding needs. All namespaces share one pass,
 * which therefore parses only the claims that have changed.
 *
 * Ownership: a claim's strings are borrowed from the version of the pass.
 * Thread: the controller's.
 * Errors: an unreadable claim ends the scan. */
#ifndef RECONCILER_CONTAINERS_STORAGE_CLAIM_CACHE_H
#define RECONCILER_CONTAINERS_STORAGE_CLAIM_CACHE_H

#include "base/map.h"
#include "reconciler/containers/storage/storage.h"
#include "reconciler/engine/pass.h"

struct claim {
    struct claim *next;         /* in key order */
    const struct tt_item *item; /* borrowed from the version */
    struct tt_str key;          /* namespace/name */
    struct tt_str ns, name;     /* parts of `key` */
    struct tt_str uid;          /* never empty */
    struct tt_str volume;       /* volume name; "": unbound */
    struct volume *reserved;    /* volumes that name this claim, in reverse name order */
    struct storage request;
    bool is_bound;      /* its phase is Bound */
    bool has_finalizer; /* it has the protection finalizer */
    bool is_deleting;
    bool has_selector; /* it has spec.selector */
};

/* Returns an empty cache, which the caller frees with tt_map_free. */
struct tt_map *claim_cache_new(void);
/* Calls `each` for all claims in key order, with `next` and `reserved` set to NULL. */
int claim_cache_each(struct tt_map *cache, struct tt_pass *pass,
                     int (*each)(void *ctx, const struct claim *claim, struct tt_err *err),
                     void *ctx, struct tt_err *err) TT_MUST_USE;

#endif
