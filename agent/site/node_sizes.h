/* The sizes of a site's largest nodes, to test in bounded time whether a pod fits some node. A size
 * that fits into another is omitted. Beyond NODE_SIZES_MAX, sizes are merged into a larger one.
 *
 * Ownership: a plain value; zeroed means no nodes.
 * Thread: any.
 * Errors: none. */
#ifndef AGENT_SITE_NODE_SIZES_H
#define AGENT_SITE_NODE_SIZES_H

#include "model/schema/quantity.h"

enum { NODE_SIZES_MAX = 64 };
struct node_size {
    tt_i128 cpu, memory; /* in nano units */
};
struct node_sizes {
    struct node_size items[NODE_SIZES_MAX];
    size_t count;
};
void node_sizes_add(struct node_sizes *sizes, struct node_size node);
/* Reports whether one of the sizes has both the CPU and the memory of `request`. */
bool node_sizes_fit(const struct node_sizes *sizes, struct node_size request);

#endif
