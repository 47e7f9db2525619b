#include "base/loop.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <unistd.h>

#include "base/headroom.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/os.h"

/* Happy path:
 *   NEW --start/run_here--> RUNNING --stop--> STOPPING --no handle left--> DONE --free--> freed
 * One iteration runs the timers, on_turn (prepare handle), the poll callbacks including the
 * mailbox, and the watchdog (check handle). on_turn therefore runs after every batch of callbacks
 * and before the loop can block. Messages posted meanwhile are run, followed by on_turn, before the
 * next poll, up to ROUNDS_MAX times, so an awake loop needs no wakeup.
 * The mailbox wakes the loop through a wakeup. (With libuv's async handle, the woken thread spins
 * until the waker returns from its system call; with more threads than cores, the waker is often
 * the thread that it just preempted.) After a stop request, the loop's own handles no longer keep
 * it alive, so it exits once the owner has closed its handles. Messages posted until then are run;
 * then the mailbox is closed and drained a final time.
 * Watchdog: libuv caches the time when poll returns, so the age of that timestamp is the duration
 * of the callbacks (overestimated by up to 1 ms). Short stalls are common on a busy machine, so
 * is_stall_due limits the reports, each of which has the number of suppressed ones.
 * Failure modes: tt_loop_new fails without descriptors, and tt_loop_start without a thread. A
 * callback that never returns blocks the whole loop and is not reported. */

enum {
    ROUNDS_MAX = 8,
    ROUNDS_MS_MAX = 5, /* no further round begins after this long */
    STALL_MS_DEFAULT = 10,
    STALL_LONG_MS = 1000,     /* long enough to cause an election */
    STALL_REPORT_MS = 600000, /* between reports of similar stalls */
    STALL_LONG_REPORT_MS = 10000,
    LOOP_NAME_SIZE = 16,
};

struct tt_loop {
    uv_loop_t uv;                 /* owned */
    struct tt_wakeup wakeup;      /* owned; written by the mailbox */
    uv_poll_t waker;              /* polls wakeup */
    uv_prepare_t prepare;         /* runs on_turn */
    uv_check_t check;             /* watchdog */
    struct tt_mailbox *box;       /* owned */
    struct tt_loop_config config; /* name points at `name` */
    char name[LOOP_NAME_SIZE];    /* copy of config.name */
    pthread_t thread;             /* valid when `started` */
    bool started;                 /* there is a thread to join */
    bool ran;                     /* the loop has finished */
    atomic_bool stop_requested;   /* set from any thread; stop_msg was posted */
    struct tt_msg stop_msg;       /* requests a stop on the loop's thread */
    bool joined;                  /* the thread has exited; owner's thread only */
    bool stopping;                /* on_stop was called; loop's thread only */
    _Atomic uintptr_t running_on; /* pthread_self() of the running thread, 0 when none */
    const char *operation;        /* last tt_loop_mark; NULL: none this turn */
    uint64_t operation_ns;        /* when it was marked */
    const char *slowest;          /* the longest operation of this turn */
    uint64_t slowest_ns;          /* its duration */
    uint64_t turn_start_ms;       /* uv_now when the last poll returned */
    uint64_t reported_ms;         /* time of the last stall report */
    uint64_t reported_stall_ms;   /* duration in that report */
    uint64_t unreported;          /* stalls suppressed since then */
};

static void wake(void *ctx)
{
    struct tt_loop *loop = ctx;
    const uint64_t one = 1;
    ssize_t r;
    do {
        r = write(loop->wakeup.write_fd, &one, sizeof one);
    } while (r < 0 && errno == EINTR);
    TT_ASSERT(r == sizeof one || errno == EAGAIN); /* a full pipe wakes the loop too */
}

/* Starts the shutdown, after which only the owner's handles keep the loop alive. */
static void begin_stop(struct tt_loop *loop)
{
    if (loop->stopping) {
        return;
    }
    loop->stopping = true;
    uv_unref((uv_handle_t *)&loop->waker);
    if (loop->config.on_stop) {
        loop->config.on_stop(loop->config.ctx);
    }
}

static void run_stop(struct tt_msg *msg)
{
    begin_stop(TT_CONTAINER_OF(msg, struct tt_loop, stop_msg));
}

static void on_wake(uv_poll_t *waker, int status, int events)
{
    struct tt_loop *loop = waker->data;
    uint64_t count;
    TT_ASSERT(status == 0 && events != 0);
    TT_IGNORE(read(loop->wakeup.read_fd, &count, sizeof count) < 0); /* drain in any case */
    tt_mailbox_drain_awake(loop->box);
}

/* Records the current operation if it is the slowest of this turn. */
static void record_operation(struct tt_loop *loop, uint64_t now_ns)
{
    if (loop->operation && now_ns - loop->operation_ns > loop->slowest_ns) {
        loop->slowest = loop->operation;
        loop->slowest_ns = now_ns - loop->operation_ns;
    }
}

/* Reports whether a stall is the first, is twice as long as the last reported one, or follows it
 * late enough. */
