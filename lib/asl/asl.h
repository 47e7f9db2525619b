/* The Amazon States Language (states-language.net, JSONPath): checking a definition, and taking an
 * execution of it one step on.
 *
 * A step is a pure function: (definition, state of the execution, what happened) → (new state,
 * events for the history, tasks to start and to cancel, when to come back). It reads no clock and
 * draws no randomness of its own, so that whoever runs it can commit each step as one entry of a
 * log, or take it again. One step goes through every transition that needs nothing from outside: a
 * chain of Pass and Choice states is one step.
 *
 * Ownership: a machine owns its memory; what a step gives back lies in the caller's arena and
 * borrows the machine. Thread: a machine is immutable and may be shared; one step per arena.
 * Errors: faults of a definition are listed with place, line and reason; an execution that fails is
 * no error of a step. TT_EINVALID: a definition with faults; TT_ENOTFOUND: nobody waits for that
 * task any more; TT_ETOOLARGE: over a limit that no state can catch; TT_ECORRUPT: a state that is
 * none. */
#ifndef LIB_ASL_ASL_H
#define LIB_ASL_ASL_H

#include "lib/json/json.h"

/* ---- definitions ---- */

enum { TT_ASL_DEFINITION_SIZE_MAX = 1 << 20, TT_ASL_FAULTS_MAX = 100 };

struct tt_asl_fault {
    struct tt_str place;   /* "/States/Pay/Next"; "/" the whole definition */
    size_t line;           /* of place, from 1 */
    struct tt_str message; /* a sentence for people */
    bool is_unsupported;   /* good in the language, but not to be had here */
};
struct tt_asl_faults {
    struct tt_arena *arena;     /* borrowed; what the texts lie in */
    struct tt_asl_fault *items; /* NULL until the first */
    size_t count;               /* of items, at most TT_ASL_FAULTS_MAX */
    size_t dropped;             /* found but not kept */
};

struct tt_asl_machine;
/* Checks all of the definition before it gives a machine. TT_EINVALID with at least one fault. */
int tt_asl_machine_new(struct tt_str definition, struct tt_asl_faults *faults,
                       struct tt_asl_machine **ret, struct tt_err *err) TT_MUST_USE;
/* Of one that was accepted when it was written, maybe by an earlier version: what is a fault only
 * since then, and does not keep it from running, is none. */
int tt_asl_machine_kept(struct tt_str definition, struct tt_asl_faults *faults,
                        struct tt_asl_machine **ret, struct tt_err *err) TT_MUST_USE;
void tt_asl_machine_free(struct tt_asl_machine *machine);
TT_DEFINE_AUTO(tt_asl_machine)

/* ---- executions ---- */

enum tt_asl_status {
    TT_ASL_RUNNING,
    TT_ASL_SUCCEEDED,
    TT_ASL_FAILED,
    TT_ASL_TIMED_OUT,
    TT_ASL_ABORTED,
};
const char *tt_asl_status_name(enum tt_asl_status status); /* "SUCCEEDED" */

struct tt_asl_limits {
    size_t payload_size_max; /* bytes of JSON an input, output or result may have; beyond:
                                States.DataLimitExceeded */
    size_t state_size_max;   /* bytes of an execution between steps, at most TT_JSON_SIZE_MAX; one
                                that grows beyond fails with States.DataLimitExceeded */
    size_t transitions_max;  /* states entered in one step; the rest waits for the next */
    size_t told_size_max;    /* likewise bytes that its events have, about */
    size_t budget;           /* values and characters the expressions of one state may look at */
};
extern const struct tt_asl_limits tt_asl_limits_default;

/* The moment and the randomness of a step, drawn by the caller and the same when it is repeated. */
struct tt_asl_moment {
    uint64_t now_ms;    /* Unix time */
    uint64_t seed;      /* for random numbers, UUIDs and jitter */
    uint8_t secret[32]; /* for tokens of tasks: nobody else may know it */
};

