/* Finds cycles in a directed graph whose nodes are numbered from 0, in linear time and without
 * recursion.
 *
 * Ownership: the caller frees the graph and the results.
 * Thread: one.
 * Errors: none. */
#ifndef BASE_DIGRAPH_H
#define BASE_DIGRAPH_H

#include <stddef.h>

struct tt_digraph;
/* Creates a graph without edges, to which at most `edges_max` can be added. */
struct tt_digraph *tt_digraph_new(size_t node_count, size_t edges_max);
void tt_digraph_add(struct tt_digraph *graph, size_t from, size_t to);
/* Finds the strongly connected components that have a cycle and no edge from another component.
 * Returns an array with each node's component (1 to node_count), or 0 if it is in none of these. */
size_t *tt_digraph_source_cycles(const struct tt_digraph *graph);
void tt_digraph_free(struct tt_digraph *graph); /* accepts NULL */

#endif
