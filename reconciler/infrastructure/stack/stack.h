/* One pass over a Stack: what it has found and decided so far; shared by the files stack_*.c.
 *
 * Ownership: lies in the pass's arena. Thread: the plan's. Errors: those of passes (pass.h). */
#ifndef RECONCILER_INFRASTRUCTURE_STACK_STACK_H
#define RECONCILER_INFRASTRUCTURE_STACK_STACK_H

#include "base/map.h"
#include "model/stack/change.h"
#include "model/stack/retention.h"
#include "reconciler/engine/drift.h"

/* Where a resource is; status.resources tells it under these names. */
enum stack_step {
    STACK_WAITING,  /* for others to be ready, or for a value */
    STACK_CREATING, /* in this very pass, as the next */
    STACK_UPDATING,
    STACK_REPLACING,   /* the old object goes first */
    STACK_PROGRESSING, /* it is as wanted and not ready yet */
    STACK_READY,
    STACK_DRIFTED, /* somebody changed it, and that is only told */
    STACK_FAILED,
    STACK_DELETING,
};
struct stack_state {
    struct tt_str name;       /* of the resource */
    struct tt_str kind;       /* of its object */
    struct tt_object_ref ref; /* of its object */
    enum stack_step step;     /* where it is */
    struct tt_str message;    /* what it waits for, or what is wrong; may be empty */
    struct tt_str waits_for;  /* the resource that is not ready; "": none */
    bool is_complete;  /* written in this pass, and nothing is to follow: others may use it */
    bool is_behind;    /* it is not as the spec wants it yet: what is read from it will change */
    bool is_drifted;   /* somebody changed it; its turn to be put back has not come */
    bool is_repairing; /* it was put back and is not ready again yet */
    bool is_refused;   /* FAILED, by a rule or a quota, which may let it in in a moment */
};
struct stack_pass {
    struct tt_pass *pass;        /* borrowed */
    struct tt_view view;         /* the Stack */
    struct tt_str key;           /* of the Stack, as the engine has it */
    struct tt_stack_id id;       /* its name */
    yyjson_val *spec;            /* the one in force; NULL: none is, as while it is deleted */
    struct tt_graph graph;       /* of that spec */
    struct tt_stack_world world; /* of both; its arena holds one resource at a time */
    struct tt_map *memories;     /* of the controller; borrowed; stack_memory.h */
    bool *is_known;              /* by the index of parts; NULL: nothing is */
    struct stack_state *states;  /* of parts by their index, then of what is taken down */
    size_t state_count;          /* of states in use */
    int64_t generation;          /* of the Stack */
    int64_t good;                /* newest generation that was ready as a whole; 0: none */
    struct tt_str failure;       /* of this generation: `good` is in force; "": it has not failed */
    bool is_back;                /* that, or an outer stack is on such a way and has said so here */
    bool has_moved;       /* a row names another object: what it left goes in the next pass */
    bool is_awaiting;     /* something would go, and stays until an outer stack is up */
    size_t ready_count;   /* parts that are READY */
    size_t settled_count; /* parts that nothing is to be done about: those, and DRIFTED */
};

extern const char *const stack_step_names[]; /* by enum stack_step */
/* A message that lives as long as the pass. */
struct tt_str stack_say(const struct stack_pass *plan, const char *fmt, ...) TT_PRINTF(2, 3);
/* Room for one more object and its rows; TT_EBUSY: commit, then plan again. */
int stack_check_room(const struct stack_pass *plan, struct tt_err *err) TT_MUST_USE;
/* As a DELETE that waits for what the object owns. *ret_gone: it goes with this very plan.
 * *ret_needed: why it stays for now, since others need it; "": it does not. */
int stack_delete_object(struct stack_pass *plan, const struct tt_item *item, bool *ret_gone,
                        struct tt_str *ret_needed, struct tt_err *err) TT_MUST_USE;

/* stack_up.c: makes the resources of the graph as they should be, those first that others need. */
int stack_bring_up(struct stack_pass *plan, struct tt_err *err) TT_MUST_USE;
/* stack_down.c: takes down what it has made and is not in the graph, those last that others
 * need. *ret_left: how many are not gone yet. */
int stack_take_down(struct stack_pass *plan, size_t *ret_left, struct tt_err *err) TT_MUST_USE;
/* stack_history.c: finds the spec that is in force, its generation, good and failure. */
int stack_choose_spec(struct stack_pass *plan, struct tt_err *err) TT_MUST_USE;
/* Keeps a spec that has come up as a whole, gives up one that has failed. */
int stack_judge(struct stack_pass *plan, struct tt_err *err) TT_MUST_USE;
/* The stack goes: a later one of its name must not find the old specs. The garbage collector does
 * not take them when the stack is to leave what depends on it. */
int stack_forget_history(struct stack_pass *plan, struct tt_err *err) TT_MUST_USE;
/* What the last status told of the resource; NULL: nothing. */
yyjson_val *stack_told(const struct stack_pass *plan, struct tt_str name);
/* Since when the resource is in this step, or waits for this one, in wall clock; 0: since this
 * pass. */
uint64_t stack_since(const struct stack_pass *plan, const struct stack_state *state);
/* Since when this generation of the spec is worked on, in wall clock. */
uint64_t stack_begun(const struct stack_pass *plan);
/* stack_status.c: tells all of it. idle: why nothing is done, since the spec cannot be read, or is
 * suspended; "": something is. */
int stack_write_status(struct stack_pass *plan, struct tt_str idle, struct tt_err *err) TT_MUST_USE;

#endif
