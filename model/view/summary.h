/* Summarises what the caller may read: the number of objects by kind and state, the objects that
 * need attention, and a few indicators. The document is described in docs/reference/views.md.
 *
 * Ownership: arguments are borrowed.
 * Thread: one at a time.
 * Errors: none. Forbidden kinds are omitted, and a kind that could not be read completely is marked
 * as partial. */
#ifndef MODEL_VIEW_SUMMARY_H
#define MODEL_VIEW_SUMMARY_H

#include "model/view/reader.h"

struct tt_summary_query {
    struct tt_str ns;                /* "": all of `namespaces`, and cluster-scoped objects */
    const struct tt_str *namespaces; /* those that the caller may use */
    size_t namespace_count;
    /* Reports whether the caller may decide the Approval. */
    bool (*may_decide)(void *ctx, yyjson_val *approval);
    void *ctx;
};
/* Appends the Summary document for the namespace or namespaces of `query` to `out`. Omits Events,
 * Leases and kinds that cannot be watched or have no objects, and cluster-scoped objects if
 * query->ns is set. */
void tt_summary_write(const struct tt_view_reader *reader, const struct tt_summary_query *query,
                      struct tt_buf *out);

#endif
