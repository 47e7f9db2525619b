/* Graphs of things that need others: as a table, for Graphviz, or as a picture.
 *
 * A node is an object {stack, resource, kind, name, needs, mark}: resource is its name within the
 * stack, needs lists such names, name and mark may miss; mark: done, running or failed.
 * Ownership: borrows. Thread: one. Errors: TT_EBADREQUEST for another form than text, dot and svg.
 */
#ifndef CTL_COMMON_GRAPH_H
#define CTL_COMMON_GRAPH_H

#include <yyjson.h>

#include "base/buf.h"

/* Headings of the table. */
struct ctl_graph_words {
    const char *node, *kind, *needs; /* of the three columns */
    const char *mark;                /* of a fourth; NULL: none */
};
/* Appends it to text. */
int ctl_graph_write(yyjson_val *nodes, const struct ctl_graph_words *words, const char *form,
                    struct tt_buf *text, struct tt_err *err) TT_MUST_USE;
int ctl_graph_print(yyjson_val *nodes, const struct ctl_graph_words *words, const char *form,
                    struct tt_err *err) TT_MUST_USE;

#endif
