/* The sync loop with a simulated runtime: every step takes one turn of the loop.
 *
 * Ownership: sync_world_run owns the test it gives to each step. Thread: the test's. Errors:
 * assertions of cmocka. */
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

enum { THINGS_MAX = 32, QUEUE_MAX = 64, WATCHDOG_MS = 20000, POLL_MS = 5 };

struct sim_thing { /* a sandbox or a container */
    char id[24];
    char sandbox[24]; /* "" for a sandbox */
    char uid[40];
    char name[40];
    uint32_t attempt;
    bool is_up;
    int32_t exit_code;
    uint64_t backoff_ms;
    uint64_t finished_ms;
};
struct sim {
    struct rt_driver base;
    struct tt_timer timer; /* answers what was asked */
    struct rt_call *queue[QUEUE_MAX];
    size_t queued;
    struct sim_thing things[THINGS_MAX];
    size_t count;
    unsigned next_id;
    unsigned collisions; /* names that were used twice */
    unsigned starts;
    char env[256];    /* value of the newest container's first variable; "": it has none */
    char handler[32]; /* of the newest sandbox */
    unsigned execs;
    unsigned execs_at_stop; /* when a container was asked to stop */
    int exec_code;          /* what the next ones end with */
    bool execs_hang;        /* the next ones do not end */
    struct rt_call *hanging[QUEUE_MAX];
    size_t hanging_count;
    unsigned removals;     /* that were asked for */
    unsigned refusals;     /* of them, still to be refused */
    bool is_gone;          /* lists fail */
    struct tt_clock clock; /* the agent's */
    uint64_t ahead_ms;     /* of real time, its monotonic one */
    uint64_t list_ms;      /* that lists take by it */
};
struct test {
    struct tt_loop *loop;
    struct sim sim;
    struct sync *sync;
    struct tt_arena *arena;
    yyjson_doc *class; /* the only RuntimeClass: "boxed", by the handler "kata" */
    struct tt_timer poll;
    struct tt_timer watchdog;
    char root[64];
    void (*step)(struct test *test); /* looks, acts, moves on */
    int phase;
    bool failed;
    uint64_t began_ms;
    unsigned polls; /* since then */
};

/* NULL when there is none. */
struct sim_thing *sim_find(struct sim *sim, const char *id);
/* A container or sandbox ends. */
void sim_exit(struct sim_thing *thing, int32_t exit_code);
/* The programs that hang are killed. */
void sim_end_hanging(struct sim *sim);
/* An agent that knows nothing yet. */
struct sync *new_sync(struct test *test);
/* For sync_close. */
void sync_world_ignore(void *ctx);
/* The test is over. */
void sync_world_end(struct test *test);
/* Calls step every POLL_MS until it ends the test. */
void sync_world_run(void (*step)(struct test *test));
/* extra: further members of metadata. */
void want_pod(struct test *test, const char *uid, const char *extra);
/* The running container of a pod; NULL: none. */
struct sim_thing *running(struct test *test, const char *uid);

#define DELETED ",\"deletionTimestamp\":\"2026-01-01T00:00:00Z\",\"deletionGracePeriodSeconds\":1"

#define DELETED_SLOWLY                                                                             \
    ",\"deletionTimestamp\":\"2099-01-01T00:00:00Z\",\"deletionGracePeriodSeconds\":30"

#endif
