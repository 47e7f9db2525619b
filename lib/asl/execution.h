/* An execution in memory, for the time of one step.
 *
 * It is a tree of threads: the root runs the machine, a Parallel or Map state has a thread for each
 * branch or item. Threads that can go on without the outside stand in a queue and take turns.
 * A thread that ends hands itself to its parent, which finishes when all have; so that calls go one
 * way: step.c → states.c, task.c, fan.c → flow.c → here.
 *
 * Ownership: all of it lies in the step's arena; values may borrow from the machine. Thread: one.
 * Errors: of the language; when memory ends, is_full says so and the step fails as a whole. */
#ifndef LIB_ASL_EXECUTION_H
#define LIB_ASL_EXECUTION_H

#include "lib/asl/eval.h"
#include "lib/asl/machine.h"

enum asl_phase {
    ASL_ENTER, /* goes into the state `at` next */
    ASL_RUN,   /* is in it and does its work next; again after a retry */
    ASL_WAIT,  /* Wait: until due_ms */
    ASL_RETRY, /* until due_ms, then ASL_RUN */
    ASL_TASK,  /* a task is out; until due_ms at most */
    ASL_FAN,   /* branches or items run */
    ASL_ENDED, /* done: its parent has not looked yet */
    ASL_GONE,  /* given up: its parent failed */
};

/* The task of a thread in ASL_TASK. */
struct asl_job {
    uint64_t number;       /* of the task */
    struct tt_str token;   /* of the task */
    uint64_t deadline_ms;  /* 0: none */
    uint64_t heartbeat_ms; /* longest silence; 0: any */
    uint64_t silent_ms;    /* when the silence is too long; 0: never */
};

/* What a thread in ASL_FAN knows of its branches or items. */
struct asl_fan {
    size_t count;             /* of all */
    size_t begun;             /* the first so many have or had a thread */
    size_t done;              /* of them */
    size_t failed;            /* of those done; more than 0 in distributed maps only */
    size_t concurrency;       /* threads at once */
    yyjson_mut_val **outputs; /* by index; NULL: not done, or failed */
    yyjson_mut_val *input;    /* of the Map behind InputPath; NULL: to be worked out (again) */
    yyjson_mut_val *items;    /* of the Map, as long as there is input */
    yyjson_mut_val *item;     /* the next to begin; NULL: all have */
};

/* A Parallel or Map whose threads were given up: what a redrive goes on from. */
struct asl_rest {
    struct asl_fan fan;      /* as it was */
    struct asl_thread *kids; /* likewise; those that succeeded are ASL_ENDED */
};

struct asl_thread {
    struct asl_thread *parent;   /* NULL: the root */
    struct asl_thread *kids;     /* the first; NULL: none */
    struct asl_thread *next;     /* of the same parent */
    struct asl_thread *previous; /* of the same parent */
    struct asl_thread *queued; /* the next in a queue: of the execution or of the parent's ended */
    struct asl_thread *ended;  /* kids to look at, the last one first */
    bool is_queued;            /* in the execution's queue */
    bool is_quiet;             /* in a distributed map: leaves no events */
    size_t index;              /* which branch or item of the parent */
    enum asl_phase phase;      /* what it does next, or waits for */
    yyjson_mut_val *machine;   /* {"StartAt", "States"}; of the definition */
    yyjson_mut_val *state;     /* the state it is in; of the definition; NULL before the first */
    struct tt_str at;          /* the state's name */
    yyjson_mut_val *input;     /* of the state, as it came; when ASL_ENDED: the output */
    yyjson_mut_val *item;      /* the Map's item; NULL: none */
    struct asl_scope scope;    /* variables */
    yyjson_mut_val *assigned;  /* of them, by what the state did last; NULL: none */
    struct tt_str error;       /* ASL_ENDED: why it failed; ptr NULL with has_failed: no name */
    struct tt_str cause;       /* ASL_ENDED: for people; ptr NULL: none */
    bool has_failed;           /* ASL_ENDED */
    uint64_t last_event;       /* what the next one follows from */
    uint64_t entered_event;    /* of the state */
    uint64_t entered_ms;       /* of the state */
    uint64_t due_ms;           /* when something happens by itself; 0: never */
    uint64_t retry_count;      /* of the state */
    uint64_t *tries;           /* by retrier of the state; NULL: none yet */
    struct asl_job job;        /* ASL_TASK */
    struct asl_fan fan;        /* ASL_FAN */
    struct asl_rest *rest;     /* of this state, which failed in this step; NULL: nothing */
    size_t held;               /* of an item: bytes it takes between steps, about */
};

