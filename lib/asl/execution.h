/* The in-memory form of an execution during one step.
 *
 * An execution is a tree of logical threads: the root runs the state machine, and a Parallel or Map
 * state has one child per branch or item. Threads that need no external input wait in a ready queue
 * and take turns. A finished thread notifies its parent, which completes once all of its children
 * have. Calls therefore go in one direction: step.c -> states.c, task.c, parallel.c -> flow.c ->
 * execution.c.
 *
 * Ownership: everything is allocated in the step's arena; values may borrow from the state machine.
 * Thread: one.
 * Errors: language errors. If the arena is exhausted, is_full is set and the whole step fails. */
#ifndef LIB_ASL_EXECUTION_H
#define LIB_ASL_EXECUTION_H

#include "lib/asl/eval.h"
#include "lib/asl/machine.h"
#include "lib/json/members.h"

enum asl_phase {
    ASL_ENTER,   /* about to enter the state `at` */
    ASL_RUN,     /* about to run the state, or to retry it */
    ASL_WAIT,    /* in a Wait state until due_ms */
    ASL_RETRY,   /* backing off until due_ms, then ASL_RUN */
    ASL_TASK,    /* waiting for a task, at most until due_ms */
    ASL_FANOUT,  /* waiting for branches or items */
    ASL_ENDED,   /* finished, but not yet collected by the parent */
    ASL_ABORTED, /* aborted because the parent failed */
};

/* The task of a thread in ASL_TASK. */
struct asl_job {
    uint64_t number;
    struct tt_str token;
    uint64_t deadline_ms;      /* 0: none */
    uint64_t heartbeat_ms;     /* heartbeat timeout; 0: none */
    uint64_t heartbeat_due_ms; /* when the next heartbeat is due; 0: never */
};

/* The progress of the branches or items of a thread in ASL_FANOUT. */
struct asl_fanout {
    size_t count;             /* total branches or items */
    size_t started;           /* number started, in index order */
    size_t done;              /* number finished */
    size_t failed;            /* subset of done; nonzero only in distributed maps */
    size_t concurrency;       /* maximum concurrent threads */
    yyjson_mut_val **outputs; /* by index; NULL: unfinished or failed */
    yyjson_mut_val *input;    /* Map input after InputPath; NULL: must be recomputed */
    yyjson_mut_val *items;    /* Map items; valid while input is set */
    yyjson_mut_val *item;     /* next item to start; NULL: all started */
    struct asl_map_run *run;  /* a distributed Map; it replaces the counts and outputs above */
};

/* The progress of an aborted Parallel or Map state, from which a redrive resumes. */
struct asl_redrive {
    struct asl_fanout fanout;    /* progress at the time of the abort */
    struct asl_thread *children; /* those that succeeded are ASL_ENDED */
};

struct asl_thread {
    struct asl_thread *parent;   /* NULL: the root */
    struct asl_thread *children; /* first child; NULL: none */
    struct asl_thread *next;     /* sibling */
    struct asl_thread *previous; /* sibling */
    struct asl_thread *queued;   /* next in the ready queue or the parent's `ended` */
    struct asl_thread *ended;    /* children to collect, most recent first */
    bool is_queued;              /* in the ready queue */
    bool is_quiet;               /* in a distributed map: emits no events */
    size_t index;                /* branch or item index within the parent */
    enum asl_phase phase;
    yyjson_mut_val *machine;     /* {"StartAt", "States"} in the definition */
    yyjson_mut_val *state;       /* current state's definition; NULL before the first */
    struct tt_str at;            /* the state's name */
    yyjson_mut_val *input;       /* raw state input; the output when ASL_ENDED */
    yyjson_mut_val *item;        /* the Map's item; NULL: none */
    struct asl_scope scope;      /* variables */
    yyjson_mut_val *assigned;    /* variables set by the last Assign; NULL: none */
    struct tt_str error;         /* ASL_ENDED: error name; ptr NULL: unnamed */
    struct tt_str cause;         /* ASL_ENDED: error cause; ptr NULL: none */
    bool has_failed;             /* valid in ASL_ENDED */
    uint64_t last_event;         /* predecessor of the next event */
    uint64_t entered_event;      /* ID of the state's Entered event */
    uint64_t entered_ms;         /* when the state was entered */
    uint64_t due_ms;             /* when the next timer fires; 0: never */
    uint64_t items_seed;         /* randomness for computing a Map's Items; 0: none */
    uint64_t retry_count;        /* retries of the current state */
    uint64_t *attempts;          /* attempts per retrier; NULL: none yet */
    struct asl_job job;          /* valid if asl_has_task */
    struct asl_fanout fanout;    /* valid in ASL_FANOUT */
    struct asl_redrive *redrive; /* set if this state failed in this step, else NULL */
    size_t item_count;           /* child of a Map Run: the items in its batch */
    size_t held;                 /* Map items: estimated bytes of saved state */
};

/* A growable, arena-allocated list for the outcome. */
struct asl_list {
    void *items; /* element type depends on the owner; NULL: empty */
    size_t count;
    size_t capacity; /* in items */
};

