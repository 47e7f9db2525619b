/* Handles the signals of a crash: runs the crashed thread's handler, if it has one, and then raises
 * the signal again with its default action, so the exit status is that of the original crash. */
#include "base/crash.h"

#include <signal.h>
#include <unistd.h>

#include "base/mem.h"

enum { SIGNAL_STACK_SIZE = 64 << 10 };

_Thread_local struct tt_crash_site tt_crash_current_site;
static _Thread_local struct tt_crash_handler *thread_handler;
static _Thread_local void *signal_stack; /* owned; NULL if a sanitizer provides one */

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

void tt_crash_thread_start(struct tt_crash_handler *handler)
{
#ifdef __SANITIZE_ADDRESS__
    static const int numbers[] = {SIGABRT}; /* the sanitizer reports faults in more detail */
#else
    static const int numbers[] = {SIGABRT, SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGTRAP};
#endif
    if (handler == NULL) {
        return;
    }
    thread_handler = handler;
    stack_t stack;
    if (sigaltstack(NULL, &stack) == 0 && (stack.ss_flags & SS_DISABLE) != 0) {
        signal_stack = tt_xmalloc(SIGNAL_STACK_SIZE);
        stack = (stack_t){.ss_sp = signal_stack, .ss_size = SIGNAL_STACK_SIZE};
        (void)sigaltstack(&stack, NULL); /* without it, only stack overflows are missed */
    }
    struct sigaction action = {.sa_sigaction = on_signal, .sa_flags = SA_SIGINFO | SA_ONSTACK};
    (void)sigfillset(&action.sa_mask);
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        (void)sigaction(numbers[i], &action, NULL); /* cannot fail for these signals */
    }
}

void tt_crash_thread_stop(void)
{
    thread_handler = NULL;
    if (signal_stack != NULL) {
        (void)sigaltstack(&(stack_t){.ss_flags = SS_DISABLE}, NULL);
        tt_free(TT_TAKE(signal_stack));
    }
}