enum tt_asl_signal_kind {
    TT_ASL_TIME,           /* it is later: what is due by moment.now_ms happens */
    TT_ASL_TASK_STARTED,   /* somebody has taken the task */
    TT_ASL_TASK_SUBMITTED, /* it was handed over; its result comes by its token */
    TT_ASL_TASK_HEARTBEAT, /* it is still being worked on */
    TT_ASL_TASK_SUCCEEDED,
    TT_ASL_TASK_FAILED,
    TT_ASL_STOP,    /* ends the execution as aborted */
    TT_ASL_REDRIVE, /* of one that has ended without success: it enters its last state again; of
                       Parallel and Map states only what did not succeed */
};
struct tt_asl_signal {
    enum tt_asl_signal_kind kind; /* says which of the members below count */
    uint64_t task;                /* the task's number; 0: found by its token */
    struct tt_str token;          /* of the task, when task is 0 */
    struct tt_str worker;         /* TT_ASL_TASK_STARTED: who has it; ptr NULL: not known */
    struct tt_str output;         /* TT_ASL_TASK_SUCCEEDED: JSON; _SUBMITTED: likewise, or "" */
    struct tt_str error;          /* of a failed task or a stop; ptr NULL: none given */
    struct tt_str cause;          /* of a failed task or a stop; ptr NULL: none given */
};

/* What an execution knows of itself. No step changes it, so it is given with each instead of being
 * kept in the state. */
struct tt_asl_begin {
    struct tt_str id;           /* $$.Execution.Id */
    struct tt_str name;         /* $$.Execution.Name */
    struct tt_str role;         /* $$.Execution.RoleArn */
    struct tt_str machine_id;   /* $$.StateMachine.Id */
    struct tt_str machine_name; /* $$.StateMachine.Name */
    struct tt_str task_prefix;  /* tokens begin with it, "-", the task's number and "."; or "" */
    struct tt_str input;        /* JSON; "" stands for {} */
    uint64_t redrive_count;     /* with the TT_ASL_REDRIVE that is given */
};

/* Types of history events: the names are those of Step Functions. */
struct tt_asl_event {
    const char *type;        /* "TaskStateEntered" */
    const char *details_key; /* "stateEnteredEventDetails"; NULL: the type has none */
    uint64_t id;             /* from 1, without gaps */
    uint64_t previous;       /* the event it follows from; 0: none */
    yyjson_mut_val *details; /* an object; its input, output and parameters are values, not text */
};

struct tt_asl_task {
    uint64_t number;        /* never used again in this execution: the key against doing it twice */
    struct tt_str state;    /* the name of the state */
    struct tt_str resource; /* as the definition has it */
    struct tt_str token;    /* $$.Task.Token */
    yyjson_mut_val *input;  /* the state's Parameters or input */
    uint64_t deadline_ms;   /* 0: none */
    uint64_t heartbeat_ms;  /* longest silence; 0: any */
};

struct tt_asl_outcome {
    enum tt_asl_status status; /* of the execution after the step */
    yyjson_mut_val *output;    /* TT_ASL_SUCCEEDED */
    struct tt_str error;       /* the name of the error that ended it; ptr NULL: none */
    struct tt_str cause;       /* ptr NULL: none */
    struct tt_str state;       /* the execution after the step: what the next one takes; of one that
                                  has ended: what TT_ASL_REDRIVE takes, "" when nothing does */
    uint64_t wake_ms;          /* TT_ASL_TIME is wanted then; 0: only signals of tasks can go on */
    struct tt_asl_event *events; /* new ones, by id */
    size_t event_count;          /* of events */
    struct tt_asl_task *tasks;   /* to start */
    size_t task_count;           /* of tasks */
    uint64_t *cancelled;         /* numbers of tasks whose result nobody wants any more */
    size_t cancelled_count;      /* of cancelled */
};

/* An execution of a machine, all in one place: what each step is taken with. */
struct tt_asl_run {
    const struct tt_asl_machine *machine; /* borrowed */
    struct tt_asl_begin begin;            /* borrowed texts; the same in all its steps */
    /* For trying out states: borrowed objects; NULL: none. */
    yyjson_mut_val *context;   /* what "$$" is instead of what it would be */
    yyjson_mut_val *variables; /* that it starts with */
    /* Whether a task's resource is there, if it has to be; NULL: all are. */
    bool (*has_resource)(void *context, struct tt_str resource);
    void *resources;                    /* borrowed: its context */
    const struct tt_asl_limits *limits; /* borrowed */
    struct tt_arena *arena;             /* borrowed; receives the outcome */
    struct tt_asl_moment moment;        /* of this step */
};
int tt_asl_start(const struct tt_asl_run *run, struct tt_asl_outcome *ret,
                 struct tt_err *err) TT_MUST_USE;
int tt_asl_step(const struct tt_asl_run *run, struct tt_str state,
                const struct tt_asl_signal *signal, struct tt_asl_outcome *ret,
                struct tt_err *err) TT_MUST_USE;

/* The first entry of a state's Retry or Catch that is for this error; NULL: none, and *ret_index is
 * untouched. */
yyjson_mut_val *tt_asl_handler(yyjson_mut_val *list, struct tt_str error, size_t *ret_index);

#endif
