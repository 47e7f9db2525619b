/* Renders a dependency graph as a table, in Graphviz DOT, or as SVG.
 *
 * A node is a JSON object {stack, resource, kind, name, needs, mark}. `resource` is the node's name
 * within its stack, and `needs` lists the names of its dependencies. `name` and `mark` are
 * optional; `mark` is "done", "running", "caught", "aborted" or one of the five states of a view.
 *
 * Ownership: arguments are borrowed.
 * Thread: one at a time.
 * Errors: TT_EBADREQUEST for a format other than text, dot or svg. */
#ifndef CTL_COMMON_GRAPH_H
#define CTL_COMMON_GRAPH_H

#include <yyjson.h>

#include "base/buf.h"

/* Column headers of the table format. */
struct ctl_graph_headers {
    const char *node, *kind, *needs;
    const char *mark; /* optional fourth column; NULL omits it */
};
/* Appends the dependency graph `nodes`, a JSON array, to `text` in `format`: "text" (a table with
 * the given headers), "dot" or "svg". Skips nodes without `resource` or `needs`. Returns
 * TT_EBADREQUEST for any other format, and TT_ETOOLARGE for more than 10,000 nodes. */
int ctl_graph_write(yyjson_val *nodes, const struct ctl_graph_headers *headers, const char *format,
                    struct tt_buf *text, struct tt_err *err) TT_MUST_USE;
/* Prints the dependency graph `nodes`, a JSON array, to standard output in `format`: "text" (a
 * table with the given headers), "dot" or "svg". Skips nodes without `resource` or `needs`. Returns
 * TT_EBADREQUEST for any other format, and TT_ETOOLARGE for more than 10,000 nodes. */
int ctl_graph_print(yyjson_val *nodes, const struct ctl_graph_headers *headers, const char *format,
                    struct tt_err *err) TT_MUST_USE;

#endif