static bool is_stall_due(const struct tt_loop *loop, uint64_t stalled_ms, uint64_t now_ms)
{
    uint64_t pause_ms = stalled_ms >= STALL_LONG_MS ? STALL_LONG_REPORT_MS : STALL_REPORT_MS;
    return stalled_ms >= 2 * loop->reported_stall_ms || now_ms - loop->reported_ms >= pause_ms;
}

static void report_stall(struct tt_loop *loop, uint64_t stalled_ms, uint64_t now_ms)
{
    if (!is_stall_due(loop, stalled_ms, now_ms)) {
        loop->unreported++;
        return;
    }
    TT_LOG(TT_LOG_WARN, "loop", "loop stalled", TT_F_C("loop", loop->name),
           TT_F_C("op", loop->slowest ? loop->slowest : "unmarked"), TT_F_U64("dur_ms", stalled_ms),
           TT_F_U64("op_ms", loop->slowest_ns / 1000000u), TT_F_U64("left_out", loop->unreported));
    loop->reported_ms = now_ms;
    loop->reported_stall_ms = stalled_ms;
    loop->unreported = 0;
}

static void watch_stall(struct tt_loop *loop)
{
    uint64_t now_ns = uv_hrtime();
    uint64_t now_ms = now_ns / 1000000u;
    record_operation(loop, now_ns);
    if (now_ms > loop->turn_start_ms + loop->config.stall_ms_max) {
        report_stall(loop, now_ms - loop->turn_start_ms, now_ms);
    }
    loop->operation = NULL;
    loop->slowest = NULL;
    loop->slowest_ns = 0;
}

/* Records the start of the turn after the poll callbacks: the time that libuv cached when poll
 * returned. */
static void on_check(uv_check_t *check)
{
    struct tt_loop *loop = check->data;
    loop->turn_start_ms = uv_now(&loop->uv);
}

static void turn(struct tt_loop *loop)
{
    if (loop->config.on_turn) {
        loop->config.on_turn(loop->config.ctx);
    }
    tt_headroom_attach(loop->config.headroom);
}

/* Runs after the turn's timers and close callbacks, just before the loop blocks. */
static void on_prepare(uv_prepare_t *prepare)
{
    struct tt_loop *loop = prepare->data;
    turn(loop);
    watch_stall(loop);
    uint64_t began_ms = 0;
    for (int round = 0; !tt_mailbox_sleep(loop->box); round++) {
        uv_update_time(&loop->uv);
        loop->turn_start_ms = uv_now(&loop->uv);
        began_ms = round == 0 ? loop->turn_start_ms : began_ms;
        if (round == ROUNDS_MAX || loop->turn_start_ms - began_ms >= ROUNDS_MS_MAX) {
            wake(loop); /* let sockets and timers run first */
            return;
        }
        tt_mailbox_drain_awake(loop->box);
        turn(loop);
        watch_stall(loop);
    }
}

static int init_handles(struct tt_loop *loop, struct tt_err *err)
{
    int r = tt_wakeup_open(&loop->wakeup, err);
    if (r != TT_OK) {
        return r;
    }
    r = uv_poll_init(&loop->uv, &loop->waker, loop->wakeup.read_fd);
    if (r != 0) {
        tt_wakeup_close(&loop->wakeup);
        return TT_FAIL_UV(err, r, "poll the event descriptor");
    }
    r = uv_poll_start(&loop->waker, UV_READABLE, on_wake);
    TT_ASSERT(r == 0);
    (void)uv_prepare_init(&loop->uv, &loop->prepare); /* always 0 */
    (void)uv_check_init(&loop->uv, &loop->check);     /* always 0 */
    (void)uv_prepare_start(&loop->prepare, on_prepare);
    (void)uv_check_start(&loop->check, on_check);
    uv_unref((uv_handle_t *)&loop->prepare);
    uv_unref((uv_handle_t *)&loop->check);
    loop->waker.data = loop;
    loop->prepare.data = loop;
    loop->check.data = loop;
    return TT_OK;
}

struct tt_loop *tt_loop_new(const struct tt_loop_config *config, struct tt_err *err)
{
    TT_ASSERT(config->name && strlen(config->name) < LOOP_NAME_SIZE);
    struct tt_loop *loop = TT_NEW(struct tt_loop);
    int r = uv_loop_init(&loop->uv);
    if (r != 0) {
        (void)TT_FAIL_UV(err, r, "create loop"); /* the caller sees NULL */
        tt_free(loop);
        return NULL;
    }
    if (init_handles(loop, err) != TT_OK) {
        (void)uv_loop_close(&loop->uv); /* no handle was created */
        tt_free(loop);
        return NULL;
    }
    loop->config = *config;
    memcpy(loop->name, config->name, strlen(config->name) + 1);
    loop->config.name = loop->name;
    if (loop->config.stall_ms_max == 0) {
        loop->config.stall_ms_max = STALL_MS_DEFAULT;
    }
    loop->turn_start_ms = uv_now(&loop->uv);
    loop->box = tt_mailbox_new(config->mailbox_max, wake, loop);
    return loop;
}