struct asl_execution {
    const struct tt_asl_run *run;      /* borrowed */
    struct tt_arena *arena;            /* borrowed */
    yyjson_mut_doc *doc;               /* in the arena */
    struct tt_rng rng;                 /* seeded from env.seed */
    struct tt_asl_execution_info info; /* without its input */
    bool is_legacy;                    /* legacy saved state, which embeds `info` */
    yyjson_mut_val *input;             /* execution input */
    bool is_interrupted;               /* see struct tt_asl_outcome */
    uint64_t start_ms;                 /* Unix time */
    uint64_t deadline_ms;              /* 0: none */
    uint64_t event_count;              /* total over all steps */
    uint64_t task_count;               /* total over all steps */
    enum tt_asl_status status;         /* TT_ASL_RUNNING until asl_finish */
    struct asl_thread *root;           /* runs the top-level state machine */
    struct asl_thread *queue;          /* head of the ready queue */
    struct asl_thread *queue_end;      /* tail of the ready queue */
    size_t held;                       /* sum of `held` over all item threads */
    struct asl_list events;            /* this step's struct tt_asl_event */
    size_t events_size;                /* estimated bytes of events */
    size_t spent;                      /* evaluation budget that this step has used */
    size_t load_cost;                  /* reported with `spent`, but never defers work */
    bool is_deferred;                  /* a step limit deferred work to the next step */
    struct asl_list tasks;             /* this step's struct tt_asl_task */
    struct asl_list cancelled;         /* this step's task numbers (uint64_t) */
    yyjson_mut_val *map_runs;          /* see struct tt_asl_outcome */
    bool is_full;                      /* arena exhausted; the step must be discarded */
    struct tt_json_members overrides;  /* owned index of info.map_run_updates, built on first use */
};

/* Appends a zeroed item to `list` and returns it. Sets is_full and returns NULL if the arena is
 * exhausted. */
void *asl_append(struct asl_execution *x, struct asl_list *list, size_t item_size);
/* Allocates zeroed memory. Sets is_full and returns NULL if the arena is exhausted. */
void *asl_alloc(struct asl_execution *x, size_t size);
/* Reports whether the current state of `t`, a branch of a workflow execution, has the Type
 * `type`. */
bool asl_is(const struct asl_thread *t, const char *type);
/* Sets t->state to the state named t->at, or to NULL if there is none. Returns the cost of the
 * search in units of the budget. */
size_t asl_find_state(struct asl_thread *t);

/* Reports whether the thread waits for a task: that of a Task state, or a Map Run's request. */
static inline bool asl_has_task(const struct asl_thread *t)
{
    return t->phase == ASL_TASK ||
           (t->phase == ASL_FANOUT && t->fanout.run != NULL && t->job.number > 0);
}

struct asl_thread *asl_thread_new(struct asl_execution *x, struct asl_thread *parent, size_t index);
/* Prepends `t` to the list of children that starts at *first. */
void asl_thread_add(struct asl_thread **first, struct asl_thread *t);
/* Unlinks the thread, which must not be the root, from its parent's children. */
void asl_thread_remove(struct asl_thread *t);
/* Schedules `t`, a branch of the execution, to run: sets its phase, clears its timer and adds it to
 * the ready queue unless it is queued. */
void asl_ready(struct asl_execution *x, struct asl_thread *t, enum asl_phase phase);
/* Removes and returns the first thread of the ready queue, or NULL if the queue is empty. The
 * thread may have been aborted since it was queued, so check its phase. */
struct asl_thread *asl_take_ready(struct asl_execution *x);

/* Creates an empty JSON object, such as the details of a history event. Sets is_full and returns
 * NULL if the arena is exhausted. */
yyjson_mut_val *asl_details(struct asl_execution *x);
void asl_put(struct asl_execution *x, yyjson_mut_val *details, const char *key,
             yyjson_mut_val *val);
/* Adds a string member to `details`, unless text.ptr is NULL. `key` and `text` are not copied and
 * must outlive `details`. */
void asl_put_str(struct asl_execution *x, yyjson_mut_val *details, const char *key,
                 struct tt_str text);
void asl_put_u64(struct asl_execution *x, yyjson_mut_val *details, const char *key, uint64_t value);
/* Appends a history event, unless `t` runs in a distributed Map (is_quiet). `type` must be static
 * or allocated in the arena. `details_key` and `details` may be NULL. */
void asl_event(struct asl_execution *x, struct asl_thread *t, const char *type,
               const char *details_key, yyjson_mut_val *details);
/* Appends a history event whose type is the current state's type (such as "Pass") followed by
 * `suffix`. Appends nothing if `t` runs in a distributed Map (is_quiet). */
void asl_state_event(struct asl_execution *x, struct asl_thread *t, const char *suffix,
                     const char *details_key, yyjson_mut_val *details);

/* Returns the work budget for the next expression evaluation: limits->budget, or 0 once the step
 * has spent eight times that amount. Does not charge anything. */
size_t asl_budget(const struct asl_execution *x);
/* Initializes `e` to evaluate the fields of the thread's state, with the thread's input as "$". */
void asl_eval_init(struct asl_execution *x, struct asl_thread *t, struct asl_eval *e);
/* Sets $$.Map.Item.Index and $$.Map.Item.Value in a copy of the context object of `e`, for
 * evaluating ItemSelector. Does nothing if the definition uses neither "$$" nor $states.context. */
void asl_eval_item(struct asl_execution *x, struct asl_eval *e, size_t index, yyjson_mut_val *item);

/* ---- save.c ---- */

/* Parses x->info.input ("" means {}) into x->input. Returns the parser's error and sets x->input to
 * NULL if it is not valid JSON or has duplicate members. */
int asl_read_input(struct asl_execution *x, struct tt_err *err) TT_MUST_USE;
int asl_save(struct asl_execution *x, struct tt_str *ret, struct tt_err *err) TT_MUST_USE;
int asl_load(struct asl_execution *x, struct tt_str state, struct tt_err *err) TT_MUST_USE;

#endif
