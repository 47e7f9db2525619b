/* A problem of an owned object, such as a Pod that cannot be scheduled, is attributed to the Stack
 * resource or root object above it, which is the node that a user looks at. */
#include "model/view/graph/builder.h"

/* Reports whether the node's message explains something that will not pass by itself. */
static bool is_stuck(const struct graph_node *node)
{
    bool is_idle = node->state == TT_VIEW_WAITING && node->role == GRAPH_OWNED &&
                   !tt_str_eq_c(node->id.kind, "ReplicaSet");
    return node->has_state && node->message.len > 0 && (node->state >= TT_VIEW_WARNING || is_idle);
}

void graph_find_causes(struct graph_builder *builder)
{
    for (struct graph_node *node = builder->first; node != NULL; node = node->next) {
        bool is_subject = node->role != GRAPH_OWNED;
        node->subject = is_subject ? node : NULL;
        /* A Stack's message only repeats that of one of its resources. */
        if (is_subject && is_stuck(node) && !node->has_resources) {
            node->cause = node->message;
        }
    }
    /* Edges are in breadth-first order, so the deepest problem is assigned last. */
    for (const struct graph_edge *edge = builder->first_edge; edge != NULL; edge = edge->next) {
        if (edge->relation == GRAPH_OWNS && edge->to->subject == NULL) {
            struct graph_node *subject = edge->from->subject;
            edge->to->subject = subject;
            if (subject != NULL && subject->state != TT_VIEW_READY && is_stuck(edge->to)) {
                subject->cause = edge->to->message;
            }
        }
    }
}
