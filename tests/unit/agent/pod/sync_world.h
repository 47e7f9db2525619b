/* Runs the sync loop against a simulated runtime in which every call takes one loop iteration.
 *
 * Ownership: sync_world_run owns the struct test that it passes to each step.
 * Thread: the test's thread.
 * Errors: cmocka assertions. */
#ifndef TESTS_UNIT_AGENT_POD_SYNC_WORLD_H
#define TESTS_UNIT_AGENT_POD_SYNC_WORLD_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "agent/pod/pod.h"
#include "agent/pod/sync.h"
#include "base/clock.h"

#define LABEL "a-host-with-a-name-that-is-long."
#define HOST  LABEL LABEL LABEL LABEL "net"

enum { SIM_OBJECTS_MAX = 32, QUEUE_MAX = 64, WATCHDOG_MS = 20000, POLL_MS = 5 };
enum { SIM_ENDLESS_S = 100000 }; /* a stop with this grace period hangs */

struct sim_object { /* a sandbox or a container */
    char id[24];
    char sandbox[24]; /* "" for a sandbox */
    char uid[40];
    char name[40];
    uint32_t attempt;
    bool is_up;
    int32_t exit_code;
    uint64_t backoff_ms;
    uint64_t finished_ms;
    uint64_t grace_s; /* of its pod */
};
struct sim {
    struct rt_driver base;
    struct tt_timer timer; /* completes the queued calls */
    struct rt_call *queue[QUEUE_MAX];
    size_t queued;
    struct sim_object objects[SIM_OBJECTS_MAX];
    size_t count;
    unsigned next_id;
    unsigned collisions; /* number of names used twice */
    unsigned starts;
    char env[256];    /* newest container's first variable value, or "" */
    char handler[32]; /* runtime handler of the newest sandbox */
    unsigned execs;
    unsigned execs_at_stop; /* value of execs at the last container stop */
    int exec_code;          /* exit code of subsequent execs */
    int exec_error;         /* their error code, or TT_OK; TT_EBUSY fails rt_start */
    bool execs_hang;        /* subsequent execs never complete */
    bool starts_hang;       /* the same for container starts */
    bool is_ending;         /* no further call hangs */
    const char *stalled;    /* namespace whose new sandboxes and resizes hang; may be NULL */
    struct rt_call *hanging[QUEUE_MAX];
    size_t hanging_count;
    unsigned removals;     /* removal calls received */
    unsigned reopens;      /* calls to reopen a log, which have no effect */
    unsigned rejections;   /* removal calls still to reject */
    bool is_unavailable;   /* list calls fail */
    struct tt_clock clock; /* the agent's clock */
    uint64_t ahead_ms;     /* monotonic clock's lead over real time */
    uint64_t list_ms;      /* simulated duration of a list call */
    size_t exited_count;   /* further exited containers that lists report for the pod "flood0" */
};
struct test {
    struct tt_loop *loop;
    struct sim sim;
    struct sync *sync;
    struct tt_arena *arena;
    struct ref_object class; /* the only RuntimeClass: "boxed", handler "kata" */
    struct tt_timer poll;
    struct tt_timer watchdog;
    char root[64];
    void (*step)(struct test *test); /* checks the state and advances the phase */
    int phase;
    bool failed;
    uint64_t began_ms;
    unsigned lookups; /* of ConfigMaps and Secrets */
    unsigned polls;   /* poll counter, maintained by the steps */
};

/* Returns the sandbox or container with this ID, or NULL. */
struct sim_object *sim_find(struct sim *sim, const char *id);
/* Marks a container or sandbox as exited. */
void sim_exit(struct sim_object *object, int32_t exit_code);
/* Fails all hanging execs as killed, and lets subsequent execs complete. */
void sim_end_hanging(struct sim *sim);
/* Creates a sync loop with no state, as in a newly started agent. */
struct sync *new_sync(struct test *test);
/* Does nothing. Serves as the callback for sync_close. */
void sync_world_ignore(void *ctx);
/* Stops the event loop, which ends the test. */
void sync_world_end(struct test *test);
/* Calls `step` every POLL_MS until it ends the test. */
void sync_world_run(void (*step)(struct test *test));
/* Adds or updates the desired pod `uid`. `extra` holds additional JSON members of its metadata. */
void set_pod(struct test *test, const char *uid, const char *extra);
/* Returns the running container of the pod `uid`, or NULL. */
struct sim_object *running(struct test *test, const char *uid);

#define DELETED ",\"deletionTimestamp\":\"2026-01-01T00:00:00Z\",\"deletionGracePeriodSeconds\":1"

#define DELETED_SLOWLY                                                                             \
    ",\"deletionTimestamp\":\"2099-01-01T00:00:00Z\",\"deletionGracePeriodSeconds\":30"

#endif