/* Runs the loop until no handle is alive. libuv exits without a final prepare phase, so this calls
 * on_turn after the last callbacks and also runs any work that it starts. */
static void run_until_idle(struct tt_loop *loop)
{
    do {
        uv_run(&loop->uv, UV_RUN_DEFAULT);
        turn(loop);
    } while (uv_loop_alive(&loop->uv));
}

/* Closes the mailbox, runs the remaining messages (which may open handles again) and closes the
 * loop. */
static void finish(struct tt_loop *loop)
{
    uv_unref((uv_handle_t *)&loop->waker); /* still referenced if the loop never ran */
    tt_mailbox_close(loop->box);
    tt_mailbox_drain(loop->box);
    run_until_idle(loop);
    tt_headroom_attach(NULL);
    uv_close((uv_handle_t *)&loop->waker, NULL);
    uv_close((uv_handle_t *)&loop->prepare, NULL);
    uv_close((uv_handle_t *)&loop->check, NULL);
    uv_run(&loop->uv, UV_RUN_DEFAULT);
    int r = uv_loop_close(&loop->uv);
    TT_ASSERT(r == 0);              /* on_stop must have closed every handle */
    tt_wakeup_close(&loop->wakeup); /* the mailbox is closed, so there are no writers */
    loop->ran = true;
}

static void run(struct tt_loop *loop)
{
    atomic_store(&loop->running_on, (uintptr_t)pthread_self());
    uv_update_time(&loop->uv);
    loop->turn_start_ms = uv_now(&loop->uv);
    if (loop->config.on_start) {
        loop->config.on_start(loop->config.ctx);
    }
    run_until_idle(loop);
    TT_ASSERT(loop->stopping);
    finish(loop);
    atomic_store(&loop->running_on, 0);
}

/* Blocks SIGPIPE, so that a write to a closed socket or pipe returns an error. Not all libraries
 * suppress the signal themselves. */
static void block_pipe_signal(void)
{
    sigset_t set;
    (void)sigemptyset(&set); /* cannot fail for a valid signal */
    (void)sigaddset(&set, SIGPIPE);
    (void)pthread_sigmask(SIG_BLOCK, &set, NULL);
}

static void *thread_main(void *arg)
{
    block_pipe_signal();
    run(arg);
    return NULL;
}

int tt_loop_start(struct tt_loop *loop, struct tt_err *err)
{
    TT_ASSERT(!loop->started && !loop->ran);
    int r = pthread_create(&loop->thread, NULL, thread_main, loop);
    if (r != 0) {
        return TT_FAIL_ERRNO(err, r, "start thread %s", loop->name);
    }
    loop->started = true;
    tt_thread_set_name(loop->thread, loop->name);
    return TT_OK;
}

void tt_loop_run_here(struct tt_loop *loop)
{
    TT_ASSERT(!loop->started && !loop->ran);
    block_pipe_signal();
    run(loop);
}

/* Posts a message instead of a bare wakeup: a closed mailbox means that the loop has already
 * stopped, and the mailbox's lock detects this without racing against the teardown of the waker. */
void tt_loop_stop(struct tt_loop *loop)
{
    if (!atomic_exchange(&loop->stop_requested, true)) {
        loop->stop_msg.run = run_stop;
        /* Fails if already stopped. */
        TT_IGNORE(tt_mailbox_post_response(loop->box, &loop->stop_msg));
    }
}

void tt_loop_join(struct tt_loop *loop)
{
    if (!loop->started || loop->joined) {
        return;
    }
    tt_loop_stop(loop);
    int r = pthread_join(loop->thread, NULL);
    TT_ASSERT(r == 0);
    loop->joined = true;
}

void tt_loop_free(struct tt_loop *loop)
{
    if (!loop) {
        return;
    }
    if (loop->started) {
        tt_loop_join(loop);
    } else if (!loop->ran) {
        atomic_store(&loop->running_on, (uintptr_t)pthread_self());
        finish(loop);
    }
    tt_mailbox_free(loop->box);
    tt_free(loop);
}

uv_loop_t *tt_loop_uv(struct tt_loop *loop)
{
    return &loop->uv;
}

struct tt_mailbox *tt_loop_mailbox(struct tt_loop *loop)
{
    return loop->box;
}

int tt_loop_post(struct tt_loop *loop, struct tt_msg *msg)
{
    return tt_mailbox_post(loop->box, msg);
}

bool tt_loop_is_current(const struct tt_loop *loop)
{
    return atomic_load(&loop->running_on) == (uintptr_t)pthread_self();
}

uint64_t tt_loop_now_ms(struct tt_loop *loop)
{
    return uv_now(&loop->uv);
}

void tt_loop_mark(struct tt_loop *loop, const char *operation)
{
    uint64_t now_ns = uv_hrtime();
    record_operation(loop, now_ns);
    loop->operation = operation;
    loop->operation_ns = now_ns;
}
