/* Suspends threads at random, as a busy machine does, to expose tests that assume an order or a
 * deadline. ./dev test --stall preloads this library into every process of the integration tests.
 *
 * A thread can stall when it wakes up from epoll or poll, and before it syncs a file. Short stalls
 * reorder events. Long stalls exceed the election timeout, so they also cause leader elections.
 * Only tutti's programs and the Python tests are affected.
 *
 * With TT_STALL=controllers (./dev test --lag), only the controllers' threads stall, after every
 * idle period. A test that does not wait for a controller then fails in most runs. */
#include <dlfcn.h>
#include <errno.h>
#include <poll.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <sys/random.h>
#include <time.h>
#include <unistd.h>

enum {
    SHORT_MS_MAX = 200,
    SHORT_INTERVAL_MS_MAX = 1200,
    LONG_MS_MAX = 1500,
    LONG_INTERVAL_MS_MAX = 30000,
    LAG_MS = 40,
};

static uint64_t now_ms(void)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_MONOTONIC, &now); /* cannot fail for this clock */
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

static uint64_t random_below(uint64_t limit)
{
    uint64_t value = 0;
    return getrandom(&value, sizeof value, 0) > 0 ? value % limit : 0;
}

static bool is_affected(void)
{
    const char *name = program_invocation_short_name;
    return strncmp(name, "tutti", 5) == 0 || strncmp(name, "python", 6) == 0 ||
           strcmp(name, "api_testd") == 0;
}

static bool is_lag_mode(void)
{
    const char *mode = getenv("TT_STALL");
    return mode != NULL && strcmp(mode, "controllers") == 0;
}

static bool is_controller_thread(void)
{
    /* The names of the engines in server/reconcilers.c. */
    static const char *const engines[] = {"reconcile", "infrastructure", "workflows", "sites",
                                          "events"};
    char name[16] = "";
    (void)prctl(PR_GET_NAME, name); /* an empty name matches no engine */
    for (size_t i = 0; i < sizeof engines / sizeof engines[0]; i++) {
        if (strcmp(name, engines[i]) == 0) {
            return true;
        }
    }
    return false;
}

/* Sleeps if a controller's thread has received events after an idle period. */
static void lag(int event_count, int timeout_ms)
{
    if (event_count > 0 && timeout_ms != 0 && is_lag_mode() && is_controller_thread()) {
        (void)usleep(LAG_MS * 1000); /* a signal only shortens the lag */
    }
}

/* Sleeps if one of the calling thread's stalls is due. Preserves errno. */
static void stall(void)
{
    static _Thread_local uint64_t short_due_ms, long_due_ms;
    uint64_t now = now_ms(), sleep_ms = 0;
    if (now < short_due_ms || !is_affected() || is_lag_mode()) {
        return;
    }
    int saved = errno;
    if (now >= long_due_ms) {
        sleep_ms = long_due_ms > 0 ? random_below(LONG_MS_MAX) : 0; /* not at the thread's start */
        long_due_ms = now + random_below(LONG_INTERVAL_MS_MAX);
    } else {
        sleep_ms = random_below(SHORT_MS_MAX);
    }
    short_due_ms = now + sleep_ms + random_below(SHORT_INTERVAL_MS_MAX);
    (void)usleep((useconds_t)(sleep_ms * 1000)); /* a signal only shortens the stall */
    errno = saved;
}

/* Declares `real` as the C library's version of the function. */
#define DECLARE_REAL(name)                                                                         \
    static _Thread_local __typeof__(name) *real;                                                   \
    if (real == NULL) {                                                                            \
        *(void **)&real = dlsym(RTLD_NEXT, #name);                                                 \
    }

int epoll_wait(int fd, struct epoll_event *events, int count, int timeout_ms)
{
    DECLARE_REAL(epoll_wait)
    int r = real(fd, events, count, timeout_ms);
    lag(r, timeout_ms);
    stall();
    return r;
}

int epoll_pwait(int fd, struct epoll_event *events, int count, int timeout_ms, const sigset_t *mask)
{
    DECLARE_REAL(epoll_pwait)
    int r = real(fd, events, count, timeout_ms, mask);
    lag(r, timeout_ms);
    stall();
    return r;
}

int poll(struct pollfd *fds, nfds_t count, int timeout_ms)
{
    DECLARE_REAL(poll)
    int r = real(fds, count, timeout_ms);
    stall();
    return r;
}

int fdatasync(int fd)
{
    DECLARE_REAL(fdatasync)
    stall();
    return real(fd);
}
