/* Implements Kosaraju's algorithm: a depth-first search orders the nodes, and searches along the
 * reversed edges then yield the components in topological order. */
#include "base/digraph.h"

#include "base/err.h"
#include "base/mem.h"

struct edge {
    size_t from, to;
    const struct edge *next_out, *next_in;
};

struct tt_digraph {
    size_t node_count, edge_count, edges_max;
    struct edge *edges;
    const struct edge **out, **in; /* lists, by node */
};

struct tt_digraph *tt_digraph_new(size_t node_count, size_t edges_max)
{
    struct tt_digraph *graph = TT_NEW(struct tt_digraph);
    *graph = (struct tt_digraph){.node_count = node_count,
                                 .edges_max = edges_max,
                                 .edges = tt_xcalloc(edges_max + 1, sizeof *graph->edges),
                                 .out = tt_xcalloc(node_count + 1, sizeof *graph->out),
                                 .in = tt_xcalloc(node_count + 1, sizeof *graph->in)};
    return graph;
}

void tt_digraph_add(struct tt_digraph *graph, size_t from, size_t to)
{
    TT_ASSERT(graph->edge_count < graph->edges_max);
    TT_ASSERT(from < graph->node_count && to < graph->node_count);
    struct edge *edge = &graph->edges[graph->edge_count++];
    *edge = (struct edge){from, to, graph->out[from], graph->in[to]};
    graph->out[from] = graph->in[to] = edge;
}

static size_t *reverse_postorder(const struct tt_digraph *graph)
{
    struct frame {
        size_t node;
        const struct edge *next;
    };
    size_t left = graph->node_count, depth = 0;
    size_t *order = tt_xcalloc(left + 1, sizeof *order);
    TT_AUTO_FREE struct frame *path = tt_xcalloc(left + 1, sizeof *path);
    TT_AUTO_FREE bool *seen = tt_xcalloc(left + 1, sizeof *seen);
    for (size_t root = 0; left > 0;) {
        size_t node;
        if (depth == 0) {
            node = root++;
        } else if (path[depth - 1].next != NULL) {
            node = path[depth - 1].next->to;
            path[depth - 1].next = path[depth - 1].next->next_out;
        } else {
            order[--left] = path[--depth].node;
            continue;
        }
        if (!seen[node]) {
            seen[node] = true;
            path[depth++] = (struct frame){node, graph->out[node]};
        }
    }
    return order;
}

/* Extends the component of members[0]. Returns its size if it is a source cycle, otherwise 0. */
static size_t collect_component(const struct tt_digraph *graph, size_t *components, size_t *members)
{
    size_t id = components[members[0]], found = 1;
    bool is_source_cycle = graph->in[members[0]] != NULL;
    for (size_t i = 0; i < found; i++) {
        for (const struct edge *at = graph->in [members[i]]; at != NULL; at = at->next_in) {
            if (components[at->from] == 0) {
                components[at->from] = id;
                members[found++] = at->from;
            }
            is_source_cycle &= components[at->from] == id;
        }
    }
    return is_source_cycle ? found : 0;
}

size_t *tt_digraph_source_cycles(const struct tt_digraph *graph)
{
    size_t count = graph->node_count;
    size_t *cycles = tt_xcalloc(count + 1, sizeof *cycles);
    TT_AUTO_FREE size_t *order = reverse_postorder(graph);
    TT_AUTO_FREE size_t *components = tt_xcalloc(count + 1, sizeof *components);
    TT_AUTO_FREE size_t *members = tt_xcalloc(count + 1, sizeof *members);
    for (size_t id = 1; id <= count; id++) {
        size_t root = order[id - 1];
        if (components[root] != 0) {
            continue;
        }
        components[root] = id;
        members[0] = root;
        size_t found = collect_component(graph, components, members);
        for (size_t i = 0; i < found; i++) {
            cycles[members[i]] = id;
        }
    }
    return cycles;
}

void tt_digraph_free(struct tt_digraph *graph)
{
    if (graph != NULL) {
        tt_free(graph->edges);
        tt_free(graph->out);
        tt_free(graph->in);
        tt_free(graph);
    }
}