/* A list of the outcome that grows in the arena. */
struct asl_list {
    void *items;  /* of the type its owner says; NULL: none yet */
    size_t count; /* of items */
    size_t room;  /* for items */
};

struct asl_execution {
    const struct tt_asl_run *run; /* borrowed */
    struct tt_arena *arena;       /* borrowed */
    yyjson_mut_doc *doc;          /* in the arena */
    struct tt_rng rng;            /* from the moment's seed */
    struct tt_asl_begin begin;    /* without its input */
    bool is_of_old;               /* its state says `begin` itself, as all did once */
    yyjson_mut_val *input;        /* of the execution */
    uint64_t start_ms;            /* Unix time */
    uint64_t deadline_ms;         /* 0: none */
    uint64_t event_count;         /* so far, in all steps */
    uint64_t task_count;          /* so far, in all steps */
    enum tt_asl_status status;    /* TT_ASL_RUNNING until asl_finish */
    struct asl_thread *root;      /* the thread of the machine itself */
    struct asl_thread *queue;     /* ready threads, the first one to go */
    struct asl_thread *queue_end; /* the last of them */
    size_t held;                  /* by all threads that work on items */
    struct asl_list events;       /* struct tt_asl_event, of this step */
    size_t told_size;             /* bytes of them, about */
    bool is_cut;                  /* the step had its share: some go on in the next one */
    struct asl_list tasks;        /* struct tt_asl_task, of this step */
    struct asl_list cancelled;    /* uint64_t, of this step */
    bool is_full;                 /* memory ended: nothing of the step may be used */
};

/* Memory for one more item, zeroed; NULL when there is none (is_full). */
void *asl_append(struct asl_execution *x, struct asl_list *list, size_t item_size);
void *asl_alloc(struct asl_execution *x, size_t size);     /* zeroed; NULL: is_full */
bool asl_is(const struct asl_thread *t, const char *type); /* of the state it is in */

struct asl_thread *asl_thread_new(struct asl_execution *x, struct asl_thread *parent, size_t index);
void asl_thread_add(struct asl_thread **first, struct asl_thread *t); /* to kids of its parent */
void asl_thread_remove(struct asl_thread *t);                         /* from its parent */
void asl_ready(struct asl_execution *x, struct asl_thread *t, enum asl_phase phase);
struct asl_thread *asl_take_ready(struct asl_execution *x); /* NULL: none is */

/* An empty object for an event's details. */
yyjson_mut_val *asl_details(struct asl_execution *x);
void asl_put(struct asl_execution *x, yyjson_mut_val *details, const char *key,
             yyjson_mut_val *val);
/* Leaves the member out when text.ptr is NULL. */
void asl_put_str(struct asl_execution *x, yyjson_mut_val *details, const char *key,
                 struct tt_str text);
void asl_put_u64(struct asl_execution *x, yyjson_mut_val *details, const char *key, uint64_t value);
/* type is static or lies in the arena; details_key and details may be NULL. */
void asl_event(struct asl_execution *x, struct asl_thread *t, const char *type,
               const char *details_key, yyjson_mut_val *details);
/* "Pass" + suffix. */
void asl_state_event(struct asl_execution *x, struct asl_thread *t, const char *suffix,
                     const char *details_key, yyjson_mut_val *details);

/* Ready to evaluate the fields of the thread's state, with "$" as its input. */
void asl_eval_init(struct asl_execution *x, struct asl_thread *t, struct asl_eval *e);
/* "$$" with another item of a Map: while its ItemSelector is evaluated. */
void asl_eval_item(struct asl_execution *x, struct asl_eval *e, size_t index, yyjson_mut_val *item);

/* save.c */
int asl_read_input(struct asl_execution *x, struct tt_err *err) TT_MUST_USE; /* x->input */
int asl_save(struct asl_execution *x, struct tt_str *ret, struct tt_err *err) TT_MUST_USE;
int asl_load(struct asl_execution *x, struct tt_str state, struct tt_err *err) TT_MUST_USE;

#endif
