/* Caches the fields of large Services that the assignment of load balancers needs. All namespaces
 * share one pass, which therefore parses a large Service only after it has changed.
 *
 * Ownership: a view is valid during the call of `each`.
 * Thread: the controller's.
 * Errors: an unreadable Service ends the scan. */
#ifndef RECONCILER_CONTAINERS_NETWORK_SERVICE_CACHE_H
#define RECONCILER_CONTAINERS_NETWORK_SERVICE_CACHE_H

#include "base/map.h"
#include "reconciler/engine/pass.h"

/* Returns an empty cache, which the caller frees with tt_map_free. */
struct tt_map *service_cache_new(void);
/* Calls `each` in key order for the Services that contain the text "LoadBalancer". A view may have
 * only the fields that `summarize` in service_cache.c copies; use tt_pass_view to edit it. */
int service_cache_each(struct tt_map *cache, struct tt_pass *pass,
                       int (*each)(void *ctx, const struct tt_view *service, struct tt_err *err),
                       void *ctx, struct tt_err *err) TT_MUST_USE;

#endif
