/* The graph view: an object and what it is related to, across Stacks, workloads, infrastructure,
 * workflows and sites. docs/reference/api.md describes the document. It contains names, states and
 * status messages, and nothing else from a spec.
 *
 * Ownership: arguments are borrowed.
 * Thread: the reader's.
 * Errors: TT_ETOOLARGE if not even the root fits. Objects that cannot be read do not fail the view;
 * the document reports them. */
#ifndef MODEL_VIEW_GRAPH_GRAPH_H
#define MODEL_VIEW_GRAPH_GRAPH_H

#include "model/view/reader.h"
#include "store/version.h"

struct tt_view_graph_source {
    const struct tt_view_reader *reader;
    struct tt_arena *arena;
    /* Optional. Its Stack inventories have the names of replacements, such as "web-2". */
    const struct tt_version *version;
};
/* Appends the graph of the object `root` to `out`. */
int tt_view_graph_write(const struct tt_view_graph_source *source, yyjson_val *root,
                        struct tt_buf *out, struct tt_err *err) TT_MUST_USE;

#endif
