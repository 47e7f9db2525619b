/* Converts the server's graph view to the nodes that ctl/common/graph.h renders.
 *
 * Ownership: arguments are borrowed.
 * Thread: any.
 * Errors: none. */
#ifndef CTL_STACK_GRAPH_ROWS_H
#define CTL_STACK_GRAPH_ROWS_H

#include "lib/json/json.h"

/* Appends a JSON array with the Stack resources of `graph`, or with all its nodes. */
void graph_rows_write(yyjson_val *graph, bool is_all, struct tt_buf *out);

#endif
