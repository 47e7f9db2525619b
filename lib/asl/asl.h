/* The Amazon States Language (states-language.net), with JSONPath and JSONata: validates
 * definitions and advances executions one step at a time.
 *
 * A step is a pure function from (definition, execution state, signal) to (new state, history
 * events, tasks to start and cancel, next wakeup time). It reads no clock and generates no
 * randomness, so the caller can commit each step as one log entry or repeat it. A step runs all
 * transitions that need no external input: a chain of Pass and Choice states is one step.
 *
 * Ownership: a state machine owns its memory. A step's outcome is allocated in the caller's arena
 * and borrows the state machine.
 * Thread: a state machine is immutable and may be shared; one step at a time per arena.
 * Errors: TT_EINVALID for an invalid definition, with diagnostics that give path, line and reason;
 * TT_ENOTFOUND if the task is no longer awaited; TT_ETOOLARGE for a limit that no state can catch;
 * TT_ECORRUPT for malformed execution state. A failed execution is not an error of the step. */
#ifndef LIB_ASL_ASL_H
#define LIB_ASL_ASL_H

#include "lib/json/json.h"

/* ---- definitions ---- */

enum { TT_ASL_DEFINITION_SIZE_MAX = 1 << 20, TT_ASL_DIAGNOSTICS_MAX = 100 };

struct tt_asl_diagnostic {
    struct tt_str path;    /* "/States/Pay/Next"; "/" for the whole definition */
    size_t line;           /* 1-based */
    struct tt_str message; /* human-readable */
    bool is_unsupported;   /* valid in the language, but not supported here */
};
struct tt_asl_diagnostics {
    struct tt_arena *arena;          /* borrowed; holds the items and their text */
    struct tt_asl_diagnostic *items; /* NULL until the first diagnostic */
    size_t count;                    /* at most TT_ASL_DIAGNOSTICS_MAX */
    size_t dropped;                  /* diagnostics that were not recorded */
};

struct tt_asl_machine;
/* Validates a JSON definition and creates its state machine, which the caller frees. `diagnostics`
 * must be empty, with its arena set. Returns TT_EINVALID and records the problems there if the
 * definition is invalid. */
int tt_asl_machine_new(struct tt_str definition, struct tt_asl_diagnostics *diagnostics,
                       struct tt_asl_machine **ret, struct tt_err *err) TT_MUST_USE;
/* Creates a state machine like tt_asl_machine_new, for a stored definition that an earlier version
 * may have accepted. Skips checks that execution does not depend on, such as those of Version, of
 * ProcessorConfig's members, of a missing RoleArn and that HeartbeatSeconds is below
 * TimeoutSeconds. */
