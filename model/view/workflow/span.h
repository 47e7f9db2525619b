/* The spans that timeline.c builds and timeline_write.c writes.
 *
 * Ownership: everything is allocated in the timeline's arena.
 * Thread: the arena's.
 * Errors: is_full is set if the arena is exhausted. */
#ifndef MODEL_VIEW_WORKFLOW_SPAN_H
#define MODEL_VIEW_WORKFLOW_SPAN_H

#include "model/view/workflow/state_graph.h"
#include "model/view/workflow/timeline.h"

/* One run of a Task state's task, or of the branches of a Parallel or Map state. */
struct attempt {
    struct attempt *next;
    int64_t start_ms, end_ms; /* Unix time */
    enum state_status status;
    struct tt_str error;
};

struct span {
    uint64_t id;             /* of the event that began it */
    uint64_t exit_id;        /* of its StateExited event; 0: none */
    struct state_node *node; /* for an item, the Map state */
    struct span *parent;     /* NULL: top level */
    struct attempt *within;  /* the parent's attempt; may be NULL */
    int64_t item;            /* index of a Map item; -1 for a state */
    int64_t start_ms, end_ms;
    enum state_status status; /* STATE_RUNNING while it is open */
    struct tt_str error;
    struct tt_str approver;
    struct attempt *attempts, *last_attempt;
    bool has_caught;              /* a descendant has failed and was caught */
    struct span *earlier, *later; /* in order of creation */
    struct span *child, *sibling; /* in order of display */
};

struct span_event {
    uint64_t id;
    struct span *span; /* may be NULL */
};

struct tt_timeline {
    struct tt_arena *arena;
    struct tt_timeline_options options;
    struct state_graph graph;
    struct span *first, *last;
    struct span *unsettled;    /* every earlier span has ended; NULL: all have */
    struct span_event *events; /* ordered by ID */
    size_t event_count, event_capacity;
    int64_t now_ms; /* time of the latest event */
    bool is_full;
    /* The span that options.span names, and its data: */
    struct span *selected;
    yyjson_mut_doc *doc;
    yyjson_mut_val *input, *output, *variables;
    struct tt_str cause;
};

#endif
