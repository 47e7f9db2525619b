/* Handles the signals of a crash: runs the crashed thread's handler, if it has one, and then raises
 * the signal again with its default action, so the exit status is that of the original crash. */
#include "base/crash.h"

#include <signal.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"

enum { SIGNAL_STACK_SIZE = 64 << 10 };
enum { TICK_S = 10, TICKS_MAX = 30 }; /* the slowest passes take seconds (ADR 0690) */

struct tt_crash_context {
    atomic_uint refs;
    struct tt_crash_handler *handler;
    struct tt_crash_site site; /* borrows from `text` */
    char text[];
};

_Thread_local struct tt_crash_site tt_crash_current_site;
static _Thread_local struct tt_crash_handler *thread_handler;
static _Thread_local void *signal_stack; /* owned; NULL if a sanitizer provides one */
static _Thread_local timer_t cpu_timer;
static _Thread_local bool has_cpu_timer;

static void on_signal(int number, siginfo_t *info, void *context)
{
    (void)context;
    bool is_own = info->si_code > 0 || info->si_pid == getpid(); /* a fault, or abort() */
    if (is_own && thread_handler != NULL && tt_crash_current_site.controller != NULL) {
        thread_handler->crashed(thread_handler, &tt_crash_current_site, number);
    }
    (void)signal(number, SIG_DFL);
    (void)raise(number); /* delivered when this function returns */
}

static void on_tick(int number)
{
    struct tt_crash_site *site = &tt_crash_current_site;
    (void)number;
    if (thread_handler != NULL && site->controller != NULL && ++site->tick_count > TICKS_MAX) {
        thread_handler->crashed(thread_handler, site, SIGXCPU);
        (void)signal(SIGXCPU, SIG_DFL);
        (void)raise(SIGXCPU);
    }
}

/* Calls on_tick on this thread after every TICK_S of its CPU time. */
static void start_cpu_timer(void)
{
    const struct sigaction action = {.sa_handler = on_tick, .sa_flags = SA_RESTART | SA_ONSTACK};
    const struct itimerspec period = {.it_interval.tv_sec = TICK_S, .it_value.tv_sec = TICK_S};
    struct sigevent event = {.sigev_notify = SIGEV_THREAD_ID, .sigev_signo = SIGVTALRM};
#ifdef sigev_notify_thread_id
    event.sigev_notify_thread_id = gettid();
#else
    event._sigev_un._tid = gettid();
#endif
    (void)sigaction(SIGVTALRM, &action, NULL); /* cannot fail for this signal */
    has_cpu_timer = timer_create(CLOCK_THREAD_CPUTIME_ID, &event, &cpu_timer) == 0;
    if (has_cpu_timer) {
        (void)timer_settime(cpu_timer, 0, &period, NULL); /* the arguments are valid */
    }
}

static void attach_handler(struct tt_crash_handler *handler)
{
    thread_handler = handler;
    stack_t stack;
    if (sigaltstack(NULL, &stack) == 0 && (stack.ss_flags & SS_DISABLE) != 0) {
        signal_stack = tt_xmalloc(SIGNAL_STACK_SIZE);
        stack = (stack_t){.ss_sp = signal_stack, .ss_size = SIGNAL_STACK_SIZE};
        (void)sigaltstack(&stack, NULL); /* without it, only stack overflows are missed */
    }
}

void tt_crash_thread_start_untimed(struct tt_crash_handler *handler)
{
#ifdef __SANITIZE_ADDRESS__
    static const int numbers[] = {SIGABRT}; /* the sanitizer reports faults in more detail */
#else
    static const int numbers[] = {SIGABRT, SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGTRAP};
#endif
    if (handler == NULL) {
        return;
    }
    attach_handler(handler);
    struct sigaction action = {.sa_sigaction = on_signal, .sa_flags = SA_SIGINFO | SA_ONSTACK};
    (void)sigfillset(&action.sa_mask);
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        (void)sigaction(numbers[i], &action, NULL); /* cannot fail for these signals */
    }
}

void tt_crash_thread_start(struct tt_crash_handler *handler)
{
    if (handler != NULL) {
        tt_crash_thread_start_untimed(handler);
        start_cpu_timer();
    }
}

void tt_crash_thread_stop(void)
{
    thread_handler = NULL;
    if (has_cpu_timer) {
        (void)timer_delete(cpu_timer); /* it exists */
        has_cpu_timer = false;
    }
    if (signal_stack != NULL) {
        (void)sigaltstack(&(stack_t){.ss_flags = SS_DISABLE}, NULL);
        tt_free(TT_TAKE(signal_stack));
    }
}

/* Copies `text` to the zeroed memory at *at, and advances *at beyond its terminator. */
static struct tt_str copy_text(char **at, struct tt_str text)
{
    struct tt_str copy = tt_str(*at, text.len);
    if (text.len > 0) {
        memcpy(*at, text.ptr, text.len);
    }
    *at += text.len + 1;
    return copy;
}

struct tt_crash_context *tt_crash_context_new(struct tt_crash_handler *handler,
                                              const struct tt_crash_site *site)
{
    if (handler == NULL || site->controller == NULL) {
        return NULL;
    }
    struct tt_str controller = tt_str_c(site->controller);
    struct tt_crash_context *context =
        tt_xcalloc(1, sizeof *context + controller.len + site->key.len + site->object.len + 3);
    char *at = context->text;
    atomic_init(&context->refs, 1);
    context->handler = handler;
    context->site.controller = copy_text(&at, controller).ptr;
    context->site.key = copy_text(&at, site->key);
    context->site.object = copy_text(&at, site->object);
    context->site.revision = site->revision;
    return context;
}

struct tt_crash_context *tt_crash_capture(void)
{
    return tt_crash_context_new(thread_handler, &tt_crash_current_site);
}

struct tt_crash_context *tt_crash_context_ref(struct tt_crash_context *context)
{
    if (context != NULL) {
        atomic_fetch_add(&context->refs, 1);
    }
    return context;
}

void tt_crash_context_unref(struct tt_crash_context *context)
{
    if (context != NULL && atomic_fetch_sub(&context->refs, 1) == 1) {
        tt_free(context);
    }
}

struct tt_crash_scope tt_crash_scope_begin(struct tt_crash_context *context)
{
    struct tt_crash_scope scope = {.outer = tt_crash_current_site,
                                   .context = tt_crash_context_ref(context)};
    if (context == NULL) {
        tt_crash_leave();
        return scope;
    }
    if (thread_handler == NULL) {
        scope.has_attached_handler = true;
        attach_handler(context->handler);
    }
    tt_crash_enter(context->site);
    return scope;
}

void tt_crash_scope_end(const struct tt_crash_scope *scope)
{
    tt_crash_enter(scope->outer);
    if (scope->has_attached_handler) {
        tt_crash_thread_stop();
    }
    tt_crash_context_unref(scope->context);
}
