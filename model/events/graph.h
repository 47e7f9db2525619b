/* The event graph while it is built (graph.c) and then checked and written (graph_check.c).
 *
 * Ownership: everything lives in the inspection's arena.
 * Thread: the reader's.
 * Errors: none; what does not fit is left out, and `is_truncated` is set. */
#ifndef MODEL_EVENTS_GRAPH_H
#define MODEL_EVENTS_GRAPH_H

#include "model/events/inspect.h"

enum { EVENT_NODES_MAX = 2048, EVENT_FLOWS_MAX = 1024 };

struct event_node {
    struct tt_object_id id; /* api_version is "" for a URL or a publisher */
    yyjson_val *object;     /* NULL: missing, unreadable or not an object */
    bool is_missing;
    /* Only for a Subscription; `target` is NULL if it is pulled. */
    struct event_node *topic, *target;
    yyjson_mut_val *pattern; /* on `type` and `source`; NULL: any may match */
};
/* A type of event that a node may publish to a Topic. */
struct event_flow {
    struct event_node *from, *topic;
    struct tt_str type, source; /* "": unknown */
    bool is_assumed;            /* a Subscription would forward it, but no producer is known */
};
struct event_graph {
    const struct tt_event_inspection *in;
    struct event_node nodes[EVENT_NODES_MAX];
    struct event_flow flows[EVENT_FLOWS_MAX];
    size_t node_count, flow_count;
    bool is_truncated; /* or partly forbidden */
};

/* Reports whether `node` is a Subscription of the flow's Topic whose pattern may match the flow's
 * type and source. An unknown type or source matches every pattern. */
bool event_flow_reaches(const struct event_flow *flow, const struct event_node *node);
/* Checks the graph and appends it to `out` as a JSON object with `warnings`, `nodes`, `edges` and
 * `truncated`. */
void event_graph_write(struct event_graph *graph, struct tt_buf *out);

#endif