int tt_asl_machine_load(struct tt_str definition, struct tt_asl_diagnostics *diagnostics,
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
/* Returns the Step Functions name of a status, such as "SUCCEEDED". */
const char *tt_asl_status_name(enum tt_asl_status status);

struct tt_asl_limits {
    /* Maximum bytes of JSON in an input, output or result; more fails with
     * States.DataLimitExceeded. */
    size_t payload_size_max;
    /* Maximum bytes of execution state between steps, at most TT_JSON_SIZE_MAX; more fails with
     * States.DataLimitExceeded. */
    size_t state_size_max;
    size_t transitions_max; /* states entered per step; the rest is deferred */
    size_t events_size_max; /* approximate event bytes per step; the rest is deferred */
    size_t budget;          /* values and characters that one state's expressions may visit */
};
extern const struct tt_asl_limits tt_asl_limits_default;

/* The time and randomness of a step. The caller supplies them, and uses the same values when it
 * repeats the step. */
struct tt_asl_env {
    uint64_t now_ms;          /* Unix time */
    uint64_t active_since_ms; /* Unix time at which the last downtime ended; 0: none */
    uint64_t grace_ms;        /* the longest time that a task then has to report */
    uint64_t seed;            /* for random numbers, UUIDs and jitter */
    uint8_t secret[32];       /* for task tokens; must be kept secret */
};

enum tt_asl_signal_kind {
    TT_ASL_TIME,           /* runs everything that is due by env.now_ms */
    TT_ASL_TASK_STARTED,   /* a worker has taken the task */
    TT_ASL_TASK_SUBMITTED, /* the task was submitted; its result arrives by token */
    TT_ASL_TASK_HEARTBEAT, /* the task is still in progress */
    TT_ASL_TASK_SUCCEEDED,
    TT_ASL_TASK_FAILED,
    TT_ASL_STOP, /* aborts the execution */
    /* Re-enters the last state of an unsuccessful execution. Parallel and Map states rerun only the
     * branches that did not succeed. */
    TT_ASL_REDRIVE,
};
struct tt_asl_signal {
    enum tt_asl_signal_kind kind; /* determines which members below are used */
    uint64_t task;                /* task number; 0: find the task by token */
    struct tt_str token;          /* used when task is 0 */
    struct tt_str worker;         /* for TT_ASL_TASK_STARTED; ptr NULL: unknown */
    struct tt_str output;         /* JSON; for _SUCCEEDED, and optionally _SUBMITTED */
    struct tt_str error;          /* for a failed task or a stop; ptr NULL: none */
    struct tt_str cause;          /* for a failed task or a stop; ptr NULL: none */
};

/* The immutable attributes of an execution. They are passed to every step instead of being stored
 * in the execution state. */
struct tt_asl_execution_info {
    struct tt_str id;                /* $$.Execution.Id */
    struct tt_str name;              /* $$.Execution.Name */
    struct tt_str role;              /* $$.Execution.RoleArn */
    struct tt_str machine_id;        /* $$.StateMachine.Id */
    struct tt_str machine_name;      /* $$.StateMachine.Name */
    struct tt_str task_prefix;       /* tokens start with "<prefix>-<task number>."; may be "" */
    struct tt_str input;             /* JSON; "" means {} */
    struct tt_str object_name;       /* starts the ID of each Map Run */
    yyjson_mut_val *map_run_updates; /* an Execution's spec.mapRuns; may be NULL */
    uint64_t redrive_count;          /* includes the current TT_ASL_REDRIVE */
};

/* A history event. The type names are those of Step Functions. */
struct tt_asl_event {
    const char *type;        /* "TaskStateEntered" */
    const char *details_key; /* "stateEnteredEventDetails"; NULL: the type has none */
    uint64_t id;             /* consecutive, starting at 1 */
    uint64_t previous;       /* ID of the event that led to this one; 0: none */
    /* Object whose input, output and parameters are JSON values, not text. */
    yyjson_mut_val *details;
};

struct tt_asl_task {
    uint64_t number;        /* unique within the execution; the idempotency key */
    struct tt_str state;    /* state name */
    struct tt_str resource; /* as written in the definition */
    struct tt_str token;    /* $$.Task.Token */
    yyjson_mut_val *input;  /* the state's Parameters or input */
    struct tt_str role;     /* Credentials.RoleArn; "": none */
    uint64_t deadline_ms;   /* Unix time; 0: none */
    uint64_t heartbeat_ms;  /* heartbeat timeout; 0: none */
};

struct tt_asl_outcome {
    enum tt_asl_status status; /* execution status after the step */
    yyjson_mut_val *output;    /* set for TT_ASL_SUCCEEDED */
    struct tt_str error;       /* name of the terminal error; ptr NULL: none */
    struct tt_str cause;       /* ptr NULL: none */
    /* Execution state to pass to the next step. For a finished execution, this is the state for
     * TT_ASL_REDRIVE, or "" if it cannot be redriven. */
    struct tt_str state;
    uint64_t wake_ms;            /* Unix time to send TT_ASL_TIME; 0: no timer is pending */
    struct tt_asl_event *events; /* new events, ordered by ID */
    size_t event_count;
    struct tt_asl_task *tasks; /* tasks to start */
    size_t task_count;
    uint64_t *cancelled; /* numbers of tasks whose results are no longer needed */
    size_t cancelled_count;
    /* The progress of this step's distributed Maps by ID, as in an Execution's status.mapRuns, but
     * with startTime in Unix milliseconds. NULL: none. */
    yyjson_mut_val *map_runs;
    bool is_interrupted; /* a timeout that includes downtime has expired in this step */
    size_t spent;        /* units of work that the step used, including those to load its state */
};

/* The arguments common to every step of an execution. */
struct tt_asl_run {
    const struct tt_asl_machine *machine; /* borrowed */
    struct tt_asl_execution_info info;    /* borrowed strings; identical in all steps */
    /* Overrides for testing a state; borrowed, and NULL if unused. */
    yyjson_mut_val *context;   /* replaces "$$" */
    yyjson_mut_val *variables; /* initial variables */
    /* Reports whether a task's resource exists, where that is required. NULL: all resources
     * exist. */
    bool (*has_resource)(void *context, struct tt_str resource);
    void *resources;                    /* borrowed; context of has_resource */
    const struct tt_asl_limits *limits; /* borrowed */
    struct tt_arena *arena;             /* borrowed; receives the outcome */
    struct tt_asl_env env;
};
int tt_asl_start(const struct tt_asl_run *run, struct tt_asl_outcome *ret,
                 struct tt_err *err) TT_MUST_USE;
int tt_asl_step(const struct tt_asl_run *run, struct tt_str state,
                const struct tt_asl_signal *signal, struct tt_asl_outcome *ret,
                struct tt_err *err) TT_MUST_USE;

/* Returns the first entry of a Retry or Catch list whose ErrorEquals matches `error`, by name or
 * through States.ALL or States.TaskFailed, and stores its position in *ret_index. Neither wildcard
 * matches States.DataLimitExceeded, States.TaskFailed does not match States.Timeout, and nothing
 * matches States.Runtime. Returns NULL and leaves *ret_index unchanged if no entry matches. */
yyjson_mut_val *tt_asl_handler(yyjson_mut_val *list, struct tt_str error, size_t *ret_index);

#endif
