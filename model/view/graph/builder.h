/* Collects the nodes and edges of a graph view.
 *
 * Ownership: nodes and edges are in the source's arena; objects belong to the reader.
 * Thread: the reader's.
 * Errors: none. A limit sets is_truncated, and a missing permission adds to `forbidden`. */
#ifndef MODEL_VIEW_GRAPH_BUILDER_H
#define MODEL_VIEW_GRAPH_BUILDER_H

#include "base/map.h"
#include "model/view/graph/graph.h"
#include "model/view/state.h"

/* Why an object is in the graph. Only relations of the roles after GRAPH_RELATED are followed. */
enum graph_role { GRAPH_RELATED, GRAPH_OWNED, GRAPH_RESOURCE, GRAPH_ROOT };
enum graph_relation { GRAPH_NEEDS, GRAPH_OWNS, GRAPH_SELECTS, GRAPH_RUNS_ON, GRAPH_PLACED_AT };

struct graph_node {
    struct tt_str key; /* KIND.GROUP/NAMESPACE/NAME */
    struct tt_object_id id;
    yyjson_val *object; /* NULL if it is missing or was not read */
    bool is_missing;
    enum graph_role role;
    bool has_state;
    enum tt_view_state state;
    struct tt_str message;
    struct tt_str cause;            /* the deepest problem at or below it */
    struct graph_node *subject;     /* the node to which its problems are attributed */
    bool has_resources;             /* it is a Stack that is shown with its resources */
    struct graph_node *stack;       /* the Stack that lists it, or NULL */
    struct tt_str resource;         /* its name in that Stack */
    struct tt_str template;         /* that name without the key, if it has forEach */
    yyjson_val *status;             /* its item of the Stack's status.resources, or NULL */
    struct graph_node *next;        /* in the order of discovery */
    struct graph_node *next_queued; /* the next node whose relations are to be followed */
};
/* Reads as a sentence: `from` needs, owns, selects, runs on or is placed at `to`. */
struct graph_edge {
    struct graph_node *from, *to;
    enum graph_relation relation;
    yyjson_val *delivery; /* for GRAPH_PLACED_AT, or NULL */
    struct graph_edge *next;
};
struct graph_builder {
    const struct tt_view_graph_source *source;
    struct graph_node *first, *last, *last_queued;
    struct graph_edge *first_edge, *last_edge;
    struct tt_map *nodes, *edges; /* owned; by key */
    struct tt_map *lists;         /* owned; arrays by plural and namespace */
    struct tt_map *dependents;    /* owned; struct graph_dependent by list and owner UID */
    struct tt_map *forbidden;     /* owned; a set of plurals */
    size_t steps;                 /* see graph_step */
    size_t stack_work;            /* see tt_graph_source.work */
    bool is_truncated;
};
struct graph_dependent {
    yyjson_val *object;
    struct graph_dependent *next;
};

void graph_builder_init(struct graph_builder *builder, const struct tt_view_graph_source *source);
void graph_builder_fini(struct graph_builder *builder);
/* Counts one comparison or lookup. Sets is_truncated and returns false once the view has reached
 * its step limit or used its CPU time. */
bool graph_step(struct graph_builder *builder);
/* Returns an object, or NULL if it is missing or cannot be read. */
yyjson_val *graph_get(struct graph_builder *builder, const struct tt_object_id *id);
/* Returns the array of the objects of `list`, or NULL if they cannot be read. Caches the result,
 * even a failure, by plural, namespace and `mentions` only: lists that differ only in their API
 * version or selectors get the first result. */
yyjson_val *graph_list(struct graph_builder *builder, const struct tt_view_list *list);
/* Returns the objects of `list` whose first owner reference is to `uid`, in the order of the list.
 * Returns NULL if there are none or the list cannot be read. */
const struct graph_dependent *graph_dependents(struct graph_builder *builder,
                                               const struct tt_view_list *list, struct tt_str uid);
/* Returns the node of `id`, which is added if it is new, or NULL at a limit. A new node gets
 * `object`, which is read if it is NULL, and is added even if the object is missing or unreadable.
 * An existing node keeps its object and the highest role that it was given. */
struct graph_node *graph_add(struct graph_builder *builder, struct tt_object_id id,
                             yyjson_val *object, enum graph_role role);
/* Adds an edge and returns it. Returns NULL if it exists, if an end is NULL, if both ends are the
 * same node, or at a limit. */
struct graph_edge *graph_link(struct graph_builder *builder, struct graph_node *from,
                              enum graph_relation relation, struct graph_node *to);

/* Adds the resources of a Stack and their dependencies (stack.c). */
void graph_add_resources(struct graph_builder *builder, struct graph_node *stack);
/* Adds the nodes and edges of the objects that `node` directly owns, references or selects, of a
 * Stack's resources, of a workload's Placements and Sites, and of what a root Node or Site hosts.
 * Does nothing if the node has no object or its kind is not served (relations.c). */
void graph_add_relations(struct graph_builder *builder, struct graph_node *node);
/* Adds up to 16 ancestors of `node` as GRAPH_RELATED nodes with GRAPH_OWNS edges. Follows each
 * object's first owner reference or, if it has none, the Stack that manages it (relations.c). */
void graph_add_owners(struct graph_builder *builder, struct graph_node *node);

/* Sets `cause` on the nodes that are in the warning or failed state, or that are not ready and own
 * such an object or a waiting one. A GRAPH_OWNED node gets no cause; its problem is attributed to
 * its nearest owner with another role. Refines the first eight causes with tt_why_write, which
 * reads more objects (cause.c). */
void graph_find_causes(struct graph_builder *builder);

#endif
