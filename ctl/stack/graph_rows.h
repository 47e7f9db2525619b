/* Converts the server's graph view to the nodes that ctl/common/graph.h renders.
 *
 * Ownership: arguments are borrowed.
 * Thread: any.
 * Errors: none. */
#ifndef CTL_STACK_GRAPH_ROWS_H
#define CTL_STACK_GRAPH_ROWS_H

#include "lib/json/json.h"

/* Appends a JSON array with one {resource, kind, mark, needs} row per node of `graph`, dependencies
 * first. With `is_all`, includes all nodes and edges. Otherwise includes only Stack resources and
 * their "needs" edges within the same Stack, and adds `stack` and `name` to each row. */
void graph_rows_write(yyjson_val *graph, bool is_all, struct tt_buf *out);

#endif
