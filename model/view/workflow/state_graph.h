/* The states of a workflow definition and the transitions between them. The definition need not be
 * valid, so an editor can draw it while it is incomplete.
 *
 * Ownership: a graph is allocated in the caller's arena and borrows the definition.
 * Thread: the arena's.
 * Errors: TT_ETOOLARGE if the arena is full. */
#ifndef MODEL_VIEW_WORKFLOW_STATE_GRAPH_H
#define MODEL_VIEW_WORKFLOW_STATE_GRAPH_H

#include "base/json.h"
#include "lib/json/json.h"

enum { STATE_GRAPH_STATES_MAX = 2000, STATE_GRAPH_TRANSITIONS_MAX = 8000 };

/* The result of a state, an attempt or a Map item, in increasing order of importance. */
enum state_status {
    STATE_NOT_ENTERED,
    STATE_SUCCEEDED,
    STATE_ABORTED,
    STATE_CAUGHT, /* failed, and a catcher handled the error */
    STATE_WAITING,
    STATE_RUNNING,
    STATE_FAILED,
};

struct state_transition {
    struct state_node *to;
    const char *type; /* "next", "choice", "default" or "catch" */
    size_t index;     /* in Choices or Catch */
    yyjson_val *rule; /* the choice rule or catcher; else NULL */
    bool is_taken;
};

struct state_node {
    struct tt_str name, type;
    yyjson_val *value;         /* the state's definition */
    yyjson_val *machine;       /* the enclosing {"StartAt", "States"} */
    struct state_node *parent; /* the enclosing Parallel or Map state; NULL: none */
    size_t branch;             /* index in the parent's Branches */
    bool is_start;             /* `machine` starts at it */
    struct state_transition *transitions;
    size_t transition_count;
    /* Set by the timeline: */
    enum state_status status;
    struct span *last_span; /* NULL: never entered */
    size_t run_count, failure_count;
};

struct state_graph {
    struct state_node *nodes; /* breadth-first from StartAt, then the unreachable states */
    size_t count;
    struct state_node **sorted; /* by name */
    size_t work;                /* members that lookups may have compared */
    bool is_truncated;          /* a limit was reached */
};

/* Builds the graph of `definition`, which may be NULL. Of states with the same name, which are
 * invalid, it keeps the first. Omits transitions to undefined states. Reaching a size limit sets
 * ret->is_truncated and is not an error. */
int state_graph_build(struct tt_arena *arena, yyjson_val *definition, struct state_graph *ret,
                      struct tt_err *err) TT_MUST_USE;
/* Returns the state `name`, or NULL if there is none. */
struct state_node *state_graph_find(const struct state_graph *graph, struct tt_str name);
/* Writes the members "nodes" (states), "edges" (transitions) and "graphTruncated" into the open
 * object of `w`. */
void state_graph_write(struct tt_json_writer *w, const struct state_graph *graph);
/* Writes the members "status", such as "Caught", and "state", such as "warning". */
void state_status_write(struct tt_json_writer *w, enum state_status status);

#endif
