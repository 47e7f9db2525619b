/* Attributes a crash to the work that a thread was doing. A thread that calls tt_crash_thread_start
 * describes its current work in its tt_crash_site. If it then fails an assertion, faults or
 * overflows its stack, its handler runs before the signal terminates the process. Signals that
 * another process sends do not run the handler. A thread that spends five minutes of CPU time
 * at one site is assumed to be in an infinite loop, and crashes with SIGXCPU.
 *
 * Ownership: a site borrows its strings until they are replaced.
 * Thread: each thread has its own site; the handler runs on the crashed thread.
 * Errors: none. */
#ifndef BASE_CRASH_H
#define BASE_CRASH_H

#include <stdatomic.h>

#include "base/str.h"

struct tt_crash_site {
    const char *controller; /* NULL: no work that a crash can be attributed to */
    struct tt_str key;      /* the work queue key that is being reconciled, or "" */
    struct tt_str object;   /* the store key of the object that is being processed, or "" */
    uint64_t revision;      /* of the store version that the work reads */
    unsigned tick_count;    /* private; ticks of the CPU timer at this site */
};

struct tt_crash_handler {
    /* Runs in a signal handler, so it may call only async-signal-safe functions. The other threads
     * keep running until it returns. */
    void (*crashed)(struct tt_crash_handler *handler, const struct tt_crash_site *site, int signal);
};

/* Installs process-wide handlers for crash signals, and an alternate signal stack for the calling
 * thread. Borrows `handler` until tt_crash_thread_stop; it runs only if this thread crashes while
 * its site names a controller. Does nothing if `handler` is NULL. */
void tt_crash_thread_start(struct tt_crash_handler *handler);
/* Acts like tt_crash_thread_start, but does not limit the CPU time at a site. */
void tt_crash_thread_start_untimed(struct tt_crash_handler *handler);
void tt_crash_thread_stop(void);

extern _Thread_local struct tt_crash_site tt_crash_current_site;

/* Sets the calling thread's site. Costs a few stores to memory. */
static inline void tt_crash_enter(struct tt_crash_site site)
{
    tt_crash_current_site = site;
    atomic_signal_fence(memory_order_seq_cst);
}

static inline void tt_crash_leave(void)
{
    atomic_signal_fence(memory_order_seq_cst);
    tt_crash_current_site.controller = NULL;
}

/* An immutable, reference-counted copy of a site and its handler, which an asynchronous operation
 * carries to its callbacks on any thread (ADR 0791). NULL is the context without a site. */
struct tt_crash_context;
/* Copies `site`. Returns NULL if `handler` is NULL or the site names no controller. */
struct tt_crash_context *tt_crash_context_new(struct tt_crash_handler *handler,
                                              const struct tt_crash_site *site);
/* Copies the calling thread's site. Use it only for an operation that serves no other site. */
struct tt_crash_context *tt_crash_capture(void);
struct tt_crash_context *tt_crash_context_ref(struct tt_crash_context *context);
void tt_crash_context_unref(struct tt_crash_context *context);

/* Attributes a crash to `context` until the enclosing block ends. The block may free the context's
 * owner. The thread need not have called tt_crash_thread_start, if another thread has. */
#define TT_CRASH_SCOPE(context)                                                                    \
    __attribute__((cleanup(tt_crash_scope_end), unused)) const struct tt_crash_scope scope_ =      \
        tt_crash_scope_begin(context)

struct tt_crash_scope {
    struct tt_crash_site outer;
    struct tt_crash_context *context;
    bool has_attached_handler;
};
/* Implement TT_CRASH_SCOPE. */
struct tt_crash_scope tt_crash_scope_begin(struct tt_crash_context *context);
void tt_crash_scope_end(const struct tt_crash_scope *scope);

/* Names the controller that does the current work, and keeps the rest of the site. */
static inline void tt_crash_set_controller(const char *controller)
{
    tt_crash_current_site.controller = controller;
    atomic_signal_fence(memory_order_seq_cst);
}

/* Sets the store key of the object that is being processed, and keeps the rest of the site. */
static inline void tt_crash_set_object(struct tt_str object)
{
    tt_crash_current_site.object = object;
    atomic_signal_fence(memory_order_seq_cst);
}

/* Attributes a crash to one object of a batch instead of to the batch's work queue key. */
static inline void tt_crash_narrow(struct tt_str object)
{
    tt_crash_current_site.key = TT_STR("");
    tt_crash_set_object(object);
}

#endif
