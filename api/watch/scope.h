/* Builds the scope of a watch: the key or key prefix by which the broadcaster groups it.
 *
 * Ownership: the caller owns the buffers.
 * Thread: any.
 * Errors: those of model/object/keys.h and tt_scan_new. */
#ifndef API_WATCH_SCOPE_H
#define API_WATCH_SCOPE_H

#include "api/watch/event.h"
#include "store/version.h"

/* Completes the scope of one node's pods in all namespaces: "o/core/pods/", a NUL and the node
 * name. */
void watch_scope_add_node(struct tt_buf *scope, struct tt_str node);
/* Builds the narrowest scope that contains everything the watch can see. A selector implied by the
 * scope is dropped, so large objects are not parsed just for their name. */
int watch_scope_build(const struct tt_kind *kind, struct watch_filter *filter, struct tt_str ns,
                      struct tt_buf *scope, struct tt_err *err) TT_MUST_USE;
/* Opens a scan of the key or key prefix `keys`. The caller owns the scan. */
int watch_scope_scan(struct tt_str keys, struct tt_version *version, struct tt_scan **ret_scan,
                     struct tt_err *err) TT_MUST_USE;
/* Continues a scan of `keys` at `revision` in the later `version`, from the key `from`. If `from`
 * is empty, the scan is at its end. Returns the scan, which the caller owns, or NULL if the watch
 * cache cannot serve it. */
struct tt_scan *watch_scope_reopen(struct tt_str keys, struct tt_version *version,
                                   struct tt_str from, uint64_t revision);

#endif
