/* Crashes a server inside a reconcile pass. Tests preload this library, so the shipped programs
 * contain no such code.
 *
 * A pass splits its key "NAMESPACE/NAME" and searches the name for a slash with memchr when it
 * reads the object; the work queue never does. If the key is "default/poison", plus at most two
 * characters, and the file $TT_CRASH_FILE exists, the file's first character selects the crash:
 *   a  abort, as a failed assertion does
 *   s  a write to an invalid address
 *   o  a stack overflow
 *   k  abort, and then SIGKILL as soon as the signal handler has closed its file
 *   l  an infinite loop, during which the thread's CPU timer ticks every millisecond
 *   h  no crash: the thread deletes the file and hangs
 * The compliance scan crashes in the same way when a policy evaluates "poison".contains("!").
 * So does an effect that completes with the HTTP status 299, and any thread that resolves
 * poison.invalid, receives the HTTP status 298, or opens a directory whose path ends in /poison.
 */
#include <dirent.h>
#include <dlfcn.h>
#include <fcntl.h>
#include <netdb.h>
#include <signal.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define PREFIX "default/"
#define NAME   "poison"

static _Thread_local bool kills_on_close;
static _Thread_local timer_t last_timer;

int timer_settime(timer_t timer, int flags, const struct itimerspec *value, struct itimerspec *old)
{
    int (*next)(timer_t, int, const struct itimerspec *, struct itimerspec *);
    *(void **)&next = dlsym(RTLD_NEXT, "timer_settime");
    last_timer = timer;
    return next(timer, flags, value, old);
}

static size_t recurse(volatile char *caller, size_t depth)
{
    volatile char frame[1024];
    frame[0] = caller[0];
    return depth == 0 ? 0 : recurse(frame, depth - 1) + (size_t)frame[0];
}

static void crash(void)
{
    const char *path = getenv("TT_CRASH_FILE");
    char mode = 0;
    bool is_main = syscall(SYS_gettid) == getpid(); /* it splits the key to record the crash */
    int fd = path != NULL && !is_main ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    if (fd < 0) {
        return;
    }
    bool has_mode = read(fd, &mode, 1) == 1;
    (void)close(fd);
    if (!has_mode) {
        return;
    }
    if (mode == 'h') {
        (void)unlink(path);
        for (;;) {
            (void)pause();
        }
    } else if (mode == 'l') {
        (void)timer_settime(last_timer, 0, &(struct itimerspec){{0, 1000000}, {0, 1000000}}, NULL);
        for (;;) {
        }
    } else if (mode == 's') {
        volatile char *volatile invalid = NULL;
        /* cppcheck-suppress nullPointer ; this mode must raise SIGSEGV */
        *invalid = mode;
    } else if (mode == 'o') {
        (void)recurse(&mode, (size_t)-1);
    }
    kills_on_close = mode == 'k';
    abort();
}

void *memchr(const void *bytes, int wanted, size_t size)
{
    const unsigned char *at = bytes;
    if (wanted == '/' && size >= sizeof NAME - 1 && size <= sizeof NAME + 1 &&
        memcmp(at, NAME, sizeof NAME - 1) == 0) {
        const unsigned char *key = at - (sizeof PREFIX - 1);
        /* In a store key, the same text follows a slash. */
        if (at[-1] == '/' && memcmp(key, PREFIX, sizeof PREFIX - 1) == 0 && key[-1] != '/') {
            crash();
        }
    }
    for (size_t i = 0; i < size; i++) {
        if (at[i] == (unsigned char)wanted) {
            return (void *)(at + i);
        }
    }
    return NULL;
}

void *memmem(const void *text, size_t size, const void *part, size_t part_size)
{
    if (size == sizeof NAME - 1 && memcmp(text, NAME, size) == 0 && part_size == 1 &&
        *(const char *)part == '!') {
        crash();
    }
    for (size_t i = 0; i + part_size <= size; i++) {
        if (memcmp((const char *)text + i, part, part_size) == 0) {
            return (void *)((const char *)text + i);
        }
    }
    return NULL;
}

int getaddrinfo(const char *host, const char *service, const struct addrinfo *hints,
                struct addrinfo **found)
{
    int (*next)(const char *, const char *, const struct addrinfo *, struct addrinfo **);
    if (host != NULL && strcmp(host, NAME ".invalid") == 0) {
        crash();
        return EAI_NONAME;
    }
    *(void **)&next = dlsym(RTLD_NEXT, "getaddrinfo");
    return next(host, service, hints, found);
}

ssize_t recv(int fd, void *bytes, size_t size, int flags)
{
    static const char status[] = "HTTP/1.1 298";
    ssize_t count = recvfrom(fd, bytes, size, flags, NULL, NULL);
    if (count >= (ssize_t)sizeof status && memcmp(bytes, status, sizeof status - 1) == 0) {
        crash();
    }
    return count;
}

DIR *opendir(const char *path)
{
    DIR *(*next)(const char *);
    const char *name = strrchr(path, '/');
    if (name != NULL && strcmp(name + 1, NAME) == 0) {
        crash();
    }
    *(void **)&next = dlsym(RTLD_NEXT, "opendir");
    return next(path);
}

size_t strlen(const char *text)
{
    static const char result[] = "[{\"StatusCode\":299"; /* as tt_effect_done validates it */
    if (text[0] == '[' && strncmp(text, result, sizeof result - 1) == 0) {
        crash();
    }
    return (size_t)((const char *)rawmemchr(text, 0) - text);
}

int close(int fd)
{
    if (kills_on_close) {
        (void)raise(SIGKILL);
    }
    return (int)syscall(SYS_close, fd);
}
