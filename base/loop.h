/* A thread with a libuv loop, a mailbox and a stall watchdog. Every long-lived thread except the
 * log thread is a tt_loop.
 *
 * Happy path: call tt_loop_new, create handles on tt_loop_uv (before the start or on the loop's
 * thread), then call tt_loop_start and tt_loop_post. tt_loop_stop triggers `on_stop`, which closes
 * the handles. The thread exits when no handle is left, and tt_loop_free joins it.
 *
 * Ownership: the loop owns its thread and mailbox.
 * Thread: new, start, stop, post and free from other threads; the rest on the loop.
 * Errors: libuv errors are converted. A callback that exceeds stall_ms_max is logged with the name
 * set by tt_loop_mark. */
#ifndef BASE_LOOP_H
#define BASE_LOOP_H

#include <uv.h>

#include "base/queue.h"

struct tt_loop;
struct tt_loop_config {
    const char *name;            /* thread name, at most 15 bytes; copied */
    size_t mailbox_max;          /* messages */
    void (*on_start)(void *ctx); /* runs on the loop's thread first; may be NULL */
    /* Runs on the loop's thread and must close every handle that keeps it alive. May be NULL. */
    void (*on_stop)(void *ctx);
    /* Runs on the loop's thread after each batch of callbacks, before it blocks; use it to coalesce
     * writes. May be NULL. */
    void (*on_turn)(void *ctx);
    void *ctx;                    /* retained */
    uint64_t stall_ms_max;        /* slower callbacks are logged; 0: 10 ms */
    struct tt_headroom *headroom; /* borrowed; throttles the arenas of the thread; may be NULL */
};
struct tt_loop *tt_loop_new(const struct tt_loop_config *config, struct tt_err *err) TT_MUST_USE;
int tt_loop_start(struct tt_loop *loop, struct tt_err *err) TT_MUST_USE;
/* Requests the loop to stop and returns without waiting; `on_stop` then runs on the loop's thread.
 * Idempotent and callable from any thread. */
void tt_loop_stop(struct tt_loop *loop);
/* Stops the loop and waits for its thread; does nothing unless tt_loop_start started one. Later
 * posts fail with TT_ECLOSED until tt_loop_free. Call it only on the owner's thread. */
void tt_loop_join(struct tt_loop *loop);
/* Stops the loop, joins its thread and frees it. If the loop never ran, runs its queued messages on
 * the calling thread without calling `on_stop`, so close its handles first. Accepts NULL. */
void tt_loop_free(struct tt_loop *loop);
/* Runs the loop on the calling thread until it is stopped, as an alternative to tt_loop_start for
 * the main thread and tests. Blocks SIGPIPE on that thread, also after it returns. */
void tt_loop_run_here(struct tt_loop *loop);
uv_loop_t *tt_loop_uv(struct tt_loop *loop);
struct tt_mailbox *tt_loop_mailbox(struct tt_loop *loop);
int tt_loop_post(struct tt_loop *loop, struct tt_msg *msg) TT_MUST_USE;
/* Reports whether the caller is the thread that is running the loop. Returns false before the loop
 * starts and after it finishes. Callable from any thread; intended for assertions. */
bool tt_loop_is_current(const struct tt_loop *loop);
/* Returns the monotonic time in milliseconds, which is cached for each loop iteration. */
uint64_t tt_loop_now_ms(struct tt_loop *loop);
/* Names the operation that the loop runs from now until the next mark. If the iteration stalls, the
 * watchdog logs its slowest operation. `operation` must be a static string. */
void tt_loop_mark(struct tt_loop *loop, const char *operation);

/* An embeddable timer. All calls and callbacks happen on the loop. Close the timer before freeing
 * its memory, which is safe once `closed` (may be NULL) is called. */
struct tt_timer {
    uv_timer_t uv;                          /* open from init until the close callback */
    void (*fire)(struct tt_timer *timer);   /* may start, stop or close the timer */
    void (*closed)(struct tt_timer *timer); /* set by tt_timer_close; may free the timer */
};
void tt_timer_init(struct tt_timer *timer, struct tt_loop *loop,
                   void (*fire)(struct tt_timer *timer));
/* Starts or restarts the timer, so that it fires after `delay_ms` and then every `repeat_ms`. A
 * `repeat_ms` of 0 fires it only once. */
void tt_timer_start(struct tt_timer *timer, uint64_t delay_ms, uint64_t repeat_ms);
void tt_timer_stop(struct tt_timer *timer);
void tt_timer_close(struct tt_timer *timer, void (*closed)(struct tt_timer *timer));

/* Converts the negative libuv error `uv_code` to a TT_E* code, records it in `err` as a failure of
 * the operation `what` at file:line, and returns the code. */
int tt_err_uv(struct tt_err *err, const char *file, int line, int uv_code, const char *what);
#define TT_FAIL_UV(err, uv_code, what) tt_err_uv((err), __FILE__, __LINE__, (uv_code), (what))

#endif
